//! Evicted replicas, kept in the roster so that a late admission cannot add them again; pruned after `evict_after`.
//!
//! Every process has a new replica id, so the state that is kept for each replica grows
//! with every restart. The store prunes the causal context; this module prunes the roster.

use std::collections::BTreeMap;

use crate::crdt::Roster;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::message::Purpose;
use crate::engine::replication::Replication;
use crate::engine::table::StreamTable;
use crate::id::ReplicaId;
use crate::membership::SwimState;
use crate::time::Instant;

/// Maximum number of evicted replicas in the roster, however recent their eviction is.
const REMEMBERED: usize = 1_024;

/// Since when each evicted replica in the roster has not been a member.
#[derive(Debug, Default)]
pub(in crate::engine) struct Departed {
    since: BTreeMap<ReplicaId, Instant>,
    /// The fingerprint of the roster that `since` was taken from.
    roster: Option<u64>,
}

impl Departed {
    /// Adds replicas that left the roster, and removes those that returned.
    fn follow(&mut self, now: Instant, roster: &Roster) {
        if self.roster.replace(roster.fingerprint()) == Some(roster.fingerprint()) {
            return;
        }
        self.since.retain(|replica, _| roster.is_evicted(*replica));
        for (replica, _) in roster.iter().filter(|(replica, _)| roster.is_evicted(*replica)) {
            self.since.entry(replica).or_insert(now);
        }
    }
}

impl Replication {
    /// Forgets evicted replicas and departed authors that are no longer
    /// needed. Waits while a session is open, because it may bring their rows.
    pub(in crate::engine) fn forget_departed(&mut self, cx: &Context, members: &mut Members, streams: &StreamTable) {
        let now = cx.now.instant;
        self.departed.follow(now, &members.roster);
        // A leaving node adopts no rows: other members would have to adopt them again before it goes.
        if !cx.is_leaving() {
            cx.store.tend_departed(cx.now, cx.config.departed_authors);
        }
        // Pushed rows are eager rows: the store drops those of forgotten authors.
        if streams.open.values().any(|stream| matches!(stream.purpose, Purpose::Join | Purpose::Repair)) {
            return;
        }
        cx.store.forget_departed();
        if !cx.store.gaps().is_empty() {
            members.roster.copied().for_each(|run| cx.store.close_holes(run));
        }
        // Only if all members know the current roster. Otherwise one of them may bring an evicted replica back.
        if self.departed.since.is_empty() || cx.store.stable_time().is_none() {
            return;
        }
        let mut oldest: Vec<(Instant, ReplicaId)> =
            self.departed.since.iter().map(|(id, since)| (*since, *id)).collect();
        oldest.sort_unstable();
        let too_many = oldest.len().saturating_sub(REMEMBERED);
        for (at, (since, replica)) in oldest.into_iter().enumerate() {
            let liveness = members.swim.member(replica).map(|(_, liveness)| liveness);
            // A Down member gets announcements while it is remembered. It may come back, and must not be unknown then.
            let long_ago = liveness.is_none() && now.since(since) >= cx.config.timing.evict_after;
            let lives = replica == cx.own || liveness.is_some_and(|liveness| liveness != SwimState::Down);
            if (long_ago || at < too_many) && !lives {
                members.roster.forget(replica);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::Proof;
    use crate::engine::table::StreamPhase;
    use crate::engine::tests::{NOW, OUTSIDER, PEER, Parts, identity, parts, row, stream};

    fn join(cx: &Context, members: &mut Members, other: &Roster) {
        let (_, news) = members.join_roster(cx, other);
        let news = news.unwrap();
        cx.store.change_roster(&news.members, &news.others, members.roster.fingerprint());
    }

    /// Streams of messages and of pushed rows stay open for as long as the application uses them. Streams to a member
    /// that cannot be reached are opened again and again.
    #[test]
    fn only_a_session_keeps_the_holes_of_a_replica_id_that_was_used_twice() {
        for (purpose, phase, gaps) in [
            (Purpose::Repair, StreamPhase::Asked(None), vec![PEER]),
            (Purpose::Join, StreamPhase::Greeting, vec![PEER]),
            (Purpose::Messaging, StreamPhase::Messaging, vec![]),
            (Purpose::Push, StreamPhase::Pushing, vec![]),
            (Purpose::Push, StreamPhase::Pushed, vec![]),
            (Purpose::Watch, StreamPhase::Connecting, vec![]),
        ] {
            let Parts { cx, mut members, mut streams, mut replication, .. } = parts();
            let mut jumped = row("cars", PEER, b"key");
            jumped.entry.dot.seq = 9;
            cx.store.merge(NOW, vec![jumped]);
            // Gary went on under another id, and has left since.
            let admission = members.admission(&cx, &identity("gary", OUTSIDER, 4_872), Proof::Copied);
            join(&cx, &mut members, &admission);
            let eviction = members.eviction(OUTSIDER).unwrap();
            join(&cx, &mut members, &eviction);
            cx.store.report(NOW);
            let id = stream(&mut streams, false, phase);
            streams.open.get_mut(&id).unwrap().purpose = purpose;
            replication.forget_departed(&cx, &mut members, &streams);
            assert_eq!(cx.store.gaps(), gaps, "{purpose:?}");
        }
    }
}
