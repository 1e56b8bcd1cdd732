//! Keeps strategies running. Discovery never stops, and its failures never stop the node.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::discovery::{DiscoveryStatus, LookupAnswerState, Strategy, StrategyContext, StrategyStatus};
use crate::driver::panic_guard::{catch_future_panic, drop_catching_panics};
use crate::engine::{LookupProgress, Status};
use crate::time::ExponentialBackoff;
use crate::util::log::log;
use crate::util::log_scope::LogScope;
use crate::util::sync::IgnorePoison as _;

const MIN_DISCOVERY_RESTART_DELAY: Duration = Duration::from_millis(100);
const MAX_DISCOVERY_RESTART_DELAY: Duration = Duration::from_secs(30);

type DiscoveryStrategyList = Vec<Box<dyn Strategy>>;

/// The strategies to run next. A new list replaces a list that was not taken yet, so the queue cannot fill
/// up, and the caller never waits.
#[derive(Default)]
pub(crate) struct PendingDiscoveryStrategies {
    strategies: Mutex<Option<DiscoveryStrategyList>>,
    replaced: Notify,
}

impl PendingDiscoveryStrategies {
    fn replace(&self, strategies: DiscoveryStrategyList) {
        // The replaced list is dropped after the lock is released.
        let former = self.lock().replace(strategies);
        self.replaced.notify_one();
        drop_catching_panics(former.into_iter().flatten());
    }

    async fn take(&self) -> DiscoveryStrategyList {
        loop {
            if let Some(strategies) = self.lock().take() {
                return strategies;
            }
            self.replaced.notified().await;
        }
    }

    /// A poisoned lock is safe to use: only whole lists are put in and taken out.
    fn lock(&self) -> MutexGuard<'_, Option<DiscoveryStrategyList>> {
        self.strategies.lock().ignore_poison()
    }
}

impl Drop for PendingDiscoveryStrategies {
    fn drop(&mut self) {
        let unused = self.lock().take();
        drop_catching_panics(unused.into_iter().flatten());
    }
}

/// The discovery strategies of a running node, besides broadcast. Cheap to clone; does not keep the node alive.
#[derive(Clone, Debug)]
pub struct DiscoveryTasks {
    next: Weak<PendingDiscoveryStrategies>,
    status: DiscoveryStatus,
    closed: Arc<AtomicBool>,
}

impl DiscoveryTasks {
    /// Creates the handle, and the queue from which [`run_discovery_strategies`] takes the strategies.
    pub(crate) fn new(notes: DiscoveryStatus) -> (Self, Arc<PendingDiscoveryStrategies>) {
        let next = Arc::<PendingDiscoveryStrategies>::default();
        (Self { next: Arc::downgrade(&next), status: notes, closed: Arc::default() }, next)
    }

    /// Replaces all strategies. Has no effect if the node is gone or simulated.
    pub fn replace_strategies(&self, strategies: DiscoveryStrategyList) {
        if self.closed.load(Ordering::SeqCst) {
            return;
        }
        self.status.remove_replaceable_strategies();
        if let Some(next) = self.next.upgrade() {
            next.replace(strategies);
        }
    }

    /// Ends all strategies permanently: a node that leaves looks for no others.
    pub(in crate::driver) fn close(&self) {
        self.replace_strategies(Vec::new());
        self.closed.store(true, Ordering::SeqCst);
    }

    /// Sends one doctor beacon with each strategy that sends beacons.
    pub(crate) fn send_doctor_beacon(&self) {
        self.status.doctor_beacons().send_requested.notify_waiters();
    }

    /// Waits until the lookups may have made progress, and returns it. Cancel safe.
    pub(in crate::driver) async fn next_lookup_progress(&self) -> LookupProgress {
        self.status.lookup_progress_notifier().notified().await;
        match self.status.least_complete_lookup() {
            Some((strategy, LookupAnswerState::Failing(why))) => {
                LookupProgress::Unanswered { strategy, error: Some(why) }
            }
            Some((strategy, LookupAnswerState::Pending)) => LookupProgress::Unanswered { strategy, error: None },
            Some((strategy, LookupAnswerState::Empty)) => LookupProgress::Empty { strategy },
            Some((_, LookupAnswerState::Complete)) | None => LookupProgress::Answered,
        }
    }

    /// Passes the addresses of the live members to the lookups, so that they notice a seed that departs.
    pub(in crate::driver) fn update_members(&self, status: &Status) {
        self.status.set_member_addresses(status.live_addresses());
    }

    /// The status of each strategy.
    pub fn statuses(&self) -> Vec<StrategyStatus> {
        self.status.statuses()
    }
}

/// Runs the newest list of strategies, without end. Replaced strategies are dropped at their next await.
pub(crate) async fn run_discovery_strategies(next: Arc<PendingDiscoveryStrategies>, context: StrategyContext) {
    let mut running = JoinSet::new();
    loop {
        let strategies = next.take().await;
        running.shutdown().await;
        context.forget_strategies();
        // All lookups are pending before the first one can answer.
        let contexts: Vec<_> = strategies.iter().map(|strategy| context.for_strategy(strategy.as_ref())).collect();
        context.notify_strategies_registered();
        for (strategy, context) in strategies.into_iter().zip(contexts) {
            running.spawn(LogScope::current().attach(supervise_discovery_strategy(strategy, context)));
        }
    }
}

/// Runs a strategy without end, and follows its addresses.
pub(in crate::driver) async fn supervise_discovery_strategy(strategy: Box<dyn Strategy>, context: StrategyContext) {
    tokio::join!(restart_strategy(strategy, &context), context.follow_addresses());
}

/// When the strategy returns or panics, it is started again after a delay that doubles from 100 ms to 30 s. The delay
/// is reset once the strategy has run for a minute.
async fn restart_strategy(mut strategy: Box<dyn Strategy>, context: &StrategyContext) {
    let mut backoff = ExponentialBackoff::new(MIN_DISCOVERY_RESTART_DELAY, MAX_DISCOVERY_RESTART_DELAY);
    loop {
        let started = Instant::now();
        // Inside an async block, so that a panic of `run` itself is caught too.
        let ended = catch_future_panic(async { strategy.run(context.clone()).await }).await;
        let why = ended.err().unwrap_or_else(|| "the strategy's `run` returned".to_owned());
        if started.elapsed() > MAX_DISCOVERY_RESTART_DELAY * 2 {
            backoff.reset();
        }
        let delay = backoff.next_pause();
        let strategy = strategy.name();
        log!(warn, strategy, why, ?delay, "a discovery strategy exited and will be restarted");
        tokio::time::sleep(delay).await;
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::sync::{mpsc, watch};

    use super::*;
    use crate::discovery::StrategyRun;

    /// Finds one address per run, and ends each run in a different way.
    struct FlakyStrategy {
        runs: u16,
    }

    impl Strategy for FlakyStrategy {
        fn name(&self) -> &str {
            "fickle"
        }

        fn run(&mut self, context: StrategyContext) -> StrategyRun<'_> {
            self.runs += 1;
            assert_ne!(self.runs, 2, "panics before it runs");
            Box::pin(async move {
                context.found(SocketAddr::from(([127, 0, 0, 1], self.runs))).await;
                assert_ne!(self.runs, 3, "panics while it runs");
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_strategy_that_ends_is_restarted_after_a_growing_delay() {
        let (sender, mut found) = mpsc::channel(16);
        let (_alone, is_alone) = watch::channel(true);
        let context = StrategyContext::new(SocketAddr::from(([127, 0, 0, 1], 99)), sender, is_alone);
        let task = tokio::spawn(supervise_discovery_strategy(Box::new(FlakyStrategy { runs: 0 }), context));
        let mut last = Instant::now();
        for (port, delay) in [(1, 0), (3, 300), (4, 400), (5, 800)] {
            assert_eq!(found.recv().await.unwrap().port(), port);
            assert_eq!(last.elapsed().as_millis(), delay);
            last = Instant::now();
        }
        task.abort();
    }

    #[test]
    fn strategies_that_were_replaced_before_they_ran_are_dropped() {
        struct CountedStrategy(#[expect(dead_code, reason = "it is counted")] Arc<()>);
        impl Strategy for CountedStrategy {
            fn name(&self) -> &str {
                "counted"
            }
            fn run(&mut self, _: StrategyContext) -> StrategyRun<'_> {
                Box::pin(std::future::pending())
            }
        }
        let (finders, _next) = DiscoveryTasks::new(DiscoveryStatus::default());
        let held = Arc::new(());
        for _ in 0..1_000 {
            finders.replace_strategies(vec![Box::new(CountedStrategy(Arc::clone(&held)))]);
        }
        assert_eq!(Arc::strong_count(&held), 2, "the last one, and this");
    }

    #[test]
    fn a_strategy_that_panics_when_dropped_does_not_reach_the_node() {
        struct BrittleStrategy;
        impl Strategy for BrittleStrategy {
            fn name(&self) -> &str {
                "brittle"
            }
            fn run(&mut self, _: StrategyContext) -> StrategyRun<'_> {
                Box::pin(std::future::pending())
            }
        }
        impl Drop for BrittleStrategy {
            fn drop(&mut self) {
                assert!(std::thread::panicking(), "not from within a runtime");
            }
        }
        let (finders, next) = DiscoveryTasks::new(DiscoveryStatus::default());
        finders.replace_strategies(vec![Box::new(BrittleStrategy), Box::new(BrittleStrategy)]);
        finders.close();
        next.replace(vec![Box::new(BrittleStrategy)]);
        drop(next);
    }
}
