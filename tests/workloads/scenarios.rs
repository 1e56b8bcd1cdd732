//! Scenarios of errors that random schedules found.

use unisono::internal::engine::Timing;
use unisono::internal::roles::RoleSpec;
use unisono::internal::store::TableName;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use super::SECOND;

pub fn put(simulation: &mut Simulation, node: NodeIndex, key: &str) {
    let now = simulation.now_at(node);
    simulation.store(node).put(now, &TableName::new("lot").unwrap(), key.as_bytes(), b"value").unwrap();
    simulation.wrote(node);
}

pub fn claim_given_up(seed: u64) -> Result<(), String> {
    let mut simulation = Simulation::new(seed);
    let mut timing = Timing::lan();
    timing.evict_after = 5 * SECOND;
    let options = |name| NodeOptions::named(name).timing(timing.clone()).role(RoleSpec::new("one"));
    let options = |name| options(name);
    let nodes = ["n0", "n1", "n2", "n3"].map(|name| simulation.add(options(name)));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(SECOND);
    let [older] = simulation.running("one")[..] else { panic!("seed {seed}") };
    let others: Vec<_> = nodes.into_iter().filter(|node| *node != older).collect();
    let (near, far) = ([older, others[0]], [others[1], others[2]]);
    simulation.network().cut(&near, &far).keep();
    simulation.run_for(15 * SECOND);
    let younger = *simulation.running("one").iter().find(|node| far.contains(node)).unwrap();
    let witness = if younger == far[0] { far[1] } else { far[0] };
    // The younger instance meets the older half and ends. Its claim is collected while the witness is cut off.
    simulation.network().heal();
    simulation.network().cut(&[witness], &[near[0], near[1], younger]).keep();
    // The witness is alone, so it may run the role too.
    let gave_up = |simulation: &Simulation| !simulation.running("one").contains(&younger);
    simulation.run_until(5 * SECOND, gave_up).unwrap();
    simulation.run_until(10 * SECOND, |simulation| simulation.store(younger).stats().tombstones == 0).unwrap();
    simulation.network().heal();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    simulation.kill(older);
    let runs = simulation.run_until(10 * SECOND, |simulation| simulation.running("one").len() == 1);
    runs.map_err(|_| format!("seed {seed}: no node runs the role"))?;
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let roles = &simulation.status(witness).unwrap().roles;
    assert_eq!((roles[0].hosts.len(), simulation.running("one").len()), (1, 1), "seed {seed}");
    Ok(())
}
