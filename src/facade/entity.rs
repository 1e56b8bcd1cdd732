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
//!   exception. After a crash, it [may not](#what-state-in-a-table-risks). Memory never moves.
//! - **No entity outlives a heal** if its shard may have run on the other side. The exception: the shard started here
//!   after the other side was evicted, and its older instance there ended before the heal. Calls wait until the other
//!   instance has ended, and then up to 3 s for its writes.
//! - **A failure costs one entity.** After an error or a panic, the call in hand is
//!   [refused](crate::error::MessageError::Refused), and the calls that wait go to a new entity. If it fails before it
//!   takes any call, those that wait are refused with the reason. The log has at most one warning a second for a type.
//! - **Bounds.** [`EntitySpec`] limits the entities on a node, their concurrent starts, and the calls that wait for
//!   each. An entity that waits for a call has no row, no timer and no traffic.
//!
//! # What state in a table risks
//!
//! **An entity like the cart above can lose updates that it has answered**, and no error or event reports the loss.
//! Tables do not check tokens: the later write to an [`Lww`](crate::Lww) row wins, also if it comes from an entity with
//! an old state. That happens in three ways:
//!
//! - **The host pauses** until it is found Down, which takes a few seconds: a stopped process, a suspended machine. A
//!   successor starts and answers calls. When the host wakes, the old entity can take a call before it learns of that.
//!   Its write erases all updates of the successor. Neither `wait_replicated` nor `Majority` prevents this.
//! - **The host crashes, and the successor starts on a member that lacks the last write.** The successor does not wait
//!   for that write. It goes on from the older row, and overwrites the newer one. Awaiting
//!   [`wait_replicated`](crate::Cluster::wait_replicated) with `Count(1)` before the answer does not prevent this: the
//!   member that confirms may be another one. That wait also fails on a node that is alone.
//! - **The network splits.** Each side runs the entity, and after the heal only the row of one side stays. With
//!   [`Majority`](crate::role::PartitionPolicy::Majority), the smaller side still answers until it has noticed the
//!   split, so updates can be lost too.
//!
//! So choose by what a loss costs:
//!
//! - If a rare loss is acceptable, write the row with each call. A write at the end of the task may be that of a stale
//!   entity.
//! - If the updates are additions, write each to a [`Counter`](crate::Counter) or a [`Set`](crate::Set). These merge,
//!   so a stale entity erases no addition. Its answers can be stale, and a crash loses writes that reached no other
//!   node.
//! - To lose no update, keep the state in a store that checks the [token](EntityContext::token), and answer after that
//!   store has accepted the write.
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

pub use crate::patterns::{
    EntityContext, EntityKey, EntityMailbox, EntityRef, EntitySpec, KeptVersion, SavedContext, SavedEntity, SavedRef,
    merge_versions,
};
