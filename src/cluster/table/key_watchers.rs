//! Watchers of single keys. A write reaches only the watchers of its key, so its cost does not depend on the
//! number of other watchers.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::watch::WatchSink;
use crate::store::{ChangeSink, RowChange};
use crate::util::sync::IgnorePoison as _;

/// The watchers of single keys, as one sink of the table.
#[derive(Default)]
pub(super) struct KeyWatchers {
    watchers: Mutex<WatchersByKey>,
}

/// The watchers of one key, by their numbers. Most keys have one, for which a map would take too much memory.
struct WatchersOfKey {
    first: (u64, WatchSink),
    others: BTreeMap<u64, WatchSink>,
}

#[derive(Default)]
struct WatchersByKey {
    by_key: HashTable<(Box<[u8]>, WatchersOfKey)>,
    last: u64,
}

impl KeyWatchers {
    /// Adds a watcher of an encoded key; returns its number.
    pub(super) fn add(&self, key: &[u8], sink: WatchSink) -> u64 {
        let mut watchers = self.lock();
        watchers.last += 1;
        let number = watchers.last;
        let entry =
            watchers.by_key.entry(self.hash_key(key), |(other, _)| **other == *key, |(other, _)| self.hash_key(other));
        match entry {
            Entry::Occupied(entry) => _ = entry.into_mut().1.others.insert(number, sink),
            Entry::Vacant(entry) => {
                entry.insert((key.into(), WatchersOfKey { first: (number, sink), others: BTreeMap::new() }));
            }
        }
        number
    }

    /// Removes a watcher.
    pub(super) fn remove(&self, key: &[u8], number: u64) {
        let mut watchers = self.lock();
        let Ok(mut entry) = watchers.by_key.find_entry(self.hash_key(key), |(other, _)| **other == *key) else {
            return;
        };
        let (_, sinks) = entry.get_mut();
        if sinks.first.0 != number {
            sinks.others.remove(&number);
        } else if let Some(next) = sinks.others.pop_first() {
            sinks.first = next;
        } else {
            entry.remove();
        }
        let keys = watchers.by_key.len();
        if keys <= watchers.by_key.capacity() / 8 {
            watchers.by_key.shrink_to(2 * keys, |(other, _)| self.hash_key(other));
        }
    }

    /// The seed is the address of `self`, which is stable because `self` always lives in an `Arc`. The seed keeps
    /// clients of the application from choosing keys that collide.
    fn hash_key(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, std::ptr::from_ref(self).addr() as u64)
    }

    /// Whether there are no watchers.
    pub(super) fn is_empty(&self) -> bool {
        self.lock().by_key.is_empty()
    }

    /// How many watchers there are.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.lock().by_key.iter().map(|(_, sinks)| 1 + sinks.others.len()).sum()
    }

    /// Takes the lock even if it is poisoned: watchers are added and removed only as a whole.
    fn lock(&self) -> MutexGuard<'_, WatchersByKey> {
        self.watchers.lock().ignore_poison()
    }
}

impl<V> ChangeSink<V> for KeyWatchers
where
    WatchSink: ChangeSink<V>,
{
    fn on_change(&self, change: &RowChange<V>) -> bool {
        let watchers = self.lock();
        if let Some((_, sinks)) = watchers.by_key.find(self.hash_key(&change.key), |(key, _)| **key == *change.key) {
            // A watch that is no longer read removes its own sink, so the result is ignored.
            [&sinks.first.1].into_iter().chain(sinks.others.values()).for_each(|sink| _ = sink.on_change(change));
        }
        true
    }
}
