//! The causal context: which writes are known.
//!
//! ```text
//!   replica 7:   base = 5        extra = [8..=9, 12..=12]
//!                1 2 3 4 5 . . 8 9 . . 12      6, 7, 10 and 11 are missing: a *gap*
//! ```
//!
//! For each replica, all writes up to a base are known, and some intervals beyond it. Joining two contexts is set
//! union, so it is commutative, associative and idempotent. Contexts are stored in normal form: intervals are sorted
//! and disjoint, they touch neither each other nor the base, and no replica is listed without a write. So equal sets
//! are equal values and encode to equal bytes.

mod encoding;
mod gaps;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

use super::Dot;
use crate::id::ReplicaId;

/// The set of known writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CausalContext {
    replicas: BTreeMap<ReplicaId, SeenSeqRanges>,
    /// Derived: the replicas with a gap. It is read after every merge.
    gaps: BTreeSet<ReplicaId>,
    /// Derived: the number of intervals beyond all bases.
    extra_intervals: usize,
    /// Derived: the sum of all bases. It is read for every digest.
    base_sum: u128,
}

/// The known writes of one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct SeenSeqRanges {
    base: u64,
    /// The intervals beyond the base, from first to last. A tree, not a list: a session brings the rows of an author
    /// shard by shard, and half-way there may be as many intervals as rows.
    extra: BTreeMap<u64, u64>,
    /// The wrapping sum of the hashes of those intervals.
    extra_hash: u64,
}

impl SeenSeqRanges {
    #[inline]
    fn hash(&self, author: ReplicaId) -> u64 {
        hash_numbers(&[author.0, self.base, self.extra.len() as u64, self.extra_hash])
    }

    fn contains(&self, seq: u64) -> bool {
        if seq <= self.base {
            return seq > 0;
        }
        self.extra.range(..=seq).next_back().is_some_and(|(_, &last)| seq <= last)
    }

    fn contains_range(&self, first: u64, last: u64) -> bool {
        let first = first.max(self.base.saturating_add(1));
        let within = || self.extra.range(..=first).next_back().is_some_and(|(_, &end)| last <= end);
        last <= self.base || within()
    }

    /// Adds a range; returns whether anything in it was unknown.
    fn add_range(&mut self, first: u64, last: u64) -> bool {
        let mut first = first.max(self.base.saturating_add(1));
        let mut last = last;
        if last < first || last <= self.base {
            return false;
        }
        // Merges all intervals that overlap or touch the new one, from the highest down.
        while let Some((&start, &end)) = self.extra.range(..=last.saturating_add(1)).next_back() {
            if start <= first && last <= end {
                return false;
            }
            if end.saturating_add(1) < first {
                break;
            }
            self.extra.remove(&start);
            self.extra_hash = self.extra_hash.wrapping_sub(hash_numbers(&[start, end]));
            (first, last) = (first.min(start), last.max(end));
        }
        if first == self.base.saturating_add(1) {
            self.base = last;
        } else {
            self.insert_interval(first, last);
        }
        true
    }

    fn insert_interval(&mut self, first: u64, last: u64) {
        self.extra.insert(first, last);
        self.extra_hash = self.extra_hash.wrapping_add(hash_numbers(&[first, last]));
    }
}

fn update_replicas_with_gaps(gaps: &mut BTreeSet<ReplicaId>, replica: ReplicaId, seen: &SeenSeqRanges) {
    if seen.extra.is_empty() {
        gaps.remove(&replica)
    } else {
        gaps.insert(replica)
    };
}

fn hash_numbers<const N: usize>(numbers: &[u64; N]) -> u64 {
    let mut bytes = [[0; 8]; N];
    for (slot, number) in bytes.iter_mut().zip(numbers) {
        *slot = number.to_le_bytes();
    }
    xxh3_64(bytes.as_flattened())
}

impl CausalContext {
    /// The most intervals that a decoded context may have, including bases.
    pub const MAX_INTERVALS: usize = 65_536;

    /// The most bytes of an encoded context, without the number of its replicas: half of a frame. The other half is for
    /// the roster and the member list, which a session sends with it. A larger context is truncated when it is sent.
    pub const MAX_BYTES: usize = 512 << 10;

    /// An empty context.
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether this write is known.
    pub fn contains(&self, dot: Dot) -> bool {
        self.replicas.get(&dot.replica).is_some_and(|seen| seen.contains(dot.seq))
    }

    /// Whether all writes of a replica from `first` to `last` are known.
    pub(crate) fn contains_range(&self, replica: ReplicaId, first: u64, last: u64) -> bool {
        self.replicas.get(&replica).is_some_and(|seen| seen.contains_range(first, last))
    }

    /// Adds one write; returns whether it was unknown. There is no write 0.
    pub fn add(&mut self, dot: Dot) -> bool {
        self.add_range(dot.replica, dot.seq, dot.seq)
    }

    /// Adds the writes `first..=last` of a replica; returns whether any of them was unknown.
    pub fn add_range(&mut self, replica: ReplicaId, first: u64, last: u64) -> bool {
        if last == 0 || first > last {
            return false;
        }
        self.add_range_with_metric_delta(replica, first, last, |_| 0).is_some()
    }

    /// Adds a write, as [`add_range`](Self::add_range) does. If the write was unknown, returns the wrapping change of
    /// the [`replica_hash`](Self::replica_hash) of its replica.
    pub fn add_with_hash_delta(&mut self, Dot { replica, seq }: Dot) -> Option<u64> {
        (seq > 0).then(|| self.add_range_with_metric_delta(replica, seq, seq, |seen| seen.hash(replica)))?
    }

    /// Adds a range that is not empty. If any of it was unknown, returns by how much `measure` has changed.
    fn add_range_with_metric_delta(
        &mut self,
        replica: ReplicaId,
        first: u64,
        last: u64,
        measure: impl Fn(&SeenSeqRanges) -> u64,
    ) -> Option<u64> {
        let (before, seen) = match self.replicas.entry(replica) {
            Entry::Occupied(seen) => (measure(seen.get()), seen.into_mut()),
            Entry::Vacant(place) => (0, place.insert(SeenSeqRanges::default())),
        };
        let (gaps, base) = (seen.extra.len(), seen.base);
        if !seen.add_range(first, last) {
            return None;
        }
        self.base_sum += u128::from(seen.base - base);
        if seen.extra.len() != gaps {
            self.extra_intervals = self.extra_intervals - gaps + seen.extra.len();
            update_replicas_with_gaps(&mut self.gaps, replica, seen);
        }
        Some(measure(seen).wrapping_sub(before))
    }

    /// Adds everything that `other` knows; returns whether any of it was unknown.
    pub fn join(&mut self, other: &Self) -> bool {
        let mut changed = false;
        for (&replica, theirs) in &other.replicas {
            let ours = self.replicas.entry(replica).or_default();
            self.extra_intervals -= ours.extra.len();
            self.base_sum -= u128::from(ours.base);
            changed |= ours.add_range(1, theirs.base);
            for (&first, &last) in &theirs.extra {
                changed |= ours.add_range(first, last);
            }
            self.extra_intervals += ours.extra.len();
            self.base_sum += u128::from(ours.base);
            update_replicas_with_gaps(&mut self.gaps, replica, ours);
        }
        changed
    }

    /// Whether everything that `other` knows is known here.
    pub fn includes(&self, other: &Self) -> bool {
        !self.clone().join(other)
    }

    /// Whether `other` knows every write that is known here, except those of `authors`.
    pub fn is_subset_ignoring(&self, other: &Self, authors: &[ReplicaId]) -> bool {
        self.replicas.iter().filter(|(replica, _)| !authors.contains(replica)).all(|(replica, seen)| {
            other.replicas.get(replica).is_some_and(|theirs| {
                let bases = theirs.contains_range(1, seen.base);
                bases && seen.extra.iter().all(|(&first, &last)| theirs.contains_range(first, last))
            })
        })
    }

    /// The sequence number up to which every write of this replica is known.
    pub fn contiguous_seq(&self, replica: ReplicaId) -> u64 {
        self.replicas.get(&replica).map_or(0, |seen| seen.base)
    }

    /// The highest known sequence number of this replica, also after a gap.
    pub(crate) fn last_seq(&self, replica: ReplicaId) -> u64 {
        let Some(seen) = self.replicas.get(&replica) else { return 0 };
        seen.extra.last_key_value().map_or(seen.base, |(_, last)| *last)
    }

    /// How many writes are known, without those after a gap. The number wraps around, since a forged write may have the
    /// highest sequence number. So compare two of them by their difference.
    pub fn contiguous_dot_count(&self) -> u64 {
        u64::try_from(self.base_sum & u128::from(u64::MAX)).expect("the upper half is masked")
    }

    /// Whether any write of this replica is known.
    pub fn has_dots_of(&self, replica: ReplicaId) -> bool {
        self.replicas.contains_key(&replica)
    }

    /// The replicas with a gap, which is a known write after an unknown one, in order.
    pub fn replicas_with_gaps(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.gaps.iter().copied()
    }

    /// The replicas of which some write is known, in order.
    pub fn replicas(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.replicas.keys().copied()
    }

    /// The known writes of one replica.
    pub fn of_replica(&self, replica: ReplicaId) -> Self {
        let mut part = Self::new();
        if let Some(seen) = self.replicas.get(&replica) {
            part.add_range(replica, 1, seen.base);
            seen.extra.iter().for_each(|(first, last)| _ = part.add_range(replica, *first, *last));
        }
        part
    }

    /// Forgets a replica; returns whether any write of it was known.
    pub fn remove_replica(&mut self, replica: ReplicaId) -> bool {
        self.gaps.remove(&replica);
        let Some(removed) = self.replicas.remove(&replica) else { return false };
        self.extra_intervals -= removed.extra.len();
        self.base_sum -= u128::from(removed.base);
        true
    }

    /// Whether nothing is known.
    pub fn is_empty(&self) -> bool {
        self.replicas.is_empty()
    }

    /// How many intervals the context consists of, including bases.
    pub fn interval_count(&self) -> usize {
        self.replicas.len() + self.extra_intervals
    }

    /// Whether one more interval would be needed to add this write: no write next to it is known.
    pub fn needs_new_interval(&self, Dot { replica, seq }: Dot) -> bool {
        let is_known =
            |seen: &SeenSeqRanges| [seq - 1, seq, seq.saturating_add(1)].into_iter().any(|near| seen.contains(near));
        seq > 1 && !self.replicas.get(&replica).is_some_and(is_known)
    }

    /// A hash of the known writes of one replica, computed in constant time. It is equal on every host for the same
    /// writes, and 0 if none is known.
    pub fn replica_hash(&self, replica: ReplicaId) -> u64 {
        self.replicas.get(&replica).map_or(0, |seen| seen.hash(replica))
    }

    /// The wrapping sum of [`replica_hash`](Self::replica_hash) over the replicas that `choose` selects. A sum can be
    /// updated while dots are added one by one.
    pub fn hash_where(&self, mut choose: impl FnMut(ReplicaId) -> bool) -> u64 {
        let chosen = self.replicas().filter(|replica| choose(*replica));
        chosen.fold(0, |sum: u64, replica| sum.wrapping_add(self.replica_hash(replica)))
    }

    /// Forgets all writes except those up to the base of each replica that `keep` selects.
    pub fn retain_contiguous(&mut self, mut keep: impl FnMut(ReplicaId) -> bool) {
        self.replicas.retain(|replica, seen| {
            *seen = SeenSeqRanges { base: seen.base, ..SeenSeqRanges::default() };
            seen.base > 0 && keep(*replica)
        });
        self.gaps.clear();
        self.extra_intervals = 0;
        self.base_sum = self.replicas.values().map(|seen| u128::from(seen.base)).sum();
    }
}

impl FromIterator<Dot> for CausalContext {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut context = Self::new();
        for dot in dots {
            context.add(dot);
        }
        context
    }
}

/// The error of joining contexts. Joining cannot fail, so no value of this type exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InfallibleMergeError {}

impl crdts::CvRDT for CausalContext {
    type Validation = InfallibleMergeError;

    fn validate_merge(&self, _other: &Self) -> Result<(), Self::Validation> {
        Ok(())
    }

    fn merge(&mut self, other: Self) {
        self.join(&other);
    }
}

#[cfg(test)]
mod tests;
