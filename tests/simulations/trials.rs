//! Whole engines under hostile schedules: a trial injects faults, stops, and requires that the cluster heals.
//!
//! The seed determines the whole trial.
//! `UNISONO_SEEDS=1000 UNISONO_FIRST_SEED=5000 cargo test-long --test simulations trials::` runs more
//! trials than usual, with other seeds. `cargo run --release --example simulate` is faster for many more. An error that
//! a seed found gets a scenario of its own, see `scenarios`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use unisono::internal::testkit::{CheckTally, Plan, Trial};

use crate::seeds::{Seeds, env_number};

/// Runs trials. Prints each seed that fails, with the command that repeats it.
fn sweep(seeds: Seeds, trial: impl Fn(u64) -> (Trial, usize, Option<Plan>)) {
    let range = seeds.range();
    let (first, seeds) = (range.start, range.end - range.start);
    let mut failed = Vec::new();
    let mut slowest = (Duration::ZERO, first);
    let (mut writes, mut collected) = (0, 0);
    let mut tally = CheckTally::default();
    for seed in range {
        let (trial, nodes, plan) = trial(seed);
        match catch_unwind(AssertUnwindSafe(|| trial.run())) {
            Ok(Ok(report)) => {
                slowest = slowest.max((report.healed_after, seed));
                tally.add(&report.tally);
                writes += report.writes;
                collected += report.collected;
            }
            failure => {
                let why = failure.map_or_else(|_| "panicked, see above".to_owned(), |trial| trial.unwrap_err().story());
                let plan = plan.map(|plan| format!(" --plan {}", plan.name())).unwrap_or_default();
                println!(
                    "seed {seed}: {why}\n\
                     cargo run --release -F internals --example simulate -- --nodes {nodes}{plan} \
                     --first {seed} --seeds 1"
                );
                failed.push(seed);
            }
        }
    }
    println!("{seeds} seeds, {writes} writes, {collected} collected, healed at the latest after {slowest:?}");
    crate::known_anomalies::report(&tally);
    assert!(failed.is_empty(), "failing seeds: {failed:?}");
}

fn sweep_plan(long: u64, plan: Plan) {
    sweep(Seeds { quick: long / 2, long }, |seed| {
        let nodes = 3 + usize::try_from(seed % 4).unwrap();
        (Trial::new(seed).nodes(nodes).plan(plan), nodes, Some(plan))
    });
}

#[test]
fn a_cluster_heals_after_random_faults() {
    sweep_plan(60, Plan::Hurt);
}

#[test]
fn halves_that_evicted_each_other_meet_again() {
    sweep_plan(40, Plan::Evicted);
}

#[test]
fn wrong_clocks_only_change_the_order_of_writes() {
    sweep_plan(40, Plan::Skewed);
}

#[test]
fn losses_make_no_reachable_member_down() {
    sweep_plan(60, Plan::Lossy);
}

#[test]
fn islands_that_lived_apart_lose_nothing() {
    sweep_plan(40, Plan::Islands);
}

#[test]
fn deployments_lose_no_row() {
    sweep_plan(30, Plan::Deploy);
}

#[test]
fn clusters_around_the_size_where_deltas_are_passed_on_heal() {
    sweep(Seeds::always(3), |seed| {
        let nodes = [17, 16, 18, 24, 32, 40][usize::try_from(seed % 6).unwrap()];
        (Trial::new(seed).nodes(nodes), nodes, None)
    });
}

/// Set when this test runs its own program again: the seed whose trace hash to print.
const SEED_ENV: &str = "UNISONO_TRACE_HASH_OF";

#[test]
fn a_seed_means_the_same_in_another_process() {
    let trace_hash = |seed| Trial::new(seed).nodes(4).run().unwrap().trace_hash;
    if let Some(seed) = env_number(SEED_ENV) {
        println!("the trace hash is {:016x}", trace_hash(seed));
        return;
    }
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "trials::a_seed_means_the_same_in_another_process", "--nocapture"])
        .env(SEED_ENV, "11")
        .output()
        .unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(said.contains(&format!("the trace hash is {:016x}", trace_hash(11))), "{said}");
    assert_ne!(trace_hash(11), trace_hash(12));
}
