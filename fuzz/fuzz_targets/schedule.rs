//! Bytes as a schedule for the replicated map. Up to seven replicas write, remove, send, lose, repeat and reorder rows.
//! They start, interrupt and finish sessions, promise, collect, crash and join. Every few steps, each replica must hold
//! what the oracle computes from the writes that it knows: a known write is held, outranked or rightly collected, and
//! no removed row comes back. When the bytes end, the faults end, and all replicas must hold the same rows.
//!
//! ```text
//! .ci/fuzz schedule /tmp/corpus
//! ```
//!
//! Cluster, network, healing and oracle are those of the tests in `tests/simulations/schedule`, which use random
//! schedules. Only the source of the numbers differs.

#![no_main]
#![allow(dead_code, reason = "the tests need more of these modules")]

#[path = "../../tests/simulations/schedule/counts.rs"]
mod counts;
#[path = "../../tests/simulations/schedule/heal.rs"]
mod heal;
#[path = "../../tests/simulations/schedule/network.rs"]
mod network;
#[path = "../../tests/simulations/schedule/oracle.rs"]
mod oracle;
#[path = "../../tests/simulations/schedule/profile.rs"]
mod profile;
#[path = "../../tests/simulations/schedule/replica.rs"]
mod replica;
mod rng;
#[path = "../../tests/simulations/schedule/world.rs"]
mod world;

use libfuzzer_sys::fuzz_target;

use profile::Profile;
use rng::Rng;
use world::World;

/// Number of steps between two checks of all replicas.
const STEPS_PER_CHECK: usize = 16;

fuzz_target!(|data: &[u8]| {
    let mut rng = Rng::from_bytes(data);
    let profile = Profile::new(&mut rng);
    let nodes = profile.nodes;
    let mut world = World::new(rng, profile, &[nodes]);
    let mut steps = 0;
    while !world.rng.is_exhausted() {
        panic_on_error(world.run(1));
        steps += 1;
        if steps % STEPS_PER_CHECK == 0 {
            check_against_oracle(&world);
        }
    }
    check_against_oracle(&world);
    panic_on_error(world.heal_and_check());
    check_against_oracle(&world);
});

fn panic_on_error(outcome: Result<(), String>) {
    if let Err(why) = outcome {
        panic!("{why}");
    }
}

/// Each replica holds exactly what follows from the writes that it knows.
fn check_against_oracle(world: &World) {
    for node in &world.nodes {
        let knows = |dot| node.store.knows(dot);
        let (mut live, due, ending) =
            (node.live_rows(), world.oracle.winners(knows), world.oracle.expiring_rows(knows));
        live.retain(|place, value| ending.get(place) != Some(value));
        assert_eq!(live, due, "{} holds something else than what it knows of amounts to", node.id);
    }
}
