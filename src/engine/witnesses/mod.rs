//! Witnesses: members that confirm the writes of a role's instance, and refuse those of an instance that was replaced.
//!
//! ```text
//!   host, token 1          witness               successor, token 2
//!     row, query ─────────▶ holds the row
//!     granted    ◀───────── answer
//!                           holds token 2 ◀───── token row, query
//!                           what it holds ─────▶ fetches what it lacks; granted
//!     row, query ─────────▶ holds the row
//!     superseded ◀───────── answer
//! ```
//!
//! A witness confirms a copy when it holds the asker's writes, and answers a takeover when it holds the row of the
//! token. That row is the promise to refuse lower tokens, and it is made before the witness says what it holds. No
//! other state is needed.
//!
//! - A **copy** needs a [`Quorum`] of answers.
//! - A **takeover** needs the answers of all witnesses of the view. This node must then hold their own writes, and
//!   what they hold of authors outside the view: the hashes are equal, or a pull from after the answer is complete.
//!   The verdict says whether a quorum of them has equal hashes.
//! - A **fetch** is a takeover without a term and without a quorum. It serves the start of any role after a crash.
//! - A **confirmation** is a copy of certain writes only, for the replies of servers: see `confirmations.rs`.
//!
//! If one answer is enough, the first query to a caller's node carries its replies: see `requests.rs`.
//!
//! A process that has just started may have lost the promises and copies of its predecessor. So it confirms no copy
//! before it has completed a takeover or a fetch with all members of its view. The same holds after a pause.
//!
//! After a stop of all, nothing is granted before the listed disks are back. A witness reports to a joining node only
//! when its own disk lists that joining node, so no later start overlooks the saves that the joining node hosts or
//! confirms. When islands have met, a takeover waits until the rows that one of them had removed are gone from the
//! other one too.

mod answering;
mod confirmations;
mod handover;
mod knowledge;
mod own_disk;
mod requests;
mod round;

use std::collections::BTreeSet;
use std::net::SocketAddr;

use self::answering::{HeldQueries, Readiness};
use self::confirmations::OpenConfirmation;
use self::handover::{ConfirmedWrites, is_handover};
use self::own_disk::{AwaitedAddresses, ListingWait, PastContextWait};
use self::round::{Purpose, Round};
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{ClusterState, SystemTables, View, Voters};
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::protocol::witness::{GuardedReply, SeqRange, WitnessAnswer, WitnessQuery};
use crate::engine::replication::Replication;
use crate::engine::replication::peers::PeerSyncStates;
use crate::engine::timers::EngineTimer;
use crate::engine::{AppMessage, ConfirmationRequest, PendingReply, Quorum, RequestId, Term, WitnessGoal};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// The questions of this node, and those to it.
#[derive(Debug, Default)]
pub(in crate::engine) struct Witnesses {
    /// Oldest first.
    rounds: Vec<Round>,
    confirmations: Vec<OpenConfirmation>,
    last_number: u64,
    /// The witness that confirmed a copy last. It is asked first.
    quickest: Option<ReplicaId>,
    confirmed_replies: Vec<AppMessage>,
    held: HeldQueries,
    confirmed: ConfirmedWrites,
    /// The view of the last takeover or fetch that this process has completed.
    fetched_view: BTreeSet<ReplicaId>,
    /// Whether that had covered the view when a copy was asked for.
    has_caught_up: bool,
    awaited_addresses: AwaitedAddresses,
    listing: ListingWait,
    past_context: PastContextWait,
}

/// What the roles of this node need from a poll.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) struct RoleNeeds {
    /// Whether a start waits for the writes of a host outside the view, or a mailbox for those of a pause.
    pub(in crate::engine) awaits_absent_writes: bool,
    /// Whether any role is a shard of an entity type.
    pub(in crate::engine) has_shards: bool,
}

/// The result of a poll.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::engine) struct WitnessProgress {
    /// Whether this node now holds all that the members of the view hold of the others.
    pub(in crate::engine) has_fetched: bool,
    /// Whether the other parts have new work.
    pub(in crate::engine) has_new_work: bool,
}

impl Witnesses {
    pub(in crate::engine) fn add_request(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        term: Term,
        (goal, quorum): (WitnessGoal, Quorum),
        replies: Vec<PendingReply>,
    ) {
        let purpose = Purpose::Terms(goal, quorum);
        let mut unasked = self.rounds.iter_mut().rev().take_while(|round| !round.was_asked());
        let round = match unasked.find(|round| round.purpose == purpose && round.requests.has_room_for(&term)) {
            Some(round) => round,
            None => self.begin_round(cx, purpose),
        };
        round.writes = cx.store.contiguous_seq(cx.own_id);
        round.requests.add(request, term, replies);
        // A request for a copy takes no turn of the engine.
        if round.is_copy() && !self.is_copy_under_way(cx.now.instant) {
            cx.timers.set(EngineTimer::Witnesses, cx.now.instant);
        }
    }

    pub(in crate::engine) fn add_confirmation(&mut self, cx: &Context, id: RequestId, request: ConfirmationRequest) {
        self.last_number += 1;
        self.confirmations.push(OpenConfirmation::new(cx, self.last_number, id, request));
    }

    fn is_copy_under_way(&self, now: Instant) -> bool {
        self.rounds.iter().any(|round| round.is_copy() && round.is_on_first_way(now))
    }

    /// The replies that may be sent now.
    pub(in crate::engine) fn take_confirmed_replies(&mut self) -> Vec<AppMessage> {
        std::mem::take(&mut self.confirmed_replies)
    }

    /// Drops a request whose caller no longer waits.
    pub(in crate::engine) fn cancel_request(&mut self, request: RequestId) {
        for round in &mut self.rounds {
            round.requests.cancel(request);
        }
        self.confirmations.retain(|confirmation| !confirmation.is_request(request));
    }

    /// Lets takeovers wait for the members at these addresses, if the cluster is new: their disks may be newer.
    pub(in crate::engine) fn await_addresses(&mut self, cx: &Context, addresses: Vec<SocketAddr>) {
        self.awaited_addresses = AwaitedAddresses::new(cx, addresses);
    }

    /// For a leave. Returns whether staying members hold what this node has confirmed, as far as there are any.
    pub(in crate::engine) fn hand_over(&mut self, net: &mut NetContext<'_>, cluster: ClusterState<'_>) -> bool {
        self.confirmed.hand_over(net, cluster)
    }

    /// The authors of the confirmed writes that no other witness has taken.
    pub(in crate::engine) fn authors_not_handed_over(&self) -> impl Iterator<Item = ReplicaId> {
        self.confirmed.authors()
    }

    /// This node has merged its disk.
    pub(in crate::engine) fn on_restored(&mut self, cx: &Context) {
        self.past_context = PastContextWait::new(cx);
    }

    /// A takeover may have passed this node by, so it catches up again.
    pub(in crate::engine) fn on_process_paused(&mut self) {
        self.has_caught_up = false;
        self.fetched_view.clear();
    }

    /// Lets only answers from now on complete a takeover or a fetch.
    pub(in crate::engine) fn fetch_anew(&mut self, cx: &Context) {
        for round in self.rounds.iter_mut().filter(|round| !round.is_copy()) {
            self.last_number += 1;
            round.restart(cx, self.last_number);
        }
    }

    /// The writes of this node have new numbers, so all rounds begin anew.
    pub(in crate::engine) fn on_replica_id_changed(&mut self, cx: &Context) {
        self.held = HeldQueries::default();
        for confirmation in &mut self.confirmations {
            confirmation.follow_replica_id(cx);
        }
        for round in &mut self.rounds {
            self.last_number += 1;
            round.restart(cx, self.last_number);
        }
    }

    pub(in crate::engine) fn on_query(
        &mut self,
        net: &mut NetContext<'_>,
        replication: &mut Replication,
        sender: ReplicaId,
        query: Box<WitnessQuery>,
    ) {
        if query.id.witness == net.cx.own_id {
            self.held.add(net, replication, sender, *query, None, Vec::new());
        } else if query.id.asker == sender {
            net.send_to_member(query.id.witness, &DatagramMessage::WitnessQuery(query));
        }
    }

    pub(in crate::engine) fn on_guarded_replies(
        &mut self,
        net: &mut NetContext<'_>,
        replication: &mut Replication,
        sender: ReplicaId,
        query: WitnessQuery,
        replies: Vec<GuardedReply>,
    ) {
        if query.id.witness == net.cx.own_id && query.id.asker == sender {
            self.held.add(net, replication, sender, query, None, replies);
        }
    }

    /// Only the asker itself can send replies.
    pub(in crate::engine) fn on_writes_query(
        &mut self,
        net: &mut NetContext<'_>,
        replication: &mut Replication,
        sender: ReplicaId,
        query: Box<WitnessQuery>,
        ranges: Vec<SeqRange>,
        replies: Vec<GuardedReply>,
    ) {
        let is_from_asker = query.id.asker == sender;
        if query.id.witness == net.cx.own_id && (is_from_asker || replies.is_empty()) {
            self.held.add(net, replication, sender, *query, Some(ranges), replies);
        } else if is_from_asker {
            net.send_to_member(query.id.witness, &DatagramMessage::WritesQuery(query, ranges, Vec::new()));
        }
    }

    pub(in crate::engine) fn on_answer(
        &mut self,
        net: &mut NetContext<'_>,
        sender: ReplicaId,
        answer: Box<WitnessAnswer>,
    ) {
        let id = answer.id;
        if is_handover(id) {
            return self.confirmed.on_answer(id);
        }
        if id.asker != net.cx.own_id {
            if id.witness == sender {
                net.send_to_member(id.asker, &DatagramMessage::WitnessAnswer(answer));
            }
            return;
        }
        if let Some(confirmation) = self.confirmations.iter_mut().find(|it| it.number == id.number) {
            if answer.superseded.is_empty() {
                self.quickest = Some(id.witness);
            }
            return confirmation.record(&answer);
        }
        let Some(round) = self.rounds.iter_mut().find(|round| round.number == id.number) else { return };
        if round.is_copy() && !round.has_answers() {
            self.quickest = Some(id.witness);
        }
        round.requests.supersede(net.cx, |position, _| answer.superseded.contains(&position));
        round.requests.drop_replies_released_by(id.witness);
        round.record(net.cx.now.instant, &answer);
    }

    /// Answers, asks and decides what is due.
    pub(in crate::engine) fn poll(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        view: &View,
        voters: &mut Voters,
        replication: &mut Replication,
        needs: RoleNeeds,
    ) -> WitnessProgress {
        let is_fetch_awaited = needs.awaits_absent_writes || (net.cx.is_ready() && voters.disks().needs_fetch());
        let is_catch_up_due = !voters.disks().is_waiting() && self.is_catch_up_due(net, view, needs.has_shards);
        let has_sent_rows = self.poll_confirmations(net, system, view, voters, replication);
        if self.rounds.is_empty() && self.held.is_empty() && !is_fetch_awaited && !is_catch_up_due {
            return WitnessProgress { has_fetched: false, has_new_work: has_sent_rows };
        }
        system.refresh(net.cx);
        let awaits_list = voters.disks().is_waiting();
        let needs_fetch = is_fetch_awaited || is_catch_up_due;
        self.rounds
            .retain(|round| if round.purpose == Purpose::Fetch { needs_fetch } else { !round.requests.is_empty() });
        if needs_fetch && !self.rounds.iter().any(|round| round.purpose == Purpose::Fetch) {
            self.begin_round(net.cx, Purpose::Fetch);
        }
        self.restart_rounds_without_listing(net.cx, voters);
        self.note_held_takeovers(voters);
        let cluster = ClusterState { system, view, voters };
        let has_takeover = self.rounds.iter().any(Round::is_takeover) || self.held.has_query_for_takeover();
        let awaits_comparison = has_takeover
            && !is_broken(Rule::TakeoverBeforeIslandsCompared)
            && replication.compare_rows_with_members(net);
        let awaits_context = has_takeover && self.past_context.poll(net.cx);
        let awaits_disks = self.awaited_addresses.poll(net, view) || awaits_list || awaits_comparison || awaits_context;
        let has_fetched = self.decide_rounds(net.cx, cluster, &replication.peers, awaits_disks);
        let lacks_listing = self.held.has_query_for_report() && self.listing.poll(net.cx);
        self.has_caught_up = self.has_caught_up || (self.held.has_query_for_copy() && self.has_fetched_view(view));
        let readiness = Readiness { has_caught_up: self.has_caught_up, awaits_disks, lacks_listing };
        self.held.answer(net, cluster, replication, readiness, &mut self.confirmed);
        let has_sent_rows = self.ask_due_rounds(net, system, view, voters, replication) || has_sent_rows;
        WitnessProgress { has_fetched, has_new_work: has_sent_rows || (has_fetched && is_fetch_awaited) }
    }

    /// Returns whether rows were sent.
    fn poll_confirmations(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        view: &View,
        voters: &Voters,
        replication: &mut Replication,
    ) -> bool {
        if self.confirmations.is_empty() {
            return false;
        }
        system.refresh(net.cx);
        let (now, mut has_sent_rows) = (net.cx.now.instant, false);
        self.confirmations.retain_mut(|confirmation| {
            if confirmation.decide(net, ClusterState { system, view, voters }, &mut self.confirmed_replies) {
                return false;
            }
            if confirmation.ask_at <= now {
                replication.pushing.end_batch(now);
                has_sent_rows |= replication.drain_outbox(net, system, view);
                confirmation.ask(net, ClusterState { system, view, voters }, replication, self.quickest);
            }
            net.cx.timers.set_if_earlier(EngineTimer::Witnesses, confirmation.ask_at);
            true
        });
        has_sent_rows
    }

    /// In a small cluster with entities, a new process does not wait for the first query: that may come with a
    /// failover, when this node is far behind and the only witness.
    fn is_catch_up_due(&self, net: &NetContext<'_>, view: &View, has_shards: bool) -> bool {
        if self.has_caught_up {
            return false;
        }
        let may_be_asked = view.member_set().len() > 1 && !net.members.is_large_cluster() && has_shards;
        (may_be_asked || self.held.has_query_for_copy()) && !self.has_fetched_view(view)
    }

    fn has_fetched_view(&self, view: &View) -> bool {
        !self.fetched_view.is_empty() && view.member_set().is_subset(&self.fetched_view)
    }

    fn begin_round(&mut self, cx: &Context, purpose: Purpose) -> &mut Round {
        self.last_number += 1;
        let position = self.rounds.len();
        self.rounds.push(Round::new(cx, self.last_number, purpose));
        &mut self.rounds[position]
    }

    /// The witnesses of a takeover or a fetch must hold the row of this node in the list of disks.
    fn restart_rounds_without_listing(&mut self, cx: &Context, voters: &Voters) {
        for round in &mut self.rounds {
            if !round.is_copy() && round.writes < voters.disks().writes_until_listed() {
                self.last_number += 1;
                round.restart(cx, self.last_number);
            }
        }
    }

    /// Tells the `Voters` what the wait for the listed disks holds up.
    fn note_held_takeovers(&self, voters: &mut Voters) {
        let is_held = self.rounds.iter().any(|round| round.is_takeover() && round.awaits_listed_disks(voters));
        if is_held || (voters.disks().is_waiting() && self.held.has_query_for_takeover()) {
            voters.disks_mut().on_takeover_held();
        }
    }

    /// Ends the rounds that have a verdict. Returns whether one was a takeover or a fetch.
    fn decide_rounds(
        &mut self,
        cx: &mut Context,
        cluster: ClusterState<'_>,
        peers: &PeerSyncStates,
        awaits_disks: bool,
    ) -> bool {
        let mut has_fetched = false;
        let awaits_list = cluster.voters.disks().is_waiting();
        self.rounds.retain_mut(|round| {
            if (awaits_disks && round.is_takeover()) || round.awaits_listed_disks(cluster.voters) {
                return true;
            }
            let Some(verdict) = round.verdict(cx, cluster, peers) else { return true };
            has_fetched |= !round.is_copy();
            round.reply_to_superseded(cx, cluster);
            round.requests.finish(cx, verdict, &mut self.confirmed_replies);
            false
        });
        if has_fetched && !awaits_list {
            self.fetched_view.clone_from(cluster.view.member_set());
        }
        has_fetched
    }

    /// New copies wait while an earlier one is on its first way, so that one query serves all saves of a round trip.
    /// So do takeovers, of which a failover brings one for each shard. Returns whether rows were sent.
    fn ask_due_rounds(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        view: &View,
        voters: &Voters,
        replication: &mut Replication,
    ) -> bool {
        let now = net.cx.now.instant;
        let is_copy_under_way = self.is_copy_under_way(now);
        let is_takeover_under_way = self.rounds.iter().any(|round| round.is_takeover() && round.is_on_first_way(now));
        let mut has_sent_rows = false;
        for round in &mut self.rounds {
            let waits = (round.is_copy() && is_copy_under_way) || (round.is_takeover() && is_takeover_under_way);
            if waits && !round.was_asked() {
                continue;
            }
            if round.ask_at <= now {
                // The witnesses wait for these rows.
                replication.pushing.end_batch(now);
                has_sent_rows |= replication.drain_outbox(net, system, view);
                round.ask(net, ClusterState { system, view, voters }, replication, self.quickest);
            }
            round.begin_postponed_pulls(net, ClusterState { system, view, voters }, replication);
            net.cx.timers.set_if_earlier(EngineTimer::Witnesses, round.ask_at);
        }
        has_sent_rows
    }
}
