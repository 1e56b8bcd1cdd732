//! A panic in application code that runs inside the node affects only the call that needs this code.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use unisono::{Lww, Table, error::WriteError, internal::store};

use super::*;

/// A key with a float, which applications may use. NaN has no order.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
struct Weight(f64);

impl Eq for Weight {}

impl PartialOrd for Weight {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Weight {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.partial_cmp(&other.0).expect("a number")
    }
}

fn loads(cluster: &Cluster) -> Table<Weight, Lww<u32>> {
    cluster.table("loads").unwrap()
}

/// A key without an order must not end the node. Before the fix, it ended the event loop of each node with an order, an
/// index or a range over the table, and of its successor.
#[test]
fn a_key_without_an_order_is_left_out_and_ends_no_node() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let (ordered, index) = (loads(&gary).ordered(), loads(&gary).index(|weight, _| *weight));
        let (_, mut heavy) = loads(&gary).watch_range(Weight(10.0)..);
        for weight in [30.0, f64::NAN, 7.0, 12.0] {
            loads(&larry).insert(&Weight(weight), &1).unwrap();
        }
        cluster.converged_state().allow_failure("loads").await.unwrap();
        let weights =
            |rows: &mut dyn Iterator<Item = (Weight, u32)>| rows.map(|(weight, _)| weight.0).collect::<Vec<_>>();
        assert_eq!(weights(&mut ordered.iter()), [7.0, 12.0, 30.0]);
        assert_eq!((index.len(), index.left_out(), loads(&gary).len()), (3, 1, 4));
        assert_eq!(loads(&gary).left_out(), 3, "by the order, the index and the watch, whichever handle asks");
        let first = heavy.next().await.unwrap().unwrap();
        assert_eq!((first.key, heavy.next().await.unwrap().unwrap().key), (Weight(30.0), Weight(12.0)));

        let back = cluster.restart("gary").await.unwrap();
        cluster.converged_state().allow_failure("loads").await.unwrap();
        assert_eq!(weights(&mut loads(&back).ordered().iter()), [7.0, 12.0, 30.0], "those that are there already");
        loads(&larry).remove(&Weight(7.0)).unwrap();
        cluster.converged_state().allow_failure("loads").await.unwrap();
        assert_eq!(larry.snapshot().view().len(), 2);
    });
}

/// A write inside an update would wait for its own lock, so it is an error. Before the fix, it blocked the whole node.
#[test]
fn a_write_within_a_write_is_an_error() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let table = loads(&larry);
        let mut inner = Ok(());
        table
            .update(&Weight(1.0), |_| {
                inner = table.insert(&Weight(2.0), &2);
                Some(1)
            })
            .unwrap();
        assert_eq!(inner, Err(WriteError::Store(store::StoreWriteError::Nested)));
        assert_eq!((table.get(&Weight(1.0)), table.get(&Weight(2.0))), (Some(1), None));
        table.insert(&Weight(2.0), &2).unwrap();
    });
}

/// A panic in an update must leave no partial write. Before the fix, such writes existed on this node only.
#[test]
fn an_update_that_panics_changes_nothing_and_the_table_goes_on() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let table = loads(&larry);
        table.insert(&Weight(1.0), &1).unwrap();
        let panics = std::panic::AssertUnwindSafe(|| table.update(&Weight(1.0), |_| panic!("no value")));
        assert!(std::panic::catch_unwind(panics).is_err());
        assert_eq!(table.get(&Weight(1.0)), Some(1));
        table.insert(&Weight(3.0), &3).unwrap();
        cluster.assert_converged().await;
        assert_eq!(loads(&gary).get(&Weight(3.0)), Some(3));
    });
}
