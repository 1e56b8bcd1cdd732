//! The settings of an engine, as format 1 holds them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;

use crate::engine::{EngineConfig, Features, Timing};
use crate::membership::{Identity, SwimTiming};
use crate::roles::{Balance, RoleSpec};
use crate::wire::Versions;

#[derive(Deserialize)]
pub(crate) struct ConfigV1 {
    cluster: String,
    identity: Identity,
    timing: TimingV1,
    kinds: BTreeSet<String>,
    labels: BTreeMap<String, String>,
    balance: Balance,
    roles: Vec<RoleSpec>,
    tombstone_quota: u64,
    departed_authors: usize,
    eager_to_all: usize,
    protocol: Versions,
    seed: u64,
}

impl From<ConfigV1> for EngineConfig {
    fn from(old: ConfigV1) -> Self {
        Self {
            kinds: old.kinds,
            labels: old.labels,
            balance: old.balance,
            roles: old.roles,
            tombstone_quota: old.tombstone_quota,
            departed_authors: old.departed_authors,
            eager_to_all: old.eager_to_all,
            protocol: old.protocol,
            features: Features::NONE,
            ..Self::new(old.cluster, old.identity, old.timing.into(), old.seed)
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct TimingV1 {
    membership: SwimTimingV1,
    alone_after: (Duration, Duration),
    settle: Duration,
    agreement_timeout: Duration,
    digest_idle: Duration,
    digest_busy: Duration,
    gap_timeout: Duration,
    evict_after: Duration,
}

impl From<TimingV1> for Timing {
    fn from(old: TimingV1) -> Self {
        Self {
            membership: old.membership.into(),
            alone_after: old.alone_after,
            settle: old.settle,
            agreement_timeout: old.agreement_timeout,
            digest_idle: old.digest_idle,
            digest_busy: old.digest_busy,
            gap_timeout: old.gap_timeout,
            evict_after: old.evict_after,
        }
    }
}

#[derive(Deserialize)]
struct SwimTimingV1 {
    probe_period: Duration,
    probe_timeout: Duration,
    suspicion: Duration,
    gossip_interval: Duration,
    announce_down: Duration,
    push_pull: Duration,
    forget_down: Duration,
    indirect_probes: u8,
    transmissions: u8,
}

impl From<SwimTimingV1> for SwimTiming {
    fn from(old: SwimTimingV1) -> Self {
        Self {
            probe_period: old.probe_period,
            probe_timeout: old.probe_timeout,
            suspicion: old.suspicion,
            gossip_interval: old.gossip_interval,
            announce_down: old.announce_down,
            push_pull: old.push_pull,
            forget_down: old.forget_down,
            indirect_probes: old.indirect_probes,
            transmissions: old.transmissions,
        }
    }
}
