//! The initial sync of a joining node: when its dots become known, and how its shards grow.

use super::*;
use crate::store::rows::shard::{SHARD_COUNT, Shard};

/// A contact node whose context has writes that no row carries any more.
fn contact_node(keys: u32) -> Arc<Store> {
    let contact_node = store(1);
    for number in (0..keys).chain((0..keys).step_by(3)) {
        put(&contact_node, 1_000, &number.to_string(), "in");
    }
    contact_node
}

fn joiner() -> Arc<Store> {
    let joiner = Arc::new(Store::new(StoreConfig::new(replica_id(2), 7)));
    joiner.set_roster(&members(3), 1);
    joiner
}

fn pull_rows(joiner: &Store, contact_node: &Arc<Store>) {
    for rows in all_rows(contact_node).chunks(20) {
        assert_eq!(joiner.merge_initial_sync(at_ms(1_000), rows.to_vec()).new_rows, rows);
    }
}

fn capacities(store: &Store) -> Vec<usize> {
    (0..SHARD_COUNT).map(|shard| store.table(&cars_table()).read_shard(shard, Shard::capacity)).collect()
}

#[test]
fn a_initial_sync_does_not_fragment_the_context() {
    let (contact_node, joiner) = (contact_node(1_000), joiner());
    pull_rows(&joiner, &contact_node);
    assert!(joiner.context().is_empty());
    joiner.join_context(&contact_node.context());
    joiner.finish_initial_sync();
    assert_eq!((joiner.context(), joiner.digest()), (contact_node.context(), contact_node.digest()));
    assert!(joiner.lock().deferred_dots.seqs_by_author.is_empty());
}

#[test]
fn a_repeated_row_takes_bounded_memory() {
    use crate::store::repair::deferred_dots::MAX_SURPLUS_DEFERRED_DOTS;
    let (rows, joiner) = (all_rows(&contact_node(1)), joiner());
    for _ in 0..3 * MAX_SURPLUS_DEFERRED_DOTS {
        joiner.merge_initial_sync(at_ms(1_000), rows.clone());
    }
    assert!(joiner.lock().deferred_dots.count < MAX_SURPLUS_DEFERRED_DOTS + 10);
}

#[test]
fn the_dots_of_pulled_rows_become_known_although_the_contact_nodes_context_lacks_them() {
    let (contact_node, joiner, row_by_row) = (contact_node(1_000), joiner(), joiner());
    contact_node.merge(at_ms(1_000), vec![row(&cars_table(), b"other", entry(3, 9, 900, None))]);
    pull_rows(&joiner, &contact_node);
    joiner.finish_initial_sync();
    row_by_row.merge(at_ms(1_000), all_rows(&contact_node));
    assert_eq!((joiner.context(), joiner.digest()), (row_by_row.context(), row_by_row.digest()));
}

#[test]
fn the_dots_of_a_lost_contact_node_never_become_known() {
    let joiner = joiner();
    pull_rows(&joiner, &contact_node(100));
    joiner.start_over();
    joiner.finish_initial_sync();
    assert!(joiner.context().is_empty() && all_rows(&joiner).is_empty());
}

#[test]
fn a_joiner_that_changes_between_contact_nodes_loses_no_dot_of_its_own() {
    let joiner = joiner();
    joiner.note_removals_for(at_ms(1_000), std::time::Duration::from_secs(60));
    // The first contact node has the removal, and the second one still has the row.
    for held in [entry(1, 2, 900, None), entry(1, 1, 900, Some("in"))] {
        joiner.merge_initial_sync(at_ms(1_000), vec![row(&cars_table(), b"car", held)]);
        joiner.start_over();
    }
    joiner.open();
    let first_write = joiner.put(at_ms(1_000), &cars_table(), b"other", b"in").unwrap();
    assert_eq!((first_write.seq, joiner.contiguous_seq(replica_id(2))), (1, 1));
}

#[test]
fn the_notes_of_a_lost_contact_node_remove_no_row() {
    let contact_node = store(1);
    let joiner = joiner();
    put(&contact_node, 1_000, "car", "in");
    let replaced = all_rows(&contact_node);
    contact_node.note_removals_for(at_ms(1_000), std::time::Duration::from_secs(60));
    put(&contact_node, 5_000, "car", "out");
    for part in contact_node.retained_tombstones(at_ms(5_000)) {
        joiner.adopt_retained_tombstones(at_ms(5_000), &part);
    }
    pull_rows(&joiner, &contact_node);
    joiner.start_over();
    joiner.open();
    joiner.merge(at_ms(5_000), replaced.clone());
    assert_eq!(all_rows(&joiner), replaced);
}

#[test]
fn a_refused_row_of_a_initial_sync_stays_unknown() {
    let joiner = joiner();
    let merged = joiner.merge_initial_sync(at_ms(1_000), vec![row(&cars_table(), b"", entry(1, 1, 900, Some("in")))]);
    joiner.finish_initial_sync();
    assert_eq!((merged.refused, joiner.context().is_empty()), (1, true));
}

#[test]
fn a_shard_of_a_initial_sync_grows_in_one_step_to_the_size_that_it_needs() {
    let (contact_node, joiner) = (contact_node(6_000), joiner());
    let first_shard = contact_node.table(&cars_table()).read_shard(0, Shard::len);
    let rows = all_rows(&contact_node);
    let (early, late) = rows.split_at(first_shard + 20);
    for rows in [&early[..first_shard], &early[first_shard..]] {
        joiner.merge_initial_sync(at_ms(1_000), rows.to_vec());
    }
    assert_eq!(capacities(&joiner)[1], capacities(&contact_node)[1]);
    late.chunks(20).for_each(|rows| _ = joiner.merge_initial_sync(at_ms(1_000), rows.to_vec()));
    assert_eq!(capacities(&joiner), capacities(&contact_node));
}

#[test]
fn a_restore_knows_the_dots_of_its_rows_and_takes_no_more_slots_than_single_puts() {
    let (former, restarted) = (contact_node(6_000), joiner());
    let mut disk = Restore::default();
    disk.add_rows(all_rows(&former));
    while !restarted.restore(at_ms(1_000), &mut disk) {}
    assert_eq!(restarted.context(), all_rows(&former).iter().map(|row| row.entry.dot).collect());
    assert_eq!(capacities(&restarted), capacities(&former));
}
