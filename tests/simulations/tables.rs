//! Rows that expire after an hour.

use std::time::Duration;

use unisono::error::WriteError;
use unisono::table::Origin;
use unisono::testkit::TestCluster;

use crate::seeds::Seeds;
use crate::workloads::tables::{nodes, text, tickets};

#[test]
fn a_row_vanishes_everywhere_when_its_time_is_over() {
    TestCluster::run_seeds(Seeds { quick: 1, long: 5 }.range(), |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let (before, mut changes) = tickets(&gary).watch_key(&1);
        assert_eq!(before, None);
        assert_eq!(tickets(&larry).insert_for(&1, &text("none"), Duration::ZERO), Err(WriteError::ZeroTtl));
        tickets(&larry).insert_for(&1, &text("short"), Duration::from_secs(5)).unwrap();
        tickets(&larry).insert_for(&2, &text("long"), Duration::from_secs(3_600)).unwrap();
        tickets(&larry).insert(&3, &text("for ever")).unwrap();
        assert_eq!(changes.next().await.unwrap().unwrap().new, Some(text("short")));
        let came = cluster.elapsed();
        let gone = changes.next().await.unwrap().unwrap();
        assert_eq!((gone.old, gone.new, gone.origin), (Some(text("short")), None, Origin::Expired));
        let stayed = cluster.elapsed() - came;
        assert!(stayed > Duration::from_millis(4_900) && stayed < Duration::from_millis(5_100), "{stayed:?}");
        cluster.assert_converged().await;
        for node in [&larry, &gary] {
            assert_eq!(tickets(node).iter().map(|(number, _)| number).collect::<Vec<_>>(), [2, 3]);
        }
        // A node that joins later gets the remaining rows, with their expiry.
        let mary = cluster.start("mary", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(tickets(&mary).len(), 2);
        cluster.advance(Duration::from_secs(3_700)).await;
        cluster.assert_converged().await;
        for node in [&larry, &gary, &mary] {
            assert_eq!(tickets(node).iter().map(|(number, _)| number).collect::<Vec<_>>(), [3]);
            assert_eq!(node.snapshot().store.tombstones, 0, "what is over is forgotten as well");
        }
    });
}
