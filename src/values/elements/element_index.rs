//! An index of the elements of each key of a `Set` or a `Bag`.

use std::collections::BTreeMap;
use std::slice;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use serde::de::DeserializeOwned;

use super::element_compaction::ElementCompaction;
use super::element_log::{ElementRow, ElementsVersion};
use super::elements_of_key::{ElementsOfKey, LiveElementRow};
use crate::store::{
    ChangeSink, ChangeSinks, Compactor, RowChange, RowKey, Store, StoreTransaction, StoreWriteError, StoredTable,
};
use crate::util::sync::IgnorePoison as _;
use crate::values::codec::row_codec::RowError;
use crate::values::cow_sorted_map::CowSortedMap;
use crate::values::shares::share::{ReplicaShareLayout, user_key_of_row_key};
use crate::values::value::TableValue;

/// What a change of a key is about. A batch reports each added and each removed element of a key, and then the key as
/// a whole.
#[derive(Clone)]
pub(crate) enum WatchedElements {
    /// All elements of the key.
    All(ElementsVersion),
    /// One element, which was added or removed.
    One(ElementRow),
}

impl WatchedElements {
    /// Decodes the value of the key, or a value that holds only this element.
    pub(crate) fn decode_as_value<T: TableValue>(&self) -> Result<T::Value, RowError> {
        match self {
            Self::All(elements) => elements.decode::<T>(),
            Self::One(row) => T::fold(&[row.share()?]),
        }
    }

    /// Decodes the element; `None` if this is the whole value.
    pub(crate) fn decode_one<E: DeserializeOwned>(&self) -> Option<Result<E, RowError>> {
        match self {
            Self::All(_) => None,
            Self::One(row) => Some(row.decode()),
        }
    }
}

/// The elements of each encoded key that has any, in the order of the keys. A clone is cheap, and later changes do not
/// affect it.
#[derive(Clone, Default)]
pub(crate) struct ElementSnapshot(CowSortedMap<Arc<[u8]>, ElementsVersion>);

impl ElementSnapshot {
    /// The elements of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&ElementsVersion> {
        let at = self.0.binary_search_by(|other| (**other).cmp(key)).ok()?;
        self.0.row_at(at).map(|(_, version)| version)
    }

    /// How many keys have elements.
    pub(crate) fn key_count(&self) -> usize {
        self.0.len()
    }

    /// All keys with their elements.
    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = (Arc<[u8]>, ElementsVersion)> + Send + use<> {
        self.0.iter_range(self.0.first_position(), self.0.end_position(), |row| Some(row.clone()))
    }

    fn set(&mut self, key: &[u8], version: Option<ElementsVersion>) {
        match (self.0.binary_search_by(|other| (**other).cmp(key)), version) {
            (Ok(at), Some(version)) => {
                if let Some(former) = self.0.value_mut(at) {
                    *former = version;
                }
            }
            (Ok(at), None) => _ = self.0.remove(at),
            (Err(at), Some(version)) => _ = self.0.insert(at, (key.into(), version)),
            (Err(_), None) => {}
        }
    }
}

/// The elements of a table by encoded key, updated with every change.
pub(crate) struct ElementIndex {
    layout: ReplicaShareLayout,
    state: RwLock<ElementIndexState>,
    /// Receive the changes, after the rows are in place.
    sinks: ChangeSinks<WatchedElements>,
}

#[derive(Default)]
struct ElementIndexState {
    keys: BTreeMap<Box<[u8]>, ElementsOfKey>,
    snapshot: ElementSnapshot,
    compaction: ElementCompaction,
}

impl ElementIndex {
    /// The index of a table with this layout. From now on the store updates it, and compacts the table with it.
    pub(crate) fn attach(layout: ReplicaShareLayout, store: &Store, table: &Arc<StoredTable>) -> Arc<Self> {
        let index = Arc::new(Self { layout, state: RwLock::default(), sinks: ChangeSinks::default() });
        store.watch_with_existing_rows(table, Arc::clone(&index) as _);
        store.register_compactor(Arc::clone(table), Arc::clone(&index) as _);
        index
    }

    /// The elements of a key; `None` if it has none.
    pub(crate) fn get(&self, key: &[u8]) -> Option<ElementsVersion> {
        self.read_lock().snapshot.get(key).cloned()
    }

    /// Whether a key has this encoded element.
    pub(crate) fn contains(&self, key: &[u8], element: &[u8]) -> bool {
        !rows_of(&self.read_lock().keys, key, Some(element)).is_empty()
    }

    /// The keys of the rows of one encoded element, or of all elements of a key, in order.
    pub(crate) fn row_keys(&self, key: &[u8], element: Option<&[u8]>) -> Vec<RowKey> {
        let state = self.read_lock();
        let mut rows: Vec<_> = match element {
            Some(_) => rows_of(&state.keys, key, element).iter().map(|live| live.row.key.clone()).collect(),
            None => state.keys.get(key).into_iter().flat_map(ElementsOfKey::row_keys).collect(),
        };
        drop(state);
        rows.sort_unstable();
        rows
    }

    /// How many keys have elements.
    pub(crate) fn key_count(&self) -> usize {
        self.read_lock().snapshot.key_count()
    }

    /// Up to `most` encoded keys in order, from `first` on.
    pub(crate) fn keys_from(&self, first: &[u8], most: usize) -> Vec<Vec<u8>> {
        self.read_lock().snapshot.0.keys_from(first, most)
    }

    /// A snapshot of the elements of all keys.
    pub(crate) fn snapshot(&self) -> ElementSnapshot {
        self.read_lock().snapshot.clone()
    }

    /// The receivers of the changes.
    pub(crate) fn sinks(&self) -> &ChangeSinks<WatchedElements> {
        &self.sinks
    }

    /// Takes the lock even if it is poisoned: batches are applied only as a whole.
    fn read_lock(&self) -> RwLockReadGuard<'_, ElementIndexState> {
        self.state.read().ignore_poison()
    }

    fn write_lock(&self) -> RwLockWriteGuard<'_, ElementIndexState> {
        self.state.write().ignore_poison()
    }

    /// Applies what one batch changed of one key, and appends the changes for watchers to `reports`.
    fn apply_changes(
        &self,
        state: &mut ElementIndexState,
        (key, changes): (&[u8], &[&RowChange]),
        reports: Option<&mut Vec<RowChange<WatchedElements>>>,
    ) {
        let ElementIndexState { keys, snapshot, compaction } = state;
        // The seed is the address of the index, which clients of the application do not know.
        let seed = std::ptr::from_ref(self).addr() as u64;
        let elements = keys.entry(key.into()).or_insert_with(|| ElementsOfKey::new(seed));
        let old = elements.version();
        let mut reports = reports.map(|reports| (reports, RowKey::from(key)));
        let mut report = |change: &RowChange, old, new| {
            if let Some((reports, key)) = &mut reports {
                reports.push(RowChange { key: key.clone(), old, new, origin: change.origin });
            }
        };
        // The last change that is a put, or that removes an element. The removal of a redundant row is neither.
        let mut last = None;
        // Puts come first, so that an element stays if the batch replaces one of its rows by another.
        for (number, change) in changes.iter().enumerate() {
            let Some(value) = &change.new else { continue };
            let row = ElementRow::new(self.layout, &change.key, value);
            let (before, rows) = elements.put(&row, compaction.round());
            last = Some(number);
            if before == 0 {
                report(change, None, Some(WatchedElements::One(row)));
            } else {
                compaction.on_row_change(&row, rows);
            }
        }
        for (number, change) in changes.iter().enumerate() {
            let Some(row) = self.row_that_left_its_element(change) else { continue };
            match elements.remove(&row) {
                Some(0) => {
                    last = last.max(Some(number));
                    report(change, Some(WatchedElements::One(row)), None);
                }
                Some(rows) => compaction.on_row_change(&row, rows),
                None => {}
            }
        }
        elements.shrink();
        let new = elements.version();
        if new.is_none() {
            keys.remove(key);
        }
        if let Some(last) = last {
            snapshot.set(key, new.clone());
            report(changes[last], old.map(WatchedElements::All), new.map(WatchedElements::All));
        }
    }

    /// The former row of a change, unless the new row holds the same element.
    fn row_that_left_its_element(&self, change: &RowChange) -> Option<ElementRow> {
        let old = ElementRow::new(self.layout, &change.key, change.old.as_ref()?);
        let new = change.new.as_ref().map(|value| ElementRow::new(self.layout, &change.key, value));
        new.is_none_or(|new| new.element() != old.element()).then_some(old)
    }
}

fn rows_of<'a>(
    keys: &'a BTreeMap<Box<[u8]>, ElementsOfKey>,
    key: &[u8],
    element: Option<&[u8]>,
) -> &'a [LiveElementRow] {
    keys.get(key).map_or(&[], |elements| elements.rows_of(element))
}

impl ChangeSink for ElementIndex {
    fn on_change(&self, change: &RowChange) -> bool {
        self.on_change_batch(slice::from_ref(change))
    }

    fn on_change_batch(&self, changes: &[RowChange]) -> bool {
        let mut by_key: BTreeMap<&[u8], Vec<&RowChange>> = BTreeMap::new();
        for change in changes {
            // Ignores rows that are not shares: they belong to no key.
            if let Some(key) = user_key_of_row_key(&change.key) {
                by_key.entry(key).or_default().push(change);
            }
        }
        let mut state = self.write_lock();
        // Checked under the lock: a watcher that was added before a read receives every change that the read did not
        // show.
        let mut reports = (!self.sinks.is_empty()).then(Vec::new);
        for (key, changes) in &by_key {
            self.apply_changes(&mut state, (key, changes), reports.as_mut());
        }
        drop(state);
        if let Some(reports) = reports.filter(|reports| !reports.is_empty()) {
            self.sinks.notify(&reports);
        }
        true
    }
}

impl Compactor for ElementIndex {
    fn has_work(&self) -> bool {
        self.read_lock().compaction.has_work()
    }

    fn compact(&self, table: &StoredTable, writer: &mut StoreTransaction<'_>) -> Result<(), StoreWriteError> {
        let redundant = {
            let mut state = self.write_lock();
            let ElementIndexState { keys, compaction, .. } = &mut *state;
            let keys = &*keys;
            compaction.take_redundant_rows((table, writer), |row| {
                user_key_of_row_key(&row.key).map_or(&[], |key| rows_of(keys, key, row.element()))
            })
        };
        redundant.iter().try_for_each(|row| writer.remove(table, row).map(drop))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;
    use crate::store::{StoreConfig, TableName};
    use crate::time::{Instant, Now, Stamp};
    use crate::values::{Set, replica_share_row_key};

    fn at_ms(wall_ms: u64) -> Now {
        Now::new(Instant::from_nanos(wall_ms * 1_000_000), wall_ms)
    }

    /// Each store reports to all others, twice, and then compacts.
    fn report_and_compact(stores: &[Store; 3], ms: u64) {
        for _ in 0..2 {
            let reports = stores.each_ref().map(|store| store.report(at_ms(ms)));
            stores.iter().for_each(|store| store.observe_reports(&reports));
        }
        stores.iter().for_each(|store| store.compact(at_ms(ms)));
    }

    /// Both rows are stable, and a removal of only the newer one is still on its way to the author of that row.
    #[test]
    fn an_older_row_stays_while_a_removal_of_the_newer_one_may_be_in_flight() {
        let name = TableName::new("tags|set").unwrap();
        let stores = [1, 2, 3].map(|replica| Store::new(StoreConfig::new(ReplicaId(replica), 0)));
        let indexes = stores.each_ref().map(|store| {
            store.open();
            store.set_roster(&[1, 2, 3].map(ReplicaId).into(), 1);
            ElementIndex::attach(Set::<u8>::SHARES.unwrap(), store, &store.table(&name))
        });
        let [first, second, remover] = &stores;
        let row_of = |store: &Store| replica_share_row_key(b"k", b"e", store.replica()).unwrap();
        let [older, newer] = [(first, 1_000), (second, 1_100)].map(|(store, ms)| {
            store.put(at_ms(ms), &name, &row_of(store), &[0; 8]).unwrap();
            store.take_outbox(usize::MAX).rows
        });
        second.merge(at_ms(1_100), older.clone());
        first.merge(at_ms(1_100), newer.clone());
        remover.merge(at_ms(1_100), newer);
        report_and_compact(&stores, 1_200);
        remover.remove(at_ms(1_300), &name, &row_of(second)).unwrap();
        remover.merge(at_ms(1_400), older);
        (2..12).for_each(|seconds| report_and_compact(&stores, seconds * 1_000));
        assert!(second.stable_time() > Some(Stamp::from_millis(1_100)), "both rows are stable");
        assert_eq!(indexes[1].row_keys(b"k", Some(b"e")).len(), 2);

        let removal = remover.take_outbox(usize::MAX).rows;
        first.merge(at_ms(12_000), removal.clone());
        second.merge(at_ms(12_000), removal);
        (12..22).for_each(|seconds| report_and_compact(&stores, seconds * 1_000));
        for index in indexes {
            assert_eq!(index.row_keys(b"k", Some(b"e")), [RowKey::from(row_of(first).as_slice())]);
            assert!(!index.has_work());
        }
    }
}
