//! Repairs a lost datagram by sending its rows again. A session would cost a connection, and a scan of all rows.
//!
//! | Trigger | Who acts |
//! |---|---|
//! | a gap in the dots of an author | the receiver sends a NACK, and starts a session if that fails |
//! | a slow pull postpones all other sessions, and its full link drops datagrams | the receiver repeats its NACK |
//! | no later row reveals the loss, in a large cluster | the author sends a tail loss probe, as in RFC 8985 |

use std::collections::VecDeque;
use std::time::Duration;

use crate::crdt::Dot;
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::{DatagramMessage, kind};
use crate::engine::replication::Replication;
use crate::engine::transport::stream_table::Stream;
use crate::id::ReplicaId;
use crate::store::{Row, RowGroups};
use crate::time::Instant;

/// For how long own rows are kept, and in how much memory. Older ones are left to repair.
const SENT_ROWS_TTL: Duration = Duration::from_secs(10);
const MAX_SENT_ROWS_BYTES: usize = 512 << 10;

/// How many datagrams follow each dot of a request.
const MAX_RESENT_DATAGRAMS: usize = 6;

/// For how long an author is quiet before its tail loss probe. A faster writer reveals a loss by its next row.
const TAIL_LOSS_PROBE_DELAY: Duration = Duration::from_secs(1);

/// The rows that this node has sent last, also those that it has replaced since: their dots leave gaps too.
#[derive(Debug, Default)]
pub(in crate::engine) struct SentRows {
    batches: VecDeque<SentBatch>,
    bytes: usize,
    is_tail_probed: bool,
}

#[derive(Debug)]
struct SentBatch {
    sent_at: Instant,
    rows: Vec<Row>,
    groups: RowGroups,
    bytes: usize,
}

impl SentRows {
    pub(super) fn push(&mut self, now: Instant, rows: Vec<Row>, groups: RowGroups) {
        let bytes = rows.capacity() * size_of::<Row>() + rows.iter().map(Row::max_encoded_bytes).sum::<usize>();
        self.bytes += bytes;
        self.batches.push_back(SentBatch { sent_at: now, rows, groups, bytes });
        self.is_tail_probed = false;
        self.prune(now);
    }

    /// The application's last row or transaction in the last batch, once, if its probe is due.
    fn take_tail(&mut self, now: Instant) -> Option<Vec<Row>> {
        let batch = self.batches.back()?;
        if self.is_tail_probed || now.since(batch.sent_at) < TAIL_LOSS_PROBE_DELAY {
            return None;
        }
        self.is_tail_probed = true;
        batch.groups.split(&batch.rows).filter(|group| !group[0].table.is_reserved()).last().map(<[Row]>::to_vec)
    }

    pub(in crate::engine) fn prune(&mut self, now: Instant) {
        while let Some(oldest) = self.batches.front()
            && (self.bytes > MAX_SENT_ROWS_BYTES || now.since(oldest.sent_at) >= SENT_ROWS_TTL)
        {
            self.bytes -= oldest.bytes;
            self.batches.pop_front();
        }
    }

    /// The rows after this dot that are at least `min_age` old. None if the first of them is no longer kept.
    fn after(&self, dot: Dot, now: Instant, min_age: Duration) -> (Vec<Row>, RowGroups) {
        let mut rows = Vec::new();
        let mut groups = RowGroups::default();
        let oldest = self.batches.front().and_then(|batch| batch.rows.first());
        if oldest.is_none_or(|row| row.entry.dot.seq > dot.seq.saturating_add(1)) {
            return (rows, groups);
        }
        for batch in self.batches.iter().take_while(|batch| now.since(batch.sent_at) >= min_age) {
            for group in batch.groups.split(&batch.rows) {
                if group.iter().any(|row| row.entry.dot.replica == dot.replica && row.entry.dot.seq > dot.seq) {
                    groups.insert(group);
                    rows.extend_from_slice(group);
                }
            }
        }
        (rows, groups)
    }
}

impl Replication {
    /// Sends a NACK if a slow pull keeps this node from a session with `author`.
    pub(super) fn request_resend(&mut self, net: &mut NetContext<'_>, author: ReplicaId) {
        if !self.scheduler.can_pull_from(author) && net.streams.open.values().any(Stream::is_slow_repair_pull) {
            self.send_nack(net, author);
        }
    }

    /// Sends one NACK for the present gap of `author`. Returns whether the answer is still worth waiting for. None
    /// comes for a row that fits no datagram, or for one that is no longer kept.
    pub(super) fn await_resend(&mut self, net: &mut NetContext<'_>, author: ReplicaId) -> bool {
        let Some(peer) = self.peers.get(author) else { return false };
        // A NACK names the dot before the gap.
        if !net.members.uses_direct_broadcast() || net.cx.store.contiguous_seq(author) == 0 {
            return false;
        }
        match peer.resend_requested_at.filter(|at| Some(*at) > self.scheduler.gap_since(author)) {
            Some(requested_at) => net.cx.now.instant.since(requested_at) < self.loss_timeout(net.cx, author),
            None => {
                self.send_nack(net, author);
                true
            }
        }
    }

    /// Sends the last write of a quiet application to all members again. Call this while digests differ. Beside busy
    /// writers they always do, and a large cluster seldom compares one pair for long enough to start a session.
    pub(super) fn probe_tail_loss(&mut self, net: &mut NetContext<'_>) {
        if !net.members.is_large_cluster() || !net.members.uses_direct_broadcast() {
            return;
        }
        let Some(tail) = self.sent.take_tail(net.cx.now.instant) else { return };
        let mut groups = RowGroups::default();
        groups.insert(&tail);
        let packed = self.pack_rows(net.cx, kind::ROWS, &tail, &groups);
        // Anything but one datagram would split a transaction.
        if packed.bodies.len() == 1 && packed.too_large.is_empty() {
            let targets = net.members.broadcast_targets(net.cx, None);
            self.send_packed_rows(net, packed.bodies, &targets);
        }
    }

    /// Asks `author` for its rows after the first gap, and after the last one that is here. At most once in a round
    /// trip.
    fn send_nack(&mut self, net: &mut NetContext<'_>, author: ReplicaId) {
        let now = net.cx.now.instant;
        let pause = self.loss_timeout(net.cx, author);
        let Some(peer) = self.peers.get_mut(author) else { return };
        if peer.resend_requested_at.is_some_and(|at| now.since(at) < pause) {
            return;
        }
        peer.resend_requested_at = Some(now);
        let mut seqs = vec![net.cx.store.contiguous_seq(author), net.cx.store.context().highest_seq(author)];
        seqs.dedup();
        let dots = seqs.into_iter().filter(|seq| *seq > 0).map(|seq| Dot { replica: author, seq }).collect();
        net.send_to_member(author, &DatagramMessage::RowOffer(dots));
    }

    /// After this time, a datagram to or from a peer counts as lost.
    fn loss_timeout(&self, cx: &Context, peer: ReplicaId) -> Duration {
        let round_trip = self.peers.get(peer).and_then(|peer| peer.clock.round_trip());
        round_trip.unwrap_or_default().max(cx.config.timing.gap_timeout)
    }

    /// Rows that may still be on their way are left out.
    pub(super) fn resend_rows(&mut self, net: &mut NetContext<'_>, to: ReplicaId, after: Dot) {
        let now = net.cx.now.instant;
        self.sent.prune(now);
        let (rows, groups) = self.sent.after(after, now, self.loss_timeout(net.cx, to));
        let mut bodies = self.pack_rows(net.cx, kind::ROWS, &rows, &groups).bodies;
        bodies.truncate(MAX_RESENT_DATAGRAMS);
        if self.pushing.try_send_extra_datagrams(now, bodies.len()) {
            self.send_packed_rows(net, bodies, &[to]);
        }
    }
}
