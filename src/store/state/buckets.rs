//! Sums over rows, updated incrementally. Two replicas compare them to find out whether and where they differ.
//!
//! A bucket is the wrapping sum of the hashes of its live rows, so a change costs two additions. Tombstones do not
//! count. Replicas collect them at different moments, so counting them would make every collection look like damage,
//! and a repair would bring back what was just collected. No difference is missed: a replica that missed a removal
//! still has a live row, and that row counts.

use std::ops::RangeInclusive;

use serde::{Deserialize, Deserializer, Serialize};

use crate::crdt::codec;
use crate::store::rows::hash;
use crate::store::rows::shard::SHARD_COUNT;

/// Buckets of ordinary rows.
pub(in crate::store) const ROW_DIGEST_BUCKETS: usize = 1_024;
/// Buckets of owner rows.
pub(in crate::store) const OWNER_ROW_DIGEST_BUCKETS: usize = 64;

/// The bucket of a key hash.
pub(in crate::store) fn digest_bucket_of_key_hash(owner: bool, place: u64) -> usize {
    let buckets = if owner { OWNER_ROW_DIGEST_BUCKETS } else { ROW_DIGEST_BUCKETS };
    usize::try_from(place >> (u64::BITS - buckets.ilog2())).expect("ten bits fit")
}

/// The sums of all buckets of a replica.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct BucketHashes {
    pub(in crate::store) rows: Vec<u64>,
    pub(in crate::store) owners: Vec<u64>,
}

impl Default for BucketHashes {
    fn default() -> Self {
        Self { rows: vec![0; ROW_DIGEST_BUCKETS], owners: vec![0; OWNER_ROW_DIGEST_BUCKETS] }
    }
}

impl BucketHashes {
    /// How many buckets differ.
    #[cfg(test)]
    pub fn count_differing(&self, other: &Self) -> usize {
        self.differences(other).count()
    }

    /// The buckets that differ, in order, each with this sum minus the other one.
    pub(crate) fn differences(&self, other: &Self) -> impl Iterator<Item = (Bucket, u64)> {
        let ours = self.rows.iter().chain(&self.owners);
        let theirs = other.rows.iter().chain(&other.owners);
        let differences = ours.zip(theirs).map(|(ours, theirs)| ours.wrapping_sub(*theirs));
        (0..).map(Bucket).zip(differences).filter(|(_, difference)| *difference != 0)
    }
}

/// The number of a bucket. Those of owner rows come last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Bucket(pub(crate) usize);

impl Bucket {
    pub(in crate::store) fn of_key_hash(owner: bool, key_hash: u64) -> Self {
        let first = if owner { ROW_DIGEST_BUCKETS } else { 0 };
        Self(first + digest_bucket_of_key_hash(owner, key_hash))
    }

    /// The buckets of the rows in this shard of a table.
    pub(in crate::store) fn of_shard(owner: bool, shard: usize) -> RangeInclusive<Self> {
        let span = u64::MAX / SHARD_COUNT as u64;
        let lowest_hash = shard as u64 * (span + 1);
        Self::of_key_hash(owner, lowest_hash)..=Self::of_key_hash(owner, lowest_hash + span)
    }
}

impl<'de> Deserialize<'de> for BucketHashes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct UncheckedBucketHashes {
            #[serde(deserialize_with = "codec::bounded::<_, _, ROW_DIGEST_BUCKETS>")]
            rows: Vec<u64>,
            #[serde(deserialize_with = "codec::bounded::<_, _, OWNER_ROW_DIGEST_BUCKETS>")]
            owners: Vec<u64>,
        }
        let UncheckedBucketHashes { rows, owners } = UncheckedBucketHashes::deserialize(deserializer)?;
        if (rows.len(), owners.len()) != (ROW_DIGEST_BUCKETS, OWNER_ROW_DIGEST_BUCKETS) {
            return Err(serde::de::Error::custom("the list of bucket hashes has the wrong length"));
        }
        Ok(Self { rows, owners })
    }
}

/// The sums of the row hashes of a replica: per bucket, and in total.
#[derive(Debug, Default)]
pub(in crate::store) struct RowHashSums {
    pub(in crate::store) buckets: BucketHashes,
    pub(in crate::store) rows: u64,
    pub(in crate::store) owners: u64,
}

impl RowHashSums {
    /// Adds `delta`, by which the change of one row changes its bucket and the total.
    pub(in crate::store) fn add_delta(&mut self, owner: bool, place: u64, delta: u64) {
        let (bucket, total) = if owner {
            (&mut self.buckets.owners[digest_bucket_of_key_hash(owner, place)], &mut self.owners)
        } else {
            (&mut self.buckets.rows[digest_bucket_of_key_hash(owner, place)], &mut self.rows)
        };
        *bucket = bucket.wrapping_add(delta);
        *total = total.wrapping_add(delta);
    }

    pub(in crate::store) fn rows_digest(&self) -> u64 {
        hash::hash_numbers(&[self.rows])
    }

    pub(in crate::store) fn owner_rows_digest(&self) -> u64 {
        hash::hash_numbers(&[self.owners])
    }
}

/// The digest that two replicas exchange: equal digests mean equal tables and equal contexts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Digest {
    /// The causal context for members of the roster.
    pub context: u64,
    /// The ordinary rows.
    pub root: u64,
    /// The owner rows.
    pub owners: u64,
    /// The causal context for replicas outside the roster.
    pub departed: u64,
}
