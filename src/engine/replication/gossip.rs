//! Digests: the state of each member, the missing rows that it reveals, and the reports that stable time needs.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use crate::crdt::Roster;
use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::{DatagramMessage, DigestMessage};
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::id::ReplicaId;
use crate::membership::SwimState;
use crate::replication::{RepairKind, StateDigests};
use crate::sabotage::{Rule, is_broken};
use crate::signals;
use crate::store::{Row, RowGroups, StabilityReport};
use crate::time::Instant;
use crate::wire::Versions;

/// How many random members are asked at a time; in a large cluster or at rest, only one. Answers are compared as well
/// as questions. So each member is compared about four times per interval, or twice, whatever the size of the cluster.
const DIGEST_FANOUT: usize = 2;

/// How many members with a different digest are asked again at a time. While all members write,
/// all digests differ because of rows on the way. A lost row is a difference that remains.
const MAX_DIGEST_MISMATCH_RECHECKS: usize = 4;

/// How many reports of other members a digest passes on. They fit into a datagram beside the rest, with room to spare.
const MAX_STABILITY_REPORTS_PER_DIGEST: usize = 6;

/// After a change, this many digests are sent at the busy interval. By then, another member
/// has asked each member that missed the change. A member that finds a difference stays busy.
const FAST_DIGEST_ROUNDS: u32 = 2;

/// The pause between digests under steady writes of the application. Each row shows the loss of the one before it, so
/// digests only have to find a lost last one. Writes are steady once they have gone on this long, without such a pause.
const STEADY_DIGEST_INTERVAL: Duration = Duration::from_millis(600);

/// The minimum interval between digests, for each member; at most twice the configured interval results. With
/// it, the digests of nodes that share a host cost their processor the same in a cluster of any size.
const DIGEST_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(1);

/// Maximum number of digests of single tables in an answer.
const MAX_TABLE_DIGESTS: usize = 16;

/// Minimum time between two reports of the same member's wrong clock.
const MIN_CLOCK_SKEW_EVENT_INTERVAL: Duration = Duration::from_secs(3_600);

/// The state of the exchange of digests.
#[derive(Debug)]
pub(in crate::engine) struct DigestGossipState {
    /// Rows to pass on.
    pub(in crate::engine) rows_to_forward: Vec<Row>,
    /// The rows among them that came together, and may be a transaction.
    pub(in crate::engine) groups_to_forward: RowGroups,
    /// Reports to pass on to all, where this node is a hub.
    pub(in crate::engine) reports_to_forward: Vec<Row>,
    /// This node's loads and declarations that may still wait at the hubs, and when they were sent there.
    pub(in crate::engine) slow_reports_at_hubs: Vec<(Instant, Row)>,
    /// When the member list was last exchanged.
    pub(in crate::engine) member_list_exchanged_at: Instant,
    /// Whether a caller waits for stable time.
    pub(in crate::engine) has_write_barrier: bool,
    busy_until: Instant,
    /// When the first and the last row of the application's latest series of writes arrived.
    write_series: Option<(Instant, Instant)>,
    /// Whether an answer since the last round of questions showed the state of this node.
    has_equal_answer: bool,
    /// Members whose last digest differed. They are asked again soon.
    recheck: BTreeSet<ReplicaId>,
    /// The member whose report was passed on last. The next digest continues after it.
    report_cursor: ReplicaId,
    /// When each member's clock was reported as wrong.
    clock_reported_at: BTreeMap<ReplicaId, Instant>,
}

impl DigestGossipState {
    pub(in crate::engine) fn new() -> Self {
        Self {
            rows_to_forward: Vec::new(),
            groups_to_forward: RowGroups::default(),
            reports_to_forward: Vec::new(),
            slow_reports_at_hubs: Vec::new(),
            member_list_exchanged_at: Instant::ZERO,
            has_write_barrier: false,
            busy_until: Instant::ZERO,
            write_series: None,
            has_equal_answer: false,
            recheck: BTreeSet::new(),
            report_cursor: ReplicaId(0),
            clock_reported_at: BTreeMap::new(),
        }
    }

    fn note_application_write(&mut self, now: Instant) {
        let first = match self.write_series {
            Some((first, last)) if now.since(last) <= STEADY_DIGEST_INTERVAL => first,
            _ => now,
        };
        self.write_series = Some((first, now));
    }

    fn has_steady_writes(&self, now: Instant) -> bool {
        self.write_series.is_some_and(|(first, last)| {
            last.since(first) >= STEADY_DIGEST_INTERVAL && now.since(last) <= STEADY_DIGEST_INTERVAL
        })
    }
}

impl Replication {
    /// Calls [`Self::speed_up_digests`] if rows changed, unless they are steady writes of the application, or loads.
    /// The next load follows soon, so it need not be known everywhere.
    pub(in crate::engine) fn speed_up_digests_if_rows_changed(&mut self, cx: &mut Context, rows: &[Row]) {
        let now = cx.now.instant;
        if rows.iter().any(|row| row.table.is_reserved() && row.table.as_str() != signals::SIGNALS_TABLE) {
            self.speed_up_digests(cx);
        } else if rows.iter().any(|row| !row.table.is_reserved()) {
            self.gossip.note_application_write(now);
            if self.gossip.has_steady_writes(now) {
                cx.timers.set_if_earlier(EngineTimer::Digest, now + steady_digest_interval(cx));
            } else {
                self.speed_up_digests(cx);
            }
        }
    }

    /// After a change: compares digests soon, and more often for a while.
    pub(in crate::engine) fn speed_up_digests(&mut self, cx: &mut Context) {
        let (now, pause) = (cx.now.instant, digest_interval_after_change(cx));
        if let Some(rest) = cx.coalescer.join_burst_end(now) {
            // While members keep joining, nearly all digests differ.
            self.gossip.busy_until = rest + pause * FAST_DIGEST_ROUNDS;
            return cx.timers.set(EngineTimer::Digest, rest + pause);
        }
        self.gossip.busy_until = now + pause * FAST_DIGEST_ROUNDS;
        cx.timers.set_if_earlier(EngineTimer::Digest, now + pause);
    }

    pub(in crate::engine) fn send_digests(&mut self, net: &mut NetContext<'_>) {
        let now = net.cx.now.instant;
        if let Some(rest) = net.cx.coalescer.join_burst_end(now) {
            return net.cx.timers.set(EngineTimer::Digest, rest + digest_interval_after_change(net.cx));
        }
        let busy = now < self.gossip.busy_until || !self.gossip.recheck.is_empty();
        if busy {
            net.cx.timers.set(EngineTimer::Digest, now + digest_interval_after_change(net.cx));
        } else if self.gossip.has_steady_writes(now) {
            // The next row may be the last one, and be lost.
            net.cx.timers.set(EngineTimer::Digest, now + steady_digest_interval(net.cx));
        } else {
            // A slightly shorter pause is cheaper if it keeps the digests in step with the probes.
            let idle = net.cx.config.timing.digest_idle;
            let pause = net.members.swim.whole_probe_periods_in(idle - idle / 8..=idle).unwrap_or(idle);
            net.cx.timers.set_periodic(EngineTimer::Digest, now, pause);
        }
        if !net.cx.has_joined_or_founded_cluster() || net.cx.has_left_or_been_replaced() {
            return;
        }
        let mut targets = std::mem::take(&mut self.gossip.recheck);
        if !targets.is_empty() {
            self.probe_tail_loss(net);
        }
        let is_at_rest = std::mem::take(&mut self.gossip.has_equal_answer)
            && !busy
            && !self.gossip.has_steady_writes(now)
            && !net.cx.store.awaits_stable_time();
        // Nodes outside the roster are included, so that islands discover each other.
        if let Some(probed) = net.members.swim.member_probed_at(now).filter(|_| is_at_rest) {
            // That member is random too, and wakes for the ping anyway.
            targets.insert(probed);
        } else {
            let ask = if is_at_rest || net.members.is_large_cluster() { 1 } else { DIGEST_FANOUT };
            targets.extend(net.members.sample_live_peers(net.cx, ask));
        }
        for target in targets {
            self.request_digest(net, target, false);
        }
    }

    /// For waits that ask again and again. A distant member is asked less often, because its link may be thin too.
    pub(in crate::engine) fn poll_digest(&mut self, net: &mut NetContext<'_>, peer: ReplicaId, detailed: bool) {
        if !self.peers.get(peer).is_some_and(|peer| peer.clock.has_recent_query(net.cx.now.instant)) {
            self.request_digest(net, peer, detailed);
        }
    }

    pub(in crate::engine) fn request_digest(&mut self, net: &mut NetContext<'_>, peer: ReplicaId, detailed: bool) {
        let mut digest = self.build_digest(net, peer);
        digest.wants_table_digests = detailed;
        if net.cx.store.awaits_stable_time() || self.gossip.has_write_barrier {
            digest.reports = self.next_stability_reports(net.cx);
        }
        if net.members.roster.is_admitted(peer) {
            self.peers.record_digest_request(net.cx.now.instant, peer);
        }
        net.send_to_member(peer, &DatagramMessage::Digest(Box::new(digest)));
    }

    /// The state of this node, as a question without reports.
    fn build_digest(&self, net: &mut NetContext<'_>, to: ReplicaId) -> DigestMessage {
        DigestMessage {
            sent: net.cx.now.instant,
            in_reply_to: None,
            wall_ms: self.peers.time.announced_time_ms(net.cx.now),
            digest: net.cx.store.digest(),
            known_writes: net.cx.store.known(),
            roster_fingerprint: net.members.roster.fingerprint(),
            members_fingerprint: net.members.swim.member_list_fingerprint(),
            contiguous_seq_of_receiver: (!net.cx.is_leaving()).then(|| net.cx.store.contiguous_seq(to)),
            reports: Vec::new(),
            tables: Vec::new(),
            wants_table_digests: false,
            common_versions: net.transport.common_versions(net.members),
        }
    }

    /// This node's own report and a few reports of other members, in rotation.
    fn next_stability_reports(&mut self, cx: &mut Context) -> Vec<StabilityReport> {
        if !cx.has_joined_or_founded_cluster() {
            return Vec::new();
        }
        let own = cx.store.report(cx.now);
        let confirmed = cx.store.confirmed_time_report(own);
        let room = MAX_STABILITY_REPORTS_PER_DIGEST - usize::from(confirmed.is_some());
        let others = cx.store.reports_behind(self.gossip.report_cursor, room);
        self.gossip.report_cursor = others.last().map_or(cx.own_id, |report| report.replica);
        let mut passed = vec![own];
        passed.extend(confirmed);
        passed.extend(others);
        passed
    }

    pub(in crate::engine) fn own_digest_summary(&self, cx: &Context, members: &Members) -> StateDigests {
        StateDigests { digest: cx.store.digest(), roster: members.roster.fingerprint() }
    }

    /// Handles the digest of another node.
    pub(in crate::engine) fn on_digest(
        &mut self,
        net: &mut NetContext<'_>,
        from: SocketAddr,
        sender: ReplicaId,
        mut digest: DigestMessage,
    ) {
        if net.members.swim.member(sender).is_none() {
            net.cx.stats.outside_roster += 1;
            return;
        }
        let theirs = StateDigests { digest: digest.digest, roster: digest.roster_fingerprint };
        let is_answer = digest.in_reply_to.is_some();
        if !is_answer {
            self.answer_digest(net, from, sender, &digest);
        }
        if !net.members.roster.is_admitted(sender) {
            return self.on_digest_from_other_island(net, sender, digest.common_versions);
        }
        net.transport.on_common_versions_reported(net.cx, net.members, sender, digest.common_versions);
        if digest.members_fingerprint == net.members.swim.member_list_fingerprint() {
            net.members.swim.on_push_pull(net.cx.now.instant, sender, None);
        }
        // A forged report of a Down member would let tombstones be collected that the member lacks.
        digest.reports.retain(|report| !net.members.down_or_unknown_roster_peers().contains(&report.replica));
        net.cx.store.observe_reports(&digest.reports);
        let (counts, known) = (net.members.live_roster_peers().contains(&sender), digest.known_writes);
        let outdated = self.peers.check_digest_outdated(sender, digest.sent);
        self.note_time_lag(net.cx, sender, digest.wall_ms);
        let is_staying = digest.contiguous_seq_of_receiver.is_some();
        if net.cx.is_leaving() && !is_staying {
            net.members.leaving_too.insert(sender);
        }
        self.peers.record_digest(net.cx.now, sender, net.cx.own_id, counts, digest);
        net.cx.store.set_acked_writes(self.peers.most_acked_writes);
        if outdated {
            net.cx.stats.late += 1;
            return;
        }
        let own = self.own_digest_summary(net.cx, net.members);
        self.gossip.has_equal_answer |= is_answer && own == theirs;
        // A member that leaves may not hand over what it has got since.
        if own == theirs && is_staying {
            self.peers.agreed_contexts.record(&net.cx.store, sender, own.digest);
        }
        self.repair_if_digests_differ(net, sender, [own, theirs], known);
    }

    /// `known`: the number of writes that the sender knows.
    fn repair_if_digests_differ(
        &mut self,
        net: &mut NetContext<'_>,
        sender: ReplicaId,
        [own, theirs]: [StateDigests; 2],
        known: u64,
    ) {
        if let Some(peer) = self.peers.get_mut(sender) {
            peer.knows_all_admissions |= own.roster == theirs.roster;
        }
        self.audits.on_digest(net.cx.now.instant, sender, own == theirs);
        if own == theirs {
            self.uncompared_members.remove(&sender);
            self.peers.has_synced = true;
        }
        if own != theirs && net.cx.coalescer.join_burst_end(net.cx.now.instant).is_none() {
            // In a large cluster, enough other members ask it, too.
            let most = if net.members.is_large_cluster() { 1 } else { MAX_DIGEST_MISMATCH_RECHECKS };
            if self.gossip.recheck.len() < most {
                self.gossip.recheck.insert(sender);
            }
            net.cx
                .timers
                .set_if_earlier(EngineTimer::Digest, net.cx.now.instant + digest_interval_after_change(net.cx));
        }
        let knows_more = net.cx.store.known().wrapping_sub(known).cast_signed() > 0;
        let due = self.scheduler.compare_digests(net.cx.now.instant, sender, [own, theirs], knows_more);
        let due = due.or(is_broken(Rule::RestlessRepair).then_some(RepairKind::Rows));
        if let Some(due) = due {
            if self.scheduler.is_mismatch_changing(sender) {
                // Under steady writes, contexts are never equal, so no digest shows that only rows differ.
                self.compare_rows_with_members(net);
            }
            self.pull_from(net, sender, due);
        } else if own != theirs {
            self.request_resend(net, sender);
        }
    }

    /// The sender belongs to another island: starts a session, which also merges the
    /// rosters. Does nothing if the sender is leaving, if a live process has taken the name
    /// of either node, or if the members of both sides have no protocol version in common.
    fn on_digest_from_other_island(&mut self, net: &mut NetContext<'_>, sender: ReplicaId, spoken: Versions) {
        if net.transport.version_refusal_for(net.members, spoken).is_some() {
            return net.transport.report_incompatible_island(net.cx, net.members, sender, spoken);
        }
        // A node that lost its name to a replica that is gone takes the name
        // back. It may be about to leave, with rows that no other node has.
        let lives = |run| net.members.swim.member(run).is_some_and(|(_, liveness)| liveness != SwimState::Down);
        let replaced =
            [sender, net.cx.own_id].into_iter().any(|run| net.members.roster.superseded_by(run).is_some_and(lives));
        if !replaced
            && !net.members.leavers.contains_key(&sender)
            && self.scheduler.try_start_non_roster_session(net.cx.now.instant, sender)
        {
            self.pull_from(net, sender, RepairKind::Rosters);
        }
    }

    fn answer_digest(
        &mut self,
        net: &mut NetContext<'_>,
        from: SocketAddr,
        sender: ReplicaId,
        question: &DigestMessage,
    ) {
        let mut answer = self.build_digest(net, sender);
        answer.in_reply_to = Some((sender, question.sent));
        // A node that does not wait for stable time sends no reports, and needs none.
        if !question.reports.is_empty() {
            answer.reports = self.next_stability_reports(net.cx);
        }
        if question.wants_table_digests && net.members.roster.is_admitted(sender) {
            answer.reports.clear();
            answer.tables = net.cx.store.table_digests();
            answer.tables.truncate(MAX_TABLE_DIGESTS);
        }
        net.send_to_address(net.members.reply_address(from, sender), &DatagramMessage::Digest(Box::new(answer)));
    }

    /// Takes the time of the cluster from the roster of a contact node, which sends it before the first row. If the
    /// roster has no admission of this node yet, the request for it is about to be sent.
    pub(in crate::engine) fn adopt_contact_node_time(&mut self, cx: &Context, roster: &Roster) {
        if cx.has_joined_or_founded_cluster() || is_broken(Rule::UncalibratedClock) {
            return;
        }
        match roster.get(cx.own_id) {
            Some(admission) => self.peers.time.init_from_admission(cx.now, admission.name_right.admitted),
            None => self.peers.time.record_admission_request_time(cx.now.instant),
        }
        cx.store.set_clock_offset_ms(cx.now, self.peers.time.offset_ms());
    }

    pub(in crate::engine) fn report_clock_ahead(&mut self, cx: &mut Context, replica: ReplicaId, ahead: Duration) {
        cx.stats.ahead += 1;
        let now = cx.now.instant;
        self.gossip.clock_reported_at.retain(|_, told| now.since(*told) < MIN_CLOCK_SKEW_EVENT_INTERVAL);
        if let Entry::Vacant(unreported) = self.gossip.clock_reported_at.entry(replica) {
            unreported.insert(now);
            cx.emit_event(Event::ClockAhead { replica, ahead });
        }
    }
}

/// The pause between digests shortly after a change.
fn digest_interval_after_change(cx: &Context) -> Duration {
    let busy = cx.config.timing.digest_busy;
    cx.coalescer.scale_delay_by_cluster_size(busy, DIGEST_INTERVAL_PER_MEMBER).min(busy * 2)
}

fn steady_digest_interval(cx: &Context) -> Duration {
    STEADY_DIGEST_INTERVAL.min(cx.config.timing.digest_idle).max(digest_interval_after_change(cx))
}
