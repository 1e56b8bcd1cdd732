//! What the cluster guarantees, what it does not, and its limits. Read this before you go to production.
//!
//! # Convergence
//!
//! A cluster *has converged* when all members of the view see the same members, hold the same tables, and run the roles
//! where they belong. [`Cluster::converged`] waits for that. If it takes too long, the error names what is missing. In
//! tests, wait for this instead of sleeping. To compare two nodes, compare the `tables` of their
//! [`Cluster::snapshot`]s. The snapshots as a whole are never equal.
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::{Cluster, config::Preset, error::{Blocker, WaitError}};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let larry = Cluster::builder().name("doc-converge").port(0).node("larry").preset(Preset::Wan).start().await?;
//! // The node has just started, and still looks for others. On a busy host, it may not even answer that quickly.
//! let error = larry.wait_converged(Duration::from_millis(1)).await.unwrap_err();
//! let WaitError::Timeout { blocker, .. } = error else { panic!("{error}") };
//! assert!(matches!(blocker, Blocker::NotReady { .. } | Blocker::NoAnswer { .. }), "{blocker}");
//!
//! larry.converged().await?;
//! # Ok(())
//! # }
//! ```
//!
//! `converged` does not wait for a role that no member can run, or that failed everywhere. While all nodes write all
//! the time, there may be no moment at which all tables are equal. [`Event::Converged`] says less than `converged`: the
//! members agree on members and roles, but tables may still differ.
//!
//! # What is promised of roles
//!
//! - **No role waits for another one.** A role starts, stops and moves when the members agree on that role, also while
//!   other roles are added, removed or keep failing. A removed role stops as soon as its host learns of the removal.
//! - **A successor sees what its predecessor wrote.** After a move or a leave, the new instance starts when its node
//!   holds all that the old node wrote until the old instance ended. With
//!   [`MakeBeforeBreak`](Handover::MakeBeforeBreak), this covers the writes until the handover began. The wait ends
//!   after 3 s (12 s in the preset `wan`) with [`Event::HandoverIncomplete`]. After a crash there is no wait, and the
//!   last writes may be missing.
//! - **A minority stops its [`Majority`](PartitionPolicy::Majority) roles.** A node asks them to end once it has held
//!   half of the nodes or more as Down for [`settle`](TimingConfig::settle). Until it has noticed the split and the
//!   tasks have ended, both sides may run the role.
//! - **A minority does not become a majority by waiting.** It evicts the other side after
//!   [`evict_after`](TimingConfig::evict_after), but keeps counting these nodes until they return, other processes take
//!   their names, or you call [`Cluster::forget`]. [`Event::EvictedStillCount`] names them. A side with a majority
//!   stops counting a node when it evicts it; if it has regained the majority, after `evict_after`.
//!
//! Each side counts the nodes that it knows. So two sides can both have a majority if you add nodes to a minority, call
//! `forget` there for nodes that still run, or restart all of its nodes at once. They also can if a majority has
//! evicted the minority, and some nodes of the majority then end up on the side of the minority.
//!
//! While a node of release 0.1.0 is in the view, starts and moves wait until no role changes, and evicted
//! nodes do not count. Such a node keeps none of these promises for the roles that it hosts.
//!
//! # What is not promised
//!
//! The network can split, and then each side goes on by itself. No setting changes what follows from that:
//!
//! - **A role is not exclusive across a split.** Each side runs the full count. With [`PartitionPolicy::Majority`] at
//!   most one side does, within the limits above. [`FencingToken`] says how to protect a resource.
//! - **A role may run too often for a moment within one side**: until all members agree, and during a handover with
//!   [`MakeBeforeBreak`](Handover::MakeBeforeBreak).
//! - **A call that failed may have been carried out**, but never twice. If [`MessageError::is_safe_to_retry`] is true,
//!   it certainly was not. A call fails after 5 seconds without an answer; `call_within` takes another time. A cast may
//!   be lost. The node that drops it counts it ([`Event::CastsDropped`]).
//! - **A state that one instance hands to the next may be lost** with the node that was to take it. Put what must not
//!   be lost into a table.
//! - **A write is not on all nodes when it returns.** [`Cluster::wait_replicated`] waits for that.
//! - **Of two concurrent writes to one [`Lww`] row, one is lost.** [`Table::update`] and [`Table::insert_many`] are
//!   atomic on their own node only. Other nodes may see a part of the rows for a moment.
//! - **A removed [`Counter`] can come back.** If another node counts at the same time, the counter returns with all
//!   that the other node ever counted. The same holds for the other values that keep one share for each writing node.
//! - **Only [durable](crate::storage) tables are on disk**, and a write returns before it is there:
//!   [`Cluster::wait_durable`] waits for that. A row of another table is safe when a second node holds it.
//!   [`Cluster::leave`] waits for that, a crash does not. The last node that leaves takes such tables with it, unless
//!   it finds another cluster at an address that it knows. `leave` returns how many rows were lost.
//! - **Clocks matter a little.** Of two writes the later one wins. The time of a cluster begins as the clock of its
//!   founder, and a node that joins takes it over before it reads or writes a row. When most hosts' clocks agree on
//!   another time, the cluster follows them, and each ttl keeps its rest. After a stop of all, a founder whose clock is
//!   ahead expires rows early. See [`Cluster::now`], and `docs/time.md` in the repository.
//! - **Without a key, nothing is encrypted or authenticated.** With one, all of its holders are trusted: see
//!   [`security`](crate::security).
//!
//! # Limits
//!
//! The supported size of a cluster is the measured one: 200 members.
//!
//! | | Maximum | Beyond it |
//! |---|---|---|
//! | members of a cluster | 4,096; 200 are supported | [`WaitError::Timeout`] with [`NotReady::Full`] |
//! | roles of a cluster | 10,000 ([`RoleSpec::MAX_ROLES`]) | [`RoleSpecError::TooMany`] |
//! | tables in use on a node | 1,024 | [`TableError::TooMany`] |
//! | a key | about 1 KiB ([`TableConfig::MAX_KEY`], [`TableConfig::MAX_SHARED_KEY`]) | [`RowError`] |
//! | a value | 64 KiB ([`TableConfig::MAX_VALUE`]) | [`RowError`] |
//! | rows of a table | memory, or [`TableConfig::quota`] | [`WriteError`] |
//!
//! In the repository, `docs/limits.md` has the other limits, and `docs/performance.md` the measured sizes of clusters.
//!
//! # Test your application against a netsplit
//!
//! With the feature `testkit` in your development dependencies, `testkit::TestCluster` runs your roles in complete
//! nodes, on a simulated network and virtual time. Its page is a tutorial. Write one
//! `fn set_up(builder: Builder) -> Builder` that registers your roles, and use it both in `main` and in the test.
//! `tests/netsplit.rs` in the repository is a complete example.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};
