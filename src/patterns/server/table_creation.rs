//! A distributed lock that chooses the node on which the table of a server is created.
//!
//! ```text
//!   ready ─▶ one server of this node at a time ─▶ queued ──▶ first ─▶ tables converged ─▶ still first ─▶ the lock
//!                                       │            ▲ │                     │                  │ no
//!                                       │            │ └── view, rows change │                  │
//!                                       │            └───────────────────────┴──────────────────┘
//!                                       └─ at any time: there is a record ─▶ the initial rows are here ─▶ None
//! ```
//!
//! A node that wants to create a table joins a queue: it writes an owner row with a stamp above all stamps that it
//! knows in the queue. It waits until no node in its view has waited longer, then until all members in the view hold
//! the same tables, and then checks again. This is Lamport's mutual exclusion ("Time, Clocks, and the Ordering of
//! Events", 1978), with convergence in place of the replies.
//!
//! Two nodes that see each other never both create a table: the later one in the queue either knew the earlier one when
//! it drew its stamp, or learns of it before the tables converge, and waits. The order of the queue cannot be the order
//! of the node names: a node that joins while another one creates the table could consider itself the first.
//!
//! A node that has created a table writes the record and leaves the queue. If the second write arrives before the first
//! one, the next node considers itself the first, and learns of the record while it waits for the tables to converge.
//! If a node crashes before there is a record, it leaves the view, and the next node is first. So it is
//! if its application hangs for the stall timeout.
//!
//! A member may be too slow to get all earlier writes in time, or may have no working link to this node. Then the first
//! node continues after the timeout of [`Cluster::converged`]: a server that does not start is worse than a table that
//! is filled twice. `created` must tolerate that anyway, because two islands that meet have both filled the table.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, OwnedMutexGuard};

use super::creation_records::{TableCreationCoordinator, TableCreationStatus};
use super::node_servers::DistrServerRegistry;
use crate::cluster::node::Node;
use crate::cluster::{Cluster, WaitError};
use crate::engine::{Phase, Status};
use crate::id::ReplicaId;
use crate::store::TableCreationRecord;
use crate::util::log::log;
use crate::util::text::{Escaped, log_excerpt};

/// How often to check whether the initial rows have arrived, which were written before the creation record. Deltas
/// arrive in any order, so the rest arrives within moments, or with the next repair.
const INITIAL_ROWS_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The lock under which a table is created. If it is dropped before the creation record is written, the next node in
/// the queue acquires it.
pub(super) struct TableCreationLock {
    claim: TableCreationPermit,
    /// Other servers of this node with the same table wait for this lock.
    _local_lock: OwnedMutexGuard<()>,
}

/// The reason why this node may create the table.
enum TableCreationPermit {
    /// This node is the first in the queue.
    FirstInQueue(TableCreationQueueEntry),
    /// The table is local to this node.
    LocalTable { node: Arc<Node>, records: TableCreationCoordinator },
}

/// A position in the queue. It is given up when this is dropped.
struct TableCreationQueueEntry {
    node: Arc<Node>,
    records: TableCreationCoordinator,
}

/// Waits until the node is ready. Returns `None` once the table is created, or the lock to create it here. Cancel safe.
pub(super) async fn acquire_table_creation_lock(
    cluster: &Cluster,
    table: &str,
) -> Result<Option<TableCreationLock>, String> {
    let node = &cluster.node;
    let is_ready = |status: &Status| {
        let joined = matches!(status.phase, Phase::Standalone | Phase::Clustered);
        joined && replicas_in_view(status).contains(&status.replica)
    };
    node.status_receiver().wait_for(|status| is_ready(status)).await.ok_or(NODE_STOPPED_ERROR_TEXT)?;
    let records = TableCreationCoordinator::new(Arc::clone(&node.context.store), table);
    if records.creation_status() != TableCreationStatus::No {
        wait_for_initial_rows(cluster, &records).await;
        return Ok(None);
    }
    let turn = DistrServerRegistry::of(node).lock_table_creation(table).await;
    let bell = Arc::new(Notify::new());
    records.notify_on_change(&bell);
    let mut place = None;
    loop {
        if records.creation_status() != TableCreationStatus::No {
            wait_for_initial_rows(cluster, &records).await;
            return Ok(None);
        }
        if place.is_none() {
            place = Some(TableCreationQueueEntry::enqueue(node, table)?);
        }
        let view = possible_creators(&node.status());
        if !records.is_first_in_queue(|owner| view.contains(&owner)) {
            let statuses = node.status_receiver();
            tokio::select! {
                biased;
                () = bell.notified() => {}
                status = statuses.wait_for(|status| possible_creators(status) != view) => {
                    status.ok_or(NODE_STOPPED_ERROR_TEXT)?;
                }
            }
            continue;
        }
        tokio::select! {
            biased;
            () = wait_until_table_created(&records, &bell) => continue,
            converged = cluster.wait_tables(cluster.node.timeouts.converge) => match converged {
                Err(WaitError::Stopped { .. }) => return Err(NODE_STOPPED_ERROR_TEXT.to_owned()),
                Err(error) => log!(info,
                    table, error = %Escaped(log_excerpt(&error.to_string())),
                    "creating a server's table before all members have converged"
                ),
                Ok(()) => {}
            },
        }
        let view = possible_creators(&node.status());
        if records.creation_status() == TableCreationStatus::No
            && records.is_first_in_queue(|owner| view.contains(&owner))
        {
            return Ok(place.map(|place| TableCreationLock {
                claim: TableCreationPermit::FirstInQueue(place),
                _local_lock: turn,
            }));
        }
    }
}

/// [`acquire_table_creation_lock`] for a local table, which each process creates unless its disk has it.
pub(super) async fn lock_local_table_creation(node: &Arc<Node>, table: &str) -> Option<TableCreationLock> {
    let turn = DistrServerRegistry::of(node).lock_table_creation(table).await;
    let records = TableCreationCoordinator::new(Arc::clone(node.context.store.unsent()), table);
    let is_new = records.creation_status() == TableCreationStatus::No;
    let claim = TableCreationPermit::LocalTable { node: Arc::clone(node), records };
    is_new.then_some(TableCreationLock { claim, _local_lock: turn })
}

const NODE_STOPPED_ERROR_TEXT: &str = "the node has stopped";

fn replicas_in_view(status: &Status) -> BTreeSet<ReplicaId> {
    status.members.iter().filter(|member| member.in_view).map(|member| member.replica).collect()
}

fn possible_creators(status: &Status) -> BTreeSet<ReplicaId> {
    status.members.iter().filter(|member| member.in_view && !member.hung).map(|member| member.replica).collect()
}

/// Waits until the table has a creation record.
async fn wait_until_table_created(records: &TableCreationCoordinator, bell: &Notify) {
    while records.creation_status() == TableCreationStatus::No {
        bell.notified().await;
    }
}

/// Waits until this node holds all rows that `DistrServer::created` wrote. If their author is no longer in the view,
/// the remaining members have no more of these rows, unless one has brought them on its disk. So for a durable table,
/// the wait goes on until the tables have converged.
async fn wait_for_initial_rows(cluster: &Cluster, records: &TableCreationCoordinator) {
    let node = &cluster.node;
    poll_while_rows_are_missing(records, |record| replicas_in_view(&node.status()).contains(&record.replica)).await;
    if records.is_durable() {
        tokio::select! {
            biased;
            () = poll_while_rows_are_missing(records, |_| true) => {}
            _ = cluster.wait_tables(node.timeouts.converge) => {}
        }
    }
}

async fn poll_while_rows_are_missing(
    records: &TableCreationCoordinator,
    may_arrive: impl Fn(&TableCreationRecord) -> bool,
) {
    let lacks = |record: &TableCreationRecord| !records.has_initial_rows(record) && may_arrive(record);
    while matches!(records.creation_status(), TableCreationStatus::By(record) if lacks(&record)) {
        tokio::time::sleep(INITIAL_ROWS_POLL_INTERVAL).await;
    }
}

impl TableCreationQueueEntry {
    fn enqueue(node: &Arc<Node>, table: &str) -> Result<Self, String> {
        let place = Self {
            node: Arc::clone(node),
            records: TableCreationCoordinator::new(Arc::clone(&node.context.store), table),
        };
        place.records.join_queue(node.context.now()).map_err(|error| error.to_string())?;
        Ok(place)
    }
}

impl Drop for TableCreationQueueEntry {
    fn drop(&mut self) {
        self.records.leave_queue(self.node.context.now());
    }
}

impl TableCreationLock {
    /// Records that the table is created.
    pub(super) fn mark_created(self) -> Result<(), String> {
        let (TableCreationPermit::FirstInQueue(TableCreationQueueEntry { node, records })
        | TableCreationPermit::LocalTable { node, records }) = &self.claim;
        records.write_creation_record(node.context.now(), node.node.clone()).map_err(|error| error.to_string())
    }
}
