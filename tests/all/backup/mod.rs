//! Export and import, on virtual time: what a backup holds, how it merges, and which files are refused.

mod counters;
mod files;
mod kinds;
mod merging;
mod restoring;

use std::io::Cursor;
use std::time::Duration;

use unisono::storage::ImportCounts;
use unisono::testkit::{Skew, TestCluster};
use unisono::{Cluster, Lww, Table, TableConfig};

use crate::workloads::backups::export;
use crate::workloads::tables::nodes;
use crate::workloads::{LONG, SECOND};

const DAY: Duration = Duration::from_secs(86_400);

fn cars(node: &Cluster) -> Table<String, Lww<u32>> {
    node.table("cars").unwrap()
}

/// Starts the only node, larry, again and without rows, so many days after the beginning.
async fn restart_on_day(cluster: &TestCluster, day: u32) -> Cluster {
    cluster.set_skew("larry", Skew::ahead(day * DAY));
    let larry = cluster.restart("larry").await.unwrap();
    larry.wait_ready(LONG).await.unwrap();
    larry
}

/// Added, changed, removed, unchanged, expired. Also checks that the preview says the same, and writes nothing.
async fn restore(node: &Cluster, backup: &[u8], tables: &[&str]) -> [u64; 5] {
    let before = export(node).await;
    let preview = node.preview_restore(Cursor::new(backup.to_vec()), tables).await.unwrap();
    assert_eq!(export(node).await.len(), before.len());
    assert_eq!(node.restore(Cursor::new(backup.to_vec()), tables).await.unwrap(), preview);
    let total = preview.total();
    [total.added, total.changed, total.removed, total.unchanged, total.expired]
}

/// Imported, not newer, removed, expired, skipped counters.
async fn import(node: &Cluster, backup: &[u8]) -> [u64; 5] {
    let ImportCounts { imported, not_newer, removed, expired, skipped_counters, .. } =
        node.import(Cursor::new(backup.to_vec())).await.unwrap();
    [imported, not_newer, removed, expired, skipped_counters]
}
