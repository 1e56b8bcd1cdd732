//! The rows of one shard: a seeded hash table of records.
//!
//! A record holds its key, so a slot of the table is one pointer. The seed keeps an attacker from choosing keys that
//! collide. The order of iteration depends on the seed. This order may reach the application only where no order is
//! promised: sort before anything is sent or compared.

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::crdt::{EntryMeta, Record};

/// How many bits of a key's hash choose its shard: the topmost, so that a bucket lies in one shard.
const SHARD_BITS: u32 = 4;
pub(in crate::store) const SHARD_COUNT: usize = 1 << SHARD_BITS;

/// The shard of a key hash.
pub(in crate::store) fn shard_of(place: u64) -> usize {
    usize::try_from(place >> (u64::BITS - SHARD_BITS)).expect("four bits fit")
}

/// The rows of one shard, tombstones included.
#[derive(Clone, Debug)]
pub(in crate::store) struct Shard {
    rows: HashTable<Record>,
    seed: u64,
}

impl Shard {
    /// The capacity, in rows, up to which a shard never shrinks.
    const MIN_CAPACITY_TO_SHRINK: usize = 1_024;

    pub(in crate::store) fn new(seed: u64) -> Self {
        Self { rows: HashTable::new(), seed }
    }

    pub(in crate::store) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(in crate::store) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(in crate::store) fn get(&self, key: &[u8]) -> Option<&Record> {
        self.rows.find(self.hash(key), |record| record.key() == key)
    }

    pub(in crate::store) fn iter(&self) -> impl Iterator<Item = &Record> {
        self.rows.iter()
    }

    /// The number of slots, including empty ones.
    pub(in crate::store) fn slot_count(&self) -> usize {
        self.rows.num_buckets()
    }

    /// The record in a slot.
    pub(in crate::store) fn record_at_slot(&self, slot: usize) -> Option<&Record> {
        self.rows.get_bucket(slot)
    }

    /// A record that probably has this key. Unlike [`get`](Self::get), this does not wait for the record's memory.
    pub(in crate::store) fn probable_record(&self, key: &[u8]) -> Option<&Record> {
        self.rows.iter_hash(self.hash(key)).next()
    }

    /// How many rows fit before the shard has to grow.
    pub(in crate::store) fn capacity(&self) -> usize {
        self.rows.capacity()
    }

    /// Grows at once to hold this many rows in all. Each growth hashes all keys again.
    pub(in crate::store) fn grow_to(&mut self, rows: usize) {
        let seed = self.seed;
        self.rows.reserve(rows.saturating_sub(self.len()), |record| xxh3_64_with_seed(record.key(), seed));
    }

    /// Inserts a record; returns the former record of the same key.
    pub(in crate::store) fn replace(&mut self, record: Record) -> Option<Record> {
        self.replace_if(record, |_| true).unwrap_or_default()
    }

    /// As [`replace`](Self::replace), if the key has no record or `replaces` accepts the held one. Otherwise changes
    /// nothing, and returns the metadata of the held one.
    #[inline]
    pub(in crate::store) fn replace_if(
        &mut self,
        record: Record,
        replaces: impl FnOnce(&Record) -> bool,
    ) -> Result<Option<Record>, EntryMeta> {
        let (seed, key) = (self.seed, record.key());
        match self.rows.entry(self.hash(key), |other| other.key() == key, |other| xxh3_64_with_seed(other.key(), seed))
        {
            Entry::Occupied(slot) if !replaces(slot.get()) => Err(slot.get().meta()),
            Entry::Occupied(mut slot) => Ok(Some(std::mem::replace(slot.get_mut(), record))),
            Entry::Vacant(slot) => {
                slot.insert(record);
                Ok(None)
            }
        }
    }

    /// Removes and returns the record of this key.
    pub(in crate::store) fn remove(&mut self, key: &[u8]) -> Option<Record> {
        let slot = self.rows.find_entry(self.hash(key), |record| record.key() == key).ok()?;
        let removed = slot.remove().0;
        let len = self.rows.len();
        if self.rows.capacity() > Self::MIN_CAPACITY_TO_SHRINK && len < self.rows.capacity() / 8 {
            // Release the memory that the table needed at its largest.
            let seed = self.seed;
            self.rows.shrink_to(2 * len, |record| xxh3_64_with_seed(record.key(), seed));
        }
        Some(removed)
    }

    #[inline]
    fn hash(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, self.seed)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::crdt::Dot;
    use crate::id::ReplicaId;
    use crate::time::Stamp;

    fn record(key: u16, seq: u64) -> Record {
        let (author, stamp) = (ReplicaId(1), Stamp(seq));
        let dot = Dot { replica: author, seq };
        let meta = EntryMeta { dot, stamp, rank_time: stamp, rank_author: author, expires: None, is_tombstone: false };
        Record::new(&key.to_be_bytes(), meta, b"")
    }

    #[test]
    fn a_shard_releases_memory_after_removals() {
        let mut shard = Shard::new(1);
        (0..10_000).for_each(|key| _ = shard.replace(record(key, 1)));
        let full = shard.rows.capacity();
        (0..10_000).for_each(|key| assert!(shard.remove(&u16::to_be_bytes(key)).is_some()));
        assert!(
            full >= 10_000 && shard.rows.capacity() <= Shard::MIN_CAPACITY_TO_SHRINK,
            "{full}, {}",
            shard.rows.capacity()
        );
    }

    proptest! {
        #[cfg(feature = "slow-tests")]
        #[test]
        fn a_shard_is_a_map(steps in prop::collection::vec((any::<bool>(), 0_u16..300), 0..1_000), seed: u64) {
            let (mut shard, mut map) = (Shard::new(seed), BTreeMap::new());
            let seq_of = |record: &Record| record.meta().dot.seq;
            for (seq, (puts, key)) in (1..).zip(steps) {
                let former = if puts { shard.replace(record(key, seq)) } else { shard.remove(&key.to_be_bytes()) };
                let expected = if puts { map.insert(key, seq) } else { map.remove(&key) };
                prop_assert_eq!(former.as_ref().map(seq_of), expected);
            }
            prop_assert_eq!(shard.len(), map.len());
            for key in 0..300 {
                prop_assert_eq!(shard.get(&u16::to_be_bytes(key)).map(seq_of), map.get(&key).copied());
            }
            let mut rows: Vec<_> = shard.iter().map(|record| (record.key().to_vec(), seq_of(record))).collect();
            rows.sort_unstable();
            prop_assert!(rows.into_iter().eq(map.into_iter().map(|(key, seq)| (key.to_be_bytes().to_vec(), seq))));
        }
    }
}
