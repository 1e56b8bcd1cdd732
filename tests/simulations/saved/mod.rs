//! Trials of saved entities, alarms and jobs on whole nodes, beside a topic and a timer: crashes, freezes, deployments,
//! splits, wrong clocks, slow links, hung applications, failing disks, and stops of all with starts in any order, each
//! in the middle of calls.
//!
//! ```text
//!   nemesis ─▶ World: nodes ── deposits and their answers ─▶ History ── after healing ─▶ check of all entities
//! ```
//!
//! `UNISONO_SEEDS=20000 UNISONO_FIRST_SEED=5000 cargo test-long --test simulations saved::nothing` runs more trials
//! than usual, with other seeds. `UNISONO_SEEDS=1` prints each step. With `UNISONO_HISTORIES=FILE`, the histories that
//! must be linearizable are written to that file, for `tests/histories`.

mod bystanders;
mod errands;
mod history;
mod nemesis;
mod starts;
mod world;

use unisono::internal::sabotage::break_rules;
use unisono::testkit::TestCluster;
use world::{Outcome, World};

fn run_trial(seed: u64) -> Outcome {
    let _broken = break_rules(&crate::workloads::broken_rules());
    TestCluster::run(seed, |cluster| async move {
        let mut world = World::new(cluster);
        world.run().await;
        world.check().await
    })
}

#[test]
fn nothing_acknowledged_is_lost_or_doubled() {
    let outcomes = crate::seeds::run_all(150, run_trial);
    if let Some(path) = std::env::var_os("UNISONO_HISTORIES") {
        let histories: Vec<_> = outcomes.iter().map(|outcome| outcome.histories.as_str()).collect();
        std::fs::write(path, histories.concat()).unwrap();
    }
    let seeds = outcomes.len();
    let acknowledged: usize = outcomes.iter().map(|outcome| outcome.acknowledged).sum();
    let lossless = outcomes.iter().filter(|outcome| !outcome.histories.is_empty()).count();
    let repeated = outcomes.iter().filter(|outcome| outcome.has_repeated).count();
    let conflicts = outcomes.iter().filter(|outcome| outcome.has_kept).count();
    println!(
        "{seeds} seeds, {acknowledged} acknowledged deposits; {lossless} within the promise, {repeated} recognized a \
         repeated call, {conflicts} kept a version"
    );
    let errands: usize = outcomes.iter().map(|outcome| outcome.errands).sum();
    let run_again: usize = outcomes.iter().map(|outcome| outcome.errands_run_again).sum();
    println!("{errands} acknowledged jobs and alarms; {run_again} ran again after a fault");
    let stops = outcomes.iter().filter(|outcome| outcome.has_stopped_all).count();
    let strangers = outcomes.iter().filter(|outcome| outcome.has_met_stranger).count();
    println!("{stops} stopped all nodes, {strangers} met a node that had begun alone");
    assert!(seeds < 100 || (stops > seeds / 10 && strangers > seeds / 10), "the trials are too tame");
    assert!(seeds < 100 || run_again > seeds / 10, "the trials are too tame");
    assert!(seeds < 100 || (repeated > seeds / 10 && conflicts > seeds / 50), "the trials are too tame");
}

#[test]
fn a_seed_repeats_its_trial() {
    for seed in 0..4 {
        assert_eq!(run_trial(seed).trace_hash, run_trial(seed).trace_hash);
    }
}
