//! Joining: a new node finds a member that has a cluster and is admitted, or it founds a cluster.
//!
//! ```text
//!            a member is up            welcome             end
//!   looking ────────────────▶ asking ──────────▶ pulling ──────▶ ready
//!      │  ▲                     │ not formed, busy, lost, silent
//!      │  └─────────────────────┘
//!      ├─ no member found for a while, or none of them is formed and this node has the lowest id ──▶ ready, alone
//!      └─ forced founding: no member admitted this node, and each had its time to answer ──▶ ready, alone
//! ```
//!
//! A member that does not answer at once is not waited for: the next one is asked meanwhile, and the first welcome is
//! taken. A node founds no cluster while it knows a member that it has not asked, or that says that it has a cluster,
//! or that has one and is out of stream slots, or whose rows have broken off within the last minute. Nor does it while
//! its lookups or its settings forbid that, see `engine/founding.rs`.

mod bootstrap;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use super::join_answers::{JOIN_RETRY_INTERVAL, JoinAnswer, UnansweredJoins};
use super::join_backoff::JoinBackoff;
use crate::engine::StreamId;
use crate::engine::admission::NameOwnership;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::{HelloRefusal, StreamPurpose};
use crate::engine::timers::EngineTimer;
use crate::engine::transport::stream_table::StreamTable;
use crate::engine::transport::stream_table::{Stream, StreamPhase};
use crate::id::ReplicaId;
use crate::membership::SwimState;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// The pause after a refusal whose reason will hardly have changed: the name, the protocol version, or a full cluster.
const REFUSED_JOIN_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum time that a member has to answer. After it, the member counts as failed, and is asked
/// again over a new stream. A stream that was opened while the path was cut may take much longer to
/// notice that the path works again (RFC 6298 §5.5).
const MIN_JOIN_ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// How often the time that a contact node has for its next rows is doubled. After that, an idle stream is closed
/// anyway.
const MAX_CONTACT_NODE_TIMEOUT_DOUBLINGS: u32 = 3;

/// Maximum number of members that are asked at a time. In a large group of nodes that start at once, a joining node
/// also asks no more than this number in each retry pause. An admitted node can admit others at once, so a
/// thousand nodes are in after a few pauses. If all of them asked as fast as they are refused, each would have
/// asked all others before the first one has a cluster.
const MAX_CONCURRENT_JOIN_REQUESTS: usize = 8;

/// The state of a node that is not ready yet.
#[derive(Debug, Default)]
pub(in crate::engine) struct JoinState {
    /// When this node may found a cluster at the earliest, if the members that it found have none.
    earliest_founding_at: Instant,
    found_alone_at: Instant,
    forced_founding_at: Instant,
    /// When the first beacon or pong of another node arrived: that node may be about to answer.
    first_contact_at: Option<Instant>,
    /// No member is asked before this time, because all would refuse for the same reason.
    pause_until: Instant,
    /// Members that were asked and have not answered, and when they were asked.
    pending_requests: BTreeMap<ReplicaId, Instant>,
    /// The member that welcomed this node, and that sends its rows.
    contact_node: Option<ReplicaId>,
    /// Number of contact nodes that fell silent before all rows had arrived.
    stalled_contact_nodes: u32,
    /// The last contact node whose rows broke off, and when.
    lost_contact_node: Option<(ReplicaId, Instant)>,
    /// The last answer of each member, and when it came.
    answers: BTreeMap<ReplicaId, (Instant, JoinAnswer)>,
    /// Members that closed a stream without a welcome.
    unanswered: UnansweredJoins,
    backoff: JoinBackoff,
    /// The longest time that an answer took.
    slowest_answer: Duration,
    /// When the last [`MAX_CONCURRENT_JOIN_REQUESTS`] members were asked.
    recent_request_times: VecDeque<Instant>,
}

impl JoinState {
    fn last_answer_is(&self, replica: ReplicaId, answer: JoinAnswer) -> bool {
        self.answers.get(&replica).is_some_and(|(_, given)| *given == answer)
    }

    fn is_retry_due(&self, now: Instant, replica: ReplicaId) -> bool {
        let ripe = |(at, answer): &(Instant, JoinAnswer)| now.since(*at) >= answer.retry_interval();
        !self.pending_requests.contains_key(&replica) && self.answers.get(&replica).is_none_or(ripe)
    }

    pub(in crate::engine) fn begin_joining(&mut self, cx: &mut Context) {
        self.set_founding_deadlines(cx);
        cx.timers.set(EngineTimer::Join, self.found_alone_at);
    }

    /// Starts again, because the process was suspended before it was admitted. Members that had no cluster then may
    /// have one by now.
    pub(in crate::engine) fn restart_joining(&mut self, cx: &mut Context, streams: &mut StreamTable) {
        if self.contact_node.is_none() {
            self.cancel_pending_requests(cx, streams, None);
            self.answers.clear();
            self.backoff = JoinBackoff::default();
            self.begin_joining(cx);
        }
    }

    /// A beacon or the answer to a ping arrived. Its sender may be busy, and answer the announcement a little later.
    pub(in crate::engine) fn on_peer_contact(&mut self, cx: &Context) {
        self.first_contact_at.get_or_insert(cx.now.instant);
    }

    /// How much longer than usual this node waits for answers, because members are busy.
    pub(in crate::engine) fn backoff_delay(&self, cx: &Context) -> Duration {
        self.backoff.answer_delay(cx.now.instant)
    }

    pub(in crate::engine) fn has_contact_node(&self) -> bool {
        self.contact_node.is_some()
    }

    /// Asks a member that was just found.
    pub(in crate::engine) fn schedule_attempt_now(&mut self, cx: &mut Context) {
        if self.pending_requests.is_empty() && self.contact_node.is_none() {
            cx.timers.set_if_earlier(EngineTimer::Join, cx.now.instant);
        }
    }

    /// Asks the next member. Returns whether this node is to found a cluster instead.
    pub(in crate::engine) fn try_join(&mut self, net: &mut NetContext<'_>, names: &NameOwnership) -> bool {
        let now = net.cx.now.instant;
        if net.cx.has_joined_or_founded_cluster() || net.cx.is_leaving() {
            return false;
        }
        if let Some(contact_node) = self.contact_node {
            self.check_contact_node_timeout(net.cx, net.streams, contact_node);
            return false;
        }
        if is_broken(Rule::OneSponsorAtATime) && !self.recent_request_times.is_empty() {
            let founds = now >= self.forced_founding_at && net.members.live_roster_peers().is_empty();
            if !founds {
                net.cx.timers.set_if_earlier(EngineTimer::Join, now + JOIN_RETRY_INTERVAL);
            }
            return founds;
        }
        if !net.cx.founding.awaited_disks.is_empty() {
            // Otherwise all nodes that have waited would found a cluster at once.
            self.postpone_forced_founding(net.cx);
        }
        self.look_beyond_first_member(net);
        self.detect_overload(net);
        self.time_out_requests(net.cx, net.streams);
        let is_large = net.members.is_large_cluster();
        let oldest = self
            .recent_request_times
            .front()
            .filter(|_| is_large && self.recent_request_times.len() >= MAX_CONCURRENT_JOIN_REQUESTS);
        if let Some(rested) = oldest.map(|at| *at + JOIN_RETRY_INTERVAL).filter(|rested| now < *rested) {
            net.cx.timers.set_if_earlier(EngineTimer::Join, rested);
            return false;
        }
        let there: Vec<_> = net
            .members
            .swim
            .members()
            .filter(|(_, liveness)| *liveness != SwimState::Down)
            .map(|(identity, _)| (identity.replica, identity.address))
            .collect();
        let is_kept_out = names.join_refusal_reason(net.cx, net.transport).is_some();
        if is_kept_out && now < self.pause_until {
            net.cx.timers.set_if_earlier(EngineTimer::Join, self.pause_until);
            return false;
        }
        let is_trying = net.cx.founding.waits_for_discovery() && net.transport.retry_contact_pings(net.cx, net.members);
        let others = there.iter().filter(|(replica, _)| !self.last_answer_is(*replica, JoinAnswer::Failed)).count();
        let is_held_back = is_kept_out
            || self.awaits_lost_contact_node(now, net.members)
            || net.transport.key_refusal_reason(net.cx, net.members).is_some()
            || net.cx.founding.reason_not_to_bootstrap(now, others).is_some()
            || (is_trying && !net.cx.founding.is_wait_over(now));
        if !is_held_back && self.can_bootstrap_cluster(net.cx, net.members, &there) {
            // A member that is being asked now may have got a cluster since its last answer.
            if !self.is_answer_pending(now, join_answer_timeout(net.cx)) {
                return true;
            }
            net.cx.timers.set_if_earlier(EngineTimer::Join, now + JOIN_RETRY_INTERVAL);
            return false;
        }
        self.request_next_contact_node(net, there);
        false
    }

    /// Asks one more member to be the contact node, unless one is about to answer.
    fn request_next_contact_node(&mut self, net: &mut NetContext<'_>, there: Vec<(ReplicaId, SocketAddr)>) {
        let now = net.cx.now.instant;
        let is_large = net.members.is_large_cluster();
        // Only a refusal slows the requests down: answers of nodes without a cluster would be outdated before all of
        // them are asked.
        let is_refused = self.answers.values().any(|(_, answer)| *answer == JoinAnswer::Busy);
        let backoff = Some(self.backoff.request_pause(now)).filter(|pause| is_refused && *pause > JOIN_RETRY_INTERVAL);
        let pause = backoff.unwrap_or(JOIN_RETRY_INTERVAL);
        let is_recent = |since: &Instant| now.since(*since) < pause;
        // A member that answers at all usually answers at once. Then no other member needs to be asked.
        let patient = self.pending_requests.values().any(is_recent)
            || backoff.is_some() && self.recent_request_times.back().is_some_and(is_recent)
            || self.pending_requests.len() >= MAX_CONCURRENT_JOIN_REQUESTS;
        let next =
            there.into_iter().filter(|(replica, _)| self.is_retry_due(now, *replica)).min_by_key(|(replica, _)| {
                // Members not asked yet come first, then the one asked longest ago. In a large cluster, each
                // node begins with another.
                let turn = if is_large { replica.0 ^ net.cx.own_id.0 } else { replica.0 };
                (self.answers.get(replica).map(|(at, _)| *at), turn)
            });
        let mut again = now + pause;
        if let Some((contact_node, address)) = next.filter(|_| !patient) {
            self.pending_requests.insert(contact_node, now);
            if self.recent_request_times.len() == MAX_CONCURRENT_JOIN_REQUESTS {
                self.recent_request_times.pop_front();
            }
            self.recent_request_times.push_back(now);
            net.open_stream(contact_node, address, StreamPurpose::Join);
        } else if now < self.found_alone_at && self.answers.is_empty() && self.pending_requests.is_empty() {
            again = self.found_alone_at;
        } else if next.is_none() && !self.pending_requests.is_empty() {
            // There is no other member to ask, and an answer needs no timer.
            again = again.max(now + self.backoff.request_pause(now));
        }
        net.cx.timers.set_if_earlier(EngineTimer::Join, again);
    }

    /// Backs off if both a welcome and the answer to a probe are late. If only the streams of a member were broken, its
    /// datagrams would be prompt.
    fn detect_overload(&mut self, net: &NetContext<'_>) {
        let (now, usual) = (net.cx.now.instant, net.cx.config.timing.membership.probe_timeout);
        let is_late = |(member, since): &(&ReplicaId, &Instant)| {
            now.since(**since) >= usual && is_welcome_due(net.streams, **member)
        };
        if let Some((_, asked_at)) = self.pending_requests.iter().find(is_late)
            && net.members.swim.longest_probe_wait(now) > usual
        {
            self.backoff.on_overloaded_member(*asked_at);
        }
    }

    /// Counts members that exceeded their time to answer as failed, so that they are asked again.
    fn time_out_requests(&mut self, cx: &mut Context, streams: &mut StreamTable) {
        let now = cx.now.instant;
        let within = join_answer_timeout(cx) + self.backoff.answer_delay(now);
        let silent = self.pending_requests.iter().filter(|(_, since)| now.since(**since) >= within);
        let silent: Vec<ReplicaId> = silent.map(|(replica, _)| *replica).collect();
        cx.stats.streams_silent += silent.len() as u64;
        for replica in silent {
            self.pending_requests.remove(&replica);
            streams.close_outgoing(cx, StreamPurpose::Join, replica);
            self.answers.insert(replica, (now, JoinAnswer::Failed));
        }
    }

    /// Gives up a contact node that is silent while rows are due, and lets the next one be asked: a stream may hang
    /// long after the path works again. If all contact nodes are that slow, each one has twice the time of the one
    /// before. A new pull begins from nothing, so a silence is also borne for as long as the rows before it have taken,
    /// up to the limit of all streams.
    fn check_contact_node_timeout(&mut self, cx: &mut Context, streams: &mut StreamTable, contact_node: ReplicaId) {
        let Some(stream) = streams.find(true, StreamPurpose::Join, contact_node) else { return };
        let Some(state) = streams.open.get(&stream) else { return };
        let mut patience =
            join_answer_timeout(cx) * 2_u32.pow(self.stalled_contact_nodes.min(MAX_CONTACT_NODE_TIMEOUT_DOUBLINGS));
        if let StreamPhase::Pulling(pull) = &state.phase {
            patience = patience.max(state.last_activity_at.since(pull.requested_at));
        }
        let until = state.last_activity_at + patience;
        if cx.now.instant < until {
            return cx.timers.set_if_earlier(EngineTimer::Join, until);
        }
        self.stalled_contact_nodes += 1;
        cx.stats.streams_silent += 1;
        self.abandon_contact_node(cx, streams, stream);
    }

    /// Closes the stream to a contact node that is given up.
    fn abandon_contact_node(&mut self, cx: &mut Context, streams: &mut StreamTable, stream: StreamId) {
        if let Some(state) = streams.close(cx, stream) {
            self.on_join_stream_lost(cx, &state, None);
        }
    }

    /// The stream to a member that was asked, or that was sending its rows, is gone.
    pub(in crate::engine) fn on_join_stream_lost(
        &mut self,
        cx: &mut Context,
        state: &Stream,
        refusal: Option<&HelloRefusal>,
    ) {
        if matches!(state.phase, StreamPhase::Pulling(_)) {
            cx.store.start_over();
            self.lost_contact_node = state.peer.map(|contact_node| (contact_node, cx.now.instant));
        }
        if let Some(contact_node) = state.peer {
            if refusal.is_none() && matches!(state.phase, StreamPhase::AwaitingWelcome) {
                // A device on the path closes a stream at once.
                let is_late =
                    |asked_at: &&Instant| cx.now.instant.since(**asked_at) >= cx.config.timing.membership.probe_timeout;
                match self.pending_requests.get(&contact_node).filter(is_late) {
                    Some(asked_at) => self.backoff.on_overloaded_member(*asked_at),
                    None => self.backoff.on_busy_member(cx.now.instant),
                }
                self.unanswered.record_missing_welcome(cx.now.instant, contact_node);
            }
            self.on_join_failed(cx, contact_node, refusal);
        }
    }

    /// No process listens at the address of a member that was asked.
    pub(in crate::engine) fn on_connection_refused(&mut self, member: ReplicaId) {
        self.lost_contact_node.take_if(|(contact_node, _)| *contact_node == member);
    }

    /// The member that was asked cannot admit this node, or is gone.
    pub(in crate::engine) fn on_join_failed(
        &mut self,
        cx: &mut Context,
        contact_node: ReplicaId,
        refusal: Option<&HelloRefusal>,
    ) {
        let asked = self.pending_requests.remove(&contact_node);
        if self.contact_node == Some(contact_node) {
            self.contact_node = None;
        }
        if matches!(refusal, Some(HelloRefusal::NameTaken(_) | HelloRefusal::Protocol(..) | HelloRefusal::Full)) {
            self.pause_until = cx.now.instant + REFUSED_JOIN_RETRY_INTERVAL;
        }
        let answer = match refusal {
            Some(HelloRefusal::NotFormed | HelloRefusal::Restarting(_)) => JoinAnswer::NotFormed,
            Some(HelloRefusal::Busy) => JoinAnswer::Busy,
            _ => JoinAnswer::Failed,
        };
        if answer == JoinAnswer::Busy {
            // That it has a cluster still holds if it is too busy to answer the next request.
            self.backoff.on_busy_member(cx.now.instant);
            self.unanswered.record_missing_welcome(cx.now.instant, contact_node);
            self.unanswered.mark_peer_has_cluster(cx.now.instant, contact_node);
        }
        if answer == JoinAnswer::NotFormed {
            self.slowest_answer =
                self.slowest_answer.max(asked.map_or(Duration::ZERO, |asked| cx.now.instant.since(asked)));
        }
        self.answers.insert(contact_node, (cx.now.instant, answer));
        cx.timers.set_if_earlier(EngineTimer::Join, cx.now.instant);
    }

    /// A member welcomes this node. The streams to the other members that were asked are closed.
    pub(in crate::engine) fn on_welcome(
        &mut self,
        cx: &mut Context,
        streams: &mut StreamTable,
        contact_node: ReplicaId,
    ) {
        self.contact_node = Some(contact_node);
        self.cancel_pending_requests(cx, streams, Some(contact_node));
        cx.timers.set_if_earlier(EngineTimer::Join, cx.now.instant + join_answer_timeout(cx));
    }

    /// Closes the streams to members that were asked, except to `keep`. They received a hello, and admitted nothing.
    pub(in crate::engine) fn cancel_pending_requests(
        &mut self,
        cx: &mut Context,
        streams: &mut StreamTable,
        keep: Option<ReplicaId>,
    ) {
        for replica in std::mem::take(&mut self.pending_requests).into_keys().filter(|replica| Some(*replica) != keep) {
            streams.close_outgoing(cx, StreamPurpose::Join, replica);
        }
    }

    /// A member sent a digest, so it has a cluster by now, whatever it answered before.
    pub(in crate::engine) fn mark_peer_has_cluster(&mut self, cx: &mut Context, member: ReplicaId) {
        self.unanswered.mark_peer_has_cluster(cx.now.instant, member);
        if self.last_answer_is(member, JoinAnswer::NotFormed) && !self.pending_requests.contains_key(&member) {
            self.answers.remove(&member);
            if self.contact_node.is_none() {
                cx.timers.set_if_earlier(EngineTimer::Join, cx.now.instant);
            }
        }
    }

    /// A node without a cluster asks this node for admission. In a large group, this saves asking that node.
    pub(in crate::engine) fn on_join_request(&mut self, cx: &Context, members: &Members, joiner: ReplicaId) {
        if members.is_large_cluster() && members.swim.member(joiner).is_some() {
            self.answers.insert(joiner, (cx.now.instant, JoinAnswer::NotFormed));
        }
    }
}

/// Whether the host of a member has accepted the stream on which this node asks for admission, so that its process
/// exists.
fn is_welcome_due(streams: &StreamTable, member: ReplicaId) -> bool {
    let stream = streams.find(true, StreamPurpose::Join, member).and_then(|stream| streams.open.get(&stream));
    stream.is_some_and(|state| matches!(state.phase, StreamPhase::AwaitingWelcome))
}

/// The time that a member has to answer: two round trips open a stream and bring the answer,
/// and each may be lost once.
fn join_answer_timeout(cx: &Context) -> Duration {
    MIN_JOIN_ANSWER_TIMEOUT.max(cx.config.timing.membership.probe_timeout * 3)
}
