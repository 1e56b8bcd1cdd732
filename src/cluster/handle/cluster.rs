//! [`Cluster`]: one node as its application sees it.
//!
//! Calls of the application come in. Reads are answered from the store and from the last status that the engine
//! published; everything else goes to the engine as a command, through the driver. Nothing here decides anything.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::events::Events;
use super::stop_on_drop::StopNodeOnDrop;
use crate::cluster::node::Node;
use crate::cluster::table::{Table, TableConfig, TableError};
#[cfg(feature = "testkit")]
use crate::driver::Ended;
use crate::engine::{Member, Status};
use crate::id::{NodeId, ReplicaId};
use crate::values::TableValue;

/// A handle to a running node of a cluster. Start a node with [`Cluster::builder`].
///
/// Cloning is cheap, and all clones refer to the same node. **When the application drops its last clone, the node stops
/// abruptly**, which looks like a crash to the other nodes; call [`Cluster::leave`] to shut down gracefully. The drop
/// first blocks until one member and the disk have the node's last writes, for at most a second, and logs a warning if
/// they lack some. Tables, and handles from a [`RoleContext`](crate::RoleContext), do not keep the node running.
///
/// After the node has stopped, calls return errors that say so. [`Cluster::members`], [`Cluster::snapshot`] and table
/// reads still return the last state.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use unisono::{Cluster, Lww};
///
/// # unisono::internal::example::with_builder(async |_| {
/// let builder = Cluster::builder().name("parking");
/// # let builder = builder.port(0);
/// let cluster = builder.start().await?;
/// cluster.wait_ready(Duration::from_secs(10)).await?;
///
/// let cars = cluster.table::<String, Lww<u32>>("cars")?;
/// cars.insert("ABC 123", &1)?;
/// assert_eq!(cars.get("ABC 123"), Some(1));
///
/// cluster.leave().await?;
/// # Ok(()) }).unwrap();
/// ```
///
/// # Methods by task
///
/// - **Start and wait:** [`builder`](Self::builder), [`wait_ready`](Self::wait_ready),
///   [`wait_until`](Self::wait_until), [`converged`](Self::converged), [`wait_converged`](Self::wait_converged),
///   [`wait_tables`](Self::wait_tables)
/// - **Tables:** [`table`](Self::table), [`wait_replicated`](Self::wait_replicated),
///   [`wait_durable`](Self::wait_durable), [`storage`](Self::storage)
/// - **This node:** [`node`](Self::node), [`replica`](Self::replica), [`address`](Self::address), [`now`](Self::now)
/// - **Members and events:** [`members`](Self::members), [`active_nodes`](Self::active_nodes),
///   [`status`](Self::status), [`events`](Self::events), [`watch_status`](Self::watch_status)
/// - **Roles:** [`roles`](Self::roles), [`lookup`](Self::lookup), [`watch_role`](Self::watch_role),
///   [`add_role`](Self::add_role), [`remove_role`](Self::remove_role), [`reset_role`](Self::reset_role),
///   [`timers`](Self::timers)
/// - **Messages:** [`role`](Self::role), [`on_node`](Self::on_node), [`on_all_nodes`](Self::on_all_nodes),
///   [`add_handler`](Self::add_handler), [`remove_handler`](Self::remove_handler)
/// - **Entities:** [`entity`](Self::entity), [`live_keys`](Self::live_keys), [`saved_entity`](Self::saved_entity),
///   [`saved_keys`](Self::saved_keys), [`saved_state`](Self::saved_state), [`saved_states`](Self::saved_states),
///   [`kept_versions`](Self::kept_versions), [`dismiss_kept_version`](Self::dismiss_kept_version),
///   [`remove_entity_type`](Self::remove_entity_type)
/// - **Jobs, topics and presence:** [`jobs`](Self::jobs), [`topic`](Self::topic), [`presence`](Self::presence)
/// - **Servers:** [`serve`](Self::serve), [`server`](Self::server)
/// - **Load balancing:** [`allocate_least_requests`](Self::allocate_least_requests), [`allocate`](Self::allocate),
///   [`allocate_spread`](Self::allocate_spread), [`allocation_list`](Self::allocation_list),
///   [`rendezvous_ranking`](Self::rendezvous_ranking), [`signals`](Self::signals), [`usage`](Self::usage),
///   [`usage_history`](Self::usage_history)
/// - **Shutdown:** [`leave`](Self::leave), [`leave_within`](Self::leave_within),
///   [`leave_when_taken`](#method.leave_when_taken), [`ended`](Self::ended), [`wait_ended`](Self::wait_ended)
/// - **Monitoring:** [`is_alive`](Self::is_alive), [`is_ready`](Self::is_ready), [`metrics`](#method.metrics),
///   [`export_metrics`](#method.export_metrics), [`stats`](Self::stats), [`discovery`](Self::discovery)
/// - **Diagnostics:** [`doctor`](Self::doctor), [`snapshot`](Self::snapshot),
///   [`snapshot_with_rows`](Self::snapshot_with_rows), [`digest`](Self::digest), [`explain`](Self::explain),
///   [`what_if`](Self::what_if), [`round_trip`](Self::round_trip)
/// - **Event log and recording:** [`story`](Self::story), [`dump_story`](Self::dump_story),
///   [`dump_story_on_panic`](Self::dump_story_on_panic), [`recording`](Self::recording),
///   [`stop_recording`](Self::stop_recording)
/// - **Backups:** [`export`](Self::export), [`export_file`](Self::export_file), [`import`](Self::import),
///   [`import_file`](Self::import_file), [`restore`](Self::restore), [`restore_file`](Self::restore_file),
///   [`preview_restore`](Self::preview_restore)
/// - **Administration:** [`cordon`](Self::cordon), [`uncordon`](Self::uncordon), [`forget`](Self::forget),
///   [`keyring`](Self::keyring), [`set_discovery`](Self::set_discovery), [`set_timing`](Self::set_timing)
#[derive(Clone)]
pub struct Cluster {
    pub(crate) node: Arc<Node>,
    stop_guard: Option<Arc<StopNodeOnDrop>>,
}

/// # Tables
impl Cluster {
    /// Opens the table with this name. The table is empty if no node has written to it yet.
    ///
    /// Pass a [`TableConfig`] instead of a name to set more options. The key and value types can change only in
    /// [safe ways](crate::versions).
    ///
    /// On average, the cost of this call does not depend on the number of tables, with two exceptions. At the limit of
    /// 1,024 open tables, opening a new table scans them for an unused one to close. And in each second in which tables
    /// were opened or closed, the node announces the types of all its tables, because one row holds them all.
    ///
    /// # Errors
    ///
    /// Returns a [`TableError`] if the name is invalid, if the types would misread the table's rows, or if the table is
    /// in use on this node with different types or settings.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let visits = cluster.table::<String, unisono::Counter>("visits")?;
    /// assert!(visits.is_empty());
    /// // The table is already open with another key type.
    /// assert!(cluster.table::<u32, unisono::Counter>("visits").is_err());
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn table<K: DeserializeOwned, T: TableValue>(
        &self,
        config: impl Into<TableConfig>,
    ) -> Result<Table<K, T>, TableError> {
        Table::new(Arc::clone(&self.node.context), config.into())
    }
}

/// # This node
impl Cluster {
    /// Returns this node's name, which is unique in the cluster and can stay the same across restarts.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.node("larry").start().await?;
    /// assert_eq!(cluster.node().as_str(), "larry");
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn node(&self) -> &NodeId {
        &self.node.node
    }

    /// Returns this node's replica id: a random identifier for this run of the node.
    ///
    /// While the node runs, the id changes only if another process has the same one, as after cloning a running VM; see
    /// [`Event::ReplicaChanged`](crate::Event::ReplicaChanged).
    pub fn replica(&self) -> ReplicaId {
        self.node.replica()
    }

    /// Returns the address at which other nodes reach this node.
    ///
    /// The address may change; see [`Event::AddressChanged`](crate::Event::AddressChanged).
    pub fn address(&self) -> SocketAddr {
        let status = self.status();
        let own = status.members.iter().find(|member| member.replica == self.replica());
        own.map_or(self.node.address, |own| own.address)
    }

    /// Returns the current cluster time: the wall clock that all members share, and that [timers](crate::timer) use.
    /// Use it for times that other nodes compare, such as due times.
    ///
    /// Connected members agree on the cluster time within about half a second, regardless of their hosts' clocks.
    /// Cluster time jumps, forwards or backwards, when most of those clocks agree on a different time; see
    /// [`Event::TimeCorrected`](crate::Event::TimeCorrected). Before the node is ready, this may return the host's
    /// time.
    ///
    /// # Panics
    ///
    /// Panics if called inside a table's `update` closure or index function. Read the time before the write instead.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let due = cluster.now() + std::time::Duration::from_secs(3600);
    /// assert!(cluster.now() < due);
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("cluster_time", "clock"))]
    pub fn now(&self) -> crate::time::WallTime {
        self.node.cluster_time()
    }
}

/// # Members and events
impl Cluster {
    /// Returns all known members, ordered by name.
    ///
    /// The list includes this node, and Down members until they are evicted (see [`Cluster::forget`]). Filter by
    /// [`Member::in_view`] for the active members.
    ///
    /// A large cluster takes longer to declare a member Down in two cases:
    ///
    /// - **Overload, with 18 or more members.** While several members respond late, a node [extends its
    ///   timeouts](crate::member::EngineStats::backoffs). An unresponsive host or a broken link is then detected up to
    ///   40 s later, and roles take longer to fail over. The timeouts return to normal within 30 s after the overload.
    ///   If the delay suddenly exceeds the suspicion timeout, members are still declared Down, and rejoin later.
    /// - **Many consecutive joins, with more than 128 members.** For up to 14 s after the last join, an unresponsive
    ///   host is detected up to 8 s later.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let members = cluster.members();
    /// assert_eq!(members.len(), 1);
    /// assert_eq!(&members[0].node, cluster.node());
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn members(&self) -> Vec<Member> {
        self.status().members.clone()
    }

    /// Returns the names of the active nodes, in sorted order: the members in the view, except those whose async
    /// runtime has been [unresponsive](Member::stalled) for several seconds.
    ///
    /// The list includes this node once it is ready, and is empty after this node has [stopped](Self::ended).
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// assert_eq!(cluster.active_nodes(), [cluster.node().clone()]);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn active_nodes(&self) -> Vec<NodeId> {
        if self.ended().is_some() {
            return Vec::new();
        }
        let status = self.status();
        let active = status.members.iter().filter(|member| member.in_view && !member.stalled);
        active.map(|member| member.node.clone()).collect()
    }

    /// Returns this node's latest [`Status`]: its lifecycle phase, and the members and roles that it sees.
    pub fn status(&self) -> Arc<Status> {
        self.node.status()
    }

    /// Subscribes to the cluster events that occur after this call, such as members joining or failing.
    ///
    /// The status is updated before its event is delivered. So [`Cluster::members`], [`Cluster::active_nodes`] and
    /// [`Cluster::lookup`] are at least as recent as the last event received.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{Event, RoleContext, RoleSpec};
    ///
    /// let gate = |context: RoleContext| async move { Ok(context.stopped().await) };
    /// let cluster = builder.role_kind("gate", gate).start().await?;
    /// cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    ///
    /// let mut events = cluster.events();
    /// cluster.add_role(RoleSpec::new("gate")).await?;
    /// while let Some(event) = events.next().await {
    ///     if let Ok(Event::RoleStarted { role, .. }) = event {
    ///         assert_eq!(role, "gate");
    ///         break;
    ///     }
    /// }
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn events(&self) -> Events {
        Events::new(self.node.events())
    }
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

    /// A replicated table as JSON; `None` if the store does not have it.
    #[cfg(feature = "testkit")]
    pub(crate) fn json_table(&self, name: &crate::store::TableName) -> Option<crate::cluster::table::JsonTable> {
        let context = &self.node.context;
        let stored = context.store.all_tables().into_iter().find(|table| table.name() == name)?;
        Some(crate::cluster::table::JsonTable::new(context, &context.store, stored, self.status()))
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
            Cluster::builder().name("parking").start(),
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
