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

use unisono::internal::sabotage::break_rules;
use unisono::testkit::TestCluster;
use world::{Coverage, World};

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
    let results = crate::seeds::run_all(150, run_trial);
    let seeds = results.len();
    let count = |has: fn(&Coverage) -> bool| results.iter().filter(|it| has(it)).count();
    let (collected, forgotten) = (count(|it| it.has_collected), count(|it| it.has_forgotten));
    let cut = count(|it| it.has_cut_compaction);
    println!(
        "{seeds} seeds, {} acknowledged writes; {collected} collected tombstones, {forgotten} forgot authors, {} set a \
         file aside, {} refused a copy, {cut} lost power in a compaction",
        results.iter().map(|it| it.acknowledged).sum::<usize>(),
        count(|it| it.has_set_aside),
        count(|it| it.has_refused_copy),
    );
    assert!(seeds < 100 || (collected > seeds / 2 && forgotten > seeds / 4 && cut > 0), "the trials are too tame");
}

#[test]
fn a_seed_repeats_its_trial() {
    for seed in 0..4 {
        assert_eq!(run_trial(seed).trace_hash, run_trial(seed).trace_hash);
    }
}
