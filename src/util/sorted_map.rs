//! [`SortedMap`]: a map in the order of its keys, in pages of sorted vectors.
//!
//! It has the methods of `BTreeMap` that this crate uses. Each pair of types in a `BTreeMap` compiles to thousands of
//! lines, which every user's build pays; this map needs a fraction of that. A new page moves the pointers to all later
//! ones, so a map that grows with the rows or keys of the application stays a `BTreeMap`. So does a public one.

use std::borrow::Borrow;
use std::iter::Flatten;
use std::{fmt, mem, slice, vec};

/// A full page is split. A change moves up to this many entries.
const MAX_PAGE_ENTRIES: usize = 32;

/// A map in the order of its keys.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    /// A page is empty only if it is the only one.
    pages: Vec<Vec<(K, V)>>,
    len: usize,
}

/// Where an entry is, or would be.
#[derive(Clone, Copy)]
struct Position {
    page: usize,
    index: usize,
}

impl<K, V> SortedMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self { pages: Vec::new(), len: 0 }
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no entry.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::new();
    }

    /// The entries in the order of their keys.
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { pages: self.pages.iter(), page: [].iter() }
    }

    pub(crate) fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut { pages: self.pages.iter_mut(), page: [].iter_mut() }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub(crate) fn into_keys(self) -> impl Iterator<Item = K> {
        self.into_iter().map(|(key, _)| key)
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    pub(crate) fn last_key_value(&self) -> Option<(&K, &V)> {
        self.pages.last()?.last().map(|(key, value)| (key, value))
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        if self.is_empty() { None } else { Some(self.remove_at(Position { page: 0, index: 0 })) }
    }

    pub(crate) fn retain(&mut self, mut stays: impl FnMut(&K, &mut V) -> bool) {
        self.retain_dyn(&mut stays);
    }

    /// Compiled once for the map, and not for each closure.
    fn retain_dyn(&mut self, stays: &mut dyn FnMut(&K, &mut V) -> bool) {
        let mut at = Position { page: 0, index: 0 };
        while let Some(page) = self.pages.get_mut(at.page) {
            match page.get_mut(at.index) {
                None => at = Position { page: at.page + 1, index: 0 },
                Some((key, value)) => {
                    if stays(key, value) {
                        at.index += 1;
                    } else {
                        self.remove_at(at);
                    }
                }
            }
        }
    }

    fn insert_at(&mut self, mut at: Position, key: K, value: V) -> &mut V {
        if self.pages.is_empty() {
            self.pages = vec![Vec::new()];
        }
        if self.pages[at.page].len() == MAX_PAGE_ENTRIES {
            let upper_half = self.pages[at.page].split_off(MAX_PAGE_ENTRIES / 2);
            self.pages.insert(at.page + 1, upper_half);
            if at.index > MAX_PAGE_ENTRIES / 2 {
                at = Position { page: at.page + 1, index: at.index - MAX_PAGE_ENTRIES / 2 };
            }
        }
        self.len += 1;
        let page = &mut self.pages[at.page];
        page.insert(at.index, (key, value));
        &mut page[at.index].1
    }

    fn remove_at(&mut self, at: Position) -> (K, V) {
        let entry = self.pages[at.page].remove(at.index);
        self.len -= 1;
        if self.pages[at.page].is_empty() && self.len > 0 {
            self.pages.remove(at.page);
        }
        entry
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// The position of a key; as an error, where it would be.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let Some((_, later_pages)) = self.pages.split_first() else { return Err(Position { page: 0, index: 0 }) };
        let page = later_pages.partition_point(|page| page[0].0.borrow() <= key);
        match self.pages[page].binary_search_by(|(other, _)| other.borrow().cmp(key)) {
            Ok(index) => Ok(Position { page, index }),
            Err(index) => Err(Position { page, index }),
        }
    }

    /// The value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        Some(self.get_key_value(key)?.1)
    }

    pub(crate) fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        let (key, value) = &self.pages[at.page][at.index];
        Some((key, value))
    }

    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        Some(self.get_key_value_mut(key)?.1)
    }

    pub(crate) fn get_key_value_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(&K, &mut V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        let (key, value) = &mut self.pages[at.page][at.index];
        Some((key, value))
    }

    /// The entries whose keys are not below this one.
    pub(crate) fn iter_from(&self, key: &K) -> Iter<'_, K, V> {
        let (Ok(at) | Err(at)) = self.search(key);
        let mut pages = self.pages[at.page..].iter();
        let page = pages.next().map_or(&[][..], |page| &page[at.index..]);
        Iter { pages, page: page.iter() }
    }

    pub(crate) fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_entry(key)?.1)
    }

    pub(crate) fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        Some(self.remove_at(at))
    }

    /// Returns the former value.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(at) => Some(mem::replace(&mut self.pages[at.page][at.index].1, value)),
            Err(at) => {
                self.insert_at(at, key, value);
                None
            }
        }
    }

    pub(crate) fn entry(&mut self, key: K) -> SortedMapEntry<'_, K, V> {
        SortedMapEntry { found: self.search(&key), map: self, key }
    }
}

/// The place of a key, which may have a value.
pub(crate) struct SortedMapEntry<'a, K, V> {
    map: &'a mut SortedMap<K, V>,
    key: K,
    found: Result<Position, Position>,
}

impl<'a, K, V> SortedMapEntry<'a, K, V> {
    pub(crate) fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Ok(at) = self.found {
            change(&mut self.map.pages[at.page][at.index].1);
        }
        self
    }

    pub(crate) fn or_insert_with(self, make: impl FnOnce() -> V) -> &'a mut V {
        match self.found {
            Ok(at) => &mut self.map.pages[at.page][at.index].1,
            Err(at) => self.map.insert_at(at, self.key, make()),
        }
    }

    pub(crate) fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub(crate) fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

/// The entries of a map.
pub struct Iter<'a, K, V> {
    pages: slice::Iter<'a, Vec<(K, V)>>,
    page: slice::Iter<'a, (K, V)>,
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.page.len() == 0 {
            self.page = self.pages.next()?.iter();
        }
        let (key, value) = self.page.next()?;
        Some((key, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.page.len(), None)
    }
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { pages: self.pages.clone(), page: self.page.clone() }
    }
}

/// The entries of a map, with values that may be changed.
pub struct IterMut<'a, K, V> {
    pages: slice::IterMut<'a, Vec<(K, V)>>,
    page: slice::IterMut<'a, (K, V)>,
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.page.len() == 0 {
            self.page = self.pages.next()?.iter_mut();
        }
        let (key, value) = self.page.next()?;
        Some((key, value))
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = Flatten<vec::IntoIter<Vec<(K, V)>>>;

    fn into_iter(self) -> Self::IntoIter {
        self.pages.into_iter().flatten()
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            // Most maps are built in order, which needs no search.
            if self.last_key_value().is_some_and(|(last, _)| *last < key) {
                let page = self.pages.len() - 1;
                self.insert_at(Position { page, index: self.pages[page].len() }, key, value);
            } else {
                self.insert(key, value);
            }
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> std::ops::Index<&Q> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has this key")
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn it_behaves_like_a_btree_map(steps in prop::collection::vec((0..40_u8, any::<u8>()), 0..600)) {
            let mut map = SortedMap::new();
            let mut model = BTreeMap::new();
            for (value, (operation, key)) in steps.into_iter().enumerate() {
                match operation {
                    0 => {
                        let is_kept = |other: &u8, _: &mut usize| !(key..key.saturating_add(48)).contains(other);
                        map.retain(is_kept);
                        model.retain(is_kept);
                    }
                    1..4 => assert_eq!(map.pop_first(), model.pop_first()),
                    4..10 => assert_eq!(map.remove(&key), model.remove(&key)),
                    10..20 => assert_eq!(map.entry(key).or_insert(value), model.entry(key).or_insert(value)),
                    _ => assert_eq!(map.insert(key, value), model.insert(key, value)),
                }
                assert_eq!(map.get(&key), model.get(&key));
                assert_eq!(map.last_key_value(), model.last_key_value());
                assert_eq!(map.len(), model.len());
                assert!(map.iter_from(&key).take(3).eq(model.range(key..).take(3)));
            }
            assert!(map.iter().eq(&model));
            assert!(map.iter_mut().eq(&mut model));
            assert!(map.into_iter().eq(model));
        }
    }
}
