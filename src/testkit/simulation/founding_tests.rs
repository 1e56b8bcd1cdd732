//! Unconfirmed nodes on virtual time.

use super::*;
use crate::engine::{Event, FoundingConfig, Phase};
use crate::roles::{PartitionPolicy, RoleSpec};
use crate::testkit::NetworkRule;
use crate::testkit::lookup::{SeedLookupTargets, SimulatedSeedLookup};

const SECOND: Duration = Duration::from_secs(1);

/// A node with a role that needs a majority and one that does not. Its lookup fails for this long.
fn node_with_lookup(name: &str, names: SeedLookupTargets, fails_for: Duration) -> NodeOptions {
    let lookup = Some(SimulatedSeedLookup { targets: names, delay: Duration::ZERO, fails_for });
    let till = RoleSpec::new("till").partition(PartitionPolicy::Majority);
    NodeOptions { lookup, ..NodeOptions::named(name).role(till).role(RoleSpec::new("gate")) }
}

fn with_founding(mut options: NodeOptions, founding: FoundingConfig) -> NodeOptions {
    options.engine.founding = founding;
    options
}

fn node_with_failing_lookup(name: &str) -> NodeOptions {
    node_with_lookup(name, SeedLookupTargets::Running, Duration::MAX)
}

fn is_confirmed(simulation: &Simulation, node: NodeIndex) -> bool {
    simulation.status(node).is_some_and(|status| status.phase != Phase::Joining && !status.unconfirmed)
}

fn instance_counts(simulation: &Simulation) -> [usize; 2] {
    ["till", "gate"].map(|role| simulation.running(role).len())
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_lone_unconfirmed_node_confirms_itself_only_by_its_setting() {
    for confirm_alone in [false, true] {
        let mut simulation = Simulation::new(1);
        let founding = FoundingConfig { confirm_alone, ..FoundingConfig::default() };
        let larry = simulation.add(with_founding(node_with_failing_lookup("larry"), founding));
        let ready = simulation.run_until(6 * SECOND, |all| all.events(larry).contains(&Event::Ready)).unwrap();
        assert_eq!(ready.as_secs(), 5);
        simulation.run_for(59 * SECOND);
        assert_eq!((is_confirmed(&simulation, larry), instance_counts(&simulation)), (false, [0, 1]));
        simulation.run_for(if confirm_alone { 2 } else { 600 } * SECOND);
        let tills = usize::from(confirm_alone);
        assert_eq!((is_confirmed(&simulation, larry), instance_counts(&simulation)), (confirm_alone, [tills, 1]));
        let warnings = simulation.events(larry).iter().filter(|event| matches!(event, Event::Unconfirmed { .. }));
        assert_eq!(warnings.count(), 1);
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_group_of_unconfirmed_nodes_confirms_itself_a_minute_after_it_has_formed() {
    let mut simulation = Simulation::new(1);
    let larry = simulation.add(node_with_failing_lookup("larry"));
    simulation.run_for(100 * SECOND);
    // They meet by broadcast.
    let gary = simulation.add(node_with_failing_lookup("gary"));
    simulation.run_for(59 * SECOND);
    assert_eq!([larry, gary].map(|node| is_confirmed(&simulation, node)), [false; 2]);
    assert_eq!((simulation.view(larry).len(), instance_counts(&simulation)), (2, [0, 1]));
    simulation.run_for(3 * SECOND);
    assert_eq!([larry, gary].map(|node| is_confirmed(&simulation, node)), [true; 2]);
    assert_eq!(instance_counts(&simulation), [1, 1]);
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_unconfirmed_node_that_meets_a_cluster_has_its_rows_before_it_is_confirmed() {
    let table = TableName::new("cars").unwrap();
    for seed in 0..10 {
        let mut simulation = Simulation::new(seed);
        let _no_broadcast = simulation.network().add(NetworkRule::no_broadcast());
        let larry =
            simulation.add(node_with_lookup("larry", SeedLookupTargets::Nothing, Duration::ZERO).packing(200, 1));
        simulation.run_until(5 * SECOND, |all| is_confirmed(all, larry)).unwrap();
        (0..200_u8).for_each(|car| simulation.put(larry, &table, &[car], &[]).unwrap());
        let gary = simulation.add(node_with_lookup("gary", SeedLookupTargets::Peer(0), 20 * SECOND));
        simulation.run_until(30 * SECOND, |all| is_confirmed(all, gary) || all.running("till").len() > 1).unwrap();
        assert_eq!(simulation.store(gary).table(&table).len(), 200);
        simulation.run_until(5 * SECOND, |all| all.all_converged() && instance_counts(all) == [1, 1]).unwrap();
    }
}

#[test]
fn a_silent_address_is_asked_three_times_before_new_nodes_found_a_cluster() {
    let mut simulation = Simulation::new(1);
    let off = simulation.add(NodeOptions::named("off"));
    simulation.unplug(off);
    let nodes = ["larry", "gary"]
        .map(|name| simulation.add(node_with_lookup(name, SeedLookupTargets::Peer(0), Duration::ZERO)));
    let took = simulation.run_until(SECOND, |all| nodes.iter().any(|node| is_confirmed(all, *node))).unwrap();
    assert!(took >= 3 * simulation.hosts[0].options.engine.timing.alone_after.0, "{took:?}");
}

/// The node that only joins has the lower id in about half of the seeds.
#[test]
fn lost_packets_do_not_prolong_the_wait_for_a_node_that_only_joins() {
    for seed in 0..12 {
        let mut simulation = Simulation::new(seed);
        let _loss = simulation.network().add(NetworkRule::loss(0.1));
        let founding = FoundingConfig { join_only: true, ..FoundingConfig::default() };
        simulation.add(with_founding(NodeOptions::named("gary"), founding));
        let larry = simulation.add(NodeOptions::named("larry"));
        simulation.run_until(8 * SECOND, |all| is_confirmed(all, larry)).unwrap();
    }
}
