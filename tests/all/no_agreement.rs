//! The members do not agree for a long time, because one is silent and not yet Down. Missing roles start after a while,
//! and no role stops.

use unisono::internal::engine::{Event, Timing};
use unisono::internal::roles::RoleSpec;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use crate::workloads::{SECOND, sample};

/// How often a node stopped a role.
fn stops_on_node(simulation: &Simulation, node: NodeIndex) -> usize {
    simulation.events(node).iter().filter(|event| matches!(event, Event::RoleStopped { .. })).count()
}

/// How often all running nodes together stopped a role.
fn total_stops(simulation: &Simulation) -> usize {
    simulation.alive().into_iter().map(|node| stops_on_node(simulation, node)).sum()
}

#[cfg(feature = "slow-tests")]
#[test]
fn without_agreement_missing_roles_start_and_none_stops() {
    for seed in sample(0..10) {
        let mut simulation = Simulation::new(seed);
        let mut timing = Timing::lan();
        timing.membership.suspicion = 60 * SECOND;
        let options = |name: &str| NodeOptions::named(name).timing(timing.clone());
        let roles = |name: &str| options(name).role(RoleSpec::new("one")).role(RoleSpec::new("two").count(2));
        for name in ["n0", "n1", "n2", "n3"] {
            simulation.add(roles(name));
        }
        // This node hosts no roles, so the others do not wait for it to start one.
        let silent = simulation.add(options("n5"));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let host = simulation.running("one")[0];
        let before = total_stops(&simulation) - stops_on_node(&simulation, host);
        simulation.unplug(silent);
        // This failure is detected at once, because the host refuses connections.
        simulation.kill(host);
        simulation.run_for(SECOND);
        // This node asks for fewer instances than run.
        let late = simulation.add(roles("n4").role(RoleSpec::new("two").count(1)));
        let two = simulation.running("two");
        simulation.run_for(7 * SECOND);
        assert!(!simulation.status(late).unwrap().agreed, "seed {seed}");
        assert_eq!(simulation.running("one"), [], "seed {seed}: no node is impatient yet");
        simulation.run_for(5 * SECOND);
        assert_eq!(simulation.running("one").len(), 1, "seed {seed}: it is missing, and no node agrees for long");
        assert!(two.iter().all(|node| simulation.running("two").contains(node)), "seed {seed}");
        assert_eq!(total_stops(&simulation), before, "seed {seed}: stopped without agreement");
        simulation.restart(silent);
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        simulation.run_for(2 * SECOND);
        assert_eq!((simulation.running("one").len(), simulation.running("two").len()), (1, 1), "seed {seed}");
    }
}
