//! Merge laws: whatever the order and repetition of rows, the tables and digests are the same, and the rank decides.

use proptest::prelude::*;

use super::*;
use crate::store::rows::hash;
use crate::store::state::buckets;

/// Rows of three authors with a few keys. The dots of each author are distinct.
fn arbitrary_rows() -> impl Strategy<Value = Vec<Row>> {
    let one = (11_u64..14, 0_u8..6, 1_000_u64..1_020, 0_u64..3, any::<bool>(), 0_u8..2);
    prop::collection::vec(one, 0..40).prop_map(|writes| {
        let made = writes.into_iter().enumerate().map(|(index, (author, key, ms, far, removal, table))| {
            let mut entry = entry(author, index as u64 + 1, ms, Some(&format!("v{index}")));
            entry.rank_time = Stamp::from_millis(ms + far);
            if removal {
                entry.value = None;
                // A removal has the rank of its put, so different removals often have the same rank.
                entry.rank_author = replica_id(11);
            }
            row(&table_name(["cars", "bikes"][usize::from(table)]), &[b'k', key], entry)
        });
        made.collect()
    })
}

fn empty_store(replica: u64) -> Arc<Store> {
    let store = store(replica);
    store.set_roster(&(1..20).map(ReplicaId).collect(), 1);
    store
}

/// The expected result: for each key the greatest (rank, stamp, dot), folded over a plain list.
fn expected_winners(rows: &[Row]) -> BTreeMap<(TableName, RowKey), Value> {
    let mut winners = BTreeMap::new();
    for Row { table, key, entry, .. } in rows {
        let order = (entry.rank_time, entry.rank_author, entry.value.is_none(), entry.stamp, entry.dot);
        let winner = winners.entry((table.clone(), key.clone())).or_insert((order, entry.value.clone()));
        if winner.0 < order {
            *winner = (order, entry.value.clone());
        }
    }
    winners.into_iter().filter_map(|(key, (_, value))| Some((key, value?))).collect()
}

/// The sums, computed again from the rows that the store serves.
fn recompute_bucket_hashes(store: &Arc<Store>) -> BucketHashes {
    let mut hashes = BucketHashes::default();
    for row in all_rows(store).iter().filter(|row| !row.entry.is_tombstone()) {
        let place = hash::key_hash(hash::table_hash(&row.table), &row.key);
        let buckets = if row.table.is_owner() { &mut hashes.owners } else { &mut hashes.rows };
        let bucket = &mut buckets[buckets::digest_bucket_of_key_hash(row.table.is_owner(), place)];
        *bucket = bucket.wrapping_add(hash::row_hash(
            place,
            &row.entry.meta(),
            row.entry.value.as_deref().unwrap_or_default(),
        ));
    }
    hashes
}

proptest! {
    #[cfg(feature = "slow-tests")]
    #[test]
    fn order_and_repetition_do_not_matter(
        (rows, shuffled) in arbitrary_rows().prop_flat_map(|rows| {
            let twice = [rows.clone(), rows.clone()].concat();
            (Just(rows), Just(twice).prop_shuffle())
        }),
        chunk in 1_usize..9,
    ) {
        let a = empty_store(1);
        let b = empty_store(2);
        let c = empty_store(3);
        prop_assert_eq!(a.merge(at_ms(1_100), rows.clone()).new_rows.len(), rows.len());
        prop_assert!(a.merge(at_ms(1_100), rows.clone()).new_rows.is_empty(), "known rows are no news");
        for some in shuffled.chunks(chunk) {
            b.merge(at_ms(1_100), some.to_vec());
            c.merge_buckets(at_ms(1_100), some.to_vec());
        }
        prop_assert_eq!(live_rows(&a), expected_winners(&rows));
        for other in [&b, &c] {
            prop_assert_eq!(live_rows(other), live_rows(&a));
            prop_assert_eq!(other.digest(), a.digest());
            prop_assert_eq!(other.bucket_hashes(), a.bucket_hashes());
            prop_assert_eq!(other.table_digests(), a.table_digests());
            prop_assert_eq!(super::all_rows(other), super::all_rows(&a), "in the same order whatever the seed");
        }
        prop_assert_eq!(recompute_bucket_hashes(&a), a.bucket_hashes());
        prop_assert_eq!(a.stats().live, expected_winners(&rows).len() as u64);
    }

    /// Two replicas write, push some of the rows, lose others, and pull.
    #[cfg(feature = "slow-tests")]
    #[test]
    fn writers_converge_by_sessions(steps in prop::collection::vec((0_usize..2, 0_u8..5, 0_u8..8), 0..60)) {
        let stores = [store(1), store(2)];
        for (ms, (who, key, step)) in (1_000..).zip(steps) {
            let (us, them) = (&stores[who], &stores[1 - who]);
            let key = format!("k{key}");
            match step {
                0..=2 => drop(put(us, ms, &key, &format!("v{ms}"))),
                3 => drop(remove(us, ms, &key)),
                4 => drop(us.put_own(at_ms(ms), &table_name("@load"), key.as_bytes(), &[step]).unwrap()),
                5 => drop(them.merge(at_ms(ms), drain_outbox(us))),
                6 => drop(drain_outbox(us)),
                _ => run_repair_session(at_ms(ms), us, them),
            }
            prop_assert_eq!(recompute_bucket_hashes(us), us.bucket_hashes());
        }
        run_repair_session(at_ms(2_000), &stores[0], &stores[1]);
        run_repair_session(at_ms(2_000), &stores[1], &stores[0]);
        prop_assert_eq!(live_rows(&stores[0]), live_rows(&stores[1]));
        prop_assert_eq!(stores[0].digest(), stores[1].digest());
        prop_assert_eq!(stores[0].context(), stores[1].context());
    }
}

#[test]
fn digests_are_stable() {
    // Golden values: if they change, replicas of different versions repair endlessly.
    let store = store(1);
    put(&store, 1_000, "k", "v");
    store.put_own(at_ms(1_000), &table_name("@load"), b"cpu", b"7").unwrap();
    let Digest { root, owners, .. } = store.digest();
    assert_eq!((root, owners), (166_843_416_509_341_316, 2_112_159_799_708_525_655));
}

#[test]
fn damage_is_refused_and_counted() {
    let store = store(1);
    put(&store, 1_000, "mine", "1");
    let owner_row = |owner: u64, author: u64, seq: u64| {
        row(
            &table_name("@load"),
            &encode_owner_row_key(replica_id(owner), b"cpu"),
            entry(author, seq, 1_000, Some("7")),
        )
    };
    let mut far = entry(2, 9, 1_000, Some("x"));
    far.rank_time = Stamp(u64::MAX);
    let mut swallowing = row(&cars_table(), b"k", entry(2, 9, 1_000, None));
    swallowing.replaced_seqs = vec![3];
    let mut itself = owner_row(2, 2, 5);
    itself.replaced_seqs = vec![5];
    let damaged = vec![
        row(&cars_table(), b"k", entry(2, 0, 1_000, Some("no such write"))),
        row(&cars_table(), b"", entry(2, 1, 1_000, Some("no key"))),
        row(&cars_table(), &[0; crate::store::MAX_KEY + 1], entry(2, 1, 1_000, None)),
        row(&cars_table(), b"k", entry(2, 1, 1_000, Some(&"x".repeat(crate::store::MAX_VALUE + 1)))),
        row(&cars_table(), b"k", entry(1, 2, 1_000, Some("we never wrote that"))),
        row(&cars_table(), b"k", far),
        row(&table_name("@load"), b"short", entry(2, 1, 1_000, None)),
        swallowing,
        itself,
        owner_row(2, 3, 1),
        owner_row(9, 9, 1),
    ];
    let before = (store.digest(), store.context(), super::all_rows(&store));
    let merged = store.merge(at_ms(1_000), damaged.clone());
    assert_eq!((merged.refused, merged.new_rows.len()), (damaged.len(), 0));
    assert_eq!(store.merge_buckets(at_ms(1_000), damaged.clone()).refused, damaged.len());
    assert_eq!((store.digest(), store.context(), super::all_rows(&store)), before);
    assert_eq!(store.stats().refused, 2 * damaged.len() as u64);
    assert_eq!(store.merge(at_ms(1_000), vec![owner_row(2, 2, 1)]).new_rows.len(), 1);
}
