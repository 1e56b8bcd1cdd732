//! A large cluster whose hosts share a processor that is too slow for it.

use std::time::Duration;

use unisono::Event;
use unisono::internal::engine::Timing;
use unisono::testkit::{NodeOptions, Simulation};

const SECOND: Duration = Duration::from_secs(1);

/// 30 nodes that were overloaded for 20 s, and still are. At rest they send 460 datagrams a second, and 400 get through.
fn overloaded(seed: u64) -> Simulation {
    let mut simulation = Simulation::new(seed);
    for number in 0..30 {
        simulation.add(NodeOptions::named(&format!("n{number}")).timing(Timing::local()));
    }
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(5 * SECOND);
    simulation.set_datagram_cost(SECOND / 400);
    simulation.run_for(20 * SECOND);
    simulation
}

/// The number of live nodes that reported any member as Down.
fn accusers(simulation: &Simulation) -> usize {
    let is_down = |event: &Event| matches!(event, Event::Down { .. });
    simulation.alive().into_iter().filter(|node| simulation.events(*node).iter().any(is_down)).count()
}

/// Also a story for the canaries.
pub(crate) fn overload(seed: u64) -> Result<(), String> {
    match accusers(&overloaded(seed)) {
        0 => Ok(()),
        nodes => Err(format!("seed {seed}: a live member was found Down by {nodes} nodes")),
    }
}

#[test]
fn no_member_goes_down_because_of_an_overload() {
    (0..10).try_for_each(overload).unwrap();
}

#[test]
fn a_crash_is_found_during_an_overload_and_as_fast_as_ever_after_it() {
    for seed in 0..5 {
        for (is_over, within) in [(false, 25 * SECOND), (true, 2 * SECOND)] {
            let mut simulation = overloaded(seed);
            if is_over {
                simulation.set_datagram_cost(Duration::ZERO);
                simulation.run_for(10 * SECOND);
            }
            simulation.unplug(simulation.nodes()[7]);
            simulation.run_until(within, |simulation| accusers(simulation) == 29).unwrap();
            simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
        }
    }
}
