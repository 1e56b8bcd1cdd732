//! The faults of a trial. Within the promise, each is over before the next begins.

use std::time::Duration;

use unisono::testkit::{DiskFault, NetworkRule, Partition, Skew};

use super::errands::HurtKind;
use super::world::{Disks, EVICT_AFTER, STALL_TIMEOUT, World};
use crate::workloads::SECOND;
use crate::workloads::sickness::{ThinLink, write_burst};
use crate::workloads::wrong_clocks::{DAY, HOUR};

const MS: Duration = Duration::from_millis(1);

impl World {
    pub(super) async fn run(&mut self) {
        self.log(format_args!("{:?}", self.setup));
        self.recover().await;
        let network = self.cluster.network();
        let _loss = self.rng.percent(40).then(|| network.add(NetworkRule::loss(0.05)));
        let _late = self.rng.percent(30).then(|| network.add(NetworkRule::reordering(0.2, 50 * MS)));
        let _twice = self.rng.percent(20).then(|| network.add(NetworkRule::duplication(0.1)));
        let mut split = None;
        for _ in 0..self.rng.between(1, 4) {
            self.pass(10 * MS).await;
            if !self.setup.is_within_promise && self.rng.percent(70) {
                let side = self.pick_hosts(self.setup.nodes / 2);
                self.log(format_args!("apart: {side:?}"));
                split = Some(self.cut_off(&side));
                self.wait().await;
            }
            self.fault().await;
            self.pass(10 * MS).await;
            if self.setup.is_within_promise || self.rng.percent(50) {
                split = None;
                self.recover().await;
            }
        }
        drop(split);
    }

    async fn fault(&mut self) {
        let host = self.rng.below(self.setup.nodes);
        if self.setup.has_wrong_clocks {
            let error = *self.rng.pick(&[Duration::ZERO, HOUR, 2 * DAY]);
            let skew = if self.rng.percent(50) { Skew::ahead(error) } else { Skew::behind(error) };
            self.log(format_args!("the clock of n{host} has {skew:?}"));
            self.cluster.set_skew(&self.machines[host], skew);
        }
        // Beyond the promise, a node that ends may have the only copy.
        let may_stop = self.setup.is_within_promise || self.setup.disks == Disks::Awaited;
        match self.rng.below(15) {
            0..=2 if may_stop => self.crash(host).await,
            3 if may_stop => self.deploy().await,
            4 if may_stop => self.crash_behind_a_silent_link(host).await,
            5 | 6 if self.setup.needs_majority => self.cut_off_a_minority().await,
            7 | 10 | 11 if self.may_stop_all() => self.stop_and_start_all().await,
            8 => self.reset_streams().await,
            12 if may_stop => self.crash_beside_a_slow_member(host).await,
            13 => self.hang(host).await,
            14 if self.setup.disks == Disks::Awaited => self.break_disk(host).await,
            _ => self.freeze(host).await,
        }
    }

    /// Up to this many hosts, and at least one.
    pub(super) fn pick_hosts(&mut self, most: usize) -> Vec<usize> {
        let first = self.rng.below(self.setup.nodes);
        (0..self.rng.between(1, most)).map(|step| (first + step) % self.setup.nodes).collect()
    }

    pub(super) fn cut_off(&self, side: &[usize]) -> Partition {
        let machines: Vec<_> = side.iter().map(|host| self.machines[*host].as_str()).collect();
        self.cluster.partition(&[&machines])
    }

    /// Lets a time pass in which the others may or may not notice a fault.
    pub(super) async fn wait(&mut self) {
        let span = *self.rng.pick(&[3 * MS, 300 * MS, 2 * SECOND, 4 * SECOND, 7 * SECOND]);
        self.pass(span).await;
    }

    pub(super) fn kill(&mut self, host: usize) {
        if self.processes[host].take().is_none() {
            return;
        }
        self.note_hurt(host, HurtKind::Crash);
        let has_power = self.rng.percent(60);
        self.log(format_args!("n{host} {}", if has_power { "crashes" } else { "loses its power" }));
        if has_power { self.cluster.crash(&self.machines[host]) } else { self.cluster.unplug(&self.machines[host]) }
    }

    async fn crash(&mut self, host: usize) {
        if self.setup.needs_majority {
            for host in self.pick_hosts((self.setup.nodes - 1) / 2) {
                self.kill(host);
            }
        } else {
            self.kill(host);
        }
        self.wait().await;
    }

    async fn crash_behind_a_silent_link(&mut self, host: usize) {
        let other = (host + self.rng.between(1, self.setup.nodes - 1)) % self.setup.nodes;
        self.log(format_args!("n{host} does not reach n{other}"));
        let [from, to] = [host, other].map(|host| [self.cluster.index(&self.machines[host])]);
        let silent = self.cluster.network().add(NetworkRule::cut().from(&from).to(&to));
        self.pass(50 * MS).await;
        self.kill(host);
        silent.heal();
        self.wait().await;
    }

    /// The slow member is seconds behind when the host ends.
    async fn crash_beside_a_slow_member(&mut self, host: usize) {
        let slow = (host + self.rng.between(1, self.setup.nodes - 1)) % self.setup.nodes;
        self.log(format_args!("the link of n{slow} is slow"));
        let _link =
            ThinLink { bytes_per_second: 125_000, round_trip: 40 * MS }.attach(&self.cluster, &self.machines[slow]);
        let writer = self.rng.below(self.setup.nodes);
        if let Some((node, _)) = &self.processes[writer] {
            write_burst(node, 400_000);
        }
        self.pass(300 * MS).await;
        self.kill(host);
        self.wait().await;
    }

    async fn hang(&mut self, host: usize) {
        if self.processes[host].is_none() {
            return;
        }
        self.log(format_args!("the application of n{host} hangs"));
        self.note_hurt(host, HurtKind::Pause);
        self.cluster.hang(&self.machines[host]);
        let span = *self.rng.pick(&[2 * SECOND, 7 * SECOND, STALL_TIMEOUT + SECOND]);
        self.pass(span).await;
        self.log(format_args!("n{host} goes on"));
        self.cluster.resume(&self.machines[host]);
        self.note_recovery(host);
    }

    async fn break_disk(&mut self, host: usize) {
        let fault = *self.rng.pick(&[DiskFault::Full, DiskFault::Failing, DiskFault::Stuck]);
        self.log(format_args!("the disk of n{host} is {fault:?}"));
        self.note_hurt(host, HurtKind::Pause);
        let disk = self.cluster.disk(&self.machines[host]);
        disk.set_fault(fault);
        self.wait().await;
        self.wait().await;
        self.log(format_args!("the disk of n{host} is repaired"));
        disk.repair();
        // The writer tries again within this time.
        self.pass(5 * SECOND).await;
        self.note_recovery(host);
    }

    async fn freeze(&mut self, host: usize) {
        if self.processes[host].is_none() {
            return;
        }
        self.log(format_args!("n{host} is frozen"));
        self.note_hurt(host, HurtKind::Pause);
        self.cluster.freeze(&self.machines[host]);
        self.wait().await;
        if self.rng.percent(15) {
            self.pass(EVICT_AFTER + 5 * SECOND).await;
        }
        self.deposit(host);
        self.log(format_args!("n{host} goes on"));
        self.cluster.resume(&self.machines[host]);
        self.note_recovery(host);
    }

    /// Lets these nodes leave at the same time.
    pub(super) async fn leave(&mut self, hosts: &[usize]) {
        let mut leaves = Vec::new();
        for &host in hosts {
            let Some((node, _)) = self.processes[host].clone() else { continue };
            self.log(format_args!("n{host} leaves"));
            self.note_hurt(host, HurtKind::Leave);
            leaves.push((host, tokio::spawn(async move { node.leave().await })));
        }
        self.pass(150 * MS).await;
        for (host, leave) in leaves {
            let left = leave.await.unwrap();
            assert!(left.is_ok() || !self.setup.is_within_promise, "{left:?}");
            self.processes[host] = None;
        }
    }

    /// Replaces each node in turn.
    async fn deploy(&mut self) {
        for host in 0..self.setup.nodes {
            self.leave(&[host]).await;
            self.start(host).await;
            if self.setup.is_within_promise {
                self.cluster.node(&self.machines[host]).wait_ready(10 * SECOND).await.unwrap();
            }
            self.pass(30 * MS).await;
        }
    }

    async fn cut_off_a_minority(&mut self) {
        let side = self.pick_hosts((self.setup.nodes - 1) / 2);
        self.log(format_args!("apart: {side:?}"));
        let split = self.cut_off(&side);
        for host in &side {
            self.note_hurt(*host, HurtKind::Pause);
        }
        self.wait().await;
        self.log(format_args!("the split ends"));
        split.heal();
        for host in side {
            self.note_recovery(host);
        }
    }

    async fn reset_streams(&mut self) {
        self.log(format_args!("streams are reset"));
        let _resets = self.cluster.network().add(NetworkRule::resets(0.3));
        self.pass(20 * MS).await;
    }
}
