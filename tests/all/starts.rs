//! Starts from disks: one cluster has one history, and a wait says what it waits for.

mod quorum;
mod waits;

use unisono::role::PartitionPolicy;
use unisono::testkit::TestCluster;

use crate::workloads::saved::site::{NAMES, Site};
use crate::workloads::saved::{Order, addresses, finished_jobs, joiners, ledger, starts};
use crate::workloads::{SECOND, sample};

macro_rules! scenarios {
    ($($test:ident: $scenario:path,)+) => {$(
        #[test]
        fn $test() {
            for seed in sample(0..8) {
                assert_eq!($scenario(seed), Ok(()));
            }
        }
    )+};
}

scenarios! {
    a_fresh_version_that_was_ruled_out_does_not_win: starts::founder_is_frozen_before_the_first_save,
    nodes_that_left_at_once_find_each_other_by_their_disks: addresses::all_leave_at_once,
    stored_addresses_are_tried_until_they_answer: addresses::switch_is_up_after_the_hosts,
    an_address_is_stored_at_once: addresses::cluster_stops_just_after_a_join,
    a_majority_role_keeps_running_while_a_joiner_pulls: joiners::pull_outlasts_the_agreement,
    a_majority_role_stops_when_the_joiner_is_down: joiners::joiner_freezes,
}

#[cfg(feature = "slow-tests")]
scenarios! {
    the_long_history_outranks_that_of_an_empty_disk: starts::empty_disk_starts_first,
    a_joiner_is_on_the_other_disks_before_it_saves: starts::power_fails_just_after_a_join,
    a_lone_survivor_outranks_the_refused_version_of_a_paused_host: starts::two_of_three_fail_before_the_first_save,
    a_majority_role_keeps_running_while_an_island_arrives: joiners::island_arrives_from_afar,
    a_majority_role_stops_when_the_joiner_founds_a_cluster: joiners::joiner_gives_up_and_founds,
    the_long_history_outranks_that_of_a_joiner: starts::joiner_is_behind_a_firewall,
    a_joiner_does_not_wait_for_the_disk_of_a_dead_member: starts::node_joins_beside_a_dead_one,
    an_island_does_not_wait_for_the_disk_of_a_dead_member: starts::waiting_node_meets_a_cluster_with_a_dead_member,
    a_majority_waits_beyond_the_bound: starts::old_disk_starts_long_before_the_others,
    a_majority_role_runs_on_the_side_with_most_disks: starts::one_disk_returns_behind_a_cut,
    missing_disks_still_count_when_a_majority_has_started: starts::majority_splits_again,
    a_majority_waits_for_the_last_disk: starts::last_disk_follows_the_majority,
    a_save_needs_most_of_all_disks: starts::majority_saves_and_splits,
    an_old_disk_that_waited_apart_repeats_no_job: finished_jobs::old_disk_waits_behind_a_cut,
    an_old_disk_that_follows_the_last_one_repeats_no_job: finished_jobs::old_disk_follows_the_last_one,
    an_old_disk_that_joins_at_once_repeats_no_job: finished_jobs::old_disk_joins_just_after_the_last_one,
    an_old_disk_that_waited_apart_interrupts_no_job: finished_jobs::old_disk_arrives_during_jobs,
    no_job_finishes_twice_after_a_slow_start: finished_jobs::nodes_return_in_the_order_of_their_leaves,
    a_start_waits_for_the_disks_that_other_disks_name: starts::second_disk_names_a_third,
    a_second_restart_waits_for_the_same_disks: starts::waiting_nodes_restart,
    disks_that_have_left_are_no_majority: starts::two_leave_together_and_return_first,
    empty_disks_are_no_majority: starts::old_disk_meets_empty_ones,
    a_disk_that_the_others_have_unlisted_waits_for_no_address: addresses::unlisted_disk_restarts,
}

#[test]
fn a_lone_majority_still_needs_its_copy() {
    TestCluster::run(1, |cluster| async move {
        let mut site = Site::new(cluster);
        site.spec = site.spec.require_copy().partition(PartitionPolicy::Majority);
        let node = site.start("a").await;
        ledger(&node, 1).call(Order::Deposit(1)).await.unwrap_err();
        site.start("b").await;
        assert_eq!(ledger(&node, 1).call(Order::Deposit(2)).await, Ok(vec![2]));
    });
}

fn assert_no_alarm(site: &Site) {
    for name in NAMES {
        let story = site.cluster.node(name).story().to_string();
        assert!(!story.contains("may run again") && !story.contains("rows reappeared"), "{story}");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_returns_to_an_idle_cluster_raises_no_alarm() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let site = Site::new(cluster);
        site.open(&NAMES).await;
        for name in NAMES {
            site.cluster.node(name).leave().await.unwrap();
            site.cluster.advance(50 * SECOND).await;
            site.start(name).await;
            site.cluster.advance(30 * SECOND).await;
            assert_no_alarm(&site);
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn nodes_that_start_one_after_the_other_raise_no_alarm() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let site = Site::new(cluster);
        site.open(&NAMES).await;
        for name in NAMES {
            site.cluster.node(name).leave().await.unwrap();
            site.cluster.advance(30 * SECOND).await;
        }
        for name in NAMES {
            site.start(name).await;
            site.cluster.advance(30 * SECOND).await;
        }
        assert_no_alarm(&site);
    });
}
