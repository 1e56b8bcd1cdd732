//! Non-voting web nodes that come, call, go and crash, and overload an entity.
//!
//! The [`FaultLog`](super::fault_log::FaultLog) learns nothing of their starts and ends, so these give no check an
//! known anomaly. They outlive each stop of all hosts.

use unisono::Cluster;
use unisono::config::FoundingConfig;
use unisono::testkit::NetworkRule;

use super::hosts::{Host, MS, World};
use super::ledgers::KEYS;
use crate::workloads::SECOND;
use crate::workloads::saved::{Ledger, Order};

const MAX_WEB_NODES: usize = 3;

pub(super) struct WebNode {
    pub(super) node: Cluster,
    /// In a split, it is on the side of this host.
    pub(super) beside: usize,
}

impl World {
    pub(super) async fn change_web_nodes(&mut self) {
        if !self.setup.has_web_nodes {
            return;
        }
        for _ in 0..self.rng.between(1, 3) {
            if self.rng.below(MAX_WEB_NODES) >= self.web_nodes.len() {
                self.start_web_node().await;
            } else {
                let place = self.rng.below(self.web_nodes.len());
                self.stop_web_node(place).await;
            }
        }
        // Time has passed for the hosts.
        self.observe();
    }

    async fn start_web_node(&mut self) {
        let name = format!("web{}", self.next_id());
        let mut founding = FoundingConfig::default();
        founding.non_voting = true;
        let node = self.setup.configure_web_node(self.cluster.builder(&name), founding).start().await.unwrap();
        let beside = self.rng.below(self.hosts.len());
        self.log(format_args!("{name} starts as {} beside n{beside}", node.replica()));
        self.follow_events(&node);
        self.web_nodes.push(WebNode { node: node.clone(), beside });
        self.cut_off_side();
        if self.rng.percent(40) {
            return self.stop_during_join(&node).await;
        }
        let _ = node.wait_ready(SECOND).await;
    }

    /// A join takes about 5 ms. A slow stream stretches its initial sync.
    async fn stop_during_join(&mut self, node: &Cluster) {
        let rule = NetworkRule::slow_streams(2_000).to(&[self.cluster.index(node.node().as_str())]);
        let slow_sync = self.rng.percent(40).then(|| self.cluster.network().add(rule));
        let step = if slow_sync.is_some() { 100 * MS } else { MS };
        for _ in 0..self.rng.below(8) {
            self.cluster.advance(step).await;
        }
        let knows_it = |host: &Cluster| host.status().members.iter().any(|it| it.replica == node.replica());
        let phase = match self.processes().any(|process| knows_it(&process.node)) {
            _ if node.is_ready() => "a web node ends just after its initial sync",
            true => "a web node ends while it joins",
            false => "a web node ends before a host knows it",
        };
        self.faults.note_check(phase, true);
        self.stop_web_node(self.web_nodes.len() - 1).await;
    }

    async fn stop_web_node(&mut self, place: usize) {
        let WebNode { node, .. } = self.web_nodes.remove(place);
        let way = *self.rng.pick(&["leaves", "crashes", "loses its power"]);
        self.log(format_args!("{} {way}", node.node()));
        match way {
            "leaves" => drop(node.leave().await),
            "crashes" => self.cluster.crash(node.node().as_str()),
            _ => self.cluster.unplug(node.node().as_str()),
        }
    }

    /// Call this before a host starts. A web node may have carried a save through a stop of all, which the faulty disk
    /// of this host has missed.
    pub(super) fn note_missed_saves(&mut self, host: usize) {
        let had_fault = std::mem::take(&mut self.hosts[host].has_moved_faulty_disk) || self.hosts[host].has_disk_fault;
        let has_missed = self.setup.has_web_nodes && self.cold_start.is_some() && had_fault;
        self.hosts[host].has_missed_saves = has_missed;
        self.note_deposits_out_of_reach(host);
    }

    /// Such a save is out of reach if a split begins before the host has copied the rows of a member.
    pub(super) fn note_deposits_out_of_reach(&mut self, host: usize) {
        if !self.hosts[host].has_missed_saves || self.hosts[host].is_ready() {
            return;
        }
        let mut nodes: Vec<_> = self.hosts_where(Host::runs).into_iter().map(|it| (it, self.node(it))).collect();
        nodes.extend(self.web_nodes.iter().map(|web| (web.beside, web.node.clone())));
        nodes.retain(|(place, _)| self.side.contains(place) != self.side.contains(&host));
        for (_, node) in nodes {
            for (_, ledger) in node.saved_states::<Ledger>("ledger").unwrap_or_default() {
                for deposit in ledger.unwrap().deposits {
                    self.ledgers.out_of_reach.entry(deposit).or_insert_with(tokio::time::Instant::now);
                }
            }
        }
    }

    pub(super) fn call_from_web_node(&mut self) {
        if self.web_nodes.is_empty() {
            return;
        }
        let node = self.rng.pick(&self.web_nodes).node.clone();
        let key = *self.rng.pick(&KEYS);
        let order = Order::Deposit(self.next_id());
        self.call_ledger_from(&node, key, order, 15 * SECOND);
    }

    /// An entity gets four times what it can do. The next fault meets its full mailbox.
    pub(super) async fn overload_sometimes(&mut self) {
        if !self.setup.has_web_nodes || !self.rng.percent(30) {
            return;
        }
        let Some(host) = self.pick_host(Host::is_ready) else { return };
        let key = *self.rng.pick(&KEYS);
        for _ in 0..80 {
            let order = Order::Slow(self.next_id(), 100 * MS);
            self.call_ledger_with(host, key, order, SECOND);
            self.cluster.advance(25 * MS).await;
        }
        self.observe();
    }
}
