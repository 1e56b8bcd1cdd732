//! Runs a test body on virtual time.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use super::TestCluster;
use super::shared_simulation::SharedSimulation;

/// Virtual time after which a test body counts as hanging.
const TEST_BODY_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// The environment variable that selects a single seed.
const SEED_ENV_VAR: &str = "UNISONO_SEED";

impl TestCluster {
    /// Runs a test body on a new cluster, in a new tokio runtime with virtual time, and returns the body's result. When
    /// all tasks are idle, time jumps to the next event.
    ///
    /// If the body panics, the seed and the command that reproduces the run are printed.
    ///
    /// # Panics
    ///
    /// Panics if the body or the simulation panics, or if the body takes more than a day of virtual time, not counting
    /// time spent in [`TestCluster::advance`]. Also panics inside another tokio runtime: use [`TestCluster::new`]
    /// there.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::Duration;
    /// use unisono::testkit::TestCluster;
    ///
    /// let elapsed = TestCluster::run(42, |cluster| async move {
    ///     cluster.start("larry", |builder| builder).await.unwrap();
    ///     cluster.advance(Duration::from_secs(10)).await; // does not really sleep
    ///     cluster.elapsed()
    /// });
    /// assert_eq!(elapsed.as_secs(), 10);
    /// ```
    pub fn run<F: Future>(seed: u64, body: impl FnOnce(Self) -> F) -> F::Output {
        run_for_output(seed, Box::new(|cluster| Box::pin(body(cluster))))
    }

    /// Runs a test body once per seed, like [`TestCluster::run`]. With `UNISONO_SEED=17` in the environment, runs only
    /// that seed.
    ///
    /// # Panics
    ///
    /// Panics like [`TestCluster::run`], at the first seed that fails.
    pub fn run_seeds<F: Future<Output = ()>>(seeds: impl IntoIterator<Item = u64>, mut body: impl FnMut(Self) -> F) {
        run_each_seed(&mut seeds.into_iter(), &mut |cluster| Box::pin(body(cluster)));
    }
}

/// A test body without its type, so that the runtime is compiled once, and not again for each test of an application.
type BoxedBody<'a, 'f, T> = Box<dyn FnOnce(TestCluster) -> LocalBoxFuture<'f, T> + 'a>;

fn run_for_output<T>(seed: u64, body: BoxedBody<'_, '_, T>) -> T {
    let repeat = PrintSeedOnPanic { seed, is_selectable_by_env: false };
    let mut output = None;
    let slot = &mut output;
    run_boxed(seed, Box::new(|cluster| Box::pin(async move { *slot = Some(body(cluster).await) })));
    std::mem::forget(repeat);
    output.expect("the body has ended, or `run_boxed` has panicked")
}

fn run_each_seed<'a>(
    seeds: &mut dyn Iterator<Item = u64>,
    body: &mut dyn FnMut(TestCluster) -> LocalBoxFuture<'a, ()>,
) {
    let chosen = std::env::var(SEED_ENV_VAR).ok().map(|text| match text.parse() {
        Ok(seed) => seed,
        Err(_) => panic!("{SEED_ENV_VAR} is {text:?}; it has to be a number"),
    });
    let seeds: Vec<u64> = chosen.map_or_else(|| seeds.collect(), |seed| vec![seed]);
    for seed in seeds {
        let repeat = PrintSeedOnPanic { seed, is_selectable_by_env: true };
        run_boxed(seed, Box::new(|cluster| Box::pin(async { body(cluster).await })));
        std::mem::forget(repeat);
    }
}

fn run_boxed(seed: u64, body: BoxedBody<'_, '_, ()>) {
    assert!(
        tokio::runtime::Handle::try_current().is_err(),
        "there is a tokio runtime here already; make it one with `start_paused = true` and use `TestCluster::new`"
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without IO needs nothing that could be missing");
    runtime.block_on(async {
        let cluster = TestCluster::new(seed);
        let shared = Arc::clone(&cluster.shared);
        let body = body(cluster);
        tokio::select! {
            biased;
            why = shared.wait_for_panic() => panic!("seed {seed}: the simulation broke: {why}"),
            () = body => {}
            () = shared.wait_for_test_timeout() => panic!("seed {seed}: the body did not end within {TEST_BODY_TIMEOUT:?} of virtual time"),
        }
    });
}

impl SharedSimulation {
    /// Waits until a test body has taken too long.
    async fn wait_for_test_timeout(&self) {
        let begin = tokio::time::Instant::now();
        loop {
            let due = begin + TEST_BODY_TIMEOUT + self.advanced.get();
            if tokio::time::Instant::now() >= due {
                return;
            }
            tokio::time::sleep_until(due).await;
        }
    }
}

/// Prints how to repeat the run if a panic drops it.
struct PrintSeedOnPanic {
    seed: u64,
    is_selectable_by_env: bool,
}

impl Drop for PrintSeedOnPanic {
    #[expect(clippy::print_stderr, reason = "beside the message of the panic")]
    fn drop(&mut self) {
        let Self { seed, is_selectable_by_env: chosen } = self;
        // The test harness names threads after their tests.
        let thread = std::thread::current();
        let test = thread.name().filter(|name| *name != "main").unwrap_or_default();
        let choice = if *chosen { format!("{SEED_ENV_VAR}={seed} ") } else { String::new() };
        eprintln!("seed {seed}; repeat it with: {choice}cargo test {test}");
    }
}
