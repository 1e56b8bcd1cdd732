//! The two sides of a repair session.
//!
//! ```text
//!   requester                              responder
//!      │ pull { context | bucket hashes } ─▶ │  snapshot of context and rows
//!      │ ◀─ rows ─ rows ─ rows ─ …           │  at most MAX_ROW_FRAMES_IN_FLIGHT unflushed
//!      │ ◀─ end { context of the snapshot }  │
//!   only now: join the context
//! ```
//!
//! A session that breaks off commits only the rows that arrived, each with its own dot. A frame never claims more than
//! it carries, so a partial transfer is harmless.

use crate::crdt::CausalContext;
use crate::id::ReplicaId;
use crate::store::{MAX_KEY, MAX_VALUE, RepairSnapshot, RetainedTombstonesPart, Row, TombstoneGcGuard};
use crate::time::Instant;
use crate::wire::MAX_FRAME_BYTES;

/// How many frames of rows are in flight at once: enough to keep a stream busy, few enough to bound the queue.
pub const MAX_ROW_FRAMES_IN_FLIGHT: usize = 4;

/// The approximate size of a frame of rows, in bytes. It is small compared with the largest frame, so that other
/// streams get their turn.
pub const TARGET_ROW_FRAME_BYTES: usize = 128 << 10;

/// An upper bound for the size of a row, in bytes: its key, its value, and an ample margin for names, numbers and
/// replaced dots.
const MAX_ROW_BYTES: usize = MAX_KEY + MAX_VALUE + (16 << 10);

// A frame may exceed its size by one row, and the store limits how large a row may be.
const _: () = assert!(TARGET_ROW_FRAME_BYTES + MAX_ROW_BYTES <= MAX_FRAME_BYTES);

/// The responder's side of a repair session.
#[derive(Debug)]
pub struct RepairResponder {
    /// `None` if the requester already has everything.
    snapshot: Option<RepairSnapshot>,
    context: CausalContext,
    /// They are sent first.
    pub(crate) retained_tombstones: Vec<RetainedTombstonesPart>,
    frame_bytes: usize,
    in_flight: usize,
    ended: bool,
}

/// What the responder sends next.
#[derive(Debug)]
pub enum RepairFrame {
    /// What keeps removed rows from returning with an evicted member.
    RetainedTombstones(RetainedTombstonesPart),
    /// The next rows.
    Rows(Vec<Row>),
    /// The end: there are no more rows. Contains the context of the snapshot.
    End(CausalContext),
}

impl RepairResponder {
    /// Starts to serve a snapshot, with about `frame_bytes` in a frame, at most [`TARGET_ROW_FRAME_BYTES`].
    pub fn new(serving: RepairSnapshot, frame_bytes: usize) -> Self {
        let (context, frame_bytes) = (serving.context().clone(), frame_bytes.min(TARGET_ROW_FRAME_BYTES));
        Self {
            snapshot: Some(serving),
            context,
            retained_tombstones: Vec::new(),
            frame_bytes,
            in_flight: 0,
            ended: false,
        }
    }

    /// Serves no rows: the session ends at once, with this context.
    pub fn without_rows(context: CausalContext) -> Self {
        Self { snapshot: None, context, retained_tombstones: Vec::new(), frame_bytes: 0, in_flight: 0, ended: false }
    }

    /// The next frame to send, if the window has capacity.
    pub fn poll_frame(&mut self) -> Option<RepairFrame> {
        if self.ended || self.in_flight >= MAX_ROW_FRAMES_IN_FLIGHT {
            return None;
        }
        self.in_flight += 1;
        if let Some(part) = self.retained_tombstones.pop() {
            return Some(RepairFrame::RetainedTombstones(part));
        }
        let rows = self.snapshot.as_mut().and_then(|serving| serving.next_rows(self.frame_bytes));
        Some(match rows {
            Some(rows) => RepairFrame::Rows(rows),
            None => {
                self.ended = true;
                RepairFrame::End(self.context.clone())
            }
        })
    }

    /// The context of the responder when the session began.
    #[cfg(feature = "sabotage")]
    pub(crate) fn context(&self) -> &CausalContext {
        &self.context
    }

    /// Notes that a frame was written to the stream.
    pub fn on_flushed(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }
}

/// The requester's side of a repair session.
#[derive(Debug, Default)]
pub struct RepairRequester {
    /// The snapshot of the responder is from after this time.
    pub requested_at: Instant,
    /// The responder may leave out their writes, since they push these themselves.
    pub pushing_authors: Vec<ReplicaId>,
    /// Set if buckets are compared instead of contexts. It keeps tombstones: one that was collected before the session
    /// ends could not keep out the row that it removed.
    pub bucket_repair_guard: Option<TombstoneGcGuard>,
    /// How many rows arrived.
    pub rows: u64,
    /// How many of them were new.
    pub new_rows: u64,
    /// How many were refused. The session then commits nothing, because its end would claim rows that are missing here.
    pub refused: u64,
    /// How many of them had been collected here as removed.
    pub resurrected: u64,
    /// How many of those the application had removed.
    pub removals_undone: u64,
    /// How many differed from what was held, although their dots were known.
    pub repaired: u64,
    /// Whether they showed that another process has used dots of this replica.
    pub has_duplicate_id: bool,
}
