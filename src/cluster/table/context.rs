//! The part of a node that its tables need.

use std::sync::Arc;

use super::error::{TableError, WaitError, WriteError};
use super::open_tables::OpenTables;
use crate::driver::channels::end_state::NodeShutdownState;
use crate::driver::{Clock, Ended, NodeSpawner, WatchReceiver};
use crate::engine::Status;
use crate::id::NodeId;
use crate::store::{Store, StoreTransaction};
use crate::time::Now;
use crate::values::ReplicaShareAuthor;

/// What a table needs: the store, the clock, and whether the node still runs.
pub(crate) struct TableContext {
    pub(crate) store: Arc<Store>,
    pub(crate) tables: OpenTables,
    /// The author of this node's shares, with the replica id that the node started with.
    author: ReplicaShareAuthor,
    clock: Clock,
    end: NodeShutdownState,
    /// It changes after the store has become ready. `None` in unit tests, which have no engine.
    statuses: Option<WatchReceiver<Arc<Status>>>,
}

impl TableContext {
    /// The clock of this host, in milliseconds since 1970.
    #[cfg(feature = "metrics-data")]
    pub(crate) fn wall_ms(&self) -> u64 {
        self.clock.now().wall_ms
    }

    pub(crate) fn new(
        store: Arc<Store>,
        clock: Clock,
        node: &NodeId,
        end: NodeShutdownState,
        statuses: Option<WatchReceiver<Arc<Status>>>,
        spawner: NodeSpawner,
    ) -> Self {
        let author = ReplicaShareAuthor::new(store.replica(), node);
        let tables = OpenTables::new(Arc::clone(&store), clock.clone(), spawner);
        Self { store, tables, author, clock, end, statuses }
    }

    /// The author of the shares that `writer` puts.
    pub(crate) fn replica_share_author(&self, writer: &StoreTransaction<'_>) -> ReplicaShareAuthor {
        ReplicaShareAuthor { replica: writer.replica(), ..self.author }
    }

    /// The time for a write; an error after the node has ended.
    #[inline]
    pub(crate) fn now_if_running(&self) -> Result<Now, WriteError> {
        self.end.membership_end_reason().map_or_else(|| Ok(self.now()), |why| Err(WriteError::Gone(why)))
    }

    pub(crate) fn now(&self) -> Now {
        self.clock.now()
    }

    /// Fails until this node has the rows of the cluster.
    pub(crate) fn check_synced(&self) -> Result<(), TableError> {
        if self.store.is_ready() { Ok(()) } else { Err(TableError::NotReady) }
    }

    pub(super) async fn wait_synced(&self) -> Result<(), WaitError> {
        let Some(statuses) = &self.statuses else { return Ok(()) };
        let gone = self.membership_end_signal();
        tokio::select! {
            biased;
            _ = statuses.wait_for(|_| self.store.is_ready()) => {}
            _ = gone.wait_for(|gone| *gone) => {}
        }
        self.check_synced().map_err(|_| self.stopped_error())
    }

    pub(crate) fn is_node_stopped(&self) -> bool {
        self.end.is_stopped()
    }

    /// Why the node has ended; `None` while it runs.
    pub(crate) fn node_end_reason_if_ended(&self) -> Option<Ended> {
        self.end.membership_end_reason()
    }

    /// Why the node has ended. Call this only after it has.
    pub(crate) fn node_end_reason(&self) -> Ended {
        self.end.refusal_reason()
    }

    /// The error of a wait that the end of the node has cut short.
    pub(crate) fn stopped_error(&self) -> WaitError {
        match self.end.too_old_member() {
            Some(node) => WaitError::MemberTooOld { node: node.clone() },
            None => WaitError::Stopped { why: self.node_end_reason() },
        }
    }

    /// Becomes true when the node ends or loses its name.
    pub(crate) fn membership_end_signal(&self) -> WatchReceiver<bool> {
        self.end.watch_membership_ended()
    }

    /// Becomes true when the node ends.
    pub(crate) fn node_gone_signal(&self) -> WatchReceiver<bool> {
        self.end.watch_stopped()
    }

    pub(crate) fn mark_node_ended(&self, why: Ended) {
        self.end.mark_stopped(why);
    }
}
