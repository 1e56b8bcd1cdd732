//! Roles during splits, joins, losses and failures.

use unisono::internal::engine::Event;
use unisono::internal::id::ReplicaId;
use unisono::internal::roles::{Handover, RoleSpec};
use unisono::internal::store::TableName;
use unisono::internal::testkit::Habits;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use super::{MILLISECOND, SECOND, cluster, live_row_count, lot};

use crate::seeds::Seeds;

/// A split of four nodes into two halves heals, and exactly one instance runs. Elsewhere, a process was then gone, or
/// ran twice (horde 186).
#[test]
fn after_a_split_of_four_heals_exactly_one_instance_runs() {
    for seed in 0..100 {
        let (mut simulation, nodes) = cluster(seed, 4, |options| options.role(RoleSpec::new("one")));
        simulation.run_until(5 * SECOND, |simulation| simulation.running("one").len() == 1).unwrap();
        let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
        let halves = |simulation: &Simulation| {
            let running = simulation.running("one");
            let both = running.iter().any(|node| nodes[..2].contains(node))
                && running.iter().any(|node| nodes[2..].contains(node));
            both && simulation.converged(&nodes[..2]) && simulation.converged(&nodes[2..])
        };
        simulation.run_until(20 * SECOND, halves).unwrap();
        cut.heal();
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        simulation.run_for(SECOND);
        for step in 0..50 {
            assert_eq!(simulation.running("one").len(), 1, "seed {seed}, step {step}");
            simulation.run_for(100 * MILLISECOND);
        }
        let hosts = |node: NodeIndex| simulation.status(node).unwrap().roles[0].hosts.clone();
        assert!(hosts(nodes[0]).len() == 1 && nodes.iter().all(|node| hosts(*node) == hosts(nodes[0])), "seed {seed}");
    }
}

/// A node that joins with an empty state removes nothing. Elsewhere, the second node joined with an empty registry, and
/// all registries became empty (horde 116).
#[test]
fn a_node_that_joins_with_an_empty_state_removes_nothing() {
    for seed in 0..50 {
        let mut simulation = Simulation::new(seed);
        let options = |name: &str| NodeOptions::named(name).role(RoleSpec::new("one"));
        let first = simulation.add(options("n0"));
        simulation.run_until(5 * SECOND, |simulation| simulation.running("one") == [first]).unwrap();
        for key in 0..100_u32 {
            simulation.put(first, &lot(), &key.to_be_bytes(), b"value").unwrap();
        }
        let mut others = Vec::new();
        for number in 1..4 {
            others.push(simulation.add(options(&format!("n{number}"))));
            let _ = simulation.run_until(2 * SECOND, |simulation| {
                assert_eq!(live_row_count(simulation, first), 100, "seed {seed}");
                assert_eq!(simulation.running("one").len(), 1, "seed {seed}");
                false
            });
        }
        assert!(
            simulation.all_converged() && others.iter().all(|node| live_row_count(&simulation, *node) == 100),
            "seed {seed}"
        );
    }
}

fn starts(simulation: &Simulation, node: NodeIndex) -> (usize, usize) {
    let events = simulation.events(node);
    let count = |wanted: fn(&Event) -> bool| events.iter().filter(|event| wanted(event)).count();
    (
        count(|event| matches!(event, Event::RoleStarted { .. })),
        count(|event| matches!(event, Event::RoleStopped { .. })),
    )
}

/// When a node dies, only its roles move. When a node joins, no role moves during the rebalance delay, then only its
/// share. Elsewhere, each join and each failure moved everything (horde 197).
#[test]
fn a_failure_moves_only_its_roles_and_a_join_only_its_share() {
    const ROLES: usize = 60;
    for seed in (Seeds { quick: 2, long: 10 }).range() {
        let roles = || (0..ROLES).map(|number| RoleSpec::new(format!("r{number}")));
        let with_roles = |options: NodeOptions| roles().fold(options, NodeOptions::role);
        let (mut simulation, nodes) = cluster(seed, 10, with_roles);
        let all_run = |simulation: &Simulation| roles().all(|role| simulation.running(&role.name).len() == 1);
        simulation.run_until(30 * SECOND, |simulation| all_run(simulation) && simulation.all_converged()).unwrap();
        simulation.run_for(40 * SECOND);
        let total = |simulation: &Simulation, of: &[NodeIndex]| {
            of.iter().map(|node| starts(simulation, *node)).fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
        };
        let orphans = roles().filter(|role| simulation.running(&role.name) == nodes[..1]).count();
        let before = total(&simulation, &nodes[1..]);
        simulation.kill(nodes[0]);
        simulation.run_for(SECOND);
        simulation.run_until(30 * SECOND, |simulation| all_run(simulation) && simulation.all_converged()).unwrap();
        simulation.run_for(5 * SECOND);
        let after = total(&simulation, &nodes[1..]);
        assert_eq!((after.0 - before.0, after.1 - before.1), (orphans, 0), "seed {seed}: a death");

        let joiner = simulation.add(with_roles(NodeOptions::named("newcomer")));
        simulation.run_for(SECOND);
        simulation.run_until(30 * SECOND, |simulation| all_run(simulation) && simulation.all_converged()).unwrap();
        simulation.run_for(5 * SECOND);
        let moved = |simulation: &Simulation| {
            let joined = total(simulation, &nodes[1..]);
            (joined.0 - after.0, joined.1 - after.1, starts(simulation, joiner).0)
        };
        assert_eq!(moved(&simulation), (0, 0, 0), "seed {seed}: a join");
        simulation.run_for(10 * SECOND);
        // 60 roles: on nine nodes, six have seven. On ten nodes, each has six.
        assert_eq!(moved(&simulation), (0, 6, 6), "seed {seed}: calm");
    }
}

/// The claims of dead nodes are removed. Elsewhere, such entries stayed in the registry (kameo 131 and 213).
#[test]
fn the_claims_of_a_dead_node_are_removed() {
    for seed in 0..20 {
        let (mut simulation, nodes) = cluster(seed, 3, |options| options.role(RoleSpec::new("one")));
        simulation.run_until(5 * SECOND, |simulation| simulation.running("one").len() == 1).unwrap();
        simulation.run_for(SECOND);
        let [host] = simulation.running("one")[..] else { panic!("seed {seed}") };
        let dead = simulation.store(host).replica();
        let others: Vec<_> = nodes.iter().copied().filter(|node| *node != host).collect();
        simulation.kill(host);
        simulation.run_until(10 * SECOND, |simulation| simulation.converged(&others)).unwrap();
        simulation.run_until(5 * SECOND, |simulation| simulation.running("one").len() == 1).unwrap();
        let told = |simulation: &Simulation, node: NodeIndex, dead: ReplicaId| {
            simulation.status(node).unwrap().roles[0].hosts.iter().any(|told| told.replica == dead)
        };
        assert!(others.iter().all(|node| !told(&simulation, *node, dead)), "seed {seed}");
        // The successor takes its place, and nothing of the dead process is left.
        simulation.restart(host);
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        for node in nodes {
            for table in ["@claims", "@members", "@agree"] {
                let rows = simulation.store(node).owner_rows(&TableName::new(table).unwrap());
                assert!(rows.iter().all(|(owner, ..)| *owner != dead), "seed {seed}: {table}");
            }
        }
    }
}

/// One of three nodes with twenty roles dies or leaves. Its roles soon run on the others, and no other role moves.
/// Elsewhere, in half of the runs some names stayed lost (horde).
#[test]
fn twenty_roles_of_three_nodes_survive_a_death_and_a_leave() {
    let roles: Vec<RoleSpec> = (0..20).map(|number| RoleSpec::new(format!("gate-{number}"))).collect();
    let where_all = |simulation: &Simulation| -> Vec<Vec<NodeIndex>> {
        roles.iter().map(|role| simulation.running(&role.name)).collect()
    };
    for (seed, leaves) in (Seeds { quick: 10, long: 40 }).range().flat_map(|seed| [(seed, false), (seed, true)]) {
        let habits = Habits { start: 50 * MILLISECOND, stop: 50 * MILLISECOND, fails_percent: 0 };
        let with_roles = |options: NodeOptions| roles.iter().cloned().fold(options.habits(habits), NodeOptions::role);
        let (mut simulation, nodes) = cluster(seed, 3, with_roles);
        let well = |simulation: &Simulation| {
            simulation.all_converged() && where_all(simulation).iter().all(|hosts| hosts.len() == 1)
        };
        simulation.run_until(30 * SECOND, well).unwrap();
        simulation.run_for(30 * SECOND);
        let before = where_all(&simulation);
        if leaves {
            simulation.leave(nodes[0], 10 * SECOND);
        } else {
            simulation.kill(nodes[0]);
        }
        let gone = |simulation: &Simulation| simulation.alive() == nodes[1..] && well(simulation);
        let took = simulation.run_until(10 * SECOND, gone).unwrap();
        assert!(took < 2 * SECOND, "seed {seed}, leaves: {leaves}: {took:?}");
        simulation.run_for(2 * SECOND);
        for (before, after) in before.iter().zip(where_all(&simulation)) {
            let stays = *before == after || before[..] == nodes[..1];
            assert!(stays && after.len() == 1, "seed {seed}, leaves: {leaves}: from {before:?} to {after:?}");
        }
    }
}

/// Roles that may overlap run at every instant while their node leaves, on two nodes at most. Elsewhere, a node that
/// left stopped its processes for a while (kameo 131, horde 116).
#[test]
fn a_leave_causes_no_gap_where_roles_may_overlap() {
    let roles: Vec<RoleSpec> =
        (0..9).map(|number| RoleSpec::new(format!("gate-{number}")).handover(Handover::MakeBeforeBreak)).collect();
    for seed in 0..40 {
        let habits = Habits { start: 100 * MILLISECOND, stop: 100 * MILLISECOND, fails_percent: 0 };
        let with_roles = |options: NodeOptions| roles.iter().cloned().fold(options.habits(habits), NodeOptions::role);
        let (mut simulation, nodes) = cluster(seed, 3, with_roles);
        let well = |simulation: &Simulation| {
            simulation.all_converged() && roles.iter().all(|role| simulation.serving(&role.name).len() == 1)
        };
        simulation.run_until(30 * SECOND, well).unwrap();
        simulation.run_for(2 * SECOND);
        simulation.leave(nodes[0], 10 * SECOND);
        let is_served = |simulation: &Simulation, role: &RoleSpec| {
            !simulation.serving(&role.name).is_empty() && simulation.running(&role.name).len() <= 2
        };
        let gone = |simulation: &Simulation| {
            let unserved = roles.iter().find(|role| !is_served(simulation, role));
            assert!(unserved.is_none(), "seed {seed}: {unserved:?} at {:?}", simulation.elapsed());
            simulation.alive() == nodes[1..]
        };
        simulation.run_until(9 * SECOND, gone).unwrap();
        simulation.run_until(SECOND, well).unwrap();
    }
}
