//! Scenarios that take a day of virtual time. The short ones are in `tests/all/scenarios.rs`.

use unisono::internal::engine::Event;
use unisono::internal::roles::RoleSpec;
use unisono::internal::store::TableName;
use unisono::testkit::{NodeOptions, Simulation};

use crate::workloads::SECOND;
use crate::workloads::scenarios::put;

/// Two islands are separate for more than a day. Each forgets the other long before that, and then they meet.
#[test]
fn islands_that_lived_apart_for_a_day_meet_and_lose_nothing() {
    let mut simulation = Simulation::new(1);
    let options = |name| NodeOptions::named(name).role(RoleSpec::new("one"));
    let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(options(name)));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    put(&mut simulation, nodes[0], "before");
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
    let day = 26 * 3_600 * SECOND;
    simulation.run_for(day);
    // Only the first member to evict a node reports it. The others get the changed roster.
    for island in [&nodes[..2], &nodes[2..]] {
        let mut events = island.iter().flat_map(|node| simulation.events(*node));
        assert!(events.any(|event| matches!(event, Event::Evicted { .. })));
        assert!(island.iter().all(|node| simulation.status(*node).unwrap().members.len() == island.len()));
    }
    put(&mut simulation, nodes[1], "here");
    put(&mut simulation, nodes[2], "there");
    simulation.run_for(60 * SECOND);
    cut.heal();
    let met = |simulation: &Simulation| simulation.all_converged() && simulation.running("one").len() == 1;
    let took = simulation.run_until(40 * SECOND, met).unwrap();
    println!("healed after {took:?}");
    for node in nodes {
        for key in ["before", "here", "there"] {
            let value = simulation.store(node).get(&TableName::new("lot").unwrap(), key.as_bytes());
            assert!(value.is_some(), "{node:?} has no {key:?}");
        }
    }
}
