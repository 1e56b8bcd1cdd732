//! A table that is filled once and exported. Then one node clears it, and one restores it, wherever the others are.

use std::io::Cursor;

use unisono::{Cluster, Lww, Table};

use super::hosts::{Host, World};
use super::tables::open_durable;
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
    open_durable(node, "restored")
}

impl World {
    pub(super) async fn fill_archive(&mut self) {
        let Some(host) = self.pick_host(Host::is_ready).filter(|_| !self.setup.kinds.is_empty()) else { return };
        let node = self.node(host);
        table(&node).insert_many(ROWS).unwrap();
        self.tables.archive.backup = export(&node).await;
    }

    pub(super) async fn restore_archive(&mut self) {
        // On a side with an earlier time, a second restore may rank below the removal of the first.
        if self.tables.archive.backup.is_empty() || (self.tables.archive.clears > 0 && self.setup.has_wrong_clocks) {
            return;
        }
        let Some(host) = self.pick_host(Host::is_ready) else { return };
        self.log(format_args!("n{host} clears the archive"));
        table(&self.node(host)).clear().unwrap();
        self.tables.archive.clears += 1;
        self.wait().await;
        if self.rng.percent(40) {
            self.stop_in_any_way(host).await;
        }
        let is_well = |host: &Host| host.process.as_ref().is_some_and(|it| it.is_ready() && it.pause.is_none());
        let Some(host) = self.pick_host(is_well) else { return };
        self.log(format_args!("n{host} restores the archive"));
        let node = self.node(host);
        node.restore(Cursor::new(self.tables.archive.backup.clone()), &["restored"]).await.unwrap();
        if node.wait_durable(SECOND).await.is_ok() {
            self.hosts[host].promises.restored_after = Some(self.tables.archive.clears);
        }
    }

    /// The nodes must have converged.
    pub(super) fn check_archive(&self) {
        if self.hosts.iter().any(|host| host.promises.restored_after == Some(self.tables.archive.clears)) {
            self.faults.note_check("a restore of a table holds", true);
            let table = table(&self.node(0));
            assert!(ROWS.iter().all(|(key, value)| table.get(key) == Some(*value)), "a restore is undone");
        }
    }
}
