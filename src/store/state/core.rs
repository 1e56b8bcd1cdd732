//! The state that changes under the store's one lock: clock, counter, context, sums, outbox, promises.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::arena_handles::ArenaHandles;
use super::buckets::{Digest, RowHashSums};
use super::clock_jump_table::ClockJumpTable;
use super::confirmations::Confirmations;
use super::creations::Creations;
use super::disk_log::DiskLog;
use super::durable::Durability;
use super::ended::FoldSchedule;
use super::journal_edit::JournalEdit;
use super::outbox::OutboxQueue;
use super::pending_changes::PendingChangeNotifications;
use super::published_time::PublishedTime;
use super::retained_tombstones::RetainedTombstones;
use super::shape_wait::ShapeWait;
use super::stability::StableTimeTracker;
use crate::crdt::{CausalContext, Dot, Entry, EntryMeta, RowKey};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::rows::row::TableName;
use crate::store::rows::table::StoredTable;
use crate::store::{StoreConfig, StoreStats, StoreWriteError};
use crate::time::{HybridClock, Now, Stamp, Timeline};

/// A table and a key, with the hash of the key, which chooses shard and bucket.
#[derive(Clone, Copy)]
pub(in crate::store) struct HashedTableKey<'a> {
    pub(in crate::store) table: &'a StoredTable,
    pub(in crate::store) key: &'a [u8],
    pub(in crate::store) key_hash: u64,
}

impl<'a> HashedTableKey<'a> {
    #[inline]
    pub(in crate::store) fn new(table: &'a StoredTable, key: &'a [u8]) -> Self {
        Self { table, key, key_hash: table.key_hash(key) }
    }

    pub(in crate::store) fn entry(&self) -> Option<Entry> {
        self.table.entry(self.key_hash, self.key)
    }

    pub(in crate::store) fn meta(&self) -> Option<EntryMeta> {
        self.table.meta(self.key_hash, self.key)
    }

    /// Whether the key has no entry, or one of a lower rank.
    pub(in crate::store) fn is_outranked_by(&self, entry: &Entry) -> bool {
        self.meta().is_none_or(|held| entry.rank() > held.rank())
    }

    /// Checks that the table's quota allows this value instead of the current one. A smaller value always fits.
    #[inline]
    pub(in crate::store) fn check_quota(&self, value: &[u8]) -> Result<(), StoreWriteError> {
        let quota = self.table.quota();
        if quota == u64::MAX {
            return Ok(());
        }
        let former = self.table.live_row_bytes_of_key(self.key_hash, self.key);
        let (before, new) = (self.table.bytes(), (self.key.len() + value.len()) as u64);
        if new > former && before - former + new > quota {
            let (table, needed) = (self.table.name().clone(), new - former);
            return Err(StoreWriteError::Quota { table, needed, bytes: before, quota });
        }
        Ok(())
    }
}

/// An entry of an index by time: when a tombstone may be collected or a row expires, with its table and key.
pub(in crate::store) type TimeIndexEntry = (Stamp, TableName, RowKey);

#[derive(Debug)]
pub(in crate::store) struct StoreState {
    pub(in crate::store) replica: ReplicaId,
    pub(in crate::store) clock: HybridClock,
    pub(in crate::store) gaps: ClockJumpTable,
    /// See [`Store::time_lag`](crate::store::Store::time_lag).
    pub(in crate::store) time_lag: Duration,
    pub(in crate::store) seq: u64,
    /// The highest sequence number that this replica has given to a row of the application.
    pub(in crate::store) last_application_seq: u64,
    pub(in crate::store) context: CausalContext,
    /// Dots of merged rows that are not in the context yet: see `deferred_dots`.
    pub(in crate::store) deferred_dots: DeferredDots,
    pub(in crate::store) roster: BTreeSet<ReplicaId>,
    pub(in crate::store) outbox: OutboxQueue,
    pub(in crate::store) stability: StableTimeTracker,
    pub(in crate::store) confirmations: Confirmations,
    pub(in crate::store) sums: RowHashSums,
    pub(in crate::store) tombstones: BTreeSet<TimeIndexEntry>,
    /// The rows that expire, ordered by time.
    pub(in crate::store) expiring: BTreeSet<TimeIndexEntry>,
    pub(in crate::store) arena_handles: ArenaHandles,
    /// While `expiring` is rebuilt for a new timeline: the former timeline, and the rows that it still orders.
    pub(in crate::store) unmigrated: Option<(Arc<Timeline>, BTreeSet<TimeIndexEntry>)>,
    /// Whether local writes are sent to other replicas.
    pub(in crate::store) is_replicated: bool,
    /// Whether there are no other members to send to at present.
    pub(in crate::store) is_alone: bool,
    pub(in crate::store) stats: StoreStats,
    /// The stamp up to which tombstones were collected, here or on the replica that this one pulled from.
    pub(in crate::store) gc_floor: Stamp,
    /// How many entries here carry a dot of each author.
    pub(in crate::store) entries_per_author: BTreeMap<ReplicaId, u64>,
    /// While set, reports repeat the last promise, until everything it covers is stable: see `departed`.
    pub(in crate::store) are_promises_frozen: bool,
    /// Whether the last check found more departed authors than are to be kept.
    pub(in crate::store) has_too_many_authors: bool,
    pub(in crate::store) fold_schedule: FoldSchedule,
    pub(in crate::store) durability: Durability,
    pub(in crate::store) creations: Creations,
    pub(in crate::store) retained_tombstones: RetainedTombstones,
    pub(in crate::store) shape_wait: ShapeWait,
    pub(in crate::store) published_time: Arc<PublishedTime>,
    /// The authors that gave one dot to two writes: see `reused_dots`.
    pub(in crate::store) authors_with_reused_dots: BTreeSet<ReplicaId>,
    /// The sorted dots of all entries, from the first need in a comparison of buckets until the next collection.
    pub(in crate::store) held_dots: Option<Vec<Dot>>,
    /// Set if the store has a disk.
    pub(in crate::store) disk_log: Option<DiskLog>,
    /// Changes that were not reported to the watchers yet.
    pub(in crate::store) pending_changes: PendingChangeNotifications,
    /// The edits of the current write, while it is recorded.
    pub(in crate::store) edits: Option<Vec<JournalEdit>>,
    /// The departed authors that are being forgotten.
    pub(in crate::store) authors_being_forgotten: BTreeSet<ReplicaId>,
    /// Hashes of the context, updated dot by dot: one for the roster, one for departed
    /// authors that are not being forgotten.
    members_hash: u64,
    pub(in crate::store) departed_hash: u64,
    #[cfg(feature = "sabotage")]
    pub(in crate::store) injected_contexts: std::collections::BTreeMap<ReplicaId, CausalContext>,
}

/// Many dots in no order, at eight bytes each.
#[derive(Debug, Default)]
pub(in crate::store) struct DeferredDots {
    pub(in crate::store) seqs_by_author: BTreeMap<ReplicaId, Vec<u64>>,
    pub(in crate::store) count: usize,
}

impl DeferredDots {
    pub(in crate::store) fn push(&mut self, dot: Dot) {
        self.seqs_by_author.entry(dot.replica).or_default().push(dot.seq);
        self.count += 1;
    }
}

impl StoreState {
    pub(in crate::store) fn new(config: &StoreConfig) -> Self {
        Self {
            replica: config.replica,
            clock: HybridClock::default(),
            gaps: ClockJumpTable::default(),
            time_lag: Duration::ZERO,
            seq: 0,
            context: CausalContext::new(),
            deferred_dots: DeferredDots::default(),
            roster: BTreeSet::from([config.replica]),
            outbox: OutboxQueue::new(config.outbox_bytes),
            stability: StableTimeTracker::new(config.replica),
            confirmations: Confirmations::default(),
            sums: RowHashSums::default(),
            tombstones: BTreeSet::new(),
            expiring: BTreeSet::new(),
            arena_handles: ArenaHandles::default(),
            unmigrated: None,
            is_replicated: config.sends,
            is_alone: false,
            stats: StoreStats::default(),
            gc_floor: Stamp::default(),
            entries_per_author: BTreeMap::new(),
            authors_being_forgotten: BTreeSet::new(),
            are_promises_frozen: false,
            has_too_many_authors: false,
            fold_schedule: FoldSchedule::default(),
            durability: Durability::default(),
            creations: Creations::default(),
            retained_tombstones: RetainedTombstones::new(config.hash_seed),
            shape_wait: ShapeWait::default(),
            published_time: Arc::default(),
            authors_with_reused_dots: BTreeSet::new(),
            held_dots: None,
            last_application_seq: 0,
            disk_log: None,
            pending_changes: PendingChangeNotifications::default(),
            edits: None,
            members_hash: 0,
            departed_hash: 0,
            #[cfg(feature = "sabotage")]
            injected_contexts: std::collections::BTreeMap::new(),
        }
    }

    /// Adds an edit to the journal, if the current write is recorded.
    pub(in crate::store) fn append_edit_to_journal(&mut self, edit: impl FnOnce() -> JournalEdit) {
        if let Some(edits) = &mut self.edits {
            edits.push(edit());
        }
    }

    /// Draws a stamp above every stamp seen.
    pub(in crate::store) fn next_stamp(&mut self, now: Now) -> Stamp {
        if is_broken(Rule::WallClockOnly) { self.clock.estimated_cluster_time(now) } else { self.clock.tick(now) }
    }

    /// Draws the next dot of this replica and adds it to the context.
    pub(in crate::store) fn next_dot(&mut self) -> Dot {
        self.seq += 1;
        let dot = Dot { replica: self.replica, seq: self.seq };
        self.add_dot(dot);
        dot
    }

    pub(in crate::store) fn add_dot(&mut self, dot: Dot) -> bool {
        let Some(change) = self.context.add_with_hash_delta(dot) else { return false };
        if self.roster.contains(&dot.replica) {
            self.members_hash = self.members_hash.wrapping_add(change);
        } else if !self.authors_being_forgotten.contains(&dot.replica) {
            self.departed_hash = self.departed_hash.wrapping_add(change);
        }
        true
    }

    /// Joins the context of another replica, except for this replica's own writes, all of which it knows already.
    ///
    /// A faulty replica can claim any number of intervals. If they are too many, only the bases of members are joined.
    /// Knowing less than possible is always safe.
    pub(in crate::store) fn join_context(&mut self, mut other: CausalContext) {
        other.remove_replica(self.replica);
        if self.would_overflow_context(&other) {
            other.retain_contiguous(|replica| self.roster.contains(&replica));
        }
        if self.context.join(&other) {
            self.rehash_context();
        }
    }

    /// Whether the context would grow beyond what can be sent. During a large session the context may be larger, and
    /// then shrinks when the session ends. If it would, only the gapless prefix of each author is joined.
    fn would_overflow_context(&self, other: &CausalContext) -> bool {
        let (ours, theirs) = (self.context.interval_count(), other.interval_count());
        let most = ours.max(CausalContext::MAX_INTERVALS);
        let joined = || {
            let mut joined = self.context.clone();
            joined.join(other);
            joined.interval_count()
        };
        ours + theirs > most && joined() > most
    }

    pub(in crate::store) fn replace_context(&mut self, context: CausalContext) {
        self.context = context;
        self.rehash_context();
    }

    pub(in crate::store) fn rehash_context(&mut self) {
        self.members_hash = self.context.hash_where(|replica| self.roster.contains(&replica));
        let lasts = |replica| !self.roster.contains(&replica) && !self.authors_being_forgotten.contains(&replica);
        self.departed_hash = self.context.hash_where(lasts);
    }

    /// The hash of the context for departed authors.
    pub(in crate::store) fn departed_authors_context_hash(&self) -> u64 {
        self.departed_hash
    }

    /// Adds members to the roster and removes others; returns whether any was removed.
    pub(in crate::store) fn change_roster(&mut self, come: &[ReplicaId], gone: &[ReplicaId], fingerprint: u64) -> bool {
        let before = self.roster.len();
        for replica in gone.iter().filter(|replica| self.roster.remove(*replica)) {
            let hash = self.context.replica_hash(*replica);
            self.members_hash = self.members_hash.wrapping_sub(hash);
            if !self.authors_being_forgotten.contains(replica) {
                self.departed_hash = self.departed_hash.wrapping_add(hash);
            }
        }
        let lost = self.roster.len() < before;
        for replica in come.iter().filter(|replica| self.roster.insert(**replica)) {
            let hash = self.context.replica_hash(*replica);
            self.members_hash = self.members_hash.wrapping_add(hash);
            if !self.authors_being_forgotten.contains(replica) {
                self.departed_hash = self.departed_hash.wrapping_sub(hash);
            }
        }
        self.stability.change_roster(come, gone, fingerprint);
        self.confirmations.remove_members(gone);
        lost
    }

    pub(in crate::store) fn digest(&self) -> Digest {
        let blind = is_broken(Rule::BlindDigest);
        Digest {
            context: self.members_hash,
            root: if blind { 0 } else { self.sums.rows_digest() },
            owners: if blind { 0 } else { self.sums.owner_rows_digest() },
            departed: self.departed_hash,
        }
    }
}
