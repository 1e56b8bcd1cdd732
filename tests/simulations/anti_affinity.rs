//! Roles that are kept apart make room for each other, whenever that costs no role an instance.
//!
//! `UNISONO_SEEDS=2000 UNISONO_FIRST_SEED=5000 cargo test-long --test simulations anti_affinity::drawn` runs more
//! histories than usual.

use std::time::Duration;

use unisono::internal::testkit::{Habits, Rng};
use unisono::role::{Balance, Handover, Restarts};
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};
use unisono::{Event, RoleSpec};

use crate::seeds::{Seeds, run_all};
use crate::workloads::SECOND;

const MOVING_MODES: [Balance; 3] = [Balance::Even, Balance::Sticky, Balance::Rendezvous];

/// Long enough to find a node Down, and for a few handovers after each other.
const SETTLES_WITHIN: Duration = Duration::from_secs(20);

fn cluster(seed: u64, nodes: usize, options: impl Fn(NodeOptions) -> NodeOptions) -> Simulation {
    let mut simulation = Simulation::new(seed);
    let habits = Habits { start: SECOND / 4, stop: SECOND / 2, fails_percent: 0 };
    for number in 0..nodes {
        simulation.add(options(NodeOptions::named(&format!("n{number}")).habits(habits)));
    }
    simulation.run_for(2 * SETTLES_WITHIN);
    simulation
}

fn counts(simulation: &Simulation, specs: &[RoleSpec]) -> Vec<usize> {
    specs.iter().map(|spec| simulation.running(&spec.name).len()).collect()
}

fn starts_of(simulation: &Simulation, prefix: &str) -> usize {
    let is_start = |event: &&Event| matches!(event, Event::RoleStarted { role, .. } if role.starts_with(prefix));
    simulation.nodes().into_iter().map(|node| simulation.events(node).iter().filter(is_start).count()).sum()
}

fn indexer_and_singletons() -> Vec<RoleSpec> {
    let small = (1..=4).map(|number| RoleSpec::new(format!("small-{number}")));
    let indexer = small.clone().fold(RoleSpec::new("indexer"), |spec, other| spec.apart_from(other.name));
    [indexer].into_iter().chain(small).collect()
}

fn leader_and_workers(workers: &str) -> [RoleSpec; 2] {
    [RoleSpec::new("leader"), RoleSpec::new(workers).on_every_node().apart_from("leader")]
}

#[test]
fn two_singletons_move_for_an_indexer() {
    for (seed, balance) in (0..6).zip(MOVING_MODES.into_iter().cycle()) {
        let specs = indexer_and_singletons();
        let mut simulation = cluster(seed, 3, |node| node.roles(specs.clone()).balance(balance));
        assert_eq!(counts(&simulation, &specs), [1; 5], "seed {seed}");
        let (host, before) = (simulation.running("indexer")[0], starts_of(&simulation, "small"));
        if seed < 3 {
            simulation.kill(host);
        } else {
            simulation.leave(host, 10 * SECOND);
        }
        simulation.run_for(10 * SETTLES_WITHIN);
        assert_eq!(counts(&simulation, &specs), [1; 5], "seed {seed}");
        assert!(starts_of(&simulation, "small") - before <= 2, "seed {seed}");
    }
}

#[test]
fn one_worker_yields_its_node_to_the_leader() {
    // The names decide which role is placed first.
    for (seed, workers) in (0..6).zip(["workers", "crew"].into_iter().cycle()) {
        let (specs, balance) = (leader_and_workers(workers), MOVING_MODES[usize::try_from(seed).unwrap() % 3]);
        let mut simulation = cluster(seed, 4, |node| node.roles(specs.clone()).balance(balance));
        assert_eq!(counts(&simulation, &specs), [1, 3], "seed {seed}");
        let before = starts_of(&simulation, workers);
        for expected in [[1, 2], [1, 1], [0, 1]] {
            simulation.kill(simulation.running("leader")[0]);
            simulation.run_for(SETTLES_WITHIN);
            assert_eq!(counts(&simulation, &specs), expected, "seed {seed}");
        }
        assert_eq!(starts_of(&simulation, workers), before, "seed {seed}");
    }
}

#[test]
fn no_role_loses_an_instance_unless_it_runs_on_every_node_and_lists_the_other() {
    let fixed = [RoleSpec::new("leader"), RoleSpec::new("workers").count(3).apart_from("leader")];
    let listed = [RoleSpec::new("leader").apart_from("workers"), RoleSpec::new("workers").on_every_node()];
    for (specs, balance) in
        [(fixed, Balance::Even), (listed, Balance::Even), (leader_and_workers("workers"), Balance::Off)]
    {
        let mut simulation = cluster(0, 4, |node| node.roles(specs.clone()).balance(balance));
        simulation.kill(simulation.running("leader")[0]);
        simulation.run_for(SETTLES_WITHIN);
        assert_eq!(counts(&simulation, &specs), [0, 3], "{specs:?}");
    }
}

#[test]
fn a_role_that_fails_on_one_node_fails_over_once_balance_has_moved_a_blocker_there() {
    let blocker = |name: &str| RoleSpec::new(name).count(2).apart_from("db");
    let specs = [RoleSpec::new("db"), blocker("api"), blocker("cache")];
    for balance in [Balance::Even, Balance::Rendezvous] {
        let mut simulation = cluster(0, 3, |node| node.roles(specs.clone()).balance(balance));
        let broken = simulation.running("db")[0];
        for _ in 0..60 {
            simulation.fail_role(broken, "db");
            simulation.run_for(SECOND);
        }
        assert_eq!(counts(&simulation, &specs), [1, 2, 2], "{balance}");
        assert_ne!(simulation.running("db"), [broken], "{balance}");
    }
}

#[test]
fn a_yielded_node_is_not_given_back_and_forth() {
    for (seed, leader) in (0..).zip(["leader", "r0", "r1", "x", "y", "z"]) {
        let workers = RoleSpec::new("worker").on_every_node().apart_from(leader);
        let specs = [RoleSpec::new(leader), workers, RoleSpec::new("backup").only_on("ssd", "1").apart_from("worker")];
        let mut simulation = Simulation::new(seed);
        for (name, ssd) in [("n0", "1"), ("n1", "1"), ("n2", "0"), ("n3", "0"), ("n4", "0")] {
            simulation.add(NodeOptions::named(name).label("ssd", ssd).roles(specs.clone()));
            simulation.run_for(SETTLES_WITHIN);
        }
        let before = starts_of(&simulation, "worker");
        simulation.kill(simulation.running("backup")[0]);
        simulation.run_for(SETTLES_WITHIN);
        assert_eq!(counts(&simulation, &specs), [1, 3, 1], "{leader}");
        assert!(starts_of(&simulation, "worker") - before <= 1, "{leader}");
    }
}

#[test]
fn a_singleton_gets_its_node_back_before_a_yielded_node_is_reclaimed() {
    for seed in 0..4 {
        let specs = [
            RoleSpec::new("r0").apart_from("r1").apart_from("r2"),
            RoleSpec::new("r1").on_every_node().only_on("ssd", "1").apart_from("r2"),
            RoleSpec::new("r2").count(2),
        ];
        let mut simulation = Simulation::new(seed);
        for (name, ssd) in [("n0", "1"), ("n1", "1"), ("n2", "0")] {
            simulation.add(NodeOptions::named(name).label("ssd", ssd).roles(specs.clone()));
        }
        simulation.run_for(SETTLES_WITHIN);
        assert_eq!(counts(&simulation, &specs), [1, 1, 1], "seed {seed}");
        let host = simulation.running("r0")[0];
        simulation.kill(host);
        simulation.run_for(5 * SECOND);
        simulation.restart(host);
        simulation.run_for(SETTLES_WITHIN);
        assert_eq!(counts(&simulation, &specs), [1, 1, 1], "seed {seed}");
    }
}

/// How often healthy roles start in ten minutes, while `specs[0]` fails wherever it runs.
fn starts_beside_a_failing_role(seed: u64, mut specs: Vec<RoleSpec>, balance: Balance) -> usize {
    let mut restarts = Restarts::default();
    (restarts.max_failures, restarts.exclusion) = (1, 30 * SECOND);
    specs[0] = specs[0].clone().restarts(restarts);
    let mut simulation = cluster(seed, 4, |node| node.roles(specs.clone()).balance(balance));
    let healthy = |simulation: &Simulation| starts_of(simulation, "") - starts_of(simulation, &specs[0].name);
    let before = healthy(&simulation);
    for _ in 0..600 {
        for host in simulation.running(&specs[0].name) {
            simulation.fail_role(host, &specs[0].name);
        }
        simulation.run_for(SECOND);
    }
    healthy(&simulation) - before
}

/// They are due after 0, 30, 90, 210 and 450 s.
#[test]
fn a_role_that_fails_everywhere_clears_five_nodes_in_ten_minutes() {
    let small = |number| RoleSpec::new(format!("tiny-{number}")).apart_from("indexer");
    let crowded = [RoleSpec::new("indexer")].into_iter().chain((0..12).map(small)).collect();
    let [workers, crew] = ["workers", "crew"].map(|name| leader_and_workers(name).into());
    for (specs, on_a_node) in [(crowded, 4), (indexer_and_singletons(), 2), (workers, 1), (crew, 1)] {
        for (seed, balance) in (0..).zip(MOVING_MODES) {
            let starts = starts_beside_a_failing_role(seed, specs.clone(), balance);
            // By hash, instances also move to each node that the role has left.
            let moves = if balance == Balance::Rendezvous { 2 } else { 1 };
            assert!(starts <= 5 * on_a_node * moves, "{} {balance}: {starts} starts", specs[1].name);
        }
    }
}

/// Up to seven roles, of which 30 % of the pairs are apart.
fn draw_roles(rng: &mut Rng) -> Vec<RoleSpec> {
    let draw = |number: usize| {
        let count = *rng.pick(&[1, 1, 1, 1, 1, 2, 2, 3, 3, RoleSpec::EVERY_NODE]);
        let mut spec = RoleSpec::new(format!("r{number}")).count(count);
        if rng.percent(25) {
            spec = spec.only_on("zone", *rng.pick(&["a", "b"]));
        } else if rng.percent(20) && count != RoleSpec::EVERY_NODE {
            spec = spec.spread_over("zone");
        }
        if rng.percent(20) {
            spec = spec.handover(Handover::MakeBeforeBreak);
        }
        (0..number).filter(|_| rng.percent(30)).fold(spec, |spec, other| spec.apart_from(format!("r{other}")))
    };
    (0..7).map(draw).collect()
}

/// Runs while loads change. Checks that no count is exceeded, that no roles meet, and that a singleton with
/// `MakeBeforeBreak` has no gap unless it ran on the `changed` node.
fn run_and_watch(simulation: &mut Simulation, specs: &[RoleSpec], changed: NodeIndex, rng: &mut Rng) {
    let is_gapless = |spec: &&RoleSpec| {
        let hosts = simulation.serving(&spec.name);
        spec.handover == Handover::MakeBeforeBreak && spec.count == 1 && hosts.len() == 1 && !hosts.contains(&changed)
    };
    let gapless: Vec<_> = specs.iter().filter(is_gapless).collect();
    for _ in 0..SETTLES_WITHIN.as_secs() * 10 {
        if rng.percent(10) {
            simulation.sample(*rng.pick(&simulation.alive()), f64::from(*rng.pick(&[0, 1, 5])));
        }
        simulation.run_for(SECOND / 10);
        for spec in &gapless {
            assert!(!simulation.running(&spec.name).is_empty(), "a gap of {}, seed {}", spec.name, simulation.seed());
        }
        for spec in specs {
            let hosts = simulation.running(&spec.name);
            let meets = |other: &&String| simulation.running(other).iter().any(|node| hosts.contains(node));
            assert_eq!(spec.apart_from.iter().find(meets), None, "beside {}, seed {}", spec.name, simulation.seed());
            let may_overlap = spec.handover == Handover::MakeBeforeBreak;
            assert!(may_overlap || hosts.len() <= spec.count as usize, "{}, seed {}", spec.name, simulation.seed());
        }
    }
}

/// Nodes crash, leave and return. Returns what the exhaustive oracle says of the first settled state with a fault.
fn run_history(seed: u64) -> Option<String> {
    let mut rng = Rng::new(seed);
    let mut specs = draw_roles(&mut rng);
    specs.truncate(rng.between(2, 7));
    let balance = *rng.pick(&[Balance::Even, Balance::Sticky, Balance::Rendezvous, Balance::Off]);
    let habits = Habits { start: SECOND / 4, stop: *rng.pick(&[Duration::ZERO, SECOND]), fails_percent: 0 };
    let mut simulation = Simulation::new(seed);
    let nodes: Vec<NodeIndex> = (0..rng.between(3, 6))
        .map(|number| {
            let node = NodeOptions::named(&format!("n{number}")).label("zone", rng.pick::<&str>(&["a", "b"]));
            simulation.add(node.roles(specs.clone()).balance(balance).habits(habits))
        })
        .collect();
    simulation.run_for(SETTLES_WITHIN);
    for _ in 0..4 {
        let (node, alive) = (*rng.pick(&nodes), simulation.alive());
        match (alive.contains(&node), rng.percent(50)) {
            (false, _) => simulation.restart(node),
            _ if alive.len() <= 2 => {}
            (true, true) => simulation.kill(node),
            (true, false) => simulation.leave(node, 10 * SECOND),
        }
        run_and_watch(&mut simulation, &specs, node, &mut rng);
        let is_running = |simulation: &Simulation| {
            let is_steady = |spec: &RoleSpec| simulation.serving(&spec.name) == simulation.running(&spec.name);
            simulation.all_converged() && specs.iter().all(is_steady)
        };
        let is_settled = |simulation: &Simulation| is_running(simulation) && simulation.needlessly_missing().is_none();
        if simulation.run_until(SETTLES_WITHIN, is_settled).is_err() {
            return Some(format!("seed {seed}, {balance}: {:?}", simulation.needlessly_missing()));
        }
    }
    simulation.run_for(10 * SETTLES_WITHIN);
    let starts = simulation.task_counts();
    simulation.run_for(5 * SETTLES_WITHIN);
    (simulation.task_counts() != starts).then(|| format!("seed {seed}, {balance}: roles keep moving"))
}

#[test]
fn drawn_histories_leave_no_instance_missing_that_could_run() {
    run_all(Seeds { quick: 15, long: 2_000 }, check_history);
}

/// Two searches of one plan move an instance away from its node, and another one back there.
#[test]
fn no_instance_is_handed_over_to_its_own_node() {
    check_history(4_000_849);
}

pub(crate) fn check_history(seed: u64) {
    assert_eq!(run_history(seed), None);
}
