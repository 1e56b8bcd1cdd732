//! A rolling update of the program, with a row type that has a new field.

use serde::{Deserialize, Serialize};
use unisono::{
    Lww, Table,
    error::{RowError, WriteError},
    table::Named,
};

use super::*;
use crate::workloads::sample;

mod former {
    use super::*;

    #[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
    pub(super) struct Car {
        pub(super) space: u32,
    }
}

mod latter {
    use super::*;

    #[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
    pub(super) struct Car {
        pub(super) space: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(super) colour: Option<String>,
    }
}

fn old(node: &Cluster) -> Table<u32, Lww<former::Car, Named>> {
    node.table("cars").unwrap()
}

fn new(node: &Cluster) -> Table<u32, Lww<latter::Car, Named>> {
    node.table("cars").unwrap()
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_rolling_upgrade_leaves_no_row_unreadable() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        const NAMES: [&str; 3] = ["larry", "gary", "mary"];
        let nodes = nodes(&cluster, NAMES).await;
        old(&nodes[0]).insert_many((0..10).map(|car| (car, former::Car { space: car }))).unwrap();
        cluster.assert_converged().await;
        for (upgraded, name) in (1..).zip(NAMES) {
            let left = cluster.node(name);
            assert_eq!(old(&left).skipped(), 0);
            left.leave().await.unwrap();
            let node = cluster.restart(name).await.unwrap();
            node.wait_ready(LONG).await.unwrap();
            cluster.assert_converged().await;
            assert_eq!(new(&node).iter().count(), 10, "rows of both programs");
            let red = |car: Option<latter::Car>| car.map(|car| latter::Car { colour: Some("red".to_owned()), ..car });
            new(&node).update(&upgraded, red).unwrap();
            cluster.assert_converged().await;
            for name in &NAMES[usize::try_from(upgraded).unwrap()..] {
                // A node with the old program moves the car, and must keep its color.
                let node = cluster.node(name);
                assert_eq!(old(&node).iter().count(), 10);
                old(&node).update(&upgraded, |_| Some(former::Car { space: 500 })).unwrap();
                assert_eq!(old(&node).skipped(), 0);
            }
            cluster.assert_converged().await;
            let car = new(&node).get(&upgraded).unwrap();
            assert_eq!(car.colour.as_deref(), Some("red"));
            assert_eq!(car.space, if upgraded == 3 { 3 } else { 500 });
        }
    });
}

/// Rows that no node can read must be refused at the write. The error says what to do.
#[test]
fn an_unreadable_row_is_refused_and_the_error_says_what_to_do() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let cars: Table<u32, Lww<latter::Car>> = larry.table("compact").unwrap();
        let refused = cars.insert(&1, &latter::Car { space: 1, colour: None }).unwrap_err();
        assert!(matches!(refused, WriteError::Row(RowError::OneWay { .. })), "{refused:?}");
        assert!(refused.to_string().contains("`colour`") && refused.to_string().contains("Named"), "{refused}");
        assert!(cars.is_empty());
        cars.insert(&1, &latter::Car { space: 1, colour: Some("red".to_owned()) }).unwrap();
        assert_eq!((cars.iter().count(), cars.skipped()), (1, 0));
    });
}

#[test]
fn an_update_keeps_the_expiry_time_of_a_row() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let tickets = |node: &Cluster| -> Table<u32, Lww<u32>> { node.table("tickets").unwrap() };
        let second = Duration::from_secs(1);
        tickets(&larry).insert_for(&1, &0, 10 * second).unwrap();
        tickets(&larry).insert(&2, &0).unwrap();
        assert_eq!(tickets(&larry).expires_at(&2), None);
        cluster.advance(5 * second).await;
        let end = tickets(&gary).expires_at(&1).unwrap();
        tickets(&gary).update(&1, |visits| visits.map(|visits| visits + 1)).unwrap();
        assert_eq!(tickets(&gary).expires_at(&1), Some(end));
        assert!((4 * second..6 * second).contains(&tickets(&gary).expires_in(&1).unwrap()));
        tickets(&gary).update(&2, |visits| visits).unwrap();
        assert_eq!(tickets(&gary).expires_at(&2), None, "nothing was changed");
        tickets(&gary).update_for(&2, 2 * second, |visits| visits).unwrap();
        let renewed = tickets(&gary).expires_at(&2).unwrap();
        tickets(&gary).update_for(&2, 3 * second, |_| Some(1)).unwrap();
        assert!((renewed..end).contains(&tickets(&gary).expires_at(&2).unwrap()));
        cluster.advance(6 * second).await;
        assert!(tickets(&larry).is_empty() && tickets(&gary).is_empty());

        let held: Table<u32, Lww<u32>> = larry.table(unisono::TableConfig::new("sessions").ttl(10 * second)).unwrap();
        held.insert(&1, &0).unwrap();
        cluster.advance(5 * second).await;
        held.update(&1, |visits| visits.map(|visits| visits + 1)).unwrap();
        cluster.advance(6 * second).await;
        assert_eq!(held.get(&1), Some(1), "it lives as long again");
        held.insert(&2, &0).unwrap();
        assert_eq!(held.remove_many(&[1, 2, 3]), Ok(2));
        assert!(held.is_empty());
    });
}

#[test]
fn a_value_that_cannot_be_read_is_refused_however_late_it_comes() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let notes = larry.table::<u32, Lww<Option<serde_json::Value>>>("notes").unwrap();
        notes.insert_many((0..200).map(|key| (key, None))).unwrap();
        for key in 0..20 {
            let refused = notes.insert(&key, &Some("red".into()));
            assert!(matches!(refused, Err(WriteError::Row(RowError::OneWay { .. }))), "{refused:?}");
        }
    });
}
