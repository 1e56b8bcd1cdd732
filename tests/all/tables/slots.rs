//! Unused tables free their slots, and keep their settings.

use std::ops::Range;

use unisono::error::TableError;
use unisono::table::Scope;
use unisono::testkit::TestCluster;
use unisono::{Cluster, Lww, Table, TableConfig};

use super::{LONG, nodes};

fn open(node: &Cluster, config: impl Into<TableConfig>) -> Result<Table<u32, Lww<u32>>, TableError> {
    node.table(config)
}

/// Opens, writes, clears and drops a table for each number.
fn churn(node: &Cluster, numbers: Range<u32>, settings: fn(TableConfig) -> TableConfig) {
    for number in numbers {
        let table = open(node, settings(TableConfig::new(format!("t{number}")))).unwrap();
        table.insert(&1, &417).unwrap();
        table.clear().unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn unused_tables_with_settings_free_their_slots() {
    let settings: [fn(TableConfig) -> TableConfig; 3] =
        [|config| config.ttl(LONG), |config| config.quota(100), TableConfig::local];
    for settings in settings {
        TestCluster::run(1, |cluster| async move {
            let [larry] = nodes(&cluster, ["larry"]).await;
            churn(&larry, 0..1_100, settings);
            let in_use: Vec<_> = (0..2_000).map_while(|number| open(&larry, format!("u{number}")).ok()).collect();
            assert_eq!(in_use.len(), 1_024);
        });
    }
}

#[test]
fn a_closed_table_keeps_its_settings_however_many_plain_tables_follow() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        open(&larry, TableConfig::new("tickets").local().ttl(LONG).quota(100)).unwrap();
        churn(&larry, 0..1_100, |config| config);
        let tickets = open(&larry, "tickets").unwrap();
        tickets.insert(&1, &417).unwrap();
        assert_eq!(tickets.scope(), Scope::Local);
        assert!(tickets.expires_in(&1).is_some());
        assert!(tickets.insert_many((0..100).map(|number| (number, number))).is_err(), "beyond the quota");
    });
}

#[test]
fn the_settings_of_the_last_1024_closed_tables_are_kept() {
    for (later_tables, scope) in [(1_023, Scope::Local), (1_024, Scope::Replicated)] {
        TestCluster::run(1, |cluster| async move {
            let [larry] = nodes(&cluster, ["larry"]).await;
            open(&larry, TableConfig::new("scratch").local()).unwrap();
            churn(&larry, 0..later_tables, TableConfig::local);
            open(&larry, "closes the last one").unwrap();
            assert_eq!(open(&larry, "scratch").unwrap().scope(), scope);
        });
    }
}

#[test]
fn a_closed_table_takes_other_settings_only_while_it_is_empty() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        for name in ["empty", "filled", "closes the last one"] {
            open(&larry, TableConfig::new(name).quota(100)).unwrap();
        }
        open(&gary, "filled").unwrap().insert(&1, &417).unwrap();
        cluster.assert_converged().await;
        assert!(open(&larry, TableConfig::new("empty").quota(200)).is_ok());
        let error = open(&larry, TableConfig::new("filled").quota(200)).unwrap_err();
        assert!(matches!(error, TableError::Differs { what: "quota", .. }), "{error}");
    });
}
