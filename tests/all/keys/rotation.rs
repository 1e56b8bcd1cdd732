//! Rotations in the simulator.

use unisono::Event;
use unisono::internal::store::TableName;
use unisono::security::NotAuthentic;
use unisono::testkit::NetworkRule;

use super::*;
use crate::workloads::sample;

fn any_event(simulation: &Simulation, wanted: impl Fn(&Event) -> bool) -> Option<&Event> {
    simulation.nodes().into_iter().flat_map(|node| simulation.events(node)).find(|event| wanted(event))
}

fn assert_undisturbed(simulation: &mut Simulation) {
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let is_bad = |event: &Event| {
        matches!(
            event,
            Event::Down { .. } | Event::NotAuthentic { .. } | Event::KeyRefused { .. } | Event::Rekeyed { .. }
        )
    };
    assert_eq!((any_event(simulation, is_bad), simulation.breach()), (None, None), "seed {}", simulation.seed());
}

fn assert_no_datagram_lost(simulation: &mut Simulation) {
    simulation.run_for(5 * SECOND);
    assert_undisturbed(simulation);
    assert!(simulation.nodes().into_iter().all(|node| simulation.seal_stats(node).unknown_key == 0));
}

#[test]
fn a_hundred_rotations_under_loss_keep_all_members_and_writes() {
    for seed in sample(0..3) {
        let (mut simulation, nodes) = cluster::<5>(seed);
        let (_loss, table) = (simulation.network().add(NetworkRule::loss(0.25)), TableName::new("cars").unwrap());
        let mut written = 0_u32;
        for old in sample(0..100) {
            for step in [&[old, old + 1][..], &[old + 1]] {
                for node in nodes {
                    set_keys(&mut simulation, node, step);
                    simulation.put(node, &table, &written.to_be_bytes(), b"gate 1").unwrap();
                    written += 1;
                    simulation.run_for(SECOND / 10);
                }
            }
        }
        assert_undisturbed(&mut simulation);
        assert!((0..written).all(|row| simulation.store(nodes[0]).get(&table, &row.to_be_bytes()).is_some()));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn cilium_44335_a_slow_installer_loses_nothing() {
    let (mut simulation, [larry, gary, harry]) = cluster(1);
    for node in [larry, gary, harry] {
        set_keys(&mut simulation, node, &[1, 0]);
        simulation.run_for(60 * SECOND);
    }
    assert_no_datagram_lost(&mut simulation);
}

/// Also moby 34141.
#[test]
fn swarmkit_1954_two_keys_are_swapped_in_one_step() {
    let (mut simulation, [larry, gary, harry]) = cluster(1);
    for (larrys, others) in [(&[0, 1], &[0, 2, 1]), (&[1, 0], &[2, 0, 1]), (&[2, 0], &[0, 3, 2])] {
        set_keys(&mut simulation, larry, larrys);
        simulation.run_for(SECOND);
        [gary, harry].into_iter().for_each(|node| set_keys(&mut simulation, node, others));
        simulation.run_for(SECOND);
    }
    assert_no_datagram_lost(&mut simulation);
}

#[test]
fn serf_579_a_node_that_was_offline_rejoins_with_any_shared_key_or_is_reported() {
    let (mut simulation, [larry, gary, harry]) = cluster(1);
    simulation.kill(harry);
    for step in [&[1, 0][..], &[2, 1]] {
        [larry, gary].into_iter().for_each(|node| set_keys(&mut simulation, node, step));
    }
    simulation.restart(harry);
    simulation.run_for(20 * SECOND);
    let told = Event::NotAuthentic { address: simulation.address(harry), why: NotAuthentic::UnknownKey(key(0).id()) };
    assert_eq!(simulation.events(larry).iter().filter(|event| **event == told).count(), 1);
    assert!(simulation.events(harry).iter().any(|event| matches!(event, Event::NotAuthentic { .. })));
    assert!(simulation.converged(&[larry, gary]));
    set_keys(&mut simulation, harry, &[0, 1]);
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
}

#[test]
fn libnetwork_2462_a_node_paused_across_three_rotations_returns() {
    for seed in sample(0..10) {
        let (mut simulation, [larry, gary, harry]) = cluster(seed);
        simulation.pause(harry);
        for old in 0..3 {
            for step in [&[old + 1, old][..], &[old + 1]] {
                [larry, gary].into_iter().for_each(|node| set_keys(&mut simulation, node, step));
                simulation.run_for(Duration::from_secs(1 + 2 * seed));
            }
        }
        simulation.resume(harry);
        simulation.run_for(5 * SECOND);
        assert_eq!(simulation.view(larry).len(), 2);
        set_keys(&mut simulation, harry, &[0, 3]);
        simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
        assert_eq!(simulation.breach(), None);
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn rolling_restarts_lead_from_no_key_to_require_and_back() {
    for seed in sample(0..10) {
        let mut simulation = Simulation::new(seed);
        let nodes = NAMES.map(|name| simulation.add(NodeOptions::named(name)));
        simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
        let (table, keys) = (TableName::new("cars").unwrap(), [key(0)]);
        simulation.put(nodes[2], &table, b"ABC 123", b"gate 1").unwrap();
        for (keys, mode) in
            [(&keys[..], Mode::Prefer), (&keys, Mode::Require), (&keys, Mode::Prefer), (&[], Mode::Prefer)]
        {
            for node in nodes {
                simulation.reconfigure(node, |options| options.keys(keys, mode));
                simulation.restart(node);
                simulation.run_until(10 * SECOND, |now| now.store(node).is_open()).unwrap();
                let has_joined = simulation.store(node).get(&table, b"ABC 123").is_some();
                assert!(has_joined, "seed {seed}: {node:?} founded a cluster with {keys:?}, {mode:?}");
                simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
            }
        }
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_cloned_machine_repeats_no_counter_once_it_has_its_own_address() {
    let mut simulation = Simulation::new(1);
    simulation.record();
    simulation.tap();
    let nodes = NAMES.map(|name| simulation.add(NodeOptions::named(name).keys(&[key(0)], Mode::Require)));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    simulation.copy(nodes[0]);
    simulation.run_for(30 * SECOND);
    assert!(any_event(&simulation, |event| matches!(event, Event::ReplicaChanged { .. })).is_some());
    assert_eq!((simulation.view(nodes[1]).len(), simulation.breach()), (3, None));
}
