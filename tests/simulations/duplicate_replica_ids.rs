//! A replica id that two processes use: rows forged in the name of a node, and a copy of a running process.

use std::time::Duration;

use unisono::ReplicaId;
use unisono::internal::engine::{Event, Phase};
use unisono::internal::roles::RoleSpec;
use unisono::internal::store::TableName;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use crate::workloads::SECOND;

fn lot() -> TableName {
    TableName::new("lot").unwrap()
}

/// Writes at a node. Returns the key if the node took the write.
fn put(simulation: &mut Simulation, node: NodeIndex, key: String) -> Option<String> {
    simulation.put(node, &lot(), key.as_bytes(), b"value").is_ok().then_some(key)
}

fn first_missing_key<'a>(simulation: &Simulation, node: NodeIndex, keys: &'a [String]) -> Option<&'a String> {
    keys.iter().find(|key| simulation.store(node).get(&lot(), key.as_bytes()).is_none())
}

/// Whether a node gives way to another process of its name.
fn has_left(simulation: &Simulation, node: NodeIndex) -> bool {
    simulation.status(node).is_some_and(|status| status.phase == Phase::Left && status.name_taken_by.is_some())
}

fn former_id(event: &Event) -> Option<ReplicaId> {
    if let Event::ReplicaChanged { old, .. } = event { Some(*old) } else { None }
}

fn starts_or_stops_lamp(event: &Event) -> bool {
    matches!(event, Event::RoleStarted { role, .. } | Event::RoleStopped { role, .. } if role == "lamp")
}

/// Two members receive rows in harry's name: with the dots that harry uses next, and with a dot that jumps. Harry's
/// writes must reach both, and no gap may remain in any context.
pub(crate) fn forged_dots(seed: u64) -> Result<(), String> {
    let mut simulation = Simulation::new(seed);
    let nodes = ["larry", "gary", "harry"].map(|name| simulation.add(NodeOptions::named(name)));
    let [larry, gary, harry] = nodes;
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let former = simulation.store(harry).replica();
    for ahead in [1, 2, 1_000_000] {
        let key = format!("forged {ahead}");
        simulation.forge(&lot(), key.as_bytes(), harry, ahead, gary, larry);
        simulation.forge(&lot(), key.as_bytes(), harry, ahead, larry, gary);
    }
    simulation.run_for(Duration::from_millis(5));
    let mut written = Vec::new();
    for number in 0..10 {
        written.extend(put(&mut simulation, harry, format!("harry {number}")));
        simulation.run_for(Duration::from_millis(seed % 7));
    }
    let is_whole = |simulation: &Simulation| {
        let mut contexts = nodes.iter().map(|node| simulation.store(*node).context());
        simulation.all_converged() && contexts.all(|context| context.interval_count() == context.replicas().count())
    };
    if simulation.run_until(30 * SECOND, is_whole).is_err() {
        return Err(format!("seed {seed}: contexts differ or have gaps for good"));
    }
    for node in nodes {
        if let Some(key) = first_missing_key(&simulation, node, &written) {
            return Err(format!("seed {seed}: {node:?} lacks {key:?}"));
        }
    }
    assert_eq!(written.len(), 10);
    let changes: Vec<_> = simulation.events(harry).iter().filter_map(former_id).collect();
    assert_eq!(changes, [former], "seed {seed}: once is enough");
    assert!([larry, gary].iter().all(|node| simulation.events(*node).iter().all(|event| former_id(event).is_none())));
    Ok(())
}

#[test]
fn forged_rows_cost_no_write_and_leave_no_gap() {
    (0..20).for_each(|seed| forged_dots(seed).unwrap());
}

/// A virtual machine is cloned while its node runs. Both copies write with the same dots. No write may be lost, one
/// copy keeps the name and its task, and each role runs as often as asked for.
#[test]
fn two_copies_of_a_node_lose_no_write() {
    for seed in 0..20 {
        let mut simulation = Simulation::new(seed);
        simulation.record();
        let options = |name| NodeOptions::named(name).role(RoleSpec::new("gate")).role(RoleSpec::new("lamp").count(3));
        let [larry, gary, harry] = ["larry", "gary", "harry"].map(|name| simulation.add(options(name)));
        let runs = |simulation: &Simulation| ["gate", "lamp"].map(|role| simulation.running(role).len()) == [1, 3];
        let is_up = |simulation: &Simulation| simulation.all_converged() && runs(simulation);
        simulation.run_until(20 * SECOND, is_up).unwrap();
        let mut written: Vec<String> = put(&mut simulation, harry, "before".to_owned()).into_iter().collect();
        simulation.run_for(SECOND);

        let copy = simulation.copy(harry);
        let seen = [larry, gary, harry, copy].map(|node| (node, simulation.events(node).len()));
        let shared = simulation.store(harry).replica();
        assert_eq!(simulation.store(copy).replica(), shared);
        for number in 0..20 {
            written.extend(put(&mut simulation, harry, format!("original {number}")));
            written.extend(put(&mut simulation, copy, format!("copy {number}")));
            simulation.run_for(Duration::from_millis(seed * 5));
        }
        let is_one = |simulation: &Simulation| {
            let stays = |one, other| has_left(simulation, other) && simulation.converged(&[larry, gary, one]);
            (stays(harry, copy) || stays(copy, harry)) && runs(simulation)
        };
        // The copy that gives way serves its rows until a member has them.
        let missing = |simulation: &Simulation| {
            let kept = if has_left(simulation, copy) { harry } else { copy };
            [larry, gary, kept]
                .into_iter()
                .find_map(|node| Some((node, first_missing_key(simulation, node, &written)?)))
        };
        let healed = simulation.run_until(60 * SECOND, |now| is_one(now) && missing(now).is_none());
        assert!(healed.is_ok(), "{healed:?}, missing: {:?} of {}", missing(&simulation), written.len());
        assert!(written.len() > 20, "seed {seed}: {} written", written.len());
        for node in [harry, copy] {
            let changes: Vec<_> = simulation.events(node).iter().filter_map(former_id).collect();
            assert_eq!(changes, [shared], "seed {seed}, {node:?}");
        }
        simulation.run_for(5 * SECOND);
        assert!(is_one(&simulation), "seed {seed}: it lasts");
        for (node, seen) in seen.into_iter().filter(|(node, _)| !has_left(&simulation, *node)) {
            let events = &simulation.events(node)[seen..];
            assert!(!events.iter().any(starts_or_stops_lamp), "seed {seed}, {node:?}: {events:#?}");
            assert!(simulation.serving("lamp").contains(&node), "seed {seed}, {node:?}");
        }
    }
}

/// No other member could report that there are two.
#[test]
fn two_copies_of_a_node_that_was_alone_find_each_other() {
    for seed in 0..10 {
        let mut simulation = Simulation::new(seed);
        simulation.record();
        let larry = simulation.add(NodeOptions::named("larry"));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let copy = simulation.copy(larry);
        let mut written = Vec::new();
        for node in [larry, copy] {
            written.extend(put(&mut simulation, node, format!("{node:?}")));
        }
        assert_eq!(written.len(), 2);
        let is_one = |simulation: &Simulation, one: NodeIndex, other: NodeIndex| {
            has_left(simulation, other)
                && simulation.converged(&[one])
                && first_missing_key(simulation, one, &written).is_none()
        };
        let healed = simulation.run_until(60 * SECOND, |now| is_one(now, larry, copy) || is_one(now, copy, larry));
        assert!(healed.is_ok(), "{healed:?}");
    }
}
