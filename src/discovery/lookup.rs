//! The loop that all lookups share: look up addresses, report them, pause.
//!
//! ```text
//!   look_up ─┬─ addresses ─▶ report at most 32, in turn ─▶ pause: 1 s while alone, else the interval ─▶ again
//!            │                                                    or until something changed
//!            └─ error ─────▶ report it, and the former addresses ─▶ pause: doubles up to 10 s ────────▶ again
//! ```
//!
//! A failed lookup is an error, not an empty result. A member stays connected when its address is no longer found.

use std::error::Error;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use tokio::time::Instant;

use super::{Strategy, StrategyContext, StrategyRun};

/// Why a lookup failed, in words that say what to do about it.
pub type LookupError = Box<dyn Error + Send + Sync>;

/// The answer of a [`Lookup`].
pub type LookupResult<'a> = Pin<Box<dyn Future<Output = Result<Vec<SocketAddr>, LookupError>> + Send + 'a>>;

/// Waits until it is worth looking again.
pub type Changed<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// The pause between lookups while the node is alone, unless its interval is shorter.
const WHILE_ALONE: Duration = Duration::from_secs(1);

/// The longest pause after a lookup that failed.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// The pauses between a change and the next lookup: while the node is alone, and otherwise.
/// More changes often follow soon.
const AFTER_CHANGE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(1));

/// The pause after a change is longer by up to this time. Each node has its own part of it.
const SPREAD: Duration = Duration::from_secs(1);

/// Default timeout of a lookup.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum number of addresses that are tried after each lookup. The next ones follow after the next lookup. One member
/// is enough to find all others, and a new node should not contact every member of a large cluster.
const AT_ONCE: usize = 32;

/// A source that can be asked for the addresses of other nodes.
///
/// Each lookup is a [`Strategy`] that asks the source for as long as the node runs.
///
/// All lookups have the settings [`every`](Self::every), [`named`](Self::named) and [`log_results`](Self::log_results).
/// To ask your own function, see [`ask`].
pub trait Lookup: Send + Sync + 'static {
    /// The kind of the lookup, as in `dns`. It is also the name, unless another one is set.
    fn kind(&self) -> &str;

    /// The pause between two lookups once the node has found others. While it is alone it asks every second.
    fn interval(&self) -> Duration {
        Duration::from_secs(5)
    }

    /// Whether it may find hosts without a port. Then the node's own port must be [fixed](crate::Config::own_port).
    fn needs_port(&self) -> bool {
        false
    }

    /// Whether each result is logged, at the level `info`.
    fn logs_results(&self) -> bool {
        false
    }

    /// The timeout of one lookup. After that it is cancelled and counts as failed.
    fn timeout(&self) -> Duration {
        TIMEOUT
    }

    /// Looks up the addresses once. Must be cancel safe.
    ///
    /// An error is only reported, and the addresses that were found before are tried again.
    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a>;

    /// Returns when it is worth looking again before the interval is over. For sources that report changes.
    ///
    /// Called after each lookup, and dropped when the next one begins.
    fn changed(&self) -> Changed<'_> {
        Box::pin(std::future::pending())
    }

    /// Sets the pause between two lookups.
    fn every(self, interval: Duration) -> Tuned<Self>
    where
        Self: Sized,
    {
        Tuned { interval, ..Tuned::new(self) }
    }

    /// Sets a name, to distinguish this lookup from others of its kind.
    fn named(self, name: impl Into<String>) -> Tuned<Self>
    where
        Self: Sized,
    {
        Tuned { name: name.into(), ..Tuned::new(self) }
    }

    /// Logs each result.
    fn log_results(self) -> Tuned<Self>
    where
        Self: Sized,
    {
        Tuned { logs_results: true, ..Tuned::new(self) }
    }
}

/// A [`Lookup`] with other settings than its own.
#[derive(Clone, Debug)]
pub struct Tuned<L> {
    lookup: L,
    name: String,
    interval: Duration,
    logs_results: bool,
}

impl<L: Lookup> Tuned<L> {
    fn new(lookup: L) -> Self {
        let name = lookup.kind().to_owned();
        let interval = lookup.interval();
        let logs_results = lookup.logs_results();
        Self { lookup, name, interval, logs_results }
    }
}

impl<L: Lookup> Lookup for Tuned<L> {
    fn kind(&self) -> &str {
        &self.name
    }

    fn interval(&self) -> Duration {
        self.interval
    }

    fn needs_port(&self) -> bool {
        self.lookup.needs_port()
    }

    fn logs_results(&self) -> bool {
        self.logs_results
    }

    fn timeout(&self) -> Duration {
        self.lookup.timeout()
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        self.lookup.look_up(context)
    }

    fn changed(&self) -> Changed<'_> {
        self.lookup.changed()
    }
}

/// Asks your own function for addresses, every five seconds.
///
/// ```
/// use std::time::Duration;
/// use unisono::Cluster;
/// use unisono::discovery::{Lookup, ask};
///
/// async fn inventory() -> Result<Vec<std::net::SocketAddr>, std::io::Error> {
///     Ok(vec![([10, 0, 0, 5], 4_871).into()])
/// }
///
/// let builder = Cluster::builder().discovery(ask("inventory", inventory).every(Duration::from_secs(30)));
/// ```
pub fn ask<F, R, E>(name: impl Into<String>, function: F) -> impl Lookup
where
    F: Fn() -> R + Send + Sync + 'static,
    R: Future<Output = Result<Vec<SocketAddr>, E>> + Send + 'static,
    E: Into<LookupError> + 'static,
{
    let ask = move || -> LookupResult<'static> {
        let answer = function();
        Box::pin(async move { answer.await.map_err(Into::into) })
    };
    Asked { name: name.into(), ask: Box::new(ask) }
}

/// See [`ask`].
struct Asked {
    name: String,
    ask: Box<dyn Fn() -> LookupResult<'static> + Send + Sync>,
}

impl Lookup for Asked {
    fn kind(&self) -> &str {
        &self.name
    }

    fn look_up<'a>(&'a self, _: &'a StrategyContext) -> LookupResult<'a> {
        (self.ask)()
    }
}

impl<L: Lookup> Strategy for L {
    fn name(&self) -> &str {
        self.kind()
    }

    fn needs_port(&self) -> bool {
        Lookup::needs_port(self)
    }

    fn run(&mut self, context: StrategyContext) -> StrategyRun<'_> {
        Box::pin(keep_looking(&*self, context))
    }
}

async fn keep_looking(lookup: &impl Lookup, context: StrategyContext) {
    let mut known = Vec::new();
    let mut turn = 0;
    let mut failures = 0_u32;
    loop {
        let began = Instant::now();
        let timeout = lookup.timeout();
        let answer = tokio::time::timeout(timeout, lookup.look_up(&context)).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {timeout:?}").into()));
        let pauses = match answer {
            Ok(found) => {
                known = found;
                known.sort_unstable();
                known.dedup();
                known.retain(|address| *address != context.own());
                failures = 0;
                if lookup.logs_results() {
                    tracing::info!(strategy = lookup.kind(), found = ?known, "looked for other nodes");
                } else {
                    tracing::debug!(strategy = lookup.kind(), found = ?known, "looked for other nodes");
                }
                context.looked(began.elapsed(), Ok(&known));
                (lookup.interval().min(WHILE_ALONE), lookup.interval())
            }
            Err(why) => {
                failures = failures.saturating_add(1);
                context.looked(began.elapsed(), Err(why.to_string()));
                let pause = (WHILE_ALONE * 2_u32.pow((failures - 1).min(8))).min(LONGEST_PAUSE);
                (pause.min(lookup.interval().max(WHILE_ALONE)), pause.max(lookup.interval()))
            }
        };
        for at in 0..known.len().min(AT_ONCE) {
            context.found(known[(turn + at) % known.len()]).await;
        }
        turn = if known.len() > AT_ONCE { turn.wrapping_add(AT_ONCE) } else { 0 };
        if failures > 0 {
            context.pause(pauses.0, pauses.1).await;
            continue;
        }
        tokio::select! {
            () = context.pause(pauses.0, pauses.1) => {}
            // All nodes learn of a change at the same time, but must not ask at the same time.
            () = lookup.changed() => context.pause(AFTER_CHANGE.0, AFTER_CHANGE.1 + context.own_share(SPREAD)).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU16, Ordering};

    use tokio::sync::{mpsc, watch};

    use super::*;

    fn context() -> (StrategyContext, mpsc::Receiver<SocketAddr>, watch::Sender<bool>) {
        let (found, receiver) = mpsc::channel(1_024);
        let (alone, is_alone) = watch::channel(true);
        (StrategyContext::new(SocketAddr::from(([127, 0, 0, 1], 1)), found, is_alone), receiver, alone)
    }

    fn run(mut strategy: impl Strategy, context: &StrategyContext) -> tokio::task::JoinHandle<()> {
        let context = context.named(strategy.name());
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

    /// loki's pull request 9723: each new node contacted thousands of others.
    #[tokio::test(start_paused = true)]
    async fn a_long_list_is_tried_in_parts() {
        let (context, mut found, alone) = context();
        alone.send_replace(false);
        let task = run(ask("many", || async { Ok::<_, LookupError>((2..=101).map(port).collect()) }), &context);
        let (mut seen, began) = (std::collections::BTreeSet::new(), Instant::now());
        while seen.len() < 100 {
            seen.insert(found.recv().await.unwrap());
            assert!(seen.len() as u64 <= (began.elapsed().as_secs() / 5 + 1) * AT_ONCE as u64);
        }
        assert_eq!(began.elapsed().as_secs(), 15);
        task.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn a_lookup_that_hangs_is_cancelled_and_repeated() {
        let (context, _found, _alone) = context();
        let task = run(ask("frozen", std::future::pending::<Result<Vec<SocketAddr>, LookupError>>), &context);
        tokio::time::sleep(TIMEOUT * 2).await;
        let status = context.statuses().remove(0);
        assert_eq!((status.failures, status.error.as_deref()), (1, Some("no answer within 15s")));
        task.abort();
    }

    #[test]
    fn settings_add_up() {
        let tuned = ask("inventory", || async { Ok::<_, LookupError>(vec![]) });
        let tuned = tuned.every(Duration::from_secs(30)).named("eu").log_results();
        assert_eq!((tuned.kind(), tuned.interval().as_secs(), tuned.logs_results()), ("eu", 30, true));
    }
}
