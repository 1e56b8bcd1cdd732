//! One cluster goes through a start, a write, a kill and a netsplit. A large cluster takes long to simulate, so it is
//! started only once.

use std::collections::BTreeMap;
use std::time::Duration;

use unisono::internal::store::TableName;
use unisono::testkit::{NodeIndex, Simulation};

/// The time for the traffic of one step to end before the next step begins.
const REST: Duration = Duration::from_secs(2);

/// A step that has not ended after this time is an error.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Prints the virtual time of each step, and what a node sends in that time. The cut lasts for `span`.
pub(crate) fn run(mut simulation: Simulation, span: Duration) -> Result<(), String> {
    let simulation = &mut simulation;
    measure_step(simulation, "start, until converged", Simulation::all_converged)?;
    simulation.run_for(REST);

    let nodes = simulation.alive();
    let table = TableName::new("lot").map_err(|error| error.to_string())?;
    simulation.put(nodes[0], &table, b"key", b"value").map_err(|error| error.to_string())?;
    measure_step(simulation, "write, until on all", |simulation| {
        nodes.iter().all(|node| simulation.store(*node).table(&table).len() == 1)
    })?;
    simulation.run_for(REST);

    simulation.kill(nodes[0]);
    let nodes = simulation.alive();
    measure_step(simulation, "kill, until in no view", |simulation| have_views_of(simulation, &nodes, nodes.len()))?;
    measure_step(simulation, "then until converged", Simulation::all_converged)?;
    simulation.run_for(REST);

    let (one, other) = nodes.split_at(nodes.len() / 2);
    let cut = simulation.network().cut(one, other);
    let healed_at = simulation.elapsed() + span;
    measure_step(simulation, "partition, until 2 views", |simulation| {
        [one, other].iter().all(|side| have_views_of(simulation, side, side.len()))
    })?;
    simulation.run_for(healed_at.saturating_sub(simulation.elapsed()));
    cut.heal();
    measure_step(simulation, "heal, until one view", |simulation| have_views_of(simulation, &nodes, nodes.len()))?;
    measure_step(simulation, "then until converged", Simulation::all_converged)
}

fn have_views_of(simulation: &Simulation, nodes: &[NodeIndex], size: usize) -> bool {
    nodes.iter().all(|node| simulation.view(*node).len() == size)
}

/// The datagrams, their bytes, the bytes on streams and the sessions of each node that runs.
fn counters(simulation: &Simulation) -> BTreeMap<NodeIndex, [u64; 4]> {
    let of = |node| {
        let stats = simulation.engine(node)?.stats();
        Some((node, [stats.datagrams_sent, stats.datagram_bytes, stats.stream_bytes, stats.pulls]))
    };
    simulation.alive().into_iter().filter_map(of).collect()
}

fn measure_step(simulation: &mut Simulation, name: &str, is_over: impl Fn(&Simulation) -> bool) -> Result<(), String> {
    let (before, began, real) = (counters(simulation), simulation.elapsed(), std::time::Instant::now());
    while !is_over(simulation) {
        let took = simulation.elapsed() - began;
        if took > TIMEOUT {
            return Err(format!("seed {}: {name}: not within {TIMEOUT:?} of virtual time", simulation.seed()));
        }
        // The resolution is one percent.
        simulation.run_for((took / 100).max(Duration::from_micros(100)));
    }
    let after = counters(simulation);
    let [datagrams, bytes, stream_bytes, sessions] = [0, 1, 2, 3].map(|at| {
        after.iter().map(|(node, counts)| counts[at] - before[node][at]).sum::<u64>() as f64 / after.len() as f64
    });
    println!(
        "{name:<24} {:>8.1?}; per node: {datagrams:.1} datagrams of {:.1} kB, {:.1} kB over TCP, {sessions:.1} \
         sessions; {:.1?} of real time",
        simulation.elapsed() - began,
        bytes / 1_000.0,
        stream_bytes / 1_000.0,
        real.elapsed(),
    );
    Ok(())
}
