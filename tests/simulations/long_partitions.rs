//! A partition heals after both sides have evicted each other, while the minority still counts the majority's nodes.

use std::time::Duration;

use unisono::RoleSpec;
use unisono::config::Preset;
use unisono::entity::EntitySpec;
use unisono::internal::engine::{Features, Timing};
use unisono::role::{Balance, PartitionPolicy};
use unisono::testkit::{Delay, Habits, NetworkRule, NodeIndex, NodeOptions, RuleGuard, Simulation, TestCluster};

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
    fn new(seed: u64, link: Link, features: impl Fn(usize) -> Features) -> Self {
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
            nodes.push(simulation.add(options.timing(timing.clone()).features(features(number))));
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
                let harm = Scene::new(seed, link, |_| Features::OURS).heal_after_eviction(borders);
                assert_eq!(harm, Harm::default(), "{borders:?}, {link:?}, seed {seed}");
            }
        }
    }
}

#[test]
fn release_0_1_5_starts_roles_without_a_majority() {
    let harm = |seed| Scene::new(seed, Link::Wan, |_| Features::RELEASE_0_1_5).heal_after_eviction(&[2]);
    assert!((0..12).map(harm).any(|harm| harm.start_without_majority.is_some() && harm.has_role_doubled));
}

#[test]
fn a_minority_of_release_0_1_5_does_no_more_harm_than_in_that_release() {
    let runs_with_doubles = |of_majority: Features| {
        let features = |number: usize| if number < 2 { Features::RELEASE_0_1_5 } else { of_majority };
        let runs = (0..6).flat_map(|seed| [(seed, Link::Lan), (seed, Link::Wan)]);
        runs.filter(|(seed, link)| Scene::new(*seed, *link, features).heal_after_eviction(&[2]).has_role_doubled)
            .count()
    };
    let [mixed, released] = [Features::OURS, Features::RELEASE_0_1_5].map(runs_with_doubles);
    println!("roles doubled in {mixed} of 12 mixed runs, and in {released} of release 0.1.5");
    assert!(mixed <= released);
}

/// The removal of the minority's rows of absent nodes must not overtake the readmissions.
#[test]
fn a_second_partition_during_the_heal_leaves_one_majority() {
    for of_minority in [Features::OURS, Features::RELEASE_0_1_5] {
        for seed in 0..20 {
            let mut scene = Scene::new(seed, Link::Wan, |number| if number < 2 { of_minority } else { Features::OURS });
            let cuts = scene.split(&[2]);
            scene.simulation.run_for(EVICT_AFTER * 3 / 2);
            drop(cuts);
            let minority = scene.nodes[0];
            scene.simulation.run_until(EVICT_AFTER, |simulation| members(simulation, minority) > 2).unwrap();
            scene.simulation.run_for(Duration::from_millis(100 * seed));
            let _cuts = scene.split(&[2]);
            scene.simulation.run_for(3 * EVICT_AFTER);
            let instances = ROLES.map(|role| scene.simulation.running(role).len());
            assert_eq!(instances, [1; 4], "{of_minority:?}, seed {seed}");
        }
    }
}

/// Panics if a deposit during the heal is lost, or is reported as a conflict.
fn deposit_during_a_heal(seed: u64, features: Features) {
    const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
    TestCluster::run(seed, |cluster| async move {
        let _latency = cluster.network().add(NetworkRule::delay(Delay::Fixed(Duration::from_millis(75))));
        let mut site = Site::new(cluster);
        site.spec = EntitySpec::new("ledger").shards(1).partition(PartitionPolicy::Majority);
        site.timing.evict_after = Some(EVICT_AFTER);
        for name in NAMES {
            site.cluster.set_engine_options(name, NodeOptions::named(name).features(features));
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
    run_all(Seeds { quick: 4, long: 12 }, |seed| deposit_during_a_heal(seed, Features::OURS));
}

#[test]
#[should_panic(expected = "is lost")]
fn release_0_1_5_loses_deposits() {
    for seed in 0..12 {
        deposit_during_a_heal(seed, Features::RELEASE_0_1_5);
    }
}

/// All nodes evict in the same millisecond. An eviction must not overtake the row that keeps its node counted.
#[test]
fn no_half_gains_a_majority_by_its_evictions() {
    run_all(Seeds::always(30), |seed| {
        let mut scene = Scene::new(seed, Link::Lan, |_| Features::OURS);
        let _cuts = scene.split(&[3]);
        let _loss = (seed % 2 == 1).then(|| scene.simulation.network().add(NetworkRule::loss(0.05)));
        scene.simulation.run_for(2 * EVICT_AFTER);
        assert_eq!(scene.simulation.start_without_majority(), None);
    });
}

#[test]
fn nodes_that_leave_after_a_heal_with_a_crash_do_not_count() {
    for seed in 0..6 {
        let mut scene = Scene::new(seed, Link::Lan, |_| Features::OURS);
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
