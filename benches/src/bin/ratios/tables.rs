//! Many tables on a node.

use unisono::{Counter, Lww, TableConfig};

use crate::lab::{LONG, Lab, SECOND, many, name};
use crate::meter::{awaited, each, each_awaited, once};
use crate::suite::Suite;

pub fn cases(suite: &mut Suite) {
    opening(suite);
    in_use(suite);
}

fn opening(suite: &mut Suite) {
    suite.case("open", 80).run(async |lab, n| {
        once(|| many(n, |i| lab.table::<u32, Lww<u32>>(name(i)).unwrap()));
    });
    suite.case("open with a ttl, and drop", 80).run(async |lab, n| {
        each(n, |i| lab.table::<u32, Lww<u32>>(TableConfig::new(name(i)).ttl(LONG)).unwrap());
    });
    suite.case("open again", 80).run(async |lab, n| {
        let _tables = lab.tables(n);
        each(n, |i| lab.table::<u32, Lww<u32>>(name(i)).unwrap());
    });
    suite.case("open counters, drop all, open others", 80).run(async |lab, n| {
        each(2, |round| many(n, |i| lab.table::<u32, Counter>(name(round * n + i)).unwrap()));
    });
    suite.case("open one each second", 20).documented("Cluster::table").run(async |lab, n| {
        each_awaited(n, async |i| {
            lab.table::<u32, Lww<u32>>(name(i)).unwrap().insert(&0, &0).unwrap();
            lab.cluster.advance(SECOND).await;
        })
        .await;
    });
    suite.case("live heap after local tables came and went", 1_200).constant(10).live_heap().run(async |lab, n| {
        awaited(churn(lab, n, TableConfig::local)).await;
    });
    suite.case("live heap after tables with a ttl came and went", 1_200).constant(10).live_heap().run(
        async |lab, n| {
            awaited(churn(lab, n, |config| config.ttl(LONG))).await;
        },
    );
}

fn in_use(suite: &mut Suite) {
    suite.case("an insert into each", 80).run(async |lab, n| {
        let tables = lab.tables(n);
        each(n, |i| tables[i as usize].insert(&1, &1).unwrap());
    });
    suite.case("replication into watched tables", 80).run(async |lab, n| {
        let gary = lab.join("gary").await;
        let _watches = many(n, |i| gary.table::<u32, Lww<u32>>(name(i)).unwrap().watch());
        awaited(async {
            lab.tables(n);
            lab.wait_tables(LONG).await.unwrap();
        })
        .await;
    });
    suite.case("join", 80).run(async |lab, n| {
        let _tables = lab.tables(n);
        awaited(lab.join("gary")).await;
    });
    suite.case("ten idle seconds", 80).run(async |lab, n| {
        let _tables = lab.tables(n);
        lab.join("gary").await;
        awaited(lab.cluster.advance(10 * SECOND)).await;
    });
    suite.case("Cluster::snapshot, Cluster::digest", 80).run(async |lab, n| {
        let _tables = lab.tables(n);
        once(|| (lab.snapshot().to_string(), lab.digest()));
    });
    suite.case("metrics", 80).run(async |lab, n| {
        let _tables = lab.tables(n);
        awaited(async { lab.metrics().await.unwrap().into_text() }).await;
    });
}

/// Opens, writes, clears and drops tables, and lets the node collect their tombstones. It removes their shapes after a
/// minute, and then collects the tombstones of those.
async fn churn(lab: &Lab, count: u32, settings: fn(TableConfig) -> TableConfig) {
    for number in 0..count {
        let table = lab.table::<u32, Lww<u32>>(settings(TableConfig::new(name(number)))).unwrap();
        table.insert(&0, &0).unwrap();
        table.clear().unwrap();
    }
    lab.cluster.advance(120 * SECOND).await;
}
