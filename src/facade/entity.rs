//! Entities by key: one task for each cart, room or device, started by its first call, on whatever node.
//!
//! ```
//! # use unisono::{Cluster, Lww, entity::{EntityContext, EntitySpec}, role::{Message, RoleProtocol, RoleResult}};
//! # struct Cart;
//! # impl RoleProtocol for Cart { type Call = String; type Reply = usize; type Cast = (); }
//! async fn cart(context: EntityContext<String>) -> RoleResult {
//!     let carts = context.cluster().table::<String, Lww<Vec<String>>>("carts")?;
//!     let mut items = carts.get(context.key()).unwrap_or_default();
//!     let mut mailbox = context.mailbox::<Cart>(); // ends when the cart is idle or moves
//!     while let Some(Message::Call(item, responder)) = mailbox.next().await {
//!         items.push(item);
//!         carts.insert(context.key(), &items)?;
//!         responder.reply(items.len());
//!     }
//!     Ok(())
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = Cluster::builder().entity_kind(EntitySpec::new("cart"), cart)
//! #     .name("doc-entity").port(0)
//!     .start().await?;
//! # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! assert_eq!(cluster.entity::<Cart>("cart", "larry")?.call("tea".into()).await?, 1);
//! # Ok(())
//! # }
//! ```
//!
//! `Cart` is a [`RoleProtocol`](crate::role::RoleProtocol), which names the types of the call and of the answer.
//! Entities take no casts.
//!
//! # What is promised
//!
//! - **One entity for each key** on each converged side of a partition. It takes one call at a time. Its successor
//!   starts only after its task has ended, or after its node is found Down.
//! - **Each call is carried out at most once.** Calls wait while an entity starts, ends or moves. If its node dies, or
//!   the connection to it breaks, the calls that were sent to it fail as
//!   [interrupted](crate::error::MessageError::Interrupted). Only calls that await each other have an order.
//! - **A successor reads what its predecessor wrote to tables**, after an idle end, a move for balance and a
//!   [leave](crate::Cluster::leave). [`Event::HandoverIncomplete`](crate::Event::HandoverIncomplete) reports the
//!   exception. If a node dies, writes that had not left it are lost; to prevent that, await
//!   [`wait_replicated`](crate::Cluster::wait_replicated) with `Count(1)` before the answer. Memory never moves.
//! - **No entity outlives a heal** if its shard may have run on the other side. The exception: the shard started here
//!   after the other side was evicted, and its older instance there ended before the heal. Calls wait until the other
//!   instance has ended, and then up to 3 s for its writes.
//! - **A split can lose updates.** Tables do not check tokens: of the two sides, the later write to an
//!   [`Lww`](crate::Lww) row wins. Write with each call and not at the end, or a stale entity makes that write. To lose
//!   no update, pass the [token](EntityContext::token) to a store that checks it.
//! - **A failure costs one entity.** After an error or a panic, the call in hand is
//!   [refused](crate::error::MessageError::Refused), and the calls that wait go to a new entity. If it fails before it
//!   takes any call, those that wait are refused with the reason. The log has at most one warning a second for a type.
//! - **Bounds.** [`EntitySpec`] limits the entities on a node, their concurrent starts, and the calls that wait for
//!   each. An entity that waits for a call has no row, no timer and no traffic.
//!
//! # Shards
//!
//! The hash of a key selects one of the shards of its type. Each shard is an ordinary [role](crate::role): those of
//! `cart` are `entity:cart/0` to `entity:cart/255`, of the kind `entity:cart`. Do not give other roles such names. The
//! cluster balances the number of roles and not of entities, and shards usually outnumber all other roles.
//!
//! [`Cluster::roles`](crate::Cluster::roles) and [`Cluster::events`](crate::Cluster::events) show each shard. The
//! inspector and the metrics show a type as the one role `entity:cart`. The log and the story have one line for like
//! events of its shards within 10 s; the others are logged at the level `debug`.
//!
//! The first node of a cluster decides the number of shards. A node with another number uses that of the cluster, and
//! reports [`Event::EntityShardsDiffer`](crate::Event::EntityShardsDiffer). Nodes of a version without entities can be
//! members; they host no shards.

pub use crate::patterns::{EntityContext, EntityMailbox, EntityRef, EntitySpec};
