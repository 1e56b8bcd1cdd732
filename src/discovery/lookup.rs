//! [`Lookup`]: a source that is asked for addresses, and its settings. `lookup_loop.rs` queries each source.

use std::error::Error;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use super::{MemberEvent, StrategyContext};

/// Why a lookup failed, in words that say what to do about it.
pub type LookupError = Box<dyn Error + Send + Sync>;

/// The answer of a [`Lookup`].
pub type LookupResult<'a> = Pin<Box<dyn Future<Output = Result<Vec<SocketAddr>, LookupError>> + Send + 'a>>;

/// Waits until it is worth looking again.
#[doc(alias = "ChangeFuture")]
pub type Changed<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// Default timeout of a lookup.
const DEFAULT_DISCOVERY_LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);

/// A source that can be asked for the addresses of other nodes.
///
/// Each lookup is a [`Strategy`](super::Strategy) that asks the source for as long as the node runs. A new node waits
/// for its first answer, see [`FoundingConfig`](crate::config::FoundingConfig).
///
/// All lookups have the settings [`every`](Self::every), [`named`](Self::named) and [`log_results`](Self::log_results).
/// To ask your own function, see [`ask`].
pub trait Lookup: Send + Sync + 'static {
    /// The kind of the lookup, as in `dns`. It is also the name, unless another one is set.
    fn kind(&self) -> &str;

    /// The pause between two lookups once the node has found others. It asks every second while it is alone, and
    /// while a member that this lookup named has departed.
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
        DEFAULT_DISCOVERY_LOOKUP_TIMEOUT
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

    /// Learns what became of an address that it has found. It must not block.
    fn on_member_event(&self, event: MemberEvent) {
        let _ = event;
    }

    /// Sets the pause between two lookups.
    #[doc(alias = "with_interval")]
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
#[doc(alias = "ConfiguredLookup")]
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

    fn on_member_event(&self, event: MemberEvent) {
        self.lookup.on_member_event(event);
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
#[doc(alias = "from_fn")]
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
    ClosureDiscoveryLookup { name: name.into(), function: Box::new(ask) }
}

/// The [`Lookup`] that [`ask`] makes of a function.
struct ClosureDiscoveryLookup {
    name: String,
    function: Box<dyn Fn() -> LookupResult<'static> + Send + Sync>,
}

impl Lookup for ClosureDiscoveryLookup {
    fn kind(&self) -> &str {
        &self.name
    }

    fn look_up<'a>(&'a self, _: &'a StrategyContext) -> LookupResult<'a> {
        (self.function)()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_add_up() {
        let tuned = ask("inventory", || async { Ok::<_, LookupError>(vec![]) });
        let tuned = tuned.every(Duration::from_secs(30)).named("eu").log_results();
        assert_eq!((tuned.kind(), tuned.interval().as_secs(), tuned.logs_results()), ("eu", 30, true));
    }
}
