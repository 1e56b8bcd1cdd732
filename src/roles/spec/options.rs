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
    /// Every side runs the full count, so there are always at least as many instances as wanted.
    #[default]
    Overlap,
    /// Only the side that sees more than half of the nodes in the roster runs the role. Nodes that are Down count until
    /// they are evicted: after an hour, or by a call of [`Cluster::forget`](crate::Cluster::forget). On a side without
    /// a majority they count beyond that hour, until they return or are forgotten; see
    /// [`guide`](crate::guide#what-is-promised-of-roles). A newcomer that has never answered this side counts only for
    /// a minute. After a stop of all, [most of the disks](crate::guide#one-history) must be back too.
    ///
    /// A node asks the role to end once it has seen half of the nodes or more as Down for `settle`. Newcomers that
    /// still pull the rows keep a role running, but start none. A side that regains the majority stops counting evicted
    /// nodes after `evict_after`.
    Majority,
    /// Only a side that sees at least this number of nodes runs the role. If the number is more than half of all nodes,
    /// at most one side runs it; if it is lower, several sides may.
    Quorum(u32),
}

/// How a role moves from one node to another while both live.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[doc(alias = "handoff")]
pub enum Handover {
    /// The old instance ends before the new one starts: never two instances, and none for a moment.
    #[default]
    BreakBeforeMake,
    /// The new instance runs before the old one ends: always an instance, and one too many for a moment. A node
    /// that leaves waits for at most half its `leave_timeout`.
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
    /// during this time; with the default `Restarts`, only for `backoff_max`.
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
