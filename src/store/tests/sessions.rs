//! Repair sessions and bucket repairs.

use super::*;

#[test]
fn an_interrupted_session_makes_known_only_the_rows_it_carried() {
    let (a, b) = (store(1), store(2));
    for n in 0..30 {
        put(&a, 1_000, &format!("k{n}"), "v");
    }
    remove(&a, 1_000, "k7");
    let mut serving = a.snapshot_for_repair(&b.context());
    assert_eq!(serving.max_remaining_rows(), 30);
    let some = serving.next_rows(400).unwrap();
    let carried: Vec<_> = some.iter().map(|row| row.entry.dot).collect();
    b.merge(at_ms(1_000), some);
    drop(serving);
    assert!(carried.len() < 30);
    for seq in 1..=31 {
        let dot = Dot { replica: replica_id(1), seq };
        assert_eq!(b.knows(dot), carried.contains(&dot), "{dot:?}");
    }
    run_repair_session(at_ms(1_000), &b, &a);
    assert_eq!((b.digest(), b.contiguous_seq(replica_id(1)), live_rows(&b)), (a.digest(), 31, live_rows(&a)));
}

#[test]
fn a_session_sends_only_missing_rows_of_one_instant() {
    let (a, b) = (store(1), store(2));
    put(&a, 1_000, "old", "1");
    b.merge(at_ms(1_000), drain_outbox(&a));
    put(&a, 1_001, "k", "1");
    remove(&a, 1_001, "old");
    let mut serving = a.snapshot_for_repair(&b.context());
    put(&a, 1_002, "k", "2");
    put(&a, 1_002, "late", "2");
    let carried: Vec<_> = std::iter::from_fn(|| serving.next_rows(1)).map(|rows| rows[0].clone()).collect();
    let shape: Vec<_> = carried.iter().map(|row| (row.entry.dot.seq, row.entry.value.is_some())).collect();
    assert!(shape.contains(&(2, true)) && shape.contains(&(3, false)) && shape.len() == 2, "{shape:?}");
    assert_eq!((serving.max_remaining_rows(), serving.context().contiguous_seq(replica_id(1))), (0, 3));
    assert!(a.snapshot_for_repair(&a.context()).next_rows(1).is_none());
}

#[test]
fn own_writes_are_never_learned_from_others() {
    let store = store(1);
    put(&store, 1_000, "k", "v");
    store.join_context(
        &[Dot { replica: replica_id(1), seq: 9 }, Dot { replica: replica_id(2), seq: 1 }].into_iter().collect(),
    );
    assert_eq!(
        (store.contiguous_seq(replica_id(1)), store.gaps(), store.contiguous_seq(replica_id(2))),
        (1, vec![], 1)
    );
    put(&store, 1_000, "k", "w");
    assert_eq!(drain_outbox(&store).len(), 2);
}

/// A faulty member may claim any number of writes that were never made.
#[cfg(feature = "slow-tests")]
#[test]
fn claimed_intervals_are_bounded_and_members_catch_up_nevertheless() {
    let store = store(1);
    for session in 0..4 {
        let invented = (0..65_535).map(|n| Dot { replica: replica_id(3), seq: 10 + 8 * n + 2 * session });
        store.join_context(&invented.collect());
    }
    let most = CausalContext::MAX_INTERVALS + 3;
    assert!(store.context().interval_count() <= most, "{} intervals", store.context().interval_count());
    let mut honest = CausalContext::new();
    honest.add_range(replica_id(2), 1, 7);
    honest.add_range(replica_id(3), 1, 5);
    store.join_context(&honest);
    assert_eq!((store.contiguous_seq(replica_id(2)), store.contiguous_seq(replica_id(3))), (7, 5));
}

#[test]
fn a_table_of_others_is_forgotten_when_its_rows_are_gone() {
    let (a, b) = (store(1), store(2));
    put(&a, 1_000, "k", "v");
    remove(&a, 1_001, "k");
    b.merge(at_ms(1_001), drain_outbox(&a));
    b.compact(at_ms(1_002));
    assert_eq!(b.tables(), [cars_table()], "its tombstone is needed");
    b.set_roster(&[replica_id(2)].into(), 2);
    b.report(at_ms(1_002));
    assert_eq!(b.collect(at_ms(1_002)), 1);
    b.compact(at_ms(1_002));
    assert!(b.tables().is_empty());
}

#[test]
fn rows_that_are_dropped_create_no_tables() {
    let store = store(1);
    let known = row(&cars_table(), b"k", entry(2, 1, 1_000, Some("v")));
    let again = Row { table: table_name("invented"), ..known.clone() };
    let departed = row(&table_name("other"), b"k", entry(9, 1, 1_000, Some("v")));
    store.merge(at_ms(1_000), vec![known]);
    assert_eq!(store.merge_deltas(at_ms(1_000), vec![again, departed]), MergeOutcome::default());
    assert_eq!((store.tables(), store.stats().forgotten), (vec![cars_table()], 1));
}

#[test]
fn encoded_rows_stay_within_max_size() {
    let mut big = row(
        &cars_table(),
        &[0xff; crate::store::MAX_KEY],
        entry(u64::MAX, u64::MAX, u64::MAX, Some(&"x".repeat(65_536))),
    );
    big.replaced_seqs = vec![u64::MAX; Row::MAX_REPLACED_SEQS];
    for row in [big, row(&cars_table(), b"k", entry(1, 1, 1, None))] {
        let bytes = postcard::to_stdvec(&row).unwrap();
        assert!(bytes.len() <= row.max_encoded_bytes(), "{} > {}", bytes.len(), row.max_encoded_bytes());
        assert_eq!(postcard::from_bytes::<Row>(&bytes).unwrap(), row);
    }
    let hashes = store(1).bucket_hashes();
    assert_eq!(postcard::from_bytes::<BucketHashes>(&postcard::to_stdvec(&hashes).unwrap()).unwrap(), hashes);
    assert!(
        postcard::from_bytes::<BucketHashes>(&postcard::to_stdvec(&(vec![0_u64; 9], vec![0_u64; 64])).unwrap())
            .is_err()
    );
}

/// Two islands: one has collected a removal that the other never received.
#[test]
fn bucket_repair_ignores_known_dots_and_prefers_present_rows() {
    let (a, b) = (store(1), store(2));
    put(&a, 1_000, "k", "v");
    put(&a, 1_000, "same", "v");
    run_repair_session(at_ms(1_000), &b, &a);
    a.set_roster(&members(1), 2);
    remove(&a, 1_001, "k");
    a.report(at_ms(1_002));
    assert_eq!(a.collect(at_ms(1_002)), 1);
    a.set_roster(&members(2), 3);
    b.set_roster(&members(2), 3);
    run_repair_session(at_ms(1_003), &a, &b);
    run_repair_session(at_ms(1_003), &b, &a);
    assert_eq!((a.context(), get(&a, "k"), get(&b, "k").as_deref()), (b.context(), None, Some("v")));
    assert_ne!(a.digest().root, b.digest().root, "equal contexts, different tables: what bucket repair is for");
    assert_eq!(a.bucket_hashes().count_differing(&b.bucket_hashes()), 1);
    let repair = |to: &Arc<Store>, from: &Arc<Store>| {
        let mut serving = from.snapshot_for_bucket_repair(&to.bucket_hashes());
        let rows = std::iter::from_fn(|| serving.next_rows(1 << 20)).flatten().collect();
        to.merge_buckets(at_ms(1_004), rows)
    };
    assert_eq!(repair(&a, &b).resurrected, 1);
    assert_eq!(repair(&b, &a), MergeOutcome::default(), "nothing differs any more");
    assert_eq!((a.digest(), a.stats().resurrected, get(&a, "k").as_deref()), (b.digest(), 1, Some("v")));
}

#[test]
fn replicas_that_collected_at_different_moments_still_agree() {
    let (a, b) = (store(1), store(2));
    put(&a, 1_000, "k", "v");
    remove(&a, 1_001, "k");
    run_repair_session(at_ms(1_001), &b, &a);
    a.set_roster(&members(1), 2);
    a.report(at_ms(1_002));
    assert_eq!((a.collect(at_ms(1_002)), b.stats().tombstones), (1, 1));
    a.set_roster(&members(3), 1);
    assert_eq!(a.digest(), b.digest());
    assert_eq!(a.bucket_hashes(), b.bucket_hashes());
}

#[test]
fn owner_rows_are_deleted_when_their_owner_leaves_the_roster() {
    let (a, b) = (store(1), store(2));
    let load = table_name("@load");
    for (store, value) in [(&a, 1), (&b, 2)] {
        store.put_own(at_ms(1_000), &load, b"cpu", &[value]).unwrap();
    }
    put(&b, 1_000, "k", "stays");
    b.put_own(at_ms(1_000), &load, b"gone", b"1").unwrap();
    b.remove_own(at_ms(1_000), &load, b"gone").unwrap();
    let from_b = drain_outbox(&b);
    a.merge(at_ms(1_000), from_b.clone());
    let recorder = Arc::new(ChangeRecorder::default());
    a.table(&load).watch(recorder.clone());
    a.set_roster(&[replica_id(1), replica_id(3)].into(), 2);
    assert_eq!(a.owner_rows(&load).iter().map(|(owner, ..)| *owner).collect::<Vec<_>>(), [replica_id(1)]);
    assert_eq!((a.stats().tombstones, recorder.recorded_changes().len()), (0, 1));
    assert_eq!(
        (get(&a, "k").as_deref(), a.contiguous_seq(replica_id(2))),
        (Some("stays"), 4),
        "what is known stays known"
    );
    assert_eq!(a.merge(at_ms(1_000), vec![from_b[0].clone()]).refused, 1);
    let alone = store(1);
    alone.put_own(at_ms(1_000), &load, b"cpu", &[1]).unwrap();
    assert_eq!((alone.digest().owners, a.digest().owners), (a.digest().owners, alone.digest().owners));
    a.set_roster(&members(3), 3);
    assert_eq!(a.merge_buckets(at_ms(1_000), vec![from_b[0].clone()]).refused, 0, "back in the roster, back by repair");
    a.set_roster(&[replica_id(2)].into(), 4);
    assert!(a.owner_rows(&load).iter().any(|(owner, ..)| *owner == replica_id(1)), "one's own rows stay");
}

/// Two islands: the owner removed a row and collected the tombstone, and the other side still has the row.
#[test]
fn an_owner_removes_its_row_again_when_it_comes_back() {
    let a = store(1);
    let b = store(2);
    let c = store(3);
    let claims = table_name("@claims");
    a.put_own(at_ms(1_000), &claims, b"gate", b"running").unwrap();
    let claimed = drain_outbox(&a);
    b.merge(at_ms(1_000), claimed.clone());
    c.merge(at_ms(1_000), claimed);
    a.set_roster(&members(1), 2);
    a.remove_own(at_ms(1_001), &claims, b"gate").unwrap();
    a.report(at_ms(1_002));
    assert_eq!((a.collect(at_ms(1_002)), drain_outbox(&a).len()), (1, 1));
    a.set_roster(&members(3), 3);
    let mut serving = b.snapshot_for_bucket_repair(&a.bucket_hashes());
    let merged = a.merge_buckets(at_ms(1_004), serving.next_rows(1 << 20).unwrap());
    assert_eq!((merged.resurrected, merged.refused, a.owner_rows(&claims).len()), (0, 0, 0));
    let again = drain_outbox(&a);
    assert_eq!(again.len(), 1);
    for other in [&b, &c] {
        other.merge(at_ms(1_005), again.clone());
        assert_eq!((other.owner_rows(&claims).len(), other.digest().owners), (0, a.digest().owners));
    }
}

#[test]
fn a_digest_does_not_depend_on_the_order_of_events() {
    let (a, b) = (store(1), store(2));
    let from_3 = row(&cars_table(), b"k", entry(3, 2, 1_000, Some("v")));
    a.merge(at_ms(1_000), vec![from_3.clone()]);
    let before = a.digest();
    a.set_roster(&members(2), 2);
    b.set_roster(&members(2), 2);
    b.merge(at_ms(1_000), vec![from_3]);
    assert_eq!(a.digest(), b.digest(), "first known, then departed, or the other way round");
    assert!(a.digest().departed != before.departed && a.digest().context != before.context);
    put(&a, 1_001, "k", "w");
    assert_ne!(a.digest(), b.digest());
    run_repair_session(at_ms(1_001), &b, &a);
    assert_eq!(a.digest(), b.digest());
}
