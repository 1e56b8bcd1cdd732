//! A machine is reset to a snapshot, and writes before its network is up. So it uses some dots a second time.

use unisono::internal::store::TableName;
use unisono::internal::testkit::Rng;
use unisono::testkit::{NetworkRule, NodeIndex, NodeOptions, Simulation};

use crate::seeds::{Seeds, run_all};
use crate::workloads::{LONG, SECOND};

fn table() -> TableName {
    TableName::new("lot").unwrap()
}

fn write(simulation: &mut Simulation, node: NodeIndex, keys: std::ops::Range<usize>) {
    for key in keys {
        simulation.put(node, &table(), &key.to_be_bytes(), b"value").unwrap();
    }
}

/// The seed chooses how much is written, when, and whether the table is durable.
pub(crate) fn machine_is_reset(seed: u64) -> Result<(), String> {
    let mut rng = Rng::new(seed);
    let mut simulation = Simulation::new(seed);
    simulation.record();
    let [larry, gary, original] = ["larry", "gary", "harry"].map(|name| simulation.add(NodeOptions::named(name)));
    simulation.run_until(LONG, Simulation::all_converged).unwrap();
    if seed % 4 < 3 {
        simulation.store(larry).declare_durable(simulation.now_at(larry), "lot");
        simulation.wrote(larry);
    }
    simulation.run_for(5 * SECOND);
    let silence = simulation.network().add(NetworkRule::cut());
    let snapshot = simulation.copy(original);
    let cut = simulation.network().cut(&[snapshot], &[larry, gary, original]);
    silence.heal();
    simulation.pause(snapshot);

    let lost = rng.between(10, 20);
    write(&mut simulation, original, 0..lost);
    simulation.run_for(SECOND);
    // A later tombstone is collected.
    simulation.put(larry, &table(), b"brief", b"").unwrap();
    simulation.remove(larry, &table(), b"brief").unwrap();
    simulation.run_for(10 * SECOND);
    simulation.unplug(original);

    simulation.resume(snapshot);
    simulation.run_for(*rng.pick(&[0, 10]) * SECOND);
    let rows = lost + rng.between(20, 40);
    write(&mut simulation, snapshot, lost..rows);
    simulation.run_for(*rng.pick(&[0, 10, 150]) * SECOND);
    cut.heal();
    simulation.run_for(LONG);
    simulation.run_until(LONG, Simulation::all_converged).unwrap();
    let held = simulation.store(larry).table(&table()).len();
    if held != rows {
        return Err(format!("seed {seed}: {} live rows are deleted", rows - held));
    }
    Ok(())
}

#[test]
fn rows_whose_dots_were_used_twice_are_kept() {
    run_all(Seeds::always(40), |seed| machine_is_reset(seed).unwrap());
}
