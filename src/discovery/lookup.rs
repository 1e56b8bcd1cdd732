//! [`Lookup`]: a source that is asked for addresses, and its settings. `lookup_loop.rs` queries each source.

use std::error::Error;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use super::{MemberEvent, StrategyContext};

/// The error of a failed [`Lookup`]. Its message should name the remedy.
pub type LookupError = Box<dyn Error + Send + Sync>;

/// The future returned by [`Lookup::look_up`], which resolves to the discovered addresses.
pub type LookupResult<'a> = Pin<Box<dyn Future<Output = Result<Vec<SocketAddr>, LookupError>> + Send + 'a>>;

/// The future returned by [`Lookup::changed`], which completes when the source's addresses may have changed.
#[doc(alias = "ChangeFuture")]
pub type Changed<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// Default timeout of a lookup.
pub(super) const DEFAULT_DISCOVERY_LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);

/// A source of peer addresses that the node polls, such as DNS or a service registry.
///
/// Every `Lookup` is a [`Strategy`](super::Strategy) that polls its source for as long as the node runs. Before
/// bootstrapping a cluster, a new node waits for each lookup's first result; see
/// [`FoundingConfig`](crate::config::FoundingConfig).
///
/// Configure any lookup with [`every`](Self::every), [`named`](Self::named) and [`log_results`](Self::log_results). To
/// create a lookup from an async function, use [`ask`].
pub trait Lookup: Send + Sync + 'static {
    /// Returns a short name for this type of lookup, such as `dns`. It is also the strategy's name, unless
    /// [`named`](Self::named) sets another.
    fn kind(&self) -> &str;

    /// Returns the polling interval once the node has found other nodes. Default: 5 s.
    ///
    /// The node polls every second while it is alone, and while a member that this lookup found is missing.
    fn interval(&self) -> Duration {
        Duration::from_secs(5)
    }

    /// Returns whether this lookup may find hosts without a port. If so, the node's own port must be
    /// [fixed](crate::Config::own_port), because it is assumed for those hosts. Default: false.
    fn needs_port(&self) -> bool {
        false
    }

    /// Describes a mistake in the lookup's settings, and its remedy. The node then does not start. Default: `None`.
    fn invalid_setting(&self) -> Option<&str> {
        None
    }

    /// Returns whether each lookup result is logged at the `info` level. Default: false.
    fn logs_results(&self) -> bool {
        false
    }

    /// Returns the timeout of one lookup, after which the lookup is cancelled and counts as failed. Default: 15 s.
    fn timeout(&self) -> Duration {
        DEFAULT_DISCOVERY_LOOKUP_TIMEOUT
    }

    /// Queries the source once for the addresses of other nodes.
    ///
    /// # Errors
    ///
    /// Return an error if the source cannot be queried. The node only reports the error, and retries the previously
    /// found addresses.
    ///
    /// # Cancel safety
    ///
    /// Implementations must be cancel safe: the node drops the future at the [timeout](Self::timeout).
    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a>;

    /// Returns a future that completes when the source has changed, which triggers a lookup before the interval
    /// elapses. By default, the future never completes.
    ///
    /// Implement this method for sources that push change notifications.
    ///
    /// # Cancel safety
    ///
    /// The node calls this method after a lookup, and drops the future when the next lookup starts.
    fn changed(&self) -> Changed<'_> {
        Box::pin(std::future::pending())
    }

    /// Called when the node at an address that this lookup found joins, fails to join or leaves. Must not block. By
    /// default, does nothing.
    fn on_member_event(&self, event: MemberEvent) {
        let _ = event;
    }

    /// Sets the polling [interval](Self::interval).
    #[doc(alias = "with_interval")]
    fn every(self, interval: Duration) -> Tuned<Self>
    where
        Self: Sized,
    {
        Tuned { interval, ..Tuned::new(self) }
    }

    /// Sets the strategy's name in logs and events, to distinguish this lookup from others of the same kind.
    fn named(self, name: impl Into<String>) -> Tuned<Self>
    where
        Self: Sized,
    {
        Tuned { name: name.into(), ..Tuned::new(self) }
    }

    /// Enables logging of each lookup result at the `info` level.
    fn log_results(self) -> Tuned<Self>
    where
        Self: Sized,
    {
        Tuned { logs_results: true, ..Tuned::new(self) }
    }
}

/// A [`Lookup`] with an overridden interval, name or logging setting. Returned by [`Lookup::every`], [`Lookup::named`]
/// and [`Lookup::log_results`].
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

    fn invalid_setting(&self) -> Option<&str> {
        self.lookup.invalid_setting()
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

/// Creates a [`Lookup`] that calls an async function for peer addresses, by default every five seconds.
///
/// # Examples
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
/// let lookup = ask("inventory", inventory).every(Duration::from_secs(30));
/// assert_eq!((lookup.kind(), lookup.interval().as_secs()), ("inventory", 30));
/// let builder = Cluster::builder().discovery(lookup);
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
