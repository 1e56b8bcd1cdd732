//! What members answer to a node that asks for admission, and what their silence means.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::id::ReplicaId;
use crate::time::Instant;

/// The pause before a member that could not admit this node is asked again. Also the time that a member has
/// to answer before the next one is asked as well.
pub(super) const JOIN_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The pause before a member that did not answer, or could not be reached, is asked again. Also the time that this node
/// then waits for the answer before it founds a cluster.
pub(super) const FAILED_JOIN_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// How long a peer counts as out of stream slots. A joining node gets one or two digests a second, from random
/// members.
const PEER_OUT_OF_STREAM_SLOTS_TTL: Duration = Duration::from_secs(30);

/// Maximum number of members in [`UnansweredJoins`]. One member is enough to know that there is a cluster.
const MAX_TRACKED_UNANSWERED_JOINS: usize = 64;

/// The result of asking a member for admission.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum JoinAnswer {
    /// It has no cluster either.
    NotFormed,
    /// It has a cluster, but admits no node at the moment.
    Busy,
    /// It could not be reached, or did not answer in time.
    Failed,
}

impl JoinAnswer {
    /// The pause before the member is asked again.
    pub(super) fn retry_interval(self) -> Duration {
        if self == Self::Failed { FAILED_JOIN_RETRY_INTERVAL } else { JOIN_RETRY_INTERVAL }
    }
}

/// Members that accepted a join stream of this node and closed it without a welcome.
///
/// A member that is busy or out of stream slots does that. So does a process that ends, or a device on the path. The
/// digests of the member show the difference: only a live node that has a cluster sends them.
#[derive(Debug, Default)]
pub(super) struct UnansweredJoins(BTreeMap<ReplicaId, UnansweredJoin>);

#[derive(Clone, Copy, Debug)]
struct UnansweredJoin {
    closed_at: Instant,
    /// When the member last sent a digest after that.
    last_digest_at: Option<Instant>,
}

impl UnansweredJoins {
    pub(super) fn record_missing_welcome(&mut self, now: Instant, member: ReplicaId) {
        self.0.retain(|_, closed| now.since(closed.closed_at) < PEER_OUT_OF_STREAM_SLOTS_TTL);
        if let Some(closed) = self.0.get_mut(&member) {
            closed.closed_at = now;
        } else if self.0.len() < MAX_TRACKED_UNANSWERED_JOINS {
            self.0.insert(member, UnansweredJoin { closed_at: now, last_digest_at: None });
        }
    }

    pub(super) fn mark_peer_has_cluster(&mut self, now: Instant, member: ReplicaId) {
        if let Some(closed) = self.0.get_mut(&member) {
            closed.last_digest_at = Some(now);
        }
    }

    /// Whether this member closed a join stream recently, so that it may have a cluster and be out of stream slots.
    pub(super) fn peer_may_have_cluster(&self, now: Instant, member: ReplicaId) -> bool {
        self.0.get(&member).is_some_and(|closed| now.since(closed.closed_at) < PEER_OUT_OF_STREAM_SLOTS_TTL)
    }

    /// Whether this member closed a join stream recently and has sent a digest since, so that it has a cluster.
    pub(super) fn peer_has_cluster(&self, now: Instant, member: ReplicaId) -> bool {
        let digest = self.0.get(&member).and_then(|closed| closed.last_digest_at);
        self.peer_may_have_cluster(now, member)
            && digest.is_some_and(|digest| now.since(digest) < PEER_OUT_OF_STREAM_SLOTS_TTL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_closes_streams_and_sends_digests_has_a_cluster() {
        let (mut closed, [one, other]) = (UnansweredJoins::default(), [ReplicaId(1), ReplicaId(2)]);
        let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
        closed.mark_peer_has_cluster(at(1), one);
        closed.record_missing_welcome(at(2), one);
        closed.mark_peer_has_cluster(at(3), other);
        assert!(
            closed.peer_may_have_cluster(at(3), one) && !closed.peer_has_cluster(at(3), one),
            "no digest came since then"
        );
        assert!(!closed.peer_may_have_cluster(at(3), other), "it may answer");
        closed.mark_peer_has_cluster(at(4), one);
        assert!(closed.peer_has_cluster(at(31), one) && !closed.peer_has_cluster(at(32), one), "the sign is old");
        closed.record_missing_welcome(at(33), one);
        assert!(
            closed.peer_may_have_cluster(at(34), one) && !closed.peer_has_cluster(at(34), one),
            "the member may be new"
        );
    }

    #[test]
    fn the_number_of_tracked_members_is_bounded() {
        let mut closed = UnansweredJoins::default();
        (0..1_000).for_each(|member| closed.record_missing_welcome(Instant::ZERO, ReplicaId(member)));
        assert_eq!(closed.0.len(), MAX_TRACKED_UNANSWERED_JOINS);
        closed.record_missing_welcome(Instant::ZERO + PEER_OUT_OF_STREAM_SLOTS_TTL, ReplicaId(7_000));
        assert_eq!(closed.0.len(), 1);
    }
}
