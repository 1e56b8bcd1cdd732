//! [`Builder`]: from settings to a running node.
//!
//! ```text
//!   Config ── check ─▶ ValidatedConfig ─ bind ─▶ address ─▶ Identity ─┐
//!   operating system ── StartupRandomSeeds (replica, seeds) ──────────┼─▶ Store, Engine ──▶ driver runs ──▶ Cluster
//!   RoleFactories ── kinds ──▶ NodeStartupPlan ───────────────────────┘
//! ```
//!
//! With the feature `testkit` a builder may come from a simulated host. It checks its settings as usual, and then gives
//! its [`NodeStartupPlan`] to that host instead of binding ports.

mod entities;
mod launch;
mod recorder;
mod role_start;
mod storage;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

#[cfg(feature = "testkit")]
use super::plan::SimulatedNodeStarter;
use crate::cluster::Cluster;
use crate::cluster::role::{HandlerContext, RoleContext, RoleFactories, RoleResult};
use crate::configuration::{Config, MonitorConfig, Preset, Settings, TimingConfig};
use crate::discovery::Strategy;
use crate::encryption::{Key, Mode};
use crate::engine::FoundingConfig;
use crate::patterns::server::{DistrServer, role_message_source_factory, run_server_as_role};
use crate::roles::{Balance, RoleSpec};

/// Sets up a node; begin with [`Cluster::builder`]. Every setting has a default, see [`Config`].
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use unisono::{Cluster, RoleContext, RoleSpec};
///
/// let cluster = Cluster::builder()
///     .name("doc-builder")
///     .node("larry")
///     .net("127.0.0.0/8")
///     .port(0)
///     .role_kind("gate", |context: RoleContext| async move {
///         // Serve the gate named in the arguments until the role is moved elsewhere.
///         context.stopped().await;
///         Ok(())
///     })
///     .role(RoleSpec::new("gate-1").kind("gate").arguments("north"))
///     .start()
///     .await?;
/// assert_eq!(cluster.node().as_str(), "larry");
/// # Ok(())
/// # }
/// ```
#[derive(Default)]
#[must_use = "a builder does nothing before `start`"]
pub struct Builder {
    settings: Settings,
    spin: Duration,
    factories: RoleFactories,
    strategies: Vec<Box<dyn Strategy>>,
    #[cfg(feature = "testkit")]
    host: Option<Box<dyn SimulatedNodeStarter>>,
}

impl Cluster {
    /// Sets up a node.
    pub fn builder() -> Builder {
        Builder::default()
    }
}

impl Builder {
    /// Replaces all settings made so far, but not the role factories and strategies. Keys, their mode and the data
    /// directory stay unless `settings` has its own, so that the order of calls cannot leave a node unprotected.
    pub fn settings(mut self, settings: Settings) -> Self {
        let Settings { config: before, storage: former_storage, .. } = std::mem::replace(&mut self.settings, settings);
        self.settings.config.security.fill_unset_from(before.security);
        self.settings.storage.data_dir = self.settings.storage.data_dir.take().or(former_storage.data_dir);
        self
    }

    /// When this node founds a cluster if it finds none, see [`FoundingConfig`].
    pub fn founding(mut self, founding: FoundingConfig) -> Self {
        self.settings.founding = founding;
        self
    }

    /// As [`Builder::settings`], for the settings in a [`Config`]. The others stay as they are.
    pub fn config(mut self, config: Config) -> Self {
        let before = std::mem::replace(&mut self.settings.config, config).security;
        self.settings.config.security.fill_unset_from(before);
        self
    }

    /// One more key, less preferred than those before it. See [`security`](crate::security).
    pub fn key(mut self, key: Key) -> Self {
        self.settings.config.security.keys.push(key);
        self
    }

    /// A file with the keys, see [`SecurityConfig::key_file`](crate::config::SecurityConfig::key_file).
    pub fn key_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.config.security.key_file = Some(path.into());
        self
    }

    /// Whether the node also speaks with nodes without a key.
    pub fn key_mode(mut self, mode: Mode) -> Self {
        self.settings.config.security.mode = Some(mode);
        self
    }

    /// The name of the cluster, see [`Config::cluster`].
    pub fn name(mut self, cluster: impl Into<String>) -> Self {
        self.settings.config.cluster = cluster.into();
        self
    }

    /// The name of this node, see [`Config::node`].
    pub fn node(mut self, node: impl ToString) -> Self {
        self.settings.config.node = Some(node.to_string());
        self
    }

    /// The subnet, see [`Config::net`].
    pub fn net(mut self, net: impl ToString) -> Self {
        self.settings.config.net = net.to_string();
        self
    }

    /// The cluster port, see [`Config::port`].
    pub fn port(mut self, port: u16) -> Self {
        self.settings.config.port = port;
        self
    }

    /// The node's own port, see [`Config::own_port`].
    pub fn own_port(mut self, port: u16) -> Self {
        self.settings.config.own_port = Some(port);
        self
    }

    /// The address to listen on, see [`Config::bind`].
    pub fn bind(mut self, host: impl ToString) -> Self {
        self.settings.config.bind = Some(host.to_string());
        self
    }

    /// The address at which other nodes reach this one, see [`Config::advertise`].
    pub fn advertise(mut self, address: impl ToString) -> Self {
        self.settings.config.advertise = Some(address.to_string());
        self
    }

    /// The timers, by kind of network, see [`Config::preset`].
    pub fn preset(mut self, preset: Preset) -> Self {
        self.settings.config.preset = Some(preset);
        self
    }

    /// Timers that differ from those of the preset, see [`Config::timing`].
    pub fn timing(mut self, timing: TimingConfig) -> Self {
        self.settings.config.timing = timing;
        self
    }

    /// One more address or host of another node, see [`Config::peers`].
    pub fn peer(mut self, host: impl ToString) -> Self {
        self.settings.config.peers.push(host.to_string());
        self
    }

    /// Whether to look for other nodes by broadcast, see [`Config::broadcast`].
    pub fn broadcast(mut self, broadcast: bool) -> Self {
        self.settings.config.broadcast = broadcast;
        self
    }

    /// How long a role's task may take to end, see [`Config::stop_grace`].
    pub fn stop_grace(mut self, stop_grace: Duration) -> Self {
        self.settings.config.stop_grace = stop_grace;
        self
    }

    /// How long [`Cluster::converged`] waits, see [`Config::converge_timeout`].
    pub fn converge_timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.converge_timeout = timeout;
        self
    }

    /// How long [`Cluster::leave`] tries to hand over, see [`Config::leave_timeout`].
    pub fn leave_timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.leave_timeout = timeout;
        self
    }

    /// Lets the node's own thread poll for this long after each message, before it sleeps. The default is zero.
    ///
    /// With 100 µs, calls that follow each other over a fast network return sooner, and cost more processor time. A
    /// node without messages never spins, and neither does one that has many at once. Without
    /// [`own_thread`](Self::own_thread), this has no effect.
    #[doc(alias = "busy_poll")]
    pub fn spin(mut self, time: Duration) -> Self {
        self.spin = time;
        self
    }

    /// Whether the node runs on a thread of its own, see [`Config::own_thread`].
    pub fn own_thread(mut self, own_thread: bool) -> Self {
        self.settings.config.own_thread = own_thread;
        self
    }

    /// How long the application may be blocked before other nodes take over its roles, see [`Config::stall_timeout`].
    pub fn stall_timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.stall_timeout = timeout;
        self
    }

    /// Whether and how the node measures its own host, see [`Config::monitor`].
    pub fn monitor(mut self, monitor: MonitorConfig) -> Self {
        self.settings.config.monitor = monitor;
        self
    }

    /// One more role that the cluster should keep running.
    pub fn role(mut self, spec: RoleSpec) -> Self {
        self.settings.config.roles.push(spec);
        self
    }

    /// Whether the configurations of the members decide which roles run, see [`Settings::declarative_roles`].
    pub fn declarative_roles(mut self, declarative: bool) -> Self {
        self.settings.declarative_roles = declarative;
        self
    }

    /// Starts the node [cordoned](crate::Cluster::cordon), for example until it has warmed up. Call
    /// [`Cluster::uncordon`](crate::Cluster::uncordon) then.
    pub fn cordoned(mut self, cordoned: bool) -> Self {
        self.settings.cordoned = cordoned;
        self
    }

    /// Whether running roles are moved so that the nodes host similar numbers, see [`Config::balance`].
    pub fn balance(mut self, balance: Balance) -> Self {
        self.settings.config.balance = balance;
        self
    }

    /// One more label of this node, see [`Config::labels`].
    pub fn label(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.settings.config.labels.insert(label.into(), value.into());
        self
    }

    /// Registers a kind of role. This node can then host all roles of this kind, whichever node declared them.
    ///
    /// The factory is called at each start of such a role on this node, and its future runs as a task. The task must
    /// run until [`RoleContext::stopped`]. If it ends earlier, fails or panics, it counts as failed, and is started
    /// again with growing pauses.
    ///
    /// Run code that blocks (a synchronous client, a long computation, `std::thread::sleep`) in
    /// [`spawn_blocking`](tokio::task::spawn_blocking). Elsewhere it blocks a worker of the runtime, and other tasks
    /// with it: calls to roles of this node time out. If all workers are blocked, the node is
    /// [stalled](crate::Event::Stalled) after 5 seconds and new roles avoid it, and after [`Config::stall_timeout`] it
    /// loses the roles that it has. A task that blocks cannot be aborted either: after the request to end, it continues
    /// until its next `await`, with a [token](RoleContext::token) that is too low by then.
    pub fn role_kind<F, R>(mut self, kind: impl Into<String>, factory: F) -> Self
    where
        F: Fn(RoleContext) -> R + Send + Sync + 'static,
        R: Future<Output = RoleResult> + Send + 'static,
    {
        self.factories.add(kind.into(), factory);
        self
    }

    /// Registers a [`DistrServer`] as a kind of role, as [`Builder::role_kind`] does for tasks. The factory is called
    /// at each start and can read the role's arguments. [`Cluster::server`] returns a handle to the server that runs on
    /// this node.
    ///
    /// ```no_run
    /// # use unisono::{DistrServer, Lww, RoleSpec, server::{ServerConfig, ServerContext, ServerResult}};
    /// # struct Visits;
    /// # impl DistrServer for Visits {
    /// #     type Call = String;
    /// #     type Reply = u64;
    /// #     type Cast = ();
    /// #     type Key = String;
    /// #     type Value = Lww<u64>;
    /// #     fn config(&self) -> ServerConfig {
    /// #         ServerConfig::new("visits")
    /// #     }
    /// #     async fn handle_call(&mut self, _: String, _: &ServerContext<Self>) -> ServerResult<u64> {
    /// #         Ok(1)
    /// #     }
    /// # }
    /// let builder = unisono::Cluster::builder()
    ///     .server_kind("visits", |_| Visits)
    ///     .role(RoleSpec::new("visits"));
    /// ```
    pub fn server_kind<S, F>(self, kind: impl Into<String>, factory: F) -> Self
    where
        S: DistrServer,
        F: Fn(&RoleContext) -> S + Send + Sync + 'static,
    {
        let factory = Arc::new(factory);
        self.role_kind(kind, move |context| run_server_as_role(Arc::clone(&factory), None, context))
    }

    /// [`Builder::server_kind`] for a server that all nodes can call: `cluster.role::<Visits>("visits").call(..)`. The
    /// server type is the [`RoleProtocol`](crate::role::RoleProtocol) of its role, so it must be possible to encode its
    /// messages.
    ///
    /// Messages from other nodes wait in the [mailbox](crate::role::Mailbox) of the role. They take turns with messages
    /// from handles.
    pub fn reachable_server_kind<S, F>(self, kind: impl Into<String>, factory: F) -> Self
    where
        S: DistrServer,
        S::Call: Serialize + DeserializeOwned,
        S::Reply: Serialize + DeserializeOwned,
        S::Cast: Serialize + DeserializeOwned,
        F: Fn(&RoleContext) -> S + Send + Sync + 'static,
    {
        let factory = Arc::new(factory);
        self.role_kind(kind, move |context| {
            run_server_as_role(Arc::clone(&factory), Some(role_message_source_factory()), context)
        })
    }

    /// Registers a function that other nodes call by name, see [`Cluster::on_node`].
    ///
    /// It gets the request, and a [`HandlerContext`] with the caller and the node that it runs on. Up to 256 calls run
    /// at once, each as a task; 1,024 more wait, and further ones are refused. If the function panics, the caller gets
    /// an error. [`Cluster::add_handler`] registers a function while the node runs.
    ///
    /// ```no_run
    /// let builder =
    ///     unisono::Cluster::builder().handler("free spaces", |deck: String, _| async move { deck.len() as u32 });
    /// ```
    pub fn handler<Q, R, F, Fut>(mut self, name: impl Into<String>, handler: F) -> Self
    where
        Q: DeserializeOwned,
        R: Serialize,
        F: Fn(Q, HandlerContext) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = R> + Send + 'static,
    {
        self.factories.handlers.add(name.into(), handler);
        self
    }

    /// One more strategy to find other nodes, besides broadcast, [`Config::peers`] and [`Config::discovery`]. Several
    /// can run at once.
    pub fn discovery(mut self, strategy: impl Strategy) -> Self {
        self.strategies.push(Box::new(strategy));
        self
    }
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let strategies: Vec<_> = self.strategies.iter().map(|strategy| strategy.name()).collect();
        f.debug_struct("Builder")
            .field("config", &self.settings.config)
            .field("founding", &self.settings.founding)
            .field("storage", &self.settings.storage)
            .field("kinds", &self.factories)
            .field("strategies", &strategies)
            .finish()
    }
}

#[cfg(test)]
mod tests;
