//! A data directory that returns under another name costs its former holder the vote, and nothing else.

use unisono::testkit::{NodeOptions, TestCluster};

use crate::majority_starts::{start_with_volume_of, voters};
use crate::seeds::Seeds;
use crate::web_nodes::{join, with_one_history};
use crate::workloads::SECOND;
use crate::workloads::copied_disks::{leaders_among_clones, removed_rows_after_snapshot};
use crate::workloads::renamed_hosts;
use crate::workloads::saved::site::{NAMES, Site};

async fn move_all_volumes(site: &Site) {
    for (former, name) in NAMES.into_iter().zip(["x", "y", "z"]) {
        site.cluster.unplug(former);
        start_with_volume_of(site, former, name).await;
        site.cluster.advance(6 * SECOND).await;
    }
}

#[test]
fn removed_rows_stay_removed_when_the_original_of_a_snapshot_returns() {
    TestCluster::run_seeds(0..5, async |cluster| assert_eq!(removed_rows_after_snapshot(&cluster).await, 0));
}

#[test]
fn hosts_from_one_image_keep_one_majority() {
    TestCluster::run_seeds(0..5, async |cluster| assert_eq!(leaders_among_clones(&cluster).await, [1; 20]));
}

#[test]
fn the_original_votes_again_when_it_returns_and_never_loses_its_vote_again() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let _first = site.cluster.partition(&[&["c"]]);
        site.cluster.advance(10 * SECOND).await;
        start_with_volume_of(site, "c", "copy").await;
        let _second = site.cluster.partition(&[&["c"]]);
        site.cluster.advance(10 * SECOND).await;
        assert_eq!(voters(site, "a").await, 3);
        site.cluster.heal();
        site.cluster.advance(10 * SECOND).await;
        assert_eq!([voters(site, "a").await, voters(site, "c").await], [4, 4]);
        let _third = site.cluster.partition(&[&["c"]]);
        site.cluster.advance(10 * SECOND).await;
        assert_eq!(voters(site, "a").await, 4);
    });
}

#[test]
fn a_withdrawal_survives_restarts_in_turn_and_a_rollback() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        move_all_volumes(site).await;
        for name in ["x", "y", "z"] {
            site.cluster.node(name).leave().await.unwrap();
            site.cluster.set_engine_options(name, NodeOptions::named(name).last_release());
            join(site, site.host(name)).await;
            site.cluster.advance(5 * SECOND).await;
            assert_eq!((voters(site, name).await, site.gate_hosts().len()), (3, 1));
        }
        site.audit("x").await;
    });
}

#[test]
fn later_holders_of_a_directory_that_was_once_shared_regain_their_majority() {
    with_one_history(async |site| {
        site.open(&["a", "b", "c", "d", "e"]).await;
        site.cluster.freeze("c");
        site.cluster.advance(10 * SECOND).await;
        start_with_volume_of(site, "c", "twin").await;
        site.cluster.advance(10 * SECOND).await;
        site.cluster.resume("c");
        site.cluster.advance(10 * SECOND).await;
        site.cluster.unplug("c");
        for [former, name] in [["twin", "x"], ["x", "y"], ["y", "z"]] {
            site.cluster.unplug(former);
            site.cluster.advance(10 * SECOND).await;
            start_with_volume_of(site, former, name).await;
            site.cluster.advance(10 * SECOND).await;
            assert_eq!((voters(site, "a").await, site.gate_hosts().len()), (7, 1), "{name}");
        }
    });
}

#[test]
fn the_last_leave_does_not_wait_for_the_former_holder_of_a_directory() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        site.cluster.unplug("c");
        start_with_volume_of(site, "c", "d").await;
        site.cluster.advance(20 * SECOND).await;
        for name in ["a", "b"] {
            site.cluster.node(name).leave().await.unwrap();
        }
        let began = site.cluster.elapsed();
        site.cluster.node("d").leave().await.unwrap();
        assert!(site.cluster.elapsed() - began < SECOND);
    });
}

#[test]
fn former_holders_keep_no_dropped_role_running() {
    let seconds = TestCluster::run(1, async |cluster| renamed_hosts::seconds_of_dropped_role(&cluster).await);
    assert!((280..=300).contains(&seconds), "{seconds} s");
}

#[test]
fn former_holders_delay_no_rollback() {
    let seconds = TestCluster::run(1, async |cluster| renamed_hosts::seconds_until_rollback(&cluster).await);
    assert!(seconds <= 10, "{seconds} s");
}

#[test]
fn former_holders_have_no_say_about_the_time() {
    let seconds = TestCluster::run(1, async |cluster| renamed_hosts::seconds_until_time_follows(&cluster).await);
    assert!(seconds <= 60, "{seconds} s");
}

#[test]
fn a_slow_node_notices_that_it_is_late_although_former_holders_are_down() {
    TestCluster::run_seeds(Seeds { quick: 1, long: 3 }.range(), async |cluster| {
        let seconds = renamed_hosts::seconds_with_two_instances_beside_slow_node(&cluster).await;
        assert!(seconds <= 20, "{seconds} s");
    });
}
