//! Joins of a large cluster, whose members list a joining node on the word of its contact node.

use unisono::internal::store::TableName;
use unisono::internal::testkit::Rng;
use unisono::security::Mode;
use unisono::testkit::{NetworkRule, NodeOptions, Simulation, Skew};

use crate::change_cost::idle_cluster_with;
use crate::seeds::{Seeds, run_all};
use crate::workloads::keys::key;
use crate::workloads::{MS, SECOND};

const MEMBERS: usize = 40;

fn converge(simulation: &mut Simulation) {
    simulation.run_until(120 * SECOND, Simulation::all_converged).unwrap();
}

/// The pings of addresses, and their answers, that one more node causes.
fn pings_of_a_join(simulation: &mut Simulation) -> u64 {
    simulation.account();
    simulation.add(NodeOptions::named(&format!("late{}", simulation.nodes().len())));
    converge(simulation);
    let sent = simulation.take_account();
    sent.into_iter().filter(|(kind, _)| kind == "ping of an address").map(|(_, (count, _))| count).sum()
}

#[test]
fn most_members_of_a_large_cluster_do_not_ping_a_joiner() {
    let (mut simulation, _) = idle_cluster_with(1, 2 * MEMBERS, |options| options);
    let pings: u64 = (0..3).map(|_| pings_of_a_join(&mut simulation)).sum();
    // Without tokens, each join costs a ping and a pong for each member.
    assert!(pings < 4 * MEMBERS as u64, "{pings}");
}

/// Nodes join during splits and losses, and some of them die or pause within their admission. Some have wrong clocks,
/// and some run the last release.
fn join_with_faults(seed: u64) {
    let mut rng = Rng::new(seed);
    let keys: Vec<_> = rng.percent(30).then(|| key(0)).into_iter().collect();
    let mut simulation = Simulation::new(seed);
    let next_options = |simulation: &Simulation| {
        let options = NodeOptions::named(&format!("n{}", simulation.nodes().len()));
        if keys.is_empty() { options } else { options.keys(&keys, Mode::Require) }
    };
    let add = |simulation: &mut Simulation| simulation.add(next_options(simulation));
    let members: Vec<_> = (0..MEMBERS).map(|_| add(&mut simulation)).collect();
    converge(&mut simulation);
    let network = simulation.network();
    let loss = network.add(NetworkRule::loss(*rng.pick(&[0.0, 0.05])));
    let split = rng.percent(40).then(|| network.cut(&members[..MEMBERS / 2], &members[MEMBERS / 2..]));
    let mut paused = Vec::new();
    for _ in 0..6 {
        let options = next_options(&simulation);
        let node = simulation.add(match rng.below(8) {
            0 => options.skew(Skew::ahead(3_600 * SECOND)),
            1 => options.skew(Skew::behind(3_600 * SECOND)),
            2 => options.last_release(),
            _ => options,
        });
        simulation.run_for(MS * *rng.pick(&[1, 3, 10, 100, 3_000]));
        match rng.below(4) {
            0 => simulation.unplug(node),
            1 => {
                simulation.pause(node);
                paused.push(node);
            }
            _ => {}
        }
    }
    simulation.run_for(SECOND * *rng.pick(&[0, 20]));
    for node in paused {
        simulation.resume(node);
    }
    drop((loss, split));
    converge(&mut simulation);

    // The first datagram between two members needs no repair, also if it has to wait for a handshake.
    let joiner = add(&mut simulation);
    converge(&mut simulation);
    let table = TableName::new("cars").unwrap();
    simulation.put(joiner, &table, b"key", b"value").unwrap();
    simulation.run_for(20 * MS);
    for node in simulation.alive() {
        assert_eq!(simulation.view(node).len(), simulation.alive().len());
        assert!(simulation.store(node).get(&table, b"key").is_some(), "seed {seed}: {}", simulation.name(node));
    }
}

#[test]
fn all_live_nodes_end_in_one_view_whatever_happens_during_their_admission() {
    run_all(Seeds { quick: 3, long: 8 }, join_with_faults);
}
