//! Stops of all nodes, and the starts after them.

use std::collections::BTreeSet;

use tokio::time::Instant;
use unisono::testkit::{DiskFault, NetworkRule};

use super::fault_log::{Harm, HurtKind};
use super::hosts::{Host, MS, World};
use super::setup::{EVICT_AFTER, Focus, Setup};
use crate::known_anomalies;
use crate::workloads::folds::UNTIL_FOLDED;
use crate::workloads::jobs::holds_within;
use crate::workloads::saved::site::{DEFAULT_WAIT, FIVE_MINUTES};
use crate::workloads::{LONG, SECOND};

/// The starts after a stop of all.
pub(super) struct ColdStart {
    stopped: Instant,
    /// The hosts without a disk whose addresses are on the disks of the others.
    known_callers: Vec<usize>,
    /// No wait for disks has begun before this.
    first_start: Option<Instant>,
    last_start: Option<Instant>,
    /// The hosts that have started with a disk that counts towards a majority.
    voters: BTreeSet<usize>,
    /// Fewer voters than this cannot be a majority of the listed disks.
    min_majority: usize,
    /// When the number of voters reached `min_majority`.
    may_have_majority_since: Option<Instant>,
}

impl ColdStart {
    fn new() -> Self {
        Self {
            stopped: Instant::now(),
            known_callers: Vec::new(),
            first_start: None,
            last_start: None,
            voters: BTreeSet::new(),
            min_majority: 2,
            may_have_majority_since: None,
        }
    }

    /// Whether the list of disks has this host, which has not started since the stop.
    pub(super) fn awaits(&self, setup: &Setup, number: usize, host: &Host) -> bool {
        !host.knows_no_cluster && !host.has_left && !self.voters.contains(&number) && !self.may_have_evicted(setup)
    }

    /// A node that leaves while it waits for a majority changes no list.
    pub(super) fn keeps_vote_of(&self, host: usize) -> bool {
        self.voters.contains(&host) && self.may_have_majority_since.is_none()
    }

    /// A missing disk that returns after that is an added node.
    fn may_have_evicted(&self, setup: &Setup) -> bool {
        setup.evicts_soon && self.may_have_majority_since.is_some_and(|since| since.elapsed() >= EVICT_AFTER)
    }

    pub(super) fn note_start(&mut self, number: usize, host: &Host) {
        if host.knows_no_cluster {
            return;
        }
        self.first_start.get_or_insert_with(Instant::now);
        self.last_start = Some(Instant::now());
        if !host.has_left {
            self.voters.insert(number);
        }
        if self.voters.len() >= self.min_majority {
            self.may_have_majority_since.get_or_insert_with(Instant::now);
        }
    }
}

impl World {
    pub(super) async fn found_cluster(&mut self) {
        let is_one_by_one = self.rng.percent(40);
        for host in 0..self.setup.founders {
            self.start_with_min_nodes(host, 1).await;
            self.hosts[host].knows_no_cluster = !self.setup.has_disk(host);
            if is_one_by_one {
                self.node(host).wait_ready(LONG).await.unwrap();
                self.is_calm_within(LONG).await;
            }
        }
        while !self.is_calm_within(LONG).await {
            assert!(self.cluster.elapsed() < 2 * LONG, "the cluster does not form");
            self.cluster.advance(100 * MS).await;
        }
    }

    pub(super) fn note_stop_of_all(&mut self, is_power_cut: bool) -> &mut ColdStart {
        self.faults.note_stop_of_all(self.hosts.iter().any(|host| host.has_disk_fault), is_power_cut);
        // Nodes without a disk have outlived all others.
        let last_disk = self.faults.hurts.iter().rfind(|hurt| self.setup.has_disk(hurt.host));
        if let Some(crashed) = last_disk.filter(|hurt| hurt.kind == HurtKind::Crash).map(|hurt| hurt.began) {
            self.faults.note_crash_of_last_disk(crashed);
        }
        if self.hosts.iter().any(|host| host.is_unlisted) {
            self.faults.note_old_state(known_anomalies::LATE_DISK);
        }
        self.cold_start.insert(ColdStart::new())
    }

    /// Notes if the wait for a disk may have ended without it. Otherwise no two sides have a majority.
    pub(super) fn observe_cold_start(&mut self) {
        let Some(cold_start) = &self.cold_start else { return };
        let is_apart = self.has_network_fault();
        let lacks_disk = is_apart || self.hosts.iter().any(|host| !host.runs() && !host.knows_no_cluster);
        let mut since = if is_apart { cold_start.first_start } else { cold_start.last_start };
        if self.setup.needs_majority {
            since = cold_start.may_have_majority_since.and_then(|majority| since.max(Some(majority)));
        }
        let bound = if self.setup.is_patient { FIVE_MINUTES } else { DEFAULT_WAIT };
        if !lacks_disk || since.is_none_or(|since| since.elapsed() + SECOND <= bound) {
            return;
        }
        if self.setup.needs_majority {
            self.faults.note_late_minority(cold_start.stopped);
        } else {
            self.faults.note_old_state(known_anomalies::LATE_DISK);
        }
    }

    pub(super) async fn stop_and_start_all(&mut self) {
        if self.checks_entities {
            self.mend_network();
            for host in 0..self.hosts.len() {
                self.resume(host);
            }
            if !self.is_calm_within(LONG).await {
                return;
            }
        }
        let mut order = self.shuffled_hosts();
        if self.rng.percent(30) {
            // The founder often hosts most shards.
            order.sort_by_key(|host| *host == 0);
        }
        // Otherwise the disk that is lost may be the only one that names the last disk.
        let may_lose_disk = self.hosts.iter().all(Host::runs) && self.rng.percent(40);
        let older = self.stop_all(&order).await;
        if !self.checks_entities && self.setup.has_counters() && self.rng.percent(50) {
            self.pass(UNTIL_FOLDED).await;
        } else if self.rng.percent(40) {
            self.pass(LONG).await;
        }
        let mut are_addresses_stored = self.checks_entities;
        if let Some(host) = older.last().copied().filter(|host| self.setup.has_disk(*host) && may_lose_disk) {
            self.log(format_args!("n{host} loses its disk"));
            self.wipe_disk(host);
        }
        for host in 0..self.hosts.len() {
            if self.checks_entities && self.rng.percent(7) {
                self.move_to_new_address(host);
                are_addresses_stored = false;
            }
        }
        // The disks with the least saves return first, which is the worst.
        order.sort_by_key(|host| {
            let Host { has_run, has_disk_fault, .. } = self.hosts[*host];
            (!has_run, !older.contains(host), !has_disk_fault)
        });
        if self.rng.percent(25) {
            order = self.shuffled_hosts();
        }
        if self.rng.percent(15) {
            order.pop();
        }
        let lacks_discovery = are_addresses_stored && self.rng.percent(40);
        self.start_all(&order, lacks_discovery).await;
    }

    /// Returns the nodes that have stopped so long before the last disk that it has all their saves.
    pub(super) async fn stop_all(&mut self, order: &[usize]) -> Vec<usize> {
        let mut rest: Vec<_> = order.iter().copied().filter(|host| self.hosts[*host].runs()).collect();
        let mut older = Vec::new();
        if !self.checks_entities {
            for host in rest {
                self.stop_in_any_way(host).await;
            }
            return older;
        }
        let grows = self.setup.focus == Focus::Growth && self.hosts.iter().any(|host| !host.has_run);
        let is_shutdown = self.setup.focus == Focus::Shutdown;
        let leaves = is_shutdown || (!grows && self.rng.percent(40));
        let is_staged = is_shutdown || (!grows && self.rng.percent(if leaves { 80 } else { 50 }));
        while is_staged && rest.len() > 1 && (older.is_empty() || is_shutdown || self.rng.percent(80)) {
            let count = if leaves && !is_shutdown && rest.len() > 2 { self.rng.between(1, 2) } else { 1 };
            let first: Vec<_> = rest.drain(..count).collect();
            self.plan_jobs(first[0]).await;
            if leaves {
                self.leave(&first).await;
            } else {
                self.kill(first[0]);
            }
            let is_calm = self.is_calm_within(10 * SECOND).await;
            // The longest pause is beyond the eviction, and the rows of finished jobs.
            let usual = if rest.len() == 1 { LONG } else { 2 * SECOND };
            let pause = *self.rng.pick(&[2 * SECOND, 7 * SECOND, usual, LONG]);
            self.pass(pause).await;
            let has_heir = rest.iter().any(|host| self.setup.has_disk(*host) && !self.hosts[*host].has_disk_fault);
            if is_calm && has_heir && self.faults.any_risk(Harm::Conflict).is_none() {
                older.extend(first);
            }
            if let Some(joiner) = self.pick_host(|host| !host.has_run).filter(|_| self.rng.percent(60)) {
                self.start(joiner).await;
                self.check_that_calls_are_answered().await;
                rest.push(joiner);
            }
        }
        if leaves && self.rng.percent(70) {
            self.leave(&rest).await;
        } else {
            self.cut_all_power().await;
        }
        older
    }

    /// Sometimes only one disk has the last saves, or a node has just joined.
    pub(super) async fn cut_all_power(&mut self) {
        if let Some(host) = self.pick_host(Host::is_ready).filter(|_| self.rng.percent(40)) {
            self.post_jobs(host).await;
        }
        let is_lagging = self.setup.has_entities
            && self.setup.waits_for_disk()
            && self.rng.percent(if self.setup.needs_majority { 80 } else { 50 });
        let spared = self.healthy_shard_host().filter(|_| self.rng.percent(80));
        for host in self.hosts_where(Host::runs) {
            if is_lagging && self.setup.has_disk(host) && Some(host) != spared && self.rng.percent(95) {
                self.set_disk_fault(host, DiskFault::Stuck);
            }
        }
        let mut joiner = self.pick_host(|host| !host.has_run).filter(|_| self.rng.percent(90));
        if let Some(host) = joiner {
            if is_lagging {
                // Only its disk may get the saves that wait for the others.
                self.faults.note_churn_in_failover();
            }
            self.start(host).await;
            joiner = self.node(host).wait_ready(5 * SECOND).await.ok().map(|()| host);
        }
        if let Some(host) = spared {
            self.deposit_at_each_key(host, SECOND);
        }
        let span = *self.rng.pick(&[3 * MS, 60 * MS, 60 * MS, 600 * MS]);
        self.pass(span).await;
        let mut known_callers = Vec::new();
        if !is_lagging && span > 50 * MS {
            if let Some(host) = joiner {
                self.hosts[host].knows_no_cluster = !self.setup.has_disk(host);
            }
            known_callers = self.hosts_where(Host::is_ready);
            known_callers.retain(|host| self.setup.is_caller(*host));
        }
        let min_majority = 2.max(self.hosts_where(|host| host.runs() && !host.knows_no_cluster).len() / 2 + 1);
        self.log(format_args!("all lose their power"));
        for host in self.hosts_where(Host::runs) {
            self.faults.note_hurt(host, HurtKind::Crash);
            self.cluster.unplug(&self.hosts[host].machine);
            self.hosts[host].process = None;
        }
        let cold_start = self.note_stop_of_all(true);
        cold_start.known_callers = known_callers;
        cold_start.min_majority = min_majority;
    }

    fn move_to_new_address(&mut self, host: usize) {
        self.hosts[host].has_moved_faulty_disk |= self.hosts[host].has_disk_fault;
        self.repair_disk(host);
        let image = self.cluster.disk(&self.hosts[host].machine).copy();
        self.hosts[host].machine.push('+');
        self.log(format_args!("n{host} moves to another address"));
        self.cluster.disk(&self.hosts[host].machine).put_back(&image);
    }

    pub(super) async fn start_all(&mut self, order: &[usize], lacks_discovery: bool) {
        let no_discovery = lacks_discovery.then(|| self.cluster.network().add(NetworkRule::no_broadcast()));
        let known_callers = self.cold_start.as_ref().map(|it| it.known_callers.clone()).unwrap_or_default();
        let is_shutdown = self.setup.focus == Focus::Shutdown;
        let splits =
            self.checks_entities && (is_shutdown || self.rng.percent(if self.hosts.len() == 5 { 70 } else { 40 }));
        let is_together = self.rng.percent(20);
        // A split begins before the first start, or just after a bare majority has started.
        let splits_late = splits && !is_together && self.setup.needs_majority && self.rng.percent(70);
        let split_at = if splits_late { self.hosts.len() / 2 + 1 } else { 0 };
        // One pause outlasts the wait for disks, and sometimes further ones do.
        let pause_after = if splits_late { split_at - 1 } else { self.rng.below(self.hosts.len() - 1) };
        let pause_percent = *self.rng.pick(&[0, 0, 60]);
        let has_pause = self.rng.percent(if lacks_discovery { 40 } else { 90 });
        let began = Instant::now();
        for (place, &host) in order.iter().enumerate() {
            if splits && place == split_at {
                self.split_during_start(&order[..place]);
            }
            self.start(host).await;
            if splits && !splits_late && place + 1 == order.len() && (is_shutdown || self.rng.percent(40)) {
                let delay = 100 * MS * u32::try_from(self.rng.below(6)).unwrap();
                let _ = self.node(host).wait_ready(4 * SECOND).await;
                self.cluster.advance(delay).await;
                self.heal_split();
            }
            if is_together {
                continue;
            }
            self.watch_join(host).await;
            if self.checks_entities && has_pause && (place == pause_after || self.rng.percent(pause_percent)) {
                let pause = *self.rng.pick(&[12 * SECOND, 12 * SECOND, 12 * SECOND, 30 * SECOND]);
                self.pass(pause).await;
                self.restart_waiting_nodes_sometimes().await;
            }
            self.wait().await;
            self.change_web_nodes().await;
            self.write_some().await;
            self.check_majority_role().await;
        }
        if !self.checks_entities {
            return;
        }
        if splits_late {
            self.pass(4 * SECOND).await;
        }
        self.wait().await;
        self.check_majority_role().await;
        self.heal_split();
        if no_discovery.is_some() && began.elapsed() < LONG - 10 * SECOND {
            self.check_that_members_meet(known_callers).await;
        }
        if self.rng.percent(70) {
            drop(no_discovery);
            self.wait().await;
            self.recover().await;
        }
    }

    fn split_during_start(&mut self, started: &[usize]) {
        let size = *self.rng.pick(&[1, self.hosts.len() / 2]);
        let mut side = self.shuffled_hosts()[..size].to_vec();
        if started.len() > 1 {
            // One of them stays with those that start later.
            side = started.to_vec();
            side.remove(self.rng.below(side.len()));
        } else if self.setup.callers > 0 && self.rng.percent(50) {
            // These would be a majority of the members.
            side = (self.hosts.len() - self.setup.callers - 1..self.hosts.len()).collect();
        }
        self.split(side);
        if let Some(host) = self.healthy_shard_host() {
            self.deposit_at_each_key(host, 15 * SECOND);
        }
    }

    async fn restart_waiting_nodes_sometimes(&mut self) {
        let waiting = self.hosts_where(Host::is_ready);
        if self.cold_start.is_none() || !self.rng.percent(if waiting.len() > 1 { 35 } else { 5 }) {
            return;
        }
        self.check_majority_role().await;
        for host in &waiting {
            self.leave(&[*host]).await;
            self.pass(2 * SECOND).await;
        }
        for host in waiting {
            self.start(host).await;
            self.wait().await;
        }
    }

    async fn check_majority_role(&mut self) {
        if !self.checks_entities || self.cold_start.is_none() {
            return;
        }
        let has_added_nodes = self.faults.has_new_member_in_split() || self.faults.has_two_majorities;
        self.faults.note_check("a majority role runs once", !has_added_nodes);
        if self.cluster.running("gate").len() > 1 && !has_added_nodes {
            // The minority stops when it has noticed the split, and may do that after the others.
            self.pass(2 * SECOND).await;
        }
        let gates = self.cluster.running("gate");
        if gates.len() > 1 {
            let known_anomaly = has_added_nodes.then_some(known_anomalies::TWO_MAJORITIES);
            self.faults.require(known_anomaly, || format!("a majority role runs on {gates:?}"));
            self.faults.has_two_majorities = true;
        }
    }

    /// Each disk has the addresses of the others.
    async fn check_that_members_meet(&self, known_callers: Vec<usize>) {
        let hosts = [self.hosts_where(|host| !host.knows_no_cluster), known_callers].concat();
        // A single host has no peer to discover. It correctly waits if its disk lists a node that had just joined.
        if hosts.len() < 2 || !hosts.iter().all(|host| self.hosts[*host].runs()) {
            return;
        }
        self.faults.note_check("stored addresses lead to the members", true);
        let have_met = || hosts.iter().all(|host| self.node(*host).active_nodes().len() >= hosts.len());
        assert!(holds_within(10 * SECOND, have_met).await, "{hosts:?} stay apart");
    }
}
