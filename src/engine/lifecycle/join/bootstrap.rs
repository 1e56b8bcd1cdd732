//! Decides from the answers of members whether a joining node founds a cluster.
//!
//! Several nodes that start at once would otherwise wait for each other permanently, so one of them has to be first. If
//! two found a cluster, because they did not discover each other in time, they are islands, and islands merge.

use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt;

use super::{JoinState, MAX_CONCURRENT_JOIN_REQUESTS, join_answer_timeout};
use crate::engine::context::Context;
use crate::engine::lifecycle::join_answers::{FAILED_JOIN_RETRY_INTERVAL, JOIN_RETRY_INTERVAL, JoinAnswer};
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::id::ReplicaId;
use crate::time::Instant;

/// A node that was not admitted founds a cluster after this many times the upper limit of
/// `Timing::alone_after`, unless a member that it found is known to have one. The clusters then meet as
/// islands.
const FORCED_FOUNDING_WAIT_FACTOR: u32 = 10;

/// In a large group, if this many members have no cluster, or do not answer, the same is assumed of all.
const JOIN_ANSWER_SAMPLE_SIZE: usize = 64;

/// For how long after a broken initial sync a node founds no cluster, unless its contact node is known to have ended.
const LOST_CONTACT_NODE_WAIT: Duration = Duration::from_secs(60);

impl JoinState {
    pub(super) fn awaits_lost_contact_node(&self, now: Instant, members: &Members) -> bool {
        let Some((contact_node, lost_at)) = self.lost_contact_node else { return false };
        let has_ended = members.swim.member(contact_node).is_none()
            || members.known_dead.contains(&contact_node)
            || members.leavers.contains_key(&contact_node)
            || members.reports.left.contains(&contact_node);
        !has_ended && now.since(lost_at) < LOST_CONTACT_NODE_WAIT
    }

    pub(super) fn set_founding_deadlines(&mut self, cx: &mut Context) {
        let (least, most) = cx.config.timing.alone_after;
        let spread = most.saturating_sub(least);
        let wait = least + spread.mul_f64(cx.random.random_range(0.0..1.0));
        cx.founding.since = cx.now.instant;
        self.earliest_founding_at = cx.now.instant + least;
        self.found_alone_at = cx.now.instant + wait;
        self.postpone_forced_founding(cx);
    }

    /// Lets the time until a forced founding begin now.
    pub(super) fn postpone_forced_founding(&mut self, cx: &Context) {
        self.forced_founding_at = cx.now.instant + cx.config.timing.alone_after.1 * FORCED_FOUNDING_WAIT_FACTOR;
    }

    /// Sends the postponed pings once a request has brought no welcome, or this node might found a cluster. It founds
    /// none before their answers can have arrived.
    pub(super) fn look_beyond_first_member(&mut self, net: &mut NetContext<'_>) {
        let now = net.cx.now.instant;
        let is_due = !self.recent_request_times.is_empty() || now >= self.earliest_founding_at;
        if is_due && net.transport.send_postponed_pings(net.cx, net.members) {
            self.earliest_founding_at = self.earliest_founding_at.max(now + JOIN_RETRY_INTERVAL);
        }
    }

    /// Whether this node may found a cluster beside the members `there`. Either none of them is formed, and all
    /// have higher ids. Or forced founding is due, each of them was asked, and none says that it has a cluster.
    pub(super) fn can_bootstrap_cluster(
        &self,
        cx: &Context,
        members: &Members,
        there: &[(ReplicaId, SocketAddr)],
    ) -> bool {
        let now = cx.now.instant;
        let is_large = members.is_large_cluster();
        let (new, failed) = (
            is_large && self.has_enough_peers_answering(JoinAnswer::NotFormed),
            is_large && self.has_enough_peers_answering(JoinAnswer::Failed),
        );
        let is_new = |replica: ReplicaId| new || self.peer_recently_had_no_cluster(now, replica, there.len());
        // Nodes that know each other need no random wait: the lowest id is first.
        let called_until = self.first_contact_at.map_or(Instant::ZERO, |called| called + join_answer_timeout(cx));
        let alone_at = if there.is_empty() { self.found_alone_at.max(called_until) } else { self.earliest_founding_at };
        if now >= alone_at && there.iter().all(|(replica, _)| *replica > cx.own_id && is_new(*replica)) {
            return true;
        }
        // Lost packets look like an overload. It hides no cluster if each member has just answered.
        let has_all_answers = !is_large && there.iter().all(|(replica, _)| is_new(*replica));
        let delay = if has_all_answers { Duration::ZERO } else { self.backoff.founding_delay() };
        // A node that was already admitted must not found a cluster: its contact nodes would meet it
        // as an island without rows.
        if now < self.forced_founding_at + delay || !members.live_roster_peers().is_empty() {
            return false;
        }
        let has_none = |replica| {
            new || failed
                || self.last_answer_is(replica, JoinAnswer::NotFormed)
                || self.last_answer_is(replica, JoinAnswer::Failed)
        };
        let has_cluster = there.iter().any(|(replica, _)| {
            self.last_answer_is(*replica, JoinAnswer::Busy) || self.unanswered.peer_has_cluster(now, *replica)
        });
        // Of several nodes that are not admitted, the one with the lowest id is first. It admits the others. A member
        // that closed a stream without an answer has as long again to show by a digest that it has a cluster.
        let is_before = |replica| {
            replica < cx.own_id && self.last_answer_is(replica, JoinAnswer::NotFormed)
                || self.unanswered.peer_may_have_cluster(now, replica)
        };
        let first = !there.iter().any(|(replica, _)| is_before(*replica));
        let (_, most) = cx.config.timing.alone_after;
        let turn = first || now >= self.forced_founding_at + most * FORCED_FOUNDING_WAIT_FACTOR;
        turn && !has_cluster && there.iter().all(|(replica, _)| has_none(*replica))
    }

    /// Whether a member recently said that it has no cluster. The answer is valid for as long as it takes to ask all
    /// members. After that, the member may have founded a cluster.
    fn peer_recently_had_no_cluster(&self, now: Instant, replica: ReplicaId, there: usize) -> bool {
        let turns = u32::try_from(there / MAX_CONCURRENT_JOIN_REQUESTS).unwrap_or(u32::MAX).saturating_add(3);
        let pause = JOIN_RETRY_INTERVAL.max(self.slowest_answer);
        let fresh = |(at, given): &(Instant, JoinAnswer)| {
            *given == JoinAnswer::NotFormed && now.since(*at) < pause.saturating_mul(turns)
        };
        self.answers.get(&replica).is_some_and(fresh)
    }

    /// Whether at least [`JOIN_ANSWER_SAMPLE_SIZE`] members gave this answer.
    fn has_enough_peers_answering(&self, answer: JoinAnswer) -> bool {
        self.answers.values().filter(|(_, given)| *given == answer).take(JOIN_ANSWER_SAMPLE_SIZE).count()
            == JOIN_ANSWER_SAMPLE_SIZE
    }

    /// Whether a member that was asked may still answer that it has a cluster.
    pub(super) fn is_answer_pending(&self, now: Instant, within: Duration) -> bool {
        let time = |replica: &ReplicaId| {
            if self.last_answer_is(*replica, JoinAnswer::Failed) { FAILED_JOIN_RETRY_INTERVAL } else { within }
        };
        self.pending_requests.iter().any(|(replica, since)| now.since(*since) < time(replica))
    }
}
