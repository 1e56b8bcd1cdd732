//! Local writes, reads, watchers and the outbox.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::*;
use crate::store::writes::write::RowUpdate;
use crate::store::{EngineWake, StoreTransaction, StoreWriteError};

#[test]
fn a_lone_replica_queues_only_system_rows() {
    let store = store(1);
    store.set_alone(true);
    put(&store, 1_000, "a", "in");
    store.put(at_ms(1_000), &table_name("_roles"), b"gate", b"in").unwrap();
    let queued = drain_outbox(&store);
    assert_eq!(queued.iter().map(|row| row.table.as_str()).collect::<Vec<_>>(), ["_roles"]);
    store.set_alone(false);
    put(&store, 1_000, "b", "in");
    assert_eq!(drain_outbox(&store).len(), 1);
    assert_eq!(
        store.snapshot_for_repair(&CausalContext::new()).max_remaining_rows(),
        3,
        "a joining node receives all rows"
    );
}

#[test]
fn a_store_is_closed_until_it_is_opened() {
    let store = Store::new(StoreConfig::new(replica_id(1), 0));
    assert_eq!(store.put(at_ms(1), &cars_table(), b"k", b"v"), Err(StoreWriteError::NotReady));
    assert_eq!(store.put_own(at_ms(1), &table_name("@load"), b"k", b"v"), Err(StoreWriteError::NotReady));
    assert!(store.take_outbox(9).rows.is_empty() && store.context().is_empty());
    store.open();
    assert!(store.put(at_ms(1), &cars_table(), b"k", b"v").is_ok());
}

#[test]
fn bounds_hold_at_the_write() {
    let store = store(1);
    let long = vec![0; crate::store::MAX_VALUE + 1];
    assert_eq!(store.put(at_ms(1), &cars_table(), b"", b"v"), Err(StoreWriteError::KeyEmpty));
    assert_eq!(
        store.put(at_ms(1), &cars_table(), &long[..1_025], b"v"),
        Err(StoreWriteError::KeyTooLong { bytes: 1_025 })
    );
    assert_eq!(store.put(at_ms(1), &cars_table(), b"k", &long), Err(StoreWriteError::ValueTooLong { bytes: 65_537 }));
    assert_eq!(
        store.update(at_ms(1), &cars_table(), b"k", |_| (RowUpdate::Put(long.clone()), ())),
        Err(StoreWriteError::ValueTooLong { bytes: 65_537 })
    );
    let claims = table_name("@claims");
    assert_eq!(store.put(at_ms(1), &claims, b"k", b"v"), Err(StoreWriteError::Reserved { table: claims.clone() }));
    assert_eq!(
        store.put_own(at_ms(1), &cars_table(), b"k", b"v"),
        Err(StoreWriteError::Reserved { table: cars_table() })
    );
    assert!(store.put(at_ms(1), &table_name("_roles"), b"gate", &long[1..]).is_ok());
    assert!(TableName::new("").is_err() && TableName::new("x".repeat(129)).is_err());
    assert!(postcard::from_bytes::<TableName>(&[0]).is_err());
}

#[test]
fn only_empty_removals_and_equal_owner_rows_are_not_writes() {
    let store = store(1);
    let first = put(&store, 1_000, "k", "v");
    assert_eq!(put(&store, 1_000, "k", "v").seq, first.seq + 1, "an equal value is a write");
    assert!(remove(&store, 1_000, "k") && !remove(&store, 1_000, "k") && !remove(&store, 1_000, "other"));
    assert!(store.put_own(at_ms(1_000), &table_name("@load"), b"cpu", b"1").unwrap().is_some());
    assert_eq!(store.put_own(at_ms(1_000), &table_name("@load"), b"cpu", b"1").unwrap(), None);
    assert!(store.remove_own(at_ms(1_000), &table_name("@load"), b"cpu").unwrap());
    assert!(!store.remove_own(at_ms(1_000), &table_name("@load"), b"cpu").unwrap());
    assert_eq!(store.contiguous_seq(replica_id(1)), 5);
    let stats = store.stats();
    assert_eq!((stats.live, stats.tombstones, stats.tables), (0, 2, 2));
}

#[test]
fn a_put_survives_the_removal_of_an_older_put() {
    let (a, b) = (store(1), store(2));
    put(&a, 1_000, "k", "old");
    b.merge(at_ms(1_000), drain_outbox(&a));
    put(&a, 1_001, "k", "new");
    assert!(remove(&b, 9_000, "k"), "b removes the old one, much later");
    let (from_a, from_b) = (drain_outbox(&a), drain_outbox(&b));
    a.merge(at_ms(9_000), from_b);
    b.merge(at_ms(9_000), from_a);
    assert_eq!((get(&a, "k"), get(&b, "k")), (Some("new".into()), Some("new".into())));
}

#[test]
fn a_write_wins_over_an_entry_from_the_future() {
    let store = store(1);
    let hour = 3_600_000;
    let merged = store.merge(at_ms(1_000), vec![row(&cars_table(), b"k", entry(2, 1, 1_000 + hour, Some("future")))]);
    assert_eq!(merged.furthest_ahead, Some((replica_id(2), Duration::from_millis(hour))));
    assert_eq!((merged.new_rows.len(), get(&store, "k").as_deref()), (1, Some("future")), "it is taken all the same");
    put(&store, 1_001, "k", "now");
    assert_eq!(get(&store, "k").as_deref(), Some("now"));
    let rows = drain_outbox(&store);
    let written = rows[0].entry.clone();
    let other = super::store(2);
    assert_eq!(other.merge(at_ms(900), rows).furthest_ahead, None, "the replica that overwrites the row is not ahead");
    assert!(other.tick(at_ms(900)) > written.stamp);
    assert!(written.stamp < Stamp::from_millis(2_000), "our clock stays where it is");
    assert_eq!(written.rank_time, Stamp::from_millis(1_000 + hour).next());
    assert!(remove(&store, 1_002, "k"));
    put(&store, 1_003, "k", "again");
    assert_eq!(get(&store, "k").as_deref(), Some("again"), "also over the tombstone of such an entry");
    assert_eq!(store.stats().ahead, 1);
}

/// If members refused the write over such an entry, no session with its author could commit.
#[test]
fn members_take_a_write_over_an_entry_with_the_highest_rank() {
    let (store, other) = (store(1), super::store(3));
    let highest = Entry { rank_time: Row::MAX_RANK, ..entry(2, 1, 1_000, Some("forged")) };
    for store in [&store, &other] {
        assert_eq!(store.merge(at_ms(1_000), vec![row(&cars_table(), b"k", highest.clone())]).refused, 0);
    }
    for value in ["one", "two"] {
        put(&store, 1_001, "k", value);
        assert_eq!(other.merge(at_ms(1_001), drain_outbox(&store)).refused, 0);
        assert_eq!((get(&store, "k").as_deref(), get(&other, "k").as_deref()), (Some(value), Some(value)));
    }
}

#[test]
fn concurrent_updates_do_not_interleave() {
    let store = store(1);
    let count = |store: &Store| {
        for _ in 0..500 {
            let read =
                |value: Option<&Value>| value.map_or(0, |value| u32::from_le_bytes((**value).try_into().unwrap()));
            let bump = |value: Option<&Value>| (RowUpdate::Put((read(value) + 1).to_le_bytes().to_vec()), ());
            store.update(at_ms(1), &cars_table(), b"count", bump).unwrap();
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(|| count(&store));
        scope.spawn(|| count(&store));
    });
    assert_eq!(*store.get(&cars_table(), b"count").unwrap(), 1_000_u32.to_le_bytes());
    let keep = store.update(at_ms(1), &cars_table(), b"count", |value| (RowUpdate::Keep, value.is_some()));
    let removed = store.update(at_ms(1), &cars_table(), b"count", |_| (RowUpdate::Remove, ()));
    assert_eq!((keep, removed, store.contiguous_seq(replica_id(1))), (Ok(true), Ok(()), 1_001));
    assert!(store.table(&cars_table()).is_empty());
}

#[test]
fn a_snapshot_stays_as_it_was() {
    let store = store(1);
    for key in ["c", "a", "b"] {
        put(&store, 1_000, key, "1");
    }
    remove(&store, 1_000, "b");
    let table = store.table(&cars_table());
    let snapshot = table.snapshot();
    put(&store, 1_001, "a", "2");
    remove(&store, 1_001, "c");
    put(&store, 1_001, "d", "2");
    let keys: Vec<_> = snapshot.iter().map(|(key, value)| (key.to_vec(), value.to_vec())).collect();
    assert_eq!(keys, [(b"a".to_vec(), b"1".to_vec()), (b"c".to_vec(), b"1".to_vec())]);
    assert_eq!((snapshot.get(b"c").is_some(), snapshot.get(b"d").is_some()), (true, false));
    assert_eq!((table.len(), table.contains(b"c"), table.contains(b"d")), (2, false, true));
}

/// A writer raises sixteen keys round by round, always in the same order. No snapshot may show a later key ahead.
#[test]
fn a_snapshot_is_one_instant() {
    let store = store(1);
    let table = store.table(&cars_table());
    let keys: Vec<_> = (0..16).map(|n| format!("k{n}")).collect();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in 100..400 {
                for key in &keys {
                    put(&store, 1_000, key, &round.to_string());
                }
            }
        });
        while !writer.is_finished() {
            let snapshot = table.snapshot();
            let seen: Vec<_> = keys.iter().map(|key| snapshot.get(key.as_bytes())).collect();
            assert!(seen.is_sorted_by(|earlier, later| earlier >= later), "{seen:?}");
        }
    });
}

#[test]
fn watchers_receive_changes_and_nothing_else() {
    let (a, b) = (store(1), store(2));
    let recorder = Arc::new(ChangeRecorder::default());
    a.table(&cars_table()).watch(recorder.clone());
    put(&b, 1_000, "k", "early");
    put(&a, 1_001, "k", "1");
    a.merge(at_ms(1_001), drain_outbox(&b));
    b.merge(at_ms(1_001), drain_outbox(&a));
    put(&b, 1_002, "k", "2");
    a.merge(at_ms(1_002), drain_outbox(&b));
    remove(&a, 1_003, "k");
    put(&a, 1_004, "k", "3");
    put(&a, 1_005, "k", "not heard: the watcher had enough");
    let text = |text: &str| Some(text.to_owned());
    let expected = [
        (None, text("1"), Origin::Local),
        (text("1"), text("2"), Origin::Remote(replica_id(2))),
        (text("2"), None, Origin::Local),
        (None, text("3"), Origin::Local),
    ];
    assert_eq!(recorder.recorded_changes(), expected);
}

#[test]
fn the_outbox_wakes_once_and_keeps_the_order() {
    let store = store(1);
    let woken = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&woken);
    store.on_outbox(Box::new(move || _ = count.fetch_add(1, Ordering::Relaxed)));
    for key in ["a", "b", "c"] {
        put(&store, 1_000, key, "v");
    }
    assert_eq!(woken.load(Ordering::Relaxed), 1);
    let seqs = |outbox: OutboxBatch| outbox.rows.iter().map(|row| row.entry.dot.seq).collect::<Vec<_>>();
    assert_eq!(seqs(store.take_outbox(2)), [1, 2]);
    assert_eq!(seqs(store.take_outbox(2)), [3]);
    put(&store, 1_000, "d", "v");
    assert_eq!(woken.load(Ordering::Relaxed), 2);
    store.merge(at_ms(1_000), vec![row(&cars_table(), b"x", entry(2, 1, 1_000, Some("theirs")))]);
    assert_eq!(seqs(store.take_outbox(9)), [4], "rows of others are no local writes");
}

#[test]
fn a_write_that_leaves_the_wake_to_its_caller_holds_up_no_other_write() {
    let store = store(1);
    let woken = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&woken);
    store.on_outbox(Box::new(move || _ = count.fetch_add(1, Ordering::Relaxed)));
    let cars = store.table(&cars_table());
    for key in [b"a", b"b"] {
        let write = |writer: &mut StoreTransaction<'_>| writer.put(&cars, key, b"v", None);
        store.transact_with(at_ms(1_000), EngineWake::LeftToCaller, write).unwrap();
    }
    assert_eq!(woken.load(Ordering::Relaxed), 0);
    for key in ["c", "d"] {
        put(&store, 1_000, key, "v");
        assert_eq!(woken.load(Ordering::Relaxed), 1);
    }
}

#[test]
fn later_writes_wake_the_engine_again_while_rows_wait() {
    let store = store(1);
    let woken = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&woken);
    store.on_outbox(Box::new(move || _ = count.fetch_add(1, Ordering::Relaxed)));
    for (micros, times) in [(0, 1), (100, 1), (130, 2), (200, 2), (260, 3)] {
        let now = Now { instant: Instant::from_nanos(micros * 1_000), ..at_ms(1_000) };
        store.put(now, &cars_table(), b"a", b"v").unwrap();
        assert_eq!(woken.load(Ordering::Relaxed), times, "after {micros} µs");
    }
}

#[test]
fn owner_rows_coalesce_and_every_dot_arrives() {
    let (a, b) = (store(1), store(2));
    let load = table_name("@load");
    let put_load = |value: u8| a.put_own(at_ms(1_000), &load, b"cpu", &[value]).unwrap();
    put_load(1);
    put(&a, 1_000, "k", "v");
    put_load(2);
    a.put_own(at_ms(1_000), &load, b"memory", b"9").unwrap();
    put_load(3);
    let rows = drain_outbox(&a);
    let shape: Vec<_> = rows.iter().map(|row| (row.entry.dot.seq, row.replaced_seqs.clone())).collect();
    assert_eq!(shape, [(5, vec![1, 3]), (2, vec![]), (4, vec![])], "the newest takes the place of the oldest");
    b.merge(at_ms(1_000), rows);
    assert_eq!((b.contiguous_seq(replica_id(1)), b.gaps(), b.digest()), (5, vec![], a.digest()));
    let owned = |name: &[u8], value: &[u8]| (replica_id(1), name.to_vec(), Value::from(value));
    assert_eq!(b.owner_rows(&load), [owned(b"cpu", &[3]), owned(b"memory", b"9")]);
    put_load(4);
    assert_eq!(
        drain_outbox(&a)[0].replaced_seqs,
        [5],
        "also what was taken, which may have been lost, but no more of it"
    );
    for value in 5..71 {
        put_load(value);
    }
    let rows = drain_outbox(&a);
    assert_eq!(rows.iter().map(|row| row.replaced_seqs.len()).collect::<Vec<_>>(), [Row::MAX_REPLACED_SEQS, 2]);
}

#[test]
fn a_full_outbox_leaves_its_rows_to_repair() {
    let a = store_with(StoreConfig { outbox_bytes: 1_000, ..StoreConfig::new(replica_id(1), 1) });
    let b = store(2);
    for n in 0..20 {
        put(&a, 1_000, &format!("k{n}"), "v");
        a.put_own(at_ms(1_000), &table_name("@load"), b"cpu", &[n]).unwrap();
    }
    let outbox = a.take_outbox(usize::MAX);
    assert!(outbox.overflowed && !outbox.rows.is_empty() && outbox.rows.len() < 21);
    assert!(outbox.rows.iter().map(Row::max_encoded_bytes).sum::<usize>() <= 1_000);
    assert!(a.stats().outbox_dropped > 0);
    b.merge(at_ms(1_000), outbox.rows);
    assert_eq!(b.gaps(), [replica_id(1)]);
    run_repair_session(at_ms(1_000), &b, &a);
    assert_eq!((b.gaps(), b.digest()), (vec![], a.digest()));
    for taken in [9, 1, usize::MAX].repeat(20) {
        put(&a, 1_000, "k", "v");
        put(&a, 1_000, "k", "v");
        assert!(!a.take_outbox(taken).overflowed, "what was taken takes no room");
    }
}
