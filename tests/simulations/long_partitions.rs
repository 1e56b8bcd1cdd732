//! A partition heals after both sides have evicted each other, while the minority still counts the majority's nodes.

use std::time::Duration;

use unisono::RoleSpec;
use unisono::config::Preset;
use unisono::entity::EntitySpec;
use unisono::internal::engine::Timing;
use unisono::internal::sabotage::{Rule, break_rules};
use unisono::internal::testkit::Habits;
use unisono::role::{Balance, PartitionPolicy};
use unisono::testkit::{Delay, NetworkRule, NodeIndex, NodeOptions, RuleGuard, Simulation, TestCluster};

use crate::seeds::{Seeds, run_all};
use crate::workloads::saved::Ledger;
use crate::workloads::saved::site::Site;
use crate::workloads::{LONG, SECOND};

const EVICT_AFTER: Duration = Duration::from_secs(60);
const ROLES: [&str; 4] = ["gate-0", "gate-1", "gate-2", "gate-3"];
const LOOK_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug)]
enum Link {
    Lan,
    /// Round trips of 150 ms.
    Wan,
}

struct Scene {
    simulation: Simulation,
    nodes: Vec<NodeIndex>,
    _latency: Option<RuleGuard>,
}

/// What was seen at any moment of a heal.
#[derive(Default, PartialEq, Eq, Debug)]
struct Harm {
    has_view_shrunk: bool,
    has_role_doubled: bool,
    has_role_stopped: bool,
    start_without_majority: Option<String>,
}

fn members(simulation: &Simulation, node: NodeIndex) -> usize {
    simulation.status(node).unwrap().members.len()
}

impl Scene {
    /// Six nodes that move no role for balance.
    fn new(seed: u64, link: Link) -> Self {
        let mut simulation = Simulation::new(seed);
        simulation.count_voters();
        let (mut timing, delay) = match link {
            Link::Lan => (Timing::lan(), None),
            Link::Wan => (Timing::wan(), Some(Delay::Fixed(Duration::from_millis(75)))),
        };
        timing.evict_after = EVICT_AFTER;
        let _latency = delay.map(|delay| simulation.network().add(NetworkRule::delay(delay)));
        let specs = ROLES.map(|role| RoleSpec::new(role).partition(PartitionPolicy::Majority));
        let mut nodes = Vec::new();
        for number in 0..6 {
            let options = NodeOptions::named(&format!("n{number}")).roles(specs.clone()).balance(Balance::Off);
            nodes.push(simulation.add(options.timing(timing.clone())));
            simulation.run_for(if number == 0 { 20 * SECOND } else { SECOND });
        }
        simulation.run_for(30 * SECOND);
        Self { simulation, nodes, _latency }
    }

    /// Splits the nodes before these positions.
    fn split(&self, borders: &[usize]) -> Vec<RuleGuard> {
        borders.iter().map(|at| self.simulation.network().cut(&self.nodes[..*at], &self.nodes[*at..])).collect()
    }

    /// Watches the nodes from position `minority` on, which were a majority unless `minority` is 3 or more.
    fn watch(&mut self, span: Duration, minority: usize) -> Harm {
        let (mut harm, side) = (Harm::default(), &self.nodes[minority..]);
        let until = self.simulation.elapsed() + span;
        while self.simulation.elapsed() < until {
            self.simulation.run_for(LOOK_INTERVAL);
            let simulation = &self.simulation;
            let sees_side = |node: &NodeIndex| {
                let view = simulation.view(*node);
                side.iter().all(|other| view.contains(&simulation.name(*other)))
            };
            harm.has_view_shrunk |= !side.iter().all(sees_side);
            harm.has_role_doubled |= ROLES.iter().any(|role| simulation.running(role).len() > 1);
            harm.has_role_stopped |= minority < 3 && ROLES.iter().any(|role| simulation.running(role).is_empty());
        }
        Harm { start_without_majority: self.simulation.start_without_majority().map(str::to_owned), ..harm }
    }

    fn heal_after_eviction(&mut self, borders: &[usize]) -> Harm {
        let cuts = self.split(borders);
        self.simulation.run_for(EVICT_AFTER * 3 / 2);
        assert!(self.nodes.iter().all(|node| members(&self.simulation, *node) < 6), "all sides have evicted");
        drop(cuts);
        let harm = self.watch(45 * SECOND, borders[borders.len() - 1]);
        self.simulation.run_until(EVICT_AFTER, Simulation::all_converged).unwrap();
        assert_eq!(ROLES.map(|role| self.simulation.running(role).len()), [1; 4]);
        harm
    }
}

#[test]
fn the_majority_keeps_its_view_and_its_roles() {
    for borders in [&[1][..], &[2], &[3], &[2, 4]] {
        for link in [Link::Lan, Link::Wan] {
            for seed in (Seeds { quick: 3, long: 12 }).range() {
                let harm = Scene::new(seed, link).heal_after_eviction(borders);
                assert_eq!(harm, Harm::default(), "{borders:?}, {link:?}, seed {seed}");
            }
        }
    }
}

pub(crate) fn heal_on_slow_links(seed: u64) -> Result<(), String> {
    let harm = Scene::new(seed, Link::Wan).heal_after_eviction(&[2]);
    match harm.start_without_majority {
        Some(start) if harm.has_role_doubled => Err(format!("a role runs twice: {start}")),
        _ => Ok(()),
    }
}

/// The removal of the minority's rows of absent nodes must not overtake the readmissions.
#[test]
fn a_second_partition_during_the_heal_leaves_one_majority() {
    for seed in 0..20 {
        let mut scene = Scene::new(seed, Link::Wan);
        let cuts = scene.split(&[2]);
        scene.simulation.run_for(EVICT_AFTER * 3 / 2);
        drop(cuts);
        let minority = scene.nodes[0];
        scene.simulation.run_until(EVICT_AFTER, |simulation| members(simulation, minority) > 2).unwrap();
        scene.simulation.run_for(Duration::from_millis(100 * seed));
        let _cuts = scene.split(&[2]);
        scene.simulation.run_for(3 * EVICT_AFTER);
        let instances = ROLES.map(|role| scene.simulation.running(role).len());
        assert_eq!(instances, [1; 4], "seed {seed}");
    }
}

/// Panics if a deposit during the heal is lost, or is reported as a conflict.
fn deposit_during_a_heal(seed: u64) {
    const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
    TestCluster::run(seed, |cluster| async move {
        let _latency = cluster.network().add(NetworkRule::delay(Delay::Fixed(Duration::from_millis(75))));
        let mut site = Site::new(cluster);
        site.spec = EntitySpec::new("ledger").shards(1).partition(PartitionPolicy::Majority);
        site.timing.evict_after = Some(EVICT_AFTER);
        for name in NAMES {
            let builder = site.caller(name).preset(Preset::Wan).saved_entity::<Ledger>(site.spec.clone());
            builder.start().await.unwrap().wait_ready(LONG).await.unwrap();
        }
        site.cluster.settle().await.unwrap();
        let cut = site.cluster.partition(&[&NAMES[..2]]);
        site.cluster.advance(EVICT_AFTER * 3 / 2).await;
        cut.heal();
        for name in NAMES[2..].iter().cycle().take(600) {
            site.begin_deposit(name);
            site.cluster.advance(SECOND / 20).await;
        }
        site.audit("c").await;
    });
}

#[test]
fn saved_entities_without_disks_keep_all_deposits() {
    run_all(Seeds { quick: 4, long: 12 }, deposit_during_a_heal);
}

#[test]
#[should_panic(expected = "is lost")]
fn adopted_evictions_lose_deposits() {
    let _broken = break_rules(&[Rule::ForeignEvictionsAdopted]);
    for seed in 0..12 {
        deposit_during_a_heal(seed);
    }
}

/// All nodes evict in the same millisecond. An eviction must not overtake the row that keeps its node counted.
#[test]
fn no_half_gains_a_majority_by_its_evictions() {
    run_all(Seeds { quick: 10, long: 30 }, |seed| {
        let mut scene = Scene::new(seed, Link::Lan);
        let _cuts = scene.split(&[3]);
        let _loss = (seed % 2 == 1).then(|| scene.simulation.network().add(NetworkRule::loss(0.05)));
        scene.simulation.run_for(2 * EVICT_AFTER);
        assert_eq!(scene.simulation.start_without_majority(), None);
    });
}

#[test]
fn nodes_that_leave_after_a_heal_with_a_crash_do_not_count() {
    for seed in 0..6 {
        let mut scene = Scene::new(seed, Link::Lan);
        let cuts = scene.split(&[3]);
        let Scene { simulation, nodes, .. } = &mut scene;
        simulation.run_for(EVICT_AFTER * 3 / 2);
        drop(cuts);
        simulation.run_until(EVICT_AFTER, |simulation| simulation.view(nodes[0]).len() == 6).unwrap();
        simulation.kill(nodes[5]);
        for node in &nodes[..3] {
            simulation.run_for(10 * SECOND);
            simulation.leave(*node, 5 * SECOND);
        }
        simulation.run_for(10 * SECOND);
        assert_eq!(ROLES.map(|role| simulation.running(role).len()), [1; 4], "seed {seed}");
    }
}

/// In a cluster of this size, it takes seconds until each member knows that all others know of the return.
#[test]
fn nodes_that_leave_soon_after_their_return_do_not_count() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(seed);
        let mut timing = Timing::lan();
        timing.evict_after = EVICT_AFTER;
        let spec = RoleSpec::new("gate").partition(PartitionPolicy::Majority);
        let options = |number| NodeOptions::named(&format!("n{number}")).roles([spec.clone()]).timing(timing.clone());
        let nodes: Vec<_> = (0..12).map(|number| simulation.add(options(number))).collect();
        simulation.run_for(30 * SECOND);
        let cut = simulation.network().cut(&nodes[..5], &nodes[5..]);
        for node in &nodes[5..] {
            simulation.kill(*node);
        }
        simulation.run_for(EVICT_AFTER * 3 / 2);
        drop(cut);
        for node in &nodes[5..] {
            simulation.restart(*node);
        }
        let see_all = |simulation: &Simulation| nodes.iter().all(|node| simulation.view(*node).len() == 12);
        simulation.run_until(EVICT_AFTER, see_all).unwrap();
        simulation.run_for(2 * SECOND);
        for node in &nodes[5..] {
            simulation.leave(*node, 5 * SECOND);
        }
        simulation.run_for(20 * SECOND);
        assert_eq!(simulation.running("gate").len(), 1, "seed {seed}");
    }
}

#[test]
fn nodes_that_are_cut_off_while_they_leave_still_count() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(seed);
        let mut timing = Timing::lan();
        timing.evict_after = EVICT_AFTER;
        let specs = [RoleSpec::new("gate").partition(PartitionPolicy::Majority), RoleSpec::new("slow").on_every_node()];
        let habits = Habits { start: Duration::ZERO, stop: 3 * SECOND, fails_percent: 0 };
        let options = |number| NodeOptions::named(&format!("n{number}")).roles(specs.clone()).timing(timing.clone());
        let nodes: Vec<_> = (0..5).map(|number| simulation.add(options(number).habits(habits))).collect();
        simulation.run_for(30 * SECOND);
        for node in &nodes[3..] {
            simulation.leave(*node, 10 * SECOND);
        }
        simulation.run_for(SECOND);
        let _cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
        simulation.run_for(20 * SECOND);
        for node in &nodes[3..] {
            simulation.restart(*node);
        }
        simulation.run_for(2 * EVICT_AFTER);
        assert_eq!(simulation.running("gate").len(), 1, "seed {seed}");
    }
}
