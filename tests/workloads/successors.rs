//! A handover that is faster than the previous host's last row.

use std::time::Duration;

use unisono::internal::store::TableName;
use unisono::role::Handover;
use unisono::testkit::{NetworkRule, NodeIndex, NodeOptions, Simulation};
use unisono::{Event, RoleSpec};

use super::{LONG, SECOND};

/// Three nodes, of which the first runs the gate. Only the second one can take it over.
pub fn start(seed: u64, handover: Handover) -> (Simulation, [NodeIndex; 3]) {
    let mut simulation = Simulation::new(seed);
    let gate = RoleSpec::new("gate").handover(handover);
    let host = simulation.add(NodeOptions::named("host").role(gate.clone()));
    simulation.run_for(SECOND);
    let next = simulation.add(NodeOptions::named("next").role(gate));
    let third = simulation.add(NodeOptions::named("third"));
    simulation.run_for(5 * SECOND);
    assert_eq!(simulation.running("gate"), [host]);
    (simulation, [host, next, third])
}

pub fn table() -> TableName {
    TableName::new("numbers").unwrap()
}

/// Writes a row at the host that does not reach the next host before a repair session.
pub fn write_without_push(simulation: &mut Simulation, host: NodeIndex, next: NodeIndex) {
    let lost = simulation.network().add(NetworkRule::no_datagrams().from(&[host]).to(&[next]));
    simulation.put(host, &table(), b"last", b"417").unwrap();
    simulation.run_for(Duration::from_millis(2));
    lost.heal();
}

pub fn await_start(simulation: &mut Simulation, next: NodeIndex) -> Duration {
    simulation.run_until(LONG, |simulation| simulation.running("gate").contains(&next)).unwrap()
}

pub fn reported_incomplete_handover(simulation: &Simulation, node: NodeIndex) -> bool {
    simulation
        .events(node)
        .iter()
        .any(|event| matches!(event, Event::HandoverIncomplete { role, .. } if role == "gate"))
}

pub fn has_last_row(simulation: &Simulation, next: NodeIndex) -> Result<(), String> {
    let row = simulation.store(next).get(&table(), b"last");
    if row.is_some() && !reported_incomplete_handover(simulation, next) {
        Ok(())
    } else {
        Err("it started without the last row".to_owned())
    }
}

pub fn handover_overtakes_row(seed: u64, handover: Handover) -> Result<(), String> {
    let (mut simulation, [host, next, _]) = start(seed, handover);
    simulation.leave(host, LONG);
    // The handover begins after the settle time of 100 ms.
    simulation.run_for(Duration::from_millis(95));
    write_without_push(&mut simulation, host, next);
    await_start(&mut simulation, next);
    has_last_row(&simulation, next)
}

pub fn claim_overtakes_a_row(seed: u64) -> Result<(), String> {
    handover_overtakes_row(seed, Handover::BreakBeforeMake)
}

/// Only the third node has the last row when the host is killed.
pub fn host_dies_after_a_lost_row(seed: u64) -> Result<(), String> {
    let (mut simulation, [host, next, _]) = start(seed, Handover::BreakBeforeMake);
    write_without_push(&mut simulation, host, next);
    simulation.kill(host);
    await_start(&mut simulation, next);
    has_last_row(&simulation, next)
}
