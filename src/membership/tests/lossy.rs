//! Many nodes on a network that loses every fourth datagram.

use std::time::Duration;

use super::network::Network;
use crate::membership::SwimTiming;

/// Runs the network for some virtual time. Returns the forced rejoins, the filter hits and the datagrams sent.
fn run_lossy_network(size: usize, seconds: u64, unfiltered: bool, seed: u64) -> (u64, u64, u64) {
    let mut network = Network::with_joined_nodes(size, &SwimTiming::lan(), seed);
    for swim in network.nodes.iter_mut().flatten() {
        swim.unfiltered = unfiltered;
    }
    network.loss = 0.25;
    network.run_for(Duration::from_secs(seconds));
    let dropped = network.nodes.iter().flatten().map(|swim| swim.stats().turn_undead_dropped).sum();
    network.loss = 0.0;
    let rejoins = network.total_renewals();
    // Without the filter, late rejoins reach some members by push-pull only, which does not run here.
    if !unfiltered {
        network.run_until(Duration::from_secs(15), Network::is_converged);
    }
    (rejoins, dropped, network.sent)
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_outbox_filter_prevents_needless_rejoins() {
    let (nodes, seconds) = if std::env::var_os("UNISONO_LONG").is_some() { (100, 120) } else { (25, 40) };
    let (with, dropped, sent) = run_lossy_network(nodes, seconds, false, 1);
    // A quarter of the time is enough to see the effect.
    let (without, _, _) = run_lossy_network(nodes, seconds / 4, true, 1);
    println!(
        "forced rejoins with filter {with} ({dropped} notices kept back, {sent} datagrams), without {without} in a quarter of the time"
    );
    assert!(dropped > 0);
    assert!(without > 10 * with.max(1), "the filter does not show: {with} with it, {without} without");
}
