//! The rules hold with thousands of seeds. The canaries show that a check fails when a rule is broken.

use std::panic::{AssertUnwindSafe, catch_unwind};

use unisono::internal::sabotage::break_rules;

use super::Rng;
use super::counts::Counts;
use super::profile::Profile;
use super::world::World;
use crate::seeds::Seeds;

/// One run: faults, then healing, then the checks. It is deterministic.
pub(crate) fn run(seed: u64) -> Result<Counts, String> {
    let mut rng = Rng::new(seed);
    let profile = Profile::new(&mut rng);
    run_with(rng, profile)
}

fn run_with(rng: Rng, profile: Profile) -> Result<Counts, String> {
    let nodes = profile.nodes;
    let mut world = World::new(rng, profile, &[nodes]);
    world.run(STEPS)?;
    world.profile.calm = true;
    world.run(FAULT_FREE_STEPS)?;
    world.heal_and_check()?;
    Ok(world.counts)
}

const STEPS: usize = 5_000;
const FAULT_FREE_STEPS: usize = 1_000;

/// The totals of many runs.
#[derive(Default, Debug)]
pub(crate) struct Summary {
    pub(crate) seeds: usize,
    pub(crate) total: Counts,
    /// Seeds that collected at least one tombstone.
    pub(crate) seeds_that_collected: usize,
    pub(crate) failures: Vec<(u64, String)>,
}

/// Runs `seeds` seeds from `first` on, up to `most_failures` failing ones.
pub(crate) fn sweep(first: u64, seeds: u64, most_failures: usize) -> Summary {
    let mut summary = Summary::default();
    for seed in first..first + seeds {
        summary.seeds += 1;
        // A broken rule may also cause a failed assertion in the store.
        let outcome = catch_unwind(AssertUnwindSafe(|| run(seed)));
        match outcome.unwrap_or_else(|panic| Err(panic_message(&*panic))) {
            Ok(counts) => {
                summary.total = summary.total + counts;
                summary.seeds_that_collected += usize::from(counts.collected > 0);
            }
            Err(why) => {
                summary.failures.push((seed, why));
                if summary.failures.len() >= most_failures {
                    break;
                }
            }
        }
    }
    summary
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}

#[test]
fn the_rules_hold() {
    let range = Seeds { quick: 200, long: 2_000 }.range();
    let summary = sweep(range.start, range.end - range.start, 1);
    if let Some((seed, why)) = summary.failures.first() {
        panic!(
            "seed {seed}: {why}\nUNISONO_FIRST_SEED={seed} cargo test-long --test simulations schedule::variants::by_hand"
        );
    }
    let Counts { writes, collected, expired, crashes, interrupted, refused, differing_rosters, .. } = summary.total;
    println!("{:?}", summary.total);
    // All of this must really happen, above all collection. Otherwise the test proves nothing.
    let seeds = summary.seeds;
    assert!(summary.seeds_that_collected * 10 >= seeds * 8, "only {} seeds collected", summary.seeds_that_collected);
    assert!(collected >= 12 * seeds, "{collected} tombstones collected");
    assert!(expired >= 12 * seeds, "{expired} rows ended");
    assert!(writes >= 50 * seeds && crashes >= seeds && interrupted >= 3 * seeds, "{:?}", summary.total);
    assert!(refused >= seeds && differing_rosters >= 100 * seeds, "{:?}", summary.total);
}

#[test]
fn clocks_hours_apart_only_change_which_write_wins() {
    let mut failures = Vec::new();
    for seed in (Seeds { quick: 100, long: 500 }).range() {
        let mut rng = Rng::new(seed);
        let mut profile = Profile::new(&mut rng);
        profile.skew_ms = 2 * 3_600_000;
        if let Err(why) = run_with(rng, profile) {
            failures.push((seed, why));
        }
    }
    assert!(failures.is_empty(), "{} seeds: {:?}", failures.len(), failures.first());
}

/// Runs the rules and seeds that the environment selects. Without `UNISONO_VARIANT`, it runs a single seed with all
/// rules intact.
///
/// ```text
/// UNISONO_VARIANT=stale-reports UNISONO_SEEDS=50000 [UNISONO_FIRST_SEED=…] \
///     cargo test-long --test simulations schedule::variants::by_hand -- --nocapture
/// ```
#[test]
fn by_hand() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse().expect("a number"));
    let broken = crate::workloads::broken_rules();
    let _guard = break_rules(&broken);
    let (first, seeds) = (number("UNISONO_FIRST_SEED").unwrap_or(0), number("UNISONO_SEEDS").unwrap_or(1));
    let summary = sweep(first, seeds, 5);
    println!("{broken:?}: {} seeds, {:?}", summary.seeds, summary.total);
    for (seed, why) in &summary.failures {
        println!("  seed {seed}: {why}");
    }
    assert!(!broken.is_empty() || summary.failures.is_empty(), "the rules do not hold");
}
