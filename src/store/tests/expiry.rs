//! Rows that expire: hidden in time, reported to watchers, collected by stable time, and never back.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::id::ReplicaId;
use crate::store::{ChangeSink, Origin, Row, RowChange, Store, StoreConfig, TableName};
use crate::time::{Instant, Now, Stamp};

const TTL: Duration = Duration::from_millis(100);

fn at_ms(ms: u64) -> Now {
    Now { instant: Instant::from_nanos(ms * 1_000_000), wall_ms: 1_000_000 + ms }
}

fn cars_table() -> TableName {
    TableName::new("cars").unwrap()
}

fn new_store(id: u64) -> Arc<Store> {
    let store = Store::new(StoreConfig::new(ReplicaId(id), 0));
    store.set_roster(&[ReplicaId(1), ReplicaId(2)].into(), 7);
    store.open();
    Arc::new(store)
}

fn put_with_ttl(store: &Store, now: Now, key: &[u8]) -> Vec<Row> {
    store.put_in_table(now, &store.table(&cars_table()), key, b"in", Some(TTL)).unwrap();
    store.take_outbox(usize::MAX).rows
}

/// Both replicas exchange rows and reports, twice: first for the rows, then for the coverage.
fn exchange_rows_and_reports(now: Now, stores: &[&Arc<Store>; 2]) {
    for _ in 0..2 {
        for (one, other) in [(0, 1), (1, 0)] {
            let mut serving = stores[one].snapshot_for_repair(&stores[other].context());
            while let Some(rows) = serving.next_rows(usize::MAX) {
                stores[other].merge(now, rows);
            }
            stores[other].join_context(serving.context());
            let report = stores[one].report(now);
            stores[other].observe_report(report);
        }
    }
}

#[derive(Default)]
struct OriginRecorder(Mutex<Vec<(bool, bool, Origin)>>);

impl ChangeSink for OriginRecorder {
    fn on_change(&self, change: &RowChange) -> bool {
        self.0.lock().unwrap().push((change.old.is_some(), change.new.is_some(), change.origin));
        true
    }
}

#[test]
fn a_row_is_hidden_when_it_expires_and_not_before() {
    let store = new_store(1);
    let recorder = Arc::new(OriginRecorder::default());
    store.watch_with_existing_rows(&store.table(&cars_table()), recorder.clone());
    assert_eq!(store.next_expiry(at_ms(0)), None);
    put_with_ttl(&store, at_ms(0), b"a");
    let end = store.next_expiry(at_ms(50)).unwrap();
    assert_eq!(end, at_ms(101).instant);
    assert_eq!((store.expire(at_ms(100)), store.table(&cars_table()).len()), (0, 1));
    assert_eq!((store.expire(at_ms(101)), store.table(&cars_table()).len()), (1, 0));
    assert_eq!(store.get(&cars_table(), b"a"), None);
    assert_eq!(store.next_expiry(at_ms(101)), None);
    let told = recorder.0.lock().unwrap().clone();
    assert_eq!(told, [(false, true, Origin::Local), (true, false, Origin::Expired)]);
    assert!(store.take_outbox(1).rows.is_empty(), "no replica is told: all know it themselves");
}

#[test]
fn a_new_put_replaces_the_expiry() {
    let store = new_store(1);
    put_with_ttl(&store, at_ms(0), b"a");
    put_with_ttl(&store, at_ms(80), b"a");
    assert_eq!((store.expire(at_ms(150)), store.next_expiry(at_ms(150))), (0, Some(at_ms(181).instant)));
    store.put(at_ms(160), &cars_table(), b"a", b"for ever").unwrap();
    assert_eq!((store.expire(at_ms(1_000)), store.next_expiry(at_ms(1_000))), (0, None));
    put_with_ttl(&store, at_ms(1_000), b"b");
    store.remove(at_ms(1_010), &cars_table(), b"b").unwrap();
    assert_eq!(store.next_expiry(at_ms(1_010)), None, "what is removed does not end again");
}

#[test]
fn a_put_over_an_expired_row_wins_everywhere() {
    let (one, other) = (new_store(1), new_store(2));
    other.merge(at_ms(0), put_with_ttl(&one, at_ms(0), b"a"));
    one.expire(at_ms(200));
    one.put(at_ms(200), &cars_table(), b"a", b"again").unwrap();
    let rows = one.take_outbox(1).rows;
    other.merge(at_ms(90), rows);
    assert_eq!(other.expire(at_ms(300)), 0);
    assert_eq!(other.get(&cars_table(), b"a").as_deref(), Some(&b"again"[..]));
}

#[test]
fn a_row_that_arrives_expired_is_never_visible() {
    let (one, other) = (new_store(1), new_store(2));
    let recorder = Arc::new(OriginRecorder::default());
    other.watch_with_existing_rows(&other.table(&cars_table()), recorder.clone());
    let merged = other.merge(at_ms(101), put_with_ttl(&one, at_ms(0), b"a"));
    assert_eq!((merged.new_rows.len(), other.table(&cars_table()).len(), other.stats().tombstones), (1, 0, 1));
    assert!(recorder.0.lock().unwrap().is_empty());
    one.expire(at_ms(101));
    assert_eq!(one.digest().root, other.digest().root);
}

/// Otherwise the replica with the expired row would pass on that the removal is known, but not the removal itself.
#[test]
fn a_removal_wins_over_the_expiry_of_the_same_row() {
    let (one, other) = (new_store(1), new_store(2));
    let rows = put_with_ttl(&one, at_ms(0), b"a");
    one.remove(at_ms(10), &cars_table(), b"a").unwrap();
    let removal = one.take_outbox(1).rows;
    for rows in [rows.clone(), removal] {
        other.merge(at_ms(101), rows);
    }
    let third = new_store(3);
    third.merge(at_ms(10), rows);
    let mut serving = other.snapshot_for_repair(&third.context());
    third.merge(at_ms(11), serving.next_rows(usize::MAX).unwrap());
    third.join_context(serving.context());
    assert_eq!(third.get(&cars_table(), b"a"), None, "what it knows to be removed it does not hold");
    drop(serving);
    exchange_rows_and_reports(at_ms(150), &[&one, &other]);
    assert_eq!((one.collect(at_ms(150)), other.collect(at_ms(150))), (1, 1));
}

/// A stamp from a clock that is far ahead does not advance other clocks, so the removal has the lower stamp.
#[test]
fn a_removal_wins_over_the_expiry_of_a_row_with_a_later_stamp() {
    for removal_arrives_first in [true, false] {
        let ahead = new_store(1);
        let remover = new_store(2);
        let third = new_store(3);
        let rows = put_with_ttl(&ahead, at_ms(60_000), b"a");
        remover.merge(at_ms(0), rows.clone());
        third.merge(at_ms(0), rows.clone());
        remover.remove(at_ms(10), &cars_table(), b"a").unwrap();
        let removal = remover.take_outbox(1).rows;
        assert!(removal[0].entry.stamp < rows[0].entry.stamp);

        let relay = new_store(4);
        let arrivals = if removal_arrives_first { [removal, rows] } else { [rows, removal] };
        for rows in arrivals {
            relay.merge(at_ms(60_101), rows);
        }
        let mut serving = relay.snapshot_for_repair(&third.context());
        while let Some(rows) = serving.next_rows(usize::MAX) {
            third.merge(at_ms(11), rows);
        }
        third.join_context(serving.context());
        assert_eq!(third.get(&cars_table(), b"a"), None, "removal arrives first: {removal_arrives_first}");
    }
}

#[test]
fn expired_rows_are_collected_after_stable_time_and_stay_away() {
    let (one, other) = (new_store(1), new_store(2));
    other.merge(at_ms(0), put_with_ttl(&one, at_ms(0), b"a"));
    exchange_rows_and_reports(at_ms(50), &[&one, &other]);
    assert_eq!(one.expire(at_ms(101)), 1);
    // The other replica has not promised anything past the expiry yet: it may still hold the row as live, and send it.
    assert_eq!(one.collect(at_ms(101)), 0);
    let mut late = other.snapshot_for_bucket_repair(&one.bucket_hashes());
    exchange_rows_and_reports(at_ms(150), &[&one, &other]);
    assert_eq!((one.collect(at_ms(150)), one.stats().tombstones), (1, 0));
    let rows = late.next_rows(usize::MAX).unwrap();
    assert_eq!(rows.len(), 1);
    one.merge_buckets(at_ms(151), rows);
    assert_eq!(one.table(&cars_table()).len(), 0, "a repair brings it as what has ended");
    other.expire(at_ms(151));
    assert_eq!(one.digest().root, other.digest().root);
}

#[test]
fn unsent_tables_expire_rows_without_tombstones() {
    let store = new_store(1);
    let woken = Arc::new(Mutex::new(0));
    let count = Arc::clone(&woken);
    store.on_outbox(Box::new(move || *count.lock().unwrap() += 1));
    let unsent = store.unsent();
    let table = unsent.table(&cars_table());
    unsent.put_in_table(at_ms(0), &table, b"a", b"in", None).unwrap();
    assert_eq!(*woken.lock().unwrap(), 0, "there is nothing to be done");
    unsent.put_in_table(at_ms(0), &table, b"b", b"in", Some(TTL)).unwrap();
    unsent.put_in_table(at_ms(1), &table, b"c", b"in", Some(TTL)).unwrap();
    assert_eq!(*woken.lock().unwrap(), 1, "only the first end counts");
    assert_eq!(store.next_expiry(at_ms(0)), Some(at_ms(101).instant));
    assert_eq!((store.expire(at_ms(101)), table.len()), (1, 2));
    assert_eq!(unsent.remove(at_ms(101), &cars_table(), b"a").unwrap().as_deref(), Some(&b"in"[..]));
    assert_eq!((table.len(), unsent.stats().tombstones, store.stats().live), (1, 0, 0));
    assert!(unsent.take_outbox(1).rows.is_empty() && store.take_outbox(1).rows.is_empty());
}

#[test]
fn the_longest_ttl_is_accepted() {
    let (one, other) = (new_store(1), new_store(2));
    one.put_in_table(at_ms(0), &one.table(&cars_table()), b"a", b"in", Some(Duration::MAX)).unwrap();
    let merged = other.merge(at_ms(0), one.take_outbox(1).rows);
    assert_eq!((merged.refused, other.table(&cars_table()).len()), (0, 1));
    assert!(one.next_expiry(at_ms(0)).is_some());
    assert_eq!(other.expire(Now { wall_ms: Stamp(1 << 62).as_millis(), ..at_ms(0) }), 0);
}

#[test]
fn a_row_that_expired_too_early_on_one_replica_stays_and_returns() {
    let (right, ahead) = (new_store(1), new_store(2));
    let repair = |now, to: &Store, from: &Arc<Store>| {
        let mut serving = from.snapshot_for_bucket_repair(&to.bucket_hashes());
        while let Some(rows) = serving.next_rows(usize::MAX) {
            to.merge_buckets(now, rows);
        }
        to.table(&cars_table()).len()
    };
    ahead.set_clock_offset_ms(at_ms(0), 60_000);
    ahead.merge(at_ms(0), put_with_ttl(&right, at_ms(0), b"a"));
    assert_eq!((repair(at_ms(10), &right, &ahead), repair(at_ms(10), &ahead, &right)), (1, 0));
    ahead.set_clock_offset_ms(at_ms(20), 0);
    assert_eq!(repair(at_ms(20), &ahead, &right), 1);
    assert_eq!((ahead.digest(), ahead.next_expiry(at_ms(20))), (right.digest(), Some(at_ms(101).instant)));
    right.expire(at_ms(101));
    assert_eq!((repair(at_ms(101), &right, &ahead), repair(at_ms(101), &ahead, &right)), (0, 0));
}

mod large_tables {
    use std::collections::BTreeSet;
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::store::state::clock_jump_table::TIME_GAPS;
    use crate::store::state::write_lock::ROWS_PER_HOLD;
    use crate::store::{RowKey, thread_holds_store_lock};
    use crate::time::TimeGap;

    const ROWS: usize = 2 * ROWS_PER_HOLD + 100;

    /// The keys of a table. It calls its function for each row that is written, as a sorted view does.
    struct KeyView<F>(F, Mutex<BTreeSet<RowKey>>);

    impl<F: Fn() + Send + Sync> ChangeSink for KeyView<F> {
        fn on_change(&self, change: &RowChange) -> bool {
            if change.new.is_some() {
                self.0();
                self.1.lock().unwrap().insert(change.key.clone());
            } else {
                self.1.lock().unwrap().remove(&change.key);
            }
            true
        }
    }

    fn put(store: &Store, now: Now, number: usize, ttl: Option<Duration>) {
        store.put_in_table(now, &store.table(&cars_table()), &number.to_be_bytes(), b"in", ttl).unwrap();
    }

    fn full_store() -> Arc<Store> {
        let store = new_store(1);
        store.set_roster(&[ReplicaId(1)].into(), 1);
        (0..ROWS).for_each(|number| put(&store, at_ms(0), number, Some(TTL)));
        store
    }

    #[test]
    fn rows_expire_and_their_tombstones_are_collected_in_batches() {
        let store = full_store();
        assert_eq!(store.reindex_expiries(), 0, "the timeline is the same as at the start");
        assert_eq!([(); 3].map(|()| store.expire(at_ms(200))), [ROWS_PER_HOLD, ROWS_PER_HOLD, 100]);
        store.report(at_ms(300));
        assert_eq!(store.collect_batch(at_ms(300)), ROWS_PER_HOLD);
        let session = store.snapshot_for_repair(&Default::default());
        assert_eq!(store.collect(at_ms(300)), 0, "a session has begun between two batches");
        drop(session);
        assert_eq!(store.collect(at_ms(300)), ROWS_PER_HOLD + 100);
    }

    #[test]
    fn a_new_timeline_is_indexed_in_batches_beside_writes() {
        let store = full_store();
        let gap =
            TimeGap { start_ms: at_ms(50).wall_ms, end_ms: at_ms(1_050).wall_ms, is_outage: false, lead_ms: None };
        store.put(at_ms(50), &TableName::system(TIME_GAPS), b"gap", &postcard::to_stdvec(&gap).unwrap()).unwrap();
        assert_eq!(store.reindex_expiries(), ROWS_PER_HOLD);
        // One row has been migrated, and the other two have not.
        put(&store, at_ms(1_060), 0, None);
        put(&store, at_ms(1_060), ROWS - 1, None);
        put(&store, at_ms(1_060), ROWS - 2, Some(100 * TTL));
        assert_eq!([(); 3].map(|()| store.reindex_expiries()), [ROWS_PER_HOLD, 98, 0]);
        assert_eq!(store.expire(at_ms(1_070)), 0, "the gap extends all rows");
        while store.expire(at_ms(1_200)) > 0 {}
        assert_eq!(store.table(&cars_table()).len(), 3);
    }

    /// The index function writes through another thread, which would deadlock if the store were locked.
    #[test]
    fn a_view_is_built_without_the_lock_and_misses_no_write() {
        let store = full_store();
        let table = store.table(&cars_table());
        let (calls, builder) = (AtomicUsize::new(0), OnceLock::new());
        let writer = Arc::clone(&store);
        let on_row = move || {
            assert!(thread_holds_store_lock(), "a write from here must fail");
            let is_builder = *builder.get_or_init(|| std::thread::current().id()) == std::thread::current().id();
            // During the snapshot, and then while the buffer is sent.
            let first = [ROWS - 1, ROWS + 50].contains(&calls.fetch_add(1, Ordering::Relaxed));
            if first && is_builder {
                let began = writer.table(&cars_table()).len();
                let write = || {
                    (began..began + 100).for_each(|number| put(&writer, at_ms(1), number + 2, None));
                    writer.remove(at_ms(1), &cars_table(), &(began % 7).to_be_bytes()).unwrap();
                };
                std::thread::scope(|scope| scope.spawn(write).join().unwrap());
            }
        };
        let view = Arc::new(KeyView(on_row, Mutex::default()));
        store.watch_with_existing_rows(&table, Arc::clone(&view) as _);
        put(&store, at_ms(2), usize::MAX, None);
        assert!(table.len() > ROWS + 150);
        assert_eq!(*view.1.lock().unwrap(), table.snapshot().iter().map(|(key, _)| key).collect());
        assert_eq!(table.watcher_count(), 1);
    }

    /// While the store is unlocked, ten rows are written for each one that the view gets.
    #[test]
    fn a_writer_that_outruns_a_new_view_waits_for_it() {
        let store = full_store();
        let table = store.table(&cars_table());
        let (calls, writer) = (Arc::new(AtomicUsize::new(0)), Arc::clone(&store));
        let counter = Arc::clone(&calls);
        let on_row = move || {
            let call = counter.fetch_add(1, Ordering::Relaxed);
            if call < 2 * ROWS && writer.core.try_lock().is_ok() {
                let write = || (0..10).for_each(|number| put(&writer, at_ms(1), ROWS + 10 * call + number, None));
                std::thread::scope(|scope| scope.spawn(write).join().unwrap());
            }
        };
        let view = Arc::new(KeyView(on_row, Mutex::default()));
        store.watch_with_existing_rows(&table, Arc::clone(&view) as _);
        assert!(calls.load(Ordering::Relaxed) <= ROWS + ROWS / 4 + 10);
        assert_eq!(view.1.lock().unwrap().len(), table.len());
    }
}
