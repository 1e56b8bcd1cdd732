//! Replication of rows between nodes: digests, deltas, push streams and repair sessions.

mod acked_writes;
mod agreed_contexts;
mod audits;
pub(super) mod deltas;
pub(super) mod gossip;
mod hubs;
mod inherited_timers;
pub(super) mod peers;
pub(super) mod pending_rows;
pub(super) mod push;
mod resends;
pub(super) mod roster_pruning;
#[cfg(test)]
mod serve_tests;
pub(super) mod sessions;
mod slow_transfers;
pub(super) mod timekeeping;

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::api::config::EngineConfig;
use crate::engine::context::Context;
use crate::engine::members::{Members, RosterChange};
use crate::id::ReplicaId;
use crate::replication::RepairScheduler;
use crate::time::Instant;

/// The known state of the other nodes, and the rows on the way to and from them.
pub(in crate::engine) struct Replication {
    pub(in crate::engine) peers: peers::PeerSyncStates,
    pub(in crate::engine) scheduler: RepairScheduler,
    pub(in crate::engine) audits: audits::Audits,
    inherited_timers_query: inherited_timers::InheritedTimersQuery,
    pub(in crate::engine) gossip: gossip::DigestGossipState,
    pub(in crate::engine) pending: pending_rows::RowsAwaitingAdmission,
    /// When this node, a joining node, checks that it has the first rows of the other members.
    pub(in crate::engine) first_rows_check_at: Option<Instant>,
    pub(in crate::engine) packing: deltas::RowPackingByteLimits,
    pub(in crate::engine) pushing: push::RowPushState,
    pub(in crate::engine) sent: resends::SentRows,
    acked_writes: acked_writes::AckedWriteCheckpoints,
    timekeeping: timekeeping::Timekeeping,
    pub(in crate::engine) roster_pruner: roster_pruning::RosterPruner,
    /// Members that were evicted from the roster and are back, or whose audit has shown a difference. Each side may
    /// hold rows whose tombstones the other has collected. So causal contexts prove nothing until the buckets were
    /// compared.
    pub(in crate::engine) needs_bucket_repair: BTreeSet<ReplicaId>,
    /// Members of former islands, or with news on their disks, and when they were met, until their rows were equal or
    /// compared bucket by bucket. They may hold durable rows that were removed here, which no causal context shows.
    pub(in crate::engine) uncompared_members: BTreeMap<ReplicaId, Instant>,
}

impl Replication {
    pub(in crate::engine) fn new(now: Instant, config: &EngineConfig) -> Self {
        Self {
            peers: peers::PeerSyncStates::default(),
            scheduler: RepairScheduler::new(config.timing.min_digest_spacing()),
            audits: audits::Audits::default(),
            inherited_timers_query: inherited_timers::InheritedTimersQuery::default(),
            gossip: gossip::DigestGossipState::new(),
            pending: pending_rows::RowsAwaitingAdmission::default(),
            first_rows_check_at: None,
            packing: deltas::RowPackingByteLimits::default(),
            pushing: push::RowPushState::new(now),
            sent: resends::SentRows::default(),
            acked_writes: acked_writes::AckedWriteCheckpoints::default(),
            timekeeping: timekeeping::Timekeeping::default(),
            roster_pruner: roster_pruning::RosterPruner::default(),
            needs_bucket_repair: BTreeSet::new(),
            uncompared_members: BTreeMap::new(),
        }
    }

    /// This node was out of the roster, and is back. The members have deleted its owner rows, and still know their
    /// dots. Causal contexts count again after a comparison of buckets with each member.
    pub(in crate::engine) fn on_own_readmission(&mut self, cx: &mut Context, members: &Members) {
        // Topics must see the readmission before any member reacts to the rewritten rows.
        cx.status.mark_urgent();
        cx.store.rewrite_own_rows(cx.now);
        self.needs_bucket_repair.extend(members.roster.members().filter(|replica| *replica != cx.own_id));
    }

    /// Follows members that came back or were evicted.
    pub(in crate::engine) fn on_roster_changed(&mut self, news: &RosterChange) {
        self.needs_bucket_repair.extend(&news.readmitted);
        if news.delta.members().next().is_some() {
            self.peers.on_admission();
        }
        for replica in &news.evicted {
            self.peers.forget(*replica);
            self.needs_bucket_repair.remove(replica);
            self.uncompared_members.remove(replica);
        }
    }

    /// Whether each other live member has had this node's roster since the last admission.
    pub(in crate::engine) fn do_all_know_all_admissions(&self, members: &Members) -> bool {
        let mut others = members.live_roster_peers().iter();
        others.all(|member| self.peers.get(*member).is_some_and(|peer| peer.knows_all_admissions))
    }

    /// Whether the rows of a member may differ in a way that no causal context shows.
    pub(in crate::engine) fn awaits_bucket_repair(&self, member: ReplicaId) -> bool {
        self.needs_bucket_repair.contains(&member) || self.uncompared_members.contains_key(&member)
    }

    /// Whether a member reported that it holds the first `until` writes of this
    /// node. Old reports count too, because a member keeps the writes that it holds.
    pub(in crate::engine) fn has_acknowledged_writes(&self, member: ReplicaId, until: u64) -> bool {
        self.peers.writes_acked_by(member, Instant::ZERO).flatten().is_some_and(|held| held >= until)
    }

    /// Whether a member answered that it is leaving. It confirms no more writes, and its tasks may be waiting for the
    /// caller, so a wait for it would last until their stop grace is over.
    pub(in crate::engine) fn is_peer_leaving(&self, member: ReplicaId) -> bool {
        self.peers.writes_acked_by(member, Instant::ZERO) == Some(None)
    }
}
