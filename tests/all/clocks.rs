//! A clock that is wrong by an hour, and changes while the node runs, does no lasting harm.

use std::time::Duration;

use unisono::internal::engine::Event;
use unisono::internal::roles::RoleSpec;
use unisono::internal::store::TableName;
use unisono::testkit::Skew;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

const SECOND: Duration = Duration::from_secs(1);
const HOUR_MS: i64 = 3_600_000;

fn lot() -> TableName {
    TableName::new("lot").unwrap()
}

/// Each node overwrites the value of the previous one, and all nodes must hold the last value.
fn in_turn(simulation: &mut Simulation, nodes: &[NodeIndex], key: &str) {
    for (number, node) in nodes.iter().enumerate() {
        let value = format!("{number}");
        simulation.put(*node, &lot(), key.as_bytes(), value.as_bytes()).unwrap();
        simulation.run_until(5 * SECOND, Simulation::all_converged).unwrap();
        for node in nodes {
            let held = simulation.store(*node).get(&lot(), key.as_bytes());
            assert_eq!(held.as_deref(), Some(value.as_bytes()), "{key} at {node:?}, seed {}", simulation.seed());
        }
    }
}

fn an_hour_off(seed: u64, off_ms: i64) {
    let mut simulation = Simulation::new(seed);
    let nodes: Vec<_> = (0..5)
        .map(|number| simulation.add(NodeOptions::named(&format!("n{number}")).role(RoleSpec::new("one"))))
        .collect();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    let wrong = nodes[usize::try_from(seed).unwrap() % 5];
    for step in 0..6 {
        // The error changes back and forth, so earlier measurements of it are out of date.
        simulation.set_skew(wrong, Skew::from_millis(if step % 2 == 0 { off_ms } else { off_ms / 2 }));
        simulation.run_for(5 * SECOND);
        in_turn(&mut simulation, &nodes, &format!("step {step}"));
        // A row that all nodes hold and one removes must be gone on all nodes permanently.
        simulation.remove(nodes[step % 5], &lot(), format!("step {step}").as_bytes()).unwrap();
        simulation.run_for(5 * SECOND);
    }
    simulation.set_skew(wrong, Skew::from_millis(0));
    simulation.run_for(2 * SECOND);
    in_turn(&mut simulation, &nodes, "after");
    for node in &nodes {
        let now = simulation.now_at(*node);
        let stamp = simulation.store(*node).tick(now).as_millis();
        assert!(stamp.abs_diff(now.wall_ms) < 1_500, "{node:?} stamps {stamp} at {}, seed {seed}", now.wall_ms);
        let rows = simulation.store(*node).table(&lot()).snapshot().iter().count();
        assert_eq!(rows, 1, "{node:?}, seed {seed}");
        assert!(!simulation.events(*node).iter().any(|event| matches!(event, Event::Down { .. })), "seed {seed}");
    }
    // Stable time passes all removals when the true time has passed the last stamp of the wrong clock, or earlier.
    let late = Duration::from_millis(off_ms.unsigned_abs()) + 60 * SECOND;
    simulation.run_for(if off_ms > 0 { late } else { 60 * SECOND });
    for node in &nodes {
        assert_eq!(simulation.store(*node).stats().tombstones, 0, "{node:?}, seed {seed}");
    }
    assert_eq!(simulation.running("one").len(), 1);
}

/// A host without a battery begins in 1970, and a damaged clock may show any year.
#[test]
fn a_node_joins_whatever_year_its_clock_shows() {
    const CENTURY_MS: i64 = 876_600 * HOUR_MS;
    for seed in 0..6 {
        let mut simulation = Simulation::new(seed);
        let mut nodes: Vec<_> =
            (0..3).map(|number| simulation.add(NodeOptions::named(&format!("n{number}")))).collect();
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let since_1970 = i64::try_from(simulation.now_at(nodes[0]).wall_ms).unwrap();
        let off_ms = if seed % 2 == 0 { -since_1970 } else { 3 * CENTURY_MS };
        nodes.push(simulation.add(NodeOptions::named("n3").skew(Skew::from_millis(off_ms))));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        in_turn(&mut simulation, &nodes, "joined");
        simulation.restart(nodes[3]);
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        in_turn(&mut simulation, &nodes, "restarted");
    }
}

#[test]
fn a_clock_an_hour_ahead_does_no_lasting_harm() {
    (0..5).for_each(|seed| an_hour_off(seed, HOUR_MS));
}

#[test]
fn a_clock_an_hour_behind_does_no_lasting_harm() {
    (5..10).for_each(|seed| an_hour_off(seed, -HOUR_MS));
}
