//! The faults of processes: they crash, leave, freeze and hang.

use unisono::error::LeaveError;
use unisono::testkit::NetworkRule;

use super::fault_log::HurtKind;
use super::hosts::{Host, MS, Pause, World};
use super::setup::{Disks, EVICT_AFTER, Focus, STALL_TIMEOUT};
use crate::known_anomalies;
use crate::workloads::sickness::{ThinLink, write_burst};
use crate::workloads::{LONG, SECOND};

impl World {
    /// Without a node that holds all, nothing would be left to check. With disks, all nodes may stop.
    pub(super) fn may_lose(&self, host: usize, may_stop_all: bool) -> bool {
        let others =
            || self.hosts.iter().enumerate().filter(|(other, _)| *other != host).flat_map(|(_, it)| &it.process);
        let is_last = others().next().is_none() && may_stop_all && self.setup.disks != Disks::None;
        let is_allowed =
            !self.checks_entities || self.cold_start.is_some() || is_last || others().any(|it| it.holds_all);
        self.hosts[host].runs() && is_allowed
    }

    pub(super) async fn stop_in_any_way(&mut self, host: usize) {
        if !self.may_lose(host, true) {
            return;
        }
        let is_well = self.hosts[host].process.as_ref().is_some_and(|it| it.is_ready() && it.pause.is_none());
        match self.rng.below(8) {
            0 | 1 if is_well => self.leave(&[host]).await,
            2 | 3 if is_well && !self.setup.kinds.is_empty() => self.unplug_during_commit(host).await,
            4 | 5 if self.checks_entities => self.crash_behind_silent_links(host).await,
            6 if self.checks_entities && self.rng.percent(50) => self.crash_beside_a_slow_member(host).await,
            _ => self.kill(host),
        }
    }

    pub(super) fn kill(&mut self, host: usize) {
        self.observe();
        if !self.hosts[host].runs() {
            return;
        }
        self.note_unreplicated_attempts(host);
        let has_power = self.rng.percent(50);
        self.log(format_args!("n{host} {}", if has_power { "crashes" } else { "loses its power" }));
        if has_power {
            self.cluster.crash(&self.hosts[host].machine);
        } else {
            self.cluster.unplug(&self.hosts[host].machine);
        }
        self.note_crash(host);
    }

    pub(super) fn note_crash(&mut self, host: usize) {
        self.hosts[host].process = None;
        if self.hosts[host].hosts_ledgers {
            self.faults.crashes_of_ledger_hosts.push((host, tokio::time::Instant::now()));
        }
        if self.hosts.iter().any(Host::runs) {
            self.faults.note_loss(host, HurtKind::Crash);
            // Then only a new member can take over.
            if !(0..self.hosts.len()).any(|other| self.hosts_entities(other)) {
                self.faults.note_churn_in_failover();
            }
        } else {
            self.faults.note_hurt(host, HurtKind::Crash);
            self.note_stop_of_all(true);
        }
    }

    /// Some members lack its last rows.
    async fn crash_behind_silent_links(&mut self, host: usize) {
        let mut silent = Vec::new();
        for other in self.hosts_where(Host::runs) {
            if other != host && self.rng.percent(60) {
                self.log(format_args!("n{host} does not reach n{other}"));
                silent.push(
                    self.cluster.network().add(NetworkRule::cut().from(&self.index(host)).to(&self.index(other))),
                );
            }
        }
        self.call_from(host);
        self.pass(50 * MS).await;
        self.kill(host);
    }

    /// The slow member is seconds behind when the host ends.
    async fn crash_beside_a_slow_member(&mut self, host: usize) {
        let [Some(slow), Some(writer)] = [(); 2].map(|()| self.pick_host(Host::is_ready)) else { return };
        self.log(format_args!("the link of n{slow} is slow"));
        let link = ThinLink { bytes_per_second: 125_000, round_trip: 40 * MS };
        let _link = link.attach(&self.cluster, &self.hosts[slow].machine);
        write_burst(&self.node(writer), 400_000);
        self.pass(300 * MS).await;
        self.kill(host);
        self.wait().await;
    }

    /// Lets these nodes leave at the same time.
    pub(super) async fn leave(&mut self, hosts: &[usize]) {
        self.observe();
        let mut leaves = Vec::new();
        for &host in hosts {
            let node = self.node(host);
            self.log(format_args!("n{host} leaves"));
            self.faults.note_loss(host, HurtKind::Leave);
            let is_cut_off =
                !self.bad_links.is_empty() || self.ready_neighbours(host).iter().all(|it| hosts.contains(it));
            leaves.push((host, is_cut_off, tokio::spawn(async move { node.leave().await })));
        }
        if self.checks_entities {
            for _ in 0..4 {
                self.cluster.advance(40 * MS).await;
                let caller = self.rng.below(self.hosts.len());
                self.call_from(caller);
            }
        }
        for (host, is_cut_off, leave) in leaves {
            self.faults.note_check("a leave succeeds", true);
            if let Err(error) = leave.await.unwrap() {
                let known_anomaly = match error {
                    LeaveError::Unsaved { .. } => is_cut_off.then_some(known_anomalies::NO_MEMBER_TAKES_ROWS),
                    LeaveError::Storage { .. } => {
                        self.hosts[host].has_disk_fault.then_some(known_anomalies::DISK_FAILS_IN_LEAVE)
                    }
                    _ => None,
                };
                self.faults.require(known_anomaly, || format!("the leave of n{host} fails: {error}"));
            }
            self.hosts[host].process = None;
            self.hosts[host].has_left = !self.cold_start.as_ref().is_some_and(|it| it.keeps_vote_of(host));
        }
        self.observe();
        if !self.hosts.iter().any(Host::runs) {
            self.note_stop_of_all(hosts.iter().any(|host| self.hosts[*host].has_disk_fault));
        }
        for host in hosts {
            // The writer of a stuck disk ends only now.
            self.repair_disk(*host);
        }
        self.cluster.advance(MS).await;
    }

    /// Replaces each node in turn.
    pub(super) async fn deploy(&mut self) {
        for host in self.shuffled_hosts() {
            let is_well = self.hosts[host].process.as_ref().is_some_and(|it| it.is_ready() && it.pause.is_none());
            let has_heir =
                !self.has_network_fault() && self.cold_start.is_none() && !self.ready_neighbours(host).is_empty();
            if !is_well || !has_heir {
                continue;
            }
            self.leave(&[host]).await;
            self.start(host).await;
            let ready = self.node(host).wait_ready(LONG).await;
            assert!(ready.is_ok() || self.tables.has_copied_disk, "{ready:?}");
            self.pass(30 * MS).await;
        }
        self.is_calm_within(10 * SECOND).await;
    }

    /// Returns whether it may be frozen now.
    pub(super) fn freeze(&mut self, host: usize) -> bool {
        let known = self.hosts_where(Host::is_ready).into_iter().filter(|other| *other != host);
        let known = known.filter_map(|other| Some(self.hosts[other].process.as_ref()?.number)).collect();
        if !self.pause(host, Pause::Frozen(known)) {
            return false;
        }
        self.log(format_args!("n{host} is frozen"));
        self.note_started_attempts(host);
        self.cluster.freeze(&self.hosts[host].machine);
        self.faults.note_loss(host, HurtKind::Pause);
        true
    }

    pub(super) async fn freeze_for_a_while(&mut self, host: usize) {
        let is_long = self.setup.focus == Focus::LongFreeze || self.rng.percent(10);
        if is_long && self.checks_entities {
            self.plan_jobs(host).await;
        }
        if !self.freeze(host) {
            return;
        }
        self.wait().await;
        if is_long {
            // By then, the rows of cancelled jobs are gone.
            self.pass(EVICT_AFTER + 40 * SECOND).await;
        }
        if self.is_brief() {
            self.resume(host);
        }
    }

    pub(super) async fn hang(&mut self, host: usize) {
        if !self.pause(host, Pause::Hung) {
            return;
        }
        self.log(format_args!("the application of n{host} hangs"));
        self.cluster.hang(&self.hosts[host].machine);
        self.faults.note_hurt(host, HurtKind::Pause);
        let span = *self.rng.pick(&[2 * SECOND, 7 * SECOND, STALL_TIMEOUT + SECOND]);
        self.pass(span).await;
        if self.is_brief() {
            self.resume(host);
        }
    }

    /// Returns whether this node may be paused now.
    fn pause(&mut self, host: usize, pause: Pause) -> bool {
        self.observe();
        let may_pause = self.may_lose(host, false) && self.cold_start.is_none();
        let Some(process) = self.hosts[host].process.as_mut().filter(|it| may_pause && it.pause.is_none()) else {
            return false;
        };
        process.pause = Some(pause);
        process.holds_all = false;
        true
    }

    /// The node takes a call at the moment of its wake.
    pub(super) fn resume(&mut self, host: usize) {
        self.observe();
        let Some(pause) = self.hosts[host].process.as_mut().and_then(|process| process.pause.take()) else { return };
        if let Pause::Frozen(known) = pause
            && !self.processes().any(|process| known.contains(&process.number) && !process.is_frozen())
        {
            self.faults.note_old_state(known_anomalies::ALONE);
        }
        if self.checks_entities {
            self.call_from(host);
        }
        self.log(format_args!("n{host} goes on"));
        self.cluster.resume(&self.hosts[host].machine);
        self.faults.note_wake(host);
    }
}
