//! How often members repeat what they learn.

use std::time::Duration;

use super::network::{Network, identity};
use crate::membership::{MemberRecord, SwimState, SwimTiming};

/// How many datagrams 30 nodes send in the second after 29 of them received the same news of the last one.
fn datagrams_sent_after_update(reaches_all: Option<bool>) -> u64 {
    let mut network = Network::with_joined_nodes(30, &SwimTiming::lan(), 1);
    network.run_for(Duration::from_secs(20));
    let before = network.sent;
    for node in 0..29 {
        let news = vec![MemberRecord { identity: identity(29), incarnation: 1, state: SwimState::Alive }];
        if let Some(reaches_all) = reaches_all {
            network.with_node(node, |swim, now| swim.apply_pushed_records(now, identity(0).replica, news, reaches_all));
        }
    }
    network.run_for(Duration::from_secs(1));
    network.sent - before
}

#[cfg(feature = "slow-tests")]
#[test]
fn news_that_reaches_all_members_directly_costs_no_gossip() {
    let [idle, direct, gossiped] = [None, Some(true), Some(false)].map(datagrams_sent_after_update);
    println!("{idle} datagrams without news, {direct} with direct news, {gossiped} with gossip alone");
    assert!(direct <= idle + 29 / 2, "{direct} instead of {idle}");
    assert!(gossiped >= idle + 5 * 29, "{gossiped} instead of {idle}");
}

/// When all of 30 nodes know a joining node that announces itself to one of them, if its contact node tells no other
/// node.
fn time_until_joiner_is_known(is_direct: bool) -> Duration {
    let timing = SwimTiming::lan();
    let mut network = Network::new(31, &timing, 1);
    for node in 1..30 {
        network.with_node(node, |swim, now| swim.announce(now, identity(0).address));
        network.run_for(Duration::from_millis(10));
        network.push_pull(node, 0);
    }
    (1..30).for_each(|node| network.push_pull(node, 0));
    network.run_for(Duration::from_secs(20));
    for node in 0..30 {
        network.with_node(node, |swim, _| swim.set_contact_nodes_announce_joins(is_direct));
    }
    network.with_node(30, |swim, now| swim.announce(now, identity(7).address));
    let joiner = identity(30).replica;
    network
        .run_until(Duration::from_secs(10), |network| (0..30).all(|node| network.swim(node).member(joiner).is_some()))
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_without_a_contact_node_becomes_known_a_little_later() {
    let [direct, gossiped] = [true, false].map(time_until_joiner_is_known);
    println!("{direct:?} instead of {gossiped:?}");
    assert!(direct < gossiped + 3 * SwimTiming::lan().probe_period);
}
