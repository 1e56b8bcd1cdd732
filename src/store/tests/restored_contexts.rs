//! Which rows a disk without their table may have lost.

use super::*;

/// A store that has merged a disk without tables. The disk knew these writes of replica 2, and its clock stood at 1 s.
fn restored_from_disk_that_knew(seqs: &[u64]) -> Store {
    let mut context = CausalContext::new();
    for seq in seqs {
        context.add(Dot { replica: replica_id(2), seq: *seq });
    }
    let stamp = Stamp::from_millis(1_000);
    let mut disk = Restore::default();
    disk.checkpoint = Some(Checkpoint { replica: replica_id(3), context, floor: stamp, stamp, addresses: Vec::new() });
    let store = Store::new(StoreConfig::new(replica_id(1), 77));
    assert!(store.restore(at_ms(2_000), &mut disk));
    store.open();
    store.declare_durable(at_ms(2_000), "cars");
    store
}

fn may_be_lost(store: &Store, author: u64, seq: u64, stamp_ms: u64) -> bool {
    let entry = entry(author, seq, stamp_ms, Some("blue"));
    let row = Row { table: cars_table(), key: RowKey::from(&b"car"[..]), entry, replaced_seqs: Vec::new() };
    !store.lock().durability.is_never_lost(&row)
}

#[test]
fn a_disk_may_have_lost_a_known_write_whose_stamp_was_ahead_of_its_clock() {
    let store = restored_from_disk_that_knew(&[1, 2, 5]);
    assert!(may_be_lost(&store, 2, 2, 9_000));
    assert!(may_be_lost(&store, 2, 5, 9_000));
}

#[test]
fn a_disk_has_lost_no_write_that_it_never_knew() {
    let store = restored_from_disk_that_knew(&[1, 2, 5]);
    assert!(!may_be_lost(&store, 2, 6, 500));
    assert!(!may_be_lost(&store, 4, 1, 500));
}

#[test]
fn a_disk_and_a_contact_node_that_gave_one_dot_to_two_rows_keep_both() {
    let contact_node = store(3);
    contact_node.declare_durable(at_ms(100), "cars");
    let mut disk = Restore::default();
    disk.add_rows(all_rows(&contact_node));
    disk.add_rows(vec![row(&cars_table(), b"after the reset", entry(2, 1, 600, Some("red")))]);
    disk.finish_loading(|_| Vec::new());
    contact_node.merge(at_ms(500), vec![row(&cars_table(), b"before", entry(2, 1, 500, Some("blue")))]);
    let stamp = Stamp::from_millis(1_000);
    let context = contact_node.context();
    disk.checkpoint = Some(Checkpoint { replica: replica_id(2), context, floor: stamp, stamp, addresses: Vec::new() });
    let joiner = Arc::new(Store::new(StoreConfig::new(replica_id(1), 77)));
    run_repair_session(at_ms(2_000), &joiner, &contact_node);
    joiner.raise_gc_floor(stamp);
    assert!(joiner.restore(at_ms(2_000), &mut disk));
    assert_eq!(joiner.table(&cars_table()).len(), 2);
}
