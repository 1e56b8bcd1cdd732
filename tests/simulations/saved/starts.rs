//! Stops of all nodes, the starts after them, and a node that begins alone beside a cluster.

use std::time::Duration;

use tokio::time::Instant;
use unisono::testkit::NetworkRule;

use super::errands::HurtKind;
use super::history;
use super::world::{Disks, KEYS, World};
use crate::workloads::saved::{FIRST_MERGING_KEY, Order, kept_deposits, ledger, read};
use crate::workloads::{LONG, SECOND};

const MS: Duration = Duration::from_millis(1);
const STRANGER: &str = "stranger";
const DEPOSIT_OF_STRANGER: u32 = u32::MAX;

impl World {
    /// Beside a released node, a start waits only for 10 s.
    pub(super) fn may_stop_all(&self) -> bool {
        match self.setup.disks {
            Disks::None => false,
            _ if self.setup.is_within_promise => !self.setup.has_released_node,
            Disks::WrittenBehind => false,
            Disks::Awaited => true,
        }
    }

    pub(super) async fn stop_and_start_all(&mut self) {
        self.has_stopped_all = true;
        let mut order = self.shuffled_hosts();
        let has_old_disk = self.stop_all(&order).await;
        // Beyond the promise, that disk may have the only copy.
        self.empty_host = (has_old_disk && self.setup.is_within_promise && self.rng.percent(25)).then_some(order[0]);
        if let Some(host) = self.empty_host {
            self.log(format_args!("n{host} loses its disk"));
            self.cluster.disk(&self.machines[host]).wipe();
        }
        for host in 0..self.setup.nodes {
            if self.rng.percent(15) && !self.setup.has_released_node {
                self.move_to_new_address(host);
            }
        }
        // Otherwise they return in the order of their stops, which is the worst.
        if self.rng.percent(60) {
            order = self.shuffled_hosts();
        }
        self.start_all(&order).await;
    }

    fn shuffled_hosts(&mut self) -> Vec<usize> {
        let mut hosts = Vec::new();
        for host in 0..self.setup.nodes {
            hosts.insert(self.rng.below(host + 1), host);
        }
        hosts
    }

    /// Returns whether the first has stopped long enough before the others that they have all its saves.
    async fn stop_all(&mut self, order: &[usize]) -> bool {
        let may_lose_power = self.setup.disks == Disks::Awaited;
        match self.rng.below(4) {
            0 if may_lose_power => {
                self.cut_all_power();
                false
            }
            1 if may_lose_power => {
                self.kill(order[0]);
                // The longer pause is beyond the eviction.
                let pause = *self.rng.pick(&[7 * SECOND, 30 * SECOND]);
                self.pass(pause).await;
                self.cut_all_power();
                true
            }
            // With `Majority`, none of them could confirm that a job has ended.
            2 if !self.setup.needs_majority => {
                self.leave(order).await;
                false
            }
            _ => {
                for host in order {
                    self.leave(&[*host]).await;
                    self.wait().await;
                }
                true
            }
        }
    }

    fn cut_all_power(&mut self) {
        self.log(format_args!("all lose their power"));
        for host in 0..self.setup.nodes {
            if self.processes[host].take().is_some() {
                self.note_hurt(host, HurtKind::Crash);
                self.cluster.unplug(&self.machines[host]);
            }
        }
    }

    fn move_to_new_address(&mut self, host: usize) {
        let image = self.cluster.disk(&self.machines[host]).copy();
        self.machines[host].push('+');
        self.log(format_args!("n{host} moves to another address"));
        self.cluster.disk(&self.machines[host]).put_back(&image);
    }

    async fn start_all(&mut self, order: &[usize]) {
        let network = self.cluster.network();
        let no_discovery = self.rng.percent(25).then(|| network.add(NetworkRule::no_broadcast()));
        let mut side = Vec::new();
        if self.rng.percent(30) {
            side = self.pick_hosts(self.setup.nodes - 1);
            self.log(format_args!("apart: {side:?}"));
        }
        let mut cuts = Vec::new();
        for (position, &host) in order.iter().enumerate() {
            self.start(host).await;
            let started: Vec<_> = side.iter().copied().filter(|host| order[..=position].contains(host)).collect();
            cuts.push(self.cut_off(&started));
            let pause = *self.rng.pick(&[Duration::ZERO, 300 * MS, 4 * SECOND, 15 * SECOND, 30 * SECOND]);
            self.pass(pause).await;
            let gates = self.cluster.running("gate");
            assert!(gates.len() <= 1 || !self.setup.is_within_promise, "a majority role runs on {gates:?}");
        }
        self.log(format_args!("all have started"));
        let has_moved = self.machines.iter().any(|machine| machine.ends_with('+'));
        if !side.is_empty() || (no_discovery.is_some() && has_moved) {
            self.reunions.push(Instant::now());
        }
    }

    /// A node with no history answers alone: behind a firewall, or as the first after a stop of all. Then it joins
    /// under calls. Returns whether this trial has that. With a wrong clock, its token may be the lowest.
    pub(super) async fn meet_stranger_sometimes(&mut self) -> bool {
        if !self.setup.is_within_promise || self.setup.has_wrong_clocks || !self.rng.percent(30) {
            return false;
        }
        let mut histories = Vec::new();
        for key in KEYS.into_iter().filter(|key| *key < FIRST_MERGING_KEY) {
            histories.push((key, read(&self.cluster.node(&self.machines[0]), key).await));
        }
        histories.retain(|(_, deposits)| !deposits.is_empty());
        if self.may_stop_all() && self.rng.percent(50) {
            self.cluster.advance(SECOND).await;
            self.cut_all_power();
        }
        self.log(format_args!("a stranger starts"));
        let stranger = self.setup.configure(self.cluster.builder(STRANGER), false).start().await.unwrap();
        self.log_events(&stranger);
        let firewall = self.cluster.partition(&[&[STRANGER]]);
        for (key, _) in &histories {
            ledger(&stranger, *key).call_within(Order::Deposit(DEPOSIT_OF_STRANGER), LONG).await.unwrap();
        }
        firewall.heal();
        for host in self.shuffled_hosts() {
            self.start(host).await;
            self.wait().await;
        }
        self.recover().await;
        let deposits = std::mem::take(&mut self.calls).join_all().await;
        for (key, before) in histories {
            let held = read(&stranger, key).await;
            stranger.wait_tables(LONG).await.unwrap();
            let kept = kept_deposits(&stranger, key);
            assert!(held.starts_with(&before), "the long history of {key} is lost: {before:?}, {held:?}");
            assert!(kept.contains(&DEPOSIT_OF_STRANGER), "the deposit of the stranger at {key} is lost");
            let of_key: Vec<_> = deposits.iter().filter(|deposit| deposit.key == key).collect();
            history::check_nothing_vanished(&of_key, &held, &kept);
        }
        true
    }
}
