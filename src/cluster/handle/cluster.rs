//! [`Cluster`]: one node as its application sees it.
//!
//! Calls of the application come in. Reads are answered from the store and from the last status that the engine
//! published; everything else goes to the engine as a command, through the driver. Nothing here decides anything.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use super::events::Events;
use super::snapshot::{ClusterSnapshot, Digests};
use crate::cluster::node::{Node, StopNodeOnDrop};
use crate::cluster::table::{Table, TableConfig, TableError};
use crate::driver::Ended;
use crate::engine::{Member, Status};
use crate::id::{NodeId, ReplicaId};
use crate::values::TableValue;

/// A running node of a cluster.
///
/// Cloning is cheap, and all clones are handles to the same node. **When the application drops its last clone, the node
/// stops abruptly**, which looks like a crash to the other nodes; use [`Cluster::leave`] to leave cleanly. Clones from
/// a [`RoleContext`](crate::RoleContext) do not count, and neither do tables.
///
/// When the node is gone, calls return errors that say so. [`Cluster::members`], [`Cluster::snapshot`] and reads of
/// tables still return the last state.
#[derive(Clone)]
pub struct Cluster {
    pub(crate) node: Arc<Node>,
    stop_guard: Option<Arc<StopNodeOnDrop>>,
}

impl Cluster {
    /// The handle that the application holds. The node stops when its last clone is dropped.
    pub(crate) fn new_owning_handle(node: Arc<Node>) -> Self {
        Self { stop_guard: Some(Arc::new(StopNodeOnDrop(Arc::clone(&node)))), node }
    }

    pub(crate) fn new_non_owning_handle(node: Arc<Node>) -> Self {
        Self { node, stop_guard: None }
    }

    /// A handle that does not keep the node alive.
    pub(crate) fn clone_non_owning(&self) -> Self {
        Self::new_non_owning_handle(Arc::clone(&self.node))
    }

    /// Stops the node for all handles.
    #[cfg(feature = "testkit")]
    pub(crate) fn stop(&self) {
        self.node.stop(Ended::Stopped);
    }

    /// Marks the node as stopped before its process ends.
    #[cfg(feature = "testkit")]
    pub(crate) fn mark_stopped(&self) {
        self.node.context.mark_node_ended(Ended::Stopped);
    }

    /// Why this node has ended; `None` while it runs. All handles report it at once, whatever ended the node.
    #[doc(alias = "shutdown_reason")]
    pub fn ended(&self) -> Option<Ended> {
        self.node.context.node_end_reason_if_ended()
    }

    /// Waits until this node has ended. It can end by itself, and a program that runs on then is never restarted. So
    /// await this beside your shutdown signal, call [`leave`](Self::leave) to finish the handover, and exit.
    ///
    /// # Errors
    ///
    /// The reason, unless the node has left, by `leave` or by `unisono drain`. Cancel safe.
    ///
    /// ```no_run
    /// # use std::error::Error;
    /// # async fn f(cluster: unisono::Cluster, stop: impl Future<Output = ()>) -> Result<(), Box<dyn Error>> {
    /// let ended = tokio::select! {
    ///     () = stop => Ok(()),
    ///     ended = cluster.wait_ended() => ended,
    /// };
    /// let left = cluster.leave().await;
    /// ended?; // first, because it may be the reason for lost rows
    /// left?;
    /// Ok(())
    /// # }
    /// ```
    pub async fn wait_ended(&self) -> Result<(), Ended> {
        self.node.context.membership_end_signal().wait_for(|has_ended| *has_ended).await;
        match self.node.context.node_end_reason() {
            Ended::Left => Ok(()),
            why => Err(why),
        }
    }

    /// The stable name of this node.
    pub fn node(&self) -> &NodeId {
        &self.node.node
    }

    /// The identity of this run of the node: random, and never used again. It changes only if another process uses the
    /// same one, see [`Event::ReplicaChanged`](crate::Event::ReplicaChanged).
    pub fn replica(&self) -> ReplicaId {
        self.node.replica()
    }

    /// The time of the cluster, by which timers tick. Use it for times that other nodes compare, such as due times.
    ///
    /// Members that reach each other agree on it within about half a second, whatever their hosts' clocks show. It
    /// steps, also back, when most of those clocks agree on another time: see
    /// [`Event::TimeCorrected`](crate::Event::TimeCorrected). Before the node is ready, it may be the host's clock.
    ///
    /// # Panics
    /// If called in an `update` closure or an index function. Read the time before the write.
    #[doc(alias("cluster_time", "clock"))]
    pub fn now(&self) -> crate::time::WallTime {
        self.node.cluster_time()
    }

    /// The address at which other nodes reach this one. It may change, see
    /// [`Event::AddressChanged`](crate::Event::AddressChanged).
    pub fn address(&self) -> SocketAddr {
        let status = self.status();
        let own = status.members.iter().find(|member| member.replica == self.replica());
        own.map_or(self.node.address, |own| own.address)
    }

    /// The state of the cluster as this node sees it, as of the last change.
    pub fn status(&self) -> Arc<Status> {
        self.node.status()
    }

    /// All known members, ordered by name: this node too, and members that are Down until they are forgotten (see
    /// [`Cluster::forget`]). Filter by [`Member::in_view`] for the members that take part.
    ///
    /// A large cluster takes longer to find a member Down in two cases:
    ///
    /// - **Overload, from 18 members on.** While several members answer late, a node [lengthens its
    ///   timers](crate::member::EngineStats::backoffs). A silent host or a broken link is then noticed up to 40 s
    ///   later, and roles take longer to move. The timers are back within 30 s after the overload. If the delay
    ///   suddenly exceeds the time of a suspicion, members still go Down, and return later.
    /// - **Many joins in a row, above 128 members.** For up to 14 s after the last join, a silent host is noticed up to
    ///   8 s later.
    pub fn members(&self) -> Vec<Member> {
        self.status().members.clone()
    }

    /// The nodes that take part now, ordered by name: the members in the view whose application is not stalled. This
    /// node is among them once it is ready. The list is empty after this node has [ended](Self::ended).
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-active-nodes").port(0).start().await?;
    /// cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// assert_eq!(cluster.active_nodes(), [cluster.node().clone()]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn active_nodes(&self) -> Vec<NodeId> {
        if self.ended().is_some() {
            return Vec::new();
        }
        let status = self.status();
        let active = status.members.iter().filter(|member| member.in_view && !member.stalled);
        active.map(|member| member.node.clone()).collect()
    }

    /// The events of the cluster from now on, as a stream.
    ///
    /// An event follows the status that shows it. So [`Cluster::members`], [`Cluster::active_nodes`] and
    /// [`Cluster::lookup`] are at least as new as the last event received.
    pub fn events(&self) -> Events {
        Events::new(self.node.events())
    }

    /// The table with this name, which is empty if no node has written to it yet. A [`TableConfig`] sets more than the
    /// name. Every node must use the same types for it; see [`Table`].
    ///
    /// On average, the cost of the call does not depend on the number of tables, with two exceptions. When all 1,024
    /// slots are taken, a new table checks each of them for an unused table. And in each second in which tables were
    /// opened or closed, the node announces the types of all its tables, because they share one row.
    ///
    /// # Errors
    /// [`TableError`] if the name is not valid, or if the table is in use on this node with other types or settings.
    pub fn table<K, T: TableValue>(&self, config: impl Into<TableConfig>) -> Result<Table<K, T>, TableError> {
        Table::new(Arc::clone(&self.node.context), config.into())
    }

    /// The data and the view of this node at this moment, to print, to log or to compare in a test.
    ///
    /// # Panics
    /// If called in an `update` closure or an index function.
    pub fn snapshot(&self) -> ClusterSnapshot {
        ClusterSnapshot::capture(&self.status(), &self.node.context, self.storage(), false)
    }

    /// [`Cluster::snapshot`] with every row of every table, which may be large. [`ClusterSnapshot::rows`] has
    /// those of [readable](Table::readable) tables as JSON.
    ///
    /// # Panics
    /// If called in an `update` closure or an index function.
    pub fn snapshot_with_rows(&self) -> ClusterSnapshot {
        ClusterSnapshot::capture(&self.status(), &self.node.context, self.storage(), true)
    }

    /// A replicated table as JSON; `None` if the store does not have it.
    #[cfg(feature = "testkit")]
    pub(crate) fn json_table(&self, name: &crate::store::TableName) -> Option<crate::cluster::table::JsonTable> {
        let context = &self.node.context;
        let stored = context.store.all_tables().into_iter().find(|table| table.name() == name)?;
        Some(crate::cluster::table::JsonTable::new(context, &context.store, stored, self.status()))
    }

    /// The digests of all replicated data: nodes with equal data have equal digests. Takes constant time.
    ///
    /// # Panics
    /// If called in an `update` closure or an index function.
    pub fn digest(&self) -> Digests {
        Digests::from_store(&self.node.context.store)
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("node", &self.node.node)
            .field("replica", &self.node.replica())
            .field("address", &self.node.address)
            .field("counted", &self.stop_guard.is_some())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::values::Lww;

    const TIMEOUT: Duration = Duration::from_secs(5);

    fn assert_send_sync<T: Send + Sync + 'static>(_: Option<T>) {}
    fn assert_send<T: Send>(_: Option<T>) {}

    fn assert_futures_are_send(cluster: &Cluster) -> impl Send {
        (
            cluster.wait_ready(TIMEOUT),
            cluster.wait_until(|_| true, TIMEOUT),
            cluster.converged(),
            cluster.leave(),
            cluster.leave_within(TIMEOUT),
            Cluster::builder().start(),
        )
    }

    #[test]
    fn handles_and_futures_are_send() {
        assert_send_sync::<Cluster>(None);
        assert_send_sync::<Table<std::rc::Rc<str>, Lww<u8>>>(None);
        assert_send::<crate::cluster::Rows<String, u8>>(None);
        assert_send::<crate::cluster::Watch<String, u8>>(None);
        let _ = assert_futures_are_send;
    }
}
