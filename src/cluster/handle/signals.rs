//! How busy the nodes are, and which node should get work.
//!
//! ```text
//!   Cluster::signals ─▶ a struct of the application ─▶ GaugeBoard ─▶ engine ─▶ rows of all nodes ┐
//!   status: the view, the hosts of all roles ────────────────────────────────────────────────────┴▶ AllocationList
//! ```

use super::Cluster;
use crate::cluster::load::{Allocation, Usage};
use crate::engine::Phase;
use crate::signals::{AllocationList, NodeLoad, Signals, SignalsError};

/// # Load balancing
impl Cluster {
    /// Registers custom load metrics (*signals*), such as a queue length, and returns a handle for setting them.
    /// Declare `S` with [`signals!`](crate::signals!).
    ///
    /// The signals add to this node's load score, so that work goes to less busy nodes. From this call on, the node
    /// publishes their values to the other nodes: at most once a second, and only if a component of its load score has
    /// changed by more than about 25 %.
    ///
    /// You can call this method repeatedly, even before the node is ready. All handles of one type share the same
    /// signals, and the signals of several types add up. After the node has stopped, the signals can still be set, but
    /// are not published.
    ///
    /// Registering each signal takes O(log n) time, where n is the number of signals on this node.
    ///
    /// # Errors
    ///
    /// Returns a [`SignalsError`] if a signal with the same name has a different kind (such as `count` or `percent`) or
    /// weight, or if there are too many signals. None of the signals of `S` is then registered.
    ///
    /// # Examples
    ///
    /// ```
    /// unisono::signals! { struct Load { count imports: 0.5 } }
    /// unisono::signals! { struct Heavier { count imports: 2.0 } }
    ///
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let load: Load = cluster.signals()?;
    /// let _import = load.hold_imports(); // adds 0.5 to this node's load score until it is dropped
    /// assert!(cluster.signals::<Heavier>().is_err()); // same name, different weight
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn signals<S: Signals>(&self) -> Result<S, SignalsError> {
        self.node.load.board.signals()
    }

    /// Returns the members in the view ranked by load, least busy first; see [`AllocationList`].
    ///
    /// A member's load score combines its CPU and memory usage, its number of roles, and any custom metrics.
    ///
    /// The list is empty while this node is joining, and after it has stopped. It excludes nodes that are Down or have
    /// left. A new node has a score of 0, and comes first until it publishes its load. Scores are one or two seconds
    /// old. `Display` prints the list as a table.
    ///
    /// With more than 128 members, scores are frozen while nodes keep joining, and for up to 10 seconds while the
    /// members disagree.
    #[doc(alias = "nodes_by_load")]
    pub fn allocation_list(&self) -> AllocationList {
        let status = self.node.status();
        if matches!(status.phase, Phase::Joining | Phase::Left) {
            return AllocationList::new([]);
        }
        self.node.load.members_ranked_by_load(status, &self.node.context.store)
    }

    /// Chooses a node for new work: the member with the lowest [load score](crate::load), which may be this node.
    /// Returns `None` while this node is joining, and after it has stopped.
    ///
    /// All callers within the same second get the same node, so this method suits occasional, long-running work. For
    /// requests, use [`Cluster::allocate_least_requests`].
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let least_busy = cluster.allocate().ok_or("this node is not ready")?;
    /// assert_eq!(&least_busy.node, cluster.node());
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "least_loaded")]
    pub fn allocate(&self) -> Option<NodeLoad> {
        self.allocation_list().first().cloned()
    }

    /// Chooses a node for new work: the less busy of two randomly chosen members (power of two choices). Returns `None`
    /// while this node is joining, and after it has stopped.
    ///
    /// Until the load scores change, the least busy of n members gets 2/n of the work, and the busiest gets none. That
    /// suits bursts of work that runs much longer than a second. Short requests would queue up on the least busy
    /// members; use [`Cluster::allocate_least_requests`] for them.
    #[doc(alias = "power_of_two_choices")]
    pub fn allocate_spread(&self) -> Option<NodeLoad> {
        self.allocation_list().spread(self.node.load.next_random(self.replica())).cloned()
    }

    /// Chooses the available member with the fewest requests in flight from this node, breaking ties at random. Returns
    /// `None` while this node is joining, and after it has stopped.
    ///
    /// Hold the returned guard until the request has finished, and call [`Allocation::fail`] if the request failed on
    /// that member. A slow member accumulates more guards, so it gets fewer requests. Load scores and other nodes'
    /// requests are ignored. An [unavailable](NodeLoad::unavailable) member (unresponsive, leaving or cordoned) is
    /// chosen only if all members are unavailable. See also the [`load`](crate::load) module.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// cluster.add_handler("double", |number: u32, _| async move { 2 * number })?;
    ///
    /// let chosen = cluster.allocate_least_requests().ok_or("this node is not ready")?;
    /// let reply = cluster.on_node(&chosen.node).call::<_, u32>("double", &21_u32).await;
    /// if reply.is_err() {
    ///     chosen.fail();
    /// }
    /// assert_eq!(reply?, 42);
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("least_connections", "least_outstanding_requests"))]
    pub fn allocate_least_requests(&self) -> Option<Allocation> {
        let load = &self.node.load;
        load.requests.allocate(self.allocation_list().lowest_tier(), load.next_random(self.replica()))
    }

    /// Returns the latest measurement of this host's CPU and memory usage.
    ///
    /// Returns `None` during the node's first second, if sampling is [disabled](crate::config::MonitorConfig), without
    /// the `monitor` feature, and in a test cluster.
    pub fn usage(&self) -> Option<Usage> {
        self.node.load.monitor.lock().last
    }

    /// Returns this host's past CPU and memory measurements, oldest first.
    ///
    /// [`MonitorConfig::history`](crate::config::MonitorConfig::history) limits the history, to a month by default.
    pub fn usage_history(&self) -> Vec<Usage> {
        self.node.load.monitor.lock().history.iter().copied().collect()
    }
}
