//! Entities (virtual actors): one task per key, such as an account, cart or device, started on some node by its first
//! call.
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
//!         Ok(self.balance) // sent to the caller once the new state is safely replicated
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
//! The library persists the state of a [`SavedEntity`]. Your program needs `serde` with the `derive` feature. For a
//! task without persistent state, such as a cache, use a [plain entity](#plain-entities).
//!
//! **One entity runs per key**, and handles one call at a time. During a network partition, each side runs its own
//! instance by default. Any node can call an entity; calls wait while the entity starts or moves. An entity's *host*,
//! the node that runs it, must have registered the entity type. Keys are divided into [shards](EntitySpec::shards),
//! which the cluster moves between hosts. An entity is passivated (stopped until needed) after its
//! [idle timeout](EntitySpec::idle).
//!
//! # Use a database pool or client
//!
//! Pass the pool or client to [`saved_entity_with`](crate::Builder::saved_entity_with), and access it with
//! [`app_state`](SavedContext::app_state). This application state is per node, and is not persisted. Request exactly
//! the type that you passed in; wrap several values in one struct.
//!
//! # Saved entity guarantees
//!
//! A caller gets its reply once the new state is *safely replicated*: another member holds a copy, and no member has
//! reported a failover to another host. A host with a [data directory](crate::storage) also waits until the state is on
//! its disk, unless the type sets [`reply_before_disk`](EntitySpec::reply_before_disk), or the node has a
//! [commit interval](crate::storage#commit-interval). Concurrent calls share one disk sync.
//!
//! If a host's disk fails for 2 s or hangs for 6 s, its shards move to members with healthy disks, until the disk has
//! worked for 10 s; see [`Event::HostDiskFails`](crate::Event::HostDiskFails). If no host can commit, calls that change
//! a state fail with the disk's error. Calls from the first seconds of the failure time out, and may have been
//! executed. Until a disk works again, the entities that they changed answer no call, no job starts, and alarms may
//! wait. Members without a data directory do not take over such shards.
//!
//! | Fault | By default | With the `Majority` [partition policy](EntitySpec::partition) |
//! |---|---|---|
//! | a node crashes, freezes for any time or leaves; the entity moves; rolling restart | no acknowledged change is lost | as by default |
//! | several nodes crash at once | their last acknowledged changes may be lost | nothing is lost if they are a minority |
//! | network partition | both sides accept changes (split brain), which causes [conflicts](#conflicts) | only the majority side accepts changes |
//! | all nodes lose power | no acknowledged change is lost if the hosts have data directories; with `reply_before_disk` or a commit interval, the [last writes](crate::storage#durability-guarantees) are lost | as by default |
//!
//! Surviving one node's failure without loss requires that the live members reach each other. `Majority` cannot prevent
//! split brain if [each side of a partition believes it has a majority](crate::guide#role-guarantees).
//!
//! - **Calls survive a host failure.** The library retries the call on the next host, and the state changes exactly
//!   once, unless a fault loses acknowledged changes. But your `call` method may run twice, so use an idempotency key
//!   for side effects such as database writes or email. [`SavedRef::call`] times out after 5 s, including any failover.
//!   A timed-out call has taken effect either once or not at all.
//! - **A call's state changes are rolled back if it fails or panics**, or grows the state beyond 62 KiB.
//! - **A node that sees no other member acknowledges changes without replicating them**, because it cannot distinguish
//!   a partition from a single-node cluster. Set [`require_copy`](EntitySpec::require_copy) to forbid unreplicated
//!   changes.
//! - **A read-only call may see stale state**, if its host has not yet learned of a failover. A read never returns a
//!   change that is not safely replicated.
//! - **An entity whose state fails to deserialize rejects calls**, and is never reset. For schema evolution, give each
//!   new field `#[serde(default)]`.
//! - **After a full-cluster restart, calls [wait for the other disks](crate::storage#restart-a-whole-cluster).** Entity
//!   states on a disk that misses the rejoin deadline are treated as conflicts.
//! - **A deleted entity can reappear** when a member rejoins that was unreachable long enough to be evicted (by
//!   default, an hour).
//!
//! # Alarms
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::entity::{SavedContext, SavedEntity};
//! # use unisono::role::{RoleError, RoleResult};
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Session { clicks: u64 }
//!
//! impl SavedEntity for Session {
//!     type Key = String; type Call = (); type Reply = ();
//!
//!     async fn call(&mut self, _: (), context: &mut SavedContext<Self>) -> Result<(), RoleError> {
//!         self.clicks += 1;
//!         context.set_alarm(Duration::from_secs(300)); // saved with the state; replaces any previous alarm
//!         Ok(())
//!     }
//!
//!     async fn alarm(&mut self, context: &mut SavedContext<Self>) -> RoleResult {
//!         context.enqueue("statistics", &self.clicks)?; // a job, saved atomically with the state
//!         context.delete();
//!         Ok(())
//!     }
//! }
//! ```
//!
//! - **A saved entity has one alarm, which is as durable as its state.** The alarm fires on the entity's current host,
//!   and never early according to [cluster time](crate::Cluster::now).
//! - **Like a call, an alarm changes the state exactly once.** The `alarm` method runs again if the host fails before
//!   the change is safely replicated. An alarm fires on each side of a partition, and again if the partition heals
//!   while the alarm is running.
//! - **A failing alarm is retried forever**, with a backoff that grows from one second to five minutes.
//! - **Calls wait while the alarm runs.** For slow work, enqueue a [job](crate::job).
//!
//! # Transactions across two entities
//!
//! **A call from one entity to another is not atomic with the caller's state change.** A call to another entity can
//! take effect even if the caller's changes are rolled back, and is repeated if the caller's host fails. So an account
//! that debits itself and calls the payee can cause a double or unfunded credit. A job that simply credits the payee
//! [can run twice](crate::job#when-a-job-runs-twice), and so pay twice. Two entities that call each other deadlock and
//! time out.
//!
//! Instead, use the transactional outbox: save the debit atomically with a job whose steps are all idempotent:
//!
//! 1. The payee accepts or rejects the credit, and records its answer with the job id as idempotency key.
//! 2. The payer settles the transfer, and refunds itself if the payee rejected the credit.
//! 3. The payee deletes its record of the job id, so both accounts store only in-flight transfers.
//!
//! A frozen job worker could resume and credit the payee again after the transfer has completed. To prevent a double
//! credit, the job first gets a single-use token (*ticket*) from the payee, valid until the payee deletes the job id,
//! and then checks that the transfer is still pending.
//!
//! Transfers preserve the sum of all balances if no acknowledged change is lost, so configure the accounts and the
//! queue with `Majority` and [`wait_for_disk`], and set `founding.min_nodes` to a majority of the hosts. Always retry a
//! failed transfer job; never discard it. Take or restore a backup only while no transfer is in flight.
//! `examples/transfers/account.rs` in the repository has the code.
//!
//! # Conflicts
//!
//! An entity that was changed on both sides of a partition has two versions afterwards. Implement
//! [`SavedEntity::resolve`] to merge the versions. Without `resolve`, the version with the highest
//! [fencing token](crate::role::FencingToken) wins, unless an isolated node created that version from scratch
//! (`Default`). The losing state is stored as a [conflicting version](crate::Cluster::kept_versions), which the doctor
//! reports until you remove it.
//!
//! A side that has only changed the alarm or enqueued jobs causes no conflict. The other side's state wins, with the
//! jobs of both sides, and the alarm of the last call that changed it. A moved alarm conflicts with a deletion, and
//! with any change once it has fired and set no other. Even equal changes of the state conflict: each side may have
//! made an equal deposit.
//!
//! Every acknowledged change therefore survives in the winning or a conflicting version, unless its only replica is
//! lost. Either version of a conflicted entity may also include changes from unacknowledged calls, or from calls
//! retried on the partition's other side. A conflict may be reported even though nothing was lost, if a host saves an
//! entity, the membership changes, and the entity fails over before that save has replicated. If both versions already
//! include the same call, merging them in `resolve` applies that call twice.
//!
//! # Operate saved entities
//!
//! For dashboards and reports, [`saved_state`](crate::Cluster::saved_state) and
//! [`saved_states`](crate::Cluster::saved_states) read the local replica without starting any entity, and
//! [`watch_saved_state`](crate::Cluster::watch_saved_state) and
//! [`watch_saved_states`](crate::Cluster::watch_saved_states) follow it. The local replica may be slightly stale, or
//! include changes that are not yet safely replicated.
//!
//! Point the CLI at a node that has registered the entity type. `unisono set` and `unisono remove` need the inspector's
//! `allow_changes` setting.
//!
//! ```sh
//! unisono entity account                               # also lists failing alarms, with their keys and errors
//! unisono get entity:account larry                     # the state
//! unisono set entity:account larry '{"balance": 100}'  # keeps the alarm
//! unisono remove entity:account larry                  # clears the alarm too
//! unisono tables entity:account/kept                   # conflicting versions, and versions that an import skipped
//! unisono remove entity:account/kept ID
//! ```
//!
//! A running entity picks up the state from `unisono set` before its next call. Before you remove a conflicting
//! version, compare it with the current state, and reapply the missing changes through ordinary calls.
//!
//! To drop an entity type, deploy your program without it, and run `unisono remove-entity-type account`.
//!
//! # Plain entities
//!
//! ```
//! # use unisono::{Cluster, Lww, entity::{EntityContext, EntitySpec}, role::{Message, RoleProtocol, RoleResult}};
//! struct Cart;
//! impl RoleProtocol for Cart { type Call = String; type Reply = usize; type Cast = (); }
//!
//! async fn cart(context: EntityContext<String>) -> RoleResult {
//!     let carts = context.cluster().table::<String, Lww<Vec<String>>>("carts")?;
//!     let mut items = carts.get(context.key()).unwrap_or_default();
//!     let mut mailbox = context.mailbox::<Cart>(); // closes when the cart is passivated or moves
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
//! cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! assert_eq!(cluster.entity::<Cart>("cart", "larry")?.call("tea".into()).await?, 1);
//! # Ok(())
//! # }
//! ```
//!
//! `Cart` implements [`RoleProtocol`](crate::role::RoleProtocol), which declares the call and reply types.
//!
//! - **A new task for a key starts only after the previous task has exited**, or its host is declared Down. In-memory
//!   state does not move with the entity.
//! - **Calls execute at most once.** If the host dies or the connection breaks, the call fails with
//!   [`Interrupted`](crate::error::MessageError::Interrupted).
//! - **After a graceful stop or handover, the entity's next task sees the previous task's table writes.**
//!   [`Event::HandoverIncomplete`](crate::Event::HandoverIncomplete) reports an incomplete handover.
//! - **An entity that fails or hangs does not affect other entities.** See [`EntityContext`] for details.
//!
//! # Lost updates when state is in a table
//!
//! **A plain entity that keeps its state in a table can lose acknowledged updates**, and no error or event reports the
//! loss. So can a role. An [`Lww`](crate::Lww) row is last-writer-wins, even if the last writer worked from stale
//! state. Updates get lost in three ways:
//!
//! - **The host freezes** for a few seconds, and the entity fails over. When the frozen host resumes, its
//!   [queued calls wait](crate::guide#paused-processes). But a call that the old instance had begun can still overwrite
//!   its successor's updates, even with `wait_replicated` and `Majority`.
//! - **The host crashes before its write is replicated.** To lose fewer writes in crashes, await
//!   [`wait_replicated`](crate::Cluster::wait_replicated) with `Count(1)` (one other member) before you reply; that
//!   wait fails on an isolated node.
//! - **The network partitions**: each side runs the entity, and only one side's row survives when the partition heals.
//!   Even with `Majority`, the minority side keeps answering calls until it detects the partition.
//!
//! If lost updates are unacceptable, migrate to a saved entity, as
//! [`EntityContext`](EntityContext#changing-to-a-saved-entity) describes.
//!
//! [`wait_for_disk`]: EntitySpec::wait_for_disk

pub use crate::patterns::{
    EntityContext, EntityKey, EntityMailbox, EntityRef, EntitySpec, KeptVersion, SavedContext, SavedEntity, SavedRef,
    merge_versions,
};
