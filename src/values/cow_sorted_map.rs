//! A copy-on-write sorted map: rows in pages that clones share. A clone copies one pointer. A later change copies the
//! page that it changes.
//!
//! ```text
//!   map ────▶ [ page │ page │ … ]      a list of pointers: copied by the first change while a copy is held
//!                │
//!                └▶ [ (key, value), … ]  at most 256 rows: copied by the first change to one of them
//! ```
//!
//! So a reader can iterate over a snapshot as slowly as it likes, and no writer waits for it. The standard library has
//! no such map. Of the published crates, one takes eight times as long for each row that is read, and the other has a
//! licence that many applications cannot accept.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::store::{ChunkedRows, CpuPrefetch, RowIter, prefetch_rows};

/// Maximum number of rows in a page. A higher number makes changes and copies of a page slower; a lower number makes
/// copies of the list slower.
const MAX_PAGE_ROWS: usize = 256;

/// A full page grows by at most this many rows. Doubling would leave half of each page unused.
const PAGE_GROWTH_ROWS: usize = 32;

type SortedMapPage<K, V> = Arc<Vec<(K, V)>>;

/// Rows in the order of their keys.
pub struct CowSortedMap<K, V> {
    pages: Arc<Vec<SortedMapPage<K, V>>>,
    len: usize,
}

/// The position of a row, or the position where it would be.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct SortedMapPosition {
    page: usize,
    row: usize,
}

impl<K, V> CowSortedMap<K, V> {
    /// How many rows there are.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The position of the first row.
    pub(super) fn first_position(&self) -> SortedMapPosition {
        SortedMapPosition { page: 0, row: 0 }
    }

    /// The position after the last row.
    pub(super) fn end_position(&self) -> SortedMapPosition {
        SortedMapPosition { page: self.pages.len(), row: 0 }
    }

    /// The row at a position.
    pub(super) fn row_at(&self, at: SortedMapPosition) -> Option<&(K, V)> {
        self.pages.get(at.page)?.get(at.row)
    }

    /// The position of the first row for which `before` is false. `before` must be true for all rows in front of it.
    pub(super) fn partition_point(&self, mut before: impl FnMut(&K) -> bool) -> SortedMapPosition {
        let page = self.pages.partition_point(|page| page.last().is_some_and(|(key, _)| before(key)));
        let row = self.pages.get(page).map_or(0, |page| page.partition_point(|(key, _)| before(key)));
        SortedMapPosition { page, row }
    }

    /// The position of the row for which `compare` returns equal; as an error, the position where it would be.
    pub(super) fn binary_search_by(
        &self,
        compare: impl Fn(&K) -> Ordering,
    ) -> Result<SortedMapPosition, SortedMapPosition> {
        let at = self.partition_point(|key| compare(key).is_lt());
        if self.row_at(at).is_some_and(|(key, _)| compare(key).is_eq()) { Ok(at) } else { Err(at) }
    }

    /// The rows between two positions as they are now, mapped by `take`. Rows for which `take`
    /// returns `None` are skipped.
    pub(super) fn iter_range<R, F>(&self, from: SortedMapPosition, to: SortedMapPosition, take: F) -> RowIter<Self, F>
    where
        V: CpuPrefetch,
        F: Fn(&(K, V)) -> Option<R>,
    {
        RowIter::range(self.clone(), (from.page, from.row), (to.page, to.row), take)
    }
}

impl<V: CpuPrefetch> CowSortedMap<Arc<[u8]>, V> {
    /// Up to `most` keys in order, from `first` on.
    pub(super) fn keys_from(&self, first: &[u8], most: usize) -> Vec<Vec<u8>> {
        let from = self.partition_point(|key| **key < *first);
        self.iter_range(from, self.end_position(), |(key, _)| Some(key.to_vec())).take(most).collect()
    }
}

/// Every position must have been found since the last change.
impl<K: Clone, V: Clone + CpuPrefetch> CowSortedMap<K, V> {
    /// The value at a position, for a change.
    pub(super) fn value_mut(&mut self, at: SortedMapPosition) -> Option<&mut V> {
        let page = Arc::make_mut(&mut self.pages).get_mut(at.page)?;
        make_page_mut(page).get_mut(at.row).map(|(_, value)| value)
    }

    /// Replaces the row at a position, and returns the former row.
    pub(super) fn replace(&mut self, at: SortedMapPosition, row: (K, V)) -> Option<(K, V)> {
        let page = Arc::make_mut(&mut self.pages).get_mut(at.page)?;
        Some(std::mem::replace(make_page_mut(page).get_mut(at.row)?, row))
    }

    /// Inserts a row before the one at a position, and returns the position of the new row.
    pub(super) fn insert(&mut self, at: SortedMapPosition, row: (K, V)) -> SortedMapPosition {
        let pages = Arc::make_mut(&mut self.pages);
        if pages.is_empty() {
            pages.push(Arc::default());
        }
        let last = pages.len() - 1;
        let (number, place) = if at.page > last { (last, pages[last].len()) } else { (at.page, at.row) };
        if number == last && place == MAX_PAGE_ROWS {
            // Starts a new page instead of splitting this one, so that rows that arrive in order fill their pages.
            pages.push(Arc::new(vec![row]));
            self.len += 1;
            return SortedMapPosition { page: number + 1, row: 0 };
        }
        let page = make_page_mut(&mut pages[number]);
        if page.len() == page.capacity() {
            page.reserve_exact(page.len().clamp(1, PAGE_GROWTH_ROWS));
        }
        page.insert(place, row);
        self.len += 1;
        if page.len() <= MAX_PAGE_ROWS {
            return SortedMapPosition { page: number, row: place };
        }
        let rest = page.split_off(MAX_PAGE_ROWS / 2);
        page.shrink_to_fit();
        pages.insert(number + 1, Arc::new(rest));
        match place.checked_sub(MAX_PAGE_ROWS / 2) {
            Some(row) => SortedMapPosition { page: number + 1, row },
            None => SortedMapPosition { page: number, row: place },
        }
    }

    /// Removes the row at a position, and returns it.
    pub(super) fn remove(&mut self, at: SortedMapPosition) -> Option<(K, V)> {
        self.row_at(at)?;
        let pages = Arc::make_mut(&mut self.pages);
        let page = make_page_mut(&mut pages[at.page]);
        let row = page.remove(at.row);
        self.len -= 1;
        if page.is_empty() {
            pages.remove(at.page);
        }
        // Merges neighbouring pages with few rows, so that memory shrinks with the number of rows.
        for first in [at.page, at.page.wrapping_sub(1)] {
            let (Some(one), Some(next)) = (pages.get(first), pages.get(first.wrapping_add(1))) else { continue };
            if one.len() + next.len() <= MAX_PAGE_ROWS / 2 {
                // Copies both pages before any row moves: cloning a key runs application code, which may panic.
                make_page_mut(&mut pages[first]);
                let next = std::mem::take(make_page_mut(&mut pages[first + 1]));
                pages.remove(first + 1);
                let one = make_page_mut(&mut pages[first]);
                one.extend(next);
                one.shrink_to(MAX_PAGE_ROWS / 2);
            }
        }
        Some(row)
    }
}

/// The rows of a page, for a change. Copies them first if a reader holds the page.
fn make_page_mut<K: Clone, V: Clone + CpuPrefetch>(page: &mut SortedMapPage<K, V>) -> &mut Vec<(K, V)> {
    if Arc::strong_count(page) > 1 {
        prefetch_rows(page.iter());
    }
    Arc::make_mut(page)
}

impl<K, V> Default for CowSortedMap<K, V> {
    fn default() -> Self {
        Self { pages: Arc::default(), len: 0 }
    }
}

impl<K, V> Clone for CowSortedMap<K, V> {
    fn clone(&self) -> Self {
        Self { pages: Arc::clone(&self.pages), len: self.len }
    }
}

impl<K, V: CpuPrefetch> ChunkedRows for CowSortedMap<K, V> {
    type Row = (K, V);

    fn chunk_count(&self) -> usize {
        self.pages.len()
    }

    fn slot_count(&self, part: usize) -> usize {
        self.pages[part].len()
    }

    fn row_at(&self, part: usize, place: usize) -> Option<&(K, V)> {
        self.pages[part].get(place)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    impl CpuPrefetch for u32 {
        fn read_one_byte(&self) -> u8 {
            0
        }
    }

    fn all_rows(pages: &CowSortedMap<u16, u32>) -> Vec<(u16, u32)> {
        pages.iter_range(pages.first_position(), pages.end_position(), |row| Some(*row)).collect()
    }

    /// Puts or removes a row, like a map.
    fn put_or_remove(pages: &mut CowSortedMap<u16, u32>, key: u16, value: Option<u32>) -> Option<u32> {
        match (pages.binary_search_by(|other| other.cmp(&key)), value) {
            (Ok(at), Some(value)) => pages.replace(at, (key, value)).map(|(_, value)| value),
            (Ok(at), None) => pages.remove(at).map(|(_, value)| value),
            (Err(at), Some(value)) => {
                let at = pages.insert(at, (key, value));
                assert_eq!(pages.row_at(at), Some(&(key, value)));
                None
            }
            (Err(_), None) => None,
        }
    }

    proptest! {
        #[cfg(feature = "slow-tests")]
        #[test]
        fn pages_work_like_a_map_and_copies_do_not_change(
            steps in prop::collection::vec((any::<bool>(), 0_u16..900, 0_u16..40), 0..300),
            from in 0_u16..1_000,
            to in 0_u16..1_000,
        ) {
            let (mut pages, mut map, mut copies) = (CowSortedMap::default(), BTreeMap::new(), Vec::new());
            for (number, (puts, first, count)) in (0..).zip(steps) {
                if number % 50 == 7 {
                    copies.push((pages.clone(), map.clone()));
                }
                for key in first..first + count {
                    let before = put_or_remove(&mut pages, key, puts.then_some(number));
                    prop_assert_eq!(before, if puts { map.insert(key, number) } else { map.remove(&key) });
                }
                prop_assert_eq!(pages.len(), map.len());
            }
            copies.push((pages, map));
            for (pages, map) in copies {
                prop_assert!(all_rows(&pages).into_iter().eq(map.clone()));
                prop_assert!(pages.pages.iter().all(|page| (1..=MAX_PAGE_ROWS).contains(&page.len())));
                let crowded = |pair: &[SortedMapPage<u16, u32>]| pair[0].len() + pair[1].len() > MAX_PAGE_ROWS / 2;
                prop_assert!(pages.pages.windows(2).all(crowded), "memory follows the rows");
                let between = || {
                    let (from, to) = (pages.partition_point(|key| *key < from), pages.partition_point(|key| *key < to));
                    pages.iter_range(from, to, |row| Some(*row))
                };
                let expected: Vec<_> = map.into_iter().filter(|(key, _)| (from..to).contains(key)).collect();
                prop_assert_eq!(&between().collect::<Vec<_>>(), &expected);
                prop_assert!(between().rev().eq(expected.iter().rev().copied()));
                let (mut walk, mut ends) = (between(), expected.iter().copied());
                while let Some(first) = ends.next() {
                    prop_assert_eq!(walk.next(), Some(first));
                    prop_assert_eq!(walk.next_back(), ends.next_back());
                }
                prop_assert_eq!((walk.next(), walk.next_back()), (None, None));
            }
        }
    }

    #[test]
    fn rows_that_arrive_in_order_fill_their_pages() {
        let mut pages = CowSortedMap::default();
        (0..10_000).for_each(|key| _ = put_or_remove(&mut pages, key, Some(1)));
        assert_eq!(pages.pages.len(), 10_000_usize.div_ceil(MAX_PAGE_ROWS));
    }
}
