//! Discovery for the connections of another protocol, without a node.
//!
//! ```text
//!   strategies ─▶ addresses ─▶ connected already? ── no ─▶ Plumbing::connect, up to 32 at a time ─▶ Plumbing::tried
//! ```

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::discovery::{LookupError, Strategy, StrategyContext};
use crate::driver::{DiscoveryTasks, run_discovery_strategies};
use crate::util::log::log;
use crate::util::text::Escaped;

/// Maximum number of concurrent connection attempts. An attempt that hangs does not delay the others.
const MAX_CONCURRENT_CONNECTS: usize = 32;

/// A connector for your own protocol, which [`keep_connected`] calls for each discovered address.
#[doc(alias = "connector")]
pub trait Plumbing: Send + Sync + 'static {
    /// Returns the addresses that are currently connected. A rediscovered address that is not in this list is
    /// reconnected.
    ///
    /// # Cancel safety
    ///
    /// The future is dropped if [`keep_connected`] is cancelled.
    fn connected(&self) -> impl Future<Output = Vec<SocketAddr>> + Send;

    /// Connects to the process at `address`. The implementation must apply its own timeout.
    ///
    /// # Errors
    ///
    /// Return an error if the connection fails. The error is passed to [`tried`](Self::tried), and the address is
    /// retried when it is discovered again.
    ///
    /// # Cancel safety
    ///
    /// The attempt is aborted at its current `await` if [`keep_connected`] is cancelled.
    fn connect(&self, address: SocketAddr) -> impl Future<Output = Result<(), LookupError>> + Send;

    /// Called with the duration and outcome of each connection attempt. By default, logs the outcome.
    #[doc(alias = "on_connect_result")]
    fn tried(&self, address: SocketAddr, took: Duration, outcome: Result<(), LookupError>) {
        match outcome {
            Ok(()) => log!(info, %address, ?took, "connected"),
            Err(why) => log!(warn, %address, ?took, why = %Escaped(&why), "failed to connect to a discovered address"),
        }
    }
}

/// Runs discovery strategies without a node, and connects your own protocol to every address that they find. Never
/// returns.
///
/// Nothing is disconnected when a lookup fails, or when an address is no longer found.
///
/// `name` identifies the mesh: strategies that send beacons, such as multicast, accept only beacons with the same name.
/// Use a name that differs from your cluster's, or your protocol will connect to the ports of unisono nodes.
///
/// `own` is the address on which this process listens. That address is skipped, and its port is assumed for hosts that
/// are found without one.
///
/// # Cancel safety
///
/// This function is cancel safe: dropping the future stops the strategies and aborts pending connection attempts.
///
/// # Examples
///
/// ```no_run
/// use std::net::SocketAddr;
/// use std::sync::Mutex;
/// use unisono::discovery::{Lookup, LookupError, StaticList};
/// use unisono::config::{Plumbing, keep_connected};
///
/// #[derive(Default)]
/// struct Mesh(Mutex<Vec<(SocketAddr, tokio::net::TcpStream)>>);
///
/// impl Plumbing for Mesh {
///     async fn connected(&self) -> Vec<SocketAddr> {
///         self.0.lock().unwrap().iter().map(|(address, _)| *address).collect()
///     }
///
///     async fn connect(&self, address: SocketAddr) -> Result<(), LookupError> {
///         let stream = tokio::net::TcpStream::connect(address).await?;
///         self.0.lock().unwrap().push((address, stream));
///         Ok(())
///     }
/// }
///
/// # async fn f() -> Result<(), unisono::discovery::TargetError> {
/// let hosts = StaticList::new(["app.example:7000".parse()?]);
/// keep_connected("mesh", ([10, 0, 0, 5], 7000).into(), [Box::new(hosts) as _], Mesh::default()).await;
/// # Ok(())
/// # }
/// ```
pub async fn keep_connected(
    name: &str,
    own: SocketAddr,
    strategies: impl IntoIterator<Item = Box<dyn Strategy>>,
    plumbing: impl Plumbing,
) {
    let (sender, mut found) = mpsc::channel(MAX_CONCURRENT_CONNECTS);
    let (alone, is_alone) = watch::channel(true);
    let port = Some(own.port()).filter(|port| *port > 0);
    let context = StrategyContext::new(own, sender, is_alone)
        .with_port_and_status(port, Default::default())
        .with_cluster_name(name);
    let (finders, next) = DiscoveryTasks::new(Default::default());
    finders.replace_strategies(strategies.into_iter().collect());
    let plumbing = Arc::new(plumbing);
    let mut attempts = JoinSet::new();
    let mut trying = BTreeSet::new();
    let mut strategies = JoinSet::new();
    strategies.spawn(run_discovery_strategies(next, context));
    loop {
        tokio::select! {
            Some(address) = found.recv(), if attempts.len() < MAX_CONCURRENT_CONNECTS => {
                let connected = plumbing.connected().await;
                alone.send_if_modified(|alone| std::mem::replace(alone, connected.is_empty()) != connected.is_empty());
                if !connected.contains(&address) && trying.insert(address) {
                    let plumbing = Arc::clone(&plumbing);
                    attempts.spawn(async move {
                        let began = Instant::now();
                        let outcome = plumbing.connect(address).await;
                        plumbing.tried(address, began.elapsed(), outcome);
                        address
                    });
                }
            }
            Some(ended) = attempts.join_next_with_id() => match ended {
                Ok((_, address)) => drop(trying.remove(&address)),
                // The attempt panicked. Its address is not known, so all addresses may be tried again.
                Err(_) => trying.clear(),
            },
        }
    }
}
