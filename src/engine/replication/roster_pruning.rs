//! Evicted replicas, kept in the roster so that a late admission cannot add them again; pruned after `evict_after`.
//!
//! Every process has a new replica id, so the state that is kept for each replica grows
//! with every restart. The store prunes the causal context; this module prunes the roster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::crdt::Roster;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::message::StreamPurpose;
use crate::engine::replication::Replication;
use crate::engine::transport::stream_table::StreamTable;
use crate::id::{NodeId, ReplicaId};
use crate::membership::SwimState;
use crate::time::{Instant, Stopwatch};

/// Maximum number of evicted replicas in the roster, however recent their eviction is.
const MAX_REMEMBERED_EVICTIONS: usize = 1_024;

/// After this time, a change of the roster has reached every live member, and a member that is not live is silent.
const ROSTER_PROPAGATION_DELAY: Duration = Duration::from_secs(60);

/// Since when this node has known a replica of the roster, and since when it has not been a member.
#[derive(Clone, Copy, Debug)]
struct MembershipPeriod {
    began: Instant,
    ended: Option<Instant>,
    /// The time since an eviction from before this node joined.
    inherited_eviction: Option<Stopwatch>,
}

impl MembershipPeriod {
    fn eviction_age(&self, now: Instant) -> Option<Duration> {
        let observed = now.since(self.ended?);
        Some(self.inherited_eviction.map_or(observed, |inherited| inherited.elapsed(now).max(observed)))
    }

    /// Whether any member that fell silent at one of these sorted times may still count the replica as admitted.
    fn may_be_member_to_silent_peers(&self, silences: &[Instant]) -> bool {
        let next = silences.get(silences.partition_point(|silent| *silent + ROSTER_PROPAGATION_DELAY < self.began));
        next.is_some_and(|silent| self.ended.is_none_or(|ended| *silent < ended + ROSTER_PROPAGATION_DELAY))
    }
}

/// The membership period of each replica in the roster, which decides when an evicted one may be forgotten.
#[derive(Debug, Default)]
pub(in crate::engine) struct RosterPruner {
    periods: BTreeMap<ReplicaId, MembershipPeriod>,
    /// The fingerprint and the length of the roster that `periods` was taken from.
    roster: (u64, usize),
    departed_hash: u64,
    /// When a change of either was last seen.
    changed_at: Instant,
}

impl RosterPruner {
    /// Notes the replicas that came, left or returned.
    fn track_roster(&mut self, now: Instant, roster: &Roster) {
        let present = (roster.fingerprint(), roster.len());
        if std::mem::replace(&mut self.roster, present) == present {
            return;
        }
        self.changed_at = now;
        self.periods.retain(|replica, _| roster.get(*replica).is_some());
        for (replica, _) in roster.iter() {
            let stay = self.periods.entry(replica).or_insert(MembershipPeriod {
                began: now,
                ended: None,
                inherited_eviction: None,
            });
            stay.ended = (!roster.is_admitted(replica)).then(|| stay.ended.unwrap_or(now));
            if stay.ended.is_none() {
                stay.inherited_eviction = None;
            }
        }
    }

    /// Notes a change of the writes that are known of departed authors, or of the authors to forget.
    fn track_departed_authors(&mut self, now: Instant, hash: u64) {
        if std::mem::replace(&mut self.departed_hash, hash) != hash {
            self.changed_at = now;
        }
    }

    pub(super) fn eviction_ages(&self, now: Instant) -> Vec<(ReplicaId, Duration)> {
        self.periods.iter().filter_map(|(replica, stay)| Some((*replica, stay.eviction_age(now)?))).collect()
    }

    pub(super) fn inherit_eviction_age(&mut self, replica: ReplicaId, age: Stopwatch) {
        if let Some(stay) = self.periods.get_mut(&replica).filter(|stay| stay.ended.is_some()) {
            stay.inherited_eviction = Some(age);
        }
    }

    /// The evicted replicas that no member would bring back as admitted, each with the end of its membership,
    /// oldest first.
    ///
    /// With stable time, all members have the present roster. Without it, the rule does not wait for silent members:
    /// such a member knows nothing of a replica that came later.
    fn prunable_evictions(&self, cx: &Context, members: &Members) -> Vec<(Instant, ReplicaId)> {
        let mut ended: Vec<_> = self.periods.iter().filter_map(|(id, stay)| Some((stay.ended?, *id))).collect();
        ended.sort_unstable();
        if cx.store.stable_time().is_none() {
            let (roster, open) = (&members.roster, self.members_as_seen_by_silent_peers(members));
            let node = |replica: &ReplicaId| roster.get(*replica).map(|admission| &admission.node);
            // With the last replica of a node, all its replicas are forgotten.
            let names: BTreeSet<&NodeId> = open.iter().filter_map(node).collect();
            let is_needed = |replica: &ReplicaId| {
                open.contains(replica)
                    || (!roster.is_superseded(*replica) && node(replica).is_some_and(|node| names.contains(node)))
            };
            ended.retain(|(at, replica)| cx.now.instant.since(*at) >= ROSTER_PROPAGATION_DELAY && !is_needed(replica));
        }
        ended
    }

    /// The replicas that a silent member may still take for members.
    fn members_as_seen_by_silent_peers(&self, members: &Members) -> BTreeSet<ReplicaId> {
        let mut silences: Vec<Instant> = members.silent_since.values().copied().collect();
        silences.sort_unstable();
        self.periods
            .iter()
            .filter(|(_, stay)| stay.may_be_member_to_silent_peers(&silences))
            .map(|(replica, _)| *replica)
            .collect()
    }
}

impl Replication {
    /// Forgets evicted replicas and departed authors that are no longer needed. Waits for the sessions from before
    /// their last change, because those may bring their rows. Under steady writes, some later session is always open.
    pub(in crate::engine) fn prune_departed_replicas(
        &mut self,
        cx: &Context,
        members: &mut Members,
        streams: &StreamTable,
    ) {
        let now = cx.now.instant;
        self.roster_pruner.track_roster(now, &members.roster);
        // A leaving node adopts no rows: other members would have to adopt them again before it goes.
        if !cx.is_leaving() {
            cx.store.tend_departed(cx.now, cx.config.departed_authors);
        }
        self.roster_pruner.track_departed_authors(now, cx.store.digest().departed);
        // Pushed rows are deltas: the store drops those of forgotten authors.
        let open = streams.open.values();
        let mut sessions = open.filter(|stream| matches!(stream.purpose, StreamPurpose::Join | StreamPurpose::Repair));
        if sessions.any(|session| session.opened_at <= self.roster_pruner.changed_at) {
            return;
        }
        cx.store.forget_departed();
        if !cx.store.gaps().is_empty() {
            members.roster.duplicated_replica_ids().for_each(|run| cx.store.close_holes(run));
        }
        let evicted = members.roster.len() - members.roster.member_count();
        if evicted == 0 {
            return;
        }
        let too_many = evicted.saturating_sub(MAX_REMEMBERED_EVICTIONS);
        for (at, (_, replica)) in self.roster_pruner.prunable_evictions(cx, members).into_iter().enumerate() {
            let liveness = members.swim.member(replica).map(|(_, liveness)| liveness);
            // A Down member gets announcements while it is remembered. It may come back, and must not be unknown then.
            let age = self.roster_pruner.periods.get(&replica).and_then(|stay| stay.eviction_age(now));
            let long_ago = liveness.is_none() && age >= Some(cx.config.timing.evict_after);
            let lives = replica == cx.own_id || liveness.is_some_and(|liveness| liveness != SwimState::Down);
            if (long_ago || at < too_many) && !lives {
                members.roster.forget(replica);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::{DepartureProof, NodeNamePrecedence};
    use crate::engine::tests::{
        EngineParts, NOW, OUTSIDER, PEER, engine_parts, identity, insert_stream, now_plus_millis, row,
    };
    use crate::engine::transport::stream_table::StreamPhase;
    use crate::time::Stamp;

    fn merge_roster(cx: &Context, members: &mut Members, other: &Roster) {
        let (_, news) = members.merge_roster(cx, other);
        let news = news.unwrap();
        cx.store.change_roster(&news.members, &news.non_members, members.roster.fingerprint());
    }

    /// A roster of processes that have left.
    fn evicted_roster(ids: std::ops::Range<u64>) -> Roster {
        let mut left = Roster::new();
        for replica in ids.map(ReplicaId) {
            let node = NodeId::new(format!("n{}", replica.0)).unwrap();
            left.admit(replica, node, NodeNamePrecedence::for_first_holder(replica, Stamp(1)));
            left.evict(replica);
        }
        left
    }

    #[test]
    fn pruning_keeps_only_replicas_that_a_silent_member_may_bring_back() {
        let EngineParts { mut cx, mut members, streams, mut replication, .. } = engine_parts();
        members.silent_since.insert(PEER, NOW.instant);
        let mut at = |millis, news: Roster| {
            cx.now = now_plus_millis(millis);
            members.roster.join(&news);
            replication.prune_departed_replicas(&cx, &mut members, &streams);
            (members.roster.len() - 2, members.roster.get(ReplicaId(9)).is_some())
        };
        assert_eq!(at(1_000, evicted_roster(9..10)), (1, true));
        // The next replica of that node.
        let (mut next, node) = (Roster::new(), NodeId::new("n9").unwrap());
        next.admit(
            ReplicaId(10),
            node,
            NodeNamePrecedence { turn: 1, ..NodeNamePrecedence::for_first_holder(ReplicaId(9), Stamp(1)) },
        );
        next.evict(ReplicaId(10));
        next.join(&evicted_roster(100..2_100));
        assert_eq!(at(70_000, next), (2_002, true));
        assert_eq!(at(129_999, Roster::new()), (2_002, true), "a live member may not know yet");
        assert_eq!(at(130_000, Roster::new()), (MAX_REMEMBERED_EVICTIONS, true));
        assert_eq!(at(4_000_000, Roster::new()), (2, true));
    }

    /// Streams of messages and of pushed rows stay open for as long as the application uses them. Streams to a member
    /// that cannot be reached are opened again and again.
    #[test]
    fn only_a_session_keeps_the_holes_of_a_replica_id_that_was_used_twice() {
        for (purpose, phase, gaps) in [
            (StreamPurpose::Repair, StreamPhase::AwaitingPull(None), vec![PEER]),
            (StreamPurpose::Join, StreamPhase::AwaitingWelcome, vec![PEER]),
            (StreamPurpose::Messaging, StreamPhase::Messaging, vec![]),
            (StreamPurpose::Push, StreamPhase::Pushing, vec![]),
            (StreamPurpose::Push, StreamPhase::ReceivingPush, vec![]),
            (StreamPurpose::Watch, StreamPhase::Connecting, vec![]),
        ] {
            let EngineParts { cx, mut members, mut streams, mut replication, .. } = engine_parts();
            let mut jumped = row("cars", PEER, b"key");
            jumped.entry.dot.seq = 9;
            cx.store.merge(NOW, vec![jumped]);
            // Gary went on under another id, and has left since.
            let admission = members.admission_delta(&cx, &identity("gary", OUTSIDER, 4_872), DepartureProof::Copied);
            merge_roster(&cx, &mut members, &admission);
            let eviction = members.eviction_delta(OUTSIDER).unwrap();
            merge_roster(&cx, &mut members, &eviction);
            cx.store.report(NOW);
            let id = insert_stream(&mut streams, false, phase);
            streams.open.get_mut(&id).unwrap().purpose = purpose;
            replication.prune_departed_replicas(&cx, &mut members, &streams);
            assert_eq!(cx.store.gaps(), gaps, "{purpose:?}");
        }
    }
}
