//! Unseeded hashes that all replicas must agree on, for digests, buckets and shards. They use xxh3, whose output is
//! stable across hosts and releases.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::row::TableName;
use crate::crdt::EntryMeta;

/// The hash of a table's name, which seeds the hashes of its keys.
pub(in crate::store) fn table_hash(table: &TableName) -> u64 {
    xxh3_64(table.as_str().as_bytes())
}

/// The hash of a key: its top bits choose shard and bucket. The same on all replicas.
#[inline]
pub(in crate::store) fn key_hash(table_hash: u64, key: &[u8]) -> u64 {
    xxh3_64_with_seed(key, table_hash)
}

/// The hash of one live row, over table, key (both in `place`), dot, rank and value.
#[inline]
pub(in crate::store) fn row_hash(place: u64, entry: &EntryMeta, value: &[u8]) -> u64 {
    let mut bytes = [0; 41];
    let words = [place, entry.dot.replica.0, entry.dot.seq, entry.rank_time.0, entry.rank_author.0];
    for (slot, word) in bytes.chunks_exact_mut(8).zip(words) {
        slot.copy_from_slice(&word.to_le_bytes());
    }
    bytes[40] = u8::from(entry.is_tombstone);
    xxh3_64_with_seed(&bytes, xxh3_64(value))
}

/// A hash of a list of numbers.
pub(in crate::store) fn hash_numbers(numbers: &[u64]) -> u64 {
    let mut hasher = xxhash_rust::xxh3::Xxh3Default::new();
    for number in numbers {
        hasher.update(&number.to_le_bytes());
    }
    hasher.digest()
}
