//! Changes that are reported when their batch ends, each key once.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::store::rows::changes::RowChange;
use crate::store::rows::table::StoredTable;

/// The changes since the write lock was taken, in order.
#[derive(Default, Debug)]
pub(in crate::store) struct PendingChangeNotifications(Vec<(Arc<StoredTable>, RowChange)>);

impl PendingChangeNotifications {
    /// For how many changes the memory is kept after they are reported.
    const RETAINED_CAPACITY: usize = 64;

    pub(in crate::store) fn push(&mut self, table: Arc<StoredTable>, change: RowChange) {
        self.0.push((table, change));
    }

    /// Sends all changes to the sinks of their tables.
    #[inline]
    pub(in crate::store) fn notify_sinks(&mut self) {
        match &self.0[..] {
            [] => {}
            [(table, change)] => {
                table.notify_sinks(slice::from_ref(change));
                self.0.clear();
            }
            _ => self.notify_sinks_in_batches(),
        }
    }

    fn notify_sinks_in_batches(&mut self) {
        let mut steps: Vec<(Arc<StoredTable>, ChangeBatch)> = Vec::new();
        let mut index_by_table = BTreeMap::new();
        for (table, change) in self.0.drain(..) {
            let at = *index_by_table.entry(Arc::as_ptr(&table)).or_insert_with(|| {
                let step = ChangeBatch::new(&table);
                steps.push((table, step));
                steps.len() - 1
            });
            steps[at].1.add(change);
        }
        self.0.shrink_to(Self::RETAINED_CAPACITY);
        for (table, mut step) in steps {
            // A row that was added and removed within the batch did not change.
            step.changes.retain(|change| change.old.is_some() || change.new.is_some());
            if !step.changes.is_empty() {
                table.notify_sinks(&step.changes);
            }
        }
    }
}

/// The changes of one table, one for each key.
struct ChangeBatch {
    changes: Vec<RowChange>,
    /// The index of each key in `changes`, with the hash of the key.
    index_by_key: HashTable<(u64, usize)>,
    /// Keeps an attacker from choosing keys that collide. Has no effect on results.
    seed: u64,
}

impl ChangeBatch {
    fn new(table: &Arc<StoredTable>) -> Self {
        Self { changes: Vec::new(), index_by_key: HashTable::new(), seed: Arc::as_ptr(table).addr() as u64 }
    }

    fn add(&mut self, change: RowChange) {
        let Self { changes, index_by_key: places, seed } = self;
        let hash = xxh3_64_with_seed(&change.key, *seed);
        let is_same = |(other, at): &(u64, usize)| *other == hash && changes[*at].key == change.key;
        match places.entry(hash, is_same, |(hash, _)| *hash) {
            Entry::Occupied(place) => {
                let former = &mut changes[place.get().1];
                *former = RowChange { old: former.old.take(), ..change };
            }
            Entry::Vacant(place) => {
                place.insert((hash, changes.len()));
                changes.push(change);
            }
        }
    }
}
