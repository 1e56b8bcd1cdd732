//! What a node costs while nothing happens: its deadlines, datagrams and bytes.

use std::time::Duration;

use unisono::internal::engine::{Input, Timing};
use unisono::internal::store::TableName;
use unisono::internal::testkit::{Sent, TraceStep};
use unisono::testkit::{NetworkRule, NodeOptions, Simulation};

use crate::workloads::SECOND;

const PROBES: &str = "membership: ping, ack";
const QUESTIONS: &str = "digest, asked";

/// The length of a compact ping or ack with its envelope.
const COMPACT_PROBE_BYTES: u64 = 39;

/// Three nodes that started at different times, 15 s after they converged.
fn idle_cluster(mut simulation: Simulation, options: impl Fn(usize, NodeOptions) -> NodeOptions) -> Simulation {
    for number in 0..3 {
        simulation.add(options(number, NodeOptions::named(&format!("a-host-with-a-long-name-{number}:4871"))));
        simulation.run_for(Duration::from_millis(370));
    }
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(15 * SECOND);
    simulation
}

fn sent_within(simulation: &mut Simulation, span: Duration) -> Sent {
    simulation.account();
    simulation.run_for(span);
    simulation.take_account()
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_idle_node_has_deadlines_only_for_its_probes() {
    for (timing, probes) in [(Timing::lan(), 30), (Timing::local(), 40)] {
        let deadlines = |span| {
            let mut simulation = Simulation::new(1);
            simulation.record();
            let mut simulation = idle_cluster(simulation, |_, node| node.timing(timing.clone()));
            simulation.run_for(span);
            let records = simulation.take_trace().unwrap().records;
            records.iter().filter(|record| matches!(record.step, TraceStep::Input(Input::Deadline))).count()
        };
        assert_eq!(deadlines(6 * SECOND) - deadlines(Duration::ZERO), 3 * probes);
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_idle_node_sends_compact_probes_and_one_digest_a_second() {
    let mut simulation = idle_cluster(Simulation::new(1), |_, node| node.timing(Timing::lan()));
    let sent = sent_within(&mut simulation, 10 * SECOND);
    assert_eq!(sent[PROBES], (300, 300 * COMPACT_PROBE_BYTES));
    assert!((30..=35).contains(&sent[QUESTIONS].0), "{sent:?}");
    let bytes: u64 = sent.values().map(|(_, bytes)| bytes).sum();
    assert!(bytes <= 30 * 700, "{sent:?}");
}

#[test]
fn a_node_asks_two_members_after_an_unanswered_digest() {
    let mut simulation = idle_cluster(Simulation::new(1), |_, node| node.timing(Timing::lan()));
    let loss = simulation.network().add(NetworkRule::loss(1.0));
    assert_eq!(sent_within(&mut simulation, SECOND)[QUESTIONS].0, 3);
    loss.heal();
    assert_eq!(sent_within(&mut simulation, SECOND)[QUESTIONS].0, 6);
}

#[test]
fn a_node_asks_two_members_while_a_tombstone_waits() {
    let mut simulation = idle_cluster(Simulation::new(1), |_, node| node.timing(Timing::lan()));
    let (nodes, table) = (simulation.nodes(), TableName::new("lot").unwrap());
    let _guards: Vec<_> = nodes.iter().map(|node| simulation.store(*node).hold_tombstones()).collect();
    simulation.put(nodes[0], &table, b"key", b"value").unwrap();
    simulation.remove(nodes[0], &table, b"key").unwrap();
    simulation.run_for(3 * SECOND);
    assert_eq!(sent_within(&mut simulation, 5 * SECOND)[QUESTIONS].0, 3 * 5 * 2);
}
