//! [`ReplicaShareRows`]: a small sorted map. Most keys have one share, which needs no allocation here.

use std::{fmt, iter, slice};

use crate::crdt::{RowKey, Value};

type ShareRow = (RowKey, Value);
type ShareRowIter<'a> = iter::Map<slice::Iter<'a, ShareRow>, fn(&'a ShareRow) -> (&'a RowKey, &'a Value)>;

/// The rows of one key, in order.
#[derive(Clone)]
pub struct ReplicaShareRows(RowStorage);

#[derive(Clone)]
#[expect(clippy::box_collection, reason = "each key has three of these, and the box keeps them at two words")]
enum RowStorage {
    One(ShareRow),
    Other(Option<Box<Vec<ShareRow>>>),
}

impl ReplicaShareRows {
    /// No rows.
    pub const fn new() -> Self {
        Self(RowStorage::Other(None))
    }

    fn as_slice(&self) -> &[ShareRow] {
        match &self.0 {
            RowStorage::One(row) => slice::from_ref(row),
            RowStorage::Other(rows) => rows.as_deref().map_or(&[], Vec::as_slice),
        }
    }

    fn search(&self, key: &[u8]) -> Result<usize, usize> {
        self.as_slice().binary_search_by(|(other, _)| (**other).cmp(key))
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.as_slice().len()
    }

    /// Whether there is no row.
    pub fn is_empty(&self) -> bool {
        self.as_slice().is_empty()
    }

    /// The rows in the order of their keys.
    pub fn iter(&self) -> ShareRowIter<'_> {
        self.as_slice().iter().map(|(key, value)| (key, value))
    }

    /// The keys in order.
    pub fn keys(&self) -> impl Iterator<Item = &RowKey> {
        self.as_slice().iter().map(|(key, _)| key)
    }

    /// The values in the order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &Value> {
        self.as_slice().iter().map(|(_, value)| value)
    }

    /// The value of a row.
    pub fn get(&self, key: &[u8]) -> Option<&Value> {
        Some(&self.as_slice()[self.search(key).ok()?].1)
    }

    /// Whether there is a row with this key.
    pub fn contains_key(&self, key: &[u8]) -> bool {
        self.search(key).is_ok()
    }

    /// The row with the lowest key.
    pub fn first_key_value(&self) -> Option<(&RowKey, &Value)> {
        self.iter().next()
    }

    /// Adds a row, or replaces the one with its key.
    pub fn insert(&mut self, key: RowKey, value: Value) {
        match (self.search(&key), &mut self.0) {
            (Ok(_), RowStorage::One(_)) | (_, RowStorage::Other(None)) => self.0 = RowStorage::One((key, value)),
            (Err(at), RowStorage::One(other)) => {
                let mut rows = Vec::with_capacity(2);
                rows.push(other.clone());
                rows.insert(at, (key, value));
                self.0 = RowStorage::Other(Some(Box::new(rows)));
            }
            (Ok(at), RowStorage::Other(Some(rows))) => rows[at] = (key, value),
            (Err(at), RowStorage::Other(Some(rows))) => rows.insert(at, (key, value)),
        }
    }

    /// Removes a row, if it is there.
    #[inline]
    pub fn remove(&mut self, key: &[u8]) {
        if self.is_empty() {
            return;
        }
        match (self.search(key), &mut self.0) {
            (Ok(at), RowStorage::Other(Some(rows))) if rows.len() > 1 => drop(rows.remove(at)),
            (Ok(_), _) => *self = Self::new(),
            (Err(_), _) => {}
        }
    }

    /// Keeps the rows that `keep` accepts.
    pub fn retain(&mut self, mut keep: impl FnMut(&RowKey, &Value) -> bool) {
        let is_kept = match &mut self.0 {
            RowStorage::One((key, value)) => keep(key, value),
            RowStorage::Other(Some(rows)) => {
                rows.retain(|(key, value)| keep(key, value));
                !rows.is_empty()
            }
            RowStorage::Other(None) => false,
        };
        if !is_kept {
            *self = Self::new();
        }
    }
}

impl Default for ReplicaShareRows {
    fn default() -> Self {
        Self::new()
    }
}

impl PartialEq for ReplicaShareRows {
    fn eq(&self, other: &Self) -> bool {
        self.as_slice() == other.as_slice()
    }
}

impl Eq for ReplicaShareRows {}

impl fmt::Debug for ReplicaShareRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<'a> IntoIterator for &'a ReplicaShareRows {
    type Item = (&'a RowKey, &'a Value);
    type IntoIter = ShareRowIter<'a>;

    fn into_iter(self) -> ShareRowIter<'a> {
        self.iter()
    }
}

impl Extend<ShareRow> for ReplicaShareRows {
    fn extend<I: IntoIterator<Item = ShareRow>>(&mut self, rows: I) {
        rows.into_iter().for_each(|(key, value)| self.insert(key, value));
    }
}

impl FromIterator<ShareRow> for ReplicaShareRows {
    fn from_iter<I: IntoIterator<Item = ShareRow>>(rows: I) -> Self {
        let (mut all, mut rows) = (Self::new(), Vec::from_iter(rows));
        // In order, each row is appended.
        rows.sort_by(|(one, _), (other, _)| one.cmp(other));
        all.extend(rows);
        all
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_btree_map(steps in prop::collection::vec((0_u8..4, any::<Option<u8>>()), 0..30)) {
            let (mut rows, mut model) = (ReplicaShareRows::new(), BTreeMap::new());
            for (key, value) in steps {
                let key = RowKey::from(&[key][..]);
                if let Some(value) = value.map(|value| Value::from(&[value][..])) {
                    rows.insert(key.clone(), value.clone());
                    model.insert(key.clone(), value);
                } else {
                    rows.remove(&key);
                    model.remove(&key);
                }
                prop_assert!(rows.iter().eq(&model) && rows.get(&key) == model.get(&key));
            }
            rows.retain(|_, value| value[0] % 2 == 0);
            model.retain(|_, value| value[0] % 2 == 0);
            prop_assert!(rows.iter().eq(&model));
        }
    }

    #[test]
    fn it_takes_no_more_room_than_one_row() {
        assert_eq!(size_of::<ReplicaShareRows>(), size_of::<ShareRow>());
    }
}
