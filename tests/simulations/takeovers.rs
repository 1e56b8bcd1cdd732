//! How long the roles of a dead node are down while the loads of the others change.

use std::time::Duration;

use unisono::internal::roles::RoleSpec;
use unisono::testkit::{NodeOptions, Simulation};

use crate::workloads::MS;

const ROLES: usize = 20;

/// Kills one of five nodes, and returns how long it takes until each role has a task that is up.
fn time_to_take_over(seed: u64, loads_move: bool) -> Duration {
    let mut simulation = Simulation::new(seed);
    let roles = || (0..ROLES).map(|number| RoleSpec::new(format!("role-{number}")).kind("gate"));
    let nodes: Vec<_> =
        (0..5).map(|number| simulation.add(NodeOptions::named(&format!("n{number}")).roles(roles()))).collect();
    simulation.run_until(Duration::from_secs(60), Simulation::all_converged).unwrap();
    // Each node reads its signals once a second, at a moment of its own. The seed determines the moment of the kill.
    let steps = 300 + seed.wrapping_mul(7_919) % 100;
    for step in 0..steps {
        if loads_move {
            for (number, node) in nodes.iter().enumerate() {
                let wave = (step / 10 * [7, 11, 13, 5, 3][number]) % 17;
                simulation.sample(*node, f64::from(u32::try_from(wave).unwrap()) * 5.0);
            }
        }
        simulation.run_for(10 * MS);
    }
    simulation.kill(nodes[0]);
    let died = simulation.elapsed();
    let all_serve =
        |simulation: &Simulation| (0..ROLES).all(|role| simulation.serving(&format!("role-{role}")).len() == 1);
    simulation.run_until(Duration::from_secs(60), all_serve).unwrap();
    simulation.elapsed() - died
}

/// Nodes publish a load only while the members agree, so all use the same loads to place the roles of the dead node.
#[test]
fn a_takeover_does_not_wait_for_loads() {
    let worst = |loads_move| (0..60).map(|seed| time_to_take_over(seed, loads_move)).max().unwrap();
    let (still, moving) = (worst(false), worst(true));
    assert!(moving <= still + 5 * MS, "{moving:?} with loads that move, {still:?} without");
}
