//! The present elements of one key of a `Set` or a `Bag`, each with its rows. A lookup or a change of one element takes
//! constant time on average.

use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::element_log::{ElementRow, ElementsVersion};
use crate::store::RowKey;

/// About how many bytes an entry of the log and its row take in addition to the element.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// A new log starts when the removed elements take this much more than the present ones.
const MAX_SURPLUS_REMOVED_BYTES: usize = 8 * ENTRY_OVERHEAD_BYTES;

/// A live row of an element.
pub(super) struct LiveElementRow {
    pub(super) row: ElementRow,
    /// How many rounds of compaction had begun when the row arrived. A put over a live row keeps the number.
    pub(super) since_round: u64,
}

struct PresentElement {
    hash: u64,
    /// Its position in the log.
    position: usize,
    /// One row for each replica that added it; never empty.
    rows: Vec<LiveElementRow>,
}

impl PresentElement {
    fn is(&self, hash: u64, element: Option<&[u8]>) -> bool {
        self.hash == hash && self.rows[0].row.element() == element
    }
}

/// The elements of one key. All rows that are not shares count as one element, which does not decode.
pub(super) struct ElementsOfKey {
    elements: HashTable<PresentElement>,
    /// Keeps clients of the application from choosing elements that collide. Has no effect on results.
    seed: u64,
    version: ElementsVersion,
    present_bytes: usize,
    /// The size of the removed elements that are still in the log.
    removed_bytes: usize,
}

impl ElementsOfKey {
    pub(super) fn new(seed: u64) -> Self {
        let version = ElementsVersion::default();
        Self { elements: HashTable::new(), seed, version, present_bytes: 0, removed_bytes: 0 }
    }

    /// The present version; `None` if there are no elements.
    pub(super) fn version(&self) -> Option<ElementsVersion> {
        (!self.elements.is_empty()).then(|| self.version.clone())
    }

    /// The rows of an encoded element.
    pub(super) fn rows_of(&self, element: Option<&[u8]>) -> &[LiveElementRow] {
        let hash = self.hash(element);
        self.elements.find(hash, |present| present.is(hash, element)).map_or(&[], |present| &present.rows)
    }

    /// The keys of the rows of all elements, in no particular order.
    pub(super) fn row_keys(&self) -> impl Iterator<Item = RowKey> {
        self.elements.iter().flat_map(|present| &present.rows).map(|live| live.row.key.clone())
    }

    /// Adds or replaces a row. Returns how many rows its element had before, and how many it has now.
    pub(super) fn put(&mut self, row: &ElementRow, round: u64) -> (usize, usize) {
        let element = row.element();
        let hash = self.hash(element);
        let live = LiveElementRow { row: row.clone(), since_round: round };
        let Some(present) = self.elements.find_mut(hash, |present| present.is(hash, element)) else {
            let position = self.version.push(row.clone());
            self.elements.insert_unique(hash, PresentElement { hash, position, rows: vec![live] }, |other| other.hash);
            self.present_bytes += entry_bytes(element);
            return (0, 1);
        };
        let before = present.rows.len();
        match present.rows.iter_mut().find(|other| other.row.key == row.key) {
            Some(former) => former.row = live.row,
            None => present.rows.push(live),
        }
        self.version.replace_row(present.position, row.clone());
        (before, present.rows.len())
    }

    /// Removes a row. Returns how many rows its element has now; `None` if the element was not there.
    pub(super) fn remove(&mut self, row: &ElementRow) -> Option<usize> {
        let element = row.element();
        let hash = self.hash(element);
        let mut entry = self.elements.find_entry(hash, |present| present.is(hash, element)).ok()?;
        let PresentElement { position, rows, .. } = entry.get_mut();
        rows.retain(|other| other.row.key != row.key);
        if let Some(other) = rows.first() {
            self.version.replace_row(*position, other.row.clone());
            rows.shrink_to(2 * rows.len() - 1);
            return Some(rows.len());
        }
        self.version.remove(*position);
        entry.remove();
        self.present_bytes -= entry_bytes(element);
        self.removed_bytes += entry_bytes(element);
        Some(0)
    }

    /// Starts a new log if more than half of this one is removed elements. The removals since the last start pay for
    /// the copy. Earlier versions keep the former log.
    pub(super) fn shrink(&mut self) {
        if self.removed_bytes <= self.present_bytes + MAX_SURPLUS_REMOVED_BYTES {
            return;
        }
        self.elements.shrink_to(2 * self.elements.len(), |present| present.hash);
        self.version = ElementsVersion::default();
        self.removed_bytes = 0;
        for present in &mut self.elements {
            present.position = self.version.push(present.rows[0].row.clone());
        }
    }

    fn hash(&self, element: Option<&[u8]>) -> u64 {
        xxh3_64_with_seed(element.unwrap_or_default(), self.seed)
    }
}

fn entry_bytes(element: Option<&[u8]>) -> usize {
    element.map_or(0, <[u8]>::len) + ENTRY_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::crdt::Value;
    use crate::id::ReplicaId;
    use crate::values::{Set, TableValue, encode_value, replica_share_row_key};

    fn row(element: u32, value: &[u8]) -> ElementRow {
        let key = replica_share_row_key(b"k", &encode_value(&element).unwrap(), ReplicaId(1)).unwrap();
        ElementRow::new(Set::<u32>::SHARES.unwrap(), &RowKey::from(key.as_slice()), &Value::from(value))
    }

    #[test]
    fn all_versions_of_a_growing_set_share_one_log() {
        let mut elements = ElementsOfKey::new(7);
        let mut versions = Vec::new();
        for element in 0..3_000 {
            elements.put(&row(element, &[0; 8]), 0);
            elements.shrink();
            versions.extend(elements.version());
        }
        assert_eq!(ElementsVersion::retained_entries(versions.iter()), 3_000);
        assert_eq!(versions[1_499].decode::<Set<u32>>(), Ok((0..1_500).collect::<BTreeSet<_>>()));
    }

    #[test]
    fn logs_follow_the_elements_and_the_held_changes() {
        let mut elements = ElementsOfKey::new(7);
        (1_000..1_100).for_each(|element| _ = elements.put(&row(element, &[0; 8]), 0));
        let mut versions = Vec::new();
        for element in 1_000..4_000 {
            elements.put(&row(element + 100, &[0; 8]), 0);
            assert_eq!(elements.remove(&row(element, &[0; 8])), Some(0));
            elements.shrink();
            versions.extend(elements.version());
            assert!(ElementsVersion::retained_entries(versions.last().into_iter()) <= 2 * 100 + 10);
        }
        assert!(ElementsVersion::retained_entries(versions.iter()) <= 100 + 2 * 3_000);
        for (first, version) in (1_001..).zip(&versions).step_by(37) {
            assert_eq!(version.decode::<Set<u32>>(), Ok((first..first + 100).collect::<BTreeSet<_>>()));
        }
    }

    #[test]
    fn a_row_that_is_no_share_is_an_error_until_it_is_removed() {
        let mut elements = ElementsOfKey::new(7);
        elements.put(&row(1, &[0; 8]), 0);
        elements.put(&row(2, b"short"), 0);
        assert!(elements.version().unwrap().decode::<Set<u32>>().is_err());
        elements.remove(&row(2, b"short"));
        assert_eq!(elements.version().unwrap().decode::<Set<u32>>(), Ok(BTreeSet::from([1])));
    }
}
