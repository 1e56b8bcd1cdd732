//! The state of each other node beyond membership: its clock, its digest, and how many of this node's writes it holds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::agreed_contexts::AgreedContexts;
use crate::crdt::CausalContext;
use crate::engine::protocol::message::DigestMessage;
use crate::id::ReplicaId;
use crate::replication::{ClusterTime, PeerClockEstimator};
use crate::store::MIN_SKIP_MS;
use crate::time::{Instant, Now, Stamp};

/// No datagram is on its way for longer than this.
const MAX_DATAGRAM_LIFETIME: Duration = Duration::from_secs(60);

/// For how long after a write that came in a datagram the next ones are expected that way. The repair of a lost last
/// write may wait this long.
const DATAGRAM_ACTIVITY_TIMEOUT: Duration = Duration::from_millis(500);

/// One other node.
#[derive(Debug, Default)]
pub(in crate::engine) struct PeerSyncState {
    pub(in crate::engine) clock: PeerClockEstimator,
    /// Whether it has announced the time that this node kept, since the last skip.
    pub(super) has_shared_time: bool,
    /// When the last answered question was sent, and how many of this
    /// node's writes the peer held then. `None` if the peer was leaving.
    acked_writes: Option<(Instant, Option<u64>)>,
    /// When it sent the newest digest that arrived here, by its own clock.
    newest_digest_sent_at: Option<Instant>,
    /// The last answer, and when its question was sent.
    pub(in crate::engine) last_answer: Option<(Instant, DigestMessage)>,
    /// The clock of its own report in the last answer that had one, and when that question was sent.
    pub(in crate::engine) last_promise: Option<(Instant, Stamp)>,
    pub(in crate::engine) last_pull: Option<CompletePull>,
    /// While this node leaves: the context with which the peer has begun a pull, and when that arrived.
    pub(super) context_of_pull: Option<Box<(Instant, CausalContext)>>,
    /// Whether its roster has equalled that of this node since this node last learned of an admission.
    pub(in crate::engine) knows_all_admissions: bool,
    pub(super) resend_requested_at: Option<Instant>,
    /// When a datagram last brought its next write, and how many of its writes this node held then.
    last_delta_write: Option<(Instant, u64)>,
}

/// This node knows all writes that the peer knew at the time of the request, except those of some authors.
#[derive(Debug)]
pub(in crate::engine) struct CompletePull {
    pub(in crate::engine) requested_at: Instant,
    pub(in crate::engine) left_out: Vec<ReplicaId>,
}

/// All nodes that ever sent a digest. A node is dropped when it is evicted from the roster.
#[derive(Debug, Default)]
pub(in crate::engine) struct PeerSyncStates {
    known: BTreeMap<ReplicaId, PeerSyncState>,
    /// The clock offsets of live members. Only these count.
    offsets: BTreeMap<ReplicaId, i64>,
    /// The number of live members, measured or not.
    live_count: usize,
    /// Whether this node has seen all rows of some member, since it was last alone in its roster.
    pub(in crate::engine) has_synced: bool,
    /// The largest number of this node's writes that any member has ever said it holds.
    pub(in crate::engine) most_acked_writes: u64,
    pub(in crate::engine) agreed_contexts: AgreedContexts,
    pub(in crate::engine) time: ClusterTime,
}

impl PeerSyncStates {
    pub(in crate::engine) fn get(&self, peer: ReplicaId) -> Option<&PeerSyncState> {
        self.known.get(&peer)
    }

    pub(super) fn get_mut(&mut self, peer: ReplicaId) -> Option<&mut PeerSyncState> {
        self.known.get_mut(&peer)
    }

    /// Whether a digest is late: a newer one of the same sender has already arrived. If it is
    /// older by more than [`MAX_DATAGRAM_LIFETIME`], it is not late: the sender's clock has started anew.
    pub(in crate::engine) fn check_digest_outdated(&mut self, from: ReplicaId, sent: Instant) -> bool {
        let newest = &mut self.known.entry(from).or_default().newest_digest_sent_at;
        if newest.is_some_and(|newest| sent < newest && newest.since(sent) < MAX_DATAGRAM_LIFETIME) {
            return true;
        }
        *newest = Some(sent);
        false
    }

    /// Notes that a member is asked for its digest now.
    pub(in crate::engine) fn record_digest_request(&mut self, now: Instant, member: ReplicaId) {
        self.known.entry(member).or_default().clock.on_query_sent(now);
    }

    /// Records the state of a peer from its digest.
    pub(in crate::engine) fn record_digest(
        &mut self,
        now: Now,
        from: ReplicaId,
        own: ReplicaId,
        counts: bool,
        mut digest: DigestMessage,
    ) {
        let peer = self.known.entry(from).or_default();
        if let Some((_, asked)) = digest.in_reply_to.filter(|(asker, asked)| *asker == own && *asked <= now.instant) {
            self.most_acked_writes = self.most_acked_writes.max(digest.contiguous_seq_of_receiver.unwrap_or(0));
            peer.clock.on_reply(now, asked, digest.wall_ms);
            if let Some(offset) = peer.clock.offset_ms().filter(|_| counts) {
                self.offsets.insert(from, offset);
                peer.has_shared_time |= offset.abs_diff(self.time.offset_ms()) < MIN_SKIP_MS;
            }
            if peer.acked_writes.is_none_or(|(before, _)| asked >= before) {
                peer.acked_writes = Some((asked, digest.contiguous_seq_of_receiver));
            }
            if peer.last_answer.as_ref().is_none_or(|(before, _)| asked >= *before) {
                if let Some(report) = std::mem::take(&mut digest.reports).first().filter(|it| it.replica == from) {
                    peer.last_promise = Some((asked, report.clock));
                }
                peer.last_answer = Some((asked, digest));
            }
        }
    }

    pub(in crate::engine) fn record_pull(&mut self, from: ReplicaId, pull: CompletePull) {
        if let Some(peer) = self.known.get_mut(&from) {
            peer.last_pull = Some(pull);
        }
    }

    /// The context of a pull of this peer, once the peer has answered a later question.
    pub(in crate::engine) fn take_context_before_last_answer(&mut self, peer: ReplicaId) -> Option<CausalContext> {
        let peer = self.known.get_mut(&peer)?;
        let (asked, _) = peer.last_answer.as_ref()?;
        peer.context_of_pull.take_if(|pull| pull.0 <= *asked).map(|pull| pull.1)
    }

    /// Takes how many writes of a peer this node holds after a datagram with rows. It may only have forwarded some.
    pub(in crate::engine) fn record_deltas(&mut self, now: Instant, from: ReplicaId, held: u64) {
        if let Some(peer) = self.known.get_mut(&from)
            && peer.last_delta_write.is_none_or(|(_, before)| held > before)
        {
            peer.last_delta_write = Some((now, held));
        }
    }

    /// The peers whose writes keep arriving in datagrams, the most recent first.
    pub(super) fn authors_of_recent_datagrams(&self, now: Instant) -> Vec<ReplicaId> {
        let mut authors = Vec::new();
        for (author, peer) in self.known.iter() {
            if let Some((at, _)) = peer.last_delta_write
                && now.since(at) < DATAGRAM_ACTIVITY_TIMEOUT
            {
                authors.push((now.since(at), *author));
            }
        }
        authors.sort_unstable();
        authors.into_iter().map(|(_, author)| author).collect()
    }

    pub(super) fn on_admission(&mut self) {
        for peer in self.known.values_mut() {
            peer.knows_all_admissions = false;
        }
    }

    pub(in crate::engine) fn forget(&mut self, peer: ReplicaId) {
        self.known.remove(&peer);
        self.offsets.remove(&peer);
        self.agreed_contexts.take(peer);
    }

    /// Forgets how many writes of this node each peer holds: they are writes under a former replica id.
    pub(in crate::engine) fn reset_acked_writes(&mut self) {
        self.known.values_mut().for_each(|peer| peer.acked_writes = None);
        self.most_acked_writes = 0;
    }

    /// Keeps only the clock offsets of the members in `live`.
    pub(in crate::engine) fn retain_live_clock_offsets(&mut self, live: &BTreeSet<ReplicaId>) {
        let counting = self.known.iter().filter(|(replica, _)| live.contains(replica));
        self.offsets.clear();
        self.offsets.extend(counting.filter_map(|(replica, peer)| Some((*replica, peer.clock.offset_ms()?))));
        self.live_count = live.len();
    }

    /// Adjusts all offsets after the wall clock of this node was set by `stepped_ms` milliseconds.
    pub(in crate::engine) fn on_wall_clock_step(&mut self, stepped_ms: i64) {
        self.known.values_mut().for_each(|peer| peer.clock.on_wall_clock_step(stepped_ms));
        self.offsets.values_mut().for_each(|offset| *offset = offset.saturating_sub(stepped_ms));
        self.time.on_wall_clock_step(stepped_ms);
    }

    /// Sets the time after a skip. Each member is measured again, since it may have made the skip or not.
    pub(in crate::engine) fn on_time_skipped(&mut self, offset_ms: i64) {
        self.time.set_offset_ms(offset_ms);
        self.offsets.clear();
        for peer in self.known.values_mut() {
            peer.clock.forget_offset();
            peer.has_shared_time = false;
        }
    }

    /// The time of the cluster, moved towards the median of the live members whose offset `counts`.
    pub(in crate::engine) fn time_after_following_median(
        &self,
        now: Instant,
        counts: impl Fn(i64) -> bool,
    ) -> ClusterTime {
        let mut time = self.time;
        let unmeasured = self.live_count.saturating_sub(self.offsets.len());
        time.adjust_to_median(now, self.offsets.values().copied(), unmeasured, counts);
        time
    }

    /// Whether a member that is at this offset now once kept the time of this node.
    pub(in crate::engine) fn has_shared_time_with(&self, offset_ms: i64) -> bool {
        let is_there =
            |peer: &PeerSyncState| peer.clock.offset_ms().is_some_and(|it| it.abs_diff(offset_ms) < MIN_SKIP_MS);
        self.known.values().any(|peer| peer.has_shared_time && is_there(peer))
    }

    /// How many of this node's writes the peer holds, by its answer to a question sent at `since` or later.
    /// `None` if there is no such answer. `Some(None)` if the peer is leaving, so that its copies do not count.
    pub(in crate::engine) fn writes_acked_by(&self, peer: ReplicaId, since: Instant) -> Option<Option<u64>> {
        let (asked, held) = self.known.get(&peer)?.acked_writes?;
        (asked >= since).then_some(held)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_that_a_newer_one_overtook_is_outdated() {
        let mut peers = PeerSyncStates::default();
        let peer = ReplicaId(2);
        let second = Duration::from_secs(1);
        let start = Instant::ZERO + 100 * second;
        assert!(!peers.check_digest_outdated(peer, start + second));
        assert!(peers.check_digest_outdated(peer, start));
        assert!(!peers.check_digest_outdated(ReplicaId(3), start));
        assert!(!peers.check_digest_outdated(peer, start + second), "its copy says the same");
        assert!(!peers.check_digest_outdated(peer, Instant::from_nanos(u64::MAX)));
        assert!(!peers.check_digest_outdated(peer, start + 2 * second), "a forged one does not silence it");
    }
}
