//! Counts the rows that are lost when a node leaves.
//!
//! System rows do not count: a node's rows about itself leave with it, and its roles are in its configuration.

use crate::crdt::CausalContext;
use crate::engine::Unsaved;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::store::{Row, RowScan};

/// Who remains when this node has left.
#[derive(Debug)]
pub(super) enum Remaining {
    LiveMembers,
    /// Only Down members, which may live beyond a partition. They are known to hold these writes.
    DownMembers(CausalContext),
    Nobody,
}

/// Counts in steps, so that many rows do not hold up the engine.
#[derive(Debug)]
pub(super) struct UnsavedRowCount {
    /// `None` after the last row.
    scan: Option<RowScan>,
    held: CausalContext,
    remaining: Remaining,
    is_only_member: bool,
    relies_on_disk: bool,
    unsaved: Unsaved,
    /// The part of `unsaved` that the Down members lack too.
    lacked_by_down_members: Unsaved,
}

impl UnsavedRowCount {
    /// Begins to count the rows whose dots are not in `held`. Of the own writes, the first `own_held` are held.
    pub(super) fn begin(
        cx: &Context,
        members: &Members,
        held: CausalContext,
        own_held: u64,
        remaining: Remaining,
    ) -> Self {
        let held = with_own_writes(cx, held, own_held);
        // A joining node has written nothing. The context lacks the rows that it has pulled so far.
        let is_needed = !cx.store.has_deferred_dots() && !cx.store.context().is_subset_ignoring(&held, &[]);
        let mut count = Self {
            scan: is_needed.then(|| cx.store.scan_rows_unknown_to(held.clone())),
            held,
            remaining,
            is_only_member: members.counted_members(cx).all(|member| member == cx.own_id),
            relies_on_disk: false,
            unsaved: Unsaved::default(),
            lacked_by_down_members: Unsaved::default(),
        };
        count.step(cx);
        count
    }

    pub(super) fn is_done(&self) -> bool {
        self.scan.is_none()
    }

    pub(super) fn step(&mut self, cx: &Context) {
        let Some(mut scan) = self.scan.take() else { return };
        if scan.step(|row| self.count(cx, row)).is_continue() {
            self.scan = Some(scan);
        }
    }

    fn count(&mut self, cx: &Context, row: &Row) {
        // A live member should have got an own row, wherever else that is.
        let is_owed = matches!(self.remaining, Remaining::LiveMembers) && row.entry.dot.replica == cx.own_id;
        if !is_owed && cx.store.is_kept_on_disk(row) {
            self.relies_on_disk = true;
            return;
        }
        // A member that is only out of reach may still hold rows that were removed here, and needs their tombstones.
        if self.is_only_member && row.entry.is_tombstone() {
            return;
        }
        self.unsaved.add(row);
        if matches!(&self.remaining, Remaining::DownMembers(held) if !held.contains(row.entry.dot)) {
            self.lacked_by_down_members.add(row);
        }
    }

    /// Counts the remaining rows at once. Also returns whether no member remains that should have got them.
    pub(super) fn finish(mut self, cx: &Context) -> (Unsaved, bool) {
        while !self.is_done() {
            self.step(cx);
        }
        let (unsaved, is_last, held) = match self.remaining {
            Remaining::LiveMembers => (self.unsaved, false, with_own_writes(cx, self.held, u64::MAX)),
            Remaining::DownMembers(held) if !self.lacked_by_down_members.is_empty() => {
                (self.lacked_by_down_members, false, held)
            }
            Remaining::DownMembers(_) | Remaining::Nobody => (self.unsaved, true, self.held),
        };
        if self.relies_on_disk {
            cx.store.rely_on_disk_beyond(held);
        }
        (unsaved, is_last)
    }
}

/// Replaces the own writes in a context by the first `count`. Later writes to system tables count as held too.
pub(super) fn with_own_writes(cx: &Context, mut context: CausalContext, count: u64) -> CausalContext {
    let count = if count >= cx.store.last_application_write() { cx.store.contiguous_seq(cx.own_id) } else { count };
    context.remove_replica(cx.own_id);
    if count > 0 {
        context.add_range(cx.own_id, 1, count);
    }
    context
}

/// The rows of the own writes after the first `held`, for a node that is no member any more.
pub(super) fn find_unsaved_own_rows(cx: &Context, members: &Members, held: u64) -> Unsaved {
    UnsavedRowCount::begin(cx, members, cx.store.context(), held, Remaining::LiveMembers).finish(cx).0
}
