//! The random trials of whole nodes find each broken rule of saved entities, jobs, disks, starts and clocks.
//!
//! A rule that only its scenario finds shows a fault that the nemesis lacks. `UNISONO_VARIANT` chooses rules, and
//! `UNISONO_SEEDS` the most trials for each.

use std::panic::catch_unwind;

use unisono::internal::sabotage::{Rule, break_rules};
use unisono::internal::testkit::Rng;

use super::{CANARIES, Workload, describe_panic};
use crate::node_trials::{Focus, Setup, run_trial};
use crate::seeds::{env_number, run_on_all_cores};

const MAX_TRIALS: u64 = 1_000;

/// Returns after how many trials a check failed, and how. Only the seeds with this focus run.
fn search(rule: Rule, also_broken: &[Rule], focus: Focus) -> Option<(u64, String)> {
    let first = env_number("UNISONO_FIRST_SEED").unwrap_or(0);
    let seeds = (first..).filter(|seed| Setup::draw(&mut Rng::new(*seed)).focus == focus);
    for (trials, seed) in (1..=env_number("UNISONO_SEEDS").unwrap_or(MAX_TRIALS)).zip(seeds) {
        let broken = break_rules(&[&[rule], also_broken].concat());
        let Err(panic) = catch_unwind(|| run_trial(seed)) else { continue };
        drop(broken);
        if catch_unwind(|| run_trial(seed)).is_err() {
            println!("the seed {seed} fails also if nothing is broken");
            return None;
        }
        return Some((trials, format!("seed {seed}: {:.80}", describe_panic(&*panic))));
    }
    None
}

#[test]
fn random_trials_find_each_broken_rule() {
    let named = crate::workloads::broken_rules();
    let mut rules = Vec::new();
    for canary in CANARIES.iter().filter(|canary| named.is_empty() || named.contains(&canary.rule)) {
        if let Workload::Nodes(focus, _) = canary.workload {
            rules.push((canary.rule, canary.also_broken, focus));
        }
    }
    let results = run_on_all_cores(0..rules.len() as u64, |index| {
        let (rule, also_broken, focus) = rules[usize::try_from(index).unwrap()];
        let found = search(rule, also_broken, focus);
        match &found {
            Some((trials, how)) => println!("{:<34} found after {trials:>4} trials, {how}", rule.name()),
            None => println!("{:<34} not found", rule.name()),
        }
        found.is_none().then_some(rule)
    });
    let missed: Vec<_> = results.into_iter().flatten().collect();
    assert!(missed.is_empty(), "only their scenarios find these rules: {missed:?}");
}
