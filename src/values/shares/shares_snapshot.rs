//! The shares of a table by key, at one instant.

use std::sync::Arc;

use super::lineage::ReplicaSharesOfKey;
use super::share::ReplicaShareRows;
use crate::store::CpuPrefetch;
use crate::values::cow_sorted_map::CowSortedMap;

type ReplicaSharesByKey = CowSortedMap<Arc<[u8]>, Arc<ReplicaSharesOfKey>>;

impl CpuPrefetch for Arc<ReplicaSharesOfKey> {
    fn read_one_byte(&self) -> u8 {
        u8::from(self.live.is_empty())
    }
}

/// The shares of each encoded key, in order. A clone is cheap, and later changes do not affect it.
#[derive(Clone, Default)]
pub struct ReplicaShareSnapshot {
    pub(super) shares: ReplicaSharesByKey,
    /// How many keys have a value.
    live_keys: usize,
}

impl ReplicaShareSnapshot {
    /// All shares of a key.
    pub fn all_crdt_shares_of_key(&self, key: &[u8]) -> Option<&Arc<ReplicaSharesOfKey>> {
        let at = self.shares.binary_search_by(|other| (**other).cmp(key)).ok()?;
        self.shares.row_at(at).map(|(_, shares)| shares)
    }

    /// The shares that make up the value of a key; empty if it has none.
    pub fn live_crdt_shares_of_key(&self, key: &[u8]) -> ReplicaShareRows {
        self.all_crdt_shares_of_key(key).map(|shares| shares.live.clone()).unwrap_or_default()
    }

    /// How many keys have a value.
    pub fn len(&self) -> usize {
        self.live_keys
    }

    /// Whether no key has a value.
    #[cfg(any(test, feature = "internals"))]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The keys that have a value, encoded and in order, with their shares.
    pub fn live_entries(&self) -> impl DoubleEndedIterator<Item = (Arc<[u8]>, Arc<ReplicaSharesOfKey>)> + Send + use<> {
        let (from, to) = (self.shares.first_position(), self.shares.end_position());
        self.shares.iter_range(from, to, |row| (!row.1.live.is_empty()).then(|| row.clone()))
    }

    /// The keys with live or obsolete shares, the highest first; with `end`, only those below it.
    pub(super) fn keys_below(&self, end: Option<&[u8]>) -> impl Iterator<Item = Arc<[u8]>> + use<> {
        let to = self.shares.partition_point(|key| end.is_none_or(|end| **key < *end));
        let has_shares = |shares: &ReplicaSharesOfKey| !shares.live.is_empty() || !shares.obsolete.is_empty();
        let keys = self.shares.iter_range(self.shares.first_position(), to, move |(key, shares)| {
            has_shares(shares).then(|| Arc::clone(key))
        });
        keys.rev()
    }

    /// Changes the shares of a key. `change` also gets the bytes of the key that this holds.
    pub(super) fn modify_crdt_shares_of_key<R>(
        &mut self,
        key: &[u8],
        change: impl FnOnce(&Arc<[u8]>, &mut ReplicaSharesOfKey) -> R,
    ) -> Option<R> {
        let found = self.shares.binary_search_by(|other| (**other).cmp(key));
        let at = found.unwrap_or_else(|at| self.shares.insert(at, (key.into(), Arc::default())));
        let key = Arc::clone(&self.shares.row_at(at)?.0);
        let shares = Arc::make_mut(self.shares.value_mut(at)?);
        let before = shares.live.is_empty();
        let result = change(&key, shares);
        self.live_keys = self.live_keys + usize::from(before) - usize::from(shares.live.is_empty());
        if shares.live.is_empty() && shares.obsolete.is_empty() && shares.removal_records.is_empty() {
            self.shares.remove(at);
        }
        Some(result)
    }
}
