//! The faults of disks: they fail, are destroyed, copied and swapped.

use std::time::Duration;

use unisono::member::Ended;
use unisono::testkit::{DiskFault, SimulatedDisk};

use super::fault_log::HurtKind;
use super::hosts::{Host, MS, World};
use super::table_history::{DiskAge, Promises};
use crate::workloads::SECOND;
use crate::workloads::durable::{is_compacting, leave_file_mostly_free};
use crate::workloads::jobs::holds_within;

/// The writer tries a disk again within this time.
const UNTIL_DISK_IS_RETRIED: Duration = Duration::from_secs(5);

impl World {
    fn disk(&self, host: usize) -> SimulatedDisk {
        self.cluster.disk(&self.hosts[host].machine)
    }

    fn pick_disk(&mut self) -> usize {
        self.rng.below(self.hosts.len() - self.setup.callers)
    }

    pub(super) fn set_disk_fault(&mut self, host: usize, fault: DiskFault) {
        self.log(format_args!("the disk of n{host} is {fault:?}"));
        self.faults.note_hurt(host, HurtKind::Pause);
        self.disk(host).set_fault(fault);
        self.hosts[host].has_disk_fault = true;
    }

    pub(super) fn repair_disk(&mut self, host: usize) {
        if std::mem::take(&mut self.hosts[host].has_disk_fault) {
            self.log(format_args!("the disk of n{host} is repaired"));
            self.disk(host).repair();
            self.faults.note_recovery(host);
        }
    }

    pub(super) fn wipe_disk(&mut self, host: usize) {
        self.disk(host).wipe();
        self.hosts[host].promises = Promises::default();
        self.hosts[host].knows_no_cluster = true;
    }

    /// Nodes with corrupt files bootstrap no cluster. If no other disk is left, the operator starts one empty.
    pub(super) fn give_up_on_damaged_disks(&mut self) {
        let disks: Vec<_> = (0..self.hosts.len()).filter(|host| self.setup.has_disk(*host)).collect();
        let is_lost = |host: &usize| self.hosts[*host].promises.is_damaged && !self.hosts[*host].is_ready();
        if let Some(&host) = disks.first().filter(|_| disks.iter().all(is_lost)) {
            self.log(format_args!("all disks are damaged, and that of n{host} is wiped"));
            self.kill(host);
            self.wipe_disk(host);
        }
    }

    pub(super) async fn fail_disk(&mut self, host: usize) {
        if !self.setup.has_disk(host) || !self.hosts[host].is_ready() {
            return;
        }
        let fault = *self.rng.pick(&[DiskFault::Full, DiskFault::Failing, DiskFault::Stuck]);
        self.set_disk_fault(host, fault);
        self.write_some().await;
        self.wait().await;
        // Without `wait_for_disk`, the promise of entities says nothing of a disk that stays behind.
        if self.checks_entities || self.rng.percent(60) {
            self.wait().await;
            self.disk(host).repair();
            self.pass(UNTIL_DISK_IS_RETRIED).await;
            self.repair_disk(host);
        }
    }

    pub(super) async fn unplug_during_commit(&mut self, host: usize) {
        let machine = self.hosts[host].machine.clone();
        if self.setup.has_disk(host) && self.rng.percent(10) {
            leave_file_mostly_free(&self.node(host), 200, 20).await;
            // The removal stays in the log for five seconds, and only then frees room in the data file.
            for _ in 0..7_000 {
                if is_compacting(&self.cluster, &machine) {
                    break;
                }
                self.cluster.advance(MS).await;
            }
            // An ordinary write may wait for longer than the compaction takes.
            if let Ok(ballast) = self.node(host).table::<u32, unisono::Lww<String>>("ballast") {
                let _ = ballast.insert(&0, &String::new());
            }
        } else {
            self.write(host).await;
        }
        self.observe();
        self.cluster.unplug_during_commit(&machine).await;
        self.faults.note_check("a compaction outlasts a power cut", is_compacting(&self.cluster, &machine));
        self.log(format_args!("n{host} has lost its power in a commit"));
        self.note_crash(host);
    }

    /// A host gets an older copy of a disk, the disk of another host, or a damaged or empty one.
    pub(super) async fn replace_disk(&mut self) {
        let host = self.pick_disk();
        let other = self.pick_disk();
        let harm = self.rng.below(6);
        if harm < 3 && self.disk_copy.is_none() && !self.checks_entities {
            self.log(format_args!("the disk of n{host} is copied"));
            self.disk_copy = Some((self.disk(host).copy(), self.hosts[host].promises.clone()));
            return;
        }
        // Otherwise this disk may have the only copy of an entity.
        if self.checks_entities {
            self.recover().await;
        }
        self.stop_for_sure(host).await;
        match (harm, self.disk_copy.clone()) {
            (..3, Some((image, promises))) => {
                self.log(format_args!("n{host} gets the copy"));
                self.tables.has_copied_disk = true;
                self.disk(host).put_back(&image);
                self.hosts[host].promises = promises;
            }
            (3, _) if !self.checks_entities => {
                self.stop_for_sure(other).await;
                self.log(format_args!("n{host} and n{other} swap their disks"));
                let image = self.disk(host).copy();
                self.disk(host).put_back(&self.disk(other).copy());
                self.disk(other).put_back(&image);
                let promises = self.hosts[host].promises.clone();
                self.hosts[host].promises = std::mem::replace(&mut self.hosts[other].promises, promises);
            }
            (4, _) => {
                self.log(format_args!("the disk of n{host} is wiped"));
                self.wipe_disk(host);
            }
            _ => {
                self.log(format_args!("the disk of n{host} is damaged"));
                self.disk(host).flip_byte();
                self.hosts[host].promises = Promises { is_damaged: true, ..Promises::default() };
                self.hosts[host].knows_no_cluster = true;
            }
        }
        if self.checks_entities {
            self.recover().await;
        }
    }

    pub(super) async fn stop_for_sure(&mut self, host: usize) {
        self.stop_in_any_way(host).await;
        self.kill(host);
    }

    pub(super) async fn start_a_copy(&mut self) {
        let host = self.pick_disk();
        let Some(original) = self.shuffled_hosts().into_iter().find(|it| *it != host && self.setup.has_disk(*it))
        else {
            return;
        };
        self.stop_for_sure(host).await;
        self.acknowledge(original).await;
        let is_known =
            self.hosts[original].is_ready() && self.rng.percent(70) && self.is_calm_within(10 * SECOND).await;
        let must_be_refused = is_known && self.hosts[original].promises.local.is_some();
        self.log(format_args!("n{host} gets a copy of the disk of n{original}"));
        self.disk(host).put_back(&self.disk(original).copy());
        self.hosts[host].promises = self.hosts[original].promises.clone();
        self.tables.has_copied_disk = true;
        self.start(host).await;
        self.faults.note_check("a copy is refused beside its original", must_be_refused);
        if must_be_refused {
            let node = self.node(host);
            let is_refused = holds_within(20 * SECOND, || node.ended() == Some(Ended::DirectoryCopied)).await;
            assert!(is_refused, "the copy on n{host} joins");
        }
    }

    /// The first node that is ready keeps the promises of all disks.
    pub(super) async fn restart_with_min_nodes(&mut self) {
        let order = self.shuffled_hosts();
        self.stop_all(&order).await;
        self.mend_network();
        for _ in 0..3_000 {
            for host in 0..self.hosts.len() {
                self.start_with_min_nodes(host, self.hosts.len()).await;
            }
            self.pass(20 * MS).await;
            if let Some(host) = self.pick_host(Host::is_ready) {
                self.faults.note_check("with min_nodes, a ready node has all disks", true);
                // A stale disk that joins is set aside.
                return self.check_tables_of(host, |promises| promises.age != DiskAge::Stale);
            }
        }
        panic!("no node becomes ready");
    }

    /// What the nodes have merged is on their disks too.
    pub(super) async fn check_that_disks_have_all(&mut self) {
        let order = self.shuffled_hosts();
        self.stop_all(&order).await;
        let first = self.rng.below(self.hosts.len());
        self.start(first).await;
        self.pass(4 * SECOND).await;
        self.recover().await;
    }
}
