//! Repair sessions over streams: this node as requester and as responder.

use std::time::Duration;

use bytes::Bytes;
use rand::RngExt;

use crate::crdt::{self, Dot};
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{SystemTables, View};
use crate::engine::protocol::message::{
    DatagramMessage, PullRequesterState, StreamMessage, StreamPurpose, encode_message_frame, kind,
};
use crate::engine::replication::Replication;
use crate::engine::replication::deltas::DELTA_MERGE_BATCH;
use crate::engine::replication::peers::CompletePull;
use crate::engine::timers::EngineTimer;
use crate::engine::transport::stream_table::{PullMode, PullRequest, StreamPhase, StreamTable};
use crate::engine::{Event, StreamId};
use crate::id::ReplicaId;
use crate::membership::SwimState;
use crate::replication::{self, RepairFrame, RepairKind, RepairRequester, RepairResponder};
use crate::sabotage::{Rule, is_broken};
use crate::store::{MergeOutcome, Restore, Row};
use crate::time::{Instant, Stamp};
use crate::wire::Malformed;

/// For how long a takeover waits for the comparison with a member. The link to it may be broken.
const MAX_COMPARISON_TIME: Duration = Duration::from_secs(60);

/// If more authors have gaps at once, one session is cheaper than a NACK to each.
const MAX_NACKED_AUTHORS: usize = 4;

/// The result of a session that this node requested.
#[derive(Debug)]
pub(in crate::engine) struct PullOutcome {
    pub(in crate::engine) peer: ReplicaId,
    pub(in crate::engine) purpose: StreamPurpose,
    /// Whether the responder knows writes of this node that it did not make: another process uses its replica id.
    pub(in crate::engine) has_duplicate_id: bool,
    /// Whether no row was refused.
    pub(in crate::engine) all_rows_accepted: bool,
    pub(in crate::engine) mode: PullMode,
    pub(in crate::engine) has_rows: bool,
}

impl Replication {
    /// Starts a session with `peer`, if one is allowed now.
    pub(in crate::engine) fn pull_from(&mut self, net: &mut NetContext<'_>, peer: ReplicaId, due: RepairKind) {
        let Some(address) = net.members.address_of(peer) else { return };
        self.request_resend(net, peer);
        // A leaving node pulls, too. Its roles move once all members agree, and for that it needs the same rows.
        if net.cx.has_joined_or_founded_cluster()
            && !net.cx.has_announced_own_departure()
            && self.scheduler.can_pull_from(peer)
        {
            let restless = self.scheduler.on_session_started(net.cx.now.instant, peer);
            net.cx.stats.pulls += 1;
            let stream = net.open_stream(peer, address, StreamPurpose::Repair);
            if let Some(state) = net.streams.open.get_mut(&stream) {
                state.has_changing_difference = restless;
                if due == RepairKind::Buckets {
                    state.mode = PullMode::Buckets;
                }
            }
        }
    }

    /// Notes the members whose disks had writes that their contact nodes did not know. This node may have known them.
    fn note_restored_disks(&mut self, cx: &Context, rows: &[Row]) {
        if !cx.has_joined_or_founded_cluster() {
            return;
        }
        for row in rows {
            if row.announces_restored_disk() {
                self.uncompared_members.insert(row.entry.dot.replica, cx.now.instant);
            }
        }
    }

    /// Starts bucket repairs with the live members that are not compared yet. Returns whether there are any.
    pub(in crate::engine) fn compare_rows_with_members(&mut self, net: &mut NetContext<'_>) -> bool {
        let now = net.cx.now.instant;
        self.uncompared_members.retain(|_, met| now.since(*met) < MAX_COMPARISON_TIME);
        let mut live: Vec<_> = self.uncompared_members.keys().copied().collect();
        live.retain(|member| net.members.live_roster_peers().contains(member));
        for member in &live {
            self.pull_from(net, *member, RepairKind::Buckets);
        }
        !live.is_empty()
    }

    /// Merges rows of a session. Adds only the dots of these rows to the causal context. `disk` has the rows that wait
    /// for the end of the initial sync.
    pub(in crate::engine) fn on_session_rows(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        view: &View,
        stream: StreamId,
        body: &[u8],
        disk: Option<&Restore>,
    ) -> Result<(), Malformed> {
        let mut rows = replication::RowDecoder::new(body);
        loop {
            let mut some = rows.next_batch(DELTA_MERGE_BATCH)?;
            if some.is_empty() {
                return Ok(());
            }
            if let Some(disk) = disk {
                disk.deduplicate(&mut some);
            }
            self.merge_session_rows(net, system, view, stream, some)?;
        }
    }

    fn merge_session_rows(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        view: &View,
        stream: StreamId,
        mut rows: Vec<Row>,
    ) -> Result<(), Malformed> {
        let state = net.streams.open.get_mut(&stream).ok_or(Malformed)?;
        let StreamPhase::Pulling(pull) = &mut state.phase else {
            return Err(Malformed);
        };
        pull.rows += rows.len() as u64;
        if state.mode == PullMode::Audit {
            // The others are in flight, and may be parts of a transaction.
            rows.retain(|row| net.cx.store.knows(row.entry.dot));
        }
        let merged = if pull.bucket_repair_guard.is_some() {
            // A row may win although its dot was known. `merged.news` does not contain it then.
            system.on_rows_changed(net.cx, &rows, view.member_set());
            net.cx.store.merge_buckets(net.cx.now, rows)
        } else if state.purpose == StreamPurpose::Join {
            net.cx.store.merge_initial_sync(net.cx.now, rows)
        } else {
            net.cx.store.merge(net.cx.now, rows)
        };
        pull.new_rows += merged.new_rows.len() as u64;
        pull.resurrected += merged.resurrected;
        pull.removals_undone += merged.removals_undone;
        pull.repaired += merged.repaired;
        pull.has_duplicate_id |= merged.has_duplicate_id;
        pull.refused += merged.refused as u64;
        self.on_rows_merged(net.cx, net.members, system, view, &merged);
        Ok(())
    }

    pub(in crate::engine) fn on_stream_flushed(
        &mut self,
        cx: &mut Context,
        streams: &mut StreamTable,
        stream: StreamId,
    ) {
        let now = cx.now.instant;
        let Some(state) = streams.open.get_mut(&stream) else { return };
        state.last_activity_at = now;
        match (&mut state.phase, state.peer) {
            (StreamPhase::Serving(serve), _) => {
                serve.on_flushed();
                self.send_session_frames(cx, streams, stream);
            }
            (StreamPhase::Pushing, Some(peer)) => self.on_push_flushed(cx, streams, peer),
            _ => {}
        }
    }

    fn send_session_frames(&mut self, cx: &mut Context, streams: &mut StreamTable, stream: StreamId) {
        #[cfg(feature = "sabotage")]
        let claims = is_broken(Rule::ChunkContext);
        let Some(StreamPhase::Serving(serve)) = streams.open.get_mut(&stream).map(|state| &mut state.phase) else {
            return;
        };
        while let Some(next) = serve.poll_frame() {
            #[cfg(feature = "sabotage")]
            let claim = (claims && matches!(next, RepairFrame::Rows(_)))
                .then(|| StreamMessage::EarlyContext(serve.context().clone()));
            let bytes: Bytes = match next {
                RepairFrame::Rows(rows) => replication::pack_rows_in_frame(kind::ROWS, &rows),
                RepairFrame::RetainedTombstones(part) => encode_message_frame(&StreamMessage::RetainedTombstones(part)),
                RepairFrame::End(context) => {
                    encode_message_frame(&StreamMessage::End { context, floor: cx.store.floor() })
                }
            };
            cx.transmit_frames(stream, [bytes]);
            #[cfg(feature = "sabotage")]
            cx.transmit_frames(stream, claim.as_ref().map(encode_message_frame));
        }
    }

    /// Informs the other parts of the result of a merge, whatever its kind.
    pub(in crate::engine) fn on_rows_merged(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        merged: &MergeOutcome,
    ) {
        cx.stats.rows_refused += merged.refused as u64;
        cx.stats.resurrected += merged.removals_undone;
        if merged.new_rows.is_empty() && merged.resurrected == 0 {
            return;
        }
        self.speed_up_digests_if_rows_changed(cx, &merged.new_rows);
        self.note_restored_disks(cx, &merged.new_rows);
        system.on_rows_changed(cx, &merged.new_rows, view.member_set());
        if merged.resurrected > 0 {
            system.invalidate_all();
        }
        if let Some((replica, ahead)) = merged.furthest_ahead {
            self.report_clock_ahead(cx, replica, ahead);
        }
        self.schedule_gap_repair(cx, members);
    }

    /// Handles an offer of rows that fit no datagram, or a request to resend own rows.
    pub(in crate::engine) fn on_row_offer(&mut self, net: &mut NetContext<'_>, sender: ReplicaId, dots: &[Dot]) {
        for dot in dots.iter().take(2) {
            if dot.replica == net.cx.own_id && net.members.uses_direct_broadcast() {
                self.resend_rows(net, sender, *dot);
            }
        }
        if dots.iter().any(|dot| !net.cx.store.knows(*dot)) {
            self.pull_from(net, sender, RepairKind::Rows);
        }
    }

    /// Offers a member the first of the `until` writes of this node that it lacks. The member then fetches all of them.
    pub(in crate::engine) fn send_row_offer(&self, net: &mut NetContext<'_>, peer: ReplicaId, until: u64) {
        let held = self.peers.writes_acked_by(peer, Instant::ZERO).flatten().unwrap_or(0);
        if held < until {
            let lacks = Dot { replica: net.cx.own_id, seq: held + 1 };
            net.send_to_member(peer, &DatagramMessage::RowOffer(vec![lacks]));
        }
    }

    /// Live authors with a hole in their part of the causal context. They can fill it. If the author of a hole
    /// is gone, digests show whether another member holds the missing writes. If none does, they are lost.
    fn live_replicas_with_dot_gaps(&self, cx: &Context, members: &Members) -> Vec<ReplicaId> {
        let mut gaps = cx.store.gaps();
        gaps.retain(|author| members.live_roster_peers().contains(author));
        gaps
    }

    /// Sets the timer for the oldest hole in the context, if there is one.
    pub(in crate::engine) fn schedule_gap_repair(&mut self, cx: &mut Context, members: &Members) {
        if members.is_large_cluster() && cx.timers.is_set(EngineTimer::GapRepair) {
            // The timer is due soon anyway. While rows of many authors arrive, there are always holes.
            return;
        }
        let gaps = self.live_replicas_with_dot_gaps(cx, members);
        let timeout = cx.config.timing.gap_timeout;
        self.scheduler.authors_with_overdue_gaps(cx.now.instant, &gaps, timeout);
        match self.scheduler.next_gap_deadline(timeout) {
            Some(at) if members.is_large_cluster() => {
                cx.timers.set_if_earlier(EngineTimer::GapRepair, at.max(cx.now.instant + timeout));
            }
            Some(at) => cx.timers.set_if_earlier(EngineTimer::GapRepair, at),
            None => cx.timers.stop(EngineTimer::GapRepair),
        }
    }

    /// Repairs holes that did not close by themselves: by a NACK to their authors, and then by a session.
    pub(in crate::engine) fn repair_gaps(&mut self, net: &mut NetContext<'_>) {
        let now = net.cx.now.instant;
        let gaps = self.live_replicas_with_dot_gaps(net.cx, net.members);
        let overdue = self.scheduler.authors_with_overdue_gaps(now, &gaps, net.cx.config.timing.gap_timeout);
        for &author in &overdue {
            let distance = self.peers.get(author).and_then(|peer| peer.clock.round_trip()).unwrap_or_default() * 3;
            if distance > net.cx.config.timing.gap_timeout
                && !self.scheduler.authors_with_overdue_gaps(now, &gaps, distance).contains(&author)
            {
                continue;
            }
            if overdue.len() <= MAX_NACKED_AUTHORS && self.await_resend(net, author) {
                continue;
            }
            self.pull_from(net, author, RepairKind::Rows);
            if net.members.is_large_cluster() {
                // Rows of many authors are lost at the same time, and the first member asked holds nearly all of them.
                break;
            }
        }
        if !gaps.is_empty() {
            net.cx.timers.set_if_earlier(EngineTimer::GapRepair, now + net.cx.config.timing.gap_timeout);
        }
    }

    /// Starts a session with a random member whose member list differs, once per interval. The session exchanges the
    /// lists. A node that lacks a joining node does not wait for the interval, because it agrees with no other member
    /// until then. In a very large cluster it waits for the end of a join burst: until then it always lacks some, whose
    /// pongs are only late.
    pub(in crate::engine) fn exchange_member_lists(&mut self, net: &mut NetContext<'_>) {
        let (now, interval) = (net.cx.now.instant, net.cx.config.timing.membership.push_pull);
        let (is_in_burst, is_very_large) =
            (net.cx.coalescer.join_burst_end(now).is_some(), net.members.is_very_large_cluster());
        if !net.cx.has_joined_or_founded_cluster() || is_very_large && is_in_burst {
            return;
        }
        let is_catching_up = is_very_large && net.cx.coalescer.are_many_joining(now);
        let is_early = now.since(self.gossip.member_list_exchanged_at) < interval || is_in_burst || is_catching_up;
        let joiner_age = if is_catching_up { Duration::MAX } else { interval };
        if is_early && !net.members.has_joiner_unknown_to_swim(net.cx, joiner_age) {
            return;
        }
        self.gossip.member_list_exchanged_at = now;
        let own = net.members.swim.member_list_fingerprint();
        // Of many members, most were last asked long ago, and their old answers differ after any change.
        let is_current = |answered_at: Instant| is_early || !is_very_large || now.since(answered_at) < interval;
        let differs = |replica: &ReplicaId| {
            self.peers
                .get(*replica)
                .and_then(|peer| peer.last_answer.as_ref())
                .is_some_and(|(at, last)| last.members_fingerprint != own && is_current(*at))
        };
        let alive = |(identity, liveness): (&crate::membership::Identity, SwimState)| {
            (liveness == SwimState::Alive).then_some(identity.replica)
        };
        let others: Vec<ReplicaId> = net.members.swim.members().filter_map(alive).filter(differs).collect();
        if !others.is_empty() {
            let picked = net.cx.random.random_range(0..others.len());
            self.pull_from(net, others[picked], RepairKind::Rosters);
        }
    }

    /// After the responder's welcome: sends what differs on this side, and what this
    /// node has. `theirs` is the fingerprint of the responder's roster, if it differs.
    pub(in crate::engine) fn begin_pull(
        &mut self,
        net: &mut NetContext<'_>,
        stream: StreamId,
        peer: ReplicaId,
        theirs: Option<u64>,
        tells_members: bool,
    ) {
        let knows = net.members.roster.fingerprint();
        let needs_buckets = self.needs_bucket_repair.contains(&peer);
        let Some(state) = net.streams.open.get_mut(&stream) else { return };
        if needs_buckets && state.mode == PullMode::Contexts {
            state.mode = PullMode::Buckets;
        }
        let buckets = (state.mode != PullMode::Contexts).then(|| net.cx.store.hold_tombstones());
        net.cx.stats.bucket_pulls += u64::from(state.mode == PullMode::Buckets);
        let have = match state.mode {
            PullMode::Contexts => PullRequesterState::Context(net.cx.store.context()),
            PullMode::Buckets => PullRequesterState::Buckets(net.cx.store.bucket_hashes()),
            PullMode::Audit => PullRequesterState::Audit(net.cx.store.bucket_hashes()),
        };
        let restless = state.has_changing_difference;
        let pushing_authors = if restless { self.actively_pushing_authors(net.cx, net.streams) } else { Vec::new() };
        let Some(state) = net.streams.open.get_mut(&stream) else { return };
        state.phase = StreamPhase::Pulling(RepairRequester {
            requested_at: net.cx.now.instant,
            pushing_authors: pushing_authors.clone(),
            bucket_repair_guard: buckets,
            ..RepairRequester::default()
        });
        let pull = StreamMessage::Pull {
            roster: theirs.filter(|theirs| *theirs != knows).map(|_| net.members.roster.clone()),
            members: tells_members.then(|| net.members.records_to_share()),
            roster_fingerprint: knows,
            have: Box::new(have),
            pushing_authors,
        };
        net.cx.transmit_frames(stream, pull.into_frames(encode_message_frame));
    }

    /// Ends a session after the last row. Only now may this node join the responder's context, and
    /// only if it took every row and the session compared contexts. A session that compares buckets
    /// skips equal ones, including their tombstones. So an ordinary session has to follow it.
    pub(in crate::engine) fn finish_pull(
        &mut self,
        cx: &mut Context,
        streams: &mut StreamTable,
        stream: StreamId,
        context: &crdt::CausalContext,
        floor: Stamp,
    ) -> Option<PullOutcome> {
        let id_is_copied = context.highest_seq(cx.own_id) > cx.store.contiguous_seq(cx.own_id);
        let state = streams.close(cx, stream)?;
        let (Some(peer), StreamPhase::Pulling(pull)) = (state.peer, state.phase) else { return None };
        let is_complete = pull.refused == 0 || is_broken(Rule::CommitPastRefused);
        self.peers.has_synced |=
            state.mode == PullMode::Buckets || (state.mode == PullMode::Contexts && pull.pushing_authors.is_empty());
        match state.mode {
            PullMode::Audit => self.audits.on_session_ended(cx.now.instant, peer, pull.requested_at),
            _ if !is_complete => {}
            PullMode::Contexts => {
                cx.store.raise_gc_floor(floor);
                cx.store.join_context(context);
                self.peers.record_pull(
                    peer,
                    CompletePull { requested_at: pull.requested_at, left_out: pull.pushing_authors },
                );
            }
            PullMode::Buckets => {
                cx.store.raise_gc_floor(floor);
                self.uncompared_members.remove(&peer);
                if pull.repaired == 0 {
                    self.needs_bucket_repair.remove(&peer);
                }
            }
        }
        if pull.repaired > 0 {
            cx.emit_event(Event::BucketsRepaired { replica: peer, rows: pull.new_rows + pull.repaired });
            if state.mode == PullMode::Audit {
                self.needs_bucket_repair.insert(peer);
            }
        }
        if state.is_with_island || pull.removals_undone > 0 {
            cx.emit_event(Event::IslandsMerged { resurrected: pull.removals_undone });
        }
        Some(PullOutcome {
            peer,
            purpose: state.purpose,
            has_duplicate_id: id_is_copied || pull.has_duplicate_id,
            all_rows_accepted: pull.refused == 0,
            mode: state.mode,
            has_rows: pull.rows > 0,
        })
    }

    /// Starts to serve what a requester does not have.
    pub(in crate::engine) fn serve_pull(&mut self, net: &mut NetContext<'_>, stream: StreamId, pull: &PullRequest) {
        let PullRequest { roster_fingerprint: knows, have, pushing_authors: expected } = pull;
        let Some(state) = net.streams.open.get_mut(&stream) else { return };
        if net.cx.is_leaving()
            && let PullRequesterState::Context(have) = have
            && let Some(peer) = state.peer.and_then(|peer| self.peers.get_mut(peer))
        {
            peer.context_of_pull.get_or_insert_with(|| Box::new((net.cx.now.instant, have.clone())));
        }
        let frame = self.packing.frame;
        let mut serve = match have {
            // There are no rows to send, so no snapshot is taken. `End` then claims only what the requester has.
            PullRequesterState::Context(have) if net.cx.store.context().is_subset_ignoring(have, expected) => {
                RepairResponder::without_rows(have.clone())
            }
            PullRequesterState::Context(context) => {
                RepairResponder::new(net.cx.store.snapshot_for_repair(context), frame)
            }
            PullRequesterState::Buckets(hashes) => {
                RepairResponder::new(net.cx.store.snapshot_for_bucket_repair(hashes), frame)
            }
            PullRequesterState::Audit(hashes) => {
                match state.peer.and_then(|peer| self.audits.serve(net.cx, peer, hashes)) {
                    Some(snapshot) => RepairResponder::new(snapshot, frame),
                    None => RepairResponder::without_rows(crdt::CausalContext::new()),
                }
            }
        };
        if state.purpose == StreamPurpose::Join {
            serve.retained_tombstones = net.cx.store.retained_tombstones(net.cx.now);
        }
        state.phase = StreamPhase::Serving(Box::new(serve));
        if *knows != net.members.roster.fingerprint() && !is_broken(Rule::BareSession) {
            net.cx.transmit_frames(
                stream,
                StreamMessage::Roster(net.members.roster.clone()).into_frames(encode_message_frame),
            );
        }
        self.send_session_frames(net.cx, net.streams, stream);
    }
}
