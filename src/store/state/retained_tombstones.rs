//! Retained tombstones: what is left of collected tombstones while an evicted member may return with the removed rows.
//!
//! A note says that each put of a key below some rank was replaced. This replica has seen that happen, and infers
//! nothing from an absence. So a note removes only what the tombstone would have removed. Notes are in memory, and
//! a joining node gets those of its contact node. The other members get an ordinary tombstone when such a put returns.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::crdt::{EntryMeta, Rank};
use crate::id::ReplicaId;
use crate::store::rows::row::TableName;
use crate::time::{Instant, Stamp};

/// So many notes are always kept. One takes about 70 bytes.
const MAX_RETAINED_TOMBSTONES: usize = 250_000;

/// So many further notes are dropped together.
const NOTE_TRIM_BATCH: usize = MAX_RETAINED_TOMBSTONES / 8;

/// About 160 kB.
const NOTES_PER_PART: usize = 4_096;

/// Some of the notes of a member, for a joining node. The wire has these fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RetainedTombstonesPart {
    seed: u64,
    horizon: Stamp,
    span: Duration,
    notes: Vec<SentNote>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct SentNote {
    key_hash: u64,
    rank: (Stamp, ReplicaId, bool),
    seconds_left: u32,
}

#[derive(Clone, Copy, Debug)]
struct Note {
    /// Puts below this rank were replaced.
    rank: Rank,
    until: Instant,
}

impl Note {
    /// The lowest stay. An evicted member rather holds an old row, and a row that has expired seldom replaced one that
    /// does not expire.
    fn trim_order(&self) -> (bool, Rank) {
        (!self.rank.is_tombstone, self.rank)
    }
}

/// The last eviction.
#[derive(Clone, Copy, Debug)]
struct Horizon {
    /// The evicted members have no later row from this side.
    stamp: Stamp,
    until: Instant,
}

#[derive(Debug)]
pub(in crate::store) struct RetainedTombstones {
    /// Keeps a writer from choosing keys whose hashes collide.
    seed: u64,
    horizon: Option<Horizon>,
    by_key_hash: BTreeMap<u64, Note>,
    next_expiry: Option<Instant>,
}

impl RetainedTombstones {
    pub(in crate::store) fn new(seed: u64) -> Self {
        Self {
            seed: xxh3_64_with_seed(b"sent to other members", seed),
            horizon: None,
            by_key_hash: BTreeMap::new(),
            next_expiry: None,
        }
    }

    /// Until when notes are taken.
    #[inline]
    pub(in crate::store) fn deadline(&self) -> Option<Instant> {
        self.horizon.map(|horizon| horizon.until)
    }

    /// Takes notes of the entries that rank up to `stamp`, and keeps them `until` then.
    pub(in crate::store) fn extend_horizon(&mut self, stamp: Stamp, until: Instant) {
        let horizon = self.horizon.get_or_insert(Horizon { stamp, until });
        horizon.stamp = horizon.stamp.max(stamp);
        horizon.until = horizon.until.max(until);
    }

    /// The rank to note when `former` gives way to `next`, if any.
    pub(in crate::store) fn rank_to_note(&self, former: EntryMeta, next: Option<EntryMeta>) -> Option<Rank> {
        let horizon = self.horizon?.stamp;
        if former.rank_time > horizon {
            return None;
        }
        match next {
            // An entry below the horizon stands for the former one, and is noted when it goes itself.
            Some(next) if next.rank_time <= horizon => None,
            Some(_) => Some(Rank { is_tombstone: true, ..former.rank() }),
            // A put that has expired here may be live by a better clock. Only the earlier ones are gone for sure.
            None if former.is_tombstone => Some(Rank { is_tombstone: former.expires.is_none(), ..former.rank() }),
            None => None,
        }
    }

    pub(in crate::store) fn insert(&mut self, table: &TableName, key: &[u8], rank: Rank) {
        let Some(until) = self.deadline() else { return };
        self.insert_by_hash(self.hash(table, key), rank, until);
    }

    pub(in crate::store) fn parts(&self, now: Instant) -> Vec<RetainedTombstonesPart> {
        let Some(Horizon { stamp: horizon, until }) = self.horizon else { return Vec::new() };
        let to_send = |(key_hash, Note { rank, until }): (&u64, &Note)| SentNote {
            key_hash: *key_hash,
            rank: (rank.time, rank.author, rank.is_tombstone),
            seconds_left: u32::try_from(until.since(now).as_secs()).unwrap_or(u32::MAX),
        };
        let mut notes = self.by_key_hash.iter().map(to_send);
        let mut next_part = |_| {
            let notes = notes.by_ref().take(NOTES_PER_PART).collect();
            RetainedTombstonesPart { seed: self.seed, horizon, span: until.since(now), notes }
        };
        (0..=self.by_key_hash.len() / NOTES_PER_PART).map(&mut next_part).collect()
    }

    /// Takes over notes of the contact node, and the seed of their hashes.
    pub(in crate::store) fn adopt(&mut self, part: &RetainedTombstonesPart, now: Instant, max_span: Duration) {
        self.seed = part.seed;
        self.extend_horizon(part.horizon, now + part.span.min(max_span));
        for SentNote { key_hash, rank: (time, author, is_tombstone), seconds_left } in part.notes.iter().cloned() {
            let until = now + Duration::from_secs(seconds_left.into()).min(max_span);
            self.insert_by_hash(key_hash, Rank { time, author, is_tombstone }, until);
        }
    }

    /// Drops the notes of a lost contact node. Without its newer rows, they would remove the only value of a key.
    pub(in crate::store) fn clear(&mut self) {
        self.by_key_hash.clear();
        self.next_expiry = None;
    }

    fn insert_by_hash(&mut self, hash: u64, rank: Rank, until: Instant) {
        let note = self.by_key_hash.entry(hash).or_insert(Note { rank, until });
        *note = Note { rank: note.rank.max(rank), until };
        self.next_expiry = Some(self.next_expiry.map_or(until, |next| next.min(until)));
        if self.by_key_hash.len() > MAX_RETAINED_TOMBSTONES + NOTE_TRIM_BATCH {
            self.trim(MAX_RETAINED_TOMBSTONES);
        }
    }

    /// Whether this is a put that was replaced here.
    #[inline]
    pub(in crate::store) fn covers(&self, table: &TableName, key: &[u8], rank: Rank) -> bool {
        self.horizon.is_some_and(|horizon| rank.time <= horizon.stamp)
            && !rank.is_tombstone
            && self.by_key_hash.get(&self.hash(table, key)).is_some_and(|note| rank < note.rank)
    }

    pub(in crate::store) fn expire(&mut self, now: Instant) {
        self.horizon.take_if(|horizon| horizon.until <= now);
        if self.next_expiry.is_some_and(|at| at <= now) {
            self.by_key_hash.retain(|_, note| now < note.until);
            self.next_expiry = self.by_key_hash.values().map(|note| note.until).min();
        }
    }

    fn trim(&mut self, count: usize) {
        let mut order: Vec<_> = self.by_key_hash.values().map(Note::trim_order).collect();
        let (_, first_dropped, _) = order.select_nth_unstable(count);
        self.by_key_hash.retain(|_, note| note.trim_order() < *first_dropped);
    }

    fn hash(&self, table: &TableName, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, xxh3_64_with_seed(table.as_str().as_bytes(), self.seed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::Dot;
    use crate::id::ReplicaId;

    const END: u64 = 1_000;

    fn put(time: u64) -> EntryMeta {
        let stamp = Stamp(time);
        let dot = Dot { replica: ReplicaId(1), seq: time };
        EntryMeta { dot, stamp, rank_time: stamp, rank_author: dot.replica, expires: None, is_tombstone: false }
    }

    fn removal(time: u64) -> EntryMeta {
        EntryMeta { is_tombstone: true, ..put(time) }
    }

    fn expiry(time: u64) -> EntryMeta {
        EntryMeta { expires: Some(Stamp(time + 1)), ..removal(time) }
    }

    /// The horizon is 100. The key of each change is its position.
    fn notes_after(changes: &[(EntryMeta, Option<EntryMeta>)]) -> RetainedTombstones {
        let mut notes = RetainedTombstones::new(7);
        notes.extend_horizon(Stamp(100), Instant::from_nanos(END));
        for (key, (former, next)) in (0..).zip(changes) {
            if let Some(rank) = notes.rank_to_note(*former, *next) {
                notes.insert(&TableName::new("cars").unwrap(), &[key], rank);
            }
        }
        notes
    }

    fn last_covered_put(notes: &RetainedTombstones, key: u8) -> Option<u64> {
        (0..300).rfind(|time| notes.covers(&TableName::new("cars").unwrap(), &[key], put(*time).rank()))
    }

    #[test]
    fn a_note_covers_only_what_was_replaced() {
        let notes = notes_after(&[
            (removal(50), None),
            (put(50), Some(put(200))),
            (expiry(50), None),
            (put(50), Some(expiry(50))),
            (put(50), None),
            (removal(200), None),
        ]);
        let covered = [0, 1, 2, 3, 4, 5].map(|key| last_covered_put(&notes, key));
        assert_eq!(covered, [Some(50), Some(50), Some(49), None, None, None]);
    }

    #[test]
    fn beyond_the_limit_the_oldest_removals_stay() {
        let mut notes = notes_after(&[(expiry(10), None), (removal(30), None), (removal(20), None)]);
        notes.trim(1);
        assert_eq!([0, 1, 2].map(|key| last_covered_put(&notes, key)), [None, None, Some(20)]);
    }

    #[test]
    fn a_later_eviction_extends_no_earlier_note() {
        let mut notes = notes_after(&[(removal(50), None)]);
        notes.extend_horizon(Stamp(200), Instant::from_nanos(2 * END));
        notes.expire(Instant::from_nanos(END - 1));
        assert_eq!(last_covered_put(&notes, 0), Some(50));
        notes.expire(Instant::from_nanos(END));
        assert_eq!(last_covered_put(&notes, 0), None);
        notes.expire(Instant::from_nanos(2 * END));
        assert_eq!(notes.deadline(), None);
    }
}
