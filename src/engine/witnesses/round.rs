//! The side of the asker: one question for several terms, and the answers to it.

use std::collections::BTreeMap;

use rand::seq::IndexedRandom;

use super::knowledge::{absent_writes, first_pause, is_superseded};
use super::requests::Requests;
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{ClusterState, Voters};
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::protocol::witness::{AbsentWrites, QueryId, WitnessAnswer, WitnessQuery};
use crate::engine::replication::Replication;
use crate::engine::replication::peers::PeerSyncStates;
use crate::engine::{Quorum, Verdict, WitnessGoal};
use crate::id::ReplicaId;
use crate::replication::RepairKind;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// The pause between two queries doubles this often.
pub(super) const MAX_PAUSE_DOUBLINGS: u32 = 5;
/// After this many queries, each also goes over another member: the direct link may be broken.
pub(super) const ASKS_BEFORE_RELAY: u32 = 3;
/// After this many queries, a takeover no longer waits for witnesses that hold less.
const ASKS_BEFORE_GRANT_WITHOUT_COPY: u32 = 5;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Purpose {
    Fetch,
    Terms(WitnessGoal, Quorum),
}

#[derive(Debug)]
pub(super) struct Round {
    pub(super) number: u64,
    pub(super) purpose: Purpose,
    pub(super) ask_at: Instant,
    /// The witnesses must hold this many writes of this node.
    pub(super) writes: u64,
    pub(super) requests: Requests,
    answers: BTreeMap<ReplicaId, ReceivedAnswer>,
    /// The witnesses from which a pull was due while no session could start.
    postponed_pulls: Vec<ReplicaId>,
    asks: u32,
    first_asked_at: Instant,
}

#[derive(Debug)]
struct ReceivedAnswer {
    /// The number of the witness's own writes.
    writes: u64,
    absent: Option<AbsentWrites>,
    /// When the witness first answered with its present view.
    received_at: Instant,
}

impl Round {
    pub(super) fn new(cx: &Context, number: u64, purpose: Purpose) -> Self {
        Self {
            number,
            purpose,
            ask_at: cx.now.instant,
            writes: 0,
            requests: Requests::default(),
            answers: BTreeMap::new(),
            postponed_pulls: Vec::new(),
            asks: 0,
            first_asked_at: cx.now.instant,
        }
    }

    pub(super) fn is_copy(&self) -> bool {
        matches!(self.purpose, Purpose::Terms(WitnessGoal::Copy(_), _))
    }

    pub(super) fn is_takeover(&self) -> bool {
        matches!(self.purpose, Purpose::Terms(WitnessGoal::Takeover, _))
    }

    pub(super) fn awaits_listed_disks(&self, voters: &Voters) -> bool {
        match self.purpose {
            Purpose::Fetch => false,
            Purpose::Terms(WitnessGoal::Takeover, Quorum::Majority | Quorum::MajorityAndOne) => {
                voters.disks().is_majority_waiting()
            }
            Purpose::Terms(..) => voters.disks().is_waiting(),
        }
    }

    pub(super) fn was_asked(&self) -> bool {
        self.asks > 0
    }

    pub(super) fn is_on_first_way(&self, now: Instant) -> bool {
        self.asks == 1 && now < self.ask_at
    }

    pub(super) fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    pub(super) fn restart(&mut self, cx: &Context, number: u64) {
        self.number = number;
        self.writes = cx.store.contiguous_seq(cx.own_id);
        self.answers.clear();
        self.asks = 0;
        self.ask_at = cx.now.instant;
    }

    /// The promise came with the first answer, so the writes after that are not awaited.
    pub(super) fn record(&mut self, now: Instant, answer: &WitnessAnswer) {
        let mut received = ReceivedAnswer { writes: answer.writes, absent: answer.absent, received_at: now };
        if let Some(earlier) = self.answers.get(&answer.id.witness) {
            received.writes = received.writes.min(earlier.writes);
            if earlier.absent.map(|absent| absent.view) == answer.absent.map(|absent| absent.view) {
                received.received_at = earlier.received_at;
            }
        }
        self.answers.insert(answer.id.witness, received);
    }

    pub(super) fn verdict(&self, cx: &Context, cluster: ClusterState<'_>, peers: &PeerSyncStates) -> Option<Verdict> {
        let sets = cluster.voters.member_sets();
        let Purpose::Terms(goal, quorum) = self.purpose else {
            return self.has_fetched(cx, cluster, peers).then_some(Verdict::Granted(sets.view));
        };
        let members = sets.of(quorum);
        let is_granted = match goal {
            WitnessGoal::Copy(asked) if asked != members => return Some(Verdict::MembersChanged(members)),
            WitnessGoal::Copy(_) => self.has_quorum(cluster, quorum, |_| true) || is_broken(Rule::AnswerBeforeCopy),
            WitnessGoal::Takeover if !self.has_fetched(cx, cluster, peers) => false,
            WitnessGoal::Takeover if self.has_copied_absent_writes(cx, cluster, quorum) => true,
            WitnessGoal::Takeover => {
                let goes_on = self.asks >= ASKS_BEFORE_GRANT_WITHOUT_COPY && self.has_quorum(cluster, quorum, |_| true);
                return goes_on.then_some(Verdict::GrantedWithoutCopy(members));
            }
        };
        is_granted.then_some(Verdict::Granted(members))
    }

    /// A read shows the last version of the previous host without a save, so a quorum must hold that version too.
    fn has_copied_absent_writes(&self, cx: &Context, cluster: ClusterState<'_>, quorum: Quorum) -> bool {
        let ours = absent_writes(cx, cluster);
        self.has_quorum(cluster, quorum, |answer| answer.absent == Some(ours) || is_broken(Rule::TakeoverWithoutCopy))
    }

    fn has_quorum(&self, cluster: ClusterState<'_>, quorum: Quorum, counts: impl Fn(&ReceivedAnswer) -> bool) -> bool {
        let needed = needed_answers(cluster, quorum);
        self.answers.iter().filter(|(member, answer)| may_confirm(cluster, quorum, **member) && counts(answer)).count()
            >= needed
    }

    fn has_fetched(&self, cx: &Context, cluster: ClusterState<'_>, peers: &PeerSyncStates) -> bool {
        if !other_witnesses(cx, cluster).all(|witness| self.answers.contains_key(&witness)) {
            return false;
        }
        let ours = absent_writes(cx, cluster);
        other_witnesses(cx, cluster).all(|witness| self.holds_writes_of(cx, cluster, peers, witness, ours))
    }

    /// Whether this node holds all that a witness held when it answered. A hash cannot tell less from more, so it takes
    /// a pull to go on beside a witness that holds less.
    fn holds_writes_of(
        &self,
        cx: &Context,
        cluster: ClusterState<'_>,
        peers: &PeerSyncStates,
        witness: ReplicaId,
        ours: AbsentWrites,
    ) -> bool {
        let Some(answer) = self.answers.get(&witness) else { return false };
        let last_pull = peers.get(witness).and_then(|peer| peer.last_pull.as_ref());
        let has_pulled = last_pull.is_some_and(|pull| {
            let is_after_answer = pull.requested_at > answer.received_at || is_broken(Rule::EarlierPullCounts);
            is_after_answer && pull.left_out.iter().all(|author| cluster.view.contains(*author))
        });
        let holds_absent_writes =
            answer.absent.is_some_and(|theirs| theirs.view == ours.view && (theirs.hash == ours.hash || has_pulled));
        (holds_absent_writes && cx.store.contiguous_seq(witness) >= answer.writes)
            || is_broken(Rule::TakeoverWithoutFetch)
    }

    /// Asks the witnesses whose answer is missing, and pulls from those that hold more.
    pub(super) fn ask(
        &mut self,
        net: &mut NetContext<'_>,
        cluster: ClusterState<'_>,
        replication: &mut Replication,
        quickest: Option<ReplicaId>,
    ) {
        if !is_broken(Rule::ReplacedHostGuardsReply) {
            self.reply_to_superseded(net.cx, cluster);
        }
        let mut witnesses: Vec<_> = other_witnesses(net.cx, cluster).collect();
        if let Purpose::Terms(WitnessGoal::Copy(_), quorum) = self.purpose {
            witnesses.retain(|witness| may_confirm(cluster, quorum, *witness));
        }
        let absent = (!self.is_copy()).then(|| absent_writes(net.cx, cluster));
        let needs_one = matches!(self.purpose, Purpose::Terms(_, Quorum::OneUnlessAlone | Quorum::One));
        let only = quickest.filter(|it| self.is_copy() && needs_one && !self.was_asked() && witnesses.contains(it));
        if !self.was_asked() {
            self.first_asked_at = net.cx.now.instant;
        }
        self.requests.unguard_replies();
        if self.may_guard_replies(cluster) {
            witnesses.retain(|witness| !self.ask_with_replies(net, *witness));
        }
        self.postponed_pulls.clear();
        let waited = net.cx.now.instant.since(self.first_asked_at);
        for &witness in &witnesses {
            let round_trip = replication.peers.get(witness).and_then(|peer| peer.clock.round_trip());
            let may_be_on_its_way = self.was_asked() && !self.is_copy() && Some(waited) < round_trip;
            if let Some(answer) = self.answers.get(&witness) {
                let Some(ours) = absent else { continue };
                let holds_writes = self.holds_writes_of(net.cx, cluster, &replication.peers, witness, ours);
                if holds_writes && (answer.absent == absent || !self.is_takeover()) {
                    continue;
                }
                if !holds_writes && answer.absent.is_some_and(|theirs| theirs.view == ours.view) {
                    if !replication.scheduler.can_pull_from(witness) {
                        self.postponed_pulls.push(witness);
                    }
                    replication.pull_from(net, witness, RepairKind::Rows);
                }
            } else if may_be_on_its_way || only.is_some_and(|only| only != witness) {
                continue;
            }
            let query = DatagramMessage::WitnessQuery(self.query(net.cx, witness, absent));
            net.send_to_member(witness, &query);
            if self.asks >= ASKS_BEFORE_RELAY
                && let Some(&relay) = witnesses.choose(&mut net.cx.random)
                && relay != witness
            {
                net.send_to_member(relay, &query);
            }
        }
        self.ask_at = net.cx.now.instant + first_pause(net.cx).saturating_mul(1 << self.asks.min(MAX_PAUSE_DOUBLINGS));
        self.asks = self.asks.saturating_add(1);
    }

    fn query(&self, cx: &Context, witness: ReplicaId, absent: Option<AbsentWrites>) -> Box<WitnessQuery> {
        let id = QueryId { asker: cx.own_id, witness, number: self.number };
        Box::new(WitnessQuery { id, writes: self.writes, terms: self.requests.terms().to_vec(), absent })
    }

    /// Whether the first query is due, and any one answer to it would grant the copy.
    fn may_guard_replies(&self, cluster: ClusterState<'_>) -> bool {
        let Purpose::Terms(WitnessGoal::Copy(members), quorum) = self.purpose else { return false };
        !self.was_asked()
            && needed_answers(cluster, quorum) == 1
            && members == cluster.voters.member_sets().of(quorum)
            && !self.awaits_listed_disks(cluster.voters)
    }

    /// Returns whether this witness has made calls whose replies it can guard, and was asked.
    fn ask_with_replies(&mut self, net: &mut NetContext<'_>, witness: ReplicaId) -> bool {
        let replies = self.requests.guard_replies_to(witness);
        if replies.is_empty() {
            return false;
        }
        let query = DatagramMessage::GuardedReplies(self.query(net.cx, witness, None), replies);
        net.send_to_member(witness, &query);
        true
    }

    /// A session that was under way may be too early to count. The next one does not wait for the next query.
    pub(super) fn begin_postponed_pulls(
        &mut self,
        net: &mut NetContext<'_>,
        cluster: ClusterState<'_>,
        replication: &mut Replication,
    ) {
        for witness in std::mem::take(&mut self.postponed_pulls) {
            if !replication.scheduler.can_pull_from(witness) {
                self.postponed_pulls.push(witness);
            } else if !self.holds_writes_of(
                net.cx,
                cluster,
                &replication.peers,
                witness,
                absent_writes(net.cx, cluster),
            ) {
                replication.pull_from(net, witness, RepairKind::Rows);
            }
        }
    }

    /// This node is a witness of its own terms.
    pub(super) fn reply_to_superseded(&mut self, cx: &mut Context, cluster: ClusterState<'_>) {
        self.requests.supersede(cx, |_, term| is_superseded(cluster, term));
    }
}

/// A takeover asks all witnesses, but only voters make a majority.
pub(super) fn may_confirm(cluster: ClusterState<'_>, quorum: Quorum, member: ReplicaId) -> bool {
    cluster.view.contains(member)
        && (cluster.voters.is_voter(member) || matches!(quorum, Quorum::OneUnlessAlone | Quorum::One))
}

pub(super) fn needed_answers(cluster: ClusterState<'_>, quorum: Quorum) -> usize {
    let other_voters = cluster.voters.electorate().quorum() - 1;
    match quorum {
        Quorum::OneUnlessAlone => usize::from(cluster.view.member_set().len() > 1),
        Quorum::One => 1,
        Quorum::Majority => other_voters,
        Quorum::MajorityAndOne => other_voters.max(1),
    }
}

pub(super) fn other_witnesses(cx: &Context, cluster: ClusterState<'_>) -> impl Iterator<Item = ReplicaId> {
    let own = cx.own_id;
    cluster.view.members().filter(move |member| *member != own)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::engine::net_context::net;
    use crate::engine::placement::cluster_state;
    use crate::engine::replication::peers::CompletePull;
    use crate::engine::tests::{EngineParts, NOW, OWN, PEER, engine_parts, engine_with_gary_in_view};
    use crate::engine::{Engine, Output};
    use crate::id::MemberSetId;

    #[test]
    fn a_pull_counts_only_if_it_follows_the_answer_for_this_view_and_leaves_out_no_absent_author() {
        let EngineParts { cx, system, view, voters, mut replication, .. } = engine_parts();
        let cluster = ClusterState { system: &system, view: &view, voters: &voters };
        let at = |seconds| NOW.instant + Duration::from_secs(seconds);
        let ours = absent_writes(&cx, cluster);
        let answer = |view: MemberSetId| WitnessAnswer {
            id: QueryId { asker: OWN, witness: PEER, number: 1 },
            superseded: Vec::new(),
            writes: 0,
            absent: Some(AbsentWrites { view, hash: !ours.hash }),
        };
        let mut round = Round::new(&cx, 1, Purpose::Fetch);
        round.record(at(1), &answer(ours.view.with(PEER)));
        round.record(at(3), &answer(ours.view));
        round.record(at(5), &answer(ours.view));
        replication.peers.record_digest_request(at(0), PEER);
        for (requested, left_out, counts) in [(2, vec![], false), (4, vec![ReplicaId(77)], false), (4, vec![], true)] {
            replication.peers.record_pull(PEER, CompletePull { requested_at: at(requested), left_out });
            assert_eq!(round.holds_writes_of(&cx, cluster, &replication.peers, PEER, ours), counts, "{requested}");
        }
    }

    #[test]
    fn a_fetch_pulls_as_soon_as_an_earlier_pull_has_ended() {
        let mut larry = engine_with_gary_in_view();
        let ours = absent_writes(&larry.cx, cluster_state!(larry));
        let mut round = Round::new(&larry.cx, 1, Purpose::Fetch);
        larry.replication.pull_from(net!(larry), PEER, RepairKind::Rows);
        let id = QueryId { asker: OWN, witness: PEER, number: 1 };
        let absent = Some(AbsentWrites { view: ours.view, hash: !ours.hash });
        round.record(NOW.instant, &WitnessAnswer { id, superseded: Vec::new(), writes: 0, absent });
        round.ask(net!(larry), cluster_state!(larry), &mut larry.replication, None);
        let mut count_new_pulls = |larry: &mut Engine| {
            larry.cx.take_outputs();
            round.begin_postponed_pulls(net!(larry), cluster_state!(larry), &mut larry.replication);
            larry.cx.take_outputs().iter().filter(|output| matches!(output, Output::Connect { .. })).count()
        };
        assert_eq!(count_new_pulls(&mut larry), 0);
        larry.replication.scheduler.on_session_ended(PEER);
        assert_eq!(count_new_pulls(&mut larry), 1);
    }
}
