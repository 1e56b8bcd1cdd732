//! Cuts, and how they heal.

use std::time::Duration;

use super::network::{Network, identity};
use crate::id::ReplicaId;
use crate::membership::{SwimState, SwimTiming};

#[cfg(feature = "slow-tests")]
#[test]
fn separated_halves_merge_within_five_seconds() {
    for (size, seed) in [(2, 1), (2, 2), (20, 1), (20, 2), (20, 3)] {
        let mut network = Network::with_joined_nodes(size, &SwimTiming::lan(), seed);
        for node in 0..size / 2 {
            network.side[node] = 1;
        }
        network.run_until(Duration::from_secs(40), |network| network.all_have_member_count(size / 2 - 1));
        network.run_for(Duration::from_secs(10));
        network.side.fill(0);
        let took = network.run_until(Duration::from_secs(5), Network::is_converged);
        println!("{size} nodes, seed {seed}: whole after {took:?}");
    }
}

#[test]
fn a_node_cut_off_from_all_others_comes_back() {
    let mut network = Network::with_joined_nodes(6, &SwimTiming::lan(), 4);
    network.side[3] = 1;
    network.run_until(Duration::from_secs(40), |network| {
        network.live_member_counts().iter().enumerate().all(|(node, count)| *count == if node == 3 { 0 } else { 4 })
    });
    network.side[3] = 0;
    let took = network.run_until(Duration::from_secs(5), Network::is_converged);
    println!("back after {took:?}");
}

#[test]
fn a_node_that_lost_all_members_notifies_no_more_suspects() {
    let timing = SwimTiming::lan();
    let mut network = Network::with_joined_nodes(3, &timing, 5);
    // One member is declared Down while it is suspected, the other one without a suspicion.
    network.side[0] = 1;
    network.with_node(0, |swim, now| swim.suspect(now, ReplicaId(2)));
    network.with_node(0, |swim, now| swim.declare_down(now, ReplicaId(2)));
    network.with_node(0, |swim, now| swim.declare_down(now, ReplicaId(3)));
    let sent = network.swim(0).stats();
    network.run_for(timing.suspicion * 2);
    assert_eq!(network.swim(0).stats().suspects_told, sent.suspects_told);
    assert!(network.swim(0).members().all(|(_, state)| state == SwimState::Down));
    assert_eq!(network.swim(0).identity(), &identity(0));
}
