//! Runs the seeds of a trial on all cores.

use std::ops::Range;
use std::panic::{RefUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|value| value.parse().ok())
}

/// Whether a trial should print its steps.
pub(crate) fn is_single_seed() -> bool {
    env_number("UNISONO_SEEDS") == Some(1)
}

/// How many seeds a trial runs.
#[derive(Clone, Copy)]
pub(crate) struct Seeds {
    pub(crate) quick: u64,
    /// With `UNISONO_SEEDS=long`, which `.ci/long` sets.
    pub(crate) long: u64,
}

impl Seeds {
    pub(crate) fn always(count: u64) -> Self {
        Self { quick: count, long: count }
    }

    /// `UNISONO_SEEDS` and `UNISONO_FIRST_SEED` override the count and the first seed.
    pub(crate) fn range(self) -> Range<u64> {
        let count = match std::env::var("UNISONO_SEEDS").as_deref() {
            Err(_) => self.quick,
            Ok("long") => self.long,
            Ok(count) => count.parse().expect("UNISONO_SEEDS is a number, or `long`"),
        };
        let first = env_number("UNISONO_FIRST_SEED").unwrap_or(0);
        first..first + count
    }
}

pub(crate) struct SeedResults<T> {
    /// Those of the seeds that have passed.
    pub(crate) results: Vec<T>,
    failed: Vec<u64>,
}

impl<T: Send> SeedResults<T> {
    pub(crate) fn collect(seeds: Seeds, trial: impl Fn(u64) -> T + Sync + RefUnwindSafe) -> Self {
        let mut all = Self { results: Vec::new(), failed: Vec::new() };
        for (seed, result) in run_on_all_cores(seeds.range(), |seed| (seed, catch_unwind(|| trial(seed)))) {
            match result {
                Ok(result) => all.results.push(result),
                Err(_) => all.failed.push(seed),
            }
        }
        all
    }

    pub(crate) fn expect_no_failure(self) -> Vec<T> {
        let Self { results, failed } = self;
        assert!(
            failed.is_empty(),
            "failing seeds: {failed:?}; repeat one with UNISONO_SEEDS=1 UNISONO_FIRST_SEED=SEED"
        );
        results
    }
}

/// Returns the results of all seeds. Fails after the last one if any has failed.
pub(crate) fn run_all<T: Send>(seeds: Seeds, trial: impl Fn(u64) -> T + Sync + RefUnwindSafe) -> Vec<T> {
    SeedResults::collect(seeds, trial).expect_no_failure()
}

/// Returns the results in any order.
pub(crate) fn run_on_all_cores<T: Send>(numbers: Range<u64>, run: impl Fn(u64) -> T + Sync) -> Vec<T> {
    let next = AtomicU64::new(numbers.start);
    let work = || -> Vec<_> {
        let taken = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        taken.take_while(|number| *number < numbers.end).map(&run).collect()
    };
    std::thread::scope(|scope| {
        let cores = std::thread::available_parallelism().unwrap().get();
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    })
}
