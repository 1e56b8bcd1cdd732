//! Trials of durable tables on whole nodes: power cuts, old, bad and copied disks, wrong clocks, restores, and
//! starts in any order.
//!
//! ```text
//!   nemesis ─▶ World: nodes, disks ── writes, `wait_durable` ─▶ History ── after healing ─▶ check of all tables
//! ```
//!
//! `UNISONO_SEEDS=20000 UNISONO_FIRST_SEED=5000 cargo test-long --test simulations durable::` runs more
//! trials than usual, with other seeds. `UNISONO_SEEDS=1` prints each step.

mod archive;
mod clocks;
mod history;
mod nemesis;
mod tables;
mod world;

use std::panic::catch_unwind;
use std::sync::atomic::{AtomicU64, Ordering};

use unisono::internal::sabotage::break_rules;
use unisono::testkit::TestCluster;
use world::{Coverage, World};

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|value| value.parse().ok())
}

fn run_trial(seed: u64) -> Coverage {
    let _broken = break_rules(&crate::workloads::broken_rules());
    TestCluster::run(seed, |cluster| async move {
        let mut world = World::new(cluster);
        world.run().await;
        world.coverage()
    })
}

#[test]
fn nothing_acknowledged_is_lost_and_nothing_removed_comes_back() {
    let (first, seeds) = (env_number("UNISONO_FIRST_SEED").unwrap_or(0), env_number("UNISONO_SEEDS").unwrap_or(300));
    let next = AtomicU64::new(first);
    let work = || -> Vec<_> {
        let seeds =
            std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|it| *it < first + seeds);
        seeds.map(|seed| (seed, catch_unwind(|| run_trial(seed)).ok())).collect()
    };
    let results: Vec<_> = std::thread::scope(|scope| {
        let workers: Vec<_> =
            (0..std::thread::available_parallelism().unwrap().get()).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    let passed = || results.iter().filter_map(|(_, coverage)| coverage.as_ref());
    let count = |has: fn(&Coverage) -> bool| passed().filter(|it| has(it)).count() as u64;
    let (collected, forgotten) = (count(|it| it.has_collected), count(|it| it.has_forgotten));
    println!(
        "{seeds} seeds, {} acknowledged writes; {collected} collected tombstones, {forgotten} forgot authors, {} set a \
         file aside, {} refused a copy",
        passed().map(|it| it.acknowledged).sum::<usize>(),
        count(|it| it.has_set_aside),
        count(|it| it.has_refused_copy),
    );
    let failed: Vec<_> = results.iter().filter(|(_, coverage)| coverage.is_none()).map(|(seed, _)| seed).collect();
    assert!(failed.is_empty(), "failing seeds: {failed:?}; repeat one with UNISONO_SEEDS=1 UNISONO_FIRST_SEED=SEED");
    assert!(seeds < 100 || (collected > seeds / 2 && forgotten > seeds / 4), "the trials are too tame");
}

#[test]
fn a_seed_repeats_its_trial() {
    for seed in 0..4 {
        assert_eq!(run_trial(seed).trace_hash, run_trial(seed).trace_hash);
    }
}
