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

impl Cluster {
    /// The signals of this application, as [`signals!`](crate::signals!) declared them.
    ///
    /// From this call on, the node publishes their values to the other nodes: at most once a second, and only if a part
    /// of its load changed by more than about a quarter.
    ///
    /// You can call it repeatedly, also before the node is ready. All structs of one type share the same signals, and
    /// the signals of several types add up. When the node is gone, the signals can still be set, but they are not
    /// published.
    ///
    /// The node keeps its n signals sorted by name, so each signal of the struct costs log n.
    ///
    /// # Errors
    ///
    /// [`SignalsError`] if a signal with this name exists with another kind or weight, or if there are too many. Then
    /// none of the struct's signals counts.
    pub fn signals<S: Signals>(&self) -> Result<S, SignalsError> {
        self.node.load.board.signals()
    }

    /// The members of the view, the least busy first; see [`AllocationList`]. Empty while this node is joining, and
    /// once it is gone.
    ///
    /// A new node has load 0 and is first until it publishes its load. Nodes that are Down or have left are not in the
    /// list. The loads are one or two seconds old. Print the list with `{}` for a table.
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

    /// The least busy member, this node included. `None` while this node is joining, and once it is gone.
    ///
    /// All callers within the same second get the same node. It suits occasional, long work. For requests, use
    /// [`Cluster::allocate_least_requests`].
    #[doc(alias = "least_loaded")]
    pub fn allocate(&self) -> Option<NodeLoad> {
        self.allocation_list().first().cloned()
    }

    /// A member that is not busy: the less busy of two members drawn at random. `None` while this node is joining, and
    /// once it is gone.
    ///
    /// Of n members, the least busy gets 2/n of the work that is placed in this way, and the busiest gets none, until
    /// the scores change. That suits bursts of work that lasts much longer than a second. Short requests queue up on
    /// the least busy members: use [`Cluster::allocate_least_requests`] for them.
    #[doc(alias = "power_of_two_choices")]
    pub fn allocate_spread(&self) -> Option<NodeLoad> {
        self.allocation_list().spread(self.node.load.next_random(self.replica())).cloned()
    }

    /// Chooses the available member with the fewest requests in flight from this node; ties are broken at random.
    /// `None` while this node is joining, and once it is gone.
    ///
    /// Hold the returned guard until the request has ended, and call [`Allocation::fail`] if the member has failed it.
    /// A slow member keeps more guards, so it gets fewer requests. Load scores and other nodes' requests are ignored.
    /// An [unavailable](NodeLoad::unavailable) member is chosen only if all are. See the [example](crate::load).
    #[doc(alias("least_connections", "least_outstanding_requests"))]
    pub fn allocate_least_requests(&self) -> Option<Allocation> {
        let load = &self.node.load;
        load.requests.allocate(self.allocation_list().lowest_tier(), load.next_random(self.replica()))
    }

    /// How much of this host's CPU and memory is in use, as of the last measurement. `None` during the first second, if
    /// the monitor is [off](crate::config::MonitorConfig), without the crate's feature `monitor`, and in a test
    /// cluster.
    pub fn usage(&self) -> Option<Usage> {
        self.node.load.monitor.lock().last
    }

    /// The measurements so far, the oldest first: at most
    /// [`MonitorConfig::history`](crate::config::MonitorConfig::history), which is a month by default.
    pub fn usage_history(&self) -> Vec<Usage> {
        self.node.load.monitor.lock().history.iter().copied().collect()
    }
}
