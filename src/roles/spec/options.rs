//! Options of a role: what happens when the network is partitioned, when the role moves and when it fails.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What happens to a role when the network is partitioned.
///
/// No policy guarantees exclusivity. Two sides can run a role at the same time while a partition is not yet detected,
/// or after a suspended process resumes. Only a resource that checks the [fencing token](super::super::FencingToken) is
/// safe from that.
///
/// When the sides meet again and there are too many instances, the instances that have been running for longest stay,
/// and the others are asked to end. Only instances on nodes that may host the role can stay, and instances in different
/// zones and on nodes within their cap have priority.
///
/// The tokens of the instances that stay are raised above those of the others as soon as the members agree on this, so
/// a resource that checks tokens accepts them again. Until then, the resource accepts the instance that was started
/// last. With `Overlap`, that is an instance of one side, and a refused instance waits, as
/// [`FencingToken`](super::super::FencingToken) describes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PartitionPolicy {
    /// Every side of a partition runs the full `count`, so the cluster never has fewer instances than requested.
    #[default]
    Overlap,
    /// Only the side of a partition that sees more than half of the voters runs the role. Down nodes count
    /// toward the total until they are evicted: after an hour, or by [`Cluster::forget`](crate::Cluster::forget). On a
    /// side without a majority, Down nodes keep counting after that hour, until they rejoin or are forgotten; see
    /// [`guide`](crate::guide#role-guarantees). A joining node that has never answered this side counts for
    /// only a minute. After a full-cluster restart, [a majority of the
    /// disks](crate::guide#avoiding-divergent-histories) must also be back.
    ///
    /// A node asks the role to stop once it has seen at least half of the voters as Down for the `settle` time. Joining
    /// nodes that are still in their initial sync count toward keeping a role running, but not toward starting one. A
    /// side that regains the majority stops counting evicted nodes after `evict_after`.
    Majority,
    /// Only a side of a partition that sees at least this many voters (1 or more) runs the role. If the quorum is more
    /// than half of all voters, at most one side runs the role; with a lower quorum, several sides may.
    Quorum(u32),
}

/// How a role moves from one node to another while both live.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[doc(alias = "handoff")]
pub enum Handover {
    /// The old instance stops before the new one starts: the two never overlap, but briefly neither runs.
    #[default]
    BreakBeforeMake,
    /// The new instance starts before the old one stops: there is no gap, but briefly both run. A leaving node waits
    /// for the new instance for at most half of its `leave_timeout`.
    MakeBeforeBreak,
}

/// How often a node restarts a role whose task fails, and when the node gives the role up.
///
/// The pauses double from the first to the longest. Each is shortened by up to a quarter at random, so that tasks that
/// failed together do not restart together.
///
/// The default value has [further rules](crate::role#failures), for slow failures and for outages of all nodes.
///
/// Nodes exchange these durations in whole milliseconds, rounded down.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[doc(alias = "RestartPolicy")]
pub struct Restarts {
    /// The node gives the role up when its task fails more often than this within the window. With 0 it gives up at
    /// once, so that another node tries. With a large number, the role stays on a node that cannot run it.
    pub max_failures: u32,
    /// How long a failure counts. If the window is shorter than all pauses together, the node never gives up.
    #[serde(with = "crate::time::span")]
    pub window: Duration,
    /// The pause before the first restart. Zero restarts at once.
    #[serde(with = "crate::time::span")]
    pub backoff_first: Duration,
    /// The longest pause before a restart.
    #[serde(with = "crate::time::span")]
    pub backoff_max: Duration,
    /// How long the node does not get the role again after it gave up. If every node is excluded, the role runs nowhere
    /// during this time; with the default `Restarts`, only until `backoff_max` after a node's last failure.
    #[serde(with = "crate::time::span")]
    pub exclusion: Duration,
}

impl Default for Restarts {
    /// 5 failures in 60 s, pauses from 0.1 s to 10 s, 60 s of exclusion.
    fn default() -> Self {
        Self {
            max_failures: 5,
            window: Duration::from_secs(60),
            backoff_first: Duration::from_millis(100),
            backoff_max: Duration::from_secs(10),
            exclusion: Duration::from_secs(60),
        }
    }
}
