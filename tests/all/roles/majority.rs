//! A minority does not become a majority by waiting.

use unisono::testkit::TestCluster;
use unisono::{Builder, Event};

use super::{LONG, SECOND, drain_events, with_gate_kind};
use crate::workloads::majority::{EVICT_AFTER, absent_rows, gate, long_split, minority_waits, options};
use crate::workloads::sample;

#[cfg(feature = "slow-tests")]
#[test]
fn a_minority_keeps_counting_the_nodes_that_it_evicted() {
    for seed in sample(0..3) {
        minority_waits(seed).unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_majority_does_not_count_the_nodes_that_it_evicted() {
    let (mut simulation, nodes, _cut) = long_split(1);
    simulation.kill(nodes[4]);
    simulation.run_for(5 * SECOND);
    assert_eq!(simulation.running("gate").len(), 1, "two of three");
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_name_that_is_taken_counts_once_and_a_new_majority_drops_the_rest() {
    let (mut simulation, nodes, _cut) = long_split(1);
    nodes[2..].iter().for_each(|node| simulation.unplug(*node));
    simulation.add(options("n2"));
    simulation.run_for(5 * SECOND);
    assert_eq!((simulation.running("gate").len(), absent_rows(&simulation, nodes[0])), (1, 2), "three of five");
    simulation.run_for(EVICT_AFTER);
    assert_eq!(absent_rows(&simulation, nodes[0]), 0);
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_operator_is_told_and_can_forget_evicted_nodes() {
    TestCluster::run(1, |cluster| async move {
        let setup = |builder: Builder| with_gate_kind(builder).role(gate());
        let [larry, gary, mary] = cluster.start_all(["larry", "gary", "mary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        let lost = vec![gary.node().clone(), mary.node().clone()];
        let mut events = larry.events();
        cluster.unplug("gary");
        cluster.unplug("mary");
        cluster.advance(62 * LONG).await;
        let told = drain_events(&mut events).await;
        let last = told.iter().rfind(|event| matches!(event, Event::EvictedStillCount { .. })).unwrap();
        assert_eq!(*last, Event::EvictedStillCount { nodes: lost.clone() });
        assert!(last.to_string().contains("still count as voters: gary, mary; run `unisono forget"), "{last}");
        for node in &lost {
            assert_eq!(cluster.running("gate"), []);
            larry.forget(node).await.unwrap();
            cluster.advance(SECOND).await;
        }
        assert_eq!(cluster.running("gate"), [larry.node().clone()]);
        assert!(larry.forget(&lost[0]).await.is_err(), "it is unknown now");
    });
}
