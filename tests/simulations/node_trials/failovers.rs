//! Failovers of a shard in which several faults meet within milliseconds, as single steps would rarely let them.

use unisono::testkit::NetworkRule;

use super::hosts::{Host, MS, World};
use super::ledgers::KEYS;
use super::nemesis::FIRST_SHARD;
use super::setup::Focus;
use crate::workloads::SECOND;
use crate::workloads::saved::Order;

impl World {
    /// Only some members have the last save of a host, and the others cannot fetch it at once.
    pub(super) async fn fail_over_with_bad_links(&mut self) {
        if self.setup.focus == Focus::Failover && !self.setup.needs_majority && self.rng.percent(15) {
            return self.wake_beside_lone_survivor().await;
        }
        if let Some(host) = self.pick_host(Host::is_ready) {
            self.deposit_at_each_key(host, 15 * SECOND);
            self.cluster.advance(50 * MS).await;
        }
        self.is_calm_within(10 * SECOND).await;
        let Some(host) = self.healthy_shard_host().filter(|host| self.may_lose(*host, false)) else { return };
        let others: Vec<_> = self.hosts_where(Host::is_ready).into_iter().filter(|other| *other != host).collect();
        if others.is_empty() {
            return;
        }
        let no_repair = self.rng.pick(&[NetworkRule::no_streams(), NetworkRule::streams_unanswered()]).clone();
        let way = self.rng.below(5);
        let witness = *self.rng.pick(&others);
        let is_lossy = self.rng.percent(if way == 1 { 80 } else { 20 });
        for &from in &others {
            // If only the witness can pull, it may take over while the others lack the last save.
            let percent_bad = if way == 4 && from == witness { 10 } else { 90 };
            for to in self.hosts_where(Host::is_ready).into_iter().filter(|to| *to != from) {
                if self.rng.percent(percent_bad) {
                    self.add_bad_link(no_repair.clone(), from, to);
                }
                if is_lossy && to == witness {
                    self.add_bad_link(NetworkRule::loss(0.4), from, to);
                }
            }
        }
        match way {
            0 => self.begin_next_term(host, &others).await,
            1 => self.wake_beside_successor(host, witness, &others).await,
            2 => self.crash_with_guarded_replies(host, witness, &others).await,
            _ => self.crash_with_last_save(host, witness, &others).await,
        }
        self.mend_network();
        self.pass(SECOND).await;
    }

    async fn crash_with_last_save(&mut self, host: usize, witness: usize, others: &[usize]) {
        for other in others.iter().filter(|other| **other != witness) {
            self.add_bad_link(NetworkRule::cut(), host, *other);
        }
        self.deposit_at_each_key(host, 15 * SECOND);
        self.cluster.advance(30 * MS).await;
        self.kill(host);
        let Some(successor) = self.await_successor().await else { return };
        if self.rng.percent(50) {
            self.deposit_at_each_key(successor, 15 * SECOND);
            self.cluster.advance(300 * MS).await;
        } else {
            self.crash_after_reads(successor).await;
        }
    }

    /// Rows and replies are lost apart from each other, and the host ends before any repair.
    async fn crash_with_guarded_replies(&mut self, host: usize, caller: usize, others: &[usize]) {
        self.mend_network();
        for &other in others {
            let rule = if other == caller { NetworkRule::loss(0.5) } else { NetworkRule::no_datagrams() };
            self.add_bad_link(rule, host, other);
        }
        self.deposit_at_each_key(caller, 15 * SECOND);
        self.cluster.advance(8 * MS).await;
        self.kill(host);
    }

    /// The last save of the host has no copy when its shard starts anew.
    async fn begin_next_term(&mut self, host: usize, others: &[usize]) {
        let links = self.bad_links.len();
        for other in others {
            self.add_bad_link(NetworkRule::no_datagrams(), host, *other);
        }
        self.deposit_at_each_key(host, 5 * MS);
        self.cluster.advance(6 * MS).await;
        self.bad_links.truncate(links);
        let node = self.node(host);
        let Some(spec) = node.status().role(FIRST_SHARD).map(|role| role.spec.clone()) else { return };
        self.log(format_args!("n{host} restarts the first shard"));
        // The same number of shards in other words.
        let respelled = format!("0{}", spec.arguments);
        let revision = spec.revision + 1;
        node.add_role(spec.arguments(respelled).revision(revision)).await.unwrap();
        self.cluster.advance(2 * SECOND).await;
        self.crash_after_reads(host).await;
    }

    async fn crash_after_reads(&mut self, host: usize) {
        for key in KEYS {
            self.call_ledger_with(host, key, Order::Read, SECOND);
        }
        self.cluster.advance(SECOND).await;
        if self.may_lose(host, false) {
            self.kill(host);
        }
        self.mend_network();
        if let Some(successor) = self.await_successor().await {
            self.deposit_at_each_key(successor, 15 * SECOND);
        }
    }

    /// The host wakes just after the takeover, and has a way to only one member.
    async fn wake_beside_successor(&mut self, host: usize, witness: usize, others: &[usize]) {
        if !self.freeze(host) {
            return;
        }
        for other in others.iter().filter(|other| **other != witness) {
            self.add_bad_link(NetworkRule::cut(), *other, host);
            self.add_bad_link(NetworkRule::cut(), host, *other);
        }
        if let Some(successor) = self.await_successor().await {
            self.deposit_at_each_key(successor, 15 * SECOND);
        }
        self.cluster.advance(100 * MS).await;
        self.resume(host);
        self.deposit_at_each_key(host, 15 * SECOND);
        self.deposit_at_each_key(witness, 15 * SECOND);
        self.cluster.advance(100 * MS).await;
    }

    /// The host freezes with saves that no member has, perhaps the first of their keys. Then all others but one end.
    async fn wake_beside_lone_survivor(&mut self) {
        self.is_calm_within(10 * SECOND).await;
        let Some(host) = self.healthy_shard_host().filter(|_| self.side.is_empty()) else { return };
        let others = self.ready_neighbours(host);
        let Some((&survivor, witnesses)) = others.split_first() else { return };
        for &other in &others {
            self.add_bad_link(NetworkRule::cut(), host, other);
        }
        self.deposit_at_each_key(host, 5 * MS);
        self.cluster.advance(10 * MS).await;
        self.freeze(host);
        self.mend_network();
        for &witness in witnesses {
            if self.may_lose(witness, false) {
                self.kill(witness);
            }
        }
        self.await_successor().await;
        self.deposit_at_each_key(survivor, 15 * SECOND);
        self.cluster.advance(3 * SECOND).await;
        self.resume(host);
    }

    /// A member restarts while the host is frozen. The new process meets the former host before the successor.
    pub(super) async fn wake_beside_joiner(&mut self) {
        self.is_calm_within(10 * SECOND).await;
        let Some(host) = self.healthy_shard_host().filter(|_| self.side.is_empty()) else { return };
        if !self.freeze(host) {
            return;
        }
        self.split(vec![host]);
        let Some(successor) = self.await_successor().await else { return };
        self.deposit_at_each_key(successor, 15 * SECOND);
        self.cluster.advance(SECOND).await;
        let witness = self.ready_neighbours(successor).pop().filter(|witness| self.may_lose(*witness, false));
        let Some(witness) = witness else { return };
        self.kill(witness);
        self.cluster.advance(5 * SECOND).await;
        self.heal_split();
        self.split(vec![successor]);
        self.resume(host);
        self.start(witness).await;
        self.deposit_at_each_key(host, 15 * SECOND);
        self.cluster.advance(SECOND).await;
        self.heal_split();
    }

    /// A host ends while its entities hand jobs to their queue.
    pub(super) async fn crash_during_deliveries(&mut self, host: usize) {
        if !self.may_lose(host, false) {
            return;
        }
        self.post_jobs(host).await;
        self.kill(host);
    }

    pub(super) fn deposit_at_each_key(&mut self, host: usize, timeout: std::time::Duration) {
        for key in KEYS {
            let id = self.next_id();
            self.call_ledger_with(host, key, Order::Deposit(id), timeout);
        }
    }
}
