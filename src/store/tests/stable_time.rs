//! When tombstones may be collected, and when not.

use super::*;
use crate::crdt::Rank;

fn send_report(from: &Store, to: &[&Arc<Store>], ms: u64) -> StabilityReport {
    let report = from.report(at_ms(ms));
    to.iter().for_each(|store| store.observe_report(report));
    report
}

/// Every store sends its report to all stores, twice: first the promises, then the coverage.
fn exchange_reports(stores: &[&Arc<Store>], ms: u64) {
    for _ in 0..2 {
        for store in stores {
            send_report(store, stores, ms);
        }
    }
}

/// Three replicas that know the same removal of `k`.
fn stores_with_tombstone() -> [Arc<Store>; 3] {
    let stores = [store(1), store(2), store(3)];
    put(&stores[0], 1_000, "k", "v");
    remove(&stores[0], 1_001, "k");
    let rows = drain_outbox(&stores[0]);
    stores[1].merge(at_ms(1_001), rows.clone());
    stores[2].merge(at_ms(1_001), rows);
    stores
}

#[test]
fn a_tombstone_is_collected_after_all_reported_twice() {
    let [a, b, c] = &stores_with_tombstone();
    assert_eq!((a.collect(at_ms(9_000)), a.stable_time()), (0, None), "age does not count");
    send_report(a, &[b, c], 1_010);
    send_report(b, &[a, c], 1_010);
    send_report(c, &[a, b], 1_010);
    assert_eq!(a.collect(at_ms(9_000)), 0, "b reported before it had a promise of c");
    exchange_reports(&[a, b, c], 1_020);
    for store in [a, b, c] {
        assert_eq!((store.collect(at_ms(1_020)), store.collect(at_ms(1_020)), store.stats().tombstones), (1, 0, 0));
        assert_eq!((store.stats().collected, store.stats().bytes), (1, 0));
        assert!(store.knows(Dot { replica: replica_id(1), seq: 2 }), "what is known stays known");
    }
}

/// Otherwise each of these numbers would stop stable time until the member ends, or until the roster changes.
#[test]
fn a_forged_report_is_replaced_by_later_ones() {
    for (seq, version, clock) in
        [(u64::MAX, 100, at_ms(1_020).wall_ms), (0, u64::MAX, 0), (u64::MAX, u64::MAX, 1 << 42)]
    {
        let [a, b, c] = &stores_with_tombstone();
        let honest = send_report(b, &[a, c], 1_010);
        let (clock, covered) = (Stamp::from_millis(clock).max(honest.clock), Stamp::default());
        a.observe_report(StabilityReport { seq, version, clock, covered, ..honest });
        put(a, 2_000, "other", "v");
        remove(a, 2_000, "other");
        let rows = drain_outbox(a);
        for store in [b, c] {
            store.merge(at_ms(2_000), rows.clone());
        }
        exchange_reports(&[a, b, c], 2_010);
        assert_eq!([a, b, c].map(|store| store.collect(at_ms(2_010))), [2; 3], "{seq}, {version}, {clock:?}");
    }
}

#[test]
fn later_writes_are_stamped_above_the_promise() {
    let store = store(1);
    let promise = store.report(at_ms(5_000));
    assert_eq!((promise.seq, promise.clock), (0, Stamp::from_millis(5_000)), "an idle clock moves to estimated time");
    put(&store, 4_000, "k", "v");
    assert!(drain_outbox(&store)[0].entry.stamp > promise.clock);
    let next = store.report(at_ms(4_000));
    assert!(next.version > promise.version && next.seq == 1 && next.clock > promise.clock);
}

#[test]
fn only_promises_whose_writes_are_known_are_covered() {
    let [a, b, c] = &[store(1), store(2), store(3)];
    exchange_reports(&[a, b, c], 1_000);
    put(a, 1_005, "k", "v");
    let late = send_report(a, &[b, c], 1_010);
    send_report(c, &[a, b], 1_010);
    let without = b.report(at_ms(1_020));
    assert!(without.covered < Stamp::from_millis(1_005), "b misses the write before that promise");
    b.merge(at_ms(1_020), drain_outbox(a));
    let with = b.report(at_ms(1_020));
    assert_eq!(with.covered, late.clock.min(c.reports()[2].clock));
    assert!(with.covered >= Stamp::from_millis(1_010));
}

#[test]
fn pending_promises_are_thinned_from_the_middle() {
    let [a, b, _] = &[store(1), store(2), store(3)];
    a.set_roster(&members(2), 5);
    b.set_roster(&members(2), 5);
    let mut rows = Vec::new();
    let mut promises = Vec::new();
    b.report(at_ms(1_000));
    for ms in 1_000..1_040 {
        put(a, ms, "k", "v");
        rows.extend(drain_outbox(a));
        promises.push(send_report(a, &[b], ms).clock);
    }
    let rest = rows.split_off(1);
    b.merge(at_ms(1_040), rows);
    assert_eq!(b.report(at_ms(1_040)).covered, promises[0], "the oldest pending promise is kept");
    b.merge(at_ms(1_040), rest);
    assert_eq!(b.report(at_ms(1_041)).covered, promises[39], "and so is the newest");
}

#[test]
fn reports_under_another_roster_do_not_count() {
    let [a, b, c] = &stores_with_tombstone();
    exchange_reports(&[a, b, c], 1_020);
    for store in [a, b] {
        store.set_roster(&members(3), 2);
    }
    assert_eq!((a.reports().len(), a.collect(at_ms(1_030))), (0, 0), "forgotten with the roster");
    exchange_reports(&[a, b, c], 1_030);
    assert_eq!((a.collect(at_ms(1_030)), c.collect(at_ms(1_030))), (0, 0), "c still has the old roster");
    c.set_roster(&members(3), 2);
    exchange_reports(&[a, b, c], 1_040);
    assert_eq!((a.collect(at_ms(1_040)), c.collect(at_ms(1_040))), (1, 1));
    let outsider = StabilityReport { replica: replica_id(9), ..a.report(at_ms(1_041)) };
    a.observe_report(outsider);
    assert!(a.reports().iter().all(|report| report.replica != replica_id(9)));
}

#[test]
fn changing_the_roster_stepwise_equals_setting_it() {
    let (steps, set) = (store(1), store(1));
    for store in [&steps, &set] {
        for author in 2..6 {
            store.set_roster(&members(6), 2);
            store.merge(at_ms(1_000), vec![row(&cars_table(), b"k", entry(author, 1, 900 + author, Some("v")))]);
        }
    }
    let roster: BTreeSet<_> = [1, 3, 6].map(replica_id).into();
    set.set_roster(&roster, 9);
    steps.change_roster(&[replica_id(3)], &[replica_id(2), replica_id(4), replica_id(7)], 8);
    steps.change_roster(&[replica_id(6), replica_id(7)], &[replica_id(5)], 7);
    steps.change_roster(&[replica_id(1)], &[replica_id(7)], 9);
    assert!(steps.has_roster(&roster) && set.has_roster(&roster) && !set.has_roster(&members(6)));
    assert_eq!(steps.digest(), set.digest());
    assert_ne!(steps.digest().departed, 0);
}

#[test]
fn an_older_report_does_not_replace_a_newer_one() {
    let [a, b, _] = &stores_with_tombstone();
    let old = b.report(at_ms(1_010));
    let new = b.report(at_ms(1_020));
    a.observe_report(new);
    a.observe_report(old);
    assert_eq!(a.reports(), [new]);
}

#[test]
fn nothing_is_collected_while_departed_contexts_differ() {
    let [a, b, c] = &stores_with_tombstone();
    let of_the_departed = row(&cars_table(), b"other", entry(9, 1, 900, Some("v")));
    a.merge(at_ms(1_001), vec![of_the_departed.clone()]);
    b.merge(at_ms(1_001), vec![of_the_departed.clone()]);
    exchange_reports(&[a, b, c], 1_020);
    assert_eq!((a.collect(at_ms(1_020)), c.collect(at_ms(1_020))), (0, 0));
    c.merge(at_ms(1_030), vec![of_the_departed]);
    assert_eq!(c.collect(at_ms(1_030)), 0, "c must report anew");
    exchange_reports(&[a, b, c], 1_040);
    assert_eq!((a.collect(at_ms(1_040)), c.collect(at_ms(1_040))), (1, 1));
}

#[test]
fn nothing_is_collected_while_a_session_is_served() {
    let [a, b, c] = &stores_with_tombstone();
    exchange_reports(&[a, b, c], 1_020);
    let serving = a.snapshot_for_repair(&CausalContext::new());
    let another = a.snapshot_for_bucket_repair(&BucketHashes::default());
    drop(serving);
    assert_eq!(a.collect(at_ms(1_020)), 0);
    drop(another);
    assert_eq!(a.collect(at_ms(1_020)), 1);
}

/// The rows of a bucket repair may be delayed, and are taken even if their dots are known. A removal made meanwhile
/// must not be collected before the last of these rows arrived, or the row comes back.
#[test]
fn nothing_is_collected_while_buckets_are_compared() {
    let late = |holds: bool| {
        let [a, b, c] = [store(1), store(2), store(3)];
        put(&a, 1_000, "k", "v");
        let rows = drain_outbox(&a);
        b.merge(at_ms(1_000), rows.clone());
        c.merge(at_ms(1_000), rows);
        let hold = holds.then(|| b.hold_tombstones());
        let mut serving = a.snapshot_for_bucket_repair(&BucketHashes::default());
        let under_way = serving.next_rows(1 << 20).unwrap();
        drop(serving);
        remove(&a, 1_001, "k");
        let removal = drain_outbox(&a);
        b.merge(at_ms(1_001), removal.clone());
        c.merge(at_ms(1_001), removal);
        exchange_reports(&[&a, &b, &c], 1_010);
        exchange_reports(&[&a, &b, &c], 1_020);
        assert_eq!((a.collect(at_ms(1_020)), b.collect(at_ms(1_020))), (1, usize::from(!holds)));
        let merged = b.merge_buckets(at_ms(1_030), under_way);
        drop(hold);
        (merged.resurrected, get(&b, "k"), b.collect(at_ms(1_030)))
    };
    assert_eq!(late(true), (0, None, 1));
    assert_eq!(late(false), (1, Some("v".to_owned()), 0), "this is what it is held for");
}

/// `a` puts with a clock an hour ahead, and `b` removes that put. `c` puts concurrently, stamped after the removal but
/// ranked below it. If a replica had lost the tombstone by then, the put of `c` would win there and lose elsewhere.
#[test]
fn a_tombstone_over_a_future_entry_waits_for_its_time() {
    let [a, b, c] = &[store(1), store(2), store(3)];
    let hour = 3_600_000;
    put(a, 1_000 + hour, "k", "future");
    let future = drain_outbox(a);
    b.merge(at_ms(1_000), future.clone());
    c.merge(at_ms(1_000), Vec::new());
    remove(b, 1_001, "k");
    let removal = drain_outbox(b);
    let Rank { time, .. } = removal[0].entry.rank();
    assert!(time > removal[0].entry.stamp);
    a.set_clock_offset_ms(at_ms(1_010), -(hour as i64));
    exchange_reports(&[a, b, c], 1_010);
    put(c, 1_020, "k", "concurrent");
    for store in [a, c] {
        store.merge(at_ms(1_030), future.clone());
        store.merge(at_ms(1_030), removal.clone());
    }
    exchange_reports(&[a, b, c], 1_030);
    assert!(b.stable_time().is_some_and(|stable| stable > removal[0].entry.stamp));
    assert_eq!([a, b, c].map(|store| store.collect(at_ms(1_030))), [0, 0, 0]);
    let concurrent = drain_outbox(c);
    a.merge(at_ms(1_040), concurrent.clone());
    b.merge(at_ms(1_040), concurrent);
    assert_eq!([get(a, "k"), get(b, "k"), get(c, "k")], [None, None, None]);
    exchange_reports(&[a, b, c], 2_000 + hour);
    assert_eq!([a, b, c].map(|store| store.collect(at_ms(2_000 + hour))), [1, 1, 1]);
}

#[test]
fn two_removals_of_one_put_leave_one_tombstone() {
    let [a, b, c] = &[store(1), store(2), store(3)];
    put(a, 1_000, "k", "v");
    let rows = drain_outbox(a);
    b.merge(at_ms(1_000), rows.clone());
    c.merge(at_ms(1_000), rows);
    // The same stamp, so both have the same entry in the index of tombstones.
    let same = |author| {
        let mut removal = entry(author, 1, 1_500, None);
        (removal.rank_time, removal.rank_author) = (Stamp::from_millis(1_000), replica_id(1));
        row(&cars_table(), b"k", removal)
    };
    a.merge(at_ms(1_500), vec![same(2), same(3)]);
    assert_eq!((a.stats().tombstones, a.stats().live), (1, 0));
    a.set_roster(&members(1), 2);
    a.report(at_ms(2_000));
    assert_eq!((a.collect(at_ms(2_000)), a.stats().tombstones), (1, 0), "alone, stable time is one's own");
}

#[cfg(feature = "sabotage")]
#[test]
fn sabotage_collects_too_early() {
    use crate::sabotage::{Rule, break_rules};

    let store_with_removal = || {
        let store = store(1);
        put(&store, 1_000, "k", "v");
        remove(&store, 1_001, "k");
        store
    };
    let broken = break_rules(&[Rule::AgeGc]);
    let age = store_with_removal();
    assert_eq!((age.collect(at_ms(1_250)), age.collect(at_ms(1_400))), (0, 1));
    drop(broken);
    let broken = break_rules(&[Rule::DotGc]);
    let dots = store_with_removal();
    dots.inject_member_context(replica_id(2), dots.context());
    assert_eq!(dots.collect(at_ms(9_000)), 0);
    dots.inject_member_context(replica_id(3), dots.context());
    assert_eq!(dots.collect(at_ms(9_000)), 1);
    drop(broken);
    let _broken = break_rules(&[Rule::StaleReports]);
    let stale = store_with_removal();
    let others = [store(2), store(3)];
    let rows = drain_outbox(&stale);
    others.iter().for_each(|store| drop(store.merge(at_ms(1_001), rows.clone())));
    exchange_reports(&[&stale, &others[0], &others[1]], 1_010);
    stale.set_roster(&members(3), 2);
    assert_eq!(stale.collect(at_ms(1_020)), 1);
}

/// After an author is forgotten, another member brings back a removal of that author that it had not collected yet.
/// This must not make a long delayed datagram of the author look new.
#[test]
fn a_late_row_of_a_forgotten_author_is_dropped() {
    let store = store(1);
    let fading = row(&table_name("_departed"), &9_u64.to_be_bytes(), entry(2, 1, 20, Some("")));
    assert_eq!(store.merge(at_ms(30), vec![fading]).refused, 0);
    assert_eq!(store.merge(at_ms(30), vec![row(&cars_table(), b"other", entry(9, 7, 10, None))]).refused, 0);
    let late = row(&cars_table(), b"car", entry(9, 3, 5, Some("removed long ago")));
    store.merge_deltas(at_ms(40), vec![late]);
    assert_eq!((get(&store, "car"), store.stats().forgotten), (None, 1));
}
