//! The rows that record which tables were created, and which nodes want to create one.
//!
//! `_tables` is an ordinary replicated table. It has a row for each created table, by name: which node created it, and
//! when. `@creating` is an owner table: each replica that wants to create a table writes since when it waits. The
//! records of local tables are in the local store. The record of a durable table is stored with its rows.

use std::sync::{Arc, Weak};

use tokio::sync::Notify;

use crate::id::{NodeId, ReplicaId};
use crate::store::{ChangeSink, RowChange, Store, StoreWriteError, TableCreationRecord, TableName, split_owner_key};
use crate::time::{Now, Stamp};
use crate::wire;

/// Reads and writes the creation record and the creation queue of one table.
pub(super) struct TableCreationCoordinator {
    store: Arc<Store>,
    tables: TableName,
    creating: TableName,
    /// The name of the table: the key in both system tables.
    key: Box<[u8]>,
}

/// Whether a table has been created.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum TableCreationStatus {
    No,
    By(TableCreationRecord),
    /// By a later version of this crate, whose record cannot be read here.
    UnreadableRecord,
}

impl TableCreationCoordinator {
    pub(super) fn new(store: Arc<Store>, table: &str) -> Self {
        let name = |name| TableName::new(name).expect("the names of system tables are well formed");
        Self { store, tables: name("_tables"), creating: name("@creating"), key: table.as_bytes().into() }
    }

    pub(super) fn creation_status(&self) -> TableCreationStatus {
        match self.store.get(&self.tables, &self.key) {
            None => TableCreationStatus::No,
            Some(row) => wire::decode(&row).map_or(TableCreationStatus::UnreadableRecord, TableCreationStatus::By),
        }
    }

    /// Whether this node holds all rows that `DistrServer::created` wrote.
    pub(super) fn has_initial_rows(&self, record: &TableCreationRecord) -> bool {
        self.store.base_with_past_of(record.replica) >= record.writes
    }

    /// Whether the table is durable, as far as this node knows.
    pub(super) fn is_durable(&self) -> bool {
        str::from_utf8(&self.key).is_ok_and(|table| self.store.is_durable(table))
    }

    /// Records that the table is created, by the writes of this replica until now.
    pub(super) fn write_creation_record(&self, now: Now, node: NodeId) -> Result<(), StoreWriteError> {
        self.store.finish_creation(now, &self.key, node)
    }

    /// Adds this replica to the queue for the table, after all replicas that are known to be in it.
    pub(super) fn join_queue(&self, now: Now) -> Result<(), StoreWriteError> {
        let last = self.queue_entries().map(|(stamp, _)| stamp).max();
        // The clock alone gives a higher stamp, unless a stamp in the queue is too far ahead to advance the clock.
        let stamp = last.map_or(Stamp::default(), Stamp::next).max(self.store.tick(now));
        self.store.put_own(now, &self.creating, &self.key, &wire::encode(&stamp)).map(drop)
    }

    /// Removes this replica from the queue.
    pub(super) fn leave_queue(&self, now: Now) {
        // If nothing can be written any more, the row is deleted with its owner.
        let _ = self.store.remove_own(now, &self.creating, &self.key);
    }

    /// Whether this replica is in the queue, and has waited longest of those that satisfy `counts`.
    pub(super) fn is_first_in_queue(&self, counts: impl Fn(ReplicaId) -> bool) -> bool {
        let own = self.store.replica();
        let first = self.queue_entries().filter(|(_, owner)| *owner == own || counts(*owner)).min();
        first.is_some_and(|(_, owner)| owner == own)
    }

    /// The replicas in the queue for the table, and since when they wait.
    fn queue_entries(&self) -> impl Iterator<Item = (Stamp, ReplicaId)> {
        let rows = self.store.owner_rows_named(&self.creating, &self.key).into_iter();
        rows.filter_map(|(owner, value)| Some((wire::decode(&value).ok()?, owner)))
    }

    /// Notifies `bell` when the record or the queue of this table changes, until `bell` is dropped.
    pub(super) fn notify_on_change(&self, bell: &Arc<Notify>) {
        for (table, has_owners) in [(&self.tables, false), (&self.creating, true)] {
            let sink = NotifyOnCreationChange { bell: Arc::downgrade(bell), table: self.key.clone(), has_owners };
            self.store.table(table).watch(Arc::new(sink));
        }
    }
}

/// Wakes a server for the rows of its own table only. Otherwise servers that start together all wake each other.
struct NotifyOnCreationChange {
    bell: Weak<Notify>,
    table: Box<[u8]>,
    /// Whether each key begins with its owner.
    has_owners: bool,
}

impl ChangeSink for NotifyOnCreationChange {
    fn on_change(&self, change: &RowChange) -> bool {
        let name =
            if self.has_owners { split_owner_key(&change.key).map(|(_, name)| name) } else { Some(&*change.key) };
        if name == Some(&*self.table)
            && let Some(bell) = self.bell.upgrade()
        {
            bell.notify_one();
        }
        self.is_alive()
    }

    fn is_alive(&self) -> bool {
        self.bell.strong_count() > 0
    }
}

/// Reads the records of a table in this store, and queues for it, as a server does. For the fuzzer. Returns whether
/// the table is created and this replica holds its first rows, and whether this replica is the first in the queue.
#[cfg(feature = "internals")]
pub fn read_creations(now: Now, store: Arc<Store>, table: &str) -> (bool, bool) {
    let records = TableCreationCoordinator::new(store, table);
    let is_created =
        matches!(records.creation_status(), TableCreationStatus::By(record) if records.has_initial_rows(&record));
    (is_created, records.join_queue(now).is_ok() && records.is_first_in_queue(|_| true))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::StoreConfig;
    use crate::time::Instant;

    fn store_with_records(replica: u64) -> (Arc<Store>, TableCreationCoordinator) {
        let store = Arc::new(Store::new(StoreConfig::new(ReplicaId(replica), 1)));
        store.open();
        store.set_roster(&[1, 2, 9].map(ReplicaId).into(), 1);
        let records = TableCreationCoordinator::new(Arc::clone(&store), "visits");
        (store, records)
    }

    fn at_wall_ms(wall_ms: u64) -> Now {
        Now { instant: Instant::ZERO, wall_ms }
    }

    /// Copies everything that one store knows to another one.
    fn sync_stores(from: &Arc<Store>, to: &Store) {
        let mut serving = from.snapshot_for_repair(&to.context());
        while let Some(rows) = serving.next_rows(usize::MAX) {
            to.merge(at_wall_ms(1), rows);
        }
    }

    #[test]
    fn a_server_is_woken_only_by_the_rows_of_its_table() {
        let (store, visits) = store_with_records(1);
        let (other, bell) = (TableCreationCoordinator::new(store, "other"), Arc::new(Notify::new()));
        visits.notify_on_change(&bell);
        let was_woken = || std::pin::pin!(bell.notified()).enable();
        for (records, wakes) in [(&other, false), (&visits, true)] {
            records.join_queue(at_wall_ms(1)).unwrap();
            assert_eq!(was_woken(), wakes);
            records.write_creation_record(at_wall_ms(1), NodeId::new("larry").unwrap()).unwrap();
            assert_eq!(was_woken(), wakes);
        }
    }

    #[test]
    fn the_queue_is_in_order_even_if_clocks_are_wrong() {
        let ((one, first), (two, second)) = (store_with_records(9), store_with_records(2));
        first.join_queue(at_wall_ms(3_600_000)).unwrap();
        sync_stores(&one, &two);
        second.join_queue(at_wall_ms(1_000)).unwrap();
        sync_stores(&two, &one);
        assert!(first.is_first_in_queue(|_| true));
        assert!(!second.is_first_in_queue(|_| true));
        assert!(second.is_first_in_queue(|_| false), "the other one is out of the view");
        first.leave_queue(at_wall_ms(3_600_000));
        assert!(!first.is_first_in_queue(|_| true), "a server outside the line is not first");
        sync_stores(&one, &two);
        assert!(second.is_first_in_queue(|_| true));
    }

    #[test]
    fn at_equal_stamps_the_lower_replica_is_first() {
        let ((one, first), (two, second)) = (store_with_records(9), store_with_records(2));
        first.join_queue(at_wall_ms(1_000)).unwrap();
        second.join_queue(at_wall_ms(1_000)).unwrap();
        sync_stores(&one, &two);
        sync_stores(&two, &one);
        assert!(second.is_first_in_queue(|_| true) && !first.is_first_in_queue(|_| true));
    }

    #[test]
    fn each_table_has_its_own_queue_and_record() {
        let (store, visits) = store_with_records(1);
        let cars = TableCreationCoordinator::new(Arc::clone(&store), "cars");
        visits.join_queue(at_wall_ms(1)).unwrap();
        assert!(visits.is_first_in_queue(|_| true) && !cars.is_first_in_queue(|_| true));
        visits.write_creation_record(at_wall_ms(1 << 41), NodeId::new("larry").unwrap()).unwrap();
        let TableCreationStatus::By(record) = visits.creation_status() else { panic!("not recorded") };
        assert_eq!((record.node.as_str(), record.replica, record.wall_ms), ("larry", ReplicaId(1), 1 << 41));
        assert_eq!(cars.creation_status(), TableCreationStatus::No);
    }

    #[test]
    fn a_record_says_which_writes_belong_to_it() {
        let ((one, creator), (two, other)) = (store_with_records(1), store_with_records(2));
        let cars = TableName::new("visits").unwrap();
        let dots = [b"a", b"b"].map(|key| one.put(at_wall_ms(1), &cars, key, b"").unwrap());
        creator.write_creation_record(at_wall_ms(1), NodeId::new("larry").unwrap()).unwrap();
        let mut serving = one.snapshot_for_repair(&two.context());
        let mut rows = Vec::new();
        while let Some(part) = serving.next_rows(usize::MAX) {
            rows.extend(part);
        }
        let (late, early) = rows.into_iter().partition(|row| row.entry.dot == dots[0]);
        two.merge(at_wall_ms(1), early);
        let TableCreationStatus::By(record) = other.creation_status() else { panic!("not recorded") };
        assert!(!other.has_initial_rows(&record), "the first of the two is missing");
        two.merge(at_wall_ms(1), late);
        assert!(other.has_initial_rows(&record));
    }

    #[test]
    fn a_record_that_cannot_be_read_still_counts() {
        let (store, visits) = store_with_records(1);
        store.put(at_wall_ms(1), &TableName::new("_tables").unwrap(), b"visits", &[0xff; 3]).unwrap();
        assert_eq!(visits.creation_status(), TableCreationStatus::UnreadableRecord);
        let creating = TableName::new("@creating").unwrap();
        store.put_own(at_wall_ms(1), &creating, b"visits", &[0xff; 20]).unwrap();
        assert!(!visits.is_first_in_queue(|_| true));
        visits.join_queue(at_wall_ms(1)).unwrap();
        assert!(visits.is_first_in_queue(|_| true));
    }
}
