//! The side of a host whose replies wait until other members hold certain writes.
//!
//! ```text
//!   caller's node                        host
//!     call ─────────────────────────────▶ writes
//!     holds the rows ◀─────────────────── rows, and the query with the guarded replies
//!     releases the replies; answer ─────▶ confirmed
//! ```
//!
//! 1. **A query names its writes**, so other rows of this node do not hold it up. A repeated query follows these rows
//!    in datagrams, past all that is pushed.
//! 2. **A witness that knows a higher token confirms nothing**, nor does one whose view lacks this node: a successor
//!    may have fetched from it already. It still answers, since its answer shows that it holds the writes.
//! 3. **A reply goes to a node that holds the writes.** It is guarded by that node's query, or is sent after both the
//!    confirmation and that node's answer. So a silent caller delays only its own replies.
//! 4. **No timer confirms.** A request stays open until it is confirmed or cancelled.

use std::time::Duration;

use rand::seq::{IndexedRandom, SliceRandom};

use super::knowledge::{first_pause, is_superseded};
use super::requests::{QUERY_ROOM_BYTES, REPLY_OVERHEAD_BYTES};
use super::round::{ASKS_BEFORE_RELAY, MAX_PAUSE_DOUBLINGS, may_confirm, needed_answers, other_witnesses};
use crate::crdt::Dot;
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::placement::ClusterState;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::protocol::witness::{GuardedReply, QueryId, WitnessAnswer, WitnessQuery};
use crate::engine::replication::Replication;
use crate::engine::{
    AppMessage, AwaitedWrites, ConfirmationRequest, PendingReply, Quorum, REPLY_SEND_TIMEOUT, Reply, RequestId, Term,
};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;
use crate::wire;

/// A repeated query goes to so many members more than must answer.
const SPARE_WITNESSES: usize = 2;

#[derive(Debug)]
pub(super) struct OpenConfirmation {
    pub(super) number: u64,
    pub(super) ask_at: Instant,
    stage: Stage,
    writes: AwaitedWrites,
    term: Option<Term>,
    quorum: Quorum,
    callers: Vec<CallerNode>,
    confirmed_by: Vec<ReplicaId>,
    asks: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Open(RequestId),
    /// Some callers' nodes have yet to answer. After this time, their calls are left to time out.
    Confirmed(Instant),
}

#[derive(Debug)]
struct CallerNode {
    replica: ReplicaId,
    replies: Vec<PendingReply>,
    /// How many of the first replies each query to this node has carried. `None` before the first query.
    guarded: Option<usize>,
    holds_writes: bool,
}

impl OpenConfirmation {
    pub(super) fn new(cx: &Context, number: u64, id: RequestId, request: ConfirmationRequest) -> Self {
        let ConfirmationRequest { writes, term, quorum, replies } = request;
        let mut callers: Vec<CallerNode> = Vec::new();
        for reply in replies {
            match callers.iter_mut().find(|caller| caller.replica == reply.to) {
                Some(caller) => caller.replies.push(reply),
                None => {
                    callers.push(CallerNode {
                        replica: reply.to,
                        replies: vec![reply],
                        guarded: None,
                        holds_writes: false,
                    });
                }
            }
        }
        let (stage, ask_at) = (Stage::Open(id), cx.now.instant);
        let mut new = Self { number, ask_at, stage, writes, term, quorum, callers, confirmed_by: Vec::new(), asks: 0 };
        new.follow_replica_id(cx);
        new
    }

    pub(super) fn is_request(&self, id: RequestId) -> bool {
        self.stage == Stage::Open(id)
    }

    /// Under a new replica id, the writes have other numbers.
    pub(super) fn follow_replica_id(&mut self, cx: &Context) {
        if !self.writes.is_by(cx.own_id) {
            self.writes = AwaitedWrites::up_to(Dot { replica: cx.own_id, seq: cx.store.contiguous_seq(cx.own_id) });
        }
    }

    pub(super) fn record(&mut self, answer: &WitnessAnswer) {
        let (witness, confirms) = (answer.id.witness, answer.superseded.is_empty());
        if confirms && !self.confirmed_by.contains(&witness) {
            self.confirmed_by.push(witness);
        }
        if let Some(caller) = self.callers.iter_mut().find(|caller| caller.replica == witness) {
            caller.holds_writes = true;
            if confirms {
                caller.replies.drain(..caller.guarded.replace(0).unwrap_or(0));
            }
        }
    }

    /// Answers the request once it is confirmed, and passes on the replies that may leave. Returns whether all is done.
    pub(super) fn decide(
        &mut self,
        net: &mut NetContext<'_>,
        cluster: ClusterState<'_>,
        released: &mut Vec<AppMessage>,
    ) -> bool {
        let now = net.cx.now.instant;
        let needs_copy = !self.writes.is_empty() && cluster.are_all_upgraded();
        let until = match self.stage {
            Stage::Open(_) if needs_copy && (self.is_superseded(cluster) || !self.has_quorum(cluster)) => return false,
            Stage::Open(id) => {
                net.cx.reply_to_command(id, Reply::Done);
                now + REPLY_SEND_TIMEOUT
            }
            Stage::Confirmed(until) => until,
        };
        self.stage = Stage::Confirmed(until);
        // Also a node that is Down: it may return before its call times out.
        let is_awaited = |caller: &CallerNode| {
            needs_copy
                && !caller.holds_writes
                && cluster.is_upgraded(caller.replica)
                && !is_broken(Rule::CallerLacksRows)
        };
        for caller in self.callers.extract_if(.., |caller| !is_awaited(caller)) {
            let until = Some(now + REPLY_SEND_TIMEOUT);
            released.extend(caller.replies.into_iter().map(|it| AppMessage {
                number: 0,
                to: it.to,
                until,
                bytes: it.bytes,
            }));
        }
        self.callers.is_empty() || until <= now
    }

    fn is_superseded(&self, cluster: ClusterState<'_>) -> bool {
        self.term.as_ref().is_some_and(|term| is_superseded(cluster, term))
    }

    /// A majority may be this node alone, and a copy is still needed.
    fn has_quorum(&self, cluster: ClusterState<'_>) -> bool {
        [Quorum::OneUnlessAlone, self.quorum].into_iter().all(|quorum| {
            let answers = self.confirmed_by.iter().filter(|member| may_confirm(cluster, quorum, **member));
            answers.count() >= needed_answers(cluster, quorum)
        })
    }

    /// `quickest` is asked first if no caller's node can confirm.
    pub(super) fn ask(
        &mut self,
        net: &mut NetContext<'_>,
        cluster: ClusterState<'_>,
        replication: &mut Replication,
        quickest: Option<ReplicaId>,
    ) {
        let is_open = matches!(self.stage, Stage::Open(_));
        let mut asked = Vec::new();
        if !(is_open && self.is_superseded(cluster)) {
            asked.extend(self.callers.iter().filter(|caller| !caller.holds_writes).map(|caller| caller.replica));
            if is_open {
                self.add_witnesses(net.cx, cluster, quickest, &mut asked);
            }
        }
        if self.asks > 0 && !asked.is_empty() {
            replication.send_past_pushes(net, self.writes.transactions(), &asked);
        }
        let mut round_trip = Duration::ZERO;
        for witness in asked {
            self.ask_witness(net, cluster, witness);
            round_trip =
                round_trip.max(replication.peers.get(witness).and_then(|it| it.clock.round_trip()).unwrap_or_default());
        }
        let pause = first_pause(net.cx).saturating_mul(1 << self.asks.min(MAX_PAUSE_DOUBLINGS));
        self.ask_at = net.cx.now.instant + round_trip + pause;
        self.asks = self.asks.saturating_add(1);
    }

    fn add_witnesses(
        &self,
        cx: &mut Context,
        cluster: ClusterState<'_>,
        quickest: Option<ReplicaId>,
        asked: &mut Vec<ReplicaId>,
    ) {
        let needed = needed_answers(cluster, self.quorum);
        let quorum = if needed == 0 { Quorum::OneUnlessAlone } else { self.quorum };
        let is_useful =
            |member: &ReplicaId| may_confirm(cluster, quorum, *member) && !self.confirmed_by.contains(member);
        if self.asks == 0 && needed <= 1 {
            if asked.iter().any(is_useful) {
                return;
            }
            if let Some(quickest) = quickest.filter(is_useful) {
                return asked.push(quickest);
            }
        }
        let mut others: Vec<_> =
            other_witnesses(cx, cluster).filter(|it| is_useful(it) && !asked.contains(it)).collect();
        others.shuffle(&mut cx.random);
        asked.extend(others.into_iter().take(needed + SPARE_WITNESSES));
    }

    fn ask_witness(&mut self, net: &mut NetContext<'_>, cluster: ClusterState<'_>, witness: ReplicaId) {
        let id = QueryId { asker: net.cx.own_id, witness, number: self.number };
        let query = Box::new(WitnessQuery { id, writes: 0, terms: Vec::from_iter(self.term.clone()), absent: None });
        let ranges = self.writes.ranges().to_vec();
        let is_relayed = self.asks >= ASKS_BEFORE_RELAY;
        let mut replies = Vec::new();
        if let Some(caller) = self.callers.iter_mut().find(|caller| caller.replica == witness) {
            if caller.guarded.is_none() {
                let is_enough = needed_answers(cluster, self.quorum) <= 1 && may_confirm(cluster, self.quorum, witness);
                let used = wire::encoded_len(&query.terms) + wire::encoded_len(&ranges);
                caller.guarded =
                    Some(if is_enough { caller.replies_within(QUERY_ROOM_BYTES.saturating_sub(used)) } else { 0 });
            }
            // An answer may now be that to a relayed query, which has no replies.
            let count = caller.guarded.filter(|_| !is_relayed).unwrap_or(0);
            caller.guarded = Some(count);
            replies.extend(caller.replies[..count].iter().map(|it| GuardedReply { term: 0, bytes: it.bytes.clone() }));
        }
        let message = DatagramMessage::WritesQuery(query, ranges, replies);
        net.send_to_member(witness, &message);
        if is_relayed {
            let relays: Vec<_> = other_witnesses(net.cx, cluster).filter(|member| *member != witness).collect();
            if let Some(&relay) = relays.choose(&mut net.cx.random) {
                net.send_to_member(relay, &message);
            }
        }
    }
}

impl CallerNode {
    /// How many of the first replies fit into this room.
    fn replies_within(&self, mut room: usize) -> usize {
        let fits = |reply: &&PendingReply| {
            room.checked_sub(reply.bytes.len() + REPLY_OVERHEAD_BYTES).inspect(|left| room = *left).is_some()
        };
        self.replies.iter().take_while(fits).count()
    }
}
