//! Dots that join the context after their rows, when a store that is not open yet is filled by a pull or from a disk.
//!
//! These rows arrive by shard or by key. Adding their dots one by one would split the context into nearly as many
//! intervals as there are rows. It is safe to know less than is held: a row whose dot is unknown is only sent again.

use crate::crdt::Dot;
use crate::store::Store;
use crate::store::state::core::StoreState;

/// Maximum number of deferred dots beyond two for each held row. Only a contact node that repeats rows gets there.
pub(in crate::store) const MAX_SURPLUS_DEFERRED_DOTS: usize = 4_096;

impl Store {
    /// Adds the dots of the rows of a [initial sync](Self::merge_initial_sync) to the context. Call this after the
    /// contact node's context is joined. That usually has all of them, but it may be truncated.
    pub fn finish_initial_sync(&self) {
        self.lock().add_deferred_dots();
    }

    /// Whether rows are held whose dots are yet to be added.
    pub(crate) fn has_deferred_dots(&self) -> bool {
        self.lock().deferred_dots.count > 0
    }
}

impl StoreState {
    pub(in crate::store) fn defer_dots(&mut self, dots: impl Iterator<Item = Dot>) {
        if self.deferred_dots.count.saturating_sub(MAX_SURPLUS_DEFERRED_DOTS) as u64
            > 2 * (self.stats.live + self.stats.tombstones)
        {
            self.add_deferred_dots();
        }
        for dot in dots {
            self.deferred_dots.push(dot);
        }
    }

    pub(in crate::store) fn add_deferred_dots(&mut self) {
        let mut has_added = false;
        for (replica, mut seqs) in std::mem::take(&mut self.deferred_dots).seqs_by_author {
            seqs.retain(|&seq| !self.context.contains(Dot { replica, seq }));
            seqs.sort_unstable();
            for run in seqs.chunk_by(|seq, next| next - seq <= 1) {
                self.context.add_range(replica, run[0], run[run.len() - 1]);
                has_added = true;
            }
        }
        if has_added {
            self.rehash_context();
        }
    }
}
