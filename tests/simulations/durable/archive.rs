//! A table that is filled once and exported. Then one node clears it, and one restores it, wherever the others are.

use std::io::Cursor;

use unisono::{Cluster, Lww, Table};

use super::tables::open_durable;
use super::world::{Host, NAMES, Process, World};
use crate::workloads::SECOND;
use crate::workloads::backups::export;

const ROWS: [(u32, u32); 3] = [(0, 0), (1, 1), (2, 2)];

#[derive(Default)]
pub(super) struct Archive {
    backup: Vec<u8>,
    /// How often it was cleared.
    clears: u32,
}

fn table(node: &Cluster) -> Table<u32, Lww<u32>> {
    open_durable(node, "archive")
}

impl World {
    pub(super) async fn fill_archive(&mut self) {
        let node = self.cluster.node(NAMES[0]);
        table(&node).insert_many(ROWS).unwrap();
        self.archive.backup = export(&node).await;
    }

    pub(super) async fn restore_archive(&mut self) {
        // On a side with an earlier time, a second restore may rank below the removal of the first.
        if self.archive.backup.is_empty() || (self.archive.clears > 0 && self.has_wrong_clocks) {
            return;
        }
        let is_ready = |host: &Host| host.process.as_ref().is_some_and(Process::is_ready);
        let Some(host) = self.pick_host(is_ready) else { return };
        self.log(format_args!("n{host} clears the archive"));
        table(&self.cluster.node(NAMES[host])).clear().unwrap();
        self.archive.clears += 1;
        self.pause().await;
        if self.rng.percent(40) {
            self.stop(host).await;
        }
        let Some(host) = self.pick_host(is_ready) else { return };
        self.log(format_args!("n{host} restores the archive"));
        let node = self.cluster.node(NAMES[host]);
        node.restore(Cursor::new(self.archive.backup.clone()), &["archive"]).await.unwrap();
        if node.wait_durable(SECOND).await.is_ok() {
            self.hosts[host].promises.restored_after = Some(self.archive.clears);
        }
    }

    /// The nodes must have converged.
    pub(super) fn check_archive(&self) {
        if self.hosts.iter().any(|host| host.promises.restored_after == Some(self.archive.clears)) {
            let table = table(&self.cluster.node(NAMES[0]));
            assert!(ROWS.iter().all(|(key, value)| table.get(key) == Some(*value)), "a restore is undone");
        }
    }
}
