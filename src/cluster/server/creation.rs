//! On which node a new table is created.
//!
//! ```text
//!   ready ─▶ one server of this node at a time ─▶ queued ──▶ first ─▶ all hold the same ─▶ still first ─▶ Right
//!                                       │            ▲ │                     │                  │ no
//!                                       │            │ └── view, rows change │                  │
//!                                       │            └───────────────────────┴──────────────────┘
//!                                       └─ at any time: there is a record ─▶ its writes are here ─▶ None
//! ```
//!
//! A node that wants to create a table joins a queue: it writes an owner row with a stamp above all stamps that it
//! knows in the queue. It waits until no node in its view has waited longer, then until all members in the view hold
//! the same tables, and then checks again. This is Lamport's mutual exclusion ("Time, Clocks, and the Ordering of
//! Events", 1978), with convergence in place of the replies.
//!
//! Two nodes that see each other never both create a table: the later one in the queue either knew the earlier one when
//! it drew its stamp, or learns of it before all members hold the same, and waits. The order of the queue cannot be the
//! order of the node names: a node that joins while another one creates the table could consider itself the first.
//!
//! A node that has created a table writes the record and leaves the queue. If the second write arrives before the first
//! one, the next node considers itself the first, and learns of the record while it waits until all members hold the
//! same. If a node crashes before there is a record, it leaves the view, and the next node is first.
//!
//! While other nodes write steadily, there may be no moment at which all members hold the same. Then the first node
//! continues after the timeout of [`Cluster::converged`]: a server that does not start is worse than a table that is
//! filled twice. `created` must tolerate that anyway, because two islands that meet have both filled the table.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, OwnedMutexGuard};

use super::records::{Created, TableCreation, TableCreations};
use crate::cluster::node::Node;
use crate::cluster::{Cluster, WaitError};
use crate::engine::{Phase, Status};
use crate::id::ReplicaId;

/// How often to check whether everything has arrived that was written before the record. Eager rows arrive in any
/// order, so the rest arrives within moments, or with the next repair.
const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// The right to create a table. If it is dropped before there is a record, the next node in the queue gets it.
pub(super) struct Right {
    claim: CreationClaim,
    /// Other servers of this node with the same table wait for this lock.
    _turn: OwnedMutexGuard<()>,
}

/// The reason why this node may create the table.
enum CreationClaim {
    /// It is the first in the queue.
    First(QueuePosition),
    /// The table is local to this node.
    Own { node: Arc<Node>, table: String },
}

/// A position in the queue. It is given up when this is dropped.
struct QueuePosition {
    node: Arc<Node>,
    records: TableCreations,
}

/// Waits until the node is ready. Returns `None` once the table is created, or the right to create it here. Cancel
/// safe.
pub(super) async fn right(cluster: &Cluster, table: &str) -> Result<Option<Right>, String> {
    let node = &cluster.node;
    let is_ready = |status: &Status| {
        let joined = matches!(status.phase, Phase::Standalone | Phase::Clustered);
        joined && in_view(status).contains(&status.replica)
    };
    node.statuses().wait_for(|status| is_ready(status)).await.ok_or(GONE)?;
    let records = TableCreations::new(Arc::clone(&node.local.store), table);
    if records.created() != Created::No {
        settle(node, &records).await;
        return Ok(None);
    }
    let turn = node.servers.turn(table).await;
    let bell = Arc::new(Notify::new());
    records.ring(&bell);
    let mut place = None;
    loop {
        if records.created() != Created::No {
            settle(node, &records).await;
            return Ok(None);
        }
        if place.is_none() {
            place = Some(QueuePosition::take(node, table)?);
        }
        let view = in_view(&node.status());
        if !records.is_first(|owner| view.contains(&owner)) {
            let statuses = node.statuses();
            tokio::select! {
                biased;
                () = bell.notified() => {}
                status = statuses.wait_for(|status| in_view(status) != view) => drop(status.ok_or(GONE)?),
            }
            continue;
        }
        tokio::select! {
            biased;
            () = recorded(&records, &bell) => continue,
            converged = cluster.wait_tables(cluster.node.timeouts.converge) => match converged {
                Err(WaitError::Stopped { .. }) => return Err(GONE.to_owned()),
                Err(error) => tracing::info!(table, %error, "a table is created before all members have converged"),
                Ok(()) => {}
            },
        }
        let view = in_view(&node.status());
        if records.created() == Created::No && records.is_first(|owner| view.contains(&owner)) {
            return Ok(place.map(|place| Right { claim: CreationClaim::First(place), _turn: turn }));
        }
    }
}

/// [`right`] for a local table: each run of a node creates it once.
pub(super) async fn own_right(node: &Arc<Node>, table: &str) -> Option<Right> {
    let turn = node.servers.turn(table).await;
    let claim = CreationClaim::Own { node: Arc::clone(node), table: table.to_owned() };
    (!node.servers.has_own(table)).then_some(Right { claim, _turn: turn })
}

const GONE: &str = "the node is gone";

fn in_view(status: &Status) -> BTreeSet<ReplicaId> {
    status.members.iter().filter(|member| member.in_view).map(|member| member.replica).collect()
}

/// Waits until there is a record.
async fn recorded(records: &TableCreations, bell: &Notify) {
    while records.created() == Created::No {
        bell.notified().await;
    }
}

/// Waits until everything that `created` wrote is here. Stops waiting if the node that wrote it is no longer in the
/// view: the members that are left have no more of it.
async fn settle(node: &Node, records: &TableCreations) {
    let lacks =
        |record: &TableCreation| !records.holds_all_of(record) && in_view(&node.status()).contains(&record.replica);
    while matches!(records.created(), Created::By(record) if lacks(&record)) {
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}

impl QueuePosition {
    fn take(node: &Arc<Node>, table: &str) -> Result<Self, String> {
        let place = Self { node: Arc::clone(node), records: TableCreations::new(Arc::clone(&node.local.store), table) };
        place.records.line_up(node.local.now()).map_err(|error| error.to_string())?;
        Ok(place)
    }
}

impl Drop for QueuePosition {
    fn drop(&mut self) {
        self.records.step_out(self.node.local.now());
    }
}

impl Right {
    /// Records that the table is created.
    pub(super) fn record(self) -> Result<(), String> {
        match &self.claim {
            CreationClaim::First(QueuePosition { node, records }) => {
                records.record(node.local.now(), node.node.clone()).map_err(|error| error.to_string())?;
            }
            CreationClaim::Own { node, table } => node.servers.add_own(table),
        }
        Ok(())
    }
}
