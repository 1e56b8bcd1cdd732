//! The faults of the network: noise, splits and bad links.

use unisono::testkit::{Delay, NetworkRule, NodeIndex, RuleGuard};

use super::fault_log::HurtKind;
use super::hosts::{Host, MS, World};
use super::setup::EVICT_AFTER;

impl World {
    pub(super) fn index(&self, host: usize) -> [NodeIndex; 1] {
        [self.cluster.index(&self.hosts[host].machine)]
    }

    /// Loss, reordering and duplication of packets, which must do no harm.
    pub(super) fn add_noise(&mut self) -> Vec<RuleGuard> {
        let mut guards = Vec::new();
        let rules = [NetworkRule::loss(0.05), NetworkRule::reordering(0.2, 50 * MS), NetworkRule::duplication(0.1)];
        for rule in rules {
            if self.setup.has_entities && self.rng.percent(30) {
                self.log(format_args!("noise: {}", effect_of(&rule)));
                guards.push(self.cluster.network().add(rule));
            }
        }
        guards
    }

    /// Steady latency, which must do no harm. Call this when a node has started.
    pub(super) fn delay_links_between_zones(&mut self) {
        if self.setup.zone_latency.is_zero() {
            return;
        }
        let (even, odd): (Vec<_>, _) = self.hosts_where(Host::runs).into_iter().partition(|host| host % 2 == 0);
        let [even, odd]: [Vec<_>; 2] = [even, odd].map(|zone| zone.into_iter().flat_map(|it| self.index(it)).collect());
        let rule = NetworkRule::delay(Delay::Fixed(self.setup.zone_latency)).between(&even, &odd);
        self.zone_latency = Some(self.cluster.network().add(rule));
    }

    pub(super) async fn split_for_a_while(&mut self, host: usize) {
        if !self.side.is_empty() {
            return self.heal_split();
        }
        self.split_off_some(host);
        self.wait().await;
        if self.rng.percent(40) {
            self.heal_split();
        }
    }

    /// It heals after the evictions, while the smaller side still counts the other.
    pub(super) async fn split_past_eviction(&mut self) {
        let host = self.rng.below(self.hosts.len());
        self.split_off_some(host);
        self.pass(EVICT_AFTER * 3 / 2).await;
        self.heal_split();
        self.wait().await;
    }

    fn split_off_some(&mut self, host: usize) {
        let size = self.rng.between(1, self.hosts.len() / 2);
        self.split((0..size).map(|step| (host + step) % self.hosts.len()).collect());
        for host in self.side.clone() {
            self.faults.note_hurt(host, HurtKind::Pause);
        }
    }

    pub(super) fn check_starts_of_majority_roles(&self) {
        self.faults.note_check("a majority role starts only with a majority", true);
        let start = self.cluster.with_simulation(|simulation| simulation.start_without_majority().map(str::to_owned));
        assert_eq!(start, None);
    }

    /// A split outlasts restarts, so nodes also start as islands.
    pub(super) fn split(&mut self, side: Vec<usize>) {
        self.log(format_args!("apart: {side:?}"));
        self.side = side;
        self.faults.note_network_fault();
        self.cut_off_side();
        for host in self.hosts_where(Host::runs) {
            self.note_deposits_out_of_reach(host);
        }
    }

    /// A machine has a place in the network only from its first start on.
    pub(super) fn cut_off_side(&mut self) {
        if self.side.is_empty() {
            return;
        }
        let mut machines: Vec<_> = self.hosts_where(Host::runs).into_iter().map(|it| (it, self.index(it))).collect();
        machines.extend(self.web_nodes.iter().map(|web| (web.beside, [self.cluster.index(web.node.node().as_str())])));
        for (one, from) in &machines {
            for (other, to) in &machines {
                if self.side.contains(one) && !self.side.contains(other) {
                    self.split.push(self.cluster.network().cut(from, to));
                }
            }
        }
    }

    pub(super) fn heal_split(&mut self) {
        self.observe();
        self.split.clear();
        if !self.side.is_empty() {
            self.log(format_args!("the split ends"));
            self.faults.reunions.push(tokio::time::Instant::now());
        }
        for host in std::mem::take(&mut self.side) {
            if self.hosts[host].process.as_ref().is_some_and(|it| it.pause.is_none())
                && !self.hosts[host].has_disk_fault
            {
                self.faults.note_recovery(host);
            }
        }
    }

    /// One kind of packets fails between two nodes, or to one from all.
    pub(super) async fn spoil_link(&mut self, host: usize) {
        let Some(other) = self.pick_host(Host::runs).filter(|_| self.hosts[host].runs()) else { return };
        let rules = [
            NetworkRule::no_streams(),
            NetworkRule::streams_unanswered(),
            if other.is_multiple_of(2) { NetworkRule::streams_refused() } else { NetworkRule::streams_closed() },
            NetworkRule::resets(0.3),
            NetworkRule::no_datagrams(),
            NetworkRule::loss(0.4),
            NetworkRule::cut(),
        ];
        let rule = self.rng.pick(&rules).clone();
        for from in self.hosts_where(Host::runs) {
            if from != other && (from == host || other == host) {
                self.add_bad_link(rule.clone(), from, other);
            }
        }
        self.pass(20 * MS).await;
    }

    /// Its new rows still spread in datagrams, but nothing is repaired.
    pub(super) fn refuse_streams_of(&mut self, host: usize) {
        for other in self.hosts_where(Host::runs).into_iter().filter(|other| *other != host) {
            self.add_bad_link(NetworkRule::no_streams(), host, other);
            self.add_bad_link(NetworkRule::no_streams(), other, host);
        }
    }

    pub(super) fn add_bad_link(&mut self, rule: NetworkRule, from: usize, to: usize) {
        let rule = rule.from(&self.index(from)).to(&self.index(to));
        self.log(format_args!("from n{from} to n{to}: {}", effect_of(&rule)));
        self.bad_links.push(self.cluster.network().add(rule));
        self.faults.note_network_fault();
    }

    pub(super) fn mend_network(&mut self) {
        self.heal_split();
        if !self.bad_links.is_empty() {
            self.log(format_args!("all links work"));
        }
        self.bad_links.clear();
    }
}

fn effect_of(rule: &NetworkRule) -> String {
    format!("{rule:?}").split([':', ',']).nth(1).unwrap_or_default().trim().to_owned()
}
