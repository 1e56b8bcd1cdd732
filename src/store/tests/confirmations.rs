//! Collection while members are absent.

use std::sync::Arc;

use crate::id::ReplicaId;
use crate::store::Store;
use crate::store::tests::{at_ms, get, members, put, remove, run_repair_session, store};

fn set_roster(stores: &[&Arc<Store>], ids: &[u64]) {
    let fingerprint = ids.iter().map(|id| 1 << id).sum();
    stores.iter().for_each(|store| store.set_roster(&ids.iter().copied().map(ReplicaId).collect(), fingerprint));
}

/// The stores exchange rows and reports among themselves, and collect.
fn meet(stores: &[&Arc<Store>], absent: &[u64], ms: u64) {
    for to in stores {
        stores.iter().for_each(|from| run_repair_session(at_ms(ms), to, from));
    }
    for round in 0..5 {
        let mut reports = Vec::new();
        for store in stores {
            store.confirm_present_members(absent.iter().copied().map(ReplicaId).collect());
            store.collect(at_ms(ms + round));
            let own = store.report(at_ms(ms + round));
            reports.push(own);
            reports.extend(store.confirmed_time_report(own));
        }
        stores.iter().for_each(|store| store.observe_reports(&reports));
    }
}

/// Member 3 falls silent and misses the removal of "early". Then member 2 falls silent and misses that of "late".
fn two_absences() -> [Arc<Store>; 3] {
    let [one, two, three] = [1, 2, 3].map(store);
    for key in ["early", "late", "kept"] {
        put(&one, 1_000, key, "in");
    }
    meet(&[&one, &two, &three], &[], 2_000);
    remove(&one, 3_000, "early");
    meet(&[&one, &two], &[3], 4_000);
    remove(&one, 5_000, "late");
    meet(&[&one], &[2, 3], 6_000);
    assert_eq!(one.stats().tombstones, 2, "member 3 lacks both");
    [one, two, three]
}

#[test]
fn an_eviction_frees_the_tombstones_that_the_other_absent_member_has() {
    let [one, two, _] = two_absences();
    set_roster(&[&one], &[1, 2]);
    meet(&[&one], &[2], 7_000);
    assert_eq!((one.stable_time(), one.stats().tombstones), (None, 1));
    run_repair_session(at_ms(8_000), &two, &one);
    assert_eq!([get(&two, "early"), get(&two, "late")], [None, None]);
}

#[test]
fn an_old_removal_that_arrives_late_waits_for_the_absent_member() {
    let [one, two, three] = two_absences();
    remove(&three, 2_500, "kept");
    run_repair_session(at_ms(6_500), &one, &three);
    set_roster(&[&one], &[1, 2]);
    meet(&[&one], &[2], 7_000);
    run_repair_session(at_ms(8_000), &two, &one);
    assert_eq!(get(&two, "kept"), None);
}

#[test]
fn an_absent_member_confirms_nothing_while_it_lacks_a_write_of_another_absent_one() {
    let [one, two, three] = [1, 2, 3].map(store);
    put(&one, 1_000, "car", "in");
    meet(&[&one, &two, &three], &[], 2_000);
    remove(&three, 3_000, "car");
    run_repair_session(at_ms(3_000), &one, &three);
    for ms in 4_000..4_005 {
        let reports = [&one, &two].map(|store| {
            store.confirm_present_members([ReplicaId(3)].into());
            store.report(at_ms(ms))
        });
        [&one, &two].iter().for_each(|store| store.observe_reports(&reports));
    }
    set_roster(&[&one], &[1, 2]);
    meet(&[&one], &[2], 7_000);
    run_repair_session(at_ms(8_000), &two, &one);
    assert_eq!(get(&two, "car"), None);
}

#[test]
fn a_joiner_collects_what_the_others_collect_and_no_more() {
    let ([one, two, _], four) = (two_absences(), store(4));
    [&one, &four].iter().for_each(|store| store.set_roster(&members(4), 4));
    meet(&[&one, &four], &[2, 3], 7_000);
    assert_eq!(four.stats().tombstones, 2);
    set_roster(&[&one, &four], &[1, 2, 4]);
    meet(&[&one, &four], &[2], 8_000);
    assert_eq!(four.stats().tombstones, 1);
    run_repair_session(at_ms(9_000), &two, &four);
    assert_eq!([get(&two, "early"), get(&two, "late")], [None, None]);
}

#[test]
fn an_author_has_departed_once_the_absent_members_knew_that() {
    let [one, two, three, four] = [1, 2, 3, 4].map(store);
    put(&three, 1_000, "three", "in");
    put(&four, 1_000, "four", "in");
    set_roster(&[&one, &two], &[1, 2, 3]);
    [&three, &four].iter().for_each(|author| run_repair_session(at_ms(1_000), &one, author));
    meet(&[&one, &two], &[3], 2_000);
    meet(&[&one], &[2, 3], 3_000);
    assert!(!one.lock().has_departed(ReplicaId(4)), "member 3 may know more of it");
    set_roster(&[&one], &[1, 2]);
    meet(&[&one], &[2], 4_000);
    assert!(one.lock().has_departed(ReplicaId(4)));
    assert!(!one.lock().has_departed(ReplicaId(3)), "member 2 still counts it");
}

#[test]
fn rows_are_adopted_and_authors_forgotten_while_some_member_is_always_absent() {
    let one = store(1);
    let mut failed = store(2);
    for next in 3..12 {
        let (ms, joiner) = (next * 100_000, store(next));
        set_roster(&[&one, &joiner], &[1, next - 1, next]);
        put(&joiner, ms, &next.to_string(), "in");
        run_repair_session(at_ms(ms), &one, &failed);
        meet(&[&one, &joiner], &[next - 1], ms);
        one.tend_departed(at_ms(ms + 10), 1);
        meet(&[&one, &joiner], &[next - 1], ms + 20);
        one.forget_departed();
        joiner.forget_departed();
        assert_eq!(one.stable_time(), None);
        failed = joiner;
    }
    let stats = one.stats();
    assert!(stats.adopted >= 4 && stats.departed <= 4, "{stats:?}");
    assert!(one.lock().has_departed(ReplicaId(3)));
    assert!((3..12).all(|key| get(&one, &key.to_string()).is_some()));
}
