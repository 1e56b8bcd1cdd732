//! Every kind of table comes back, also from the files of earlier builds. Never change those files.
//!
//! With `UNISONO_RELEASE=VERSION`, `every_kind_of_table_comes_back` writes the file of this release.

use std::io::Write as _;

use unisono::error::ExportError;
use unisono::server::{ServerConfig, ServerContext, ServerResult, ServerState};
use unisono::storage::check_backup;
use unisono::table::{Bag, Merge, MultiValue, Named};
use unisono::testkit::NetworkRule;
use unisono::{DistrServer, Set};

use super::*;
use crate::workloads::folds::{UNTIL_FOLDED, add_and_leave, passages, start};
use crate::workloads::sample;

/// The committed files: one for each format, and one for each release that can export.
const BACKUPS: [&str; 8] = ["format-1", "0.1.1", "0.1.2", "0.1.3", "0.1.4", "0.1.5", "0.1.6", "0.2.0"];

fn fixture(name: &str) -> String {
    format!("{}/all/backup/{name}.backup", env!("CARGO_MANIFEST_DIR"))
}

type Votes = Merge<crdts::GSet<u8>>;

/// A server whose `created` writes its number.
struct Gates(u32);

impl DistrServer for Gates {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = u32;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("gates")
    }

    async fn created(&mut self, context: &ServerContext<Self>) -> ServerResult {
        Ok(context.table().insert(&self.0, &self.0)?)
    }

    async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        Ok(())
    }
}

/// The keys of the server's table when the server runs.
async fn serve_gates(node: &Cluster, number: u32) -> Vec<u32> {
    let server = node.serve(move || Gates(number)).unwrap();
    server.wait_until(|state| *state == ServerState::Running, LONG).await.unwrap();
    node.table::<u32, Lww<u32>>("gates").unwrap().iter().map(|(key, _)| key).collect()
}

/// A node that holds every kind of table.
async fn filled(cluster: &TestCluster) -> Cluster {
    let node = start(cluster, "larry").await;
    add_and_leave(cluster, "pod", 30).await;
    cluster.advance(UNTIL_FOLDED).await;
    passages(&node).add(&0, 7).unwrap();
    cars(&node).insert("ABC 123", &1).unwrap();
    cars(&node).insert_for("visitor", &2, DAY).unwrap();
    cars(&node).insert("gone", &3).unwrap();
    cars(&node).remove("gone").unwrap();
    node.table::<u8, Lww<u32, Named>>(TableConfig::new("settings").durable()).unwrap().insert(&1, &100).unwrap();
    node.table::<u8, Lww<u8>>(TableConfig::new("empty").durable()).unwrap();
    node.table::<u8, Lww<u8>>(TableConfig::new("cache").local()).unwrap().insert(&1, &1).unwrap();
    node.table::<u8, Set<u8>>("set").unwrap().insert(&1, &4).unwrap();
    node.table::<u8, Bag<u8>>("bag").unwrap().insert(&1, &5).unwrap();
    node.table::<u8, MultiValue<u8>>("multi").unwrap().insert(&1, &6).unwrap();
    node.table::<u8, Votes>("merge").unwrap().update(&1, |votes| votes.insert(7)).unwrap();
    assert_eq!(serve_gates(&node, 1).await, [1]);
    node
}

/// Imports the backup of [`filled`] into a cluster of another name, and restores it into another.
fn assert_restores_every_kind(backup: &[u8]) {
    assert_brings_every_kind(backup, async |node| assert_eq!(import(node, backup).await, [10, 0, 0, 0, 0]));
    assert_brings_every_kind(backup, async |node| assert_eq!(restore(node, backup, &[]).await, [9, 0, 0, 0, 0]));
}

fn assert_brings_every_kind(backup: &[u8], bring: impl AsyncFnOnce(&Cluster)) {
    let summary = check_backup(backup).unwrap();
    assert_eq!((summary.tables, summary.rows, summary.bytes), (9, 10, backup.len() as u64));
    TestCluster::run(2, |cluster| async move {
        cluster.advance(2 * UNTIL_FOLDED).await;
        let [mary, gary] = cluster.start_all(["mary", "gary"], |builder| builder.name("other")).await.unwrap();
        cluster.settle().await.unwrap();
        bring(&mary).await;
        cluster.assert_converged().await;
        assert_eq!((cars(&gary).len(), cars(&gary).get("ABC 123"), passages(&gary).get(&0)), (2, Some(1), Some(37)));
        let expiry = cars(&gary).expires_at("visitor").unwrap().duration_since(summary.at.into()).unwrap();
        assert!(expiry.abs_diff(DAY) < LONG, "{expiry:?}");
        let settings = gary.table::<u8, Lww<u32, Named>>("settings").unwrap();
        assert_eq!((settings.get(&1), settings.is_durable(), cars(&gary).is_durable()), (Some(100), true, false));
        assert!(gary.table::<u8, Lww<u8>>("empty").unwrap().is_durable());
        assert!(mary.table::<u8, Lww<u8>>(TableConfig::new("cache").local()).unwrap().is_empty());
        assert_eq!(gary.table::<u8, Set<u8>>("set").unwrap().get(&1), Some([4].into()));
        assert_eq!(gary.table::<u8, Bag<u8>>("bag").unwrap().get(&1), Some(vec![5]));
        assert_eq!(gary.table::<u8, MultiValue<u8>>("multi").unwrap().get(&1), Some(vec![6]));
        assert_eq!(gary.table::<u8, Votes>("merge").unwrap().get(&1).unwrap().read(), [7].into());
        assert_eq!(serve_gates(&gary, 2).await, [1], "`created` does not run again");
        assert_eq!(import(&gary, backup).await, [0, 10, 0, 0, 0]);
    });
}

#[test]
fn every_kind_of_table_comes_back() {
    let backup = TestCluster::run(1, |cluster| async move { export(&filled(&cluster).await).await });
    assert_restores_every_kind(&backup);
    if let Ok(version) = std::env::var("UNISONO_RELEASE") {
        let mut file = std::fs::File::create_new(fixture(&version)).unwrap();
        file.write_all(&backup).unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_files_of_earlier_builds_are_imported() {
    for name in BACKUPS {
        println!("{name}");
        assert_restores_every_kind(&std::fs::read(fixture(name)).unwrap());
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn named_tables_travel_alone_with_their_declarations() {
    TestCluster::run(1, |cluster| async move {
        let larry = filled(&cluster).await;
        for (names, tables, rows) in [(&["settings"][..], 1, 1), (&["empty"], 1, 0), (&["gates", "passages"], 2, 3)] {
            let (backup, summary) = larry.export(Vec::new(), names).await.unwrap();
            assert_eq!((summary.tables, summary.rows), (tables, rows), "{names:?}");
            assert_eq!(check_backup(&backup[..]).unwrap(), summary);
        }
        for name in ["cache", "bikes", "_durable", "passages|counter", ""] {
            let error = larry.export(Vec::new(), &["cars", name]).await.unwrap_err();
            assert!(matches!(&error, ExportError::UnknownTable(unknown) if unknown == name), "{error}");
        }
    });
}

#[test]
fn a_server_on_another_member_waits_for_the_imported_rows() {
    let backup = TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        serve_gates(&larry, 0).await;
        larry.table::<u32, Lww<u32>>("gates").unwrap().insert_many((1..400).map(|key| (key, key))).unwrap();
        export(&larry).await
    });
    let backup = &backup;
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let [mary, gary] = nodes(&cluster, ["mary", "gary"]).await;
        let lossy = cluster.network().add(NetworkRule::loss(0.3));
        import(&mary, backup).await;
        cluster.advance(Duration::from_millis(5)).await;
        drop(lossy);
        assert_eq!(serve_gates(&gary, 1_000).await.len(), 400);
    });
}
