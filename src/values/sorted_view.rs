//! A view: the rows of a table in another order, updated with every change.
//!
//! ```text
//!   store, under lock ── RowChange ─▶ SortedView: (I, key of the row) ─▶ value of the row      I = sort key of a row
//!                                        ▲
//!   readers: range(from..to) ─────────────┘  read lock
//! ```
//!
//! The view shares the rows with the store. They are not copied.

use std::ops::{Bound, RangeBounds};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::cow_sorted_map::CowSortedMap;
use crate::crdt::Value;
use crate::store::{ChangeBatchLock, ChangeSink, RowChange, RowIter, RowKey};
use crate::util::sync::IgnorePoison as _;

type SortKeyFn<I> = Box<dyn Fn(&RowKey, &Value) -> Option<I> + Send + Sync>;

/// A row with its sort key and its key.
pub type SortedViewRow<I> = ((I, RowKey), Value);

/// Rows in the order of their sort keys, and then of their keys.
type SortedViewRows<I> = CowSortedMap<(I, RowKey), Value>;

/// The rows of a table sorted by `I`. Rows with equal `I` are sorted by their keys.
pub struct SortedView<I> {
    batch_lock: ChangeBatchLock,
    sort: SortKeyFn<I>,
    rows: RwLock<SortedViewRows<I>>,
    panicked_rows: AtomicU64,
}

impl<I: Ord + Clone + Send + Sync> SortedView<I> {
    /// An empty view.
    ///
    /// `sort` returns the sort key of a row, or `None` to leave the row out. It runs under the store's lock for every
    /// change. If `sort` or the order of the sort keys panics, the row is left out and counted, and the panic continues
    /// to the caller that reported the change.
    pub fn new(steps: ChangeBatchLock, sort: impl Fn(&RowKey, &Value) -> Option<I> + Send + Sync + 'static) -> Self {
        Self { batch_lock: steps, sort: Box::new(sort), rows: RwLock::default(), panicked_rows: AtomicU64::new(0) }
    }

    /// The rows in a range, in order, at one instant, mapped by `take`. Rows for which `take`
    /// returns `None` are skipped.
    pub fn range<R, F>(&self, range: impl RangeBounds<I>, take: F) -> RowIter<CowSortedMap<(I, RowKey), Value>, F>
    where
        F: Fn(&SortedViewRow<I>) -> Option<R>,
    {
        let rows = self.snapshot();
        let from = match range.start_bound() {
            Bound::Included(from) => rows.partition_point(|(sorted, _)| sorted.cmp(from).is_lt()),
            Bound::Excluded(from) => rows.partition_point(|(sorted, _)| sorted.cmp(from).is_le()),
            Bound::Unbounded => rows.first_position(),
        };
        let to = match range.end_bound() {
            Bound::Included(to) => rows.partition_point(|(sorted, _)| sorted.cmp(to).is_le()),
            Bound::Excluded(to) => rows.partition_point(|(sorted, _)| sorted.cmp(to).is_lt()),
            Bound::Unbounded => rows.end_position(),
        };
        rows.iter_range(from, to, take)
    }

    /// All sort keys, each once, in order.
    pub fn distinct_sort_keys(&self) -> Vec<I> {
        let (rows, mut sorts) = (self.snapshot(), Vec::<I>::new());
        let mut at = rows.first_position();
        while let Some(((sorted, _), _)) = rows.row_at(at) {
            sorts.push(sorted.clone());
            let next = rows.partition_point(|(other, _)| other.cmp(sorted).is_le());
            if next <= at {
                // The `Ord` of the sort keys is inconsistent.
                break;
            }
            at = next;
        }
        sorts
    }

    /// A snapshot of the rows between two batches.
    fn snapshot(&self) -> SortedViewRows<I> {
        self.batch_lock.read_between_batches(|| self.read_lock().clone())
    }

    /// How many rows there are.
    pub fn len(&self) -> usize {
        self.read_lock().len()
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// How often a row was left out because `sort` or the order panicked.
    pub fn panicked_row_count(&self) -> u64 {
        self.panicked_rows.load(Ordering::Relaxed)
    }

    /// The position of a row.
    fn sort_position(&self, key: &RowKey, value: &Value) -> Option<(I, RowKey)> {
        let sorted = (self.sort)(key, value)?;
        // A sort key without an order, such as a NaN, would make every later comparison with it panic.
        assert!(sorted.cmp(&sorted).is_eq(), "the sort key of a row is not equal to itself (is it NaN?)");
        Some((sorted, key.clone()))
    }

    /// Replaces a row by another one in one step, so that a reader always finds one of them.
    fn replace_row(&self, old: Option<(I, RowKey)>, new: Option<((I, RowKey), Value)>) {
        let (taken, replaced) = {
            let mut rows = self.write_lock();
            let stays = |old: &(I, RowKey)| new.as_ref().is_some_and(|(new, _)| old.cmp(new).is_eq());
            let old = old.as_ref().filter(|old| !catch_unwind(AssertUnwindSafe(|| stays(old))).unwrap_or(false));
            // If the comparison panics, the old row was never in the view. All comparisons come
            // before the first change.
            let taken = old.and_then(|old| {
                let take = || rows.binary_search_by(|other| other.cmp(old)).ok().and_then(|at| rows.remove(at));
                catch_unwind(AssertUnwindSafe(take)).ok().flatten()
            });
            let replaced = new.and_then(|new| match rows.binary_search_by(|other| other.cmp(&new.0)) {
                Ok(at) => rows.replace(at, new),
                Err(at) => {
                    rows.insert(at, new);
                    None
                }
            });
            (taken, replaced)
        };
        // Dropped after the lock is released, because sort keys belong to the application.
        // One after the other: a second panic while the first one unwinds would abort the process.
        for place in [old, taken.map(|(place, _)| place), replaced.map(|(place, _)| place)] {
            // The view is complete by now, whatever a `Drop` does.
            let _ = catch_unwind(AssertUnwindSafe(|| drop(place)));
        }
    }

    fn write_lock(&self) -> RwLockWriteGuard<'_, SortedViewRows<I>> {
        self.rows.write().ignore_poison()
    }

    /// Takes the lock even if it is poisoned: rows are added and removed only as a whole.
    fn read_lock(&self) -> RwLockReadGuard<'_, SortedViewRows<I>> {
        self.rows.read().ignore_poison()
    }
}

impl<I: Ord + Clone + Send + Sync> ChangeSink for SortedView<I> {
    fn on_change(&self, change: &RowChange) -> bool {
        // Replaces the row even if its position stays the same: the old key would keep the old row in memory.
        let place = |value: &Value| self.sort_position(&change.key, value);
        let old = change.old.as_ref().and_then(|old| catch_unwind(AssertUnwindSafe(|| place(old))).ok().flatten());
        let new = change.new.as_ref().map(|new| catch_unwind(AssertUnwindSafe(|| Some((place(new)?, new.clone())))));
        let (new, panic) = match new.transpose() {
            Ok(new) => (new.flatten(), None),
            Err(panic) => (None, Some(panic)),
        };
        let replaced = catch_unwind(AssertUnwindSafe(|| self.replace_row(old, new)));
        if let Some(panic) = panic.or(replaced.err()) {
            self.panicked_rows.fetch_add(1, Ordering::Relaxed);
            resume_unwind(panic);
        }
        true
    }
}

impl<I> std::fmt::Debug for SortedView<I> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Origin;

    fn row_change(key: &[u8], old: Option<u8>, new: Option<u8>) -> RowChange {
        let value = |value: Option<u8>| value.map(|value| Value::from([value]));
        RowChange { key: RowKey::from(key), old: value(old), new: value(new), origin: Origin::Local }
    }

    fn keys_in_range(view: &SortedView<u8>, from: u8, to: u8) -> Vec<Vec<u8>> {
        view.range(from..to, |((_, key), _)| Some(key.to_vec())).collect()
    }

    #[test]
    fn rows_move_when_they_change_and_disappear_when_removed() {
        let view = SortedView::new(ChangeBatchLock::default(), |_, value| Some(value[0]));
        for (key, value) in [(b"a", 3), (b"b", 1), (b"c", 3)] {
            assert!(view.on_change(&row_change(key, None, Some(value))));
        }
        assert_eq!(keys_in_range(&view, 0, 9), [b"b", b"a", b"c"]);
        assert!(view.on_change(&row_change(b"a", Some(3), Some(0))));
        assert_eq!(keys_in_range(&view, 0, 9), [b"a", b"b", b"c"]);
        assert_eq!(keys_in_range(&view, 3, 4), [b"c"]);
        assert!(view.on_change(&row_change(b"c", Some(3), None)));
        assert_eq!((keys_in_range(&view, 3, 4).len(), view.len()), (0, 2));
        assert!(keys_in_range(&view, 5, 4).is_empty(), "an empty range is no panic");
    }

    #[test]
    fn bounds_apply_to_all_rows_with_the_same_sort_key() {
        let view = SortedView::new(ChangeBatchLock::default(), |_, value| Some(value[0]));
        for (key, value) in [(b"a", 1), (b"b", 2), (b"c", 2), (b"d", 3)] {
            assert!(view.on_change(&row_change(key, None, Some(value))));
        }
        let count = |from: Bound<u8>, to: Bound<u8>| view.range((from, to), |_| Some(())).count();
        assert_eq!(count(Bound::Included(2), Bound::Included(2)), 2);
        assert_eq!(count(Bound::Excluded(2), Bound::Unbounded), 1);
        assert_eq!(count(Bound::Excluded(1), Bound::Excluded(3)), 2);
        assert_eq!(count(Bound::Excluded(2), Bound::Excluded(2)), 0);
        assert_eq!(count(Bound::Excluded(2), Bound::Included(2)), 0);
        assert_eq!(count(Bound::Unbounded, Bound::Excluded(2)), 1);
        assert_eq!(view.distinct_sort_keys(), [1, 2, 3]);
    }

    #[test]
    fn a_sort_function_that_panics_leaves_the_row_out() {
        let view =
            SortedView::new(
                ChangeBatchLock::default(),
                |_, value| if value[0] == 7 { panic!("seven") } else { Some(value[0]) },
            );
        let told = catch_unwind(AssertUnwindSafe(|| view.on_change(&row_change(b"a", None, Some(7)))));
        assert_eq!(told.unwrap_err().downcast_ref(), Some(&"seven"));
        assert!(view.on_change(&row_change(b"b", None, Some(1))));
        assert_eq!((view.len(), view.panicked_row_count()), (1, 1));
        assert!(view.on_change(&row_change(b"a", Some(7), Some(2))));
        assert_eq!(keys_in_range(&view, 0, 9), [b"b", b"a"]);
    }
}
