//! Seeds behind a virtual IP, and nodes that answer but cannot be joined, on virtual time.

use super::*;
use crate::encryption::{Key, Mode};
use crate::engine::{Event, JoinObstacle};
use crate::testkit::NetworkRule;
use crate::testkit::lookup::{SeedLookupTargets, SimulatedSeedLookup};

const SECOND: Duration = Duration::from_secs(1);

/// Runs a test without a key, and with one if the build can.
fn run_plain_and_keyed(test: impl Fn(&[Key])) {
    test(&[]);
    #[cfg(feature = "encryption")]
    test(&[Key::generate().unwrap()]);
}

fn node(name: &str, keys: &[Key], targets: SeedLookupTargets) -> NodeOptions {
    let lookup = Some(SimulatedSeedLookup { targets, delay: Duration::ZERO, fails_for: Duration::ZERO });
    NodeOptions { lookup, ..NodeOptions::named(name).keys(keys, Mode::Require) }
}

/// Adds a seed that knows no other node, and waits until it has founded a cluster.
fn add_seed(simulation: &mut Simulation, keys: &[Key]) -> NodeIndex {
    let seed = simulation.add(node("larry", keys, SeedLookupTargets::Nothing));
    simulation.run_until(5 * SECOND, |all| all.events(seed).contains(&Event::Ready)).unwrap();
    seed
}

/// Lets the address of a new host without a process lead to `seed`. Returns a lookup of that address.
fn add_virtual_ip(simulation: &mut Simulation, seed: NodeIndex) -> SeedLookupTargets {
    let unused = simulation.add(NodeOptions::named("unused"));
    simulation.unplug(unused);
    simulation.aliases.insert(simulation.hosts[unused.0].address, seed.0);
    SeedLookupTargets::Peer(unused.0)
}

/// The warnings about nodes that cannot be joined.
fn warnings(simulation: &Simulation, node: NodeIndex) -> Vec<Event> {
    let is_warning = |event: &&Event| matches!(event, Event::CannotJoin { .. } | Event::Unanswered { .. });
    simulation.events(node).iter().filter(is_warning).cloned().collect()
}

fn has_merged_islands(simulation: &Simulation, node: NodeIndex) -> bool {
    simulation.events(node).iter().any(|event| matches!(event, Event::IslandsMerged { .. }))
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_seed_behind_a_virtual_ip_is_joined_at_once() {
    run_plain_and_keyed(|keys| {
        let mut simulation = Simulation::new(1);
        let _no_broadcast = simulation.network().add(NetworkRule::no_broadcast());
        let larry = add_seed(&mut simulation, keys);
        let virtual_ip = add_virtual_ip(&mut simulation, larry);
        let gary = simulation.add(node("gary", keys, virtual_ip));
        simulation.run_until(SECOND / 2, |all| all.view(gary).len() == 2).unwrap();
        simulation.run_for(60 * SECOND);
        assert!(simulation.all_converged() && !has_merged_islands(&simulation, gary));
        assert_eq!([larry, gary].map(|node| warnings(&simulation, node)), [[], []]);
    });
}

/// The seed waits only 3 s to be found, and lookups in a cluster are 8 s apart.
#[test]
fn a_seed_behind_a_virtual_ip_is_found_after_its_restart_before_it_founds_a_cluster() {
    let table = TableName::new("cars").unwrap();
    for pause in [2, 5, 8] {
        let mut simulation = Simulation::new(1);
        let _no_broadcast = simulation.network().add(NetworkRule::no_broadcast());
        let larry = add_seed(&mut simulation, &[]);
        let virtual_ip = add_virtual_ip(&mut simulation, larry);
        let others = ["gary", "harry"].map(|name| simulation.add(node(name, &[], virtual_ip.clone())));
        simulation.run_until(5 * SECOND, |all| all.view(larry).len() == 3 && all.all_converged()).unwrap();
        simulation.put(others[0], &table, b"car", &[]).unwrap();
        simulation.run_for(2 * SECOND);
        simulation.leave(larry, SECOND);
        simulation.run_until(5 * SECOND, |all| all.view(others[0]).len() == 2).unwrap();
        simulation.run_for(pause * SECOND);
        simulation.restart(larry);
        simulation.run_until(2 * SECOND, |all| all.view(larry).len() == 3).unwrap();
        assert_eq!(simulation.store(larry).table(&table).len(), 1, "after {pause} s");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_says_once_why_it_cannot_join_a_seed_that_answers() {
    run_plain_and_keyed(|keys| {
        for (rule, is_about_streams) in [
            (NetworkRule::no_streams(), true),
            (NetworkRule::streams_refused(), true),
            (NetworkRule::streams_unanswered(), true),
            (NetworkRule::largest_datagram(1_000), false),
        ] {
            let (mut simulation, case) = (Simulation::new(1), format!("{rule:?}"));
            let _no_broadcast = simulation.network().add(NetworkRule::no_broadcast());
            let larry = add_seed(&mut simulation, keys);
            let fault = simulation.network().add(rule);
            let gary = simulation.add(node("gary", keys, SeedLookupTargets::Peer(larry.0)));
            simulation.run_until(8 * SECOND, |all| !warnings(all, gary).is_empty()).expect(&case);
            simulation.run_for(45 * SECOND);
            let address = simulation.hosts[larry.0].address;
            let expected = if is_about_streams {
                Event::CannotJoin { address, why: JoinObstacle::StreamsUnanswered { port: address.port() } }
            } else {
                Event::Unanswered { address, answers: true }
            };
            assert_eq!(warnings(&simulation, gary), [expected], "{case}");
            drop(fault);
            simulation.run_until(60 * SECOND, |all| all.view(gary).len() == 2).expect(&case);
        }
    });
}

#[test]
fn a_seed_that_ends_while_it_is_joined_is_no_obstacle() {
    let mut simulation = Simulation::new(1);
    let larry = add_seed(&mut simulation, &[]);
    let _fault = simulation.network().add(NetworkRule::no_streams());
    let gary = simulation.add(node("gary", &[], SeedLookupTargets::Peer(larry.0)));
    simulation.run_for(SECOND);
    simulation.unplug(larry);
    simulation.run_for(30 * SECOND);
    assert_eq!(warnings(&simulation, gary), []);
}
