//! Trials of whole nodes: durable tables, saved entities, alarms, jobs, messages and a timer, under one nemesis.
//!
//! ```text
//!   seed ─▶ Setup: hosts, workloads, kinds of faults
//!             nemesis ─▶ World ── what callers were told ─▶ checks ── if one fails ─▶ a known anomaly, or the end
//!                └─────▶ FaultLog: which fault puts which calls at risk ──────────────────▲
//! ```
//!
//! `UNISONO_SEEDS=20000 UNISONO_FIRST_SEED=5000 cargo test-long --test simulations node_trials::nothing` runs more trials
//! than usual, with other seeds. `UNISONO_SEEDS=1` prints each step. With `UNISONO_HISTORIES=FILE`, the histories that
//! must be linearizable are written to that file, for `tests/histories`.

mod archive;
mod clocks;
mod counter_ledger;
mod disks;
mod events;
mod failovers;
mod fault_log;
mod hosts;
mod jobs;
pub(crate) mod leave_ledger;
mod ledgers;
mod lone_node;
mod named_calls;
mod nemesis;
mod network_faults;
mod old_disks;
pub(crate) mod pause_ledger;
mod process_faults;
pub(crate) mod restart_ledger;
mod saved_attempts;
pub(crate) mod server_ledger;
mod setup;
mod starts;
mod table_history;
mod table_workload;
mod tables;
mod topics_and_timers;
mod transfers;
mod web_nodes;

use unisono::internal::sabotage::break_rules;
use unisono::internal::testkit::{CheckTally, Rng};
use unisono::testkit::TestCluster;

use self::hosts::World;
pub(crate) use self::setup::{Focus, Setup};
use crate::seeds::{SeedResults, Seeds};

/// What a trial leaves.
pub(crate) struct Outcome {
    tally: CheckTally,
    /// Those of the entities that no fault has put at risk.
    histories: String,
}

/// Panics if a check fails without a known anomaly.
pub(crate) fn run_trial(seed: u64) -> Outcome {
    run_trial_with(seed, Setup::draw)
}

fn run_trial_with(seed: u64, draw: fn(&mut Rng) -> Setup) -> Outcome {
    TestCluster::run(seed, |cluster| async move {
        let world = run_world(cluster, draw).await;
        Outcome { tally: world.faults.tally.take(), histories: world.ledgers.histories }
    })
}

/// Returns the cluster after the trial.
pub(crate) async fn run_on(cluster: TestCluster, draw: fn(&mut Rng) -> Setup) -> TestCluster {
    run_world(cluster, draw).await.cluster
}

async fn run_world(cluster: TestCluster, draw: fn(&mut Rng) -> Setup) -> World {
    let mut rng = Rng::new(cluster.seed());
    let setup = draw(&mut rng).with_turn_of(cluster.seed());
    let mut world = World::new(cluster, setup, rng);
    world.run().await;
    world
}

#[test]
fn nothing_acknowledged_is_lost_or_doubled() {
    let run = SeedResults::collect(Seeds { quick: 60, long: 10_000 }, |seed| {
        let _broken = break_rules(&crate::workloads::broken_rules());
        run_trial(seed)
    });
    let mut tally = CheckTally::default();
    let mut histories = String::new();
    for outcome in &run.results {
        tally.add(&outcome.tally);
        histories += &outcome.histories;
    }
    if let Some(path) = std::env::var_os("UNISONO_HISTORIES") {
        std::fs::write(path, histories).unwrap();
    }
    crate::known_anomalies::report(&tally);
    let outcomes = run.expect_no_failure();
    for (check, percent) in tally.checks() {
        assert!(outcomes.len() < 200 || percent > 0, "the trials are too tame for this check: {check}");
    }
}

/// The same world with the example `transfers`, and with absences of ten minutes.
#[test]
fn transfers_keep_the_sum() {
    run_variant(Setup::draw_with_transfers);
}

#[test]
fn non_voting_web_nodes_and_overload_leave_one_history() {
    run_variant(Setup::draw_with_web_nodes);
}

fn run_variant(draw: fn(&mut Rng) -> Setup) {
    let run = SeedResults::collect(Seeds { quick: 15, long: 5_000 }, |seed| run_trial_with(seed, draw).tally);
    let mut tally = CheckTally::default();
    for of_trial in &run.results {
        tally.add(of_trial);
    }
    crate::known_anomalies::report(&tally);
    run.expect_no_failure();
}
