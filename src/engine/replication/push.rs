//! Pushes own rows over streams while there are too many of them for datagrams.
//!
//! ```text
//!   sparse: datagrams ──── too many for datagrams, or a row that fits none ───▶ dense: one stream to each peer
//!         ▲                                                                         │
//!         └───────── datagrams would have sufficed for a second, and all is sent ───┘
//! ```
//!
//! For few rows, datagrams are faster: no row waits for another. Many rows overflow the receiver's
//! buffers, and each loss costs a repair session. A stream loses nothing and slows the sender
//! down. Rows wait in the backlog, then in the store's outbox. Rows that do not fit there are left
//! to repair sessions. In a large cluster, where members pass rows on, nothing is pushed.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::StreamId;
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{SystemTables, View};
use crate::engine::protocol::message::{StreamPurpose, kind};
use crate::engine::replication::Replication;
use crate::engine::replication::deltas::RowPackingByteLimits;
use crate::engine::timers::EngineTimer;
use crate::engine::transport::stream_table::{StreamPhase, StreamTable};
use crate::id::ReplicaId;
use crate::replication::{self, DELTA_DATAGRAM_RATE, MAX_PUSHERS_IN_REPAIR_REQUEST, PushBacklog, PushCursor};
use crate::store::{Row, RowGroups};
use crate::time::{Instant, TokenBucket, TokenBucketRate};
use crate::wire::Malformed;

/// How long rows are collected for one frame. Longer saves system calls, and each row waits for half of it on average.
const PUSH_FRAME_BATCH_DELAY: Duration = Duration::from_micros(250);

/// How long a peer gets no push after its stream has ended.
const PUSH_RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// How long after its last frame a push stream is still expected to bring the missing writes of its sender.
const PUSH_ACTIVITY_TIMEOUT: Duration = Duration::from_secs(1);

/// The limit on datagrams that overtake the pushes, or are sent again.
const EXTRA_DATAGRAM_RATE: TokenBucketRate = TokenBucketRate { per_second: 100, burst: 32 };

/// A larger burst would overflow the buffers of the receiver.
const MAX_DATAGRAMS_OF_AWAITED_ROWS: usize = 64;

/// The pushes of this node.
#[derive(Debug)]
pub(in crate::engine) struct RowPushState {
    dense: bool,
    /// Whether datagrams could not have carried all rows since the last housekeeping.
    was_dense: bool,
    allowance: TokenBucket,
    extra_allowance: TokenBucket,
    /// Until then, rows stay in the outbox, so that a frame carries many of them.
    batch_until: Instant,
    pub(in crate::engine) backlog: PushBacklog,
    pub(in crate::engine) targets: BTreeMap<ReplicaId, RowPushTarget>,
    /// Peers that get no push, and until when.
    reconnect_after: BTreeMap<ReplicaId, Instant>,
}

/// One peer that rows are pushed to.
#[derive(Debug)]
pub(in crate::engine) struct RowPushTarget {
    pub(in crate::engine) stream: StreamId,
    /// Whether the peer has accepted the stream.
    pub(in crate::engine) open: bool,
    pub(in crate::engine) cursor: PushCursor,
}

impl RowPushTarget {
    /// Whether rows taken from the outbox now could be sent at once. Otherwise they wait there, and frames get larger.
    fn is_ready_for_more(&self, end: u64) -> bool {
        self.open && self.cursor.next_frame_number() == end && self.cursor.has_window_capacity()
    }
}

impl RowPushState {
    pub(in crate::engine) fn new(now: Instant) -> Self {
        Self {
            dense: false,
            was_dense: false,
            allowance: TokenBucket::new_full(now, DELTA_DATAGRAM_RATE),
            extra_allowance: TokenBucket::new_full(now, EXTRA_DATAGRAM_RATE),
            batch_until: now,
            backlog: PushBacklog::default(),
            targets: BTreeMap::new(),
            reconnect_after: BTreeMap::new(),
        }
    }

    /// Lets the rows that were collected for a frame go now.
    pub(in crate::engine) fn end_batch(&mut self, now: Instant) {
        self.batch_until = self.batch_until.min(now);
    }

    /// Whether rows are to be taken from the outbox now.
    pub(in crate::engine) fn can_drain_outbox(&self, now: Instant) -> bool {
        let end = self.backlog.next_frame_number();
        let is_wanted = || self.targets.is_empty() || self.targets.values().any(|pushed| pushed.is_ready_for_more(end));
        !self.dense || (self.batch_until <= now && self.backlog.has_capacity() && is_wanted())
    }

    /// Returns whether rows may be sent now in this many datagrams. If not, switches to push streams.
    pub(in crate::engine) fn try_use_datagrams(&mut self, now: Instant, datagrams: usize, all_fit: bool) -> bool {
        let sparse = all_fit && self.allowance.try_take(now, DELTA_DATAGRAM_RATE, datagrams as u64);
        self.was_dense |= !sparse;
        self.dense |= !sparse;
        !self.dense
    }

    pub(super) fn try_send_extra_datagrams(&mut self, now: Instant, datagrams: usize) -> bool {
        self.extra_allowance.try_take(now, EXTRA_DATAGRAM_RATE, datagrams as u64)
    }

    /// Whether frames of a push were sent and not flushed yet.
    pub(in crate::engine) fn has_unflushed_frames(&self, peer: ReplicaId) -> bool {
        self.targets.get(&peer).is_some_and(|pushed| pushed.cursor.has_frames_in_flight())
    }

    fn enqueue(&mut self, mut rows: &[Row], groups: &RowGroups, packing: RowPackingByteLimits) {
        let mut runs = replication::indivisible_runs(rows, groups, packing.body)
            .map(|run| (run.len(), run.iter().map(Row::max_encoded_bytes).sum::<usize>()))
            .peekable();
        while let Some((mut count, mut bytes)) = runs.next() {
            while let Some((more_rows, more_bytes)) = runs.next_if(|(_, more)| bytes + more <= packing.frame) {
                count += more_rows;
                bytes += more_bytes;
            }
            let (frame, rest) = rows.split_at(count);
            self.backlog.push(replication::pack_rows_in_frame(kind::ROWS, frame));
            rows = rest;
        }
    }

    /// Drops the frames that were sent to all peers. If the backlog is still full although
    /// one peer has everything, gives up the slowest peers and returns their streams.
    fn trim_backlog(&mut self) -> Vec<StreamId> {
        let slowest =
            |to: &BTreeMap<_, RowPushTarget>| to.values().map(|pushed| pushed.cursor.next_frame_number()).min();
        let mut given_up = Vec::new();
        loop {
            let end = self.backlog.next_frame_number();
            self.backlog.drop_frames_before(slowest(&self.targets).unwrap_or(end));
            let is_waited_for = self.targets.values().any(|pushed| pushed.cursor.next_frame_number() == end);
            if self.backlog.has_capacity() || !is_waited_for {
                return given_up;
            }
            let first = self.backlog.first_frame_number();
            let is_slowest = |pushed: &RowPushTarget| pushed.cursor.next_frame_number() == first;
            given_up.extend(self.targets.values().filter(|pushed| is_slowest(pushed)).map(|pushed| pushed.stream));
            self.targets.retain(|_, pushed| !is_slowest(pushed));
        }
    }
}

impl Replication {
    /// Sends rows that were written on this node, in datagrams or over streams.
    pub(in crate::engine) fn send_own_rows(&mut self, net: &mut NetContext<'_>, rows: &[Row], groups: &RowGroups) {
        if !net.members.uses_direct_broadcast() {
            self.stop_pushing(net.cx, net.streams);
            return self.broadcast_rows(net, rows, groups);
        }
        if net.members.live_roster_peers().is_empty() {
            return self.stop_pushing(net.cx, net.streams);
        }
        if self.pushing.dense {
            let sizes = rows.iter().map(Row::max_encoded_bytes);
            let (bytes, largest) = sizes.fold((0, 0), |(sum, largest), size| (sum + size, size.max(largest)));
            let all_fit = largest <= self.packing.body;
            self.pushing.try_use_datagrams(net.cx.now.instant, bytes.div_ceil(self.packing.body.max(1)), all_fit);
        } else if self.try_broadcast_in_datagrams(net, rows, groups) {
            return;
        }
        self.push_rows(net, rows, groups);
    }

    /// Sends pushed rows that decide on roles in datagrams too. Otherwise no role would start or move before the
    /// slowest member has all earlier rows.
    pub(super) fn send_placement_rows_past_pushes(
        &mut self,
        net: &mut NetContext<'_>,
        system: &SystemTables,
        rows: &[Row],
    ) {
        if !self.pushing.dense {
            return;
        }
        let tables = system.names();
        let is_urgent =
            |row: &&Row| row.table.is_reserved() && tables.contains(&row.table) && row.table != tables.signals;
        let urgent: Vec<Row> = rows.iter().filter(is_urgent).cloned().collect();
        if urgent.is_empty() {
            return;
        }
        let bodies = self.pack_rows(net.cx, kind::ROWS, &urgent, &RowGroups::default()).bodies;
        if self.pushing.try_send_extra_datagrams(net.cx.now.instant, bodies.len()) {
            let targets = net.members.broadcast_targets(net.cx, None);
            self.send_packed_rows(net, bodies, &targets);
        }
    }

    /// Sends transactions for which replies wait in datagrams, wherever else they are queued.
    pub(in crate::engine) fn send_past_pushes<'a>(
        &mut self,
        net: &mut NetContext<'_>,
        transactions: impl Iterator<Item = &'a [Row]>,
        targets: &[ReplicaId],
    ) {
        let (mut rows, mut groups) = (Vec::new(), RowGroups::default());
        for transaction in transactions {
            groups.insert(transaction);
            rows.extend_from_slice(transaction);
        }
        let mut bodies = self.pack_rows(net.cx, kind::ROWS, &rows, &groups).bodies;
        bodies.truncate(MAX_DATAGRAMS_OF_AWAITED_ROWS);
        self.send_packed_rows(net, bodies, targets);
    }

    fn push_rows(&mut self, net: &mut NetContext<'_>, rows: &[Row], groups: &RowGroups) {
        let (now, first) = (net.cx.now.instant, self.pushing.backlog.next_frame_number());
        self.pushing.enqueue(rows, groups, self.packing);
        let peers: Vec<ReplicaId> = net.members.live_roster_peers().iter().copied().collect();
        let gone = self.pushing.targets.iter().filter(|(peer, _)| !net.members.live_roster_peers().contains(peer));
        let gone: Vec<StreamId> = gone.map(|(_, pushed)| pushed.stream).collect();
        gone.into_iter().for_each(|stream| self.close_push_stream(net.cx, net.streams, stream));
        for peer in peers {
            let rests = self.pushing.reconnect_after.get(&peer).is_some_and(|until| *until > now);
            if !rests
                && !self.pushing.targets.contains_key(&peer)
                && let Some(address) = net.members.address_of(peer)
            {
                let stream = net.open_stream(peer, address, StreamPurpose::Push);
                self.pushing
                    .targets
                    .insert(peer, RowPushTarget { stream, open: false, cursor: PushCursor::new(first) });
            }
        }
        self.send_push_frames(net.cx, net.streams);
    }

    /// If rows are pushed, lets more of them collect in the outbox for a moment.
    pub(in crate::engine) fn delay_for_batching(&mut self, cx: &mut Context) {
        if self.pushing.dense {
            self.pushing.batch_until = cx.now.instant + PUSH_FRAME_BATCH_DELAY;
            cx.timers.set(EngineTimer::Push, self.pushing.batch_until);
        }
    }

    /// Sends as many frames as the windows of the peers allow.
    pub(in crate::engine) fn send_push_frames(&mut self, cx: &mut Context, streams: &mut StreamTable) {
        let pushing = &mut self.pushing;
        for RowPushTarget { stream, cursor: place, .. } in pushing.targets.values_mut().filter(|pushed| pushed.open) {
            while let Some(bytes) = place.poll_frame(&pushing.backlog) {
                cx.transmit_frames(*stream, [bytes]);
            }
        }
        self.trim_push_backlog(cx, streams);
    }

    fn trim_push_backlog(&mut self, cx: &mut Context, streams: &mut StreamTable) {
        for stream in self.pushing.trim_backlog() {
            cx.stats.pushes_given_up += 1;
            self.close_push_stream(cx, streams, stream);
        }
    }

    fn close_push_stream(&mut self, cx: &mut Context, streams: &mut StreamTable, stream: StreamId) {
        if let Some(peer) = streams.close(cx, stream).and_then(|state| state.peer) {
            self.on_push_ended(cx, streams, peer);
        }
    }

    /// Starts to push to a peer that has accepted the stream.
    pub(in crate::engine) fn on_push_welcome(&mut self, cx: &mut Context, streams: &mut StreamTable, peer: ReplicaId) {
        if let Some(pushed) = self.pushing.targets.get_mut(&peer) {
            pushed.open = true;
        }
        self.send_push_frames(cx, streams);
    }

    /// A frame was handed to the operating system, so there is room for another one.
    pub(in crate::engine) fn on_push_flushed(&mut self, cx: &mut Context, streams: &mut StreamTable, peer: ReplicaId) {
        if let Some(pushed) = self.pushing.targets.get_mut(&peer) {
            pushed.cursor.on_flushed();
        }
        self.send_push_frames(cx, streams);
    }

    /// Handles a push stream that ended early.
    pub(in crate::engine) fn on_push_ended(&mut self, cx: &mut Context, streams: &mut StreamTable, peer: ReplicaId) {
        self.pushing.targets.remove(&peer);
        self.pushing.reconnect_after.insert(peer, cx.now.instant + PUSH_RECONNECT_DELAY);
        self.trim_push_backlog(cx, streams);
    }

    /// Returns to datagrams if they suffice and all pushed rows are sent.
    pub(in crate::engine) fn stop_pushing_if_idle(&mut self, cx: &mut Context, streams: &mut StreamTable) {
        let (now, end) = (cx.now.instant, self.pushing.backlog.next_frame_number());
        self.pushing.reconnect_after.retain(|_, until| *until > now);
        let is_done = |place: &PushCursor| place.next_frame_number() == end && !place.has_frames_in_flight();
        let sent = self.pushing.targets.values().all(|pushed| is_done(&pushed.cursor));
        if !std::mem::take(&mut self.pushing.was_dense) && sent {
            self.stop_pushing(cx, streams);
        }
    }

    fn stop_pushing(&mut self, cx: &mut Context, streams: &mut StreamTable) {
        self.pushing.dense = false;
        for RowPushTarget { stream, .. } in std::mem::take(&mut self.pushing.targets).into_values() {
            streams.close(cx, stream);
        }
        self.pushing.trim_backlog();
    }

    /// Merges rows that a member pushes. Returns an error if they cannot be read.
    pub(in crate::engine) fn on_pushed_rows(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        view: &View,
        stream: StreamId,
        body: &[u8],
    ) -> Result<(), Malformed> {
        let sender = net.streams.open.get(&stream).and_then(|state| state.peer);
        if !sender.is_some_and(|sender| net.members.roster.is_admitted(sender)) {
            net.cx.stats.outside_roster += 1;
            net.streams.close(net.cx, stream);
            return Ok(());
        }
        self.decode_and_merge_deltas(net.cx, net.members, system, view, body)
    }

    /// The authors whose missing writes are about to arrive, over push streams or in datagrams. No responder reads its
    /// rows for them. An author with a hole is left out: the missing write will not come.
    pub(in crate::engine) fn actively_pushing_authors(&self, cx: &Context, streams: &StreamTable) -> Vec<ReplicaId> {
        let (now, gaps) = (cx.now.instant, cx.store.gaps());
        let pushed = streams.open.values().filter(|state| {
            matches!(state.phase, StreamPhase::ReceivingPush)
                && now.since(state.last_activity_at) < PUSH_ACTIVITY_TIMEOUT
        });
        let mut expected: Vec<_> = pushed.filter_map(|state| state.peer).collect();
        // The request has room for few, and those with a stream write most.
        for author in self.peers.authors_of_recent_datagrams(now) {
            if !expected.contains(&author) {
                expected.push(author);
            }
        }
        expected.retain(|author| !gaps.contains(author));
        expected.truncate(MAX_PUSHERS_IN_REPAIR_REQUEST);
        expected.sort_unstable();
        expected.dedup();
        expected
    }
}
