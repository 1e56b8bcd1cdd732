//! Presence with more entries than a system table may have.

use std::time::Duration;

use unisono::internal::store::{Store, StoreConfig, TableName};
use unisono::internal::time::Now;
use unisono::presence::Presence;
use unisono::testkit::TestCluster;
use unisono::{Cluster, ReplicaId};

use crate::workloads::tables::nodes;

/// Above this number of rows in a system table, deltas are left to repair.
const MAX_SYSTEM_TABLE_ROWS: usize = 65_536;

fn online(node: &Cluster) -> Presence<u32, u32> {
    node.presence("online").unwrap()
}

#[test]
fn a_presence_may_be_larger_than_a_system_table() {
    TestCluster::run(1, |cluster| async move {
        let all = nodes(&cluster, ["larry", "gary", "mary"]).await;
        let mut entries = Vec::new();
        for online in all.iter().map(online) {
            entries.extend((0..34_000).map(|user| online.track(&(user / 20), &user).unwrap()));
        }
        cluster.assert_converged().await;
        let total = || (0..1_700).map(|room| online(&all[0]).count(&room)).sum::<usize>();
        assert_eq!(total(), 102_000);
        entries[33_999].update(&7).unwrap();
        assert!(online(&all[0]).list(&1_699).contains(&(entries[33_999].id(), 7)));
        all[2].leave().await.unwrap();
        entries.truncate(60_000);
        cluster.advance(Duration::from_secs(5)).await;
        assert_eq!(total(), 60_000);
    });
}

#[test]
fn the_delta_limit_of_system_tables_does_not_apply_to_a_presence() {
    for (table, refused) in [("@claims", 1), ("@online|live", 0)] {
        let table = TableName::new(table).unwrap();
        let [owner, member] = [1, 2].map(|id| Store::new(StoreConfig::new(ReplicaId(id), 0)));
        member.set_roster(&[ReplicaId(1), ReplicaId(2)].into(), 1);
        owner.open();
        for name in 0..=MAX_SYSTEM_TABLE_ROWS {
            owner.put_own(Now::default(), &table, &name.to_be_bytes(), b"").unwrap();
            member.merge_deltas(Now::default(), owner.take_outbox(1).rows);
        }
        assert_eq!(member.stats().system_rows_refused, refused, "{table}");
    }
}
