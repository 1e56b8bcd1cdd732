//! The loop that all lookups share: look up addresses, report them, pause.
//!
//! ```text
//!   look_up ─┬─ addresses ─▶ report at most 32, in turn ─▶ pause: the interval, or until something changed ─▶ again
//!            │                                                    1 s while alone, or while a seed is missing
//!            └─ error ─────▶ report it, and the former addresses ─▶ pause: doubles up to 10 s ─────────────▶ again
//! ```
//!
//! A failed lookup is an error, not an empty result. A member stays connected when its address is no longer found.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use super::seeds::SeedTracker;
use super::{Lookup, LookupAnswerState, LookupError, Strategy, StrategyContext, StrategyRun};
use crate::time::exponential_backoff;
use crate::util::log::log;

/// The pause between lookups while the node is alone, unless [`Lookup::interval`] is shorter.
pub(super) const LOOKUP_INTERVAL_WHILE_ALONE: Duration = Duration::from_secs(1);

/// The longest pause after a lookup that failed.
const MAX_LOOKUP_FAILURE_BACKOFF: Duration = Duration::from_secs(10);

/// The pauses between a change and the next lookup: while the node is alone, and otherwise.
/// More changes often follow soon.
const LOOKUP_DEBOUNCE_DELAYS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(1));

/// Maximum jitter that is added to the pause after a change. Each node derives its jitter from its replica id.
const MAX_LOOKUP_DEBOUNCE_JITTER: Duration = Duration::from_secs(1);

/// Maximum number of addresses that are tried after each lookup. The next ones follow after the next lookup. One member
/// is enough to find all others, and a new node should not contact every member of a large cluster.
pub(super) const MAX_ADDRESSES_TRIED_PER_LOOKUP: usize = 32;

impl<L: Lookup> Strategy for L {
    fn name(&self) -> &str {
        self.kind()
    }

    fn needs_port(&self) -> bool {
        Lookup::needs_port(self)
    }

    fn invalid_setting(&self) -> Option<&str> {
        Lookup::invalid_setting(self)
    }

    fn is_lookup(&self) -> bool {
        true
    }

    fn run(&mut self, context: StrategyContext) -> StrategyRun<'_> {
        run_lookup(self, context)
    }
}

fn run_lookup(lookup: &dyn Lookup, context: StrategyContext) -> StrategyRun<'_> {
    let mut events = context.member_events();
    let forward_events = async move {
        loop {
            lookup.on_member_event(events.next().await);
        }
    };
    Box::pin(async move { tokio::join!(run_lookup_loop(lookup, context), forward_events).0 })
}

async fn run_lookup_loop(lookup: &dyn Lookup, context: StrategyContext) {
    let mut state = DiscoveryLookupLoop {
        context: &context,
        last_answer: Vec::new(),
        seeds: SeedTracker::default(),
        next_index: 0,
        unreported: None,
    };
    let mut failures = 0_usize;
    let mut has_answered = false;
    loop {
        let began = Instant::now();
        let outcome = state.look_up(lookup).await;
        let mut answer = context.status.take_worst_host_name_result(context.strategy_id);
        match outcome {
            Ok(found) => {
                if found.is_empty() {
                    answer = answer.min(LookupAnswerState::Empty);
                }
                let found = state.store_found_addresses(found);
                failures = 0;
                if lookup.logs_results() {
                    log!(info, strategy = lookup.kind(), ?found, "discovery lookup finished");
                } else {
                    log!(debug, strategy = lookup.kind(), ?found, "discovery lookup finished");
                }
                context.record_lookup_result(began.elapsed(), Ok(&found));
            }
            Err(why) => {
                // A lookup that resolves names has already recorded whether the error counts as an answer.
                if answer == LookupAnswerState::Complete {
                    answer = LookupAnswerState::Failing(why.to_string());
                }
                failures = failures.saturating_add(1);
                context.record_lookup_result(began.elapsed(), Err(why.to_string()));
            }
        }
        state.report_next_address_batch().await;
        if answer > LookupAnswerState::Pending && state.unreported.is_some_and(|addresses| addresses > 0) {
            answer = LookupAnswerState::Pending;
        }
        if answer > LookupAnswerState::Pending || !has_answered {
            has_answered = answer > LookupAnswerState::Pending;
            context.status.set_lookup_state(context.strategy_id, answer.clone());
            context.status.lookup_progress_notifier().notify_one();
        }
        let interval = lookup.interval();
        if failures == 0 {
            tokio::select! {
                () = state.wait_for_next_lookup(interval.min(LOOKUP_INTERVAL_WHILE_ALONE), interval) => {}
                // All nodes learn of a change at the same time, but must not ask at the same time.
                () = lookup.changed() => {
                    context.pause(LOOKUP_DEBOUNCE_DELAYS.0, LOOKUP_DEBOUNCE_DELAYS.1 + context.node_jitter(MAX_LOOKUP_DEBOUNCE_JITTER)).await;
                }
            }
        } else if answer == LookupAnswerState::Empty {
            // The name server works, and the name of a seed that restarts may be back at any moment.
            let pause = interval.clamp(LOOKUP_INTERVAL_WHILE_ALONE, MAX_LOOKUP_FAILURE_BACKOFF);
            state.wait_for_next_lookup(LOOKUP_INTERVAL_WHILE_ALONE, pause).await;
        } else {
            // A long interval relies on `Lookup::changed`, which reports nothing while the source fails.
            let pause = exponential_backoff(LOOKUP_INTERVAL_WHILE_ALONE, MAX_LOOKUP_FAILURE_BACKOFF, failures);
            let pause = context.pause(pause.min(interval.max(LOOKUP_INTERVAL_WHILE_ALONE)), pause);
            state.retry_seeds_during(pause).await;
        }
    }
}

/// What the loop of one lookup keeps between two answers.
struct DiscoveryLookupLoop<'a> {
    context: &'a StrategyContext,
    /// The addresses of the last answer, sorted. They may include this node's own address.
    last_answer: Vec<SocketAddr>,
    seeds: SeedTracker,
    /// The index of the address that is reported next.
    next_index: usize,
    /// How many addresses of the first answer were not reported yet.
    unreported: Option<usize>,
}

impl DiscoveryLookupLoop<'_> {
    async fn look_up(&mut self, lookup: &dyn Lookup) -> Result<Vec<SocketAddr>, LookupError> {
        let timeout = lookup.timeout();
        let answer = self.retry_seeds_during(tokio::time::timeout(timeout, lookup.look_up(self.context))).await;
        answer.unwrap_or_else(|_| {
            let why = format!("the lookup timed out after {timeout:?}");
            self.context.record_host_name_result(LookupAnswerState::Failing(why.clone()));
            Err(why.into())
        })
    }

    /// Stores a new answer. Returns the addresses of other nodes in it.
    fn store_found_addresses(&mut self, found: Vec<SocketAddr>) -> Vec<SocketAddr> {
        self.last_answer = found;
        self.last_answer.sort_unstable();
        self.last_answer.dedup();
        let others = self.peer_addresses();
        self.unreported.get_or_insert(others.len());
        others
    }

    fn peer_addresses(&self) -> Vec<SocketAddr> {
        let own = self.context.own();
        self.last_answer.iter().copied().filter(|address| *address != own).collect()
    }

    /// Reports the next addresses of the last answer.
    async fn report_next_address_batch(&mut self) {
        let others = self.peer_addresses();
        for at in 0..others.len().min(MAX_ADDRESSES_TRIED_PER_LOOKUP) {
            self.context.found(others[(self.next_index + at) % others.len()]).await;
        }
        self.next_index = if others.len() > MAX_ADDRESSES_TRIED_PER_LOOKUP {
            self.next_index.wrapping_add(MAX_ADDRESSES_TRIED_PER_LOOKUP)
        } else {
            0
        };
        self.unreported = self.unreported.map(|addresses| addresses.saturating_sub(MAX_ADDRESSES_TRIED_PER_LOOKUP));
    }

    /// Returns when a seed is missing.
    async fn wait_until_seed_is_missing(&mut self) {
        let mut members = self.context.status.watch_member_addresses();
        // The context owns the sender, so the wait does not fail.
        let _ = members.wait_for(|members| self.seeds.is_seed_missing(&self.last_answer, members)).await;
    }

    /// Waits for `short` while this node is alone or misses a seed, and otherwise for `long`.
    async fn wait_for_next_lookup(&mut self, short: Duration, long: Duration) {
        let context = self.context;
        let hurry = async {
            self.wait_until_seed_is_missing().await;
            tokio::time::sleep(short).await;
        };
        tokio::select! {
            biased;
            () = context.pause(short, long) => {}
            () = hurry => {}
        }
    }

    /// Awaits a slow lookup or a long pause. Meanwhile, the addresses that are known are reported every second while a
    /// seed is missing: one silent name server must not hide the other seeds.
    async fn retry_seeds_during<T>(&mut self, wait: impl Future<Output = T>) -> T {
        let seek = async {
            loop {
                self.wait_until_seed_is_missing().await;
                tokio::time::sleep(LOOKUP_INTERVAL_WHILE_ALONE).await;
                self.report_next_address_batch().await;
            }
        };
        tokio::select! {
            biased;
            outcome = wait => outcome,
            never = seek => never,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU16, Ordering};

    use tokio::sync::{mpsc, watch};

    use super::*;
    use crate::discovery::ask;

    fn context() -> (StrategyContext, mpsc::Receiver<SocketAddr>, watch::Sender<bool>) {
        let (found, receiver) = mpsc::channel(1_024);
        let (alone, is_alone) = watch::channel(true);
        (StrategyContext::new(SocketAddr::from(([127, 0, 0, 1], 1)), found, is_alone), receiver, alone)
    }

    fn run(mut strategy: impl Strategy, context: &StrategyContext) -> tokio::task::JoinHandle<()> {
        let context = context.for_strategy_name(strategy.name());
        tokio::spawn(async move { strategy.run(context).await })
    }

    fn port(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    /// libcluster's pull request 82: an error counted as an empty list, and all nodes were disconnected.
    #[tokio::test(start_paused = true)]
    async fn former_addresses_are_tried_again_when_a_lookup_fails() {
        let (context, mut found, _alone) = context();
        let asked = AtomicU16::new(0);
        let lookup = ask("inventory", move || {
            let first = asked.fetch_add(1, Ordering::Relaxed) == 0;
            async move { if first { Ok(vec![port(2), port(1), port(2)]) } else { Err("the inventory is closed") } }
        });
        let task = run(lookup, &context);
        let began = Instant::now();
        for after in [0, 1, 2, 4, 8, 13] {
            assert_eq!(found.recv().await, Some(port(2)), "neither its own address nor one twice");
            assert_eq!(began.elapsed().as_secs(), after);
        }
        let [status] = &context.statuses()[..] else { panic!("one strategy") };
        assert_eq!((status.name.as_str(), &status.found[..], status.failures), ("inventory", &[port(2)][..], 5));
        assert_eq!(status.error.as_deref(), Some("the inventory is closed"));
        task.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_interval_does_not_delay_the_retries_of_a_member() {
        for (answer, expected) in
            [(LookupAnswerState::Complete, [0, 1, 3, 7, 15, 25]), (LookupAnswerState::Empty, [0, 10, 20, 30, 40, 50])]
        {
            let (context, _found, alone) = context();
            alone.send_replace(false);
            let (attempt, mut attempts) = mpsc::unbounded_channel();
            let (began, context) = (Instant::now(), context.for_strategy_name("inventory"));
            let lookup_context = context.clone();
            let lookup = ask("inventory", move || {
                attempt.send(began.elapsed().as_secs()).unwrap();
                lookup_context.record_host_name_result(answer.clone());
                std::future::ready(Err("the inventory is closed"))
            });
            let task = tokio::spawn(async move { lookup.every(Duration::from_secs(120)).run(context).await });
            for second in expected {
                assert_eq!(attempts.recv().await, Some(second));
            }
            task.abort();
        }
    }

    /// loki's pull request 9723: each new node contacted thousands of others.
    #[tokio::test(start_paused = true)]
    async fn a_long_list_is_tried_in_parts() {
        let (context, mut found, alone) = context();
        alone.send_replace(false);
        let task = run(ask("many", || async { Ok::<_, LookupError>((2..=101).map(port).collect()) }), &context);
        let (mut seen, began) = (std::collections::BTreeSet::new(), Instant::now());
        while seen.len() < 100 {
            seen.insert(found.recv().await.unwrap());
            assert!(seen.len() as u64 <= (began.elapsed().as_secs() / 5 + 1) * MAX_ADDRESSES_TRIED_PER_LOOKUP as u64);
        }
        assert_eq!(began.elapsed().as_secs(), 15);
        task.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn a_lookup_that_hangs_is_cancelled_and_repeated() {
        let (context, _found, _alone) = context();
        let task = run(ask("frozen", std::future::pending::<Result<Vec<SocketAddr>, LookupError>>), &context);
        tokio::time::sleep(Duration::from_secs(30)).await;
        let status = context.statuses().remove(0);
        assert_eq!((status.failures, status.error.as_deref()), (1, Some("the lookup timed out after 15s")));
        task.abort();
    }

    /// The answer of a strategy after each of its first lookups.
    async fn collect_answers<const N: usize>(mut strategy: impl Strategy) -> [LookupAnswerState; N] {
        let (context, _found, _alone) = context();
        let (notes, context) = (context.status.clone(), context.for_strategy(&strategy));
        let task = tokio::spawn(async move { strategy.run(context).await });
        let mut answers = Vec::new();
        for _ in 0..N {
            notes.lookup_progress_notifier().notified().await;
            answers.push(notes.least_complete_lookup().unwrap().1);
        }
        task.abort();
        answers.try_into().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_lookup_has_answered_when_all_its_addresses_were_reported() {
        let many = ask("many", || async { Ok::<_, LookupError>((2..=70).map(port).collect()) });
        assert_eq!(
            collect_answers(many).await,
            [LookupAnswerState::Pending, LookupAnswerState::Pending, LookupAnswerState::Complete]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_counts_only_before_the_first_answer() {
        let asked = AtomicU16::new(0);
        let results = [Err("closed"), Ok(vec![]), Err("closed"), Ok(vec![port(1)])];
        let lookup = ask("inventory", move || {
            std::future::ready(results[usize::from(asked.fetch_add(1, Ordering::Relaxed))].clone())
        });
        let failing = LookupAnswerState::Failing("closed".to_owned());
        assert_eq!(collect_answers(lookup).await, [failing, LookupAnswerState::Empty, LookupAnswerState::Complete]);
    }

    #[tokio::test]
    async fn one_name_without_an_answer_keeps_its_list_unanswered() {
        // The second host has no port, and the context knows none.
        let list = crate::discovery::StaticList::new(["127.0.0.1:2", "127.0.0.2"].map(|text| text.parse().unwrap()));
        assert!(matches!(collect_answers(list).await, [LookupAnswerState::Failing(why)] if why.contains("127.0.0.2")));
    }
}
