//! When a node that finds no cluster may found one: the settings, and the progress of its lookups.

use std::time::Duration;

use serde::{Deserialize, Serialize};

const DEFAULT_TAKEOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The conditions under which a node that finds no cluster bootstraps one. In TOML, this is the `[founding]` table.
///
/// A node bootstraps a cluster after all its discovery lookups have answered and it has tried the discovered addresses
/// three times. If the node has found no other node by then, it waits until 3 s after startup, so that the members of a
/// running cluster can contact it. After a lookup with an empty result, the node waits for the full
/// [`wait`](Self::wait) period. A node skips these waits if it has no seed nodes and no discovery strategies, and uses
/// broadcast, the standalone discovery `kind = "self"`, or the cluster port 0.
///
/// A node that bootstraps while a lookup is pending or failing is [unconfirmed](crate::Status::unconfirmed).
///
/// In two cases, a node waits longer than [`wait`](Self::wait). The node does not bootstrap while a member answers that
/// it is too busy to let the node join. And the node bootstraps only after 33 s if a member is slow to let it join, and
/// then closes the TCP connection or misses a probe.
///
/// # Examples
///
/// ```
/// use unisono::config::FoundingConfig;
///
/// let mut founding = FoundingConfig::default();
/// founding.min_nodes = 3; // never bootstrap a cluster of fewer than three nodes
/// let builder = unisono::Cluster::builder().founding(founding);
/// ```
#[doc(alias = "bootstrap")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct FoundingConfig {
    /// How long after startup the node may wait for discovery lookups and existing members before it bootstraps a
    /// cluster, 0 to 1 day. Default: 5 s. Raise `wait` if lookups take longer. If `wait` is below 3 s, a restarted seed
    /// node may bootstrap a second cluster before the existing members contact it.
    #[serde(with = "crate::time::span")]
    pub wait: Duration,
    /// If true, this node never bootstraps a cluster, and is not ready until it has joined one. Default: false.
    ///
    /// An ordinary node that starts together with join-only nodes may take 6 s longer to bootstrap (40 s with the `wan`
    /// preset).
    pub join_only: bool,
    /// How many new nodes, including itself, this node must discover before it bootstraps a cluster: 1 to 4,096.
    /// Default: 0, which means unset. Joining an existing cluster has no minimum.
    ///
    /// Outside loopback, a node does not start unless `min_nodes`, `join_only` or `non_voting` is set. Use a majority
    /// of the voters, so that an isolated node cannot bootstrap a second cluster. On loopback, unset counts as 1.
    ///
    /// No member of the new cluster is ready until `min_nodes` voters have joined and their stored data is merged.
    #[doc(alias = "bootstrap_expect")]
    pub min_nodes: usize,
    /// Whether a lone node that bootstrapped while discovery was pending or failing passes its readiness probe anyway
    /// after 60 s. Default: false, so that a rollout stops at the first node whose lookups fail.
    pub confirm_alone: bool,
    /// How long a [full-cluster restart](crate::storage#restart-a-whole-cluster) waits for missing nodes, measured from
    /// when the latest disk rejoined: 0 to 1 day. Default: unset, which is `Duration::MAX`.
    ///
    /// If it is unset, no node is ready without a quorum of the disks, and saved entities and jobs then wait 10 s for
    /// the others. If it is set, it limits both waits, and **the cluster may resume from outdated disks**.
    ///
    /// Roles, entities and queues with the [`Majority`](crate::role::PartitionPolicy::Majority) partition policy wait
    /// indefinitely for a majority of the disks.
    #[serde(with = "crate::time::span", skip_serializing_if = "is_unset")]
    pub wait_for_disks: Duration,
    /// Whether this node is a [non-voting member](crate::guide#non-voting-members). Enable `non_voting` on stateless
    /// nodes such as web servers. A non-voting member does not count toward a majority, and hosts nothing that needs a
    /// majority or uses `wait_for_disk`. `non_voting` implies `join_only`. Default: false.
    #[doc(alias = "learner")]
    pub non_voting: bool,
}

impl Default for FoundingConfig {
    fn default() -> Self {
        Self {
            wait: Duration::from_secs(5),
            join_only: false,
            min_nodes: 0,
            confirm_alone: false,
            wait_for_disks: Duration::MAX,
            non_voting: false,
        }
    }
}

impl FoundingConfig {
    /// `wait_for_disks`, if it is set.
    pub(crate) fn restart_timeout(&self) -> Option<Duration> {
        Some(self.wait_for_disks).filter(|wait| !is_unset(wait))
    }

    /// How long saved entities and jobs wait for missing disks.
    pub(crate) fn takeover_timeout(&self) -> Duration {
        self.restart_timeout().unwrap_or(DEFAULT_TAKEOVER_TIMEOUT)
    }
}

fn is_unset(wait: &Duration) -> bool {
    *wait == Duration::MAX
}

/// How far the lookups of a node have answered. The variant is that of the lookup that is furthest behind.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum LookupProgress {
    /// A lookup has not answered for all its names yet.
    Unanswered {
        /// The name of its strategy.
        strategy: String,
        /// Why its last attempt failed. `None` while the first one is pending.
        error: Option<String>,
    },
    /// All lookups have answered, and one of them with no address or with a name that does not exist.
    Empty {
        /// The name of its strategy.
        strategy: String,
    },
    /// All lookups have answered with addresses, or there are none.
    Answered,
}
