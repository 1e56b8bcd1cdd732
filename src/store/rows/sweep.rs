//! Decides when a collection is searched for dead entries.

/// Spreads the cost of sweeps over the changes of a collection, so that each change costs a constant amount on average.
///
/// A sweep is due when the changes since the last one number half of the entries. So a small collection is swept at
/// each change, and the entries that changes leave dead never outnumber the others.
#[derive(Default, Debug)]
pub(crate) struct SweepSchedule {
    changes: usize,
}

impl SweepSchedule {
    /// Counts one change of a collection with `len` entries. Returns whether the caller has to sweep it now.
    pub(crate) fn count_change(&mut self, len: usize) -> bool {
        self.changes += 1;
        let is_due = 2 * self.changes >= len;
        if is_due {
            self.changes = 0;
        }
        is_due
    }
}
