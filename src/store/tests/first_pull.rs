//! The first pull of a newcomer: when its dots become known, and how its shards grow.

use super::*;
use crate::store::rows::shard::{SHARD_COUNT, Shard};

/// A sponsor whose context has writes that no row carries any more.
fn sponsor(keys: u32) -> Arc<Store> {
    let sponsor = store(1);
    for number in (0..keys).chain((0..keys).step_by(3)) {
        put(&sponsor, 1_000, &number.to_string(), "in");
    }
    sponsor
}

fn newcomer() -> Arc<Store> {
    let newcomer = Arc::new(Store::new(StoreConfig::new(replica_id(2), 7)));
    newcomer.set_roster(&members(3), 1);
    newcomer
}

fn pull_rows(newcomer: &Store, sponsor: &Arc<Store>) {
    for rows in all_rows(sponsor).chunks(20) {
        assert_eq!(newcomer.merge_first_pull(at_ms(1_000), rows.to_vec()).new_rows, rows);
    }
}

fn capacities(store: &Store) -> Vec<usize> {
    (0..SHARD_COUNT).map(|shard| store.table(&cars_table()).read_shard(shard, Shard::capacity)).collect()
}

#[test]
fn a_first_pull_does_not_fragment_the_context() {
    let (sponsor, newcomer) = (sponsor(1_000), newcomer());
    pull_rows(&newcomer, &sponsor);
    assert!(newcomer.context().is_empty());
    newcomer.join_context(&sponsor.context());
    newcomer.finish_first_pull();
    assert_eq!((newcomer.context(), newcomer.digest()), (sponsor.context(), sponsor.digest()));
    assert!(newcomer.lock().deferred_dots.seqs_by_author.is_empty());
}

#[test]
fn a_repeated_row_takes_bounded_memory() {
    use crate::store::repair::deferred_dots::MAX_SURPLUS_DEFERRED_DOTS;
    let (rows, newcomer) = (all_rows(&sponsor(1)), newcomer());
    for _ in 0..3 * MAX_SURPLUS_DEFERRED_DOTS {
        newcomer.merge_first_pull(at_ms(1_000), rows.clone());
    }
    assert!(newcomer.lock().deferred_dots.count < MAX_SURPLUS_DEFERRED_DOTS + 10);
}

#[test]
fn the_dots_of_pulled_rows_become_known_although_the_sponsors_context_lacks_them() {
    let (sponsor, newcomer, row_by_row) = (sponsor(1_000), newcomer(), newcomer());
    sponsor.merge(at_ms(1_000), vec![row(&cars_table(), b"other", entry(3, 9, 900, None))]);
    pull_rows(&newcomer, &sponsor);
    newcomer.finish_first_pull();
    row_by_row.merge(at_ms(1_000), all_rows(&sponsor));
    assert_eq!((newcomer.context(), newcomer.digest()), (row_by_row.context(), row_by_row.digest()));
}

#[test]
fn the_dots_of_a_lost_sponsor_never_become_known() {
    let newcomer = newcomer();
    pull_rows(&newcomer, &sponsor(100));
    newcomer.start_over();
    newcomer.finish_first_pull();
    assert!(newcomer.context().is_empty() && all_rows(&newcomer).is_empty());
}

#[test]
fn a_newcomer_that_changes_between_sponsors_loses_no_dot_of_its_own() {
    let newcomer = newcomer();
    newcomer.note_removals_for(at_ms(1_000), std::time::Duration::from_secs(60));
    // The first sponsor has the removal, and the second one still has the row.
    for held in [entry(1, 2, 900, None), entry(1, 1, 900, Some("in"))] {
        newcomer.merge_first_pull(at_ms(1_000), vec![row(&cars_table(), b"car", held)]);
        newcomer.start_over();
    }
    newcomer.open();
    let first_write = newcomer.put(at_ms(1_000), &cars_table(), b"other", b"in").unwrap();
    assert_eq!((first_write.seq, newcomer.base_of(replica_id(2))), (1, 1));
}

#[test]
fn a_refused_row_of_a_first_pull_stays_unknown() {
    let newcomer = newcomer();
    let merged = newcomer.merge_first_pull(at_ms(1_000), vec![row(&cars_table(), b"", entry(1, 1, 900, Some("in")))]);
    newcomer.finish_first_pull();
    assert_eq!((merged.refused, newcomer.context().is_empty()), (1, true));
}

#[test]
fn a_shard_of_a_first_pull_grows_in_one_step_to_the_size_that_it_needs() {
    let (sponsor, newcomer) = (sponsor(6_000), newcomer());
    let first_shard = sponsor.table(&cars_table()).read_shard(0, Shard::len);
    let rows = all_rows(&sponsor);
    let (early, late) = rows.split_at(first_shard + 20);
    for rows in [&early[..first_shard], &early[first_shard..]] {
        newcomer.merge_first_pull(at_ms(1_000), rows.to_vec());
    }
    assert_eq!(capacities(&newcomer)[1], capacities(&sponsor)[1]);
    late.chunks(20).for_each(|rows| _ = newcomer.merge_first_pull(at_ms(1_000), rows.to_vec()));
    assert_eq!(capacities(&newcomer), capacities(&sponsor));
}

#[test]
fn a_restore_knows_the_dots_of_its_rows_and_takes_no_more_slots_than_single_puts() {
    let (former, restarted) = (sponsor(6_000), newcomer());
    let mut disk = Restore::default();
    disk.add_rows(all_rows(&former));
    while !restarted.restore(at_ms(1_000), &mut disk) {}
    assert_eq!(restarted.context(), all_rows(&former).iter().map(|row| row.entry.dot).collect());
    assert_eq!(capacities(&restarted), capacities(&former));
}
