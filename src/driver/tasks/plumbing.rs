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

/// Connections of another protocol, opened to the addresses that discovery finds. See [`keep_connected`].
#[doc(alias = "connector")]
pub trait Plumbing: Send + Sync + 'static {
    /// The addresses that are connected now. An address that is found again and is not among them is connected again.
    fn connected(&self) -> impl Future<Output = Vec<SocketAddr>> + Send;

    /// Connects to the process at an address. The implementation sets its own timeout.
    fn connect(&self, address: SocketAddr) -> impl Future<Output = Result<(), LookupError>> + Send;

    /// Called with the outcome of each attempt. By default, the outcome is logged.
    #[doc(alias = "on_connect_result")]
    fn tried(&self, address: SocketAddr, took: Duration, outcome: Result<(), LookupError>) {
        match outcome {
            Ok(()) => log!(info, %address, ?took, "connected"),
            Err(why) => log!(warn, %address, ?took, why = %Escaped(why), "failed to connect to a discovered address"),
        }
    }
}

/// Connects another protocol to all addresses that the strategies find, without a node. It never ends.
///
/// A lookup that fails disconnects nothing. An address that is no longer found is not disconnected either.
///
/// `name` is the name of the mesh. Strategies that send calls on the network receive only calls with the same name.
/// Give another protocol a name of its own; otherwise it connects to the ports of nodes.
///
/// `own` is the address where this process listens. It is skipped, and its port is used for hosts that are found
/// without one.
///
/// Cancel safe: dropping the future ends the strategies and the attempts that are under way.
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
