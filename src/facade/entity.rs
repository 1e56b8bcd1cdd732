//! Entities by key: one task for each account, cart or device, started by its first call, on whatever node.
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
//! use unisono::{Cluster, role::RoleError};
//!
//! #[derive(Default, Serialize, Deserialize)]
//! struct Account {
//!     balance: u64,
//! }
//!
//! impl SavedEntity for Account {
//!     type Key = String;
//!     type Call = u64;
//!     type Reply = u64;
//!
//!     async fn call(&mut self, amount: u64, _: &mut SavedContext<Self>) -> Result<u64, RoleError> {
//!         self.balance += amount;
//!         Ok(self.balance) // the caller gets this when the state is safe
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = Cluster::builder().saved_entity::<Account>(EntitySpec::new("account"))
//! #     .name("doc-saved-entity").port(0)
//!     .start().await?;
//! assert_eq!(cluster.saved_entity::<Account>("account", "larry")?.call(100).await?, 100);
//! # Ok(())
//! # }
//! ```
//!
//! The library saves the state of a [`SavedEntity`]. Your program needs `serde` with the feature `derive`. For a task
//! without saved state, such as a cache, use a [plain entity](#plain-entities).
//!
//! **One entity runs for each key**, and takes one call at a time. In a network split, each side runs its own by
//! default. Any node can call an entity, and calls wait while it starts or moves. Its *host* is one of the nodes that
//! have registered its type. The keys are divided into [shards](EntitySpec::shards), which the cluster moves between
//! these nodes.
//!
//! # A database pool or a client
//!
//! Give the value to [`saved_entity_with`](crate::Builder::saved_entity_with), and read it with
//! [`app_state`](SavedContext::app_state). Each node has its own value, which is not saved. Ask for exactly the type
//! that you gave, and put several values into one struct.
//!
//! ```
//! # use unisono::{Cluster, entity::{EntitySpec, SavedContext, SavedEntity}, role::RoleError};
//! # struct Pool;
//! # impl Pool {
//! #     async fn connect(_: &str) -> std::io::Result<Self> { Ok(Self) }
//! #     async fn price_of(&self, _: &str) -> std::io::Result<u64> { Ok(3) }
//! # }
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Order {
//!     total: u64,
//! }
//!
//! impl SavedEntity for Order {
//!     type Key = String;
//!     type Call = String;
//!     type Reply = u64;
//!
//!     async fn call(&mut self, item: String, context: &mut SavedContext<Self>) -> Result<u64, RoleError> {
//!         let pool = context.app_state::<Pool>()?; // an `Arc<Pool>`
//!         self.total += pool.price_of(&item).await?;
//!         Ok(self.total)
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let pool = Pool::connect("postgres://db/shop").await?; // the pool of your database library
//! let cluster = Cluster::builder().saved_entity_with::<Order>(EntitySpec::new("order"), pool)
//! #     .name("doc-entity-pool").port(0)
//!     .start().await?;
//! assert_eq!(cluster.saved_entity::<Order>("order", "larry")?.call("tea".to_owned()).await?, 3);
//! # Ok(())
//! # }
//! ```
//!
//! # What a saved entity promises
//!
//! A caller gets its reply when the new state is *safe*: another member holds a copy, and no member has reported that
//! the host was replaced.
//!
//! | Fault | By default | With the [partition policy](EntitySpec::partition) `Majority` |
//! |---|---|---|
//! | crash of a node, pause of any length, leave, move, rolling restart | no answered change is lost | the same |
//! | crash of several nodes at once | their last answers may be lost | nothing is lost if they are a minority |
//! | network split | both sides answer, which causes [conflicts](#conflicts) | only the majority accepts changes |
//! | power cut of all nodes | the [last writes](crate::storage#what-is-promised) are lost; nothing with [`wait_for_disk`] | the same |
//!
//! The first row holds while the live members reach each other, and the last one needs
//! [data directories](crate::storage). Where [two majorities](crate::guide) can exist, `Majority` promises no more than
//! the default.
//!
//! - **A call outlives its host.** The library repeats it on the next host, and it changes the state once, except in
//!   the losses above. But its code may run twice, so give a database write or a mail an idempotency key.
//!   [`SavedRef::call`] waits for 5 s, including a failover. After a timeout, it has taken effect once or not at all.
//! - **A call that fails or panics changes nothing.** Neither does one that makes the state larger than 62 KiB.
//! - **A node that sees no other member answers with one copy**, because it cannot tell a split from being alone.
//!   [`require_copy`](EntitySpec::require_copy) forbids that.
//! - **A call that only reads may see an old state**, if its host does not yet know that it was replaced. It never
//!   shows a change that is not safe.
//! - **An entity whose state does not decode refuses calls**, and is never reset. Give each new field
//!   `#[serde(default)]`.
//! - **After a stop of all nodes, calls wait for the other nodes' disks**, by default for 10 s. The states of a disk
//!   that comes later are conflicts.
//! - **A deleted entity can come back** with a member that was away until its eviction, by default for an hour.
//!
//! # Alarms
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::entity::{SavedContext, SavedEntity};
//! # use unisono::role::{RoleError, RoleResult};
//! # #[derive(Default, serde::Serialize, serde::Deserialize)]
//! # struct Session { clicks: u64 }
//! impl SavedEntity for Session {
//! #   type Key = String; type Call = (); type Reply = ();
//!     async fn call(&mut self, _: (), context: &mut SavedContext<Self>) -> Result<(), RoleError> {
//!         self.clicks += 1;
//!         context.set_alarm(Duration::from_secs(300)); // saved with the state; it replaces the former one
//!         Ok(())
//!     }
//!
//!     async fn alarm(&mut self, context: &mut SavedContext<Self>) -> RoleResult {
//!         context.enqueue("statistics", &self.clicks)?; // a job, saved with the state too
//!         context.delete();
//!         Ok(())
//!     }
//! }
//! ```
//!
//! - **A saved entity has one alarm, which is as safe as its state.** It runs on whatever node hosts the entity then,
//!   and is never early by the [time of the cluster](crate::Cluster::now).
//! - **An alarm changes the state once, like a call.** Its code runs again if the host fails before the change is safe.
//!   It runs on each side of a split, and again if the sides meet meanwhile.
//! - **An alarm that fails is never given up.** The pause between its attempts grows from a second to five minutes.
//! - **Calls wait while the alarm runs.** For slow work, enqueue a [job](crate::job).
//!
//! # Two entities
//!
//! **A call from within an entity is not a part of its save.** It can take effect although the caller's own changes are
//! dropped, and it is made again if the caller's host fails. Two entities that call each other both time out. So an
//! account that debits itself and calls the payee can create money. So can a job that only calls the payee, because a
//! job [can run twice](crate::job#when-a-job-runs-twice).
//!
//! Instead, save the debit together with a job, whose steps may all be repeated:
//!
//! 1. The payee credits the amount or refuses it, and remembers its answer under the id of the job.
//! 2. The payer ends the transfer, with a refund if the payee has refused.
//! 3. The payee forgets the id. So both states hold only the transfers that are under way.
//!
//! A paused worker could still send its credit after step 3. To prevent a second credit, the job first gets a ticket
//! from the payee, and then checks that the transfer is still pending. Step 3 makes the ticket invalid.
//!
//! The sum stays the same as long as no answered change is lost, so give the accounts and the queue `Majority` and
//! [`wait_for_disk`], and set `founding.min_nodes` to a majority of the hosts. Retry a failed transfer, and never
//! discard it. Take or restore a backup only while no transfer is under way. The example `transfers` runs this code:
//!
//! ```
//! # mod account {
#![doc = include_str!("../../examples/transfers/account.rs")]
//! # }
//! ```
//!
//! # Conflicts
//!
//! If both sides of a split have changed an entity, it has two versions when they meet again. Implement
//! [`SavedEntity::resolve`] to merge them. Otherwise the version with the highest
//! [fencing token](crate::role::FencingToken) stays, unless a lone node has made it from `Default`. The other one
//! becomes a [kept version](crate::Cluster::kept_versions), which the doctor reports until you remove it.
//!
//! So each answered change is in some version, unless its only copy dies. A version may also contain a call that got no
//! answer, or that was repeated on the other side. A conflict may be reported although nothing was lost, if members
//! come or go between the last save of a host and a takeover, and that save arrives afterwards. With `resolve`, a call
//! then counts twice.
//!
//! # Operate saved entities
//!
//! For pages and reports, [`saved_state`](crate::Cluster::saved_state) and
//! [`saved_states`](crate::Cluster::saved_states) read the local copies of states, and start no entity. These copies
//! may be a moment old, or not yet safe.
//!
//! Send these commands to the inspector of a node that has registered the type. For `set` and `remove`, the inspector
//! must allow changes.
//!
//! ```sh
//! unisono entity account                               # also lists failing alarms, with their keys and errors
//! unisono get entity:account larry                     # the state
//! unisono set entity:account larry '{"balance": 100}'  # keeps the alarm
//! unisono remove entity:account larry                  # clears the alarm too
//! unisono tables entity:account/kept                   # versions that lost a conflict, or that an import skipped
//! unisono remove entity:account/kept ID
//! ```
//!
//! A running entity takes the new state before its next call. Before you remove a kept version, compare it with the
//! present state, and repeat the missing changes by ordinary calls.
//!
//! To drop a type, deploy your program without it, and run `unisono remove-entity-type account`.
//!
//! # Plain entities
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
//! `Cart` is a [`RoleProtocol`](crate::role::RoleProtocol), which names the types of the call and of the reply.
//!
//! - **The next task for a key starts only after the previous one has ended**, or after its node is found Down. Memory
//!   does not move with the entity.
//! - **Each call is carried out at most once.** If the host dies or the connection breaks, the call fails as
//!   [`Interrupted`](crate::error::MessageError::Interrupted).
//! - **After an orderly end or move, the next task reads what the previous one wrote to tables.**
//!   [`Event::HandoverIncomplete`](crate::Event::HandoverIncomplete) reports an exception.
//! - **An entity that fails or hangs harms only itself.** [`EntityContext`] has the details.
//!
//! # What state in a table risks
//!
//! **A plain entity like the cart above can lose updates that it has answered**, and no error or event reports the
//! loss. The same holds for a role or a server. The later write to an [`Lww`](crate::Lww) row wins, even if its writer
//! had an old state. That happens in three ways:
//!
//! - **The host pauses** for a few seconds, and another node takes over. When the host wakes, the old entity can take
//!   another call, and overwrite all updates of its successor. Neither `wait_replicated` nor `Majority` prevents this.
//! - **The host crashes before its write has reached another member.** To make this loss rare, await
//!   [`wait_replicated`](crate::Cluster::wait_replicated) with `Count(1)` before you reply. That wait fails on a node
//!   that is alone.
//! - **The network splits.** Each side runs the entity, and afterwards only the row of one side stays. Even with
//!   `Majority`, the smaller side answers until it has noticed the split.
//!
//! If such a loss matters, [change to a saved entity](EntityContext#changing-to-a-saved-entity).
//!
//! [`wait_for_disk`]: EntitySpec::wait_for_disk

pub use crate::patterns::{
    EntityContext, EntityKey, EntityMailbox, EntityRef, EntitySpec, KeptVersion, SavedContext, SavedEntity, SavedRef,
    merge_versions,
};
