//! The configuration of an engine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::api::founding::{FoundingConfig, LookupProgress};
use crate::engine::protocol::features::Features;
use crate::membership::{self, TimingError};
use crate::replication;
use crate::roles::{Balance, PartitionPolicy, RoleSpec, ShardName};
use crate::wire::Versions;

/// The configuration of an [`Engine`](crate::engine::Engine), the state machine of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EngineConfig {
    /// The name of the cluster; nodes of other clusters are ignored.
    pub cluster: String,
    /// The identity of this node.
    pub identity: membership::Identity,
    /// The node's timeouts and intervals.
    pub timing: Timing,
    /// The names under which this node has registered task functions for roles.
    pub kinds: BTreeSet<String>,
    /// This node's labels, which roles can require.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The rebalancing strategy for running roles.
    #[serde(default)]
    pub balance: Balance,
    /// The roles that this node asks the cluster to run.
    pub roles: Vec<RoleSpec>,
    /// Maximum number of tombstones kept for a Down member. Above it, the member that has been Down for longest is
    /// evicted from the roster, so that they can be collected. A tombstone takes about 200 bytes.
    pub tombstone_quota: u64,
    /// Maximum number of departed processes that are remembered as authors. Above it, authors without rows are
    /// forgotten. If too many authors have rows, a member adopts some of the rows. So contexts do not grow with every
    /// restart. An author takes about 20 bytes; adopting a row costs as much as a write.
    pub departed_authors: usize,
    /// Up to this number of other members, each member sends news directly to all of them. Above
    /// it, members forward news.
    pub eager_to_all: usize,
    /// The protocol versions that this node speaks. Only tests use anything other than [`Versions::OURS`].
    #[serde(default)]
    pub protocol: Versions,
    /// The seed for all of the node's pseudo-random choices.
    pub seed: u64,
    /// The protocol features that this node announces. Only tests use anything other than [`Features::OURS`].
    #[serde(default)]
    pub features: Features,
    /// The conditions under which this node bootstraps a cluster.
    #[serde(default)]
    pub founding: FoundingConfig,
    /// The progress of the lookups at the start. `None` if this node founds a cluster without waiting for discovery.
    #[serde(default)]
    pub lookups: Option<LookupProgress>,
    /// The entity types that this node has registered, and that wait for the disk.
    #[serde(default)]
    pub(crate) disk_types: BTreeSet<String>,
    /// Whether the configurations of the members decide which roles run.
    #[serde(default)]
    pub(crate) declarative_roles: bool,
    /// Whether this node starts cordoned.
    #[serde(default)]
    pub(crate) cordoned: bool,
}

/// What the settings of a node decide about its engine. Real and simulated nodes get their [`EngineConfig`] from it,
/// which documents the fields.
#[derive(Clone, Debug)]
pub(crate) struct EngineSettings {
    pub(crate) cluster: String,
    pub(crate) timing: Timing,
    pub(crate) kinds: BTreeSet<String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) balance: Balance,
    pub(crate) roles: Vec<RoleSpec>,
    pub(crate) founding: FoundingConfig,
    pub(crate) disk_types: BTreeSet<String>,
    pub(crate) declarative_roles: bool,
    pub(crate) cordoned: bool,
}

impl EngineSettings {
    /// With the defaults for all else.
    pub(crate) fn new(cluster: String, timing: Timing) -> Self {
        Self {
            cluster,
            timing,
            kinds: BTreeSet::new(),
            labels: BTreeMap::new(),
            balance: Balance::default(),
            roles: Vec::new(),
            founding: FoundingConfig::default(),
            disk_types: BTreeSet::new(),
            declarative_roles: false,
            cordoned: false,
        }
    }

    pub(crate) fn into_config(self, identity: membership::Identity, seed: u64) -> EngineConfig {
        // Without `..`, so that a new setting cannot be left out.
        let Self { cluster, timing, kinds, labels, balance, roles, founding, disk_types, declarative_roles, cordoned } =
            self;
        EngineConfig {
            cluster,
            identity,
            timing,
            kinds,
            labels,
            balance,
            roles,
            tombstone_quota: EngineConfig::TOMBSTONE_QUOTA,
            departed_authors: EngineConfig::DEPARTED_AUTHORS,
            eager_to_all: EngineConfig::EAGER_TO_ALL,
            protocol: Versions::OURS,
            seed,
            features: Features::OURS,
            founding,
            lookups: None,
            disk_types,
            declarative_roles,
            cordoned,
        }
    }
}

impl EngineConfig {
    /// The default of [`tombstone_quota`](Self::tombstone_quota): about 50 MB.
    pub const TOMBSTONE_QUOTA: u64 = 250_000;

    /// The default of [`departed_authors`](Self::departed_authors).
    pub const DEPARTED_AUTHORS: usize = 64;

    /// The default of [`eager_to_all`](Self::eager_to_all).
    pub const EAGER_TO_ALL: usize = replication::MAX_PEERS_FOR_DIRECT_BROADCAST;

    /// A configuration without roles, kinds and labels, and with the defaults for all else.
    pub fn new(cluster: impl Into<String>, identity: membership::Identity, timing: Timing, seed: u64) -> Self {
        EngineSettings::new(cluster.into(), timing).into_config(identity, seed)
    }

    /// The roles of the configuration: those without the shards of entities.
    pub(in crate::engine) fn configured_roles(&self) -> impl Iterator<Item = &RoleSpec> {
        self.roles.iter().filter(|spec| ShardName::parse(&spec.name).is_none())
    }

    /// Adds the settings that travel with the features.
    pub(in crate::engine) fn add_flags(&mut self) {
        let flags = [
            (self.founding.non_voting, Features::IS_NON_VOTER.union(Features::HAS_MET_NON_VOTER)),
            (self.configured_roles().next().is_some(), Features::HAS_CONFIGURED_ROLES),
            (self.declarative_roles, Features::HAS_DECLARATIVE_ROLES),
            (self.cordoned, Features::IS_CORDONED),
            (self.balance == Balance::Rendezvous, Features::PLACES_BY_HASH),
        ];
        for (is_set, flag) in flags {
            if is_set {
                self.features = self.features.union(flag);
            }
        }
    }

    /// A non-voting node offers no shards that need a majority or wait for the disk.
    pub(in crate::engine) fn withhold_kinds_if_non_voting(&mut self) {
        if !self.founding.non_voting {
            return;
        }
        for spec in &self.roles {
            let Some(shard) = ShardName::parse(&spec.name) else { continue };
            if spec.partition == PartitionPolicy::Majority || self.disk_types.contains(shard.entity) {
                self.kinds.remove(shard.kind);
            }
        }
    }
}

/// The timeouts and intervals of a node's protocols. Start from a preset, such as [`Timing::lan`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Timing {
    /// Failure detection.
    pub membership: membership::SwimTiming,
    /// The minimum and maximum time that a new node searches for a cluster before bootstrapping one.
    ///
    /// The actual time is random, so that one of several simultaneously started nodes bootstraps first. If the time is
    /// too short, such nodes bootstrap separate clusters that must merge. If it is too long, a lone node waits
    /// needlessly.
    #[doc(alias = "bootstrap_timeout")]
    pub alone_after: (Duration, Duration),
    /// How long the members must agree before the cluster counts as converged. `settle` must exceed the time that a
    /// datagram takes to reach all members.
    pub settle: Duration,
    /// How long to wait for the members to agree. After this timeout, roles that have no running instance start without
    /// agreement.
    pub agreement_timeout: Duration,
    /// The interval between anti-entropy digests while no data changes. Each digest costs two datagrams of about 120
    /// bytes, or 500 bytes while tombstones await garbage collection.
    pub digest_idle: Duration,
    /// The interval between anti-entropy digests shortly after a change. A lost write whose author sends nothing
    /// further is detected after two digests.
    pub digest_busy: Duration,
    /// How long to wait for a missing write (a gap in the causal context) before repairing the gap. The node waits for
    /// three round trips if that is longer.
    pub gap_timeout: Duration,
    /// How long a member stays Down before it is evicted from the roster. Until then, writes do not become causally
    /// stable without the member, so tombstones are retained.
    pub evict_after: Duration,
}

impl Timing {
    /// How long a start waits for the writes of the previous host: 3 s in the preset `lan`.
    pub(crate) fn role_handover_timeout(&self) -> Duration {
        self.gap_timeout.saturating_mul(60)
    }

    /// How long a mailbox is held at most, after a pause or beside a duplicate.
    pub(crate) fn longest_mailbox_hold(&self) -> Duration {
        self.role_handover_timeout().saturating_mul(10)
    }

    /// Returns the timing preset for several nodes on one host.
    pub fn local() -> Self {
        Self {
            membership: membership::SwimTiming::local(),
            alone_after: (Duration::from_millis(150), Duration::from_millis(300)),
            settle: Duration::from_millis(20),
            agreement_timeout: Duration::from_secs(10),
            digest_idle: Duration::from_secs(1),
            digest_busy: Duration::from_millis(50),
            gap_timeout: Duration::from_millis(50),
            evict_after: Duration::from_secs(3_600),
        }
    }

    /// Returns the timing preset for hosts on a local network.
    pub fn lan() -> Self {
        Self {
            membership: membership::SwimTiming::lan(),
            settle: Duration::from_millis(100),
            digest_busy: Duration::from_millis(100),
            ..Self::local()
        }
    }

    /// Returns the timing preset for hosts on a wide area network.
    pub fn wan() -> Self {
        Self {
            membership: membership::SwimTiming::wan(),
            alone_after: (Duration::from_secs(1), Duration::from_secs(2)),
            settle: Duration::from_millis(500),
            digest_idle: Duration::from_secs(2),
            digest_busy: Duration::from_millis(400),
            gap_timeout: Duration::from_millis(200),
            ..Self::local()
        }
    }

    /// The minimum time between two digests that together prove a loss: a row that both lack is not just in
    /// transit.
    pub(in crate::engine) fn min_digest_spacing(&self) -> Duration {
        self.digest_busy / 2
    }

    /// Checks the timers against each other.
    ///
    /// # Errors
    ///
    /// [`TimingError`] names the first timer that leaves too little room for another one.
    pub fn validate(&self) -> Result<(), TimingError> {
        self.membership.validate()?;
        membership::check_timer_resolution([
            ("settle", self.settle),
            ("digest_busy", self.digest_busy),
            ("gap_timeout", self.gap_timeout),
        ])?;
        let (least, most) = self.alone_after;
        membership::check_timer_ratios([
            ("alone_after_most", most, 1, "alone_after_least", least),
            ("agreement_timeout", self.agreement_timeout, 2, "settle", self.settle),
            ("digest_idle", self.digest_idle, 1, "digest_busy", self.digest_busy),
            ("evict_after", self.evict_after, 2, "suspicion", self.membership.suspicion),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn presets_are_valid_and_errors_name_the_timer() {
        let (lan, ms) = (Timing::lan, Duration::from_millis);
        for timing in [Timing::local(), lan(), Timing::wan()] {
            assert_eq!(timing.validate(), Ok(()));
        }
        for (timing, name) in [
            (Timing { settle: ms(0), ..lan() }, "settle"),
            (Timing { digest_busy: ms(0), ..lan() }, "digest_busy"),
            (Timing { gap_timeout: ms(0), ..lan() }, "gap_timeout"),
            (Timing { alone_after: (ms(301), ms(300)), ..lan() }, "alone_after_most"),
            (Timing { agreement_timeout: ms(199), ..lan() }, "agreement_timeout"),
            (Timing { digest_idle: ms(99), ..lan() }, "digest_idle"),
            (Timing { evict_after: ms(2_799), ..lan() }, "evict_after"),
        ] {
            let error = timing.validate().unwrap_err().to_string();
            assert!(error.starts_with(name), "{error}");
        }
    }
}
