//! Disks that return after a long time, together, or as copies.

use crate::workloads::returning_disks::*;
use crate::workloads::sample;

#[cfg(feature = "slow-tests")]
#[test]
fn a_cluster_that_was_off_for_a_month_starts_with_its_rows() {
    for seed in 0..3 {
        assert_eq!(all_are_off_for_a_month(seed), Ok(()));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn with_min_nodes_no_node_writes_or_runs_a_role_before_the_disks_are_merged() {
    for seed in sample(0..18) {
        assert_eq!(disks_start_with_min_nodes(seed), Ok(()));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_copy_is_refused_while_its_original_runs() {
    for seed in sample(0..4) {
        assert_eq!(copy_starts_beside_its_original(seed), Ok(()));
    }
}

#[test]
fn a_disk_reports_rows_of_another_type() {
    for seed in sample(0..3) {
        assert_eq!(disk_meets_another_type(seed), Ok(()), "seed {seed}");
    }
}
