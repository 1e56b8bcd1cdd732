//! Clusters with keys. Tests whose names begin with a project and a number repeat what happened to its users.
//!
//! Attacks on single datagrams and streams are in `src/encryption/tests` and `src/driver/tests/keys.rs`.

mod operator;
mod rotation;
mod secrecy;

use std::time::Duration;

use unisono::internal::wire;
use unisono::security::Mode;
use unisono::testkit::{NodeOptions, Simulation};

use crate::workloads::keys::{bytes_of, cluster, forged_counter, key, moved_introduction, set_keys};
use crate::workloads::{SECOND, sample};

const NAMES: [&str; 3] = ["larry", "gary", "harry"];

#[test]
fn a_forged_counter_does_not_move_the_replay_window() {
    for seed in sample(0..3) {
        assert_eq!(forged_counter(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn an_introduction_from_a_forged_source_binds_no_address() {
    for seed in sample(0..3) {
        assert_eq!(moved_introduction(seed), Ok(()), "seed {seed}");
    }
}
