//! A large cluster whose hosts share a processor that is too slow for it.

use std::time::Duration;

use unisono::Event;
use unisono::internal::engine::Timing;
use unisono::testkit::{Delay, NodeOptions, Simulation};

use crate::workloads::SECOND;

fn idle_cluster(seed: u64) -> Simulation {
    let mut simulation = Simulation::new(seed);
    (0..30).for_each(|number| _ = simulation.add(options(number)));
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(5 * SECOND);
    simulation
}

fn options(number: usize) -> NodeOptions {
    NodeOptions::named(&format!("n{number}")).timing(Timing::lan())
}

/// Unplugs a host, and requires that all other nodes notice it in time.
fn check_crash_is_detected(simulation: &mut Simulation, within: Duration) {
    simulation.unplug(simulation.nodes()[7]);
    let rest = simulation.alive();
    simulation.run_until(within, |now| rest.iter().all(|node| now.view(*node).len() == rest.len())).unwrap();
}

/// A node joins 30 others, and 2,500 datagrams a second get through: seven times as many as they send at rest. The
/// agreement on the joining node fills the queue, so that probes fail. Returns the cluster 15 s later.
fn overloaded(seed: u64) -> Simulation {
    let mut simulation = idle_cluster(seed);
    simulation.set_datagram_cost(SECOND / 2_500);
    simulation.add(options(30));
    simulation.run_for(15 * SECOND);
    simulation
}

/// With fixed timers, the suspicions alone would keep the queue full.
#[test]
fn a_cluster_recovers_from_an_overload() {
    for seed in 0..5 {
        overloaded(seed).run_until(45 * SECOND, Simulation::all_converged).unwrap();
    }
}

#[test]
fn a_crash_is_found_as_fast_as_ever_after_an_overload() {
    for seed in 0..3 {
        let mut simulation = overloaded(seed);
        simulation.set_datagram_cost(Duration::ZERO);
        simulation.run_for(30 * SECOND);
        assert!(simulation.all_converged(), "seed {seed}");
        check_crash_is_detected(&mut simulation, 3 * SECOND);
    }
}

/// In the end, a round trip takes 1.6 s, and the configured time to refute a suspicion is 1.4 s.
#[test]
fn while_the_delay_rises_only_a_crashed_member_goes_down() {
    for seed in 0..3 {
        let mut simulation = idle_cluster(seed);
        for second in 1..30 {
            simulation.network().set_base_delay(Delay::Fixed(Duration::from_millis(80) * second.min(10)));
            simulation.run_for(SECOND);
        }
        let mut events = simulation.nodes().into_iter().flat_map(|node| simulation.events(node));
        assert_eq!(events.find(|event| matches!(event, Event::Down { .. })), None, "seed {seed}");
        check_crash_is_detected(&mut simulation, 40 * SECOND);
    }
}
