//! A large cluster whose hosts share a processor that is too slow for it.

use std::time::Duration;

use unisono::internal::engine::Timing;
use unisono::testkit::{NodeOptions, Simulation};

const SECOND: Duration = Duration::from_secs(1);

/// A node joins 30 others, and 1,500 datagrams a second get through: four times as many as they send at rest. The
/// agreement on the newcomer fills the queue, so that probes fail. Returns the cluster 15 s later.
fn overloaded(seed: u64) -> Simulation {
    let mut simulation = Simulation::new(seed);
    let options = |number: usize| NodeOptions::named(&format!("n{number}")).timing(Timing::lan());
    (0..30).for_each(|number| _ = simulation.add(options(number)));
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(5 * SECOND);
    simulation.set_datagram_cost(SECOND / 1_500);
    simulation.add(options(30));
    simulation.run_for(15 * SECOND);
    simulation
}

/// Also a story for the canaries. With fixed timers, the suspicions alone keep the queue full.
pub(crate) fn overload(seed: u64) -> Result<(), String> {
    let recovered = overloaded(seed).run_until(45 * SECOND, Simulation::all_converged);
    recovered.map(drop).map_err(|_| format!("seed {seed}: the cluster did not recover from the overload"))
}

#[test]
fn a_cluster_recovers_from_an_overload() {
    (0..5).try_for_each(overload).unwrap();
}

#[test]
fn a_crash_is_found_as_fast_as_ever_after_an_overload() {
    for seed in 0..3 {
        let mut simulation = overloaded(seed);
        simulation.set_datagram_cost(Duration::ZERO);
        simulation.run_for(30 * SECOND);
        assert!(simulation.all_converged(), "seed {seed}");
        simulation.unplug(simulation.nodes()[7]);
        let is_known = |now: &Simulation| now.alive().iter().all(|node| now.view(*node).len() == 30);
        simulation.run_until(3 * SECOND, is_known).unwrap();
    }
}
