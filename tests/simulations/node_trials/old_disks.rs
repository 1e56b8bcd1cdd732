//! A disk stays away while the others change its rows and forget their authors. Then it returns.

use std::time::Duration;

use unisono::Lww;

use super::hosts::{Host, NAMES, World};
use super::table_history::DiskAge;
use super::tables::open_durable;
use crate::workloads::durable::store_of;
use crate::workloads::folds::UNTIL_FOLDED;
use crate::workloads::wrong_clocks::DAY;
use crate::workloads::{LONG, SECOND};

/// Within this time, a calm cluster collects its tombstones and forgets authors.
const UNTIL_COLLECTED: Duration = Duration::from_secs(6);

/// Less than a round trip.
const INSTANT: Duration = Duration::from_micros(100);

impl World {
    /// The first absence of a trial may take days.
    pub(super) async fn keep_away(&mut self, absent: usize) {
        let writer = self.ready_neighbours(absent).pop().unwrap_or(absent);
        self.overwrite_all(writer).await;
        self.write_some().await;
        if self.rng.percent(70) {
            self.is_calm_within(10 * SECOND).await;
        }
        self.stop_after_last_writes(absent).await;
        let is_first = !std::mem::replace(&mut self.tables.has_been_away, true);
        let runs_on = is_first && !self.setup.has_wrong_clocks && self.rng.percent(40);
        if self.rng.percent(40) {
            self.restart_all_but(absent, is_first && !runs_on).await;
        }
        self.pass(UNTIL_COLLECTED).await;
        if let Some(host) = Some(writer).filter(|it| self.hosts[*it].is_ready()).or(self.pick_host(Host::is_ready)) {
            if self.rng.percent(50) {
                self.remove_all(host).await;
            } else {
                self.overwrite_all(host).await;
            }
            self.acknowledge(host).await;
        }
        if self.rng.percent(80) {
            self.forget_stopped_nodes().await;
        }
        if self.rng.percent(40) {
            for host in self.hosts_where(Host::runs) {
                self.stop_for_sure(host).await;
                self.start(host).await;
                self.pass(SECOND).await;
            }
        }
        self.pass(3 * UNTIL_COLLECTED).await;
        if runs_on {
            self.run_for_eleven_days().await;
        }
        self.bring_back(absent).await;
    }

    /// The others get all of these writes, none, or only those that replace the first ones.
    async fn stop_after_last_writes(&mut self, host: usize) {
        let is_cut_off = self.side.is_empty() && self.rng.percent(50);
        if is_cut_off {
            self.split(vec![host]);
        }
        self.overwrite_all(host).await;
        self.acknowledge(host).await;
        // The removals of counters are remembered for less long after a leave.
        if !is_cut_off && self.hosts[host].is_ready() && self.rng.percent(50) {
            self.leave(&[host]).await;
        }
        self.stop_for_sure(host).await;
        if !is_cut_off {
            return;
        }
        self.heal_split();
        if self.rng.percent(50) {
            self.start(host).await;
            let _ = self.node(host).wait_ready(4 * SECOND).await;
            self.refuse_streams_of(host);
            self.overwrite_all(host).await;
            self.acknowledge(host).await;
            self.kill(host);
            self.mend_network();
        }
    }

    async fn restart_all_but(&mut self, absent: usize, takes_days: bool) {
        let mut order = self.shuffled_hosts();
        self.stop_all(&order).await;
        order.retain(|host| *host != absent);
        if takes_days {
            let outage = *self.rng.pick(&[7 * DAY, 12 * DAY]);
            self.pass(outage).await;
        }
        if let [_, .., last] = order[..]
            && self.setup.has_disk(last)
            && !self.hosts.iter().any(Host::runs)
            && self.rng.percent(40)
        {
            self.run_another_program(last).await;
        }
        self.start_all(&order, false).await;
    }

    /// Leaves a disk that has never had the tables of the trial.
    async fn run_another_program(&mut self, host: usize) {
        self.log(format_args!("n{host} runs another program on an empty disk"));
        self.repair_disk(host);
        self.wipe_disk(host);
        self.set_clock(host, 0);
        let machine = &self.hosts[host].machine;
        let node = self.cluster.start_on(machine, NAMES[host], |builder| builder.data_dir("/data")).await.unwrap();
        node.wait_ready(LONG).await.unwrap();
        open_durable::<Lww<u32>>(&node, "other");
        node.wait_durable(LONG).await.unwrap();
        self.cluster.unplug(machine);
    }

    /// An old disk founds the cluster anew, begins as an island, or joins.
    async fn bring_back(&mut self, absent: usize) {
        let way = self.rng.below(3);
        if way == 0 {
            let order = self.shuffled_hosts();
            self.stop_all(&order).await;
        } else if way == 1 && self.side.is_empty() {
            self.split(vec![absent]);
        }
        self.start(absent).await;
        if way < 2 {
            self.watch_join(absent).await;
            if self.rng.percent(50) {
                self.write_some().await;
            }
            let longest = if self.setup.has_counters() { UNTIL_FOLDED } else { SECOND };
            let span = *self.rng.pick(&[SECOND, 2 * UNTIL_COLLECTED, longest]);
            self.pass(span).await;
        }
        if way > 0 && self.rng.percent(50) {
            self.interrupt_merge(absent).await;
        } else {
            self.watch_join(absent).await;
        }
    }

    /// A node is cut off when it has the causal context of another one, and before they have compared their rows.
    /// Sometimes all stop then, and it starts first.
    async fn interrupt_merge(&mut self, host: usize) {
        self.heal_split();
        let Some(other) = self.ready_neighbours(host).pop().filter(|_| self.hosts[host].runs()) else { return };
        let context = store_of(&self.cluster, &self.hosts[other].machine).context();
        let store = store_of(&self.cluster, &self.hosts[host].machine);
        for _ in 0..30_000 {
            if store.context().includes(&context) && self.hosts[host].is_ready() {
                break;
            }
            self.cluster.advance(INSTANT).await;
        }
        self.split(vec![host]);
        if self.rng.percent(50) {
            self.pass(2 * SECOND).await;
            return self.heal_split();
        }
        for other in self.hosts_where(Host::runs).into_iter().filter(|other| *other != host) {
            self.kill(other);
        }
        self.write_some().await;
        self.acknowledge(host).await;
        self.kill(host);
        self.heal_split();
        self.start(host).await;
        self.pass(2 * SECOND).await;
    }

    /// The engines pause meanwhile, so that the seconds need no simulation.
    async fn run_for_eleven_days(&mut self) {
        if !self.is_calm_within(10 * SECOND).await {
            return;
        }
        self.log(format_args!("the cluster runs for eleven days"));
        let running = self.hosts_where(Host::runs);
        for host in &running {
            self.cluster.pause(&self.hosts[*host].machine);
        }
        self.cluster.advance(11 * DAY).await;
        for host in &running {
            self.cluster.resume(&self.hosts[*host].machine);
        }
        self.tables.has_stale_disks = true;
        for host in &mut self.hosts {
            host.promises.age = if host.runs() { DiskAge::Current } else { DiskAge::Stale };
        }
        if let Some((_, promises)) = &mut self.disk_copy {
            promises.age = DiskAge::Stale;
        }
        self.pass(10 * SECOND).await;
    }
}
