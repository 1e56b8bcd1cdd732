//! Nodes with different ranges of protocol versions. Nodes with a common version use it; nodes without one report that.
//!
//! There is only one version. The other numbers in these tests have the same message bodies, but only nodes that speak
//! them read them.

use std::collections::BTreeSet;
use std::time::Duration;

use unisono::internal::engine::{EngineStats, Event, Phase};
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use super::SECOND;

use crate::seeds::Seeds;

fn add(simulation: &mut Simulation, name: &str, (low, high): (u8, u8)) -> NodeIndex {
    simulation.add(NodeOptions::named(name).protocol(low, high))
}

fn stats(simulation: &Simulation, node: NodeIndex) -> EngineStats {
    simulation.engine(node).unwrap().stats()
}

/// The version ranges that a node reported as having none in common with its own.
fn reported_version_mismatches(simulation: &Simulation, node: NodeIndex) -> Vec<(u8, u8)> {
    let events = simulation.events(node).iter();
    let theirs = events.filter_map(|event| match event {
        Event::NoCommonProtocol { theirs, .. } => Some((theirs.low, theirs.high)),
        _ => None,
    });
    theirs.collect()
}

fn names(simulation: &Simulation, node: NodeIndex) -> BTreeSet<String> {
    simulation.view(node).iter().map(ToString::to_string).collect()
}

fn count_downs(simulation: &Simulation, nodes: &[NodeIndex]) -> usize {
    let events = nodes.iter().flat_map(|node| simulation.events(*node));
    events.filter(|event| matches!(event, Event::Down { .. })).count()
}

#[test]
fn overlapping_version_ranges_form_one_cluster() {
    for seed in 0..10 {
        for (ranges, unread_at_first) in
            [([(1, 1), (1, 2), (1, 2)], false), ([(1, 2), (1, 2), (1, 3)], false), ([(1, 2), (2, 2), (2, 3)], true)]
        {
            let mut simulation = Simulation::new(seed);
            let nodes = [0, 1, 2].map(|at| add(&mut simulation, &format!("n{at}"), ranges[at]));
            simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
            simulation.run_for(120 * SECOND);
            assert_eq!((names(&simulation, nodes[0]).len(), count_downs(&simulation, &nodes)), (3, 0), "seed {seed}");
            for node in nodes {
                let stats = stats(&simulation, node);
                // A node that does not know the versions of another one first sends a few datagrams that the other
                // cannot read.
                let most = if unread_at_first { 12 } else { 0 };
                assert!(stats.other_protocol <= most && stats.malformed == 0, "seed {seed}, {ranges:?}: {stats:?}");
                assert_eq!(reported_version_mismatches(&simulation, node), [], "seed {seed}, {ranges:?}");
            }
        }
    }
}

#[test]
fn disjoint_version_ranges_stay_apart_and_report_it_once() {
    for seed in 0..10 {
        let mut simulation = Simulation::new(seed);
        let (old, new) = (add(&mut simulation, "old", (1, 1)), add(&mut simulation, "new", (2, 2)));
        simulation.run_for(600 * SECOND);
        assert_eq!(
            (reported_version_mismatches(&simulation, old), reported_version_mismatches(&simulation, new)),
            (vec![(2, 2)], vec![(1, 1)]),
            "seed {seed}"
        );
        for node in [old, new] {
            assert_eq!(simulation.status(node).unwrap().members.len(), 1, "seed {seed}");
            let stats = stats(&simulation, node);
            assert_eq!(stats.malformed, 0, "seed {seed}: {stats:?}");
        }
    }
}

/// The member `both` has a version in common with the joining node, but the member `old` has none.
#[test]
fn a_node_without_a_version_in_common_with_each_member_is_kept_out() {
    for seed in 0..10 {
        let mut simulation = Simulation::new(seed);
        let old = add(&mut simulation, "old", (1, 1));
        let both = add(&mut simulation, "both", (1, 2));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let new = add(&mut simulation, "new", (2, 2));
        simulation.run_for(120 * SECOND);
        assert_ne!(simulation.status(new).unwrap().phase, Phase::Clustered, "seed {seed}");
        assert_eq!(reported_version_mismatches(&simulation, new), [(1, 1)], "seed {seed}");
        assert_eq!(reported_version_mismatches(&simulation, old), [(2, 2)], "seed {seed}");
        assert!(simulation.converged(&[old, both]), "seed {seed}");
        assert_eq!(count_downs(&simulation, &[old, both, new]), 0, "seed {seed}");
        simulation.kill(old);
        simulation.run_until(30 * SECOND, |simulation| simulation.converged(&[both, new])).unwrap();
    }
}

/// This holds in whatever order the nodes meet, one by one or as islands.
#[test]
fn all_members_of_a_view_have_a_common_version() {
    let mut wrong = Vec::new();
    for seed in (Seeds { quick: 10, long: 40 }).range() {
        let mut simulation = Simulation::new(seed);
        let ranges = [("old", (1, 1)), ("both", (1, 2)), ("new", (2, 2)), ("other", (1, 2))];
        let mut nodes = Vec::new();
        let mut cuts = Vec::new();
        for at in 0..4 {
            let (name, range) = ranges[(at + (seed / 2 % 4) as usize) % 4];
            nodes.push(add(&mut simulation, name, range));
            if at >= 2 && seed % 2 == 0 {
                cuts.push(simulation.network().cut(&nodes[..2], &nodes[at..]));
            }
            simulation.run_for(Duration::from_millis(500 + seed % 3 * 1_500));
        }
        simulation.run_for(10 * SECOND);
        drop(cuts);
        simulation.run_for(120 * SECOND);
        let before = count_downs(&simulation, &nodes);
        simulation.run_for(120 * SECOND);
        let accused = count_downs(&simulation, &nodes) - before;
        let views: Vec<_> = nodes.iter().map(|node| names(&simulation, *node)).collect();
        let mixed = views.iter().any(|names| names.contains("old") && names.contains("new"));
        let told = nodes.iter().any(|node| !reported_version_mismatches(&simulation, *node).is_empty());
        if mixed || !told || accused > 0 {
            wrong.push(format!("seed {seed}: {views:?}, told: {told}, found dead at rest: {accused}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
