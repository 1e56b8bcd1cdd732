//! Options of a role: what happens when the network is partitioned, when the role moves and when it fails.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Which sides of a network partition run a role.
///
/// No policy guarantees exclusivity. Two sides can run a role at the same time while a partition is not yet detected,
/// or after a suspended process resumes. Only a resource that checks the [fencing token](super::super::FencingToken) is
/// safe from that.
///
/// If there are too many instances when the partition heals, the oldest instances keep running, and the others are
/// asked to stop. Only instances on eligible nodes can keep running. One of the oldest always stays if its task has
/// [pinned](crate::RoleContext::pin) it, and younger ones on cordoned nodes stop first. Otherwise, instances in
/// different zones, and on nodes within their fair share of instances, have priority.
///
/// As soon as the members agree on the surviving instances, the survivors' tokens are raised above all others, so a
/// resource that checks tokens accepts them again. Until then, the resource accepts the most recently started instance.
/// With `Overlap`, that instance belongs to one side, and a rejected instance waits, as
/// [`FencingToken`](super::super::FencingToken) describes.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::{RoleSpec, role::PartitionPolicy};
///
/// # let biller = |context: unisono::RoleContext| async move { context.stopped().await; Ok(()) };
/// let spec = RoleSpec::new("biller").partition(PartitionPolicy::Quorum(2));
/// let cluster = builder.role_kind("biller", biller).role(spec).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// cluster.converged().await?;
/// assert!(cluster.lookup("biller").is_empty()); // one node is not a quorum of two
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PartitionPolicy {
    /// Every side of a partition runs the full `count`, so the cluster never has fewer instances than requested.
    #[default]
    Overlap,
    /// Only the side of a partition that sees more than half of the voting members runs the role. Down nodes count
    /// toward the total until they are evicted from the member list: after an hour, or by
    /// [`Cluster::forget`](crate::Cluster::forget). On a side without a majority, Down nodes keep counting after that
    /// hour, until they rejoin or you call `forget`; see [`guide`](crate::guide#role-guarantees). A joining node that
    /// has never answered this side counts for only a minute. After a full-cluster restart, [a majority of the
    /// disks](crate::guide#avoiding-divergent-histories) must also be back.
    ///
    /// A node asks the role to stop once it has seen at least half of the voters as Down for the
    /// [`settle`](crate::config::TimingConfig::settle) time. Joining nodes that are still in their initial sync count
    /// toward keeping a role running, but not toward starting one. A side that regains the majority stops counting
    /// evicted nodes after [`evict_after`](crate::config::TimingConfig::evict_after).
    Majority,
    /// Only a side of a partition that sees at least this many voters (1 or more) runs the role. If the quorum is more
    /// than half of all voters, at most one side runs the role; with a lower quorum, several sides may.
    Quorum(u32),
}

/// The order in which the old instance stops and the new one starts when a role moves between two live nodes.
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

/// A role's restart policy: the backoff after its task fails, and when a node gives up on the role.
///
/// The backoff doubles from `backoff_first` up to `backoff_max`. Random jitter shortens each delay by up to a quarter,
/// so that tasks that failed together do not restart together.
///
/// The default policy has these rules:
///
/// | What happens | Result |
/// |---|---|
/// | The task fails six times within a minute. | The node stops restarting the task. |
/// | The task fails six times in a row, each time within 150 s of starting, as with connect timeouts. | The role fails over, if another node can host it. |
/// | The role returns to a node where it kept failing, and fails within 150 s. | The node does not retry, and is barred from the role for twice as long as last time, up to an hour. |
/// | An instance cannot run because the remaining eligible nodes have given up on the role, as in a database outage. | Each of those nodes retries once its last failure is 10 s old. If that was a start of over 10 s, the node waits 10 s from now. |
///
/// With a custom restart policy, a node stops restarting a role only after more than `max_failures` failures within
/// `window`, and then always waits the full `exclusion` period.
///
/// Nodes exchange these durations in whole milliseconds, rounded down.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use unisono::{RoleSpec, role::Restarts};
///
/// // Fail over to another node on the first failure.
/// let spec = RoleSpec::new("gate").restarts(Restarts { max_failures: 0, ..Restarts::default() });
/// assert_eq!(spec.restarts.exclusion, Duration::from_secs(60));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[doc(alias = "RestartPolicy")]
pub struct Restarts {
    /// The number of failures within `window` that a node tolerates before it gives up on the role. With 0, the node
    /// gives up on the first failure, so that another node tries. With a large number, the role stays on a node that
    /// cannot run it.
    pub max_failures: u32,
    /// How long a failure counts towards `max_failures`. If the window is shorter than the sum of the backoff delays,
    /// the node never gives up.
    #[serde(with = "crate::time::span")]
    pub window: Duration,
    /// The delay before the first restart. With zero, the task restarts immediately.
    #[serde(with = "crate::time::span")]
    pub backoff_first: Duration,
    /// The maximum delay before a restart.
    #[serde(with = "crate::time::span")]
    pub backoff_max: Duration,
    /// How long a node is excluded from hosting the role after giving up. If every node is excluded, the role does not
    /// run during this time. With the default `Restarts`, that outage lasts only until `backoff_max` after a node's
    /// last failure.
    #[serde(with = "crate::time::span")]
    pub exclusion: Duration,
}

impl Default for Restarts {
    /// Returns a policy that tolerates 5 failures in 60 s, with a backoff from 0.1 s to 10 s and a 60 s exclusion.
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
