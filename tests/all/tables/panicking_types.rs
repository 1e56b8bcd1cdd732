//! Panics in the traits of application types and in conditions: the node lives, and no write is half done.

use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use unisono::{
    Lww, Table,
    table::{Merge, TableConfig, TableValue},
};

use super::*;

const PANICS_IN_SERIALIZE: u32 = 101;
const PANICS_IN_DESERIALIZE: u32 = 102;
const PANICS_IN_MERGE: u32 = 103;
const PANICS_IN_DROP: u32 = 104;

/// A number that is encoded like a `u32`. Each of its traits panics for one value.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Level(u32);

impl Serialize for Level {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        assert_ne!(self.0, PANICS_IN_SERIALIZE);
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Level {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        u32::deserialize(deserializer).inspect(|number| assert_ne!(*number, PANICS_IN_DESERIALIZE)).map(Self)
    }
}

impl crdts::CvRDT for Level {
    type Validation = Infallible;

    fn validate_merge(&self, _: &Self) -> Result<(), Infallible> {
        Ok(())
    }

    fn merge(&mut self, other: Self) {
        self.0 = self.0.max(other.0);
        assert_ne!(self.0, PANICS_IN_MERGE);
    }
}

impl Drop for Level {
    fn drop(&mut self) {
        // A second panic during unwinding would abort the process.
        assert!(self.0 != PANICS_IN_DROP || std::thread::panicking());
    }
}

fn open<T: TableValue>(cluster: &Cluster) -> Table<u32, T> {
    cluster.table(TableConfig::new("levels").schema("level")).unwrap()
}

fn levels(cluster: &Cluster) -> Table<u32, Lww<Level>> {
    open(cluster)
}

/// The same table as [`levels`], with a type that never panics.
fn numbers(cluster: &Cluster) -> Table<u32, Lww<u32>> {
    open(cluster)
}

fn peaks(cluster: &Cluster) -> Table<u32, Merge<Level>> {
    cluster.table("peaks").unwrap()
}

/// Whether the caller gets an error or the panic.
fn fails<T, E>(call: impl FnOnce() -> Result<T, E>) -> bool {
    !matches!(catch_unwind(AssertUnwindSafe(call)), Ok(Ok(_)))
}

/// Runs a test that plants panics on two nodes. Afterwards, each node must still write a row that the other one
/// receives.
fn assert_both_survive(test: impl AsyncFnOnce(&TestCluster, &Cluster, &Cluster)) {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        test(&cluster, &larry, &gary).await;
        for (key, writer, reader) in [(98, &larry, &gary), (99, &gary, &larry)] {
            levels(writer).insert(&key, &Level(7)).unwrap();
            assert_eq!(levels(reader).wait_exists(&key, LONG).await, Ok(Level(7)));
        }
        let check = cluster.converged_state().allow_failure("levels").allow_failure("peaks");
        check.allow_failure("tokio::spawn").await.unwrap();
    });
}

#[test]
fn a_write_whose_serialize_panics_stores_no_row() {
    assert_both_survive(async |cluster, larry, gary| {
        let table = levels(larry);
        table.insert(&1, &Level(1)).unwrap();
        assert!(fails(|| table.insert(&1, &Level(PANICS_IN_SERIALIZE))));
        assert!(fails(|| table.update(&1, |_| Some(Level(PANICS_IN_SERIALIZE)))));
        assert!(fails(|| table.insert_many([(2, Level(2)), (3, Level(PANICS_IN_SERIALIZE))])));
        cluster.assert_converged().await;
        for node in [larry, gary] {
            assert_eq!(levels(node).iter().collect::<Vec<_>>(), [(1, Level(1))]);
        }
    });
}

#[test]
fn a_row_whose_deserialize_panics_is_left_out_of_an_index() {
    assert_both_survive(async |cluster, larry, gary| {
        let table = levels(gary);
        let index = table.index(|_, level| level.0);
        numbers(larry).insert_many([(1, 1), (2, PANICS_IN_DESERIALIZE), (3, 3)]).unwrap();
        cluster.converged_state().allow_failure("levels").await.unwrap();
        assert_eq!((index.keys(), index.left_out(), table.len()), (vec![1, 3], 1, 3));
        let before = table.digest();
        assert!(fails(|| table.try_get(&2)));
        assert!(fails(|| table.update(&2, |_| Some(Level(2)))));
        assert_eq!(table.digest(), before);
        table.insert(&2, &Level(2)).unwrap();
        assert_eq!(index.keys(), [1, 2, 3]);
    });
}

#[test]
fn a_write_whose_merge_panics_keeps_the_value() {
    assert_both_survive(async |cluster, larry, gary| {
        peaks(larry).merge(&1, Level(1)).unwrap();
        assert!(fails(|| peaks(larry).merge(&1, Level(PANICS_IN_MERGE))));
        cluster.assert_converged().await;
        assert_eq!([larry, gary].map(|node| peaks(node).get(&1)), [Some(Level(1)), Some(Level(1))]);
    });
}

#[test]
fn shares_whose_merge_panics_affect_only_their_key() {
    assert_both_survive(async |cluster, larry, gary| {
        let table = peaks(gary);
        let _changes = table.watch();
        // Neither node receives the other's share before it writes its own.
        peaks(larry).update(&1, |level| level.0 = PANICS_IN_MERGE).unwrap();
        table.merge(&1, Level(1)).unwrap();
        peaks(larry).merge(&2, Level(2)).unwrap();
        cluster.assert_converged().await;
        let before = table.digest();
        assert!(fails(|| table.try_get(&1)));
        assert!(fails(|| table.update(&1, |level| level.0 = 5)));
        assert_eq!((table.digest(), table.get(&2)), (before, Some(Level(2))));
    });
}

#[test]
fn a_panic_in_a_condition_on_a_table_reaches_only_the_waiting_task() {
    assert_both_survive(async |cluster, larry, gary| {
        let table = levels(gary);
        let waiting = tokio::spawn(async move {
            table.wait_until(|rows| rows.get(&1).is_some_and(|_| panic!("a row")), LONG).await.map(drop)
        });
        cluster.advance(Duration::from_secs(1)).await;
        levels(larry).insert(&1, &Level(1)).unwrap();
        assert!(waiting.await.unwrap_err().is_panic());
        assert_eq!(levels(gary).get(&1), Some(Level(1)));
    });
}

#[test]
fn a_panic_in_a_condition_on_the_status_reaches_only_the_waiting_task() {
    assert_both_survive(async |cluster, _, gary| {
        let node = gary.clone();
        let two_members = |status: &unisono::Status| {
            assert_eq!(status.members.len(), 2);
            false
        };
        let waiting = tokio::spawn(async move { node.wait_until(two_members, LONG).await });
        nodes(cluster, ["mary"]).await;
        assert!(waiting.await.unwrap_err().is_panic());
        nodes(cluster, ["harry"]).await;
        gary.wait_until(|status| status.members.len() == 4, LONG).await.unwrap();
    });
}

#[test]
fn an_index_key_whose_drop_panics_leaves_the_index_with_its_row() {
    assert_both_survive(async |cluster, larry, gary| {
        let index = numbers(gary).index(|_, number| Level(*number));
        for writer in [larry, gary] {
            numbers(writer).insert_many([(1, PANICS_IN_DROP), (2, 2)]).unwrap();
            cluster.assert_converged().await;
            assert_eq!(index.len(), 2);
            assert_eq!(numbers(writer).remove(&1), Ok(Some(PANICS_IN_DROP)));
            cluster.assert_converged().await;
            assert_eq!(index.range(..).collect::<Vec<_>>(), [(2, 2)]);
        }
    });
}

#[test]
fn an_index_function_whose_drop_panics_affects_no_other_index() {
    assert_both_survive(async |cluster, larry, gary| {
        let (table, limit) = (levels(gary), std::sync::Arc::new(Level(PANICS_IN_DROP)));
        let captured = std::sync::Arc::downgrade(&limit);
        let (index, other) = (table.index(move |_, level| *level < *limit), table.index(|_, level| level.0));
        // The caller may get the panic, if its own thread drops the function.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(index)));
        levels(larry).insert(&1, &Level(1)).unwrap();
        cluster.assert_converged().await;
        assert_eq!((captured.strong_count(), other.keys()), (0, vec![1]));
    });
}

#[test]
fn a_removal_whose_deserialize_panics_is_not_half_done() {
    assert_both_survive(async |_, larry, _| {
        let table = levels(larry);
        numbers(larry).insert(&2, &PANICS_IN_DESERIALIZE).unwrap();
        let failed = fails(|| table.remove(&2));
        assert_eq!(table.contains_key(&2), failed, "the row stays exactly if the call fails");
    });
}

#[test]
fn a_removal_whose_merge_panics_is_not_half_done() {
    assert_both_survive(async |cluster, larry, gary| {
        for node in [larry, gary] {
            peaks(node).update(&1, |level| level.0 = PANICS_IN_MERGE).unwrap();
        }
        cluster.assert_converged().await;
        let failed = fails(|| peaks(gary).remove(&1));
        assert_eq!(peaks(gary).contains_key(&1), failed, "the shares stay exactly if the call fails");
    });
}

#[test]
fn an_index_key_whose_drop_panics_is_replaced_by_the_next_one() {
    assert_both_survive(async |cluster, larry, gary| {
        let index = numbers(gary).index(|_, number| Level(*number));
        for number in [PANICS_IN_DROP, 1] {
            numbers(larry).insert(&1, &number).unwrap();
            cluster.assert_converged().await;
            assert_eq!(index.range(..).collect::<Vec<_>>(), [(1, number)]);
        }
    });
}
