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
//! The library saves the state of a [`SavedEntity`]. For a task that holds a connection or a cache, and needs no saved
//! state, there are [plain entities](#plain-entities).
//!
//! Of both kinds, **one entity runs for each key** on each converged side of a partition, and takes one call at a time.
//! Calls wait while it starts, ends or moves. Only calls that await each other have an order. A
//! [cast](EntityRef::cast) does not wait, and may be lost. [`EntitySpec`] limits the entities on a node, their
//! concurrent starts, and the calls that wait for each. An entity that waits for a call has no timer and no traffic.
//! [`live_keys`](crate::Cluster::live_keys) and [`saved_keys`](crate::Cluster::saved_keys) list the entities of a type.
//! [`saved_states`](crate::Cluster::saved_states) and [`saved_state`](crate::Cluster::saved_state) read states without
//! a call. [`saved_entity_with`](crate::Builder::saved_entity_with) gives entities a client or a pool of your program.
//!
//! # What a saved entity promises
//!
//! A caller gets its reply when another member holds the new state, and no member has refused the host as replaced.
//!
//! | Fault | By default | With [`Majority`](crate::role::PartitionPolicy::Majority) |
//! |---|---|---|
//! | crash of a node, pause of any length, leave, move, rolling restart | nothing answered is lost | the same |
//! | crash of several nodes at once | their last answers may be lost | nothing is lost with a minority |
//! | split | both sides answer; see [conflicts](#conflicts) | only the majority answers changes |
//! | power cut of all nodes | about 10 ms are lost; nothing with [`wait_for_disk`] | the same |
//!
//! The first row holds while the live members reach each other, and the last one needs
//! [data directories](crate::storage). Where [two majorities](crate::guide#what-is-promised-of-roles) can exist,
//! `Majority` is like the default. A member that is away until it is evicted, an hour by default, can bring back an
//! entity that was deleted meanwhile.
//!
//! - **A call outlives its host.** The caller repeats it until its timeout, and it changes the state once wherever
//!   nothing is lost. It fails as [`Interrupted`] instead if its reply was not remembered: an entity remembers 4 KiB of
//!   a reply, and 16 KiB of all open calls. The code of the call may run twice, so give other effects, such as a mail,
//!   a key against repetition.
//! - **A node that sees no other member answers with one copy**, because it cannot tell a split from being alone.
//!   [`require_copy`](EntitySpec::require_copy) forbids that.
//! - **A call that changes nothing writes nothing**, unless it was repeated. It shows no change that is not safe yet.
//!   It may show an old state, on a host that does not know of its successor yet.
//! - **A call that fails or panics changes nothing.** Neither does one that makes the state larger than 62 KiB.
//! - **A state that does not decode refuses its calls**, and is never replaced by `Default`. States have field names:
//!   give a new field `#[serde(default)]`. See [`SavedEntity`].
//! - **After a stop of all nodes, calls wait for the other disks**, by default for 10 s. The states of a disk that
//!   comes later are conflicts. See [one history](crate::guide#one-history).
//! - **Beside nodes of release 0.1.1, a second upgraded node is needed**, or an upgraded majority with `Majority`.
//!   Older nodes cannot confirm a save, so calls to the first upgraded node time out until then.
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
//!   also after a crash, a move or a stop of all. It is never early by the [time of the cluster](crate::Cluster::now).
//!   An entity that waits for its alarm has no task.
//! - **It changes the state once, like a call.** Its code runs again if its host fails before that is safe. It runs on
//!   each side of a split, and again if the sides meet meanwhile. After a call has cleared it, it runs only on a paused
//!   host that had just begun it.
//! - **An alarm that fails is never given up.** It runs again after a second, and then ever later, up to five minutes.
//!   `unisono entity TYPE` and the inspector list its key and its last error.
//! - **Calls wait while it runs.** For slow work and for other servers, enqueue a [job](crate::job).
//!
//! # Two entities
//!
//! **A call from within an entity is not a part of its save.** It can take effect although the caller's own changes are
//! dropped, and it is made again if the caller's host fails. Two entities that call each other both time out. So an
//! account that debits itself and calls the payee creates money. A job that only calls the payee does too, since a job
//! [can run twice](crate::job#when-a-job-runs-twice).
//!
//! Instead, save the debit together with a job, and let the job take steps that may all be repeated:
//!
//! 1. The payee credits the amount or refuses it, and remembers its answer under the id of the job.
//! 2. The payer ends the transfer, with a refund if the payee has refused.
//! 3. The payee forgets the id. So both states hold only the transfers that are under way.
//!
//! A paused worker may still send its credit after step 3. So a credit needs a ticket from the payee, and the job uses
//! a ticket only if the transfer was still pending after it got it. The sum stays the same wherever
//! [no answered change is lost](#what-a-saved-entity-promises), so give accounts and queue `Majority` and
//! `wait_for_disk`. Retry a failed transfer, and never discard it. Take a backup, and restore it, only while no
//! transfer is under way. The example `transfers` runs this code:
//!
//! ```
//! # mod account {
#![doc = include_str!("../../examples/transfers/account.rs")]
//! # }
//! ```
//!
//! # Conflicts
//!
//! If both sides of a split have written an entity, it has two versions after the heal. Its host settles them within
//! seconds, also without a call. [`SavedEntity::resolve`] may make one state of them. Otherwise the version with the
//! highest [token](crate::role::FencingToken) stays, unless a lone node has made it from `Default`. The other one is
//! [kept](crate::Cluster::kept_versions) until you dismiss it.
//! [`Event::EntityConflicts`](crate::Event::EntityConflicts), a metric and the doctor report it.
//!
//! So each answered change is in some version, unless its only copy dies. A version may also have a change whose caller
//! got no answer, or repeated it on the other side. In the repository, `docs/saved-entities.md` says how to read,
//! change and restore states, and how the promise is kept.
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
//! `Cart` is a [`RoleProtocol`](crate::role::RoleProtocol), which names the types of the call and of the answer.
//!
//! - **A successor starts only after the task has ended**, or after its node is found Down.
//! - **Each call is carried out at most once.** If its node dies, or the connection to it breaks, the calls that were
//!   sent to it fail as [`Interrupted`].
//! - **A successor reads what its predecessor wrote to tables**, after an idle end, a move for balance and a
//!   [leave](crate::Cluster::leave). [`Event::HandoverIncomplete`](crate::Event::HandoverIncomplete) reports the
//!   exception. After a crash, it [may not](#what-state-in-a-table-risks). Memory never moves.
//! - **No entity outlives a heal** if its shard may have run on the other side. The exception: the shard started here
//!   after the other side was evicted, and its older instance there ended before the heal. Calls wait until the other
//!   instance has ended, and then up to 3 s for its writes.
//! - **A failure costs one entity.** After an error or a panic, the call in hand is
//!   [refused](crate::error::MessageError::Refused), and the calls that wait go to a new entity. If it fails before it
//!   takes any call, those that wait are refused with the reason. The log has at most one warning a second for a type.
//!
//! # What state in a table risks
//!
//! **A plain entity like the cart above can lose updates that it has answered**, and no error or event reports the
//! loss. The same holds for a role or a server. Tables do not check tokens: the later write to an [`Lww`](crate::Lww)
//! row wins, also if it comes from an entity with an old state. That happens in three ways:
//!
//! - **The host pauses** until it is found Down, which takes a few seconds: a stopped process, a suspended machine. A
//!   successor starts and answers calls. When the host wakes, the old entity can take a call before it learns of that.
//!   Its write erases all updates of the successor. Neither `wait_replicated` nor `Majority` prevents this.
//! - **The host crashes before its write has reached another member.** The successor fetches what the others hold, but
//!   starts without it after 3 s. Awaiting [`wait_replicated`](crate::Cluster::wait_replicated) with `Count(1)` before
//!   the answer makes this loss rare. That wait fails on a node that is alone.
//! - **The network splits.** Each side runs the entity, and after the heal only the row of one side stays. With
//!   `Majority`, the smaller side still answers until it has noticed the split, so updates can be lost too.
//!
//! To make such an entity a saved one:
//!
//! 1. Register the saved type **under a new name**, beside the old one, and deploy that. The two kinds do not
//!    understand each other's calls.
//! 2. Give the state a field `is_imported`. A call that finds it false first copies the old row, and sets it. An entity
//!    that deletes itself must remove the old row too.
//! 3. Switch all callers together, for example by a row of a table. What the old entity writes after the first call of
//!    the saved one is not seen.
//!
//! [`wait_for_disk`]: EntitySpec::wait_for_disk
//! [`Interrupted`]: crate::error::MessageError::Interrupted
//!
//! # One entity harms only itself
//!
//! | An entity | What happens |
//! |---|---|
//! | hangs in its start | after 3 s, others start; [`start_deadline`](EntitySpec::start_deadline) aborts it |
//! | hangs in a call | its own calls time out |
//! | hangs after its mailbox has ended | it is aborted after the [stop grace](EntitySpec::stop_grace) |
//! | is in a call of more than a second | its shard does not move for balance; a leave aborts it after the stop grace |
//! | calls other entities while its node leaves | these calls are still served, also from its clean-up |
//! | calls itself, directly or through others | the cycle ends in a timeout |
//!
//! The doctor names the keys of entities that hang in a start or in a call. While a node leaves, only the calls of an
//! entity's own task are served, not those of a task that it spawns or of a role. On the last node, a call to a shard
//! that has ended times out.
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
//!
//! The shards of a type outlive the programs that have it. After the last of these is gone, call
//! [`remove_entity_type`](crate::Cluster::remove_entity_type), or run `unisono remove-entity-type NAME`.

pub use crate::patterns::{
    EntityContext, EntityKey, EntityMailbox, EntityRef, EntitySpec, KeptVersion, SavedContext, SavedEntity, SavedRef,
    merge_versions,
};
