//! Many rows in a table of `Lww` values.

#![expect(clippy::disallowed_types, reason = "users have such states")]

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use unisono::Lww;
use unisono::member::ReplicateTo;
use unisono::table::{Encoding, Named};

use crate::lab::{LONG, SECOND, many};
use crate::meter::{awaited, each, each_awaited, once};
use crate::suite::Suite;

pub fn cases(suite: &mut Suite) {
    writes(suite);
    reads(suite);
    replication(suite);
    named_values(suite);
}

#[derive(Serialize, Deserialize)]
struct Stock {
    counts: HashMap<u32, u8>,
}

#[derive(Serialize, Deserialize)]
struct LaterStock {
    counts: HashMap<u32, u8>,
    shelf: u8,
}

/// The first change of a saved state after a start takes the same path.
fn named_values(suite: &mut Suite) {
    suite.case("update of a named HashMap beside an unknown field", 1_000).run(async |_, n| {
        let later = LaterStock { counts: (0..n).map(|i| (i, 1)).collect(), shelf: 7 };
        let stored = Named::bytes(&later, true).unwrap().to_vec();
        let mut stock: Stock = Named::value(&stored).unwrap();
        stock.counts.insert(0, 2);
        once(|| Named::update(&stored, &stock).unwrap());
    });
}

fn writes(suite: &mut Suite) {
    suite.case("insert", 600).run(async |lab, n| {
        let table = lab.rows(0);
        each(n, |i| table.insert(&i, &i).unwrap());
    });
    suite.case("insert_for", 600).run(async |lab, n| {
        let table = lab.rows(0);
        each(n, |i| table.insert_for(&i, &i, LONG).unwrap());
    });
    suite.case("insert_many", 600).run(async |lab, n| {
        let table = lab.rows(0);
        once(|| table.insert_many((0..n).map(|i| (i, i))).unwrap());
    });
    suite.case("update", 600).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |i| table.update(&i, |old| old.map(|old| old + 1)).unwrap());
    });
    suite.case("update_for", 600).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |i| table.update_for(&i, LONG, |_| Some(0)).unwrap());
    });
    suite.case("remove", 600).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |i| table.remove(&i).unwrap());
    });
    suite.case("remove_many", 600).run(async |lab, n| {
        let (table, keys) = (lab.rows(n), many(n, |i| i));
        once(|| table.remove_many(&keys).unwrap());
    });
    suite.case("clear", 600).run(async |lab, n| {
        let table = lab.rows(n);
        once(|| table.clear().unwrap());
    });
    suite.case("insert, each under a new snapshot", 150).documented("Table::snapshot").run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |i| (table.snapshot(), table.insert(&i, &0).unwrap()));
    });
    suite.case("expiry", 300).run(async |lab, n| {
        let table = lab.rows(0);
        (0..n).for_each(|i| table.insert_for(&i, &i, SECOND).unwrap());
        awaited(lab.cluster.advance(5 * SECOND)).await;
        assert!(table.is_empty());
    });
}

fn reads(suite: &mut Suite) {
    suite.case("get, try_get, contains_key", 600).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |i| (table.get(&i), table.try_get(&i), table.contains_key(&i)));
    });
    suite.case("expires_at, expires_in", 600).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |i| (table.expires_at(&i), table.expires_in(&i)));
    });
    suite.case("len, is_empty, bytes, digest, skipped, left_out", 600).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |_| (table.len(), table.is_empty(), table.bytes(), table.digest(), table.skipped(), table.left_out()));
    });
    suite.case("iter", 600).run(async |lab, n| {
        let table = lab.rows(n);
        once(|| table.iter().count());
    });
    // An iterator prefetches a batch of rows. The smaller table must fill that batch, too.
    suite.case("iter, the first row only", 2_400).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |_| table.iter().next());
    });
    suite.case("select", 600).run(async |lab, n| {
        let table = lab.rows(n);
        once(|| table.select(|key, _| key % 2 == 0));
    });
    suite.case("snapshot, and its get", 300).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |i| table.snapshot().get(&i));
    });
    suite.case("snapshot, and its len", 300).run(async |lab, n| {
        let table = lab.rows(n);
        each(n, |_| table.snapshot().len());
    });
    suite.case("snapshot, and its iter", 600).run(async |lab, n| {
        let table = lab.rows(n);
        once(|| table.snapshot().iter().count());
    });
    suite.case("wait_exists", 300).run(async |lab, n| {
        let table = lab.rows(n);
        each_awaited(n, async |i| table.wait_exists(&i, LONG).await.unwrap()).await;
    });
    suite.case("wait_until", 300).run(async |lab, n| {
        let table = lab.rows(n);
        each_awaited(n, async |i| table.wait_until(|rows| rows.get(&i).is_some(), LONG).await.unwrap()).await;
    });
    suite.case("Cluster::snapshot, Cluster::digest", 150).run(async |lab, n| {
        lab.rows(n);
        each(n, |_| (lab.snapshot(), lab.digest()));
    });
    suite.case("Cluster::snapshot_with_rows", 300).run(async |lab, n| {
        lab.rows(n);
        once(|| lab.snapshot_with_rows().to_string());
    });
}

fn replication(suite: &mut Suite) {
    suite.case("replication of a batch", 600).run(async |lab, n| {
        lab.join("gary").await;
        awaited(async {
            lab.rows(n);
            lab.wait_replicated(ReplicateTo::All, LONG).await.unwrap();
        })
        .await;
    });
    suite.case("insert, wait_replicated", 40).run(async |lab, n| {
        lab.join("gary").await;
        let table = lab.rows(0);
        each_awaited(n, async |i| {
            table.insert(&i, &i).unwrap();
            lab.wait_replicated(ReplicateTo::All, LONG).await.unwrap();
        })
        .await;
    });
    suite.case("join", 600).run(async |lab, n| {
        lab.rows(n);
        awaited(lab.join("gary")).await;
    });
    suite.case("leave", 600).run(async |lab, n| {
        lab.join("gary").await;
        lab.rows(n);
        awaited(lab.leave()).await.unwrap();
    });
    suite.case("repair with conflicts", 300).run(async |lab, n| {
        let theirs = lab.join("gary").await.table::<u32, Lww<u32>>("cars").unwrap();
        let split = lab.cluster.partition(&[&["larry"], &["gary"]]);
        theirs.insert_many((0..n).map(|i| (i, 0))).unwrap();
        lab.cluster.advance(SECOND).await;
        let _conflicts = lab.rows(n).conflicts();
        split.heal();
        awaited(lab.settle()).await;
    });
    suite.case("ten idle seconds", 600).constant(10).run(async |lab, n| {
        lab.rows(n);
        lab.join("gary").await;
        awaited(lab.cluster.advance(10 * SECOND)).await;
    });
}
