//! The initial rows that a release stored of a server's table open, with their special ranks. Never change the files in
//! `creation_fixtures`. With `UNISONO_RELEASE=VERSION`, the test also writes those of this release.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use unisono::server::{ServerConfig, ServerContext, ServerResult, ServerState};
use unisono::{Cluster, DistrServer, Lww, Table};

use crate::data_dirs::{copy_fixture, save_fixture};
use crate::support::scratch::ScratchDir;
use crate::workloads::LONG;

const RELEASES: [&str; 4] = ["0.1.4", "0.1.5", "0.1.6", "0.2.0"];

/// Creates its table with this price for the keys 1 to 3.
struct Prices(u32);

impl DistrServer for Prices {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = u8;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("prices").durable()
    }

    async fn created(&mut self, context: &ServerContext<Self>) -> ServerResult {
        for key in 1..=3 {
            context.table().insert(&key, &self.0)?;
        }
        Ok(())
    }

    async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        Ok(())
    }
}

fn fixture(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("all/creation_fixtures").join(release)
}

async fn start(directory: &Path, price: u32) -> (Cluster, Table<u8, Lww<u32>>) {
    let builder = Cluster::builder().name("creation-fixture").node("larry").bind("127.0.0.1").port(0);
    let node = builder.data_dir(directory).start().await.unwrap();
    let server = node.serve(move || Prices(price)).unwrap();
    server.wait_until(|state| *state == ServerState::Running, LONG).await.unwrap();
    (node, server.table().clone())
}

async fn write_fixture(release: &str) {
    let directory = ScratchDir::new("creation-fixture");
    let (node, prices) = start(&directory, 10).await;
    prices.insert(&2, &25).unwrap();
    prices.remove(&3).unwrap();
    node.leave().await.unwrap();
    assert!(!fixture(release).exists(), "release {release} has its files");
    save_fixture(&directory, &fixture(release));
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn the_data_directory_of_each_release_has_its_initial_rows() {
    if let Ok(release) = std::env::var("UNISONO_RELEASE") {
        write_fixture(&release).await;
    }
    for release in RELEASES {
        let copy = ScratchDir::new("creation-fixture");
        copy_fixture(&fixture(release), &copy);
        let (node, prices) = start(&copy, 99).await;
        assert_eq!(prices.iter().collect::<BTreeMap<_, _>>(), [(1, 10), (2, 25)].into());
        prices.insert(&1, &11).unwrap();
        assert_eq!(prices.get(&1), Some(11));
        node.leave().await.unwrap();
    }
}
