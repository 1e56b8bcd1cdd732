//! A role that keeps failing stops the roles that it is kept apart from ever more rarely.

use unisono::role::Balance;
use unisono::testkit::TestCluster;

use crate::seeds::Seeds;
use crate::workloads::failing_leaders::{Blockers, FailingLeader, HOSTS};

/// Runs a test with each kind of blockers, and tells it how many instances one displacement stops at most.
fn in_each_cluster(test: impl AsyncFn(&TestCluster, FailingLeader, u32, String)) {
    let kinds = [
        (Blockers::Singletons(3), 1),
        (Blockers::Replicas, 1),
        (Blockers::OnEveryNode, 1),
        (Blockers::Singletons(6), 2),
    ];
    for (first_seed, (blockers, stops)) in (0..).zip(kinds) {
        for seed in (Seeds { quick: 1, long: 3 }).range().map(|round| (first_seed + round) % 3) {
            let balance = [Balance::Even, Balance::Sticky, Balance::Rendezvous][usize::try_from(seed).unwrap()];
            TestCluster::run(seed, async |cluster| {
                let leader = FailingLeader::start(&cluster, blockers, balance).await;
                // By hash, instances also move to each node that the leader has left.
                let stops = if balance == Balance::Rendezvous { 3 * stops } else { stops };
                test(&cluster, leader, stops, format!("{blockers:?}, {balance}")).await;
            });
        }
    }
}

#[test]
fn an_outage_of_two_minutes_causes_three_displacements() {
    in_each_cluster(async |_, leader, stops, case| {
        let late = leader.outage(120).await;
        assert!(
            leader.healthy_stops() <= 3 * stops && late <= 11,
            "{case}: {} stops, {late} s",
            leader.healthy_stops()
        );
    });
}

#[test]
fn the_delay_doubles_up_to_five_minutes_and_is_forgotten() {
    in_each_cluster(async |cluster, leader, stops, case| {
        let late = leader.outage(1_800).await;
        assert!(
            leader.healthy_stops() <= 9 * stops && late <= 11,
            "{case}: {} stops, {late} s",
            leader.healthy_stops()
        );
        assert_eq!(leader.seconds_without_leader(600).await, 0, "{case}");
        leader.cut_off(&[cluster.running("leader")[0].as_str()]);
        assert!(leader.seconds_without_leader(60).await <= 6, "{case}");
    });
}

#[test]
fn a_leader_that_fails_on_one_host_moves_at_once() {
    in_each_cluster(async |cluster, leader, stops, case| {
        leader.cut_off(&[cluster.running("leader")[0].as_str()]);
        let gap = leader.seconds_without_leader(600).await;
        assert!(leader.healthy_stops() <= stops && gap <= 6, "{case}: {} stops, {gap} s", leader.healthy_stops());
    });
}

#[test]
fn a_leader_tries_each_of_the_nodes_with_the_fewest_blockers() {
    for healthy in HOSTS {
        in_each_cluster(async |cluster, leader, _, case| {
            let roles = cluster.node("a").roles();
            let hosts: Vec<_> = roles.iter().flat_map(|role| role.running()).map(|host| host.node.as_str()).collect();
            let on = |name: &str| hosts.iter().filter(|host| **host == name).count();
            let leads = cluster.running("leader")[0].to_string();
            if HOSTS.into_iter().any(|other| other != leads && on(other) < on(healthy)) {
                return;
            }
            leader.cut_off(&Vec::from_iter(HOSTS.into_iter().filter(|host| *host != healthy)));
            let gap = leader.seconds_without_leader(300).await;
            assert!(gap <= 120, "{case}, only {healthy}: {gap} s");
        });
    }
}
