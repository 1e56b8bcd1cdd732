//! The trait of all discovery strategies, and the context with which a strategy runs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::{BeaconIdentity, BeaconOrigin, DiscoveryStatus, LookupAnswerState, MemberEvents};
use crate::encryption::KeySet;
use crate::id::ReplicaId;
use crate::util::log::log;
use crate::util::sync::IgnorePoison as _;
use crate::wire;

/// The future returned by [`Strategy::run`]. It should never complete.
#[doc(alias = "StrategyFuture")]
pub type StrategyRun<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// A discovery strategy: a long-running source of other nodes' addresses.
///
/// A strategy reports addresses for as long as the node runs. It never reports that a node is gone: only the membership
/// protocol decides that, so a failed lookup disconnects no member. If `run` returns or panics, the node logs a warning
/// and calls `run` again, with exponential backoff from 100 ms to 30 s. Keep the strategy's state in `self`.
///
/// Several strategies can run concurrently, and the node uses the addresses from all of them. To poll a source at
/// intervals, implement [`Lookup`](super::Lookup) instead, or pass a function to [`ask`](super::ask).
///
/// # Examples
///
/// This strategy forwards addresses that the application receives:
///
/// ```
/// use std::net::SocketAddr;
/// use tokio::sync::mpsc;
/// use unisono::discovery::{Strategy, StrategyContext, StrategyRun};
///
/// struct Registry {
///     news: mpsc::Receiver<SocketAddr>,
/// }
///
/// impl Strategy for Registry {
///     fn name(&self) -> &str {
///         "registry"
///     }
///
///     fn run(&mut self, context: StrategyContext) -> StrategyRun<'_> {
///         Box::pin(async move {
///             while let Some(address) = self.news.recv().await {
///                 context.found(address).await;
///             }
///             // The channel is closed. Do not return, or the node would restart the strategy.
///             std::future::pending().await
///         })
///     }
/// }
///
/// let (_registry, news) = mpsc::channel(16);
/// let builder = unisono::Cluster::builder().discovery(Registry { news });
/// ```
pub trait Strategy: Send + 'static {
    /// Returns the strategy's name for logs, events and [`Cluster::discovery`](crate::Cluster::discovery).
    fn name(&self) -> &str;

    /// Returns whether the strategy may find hosts without a port. If so, the node's own port must be fixed; see
    /// [`StrategyContext::port`]. Default: false.
    fn needs_port(&self) -> bool {
        false
    }

    /// Describes a mistake in the strategy's settings, and its remedy. The node then does not start. Default: `None`.
    fn invalid_setting(&self) -> Option<&str> {
        None
    }

    /// Whether this is a [`Lookup`](super::Lookup), whose first answer a new node waits for.
    #[doc(hidden)]
    fn is_lookup(&self) -> bool {
        false
    }

    /// Searches for other nodes indefinitely, and reports each address with [`StrategyContext::found`].
    ///
    /// # Cancel safety
    ///
    /// Implementations must be cancel safe: the node may drop the future at any `await`.
    fn run(&mut self, context: StrategyContext) -> StrategyRun<'_>;
}

/// A discovery [`Strategy`]'s handle to its node: accepts discovered addresses, and reports whether the node is alone.
/// Cheap to clone.
#[derive(Clone, Debug)]
pub struct StrategyContext {
    /// Changes when the node moves to another address.
    own: Arc<Mutex<SocketAddr>>,
    found: mpsc::Sender<SocketAddr>,
    alone: watch::Receiver<bool>,
    recent: Arc<Mutex<RecentlyDiscoveredAddresses>>,
    port: Option<u16>,
    pub(super) status: DiscoveryStatus,
    /// The id of this strategy in [`DiscoveryStatus`].
    pub(super) strategy_id: u64,
    identity: Option<BeaconIdentity>,
}

impl StrategyContext {
    /// Creates a context for testing a strategy. A running node creates the context for its strategies itself.
    ///
    /// `own` is the node's address, `found` receives the discovered addresses, and `alone` reports whether the node is
    /// alone.
    pub fn new(own: SocketAddr, found: mpsc::Sender<SocketAddr>, alone: watch::Receiver<bool>) -> Self {
        Self {
            own: Arc::new(Mutex::new(own)),
            found,
            alone,
            recent: Arc::default(),
            port: None,
            status: DiscoveryStatus::default(),
            strategy_id: 0,
            identity: None,
        }
    }

    /// Adds the node's own port, if it is fixed, and the shared status of its strategies.
    #[must_use]
    pub(crate) fn with_port_and_status(self, port: Option<u16>, notes: DiscoveryStatus) -> Self {
        Self { port, status: notes, ..self }
    }

    /// Adds the identity in the node's beacons.
    #[must_use]
    pub(crate) fn with_beacon_identity(self, own: BeaconIdentity) -> Self {
        Self { identity: Some(own), ..self }
    }

    /// Registers a strategy of this name, and returns its context.
    #[must_use]
    pub(crate) fn for_strategy_name(&self, name: &str) -> Self {
        Self { strategy_id: self.status.register_strategy(name, false), ..self.clone() }
    }

    /// Registers `strategy`, and returns its context. A lookup is [`LookupAnswerState::Pending`] from now on.
    #[must_use]
    pub(crate) fn for_strategy(&self, strategy: &dyn Strategy) -> Self {
        let context = self.for_strategy_name(strategy.name());
        if strategy.is_lookup() {
            self.status.set_lookup_state(context.strategy_id, LookupAnswerState::Pending);
        }
        context
    }

    /// Records the result for one name of the lookup that is under way.
    pub(super) fn record_host_name_result(&self, answer: LookupAnswerState) {
        self.status.record_host_name_result(self.strategy_id, answer);
    }

    /// Signals that all strategies that run now are registered in [`DiscoveryStatus`].
    pub(crate) fn notify_strategies_registered(&self) {
        self.status.lookup_progress_notifier().notify_one();
    }

    /// The context of a strategy that runs as long as the node, even when the others are replaced.
    #[must_use]
    pub(crate) fn for_permanent_strategy(&self, name: &str) -> Self {
        Self { strategy_id: self.status.register_strategy(name, true), ..self.clone() }
    }

    /// The identity in this node's beacons. Without a node, one is derived from the address.
    pub(super) fn beacon_identity(&self) -> BeaconIdentity {
        self.identity.clone().unwrap_or_else(|| self.derive_beacon_identity("unisono"))
    }

    fn derive_beacon_identity(&self, cluster: &str) -> BeaconIdentity {
        let replica = ReplicaId(wire::cluster_name_hash(&self.own().to_string()));
        let keys = watch::channel(KeySet::empty(cluster)).1;
        BeaconIdentity {
            keys,
            cluster: wire::cluster_name_hash(cluster),
            replica,
            seed: replica.0,
            counts: Arc::default(),
            received_beacons: None,
        }
    }

    /// A context for a process that is not a node, and receives the beacons of a cluster.
    #[must_use]
    pub(crate) fn with_cluster_name(self, cluster: &str) -> Self {
        let own = self.derive_beacon_identity(cluster);
        self.with_beacon_identity(own)
    }

    /// Adds keys to a context from [`Self::with_cluster_name`]. `replica` must be random, so that no nonce repeats.
    #[must_use]
    pub(crate) fn with_keys(self, replica: ReplicaId, keys: KeySet) -> Self {
        let own = BeaconIdentity { replica, keys: watch::channel(keys).1, ..self.beacon_identity() };
        self.with_beacon_identity(own)
    }

    /// A jitter below `span` that follows from the replica id, so that several nodes do not act at the same moment.
    pub(super) fn node_jitter(&self, span: Duration) -> Duration {
        span.mul_f64((self.beacon_identity().replica.0 % 1_000) as f64 / 1_000.0)
    }

    /// A beacon of another node of this cluster arrived.
    pub(super) async fn report_received_beacon(&self, address: SocketAddr, replica: ReplicaId) {
        match self.identity.as_ref().and_then(|own| own.received_beacons.as_ref()) {
            Some(callers) => {
                self.status.record_found_address(self.strategy_id, address);
                // If the queue is full, the next beacon is reported instead.
                let _ = callers.try_send(BeaconOrigin::Member { address, replica });
            }
            None => self.found(address).await,
        }
    }

    /// Records whether a beacon was sent. Only failures are reported as lookups, and the first success after them.
    pub(super) fn record_beacon_send_result(&self, outcome: Result<(), String>) {
        match outcome {
            Err(why) => self.record_lookup_result(Duration::ZERO, Err(why)),
            Ok(()) => {
                if let Some(found) = self.status.addresses_if_failing(self.strategy_id) {
                    self.record_lookup_result(Duration::ZERO, Ok(&found));
                }
            }
        }
    }

    /// Forgets the strategies, because others replace them.
    pub(crate) fn forget_strategies(&self) {
        self.status.remove_replaceable_strategies();
    }

    #[cfg(test)]
    pub(super) fn statuses(&self) -> Vec<super::StrategyStatus> {
        self.status.statuses()
    }

    /// Records the result of a lookup. Logs a failure, as a warning if it is the second one in a row, and the success
    /// after several failures.
    pub(super) fn record_lookup_result(&self, took: Duration, outcome: Result<&[SocketAddr], String>) {
        let why = outcome.as_ref().err().cloned();
        let (strategy, before) =
            (self.status.strategy_name(self.strategy_id), self.status.record_lookup(self.strategy_id, took, outcome));
        match why {
            Some(why) if before == 1 => log!(warn, strategy, why, "this discovery strategy is failing"),
            Some(why) => log!(debug, strategy, why, "a discovery lookup failed"),
            None if before > 1 => log!(info, strategy, failures = before, "this discovery strategy has recovered"),
            None => {}
        }
    }

    /// Returns this node's advertised address. [`found`](Self::found) ignores this address.
    #[doc(alias = "advertised_address")]
    pub fn own(&self) -> SocketAddr {
        *self.own.lock().ignore_poison()
    }

    /// Sets the new address of this node.
    pub(crate) fn set_own_address(&self, own: SocketAddr) {
        *self.own.lock().ignore_poison() = own;
    }

    /// Returns the port to assume for hosts that are found without one: this node's own port if it is
    /// [fixed](crate::Config::own_port), otherwise `None`.
    pub fn port(&self) -> Option<u16> {
        self.port
    }

    /// Reports an address at which a member may be listening.
    ///
    /// Waits while the node is busy with earlier addresses. An address that any strategy has reported within the last
    /// second is ignored.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: a cancelled call has not delivered the address, which can be reported again.
    #[doc(alias = "report_address")]
    pub async fn found(&self, address: SocketAddr) {
        if address == self.own() {
            return;
        }
        self.status.record_found_address(self.strategy_id, address);
        if self.lock_recent_addresses().contains(address, Instant::now()) {
            return;
        }
        // An error means that the driver is gone. This strategy ends soon, too.
        if self.found.send(address).await.is_ok() {
            self.lock_recent_addresses().insert(address, Instant::now());
        }
    }

    /// Subscribes to future membership changes at the addresses that this strategy reports. Call this method before
    /// reporting any address.
    pub fn member_events(&self) -> MemberEvents {
        self.status.member_events(self.strategy_id)
    }

    /// Makes those events, for as long as the strategy runs.
    pub(crate) async fn follow_addresses(&self) {
        self.status.follow_addresses(self.strategy_id).await;
    }

    /// Returns whether this node is alone, meaning that all other known members are Down.
    #[doc(alias = "is_alone")]
    pub fn alone(&self) -> bool {
        *self.alone.borrow()
    }

    /// Returns a watch channel whose value is true while this node is [alone](Self::alone).
    pub fn watch_alone(&self) -> watch::Receiver<bool> {
        self.alone.clone()
    }

    /// Sleeps until the next lookup is due: for `alone` while this node is [alone](Self::alone), and for `otherwise` if
    /// it is not.
    ///
    /// If the node becomes alone during the sleep, the `alone` interval starts at that moment.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. A new call starts the interval from the beginning.
    pub async fn pause(&self, alone: Duration, otherwise: Duration) {
        let mut watch = self.watch_alone();
        loop {
            let wait = if *watch.borrow_and_update() { alone } else { otherwise };
            self.status.set_next_lookup_time(self.strategy_id, Instant::now() + wait);
            tokio::select! {
                () = tokio::time::sleep(wait) => return,
                changed = watch.changed() => if changed.is_err() {
                    return tokio::time::sleep(wait).await;
                },
            }
        }
    }

    fn lock_recent_addresses(&self) -> std::sync::MutexGuard<'_, RecentlyDiscoveredAddresses> {
        // Nothing that holds this lock can panic half way through a change.
        self.recent.lock().ignore_poison()
    }
}

/// The addresses found within the last second.
#[derive(Debug, Default)]
struct RecentlyDiscoveredAddresses(BTreeMap<SocketAddr, Instant>);

impl RecentlyDiscoveredAddresses {
    const DEDUP_WINDOW: Duration = Duration::from_secs(1);
    /// Maximum number of remembered addresses. An address that is forgotten early is only reported again.
    const MAX_ADDRESSES: usize = 4_096;

    fn contains(&self, address: SocketAddr, now: Instant) -> bool {
        self.0.get(&address).is_some_and(|&at| now.saturating_duration_since(at) < Self::DEDUP_WINDOW)
    }

    fn insert(&mut self, address: SocketAddr, now: Instant) {
        if self.0.len() >= Self::MAX_ADDRESSES {
            self.0.retain(|_, &mut at| now.saturating_duration_since(at) < Self::DEDUP_WINDOW);
        }
        if self.0.len() >= Self::MAX_ADDRESSES {
            self.0.clear();
        }
        self.0.insert(address, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context(own: &str) -> (StrategyContext, mpsc::Receiver<SocketAddr>, watch::Sender<bool>) {
        let (found, receiver) = mpsc::channel(16);
        let (sender, alone) = watch::channel(true);
        (StrategyContext::new(own.parse().unwrap(), found, alone), receiver, sender)
    }

    #[tokio::test(start_paused = true)]
    async fn the_own_address_and_repeats_within_a_second_are_dropped() {
        let (context, mut found, _alone) = context("127.0.0.1:1");
        let other: SocketAddr = "127.0.0.1:2".parse().unwrap();
        context.found(context.own()).await;
        context.found(other).await;
        context.clone().found(other).await;
        assert_eq!(found.try_recv().unwrap(), other);
        assert!(found.try_recv().is_err(), "the own address or a repeat came through");
        tokio::time::advance(Duration::from_secs(1)).await;
        context.found(other).await;
        assert_eq!(found.try_recv().unwrap(), other);
    }

    #[test]
    fn what_was_found_is_remembered_within_bounds() {
        let mut recent = RecentlyDiscoveredAddresses::default();
        let now = Instant::now();
        for port in 0..=u16::MAX {
            recent.insert(SocketAddr::from(([10, 0, 0, 1], port)), now);
        }
        assert!(recent.0.len() <= RecentlyDiscoveredAddresses::MAX_ADDRESSES);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_is_cut_short_when_the_node_becomes_alone() {
        let (context, _found, alone) = context("127.0.0.1:1");
        alone.send_replace(false);
        let started = Instant::now();
        let pause = context.pause(Duration::from_secs(1), Duration::from_secs(30));
        let becomes_alone = async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            alone.send_replace(true);
        };
        tokio::join!(pause, becomes_alone);
        assert_eq!(started.elapsed().as_secs(), 6);
    }
}
