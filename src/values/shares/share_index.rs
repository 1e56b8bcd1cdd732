//! An index of the shares of each key. The value of a key is computed from its shares.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::slice;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::task::Waker;
use std::time::Duration;

use super::folding::fold_shares_of_key;
use super::lineage::{ReplicaShareLineage, ReplicaSharesOfKey, decode_replica_share_lineage};
use super::share::{self, DecodedReplicaShare, ReplicaShareLayout, ReplicaShareRows};
use super::shares_snapshot::ReplicaShareSnapshot;
use crate::crdt::Value;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::{
    ChangeSink, ChangeSinks, Compactor, RowChange, RowKey, StoreTransaction, StoreWriteError, StoredTable,
};
use crate::time::Stamp;
use crate::util::sync::IgnorePoison as _;
use crate::values::codec::row_codec::RowError;
use crate::values::value::{Counter, MERGE_LAYOUT, TableValue};

/// How many keys are compacted at a time.
const KEYS_PER_COMPACTION_BATCH: usize = 10_000;

/// How many keys are checked for shares to fold at a time.
const KEYS_PER_FOLD_BATCH: usize = 1_000;

const SETTLE_MARGIN: Duration = Duration::from_secs(1);

/// An index over the values of keys. It changes under the same lock as the shares, so both always agree.
pub(crate) trait SecondaryIndex: Any + Send + Sync {
    /// The key is about to change.
    fn before_change(&mut self, live: &ReplicaShareRows);
    /// That key has these live shares now.
    fn after_change(&mut self, key: &Arc<[u8]>, live: &ReplicaShareRows);
    /// The tasks to wake when the lock is released.
    fn take_woken(&mut self) -> Vec<Waker>;
}

/// The shares of a table by encoded key, updated with every change.
pub struct ReplicaShareIndex {
    layout: ReplicaShareLayout,
    state: RwLock<ReplicaShareIndexState>,
    /// Receive the changes of values, after the rows are in place.
    sinks: ChangeSinks<ReplicaShareRows>,
}

#[derive(Default)]
struct ReplicaShareIndexState {
    snapshot: ReplicaShareSnapshot,
    /// The keys with obsolete shares that wait for their removal, or with removal records to look after.
    keys_to_compact: BTreeSet<Box<[u8]>>,
    settled: SettledTime,
    removal_record_bytes: usize,
    /// The last of these keys that was checked.
    compaction_cursor: Box<[u8]>,
    /// The present pass of folding has yet to check the keys below this one. It goes downwards.
    fold_cursor: Option<Arc<[u8]>>,
    secondary: Option<Box<dyn SecondaryIndex>>,
    actors: BTreeMap<Box<[u8]>, ActorOfShare>,
}

/// Follows stable time in two steps. Once a removal is stable, every author has seen it. Once the moment at which that
/// was learned is stable too, so is all that they wrote before.
#[derive(Clone, Copy, Default)]
struct SettledTime {
    up_to: Stamp,
    /// A stable time, and a stamp from a second after it was learned, which covers the difference of clocks.
    pending: Option<(Stamp, Stamp)>,
}

impl SettledTime {
    fn advance(&mut self, writer: &StoreTransaction<'_>) -> Stamp {
        if let Some((stable, _)) = self.pending.take_if(|(_, learned)| writer.is_stable(*learned)) {
            self.up_to = stable;
        }
        self.pending = self.pending.or_else(|| Some((writer.confirmed_time()?, writer.expiry_for_ttl(SETTLE_MARGIN))));
        self.up_to
    }
}

/// An actor of this process, and the share that holds all its operations. It is dropped when that share is not live.
struct ActorOfShare {
    actor: ReplicaId,
    author: ReplicaId,
    version: Stamp,
}

impl ActorOfShare {
    fn is_among(&self, shares: &ReplicaShareRows) -> bool {
        let mut lineages = shares.iter().filter_map(|(key, value)| decode_replica_share_lineage(key, value));
        lineages.any(|(author, lineage)| author == self.author && lineage.version == self.version)
    }
}

impl ReplicaShareIndex {
    /// An empty index for a table with this layout.
    pub fn new(form: ReplicaShareLayout) -> Self {
        Self { layout: form, state: RwLock::default(), sinks: ChangeSinks::default() }
    }

    /// The shares that make up the value of a key; empty if it has none.
    pub fn live_crdt_shares_of_key(&self, key: &[u8]) -> ReplicaShareRows {
        self.read_lock().snapshot.live_crdt_shares_of_key(key)
    }

    /// All shares of a key. A change of the key copies them while they are held.
    pub fn all_crdt_shares_of_key(&self, key: &[u8]) -> Arc<ReplicaSharesOfKey> {
        self.read_lock().snapshot.all_crdt_shares_of_key(key).cloned().unwrap_or_default()
    }

    /// Whether a key has a value.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.read_lock().snapshot.all_crdt_shares_of_key(key).is_some_and(|shares| !shares.live.is_empty())
    }

    /// How many keys have a value.
    pub fn len(&self) -> usize {
        self.read_lock().snapshot.len()
    }

    /// The bytes of the keys and values of all removal records.
    pub(crate) fn removal_record_bytes(&self) -> u64 {
        self.read_lock().removal_record_bytes as u64
    }

    /// Whether no key has a value.
    #[cfg(any(test, feature = "internals"))]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Up to `most` encoded keys in order, from `first` on. Some may have no value.
    pub(crate) fn keys_from(&self, first: &[u8], most: usize) -> Vec<Vec<u8>> {
        self.read_lock().snapshot.shares.keys_from(first, most)
    }

    /// The actor with which this replica may go on writing a key.
    pub(crate) fn actor_of(&self, key: &[u8], replica: ReplicaId) -> Option<ReplicaId> {
        self.read_lock().actors.get(key).filter(|held| held.author == replica).map(|held| held.actor)
    }

    /// Call this after the share of this lineage is put, in the same transaction.
    pub(crate) fn set_actor(&self, key: &[u8], author: ReplicaId, lineage: &ReplicaShareLineage, actor: ReplicaId) {
        let held = ActorOfShare { actor, author, version: lineage.version };
        self.state.write().ignore_poison().actors.insert(key.into(), held);
    }

    /// Call this before the first row is added.
    pub(crate) fn set_secondary_index(&self, index: impl SecondaryIndex) {
        self.state.write().ignore_poison().secondary = Some(Box::new(index));
    }

    /// No row can change meanwhile. If there is no secondary index of this type, an empty one is used.
    pub(crate) fn with_secondary_index<I: SecondaryIndex + Default, R>(
        &self,
        use_index: impl FnOnce(&mut I, &ReplicaShareSnapshot) -> R,
    ) -> R {
        let mut guard = self.state.write().ignore_poison();
        let state = &mut *guard;
        let result = match state.secondary.as_deref_mut().and_then(|index| (index as &mut dyn Any).downcast_mut()) {
            Some(index) => use_index(index, &state.snapshot),
            None => use_index(&mut I::default(), &state.snapshot),
        };
        unlock_and_wake(guard);
        result
    }

    /// A snapshot of the shares of all keys.
    pub fn snapshot(&self) -> ReplicaShareSnapshot {
        self.read_lock().snapshot.clone()
    }

    /// Sends each change of a value to `sink` from now on.
    pub fn watch(&self, sink: Arc<dyn ChangeSink<ReplicaShareRows>>) {
        self.sinks.add(sink);
    }

    /// How many sinks want changes.
    pub fn watcher_count(&self) -> usize {
        self.sinks.len()
    }

    /// Drops the sinks that want no more changes.
    pub fn drop_dead_sinks(&self) {
        self.sinks.drop_dead_sinks();
    }

    /// Takes the lock even if it is poisoned: batches are applied only as a whole.
    fn read_lock(&self) -> RwLockReadGuard<'_, ReplicaShareIndexState> {
        self.state.read().ignore_poison()
    }
}

fn unlock_and_wake(mut state: RwLockWriteGuard<'_, ReplicaShareIndexState>) {
    let woken = state.secondary.as_mut().map(|index| index.take_woken()).unwrap_or_default();
    drop(state);
    for waker in woken {
        waker.wake();
    }
}

impl ReplicaShareIndexState {
    /// Applies what one batch changed of one key. Returns the change of its value if `is_watched`.
    fn apply_changes(
        &mut self,
        is_watched: bool,
        key: &[u8],
        changes: &[(&[u8], &RowChange)],
    ) -> Option<RowChange<ReplicaShareRows>> {
        let Self {
            snapshot: gathered,
            keys_to_compact: needing_compaction,
            actors,
            secondary,
            removal_record_bytes,
            ..
        } = self;
        let mut is_only_folded = true;
        let (old, new) = gathered.modify_crdt_shares_of_key(key, |held_key, shares| {
            let old = is_watched.then(|| shares.live.clone());
            if let Some(index) = secondary {
                index.before_change(&shares.live);
            }
            *removal_record_bytes -= shares.removal_record_bytes();
            for (_, change) in changes {
                is_only_folded &= shares.set_row(&change.key, change.new.as_ref());
            }
            *removal_record_bytes += shares.removal_record_bytes();
            shares.partition_live_and_obsolete();
            if let Some(index) = secondary {
                index.after_change(held_key, &shares.live);
            }
            if actors.get(key).is_some_and(|held| !held.is_among(&shares.live)) && !is_broken(Rule::ActorsReused) {
                actors.remove(key);
            }
            if shares.obsolete.is_empty() && shares.removal_records.is_empty() {
                needing_compaction.remove(key);
            } else if !needing_compaction.contains(key) {
                needing_compaction.insert(key.into());
            }
            (old, is_watched.then(|| shares.live.clone()))
        })?;
        let sum = |group: &Option<ReplicaShareRows>| group.as_ref().map(merge_replica_shares::<Counter>);
        let changed = is_watched && old != new && !(is_only_folded && sum(&old) == sum(&new));
        let value = |group: Option<ReplicaShareRows>| group.filter(|group| !group.is_empty());
        let origin = changes.last()?.1.origin;
        changed.then(|| RowChange { key: RowKey::from(key), old: value(old), new: value(new), origin })
    }
}

impl ChangeSink for ReplicaShareIndex {
    fn on_change(&self, change: &RowChange) -> bool {
        self.on_change_batch(slice::from_ref(change))
    }

    fn on_change_batch(&self, changes: &[RowChange]) -> bool {
        let mut by_key = Vec::with_capacity(changes.len());
        for change in changes {
            // Ignores rows that are not shares: they belong to no key.
            if let Some(key) = share::user_key_of_row_key(&change.key) {
                by_key.push((key, change));
            }
        }
        by_key.sort_by_key(|(key, _)| *key);
        let told: Vec<_> = {
            let mut keys = self.state.write().ignore_poison();
            // Checked under the lock: a watcher that was added before a read receives every change
            // that the read did not show.
            let is_watched = !self.sinks.is_empty();
            let mut told = Vec::new();
            for changes in by_key.chunk_by(|one, next| one.0 == next.0) {
                told.extend(keys.apply_changes(is_watched, changes[0].0, changes));
            }
            unlock_and_wake(keys);
            if self.layout == MERGE_LAYOUT {
                told.retain(|change| distinct_payloads(change.old.as_ref()) != distinct_payloads(change.new.as_ref()));
            }
            told
        };
        if !told.is_empty() {
            self.sinks.notify(&told);
        }
        true
    }
}

/// A merged value depends on nothing else.
fn distinct_payloads(shares: Option<&ReplicaShareRows>) -> BTreeSet<&[u8]> {
    let mut payloads = BTreeSet::new();
    for (key, value) in shares.into_iter().flatten() {
        let share = share::decode_replica_share(key, value).and_then(ReplicaShareLineage::strip_from);
        payloads.insert(share.map_or(&**value, |share| share.payload));
    }
    payloads
}

impl Compactor for ReplicaShareIndex {
    fn has_work(&self) -> bool {
        !self.read_lock().keys_to_compact.is_empty()
    }

    fn compact(&self, table: &StoredTable, writer: &mut StoreTransaction<'_>) -> Result<(), StoreWriteError> {
        // Starts after the last checked key, in a ring, because some keys have to wait for other nodes.
        let needing_compaction: Vec<_> = {
            let mut keys = self.state.write().ignore_poison();
            let ReplicaShareIndexState { keys_to_compact: needing_compaction, compaction_cursor: cursor, .. } =
                &mut *keys;
            let behind = needing_compaction.range::<[u8], _>((Bound::Excluded(&**cursor), Bound::Unbounded));
            let ring =
                behind.chain(needing_compaction.range::<[u8], _>((Bound::Unbounded, Bound::Included(&**cursor))));
            let needing_compaction: Vec<_> = ring.take(KEYS_PER_COMPACTION_BATCH).cloned().collect();
            cursor.clone_from(needing_compaction.last().unwrap_or(&Box::default()));
            needing_compaction
        };
        let settled = self.state.write().ignore_poison().settled.advance(writer);
        for key in needing_compaction {
            let shares = self.all_crdt_shares_of_key(&key);
            for row in shares.removable_rows(&key, table, writer) {
                writer.remove(table, &row)?;
            }
            let has_records = !shares.removal_records.is_empty();
            if has_records
                && !shares.tend_removal_records(&key, (table, writer), settled)?
                && shares.obsolete.is_empty()
            {
                // The next change of the key brings it back.
                self.state.write().ignore_poison().keys_to_compact.remove(&key);
            }
        }
        Ok(())
    }

    fn fold(
        &self,
        table: &StoredTable,
        writer: &mut StoreTransaction<'_>,
        ended: &BTreeSet<ReplicaId>,
        is_new_pass: bool,
    ) -> Result<bool, StoreWriteError> {
        if Some(self.layout) != Counter::SHARES {
            return Ok(false);
        }
        let (keys, has_more) = {
            let mut state = self.state.write().ignore_poison();
            let below = match (state.fold_cursor.take(), is_new_pass) {
                (_, true) => None,
                (None, false) => return Ok(false),
                (cursor, false) => cursor,
            };
            let mut keys = Vec::from_iter(state.snapshot.keys_below(below.as_deref()).take(KEYS_PER_FOLD_BATCH + 1));
            if keys.len() > KEYS_PER_FOLD_BATCH {
                keys.pop();
                state.fold_cursor = keys.last().cloned();
            }
            keys.reverse();
            (keys, state.fold_cursor.is_some())
        };
        for key in keys {
            fold_shares_of_key(&key, &self.all_crdt_shares_of_key(&key), (table, writer), ended)?;
        }
        Ok(has_more)
    }
}

impl std::fmt::Debug for ReplicaShareIndex {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Groups").field("form", &self.layout).field("len", &self.len()).finish_non_exhaustive()
    }
}

/// Combines the shares of a group into a value; `None` if the group is empty.
///
/// # Errors
/// [`RowError::Decode`] if a row is not a share of such a value.
pub fn merge_replica_shares<T: TableValue>(group: &ReplicaShareRows) -> Result<Option<T::Value>, RowError> {
    if group.is_empty() {
        return Ok(None);
    }
    T::fold(&decode_replica_shares::<T>(group)?).map(Some)
}

/// Reads the shares from the rows of a group.
///
/// # Errors
/// [`RowError::Decode`] if a row is not a share.
pub fn decode_replica_shares<T: TableValue>(
    group: &ReplicaShareRows,
) -> Result<Vec<DecodedReplicaShare<'_>>, RowError> {
    decode_shares_of_layout(group, T::SHARES)
}

fn decode_shares_of_layout<'a>(
    group: &'a ReplicaShareRows,
    layout: Option<ReplicaShareLayout>,
) -> Result<Vec<DecodedReplicaShare<'a>>, RowError> {
    let has_lineage = layout.is_some_and(|layout| layout.has_lineage);
    let read = |(key, value): (&'a RowKey, &'a Value)| {
        let share = share::decode_replica_share(key, value)?;
        if has_lineage { ReplicaShareLineage::strip_from(share) } else { Ok(share) }
    };
    group.iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::NodeId;
    use crate::store::Origin;
    use crate::values::encode_value;

    fn share_row(key: &[u8], part: &[u8], replica: u64, payload: &[u8]) -> (RowKey, Value) {
        let author = share::ReplicaShareAuthor::new(ReplicaId(replica), &NodeId::new("larry").unwrap());
        let key = share::replica_share_row_key(key, part, author.replica).unwrap();
        (RowKey::from(key.as_slice()), Value::from(share::replica_share_row_value(author, payload).as_slice()))
    }

    fn share_index<T: TableValue>() -> ReplicaShareIndex {
        ReplicaShareIndex::new(T::SHARES.unwrap())
    }

    fn row_change(row: (RowKey, Value), puts: bool) -> RowChange {
        let (key, value) = row;
        let (old, new) = if puts { (None, Some(value)) } else { (Some(value), None) };
        RowChange { key, old, new, origin: Origin::Local }
    }

    #[test]
    fn shares_are_grouped_by_key_and_folded_into_values() {
        let groups = share_index::<Counter>();
        let share = |key, replica, count: i64| {
            let payload = ReplicaShareLineage::default().encode_with_payload(&encode_value(&count).unwrap()).unwrap();
            share_row(key, b"", replica, &payload)
        };
        let count = |replica, count| share(b"k", replica, count);
        for share in [count(1, 5), count(2, -2), share(b"l", 1, 7)] {
            assert!(groups.on_change(&row_change(share, true)));
        }
        assert_eq!(groups.len(), 2);
        assert_eq!(merge_replica_shares::<Counter>(&groups.live_crdt_shares_of_key(b"k")), Ok(Some(3)));
        assert_eq!(merge_replica_shares::<Counter>(&groups.live_crdt_shares_of_key(b"l")), Ok(Some(7)));
        assert!(groups.on_change(&row_change(count(1, 5), false)));
        assert_eq!(merge_replica_shares::<Counter>(&groups.live_crdt_shares_of_key(b"k")), Ok(Some(-2)));
        assert!(groups.on_change(&row_change(count(2, -2), false)));
        assert_eq!(merge_replica_shares::<Counter>(&groups.live_crdt_shares_of_key(b"k")), Ok(None));
        assert!(!groups.contains(b"k") && groups.contains(b"l"));
    }

    #[test]
    fn foreign_rows_are_ignored_and_foreign_payloads_are_errors() {
        let groups = share_index::<Counter>();
        let foreign = (RowKey::from(b"foreign".as_slice()), Value::from(b"".as_slice()));
        assert!(groups.on_change(&row_change(foreign, true)));
        assert!(groups.is_empty());
        assert!(groups.on_change(&row_change(share_row(b"k", b"", 1, b"no number at all"), true)));
        assert!(matches!(
            merge_replica_shares::<Counter>(&groups.live_crdt_shares_of_key(b"k")),
            Err(RowError::Decode { .. })
        ));
    }
}
