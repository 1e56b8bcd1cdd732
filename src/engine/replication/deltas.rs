//! Eager push: sends rows as soon as they are written, and merges such rows of other members.

use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{SystemTables, View};
use crate::engine::protocol::message::{DatagramMessage, kind};
use crate::engine::replication::Replication;
use crate::engine::replication::hubs::is_report;
use crate::engine::timers::EngineTimer;
use crate::id::ReplicaId;
use crate::replication;
use crate::store::{Row, RowGroups};
use crate::wire::{MAX_DATAGRAM_BODY_BYTES, Malformed};

/// How many rows are taken from the outbox at a time.
const OUTBOX_DRAIN_BATCH_ROWS: usize = 512;

/// How many rows of a frame are merged at a time.
pub(in crate::engine) const DELTA_MERGE_BATCH: usize = 256;

/// How long new rows are collected before they are passed on.
const ROW_FORWARD_BATCH_DELAY: Duration = Duration::from_millis(1);

/// The maximum size of the rows in one datagram, without its envelope, and in one frame. In bytes.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) struct RowPackingByteLimits {
    pub(in crate::engine) body: usize,
    pub(in crate::engine) frame: usize,
}

impl RowPackingByteLimits {
    /// Limits the sizes, if that is less than the default. `datagram_bytes` includes the envelope.
    #[cfg(feature = "testkit")]
    pub(in crate::engine) fn capped_at(datagram_bytes: usize, frame_bytes: usize) -> Self {
        let body = datagram_bytes.saturating_sub(crate::wire::Envelope::BYTES);
        Self { body: body.min(MAX_DATAGRAM_BODY_BYTES), frame: frame_bytes.min(replication::TARGET_ROW_FRAME_BYTES) }
    }
}

impl Default for RowPackingByteLimits {
    fn default() -> Self {
        Self { body: MAX_DATAGRAM_BODY_BYTES, frame: replication::TARGET_ROW_FRAME_BYTES }
    }
}

impl Replication {
    /// Sends the rows that were written on this node since the last call. Returns whether there were any.
    pub(in crate::engine) fn drain_outbox(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        view: &View,
    ) -> bool {
        let mut moved = false;
        while self.pushing.can_drain_outbox(net.cx.now.instant) {
            let outbox = net.cx.store.take_outbox(OUTBOX_DRAIN_BATCH_ROWS);
            if outbox.overflowed {
                system.invalidate_all();
                self.speed_up_digests(net.cx);
            }
            if outbox.rows.is_empty() {
                if moved {
                    self.delay_for_batching(net.cx);
                }
                break;
            }
            moved = true;
            system.on_rows_changed(net.cx, &outbox.rows, view.member_set());
            self.speed_up_digests_if_rows_changed(net.cx, &outbox.rows);
            let rows = self.send_reports_to_hubs(net, outbox.rows);
            let rows = self.send_unforwarded_rows_to_all(net, rows);
            if !rows.is_empty() {
                self.send_own_rows(net, &rows, &outbox.groups);
                self.send_placement_rows_past_pushes(net, system, &rows);
                self.sent.push(net.cx.now.instant, rows, outbox.groups);
            }
        }
        moved
    }

    /// Handles rows that a member sends because they are new to it.
    pub(in crate::engine) fn on_deltas(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        sender: ReplicaId,
        body: &[u8],
    ) -> Result<(), Malformed> {
        // Before its initial sync, a node takes no rows: its contact node may
        // know removals whose tombstones the sender has collected.
        if !cx.has_joined_or_founded_cluster() || !members.roster.is_admitted(sender) {
            let rows = || replication::unpack_rows(body).unwrap_or_default();
            if !self.try_buffer_rows_until_admission(cx, members, sender, rows) {
                cx.stats.outside_roster += 1;
            }
            return Ok(());
        }
        self.decode_and_merge_deltas(cx, members, system, view, body)?;
        self.peers.record_deltas(cx.now.instant, sender, cx.store.contiguous_seq(sender));
        Ok(())
    }

    /// Merges the rows in a body, a few at a time, so that a writer never waits for all of them. The rows of a
    /// datagram are merged in one step, because they may be a transaction.
    pub(in crate::engine) fn decode_and_merge_deltas(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        body: &[u8],
    ) -> Result<(), Malformed> {
        let mut rows = replication::RowDecoder::new(body);
        let batch = if body.len() <= MAX_DATAGRAM_BODY_BYTES { usize::MAX } else { DELTA_MERGE_BATCH };
        loop {
            let some = rows.next_batch(batch)?;
            if some.is_empty() {
                return Ok(());
            }
            self.merge_deltas(cx, members, system, view, some);
        }
    }

    /// Merges deltas. In a large cluster, passes on those that were new.
    pub(in crate::engine) fn merge_deltas(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        rows: Vec<Row>,
    ) {
        let rows = self.buffer_rows_of_unadmitted_owners(cx, members, rows);
        let mut merged = cx.store.merge_deltas(cx.now, rows);
        self.on_rows_merged(cx, members, system, view, &merged);
        if members.uses_direct_broadcast() {
            return;
        }
        merged.new_rows.retain(|row| !is_report(row));
        if !merged.new_rows.is_empty() {
            merged.new_rows.chunk_by(may_share_transaction).for_each(|run| self.gossip.groups_to_forward.insert(run));
            self.gossip.rows_to_forward.extend(merged.new_rows);
            cx.timers.set_if_earlier(EngineTimer::ForwardRows, cx.now.instant + ROW_FORWARD_BATCH_DELAY);
        }
    }

    /// Passes on new rows in a large cluster. They arrive from many members
    /// at once, so they are collected for a moment and sent in few datagrams.
    pub(in crate::engine) fn forward_queued_rows(&mut self, net: &mut NetContext<'_>) {
        let news = std::mem::take(&mut self.gossip.rows_to_forward);
        let groups = std::mem::take(&mut self.gossip.groups_to_forward);
        self.broadcast_rows(net, &news, &groups);
    }

    /// Sends rows in datagrams to the current targets. Offers the rows that fit no datagram.
    pub(in crate::engine) fn broadcast_rows(&mut self, net: &mut NetContext<'_>, rows: &[Row], groups: &RowGroups) {
        let targets = net.members.broadcast_targets(net.cx, None);
        if targets.is_empty() {
            return;
        }
        let packed = self.pack_rows(net.cx, kind::ROWS, rows, groups);
        self.send_packed_rows(net, packed.bodies, &targets);
        if !packed.too_large.is_empty() {
            // 32 dots always fit into a datagram. A receiver that fetches one of the rows fetches all of them.
            let dots = packed.too_large.into_iter().take(32).collect();
            let offer = DatagramMessage::RowOffer(dots);
            for target in targets {
                net.send_to_member(target, &offer);
            }
        }
    }

    /// Sends rows in datagrams to all members, unless they are too many or too large; returns whether it did.
    pub(in crate::engine) fn try_broadcast_in_datagrams(
        &mut self,
        net: &mut NetContext<'_>,
        rows: &[Row],
        groups: &RowGroups,
    ) -> bool {
        let packed = self.pack_rows(net.cx, kind::ROWS, rows, groups);
        let (now, all_fit) = (net.cx.now.instant, packed.too_large.is_empty());
        let is_sparse = self.pushing.try_use_datagrams(now, packed.bodies.len(), all_fit);
        if is_sparse {
            let targets = net.members.broadcast_targets(net.cx, None);
            self.send_packed_rows(net, packed.bodies, &targets);
        }
        is_sparse
    }

    pub(super) fn pack_rows(
        &self,
        cx: &Context,
        kind: u8,
        rows: &[Row],
        groups: &RowGroups,
    ) -> replication::PackedRows {
        let envelope = cx.new_wire_envelope(kind);
        let runs = replication::indivisible_runs(rows, groups, self.packing.body);
        replication::pack_row_runs(runs, self.packing.body, || envelope.begin_datagram())
    }

    pub(super) fn send_packed_rows(&mut self, net: &mut NetContext<'_>, bodies: Vec<Vec<u8>>, targets: &[ReplicaId]) {
        let addresses = targets.iter().filter_map(|target| net.members.address_of(*target));
        let mut receivers: Vec<_> = addresses.map(|to| (net.transport.versions.version_for(to), to)).collect();
        receivers.sort_by_key(|(version, _)| *version);
        for mut body in bodies {
            // All protocol versions share the body; only the front differs.
            let mut by_version = receivers.chunk_by(|one, next| one.0 == next.0).peekable();
            while let Some(receivers) = by_version.next() {
                let body = if by_version.peek().is_some() { body.clone() } else { std::mem::take(&mut body) };
                let bytes = net.transport.versions.encode_datagram_in_version(receivers[0].0, body);
                for (_, to) in receivers {
                    net.transport.transmit(net.cx, net.members, *to, bytes.clone(), false);
                }
            }
        }
    }
}

/// Whether two adjacent rows may be of one transaction: they are consecutive writes of one application.
fn may_share_transaction(row: &Row, next: &Row) -> bool {
    let (dot, next_dot) = (row.entry.dot, next.entry.dot);
    dot.replica == next_dot.replica
        && dot.seq.checked_add(1) == Some(next_dot.seq)
        && !row.table.is_reserved()
        && !next.table.is_reserved()
}
