//! The steps of a trial: faults of hosts, disks and the network, with writes between them.

use std::time::Duration;

use unisono::NodeId;
use unisono::testkit::DiskFault;

use super::history::Promises;
use super::world::{Host, NAMES, Process, World};
use crate::workloads::SECOND;
use crate::workloads::durable::{is_compacting, leave_file_mostly_free};
use crate::workloads::folds::UNTIL_FOLDED;

const WEEK: Duration = Duration::from_secs(7 * 86_400);

/// Within this time, a calm cluster collects its tombstones and forgets authors.
const CALM: Duration = Duration::from_secs(6);

fn is_ready(host: &Host) -> bool {
    host.process.as_ref().is_some_and(Process::is_ready)
}

impl World {
    pub(super) async fn run(&mut self) {
        self.heal_and_check().await;
        if self.rng.percent(60) {
            self.fill_archive().await;
        }
        for _ in 0..self.rng.between(4, 12) {
            self.write_some().await;
            self.step().await;
            self.pause().await;
        }
        self.heal_and_check().await;
        self.correct_clocks().await;
        // What the nodes have merged is on their disks too.
        self.stop_all().await;
        let first = self.rng.below(self.hosts.len());
        self.start(first).await;
        self.pass(4 * SECOND).await;
        self.heal_and_check().await;
    }

    async fn step(&mut self) {
        let host = self.rng.below(self.hosts.len());
        match self.rng.below(24) {
            0..=2 => self.stop(host).await,
            3..=5 => self.start(host).await,
            6..=8 => {
                self.stop_all().await;
                let outage = *self.rng.pick(&[Duration::ZERO, UNTIL_FOLDED]);
                self.pass(outage).await;
                let absent = self.rng.percent(50).then_some(host);
                self.start_all_but(absent).await;
            }
            9 => self.restart_in_turn(None).await,
            10 | 11 => self.split_or_heal(host),
            12 => self.pass(CALM).await,
            13 => self.keep_away(host).await,
            14 => self.forget_stopped_nodes().await,
            15 => self.declare_late(host),
            16 => self.heal_and_check().await,
            17 => self.set_clock(host, 30),
            18 => self.restart_with_min_nodes().await,
            19 => self.start_a_copy().await,
            20 => self.restore_archive().await,
            _ => self.harm_disk().await,
        }
    }

    /// The first node that is ready keeps the promises of all disks.
    async fn restart_with_min_nodes(&mut self) {
        self.stop_all().await;
        self.partition = None;
        for _ in 0..3_000 {
            for host in self.hosts_where(|host| host.process.is_none()) {
                self.start_with_min_nodes(host, self.hosts.len()).await;
            }
            self.pass(Duration::from_millis(20)).await;
            let Some(process) = self.hosts.iter().flat_map(|host| &host.process).find(|it| it.is_ready()) else {
                continue;
            };
            for kind in &self.kinds {
                self.history.check(*kind, &process.tables.read(*kind), &self.acknowledged(), self.cluster.elapsed());
            }
            return;
        }
        panic!("no node becomes ready");
    }

    async fn start_a_copy(&mut self) {
        let [Some(host), Some(original)] = [(); 2].map(|()| self.pick_host(|host| host.has_disk)) else { return };
        self.stop(host).await;
        self.log(format_args!("n{host} gets a copy of the disk of n{original}"));
        self.cluster.disk(NAMES[host]).put_back(&self.cluster.disk(NAMES[original]).copy());
        self.hosts[host].promises = self.hosts[original].promises.clone();
        self.has_copied_disk |= host != original;
        self.start(host).await;
    }

    pub(super) async fn pause(&mut self) {
        let millis = *self.rng.pick(&[0, 3, 20, 300, 1_500, 4_000]);
        self.pass(Duration::from_millis(millis)).await;
    }

    async fn write_some(&mut self) {
        for _ in 0..self.rng.between(1, 3) {
            let Some(host) = self.pick_host(is_ready) else { return };
            for _ in 0..self.rng.between(1, 3) {
                self.write(host).await;
            }
            if self.rng.percent(70) {
                self.acknowledge(host).await;
            }
        }
    }

    pub(super) async fn stop(&mut self, host: usize) {
        let Some(process) = &self.hosts[host].process else { return };
        let (node, is_ready) = (process.tables.node.clone(), process.is_ready());
        let how = self.rng.below(6);
        match how {
            0 => self.cluster.crash(NAMES[host]),
            1 if is_ready => {
                let _ = node.leave_within(2 * SECOND).await;
                // The writer of a stuck disk ends only now.
                self.cluster.disk(NAMES[host]).repair();
                self.cluster.advance(Duration::from_millis(1)).await;
            }
            2 | 3 if is_ready => {
                if self.cluster.seed().is_multiple_of(8) && self.hosts[host].has_disk {
                    leave_file_mostly_free(&node, 80, 20).await;
                }
                self.write(host).await;
                self.cluster.unplug_during_commit(NAMES[host]).await;
                self.coverage.has_cut_compaction |= is_compacting(&self.cluster, NAMES[host]);
            }
            _ => self.cluster.unplug(NAMES[host]),
        }
        self.log(format_args!("n{host} has stopped in way {how}"));
        self.hosts[host].process = None;
        self.observe();
    }

    async fn stop_all(&mut self) {
        for host in self.shuffled_hosts() {
            self.stop(host).await;
        }
    }

    /// Starts nodes in any order, together or one after the other.
    async fn start_all_but(&mut self, absent: Option<usize>) {
        let is_together = self.rng.percent(40);
        for host in self.shuffled_hosts().into_iter().filter(|host| Some(*host) != absent) {
            self.start(host).await;
            if !is_together {
                self.pause().await;
                self.write_some().await;
            }
        }
    }

    async fn restart_in_turn(&mut self, absent: Option<usize>) {
        for host in self.shuffled_hosts().into_iter().filter(|host| Some(*host) != absent) {
            self.stop(host).await;
            self.start(host).await;
            self.pass(SECOND).await;
        }
    }

    /// A partition outlasts restarts, so nodes also start as islands.
    fn split_or_heal(&mut self, host: usize) {
        let side = [NAMES[host], NAMES[self.rng.below(self.hosts.len())]];
        let side = &side[..if side[0] == side[1] { 1 } else { 2 }];
        self.partition = self.partition.is_none().then(|| self.cluster.partition(&[side]));
        self.log(format_args!("apart: {:?}", self.partition.as_ref().map(|_| side)));
    }

    /// Evicts the nodes that are off, so that the others collect tombstones without them.
    async fn forget_stopped_nodes(&mut self) {
        let Some(host) = self.pick_host(is_ready) else { return };
        for stopped in self.hosts_where(|host| host.process.is_none()) {
            let result = self.cluster.node(NAMES[host]).forget(&NodeId::new(NAMES[stopped]).unwrap()).await;
            self.log(format_args!("n{host} forgets n{stopped}: {result:?}"));
        }
    }

    /// Keeps a node off, once for a week, while the others remove its rows and forget their authors.
    async fn keep_away(&mut self, absent: usize) {
        self.stop_all().await;
        if !std::mem::replace(&mut self.has_week_passed, true) {
            self.pass(WEEK).await;
        }
        self.start_all_but(Some(absent)).await;
        self.pass(CALM).await;
        if let Some(host) = self.pick_host(is_ready) {
            self.remove_all(host).await;
            self.acknowledge(host).await;
        }
        self.restart_in_turn(Some(absent)).await;
        self.pass(2 * CALM).await;
    }

    async fn harm_disk(&mut self) {
        let [Some(host), Some(other)] = [(); 2].map(|()| self.pick_host(|host| host.has_disk)) else { return };
        let disk = self.cluster.disk(NAMES[host]);
        let harm = self.rng.below(8);
        if harm < 2 {
            let fault = *self.rng.pick(&[DiskFault::Full, DiskFault::Failing, DiskFault::Stuck]);
            self.log(format_args!("the disk of n{host} is {fault:?}"));
            disk.set_fault(fault);
            self.write_some().await;
            self.pause().await;
            if self.rng.percent(60) {
                disk.repair();
            }
            return;
        }
        if harm < 5 && self.backup.is_none() {
            self.log(format_args!("the disk of n{host} is copied"));
            self.backup = Some((disk.copy(), self.hosts[host].promises.clone()));
            return;
        }
        self.stop(host).await;
        self.hosts[host].promises = match (harm, self.backup.clone()) {
            (..5, Some((image, promises))) => {
                self.log(format_args!("n{host} gets the copy"));
                self.has_copied_disk = true;
                disk.put_back(&image);
                promises
            }
            (5, _) => {
                self.stop(other).await;
                self.log(format_args!("n{host} and n{other} swap their disks"));
                let (image, other_disk) = (disk.copy(), self.cluster.disk(NAMES[other]));
                disk.put_back(&other_disk.copy());
                other_disk.put_back(&image);
                let promises = self.hosts[host].promises.clone();
                std::mem::replace(&mut self.hosts[other].promises, promises)
            }
            _ => {
                self.log(format_args!("the disk of n{host} is destroyed"));
                if self.rng.percent(80) {
                    disk.flip_byte();
                } else {
                    disk.wipe();
                }
                Promises::default()
            }
        };
    }
}
