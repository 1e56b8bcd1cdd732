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

// rustdoc lists the methods in the order of these modules. The blank lines keep rustfmt from sorting them.
mod launch;
mod names;
mod network;
mod roles;

mod entities;
mod storage;

mod role_start;
mod runtime;

mod recorder;

mod discarded;

use std::fmt;
use std::time::Duration;

#[cfg(feature = "testkit")]
use super::plan::SimulatedNodeStarter;
use crate::cluster::Cluster;
use crate::cluster::role::RoleFactories;
use crate::configuration::Settings;
use crate::discovery::Strategy;

/// Configures and starts a node.
///
/// Create a builder with [`Cluster::builder`], and finish with [`start`](Self::start), which validates the settings.
/// Nodes on one host need only a cluster [`name`](Self::name) to discover each other. A node on a network also needs a
/// [key](Self::key_file) and [`min_nodes`](Self::min_nodes). [`Settings`] documents the defaults of all other settings.
/// To read a TOML file or environment variables, load [`Settings`] and call [`settings`](Self::settings) first.
///
/// # Methods by task
///
/// - **Start the node:** [`start`](Self::start), [`check`](Self::check)
/// - **Names and labels:** [`name`](Self::name), [`node`](Self::node), [`label`](Self::label)
/// - **Loaded settings:** [`settings`](Self::settings), [`config`](Self::config)
/// - **Addresses and ports:** [`net`](Self::net), [`port`](Self::port), [`own_port`](Self::own_port),
///   [`bind`](Self::bind), [`advertise`](Self::advertise)
/// - **Discovery and bootstrapping:** [`peer`](Self::peer), [`discovery`](Self::discovery),
///   [`broadcast`](Self::broadcast), [`min_nodes`](Self::min_nodes), [`founding`](Self::founding)
/// - **Encryption:** [`key`](Self::key), [`key_file`](Self::key_file), [`key_mode`](Self::key_mode)
/// - **Roles:** [`role_kind`](Self::role_kind), [`role`](Self::role), [`declarative_roles`](Self::declarative_roles),
///   [`balance`](Self::balance), [`cordoned`](Self::cordoned), [`stop_grace`](Self::stop_grace)
/// - **Servers and handlers:** [`server_kind`](Self::server_kind),
///   [`reachable_server_kind`](Self::reachable_server_kind), [`handler`](Self::handler)
/// - **Entities:** [`entity_kind`](Self::entity_kind), [`saved_entity`](Self::saved_entity),
///   [`saved_entity_with`](Self::saved_entity_with)
/// - **Job queues:** [`job_queue`](Self::job_queue), [`job_queue_without_handler`](Self::job_queue_without_handler)
/// - **Durable storage:** [`data_dir`](Self::data_dir), [`commit_interval`](Self::commit_interval),
///   [`adopt_stale`](Self::adopt_stale), [`detach`](Self::detach)
/// - **Role startup deadline:** [`role_start_deadline`](Self::role_start_deadline)
/// - **Timers and timeouts:** [`preset`](Self::preset), [`timing`](Self::timing),
///   [`converge_timeout`](Self::converge_timeout), [`leave_timeout`](Self::leave_timeout),
///   [`stall_timeout`](Self::stall_timeout)
/// - **Threading and host monitoring:** [`own_thread`](Self::own_thread), [`spin`](Self::spin),
///   [`monitor`](Self::monitor)
/// - **Flight recorder:** [`record`](Self::record), [`recorder`](Self::recorder)
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |_| {
/// use unisono::{Cluster, RoleContext, RoleSpec};
///
/// let cluster = Cluster::builder()
///     .name("parking")
///     .node("larry")
///     .net("127.0.0.0/8")
///     .port(0)
///     .role_kind("gate", |context: RoleContext| async move {
///         // Serve the gate named in the arguments until the role moves to another node.
///         context.stopped().await;
///         Ok(())
///     })
///     .role(RoleSpec::new("gate-1").kind("gate").arguments("north"))
///     .start()
///     .await?;
/// assert_eq!(cluster.node().as_str(), "larry");
/// # Ok(()) }).unwrap();
/// ```
#[derive(Default)]
#[must_use = "a builder does nothing before `start`"]
pub struct Builder {
    settings: Settings,
    /// The settings before the application's first call. A test cluster presets some.
    initial: Box<Settings>,
    discarded: discarded::DiscardedValues,
    /// The argument of [`Builder::min_nodes`], which later settings override only with a value above 1.
    min_nodes: Option<usize>,
    spin: Duration,
    factories: RoleFactories,
    strategies: Vec<Box<dyn Strategy>>,
    #[cfg(feature = "testkit")]
    host: Option<Box<dyn SimulatedNodeStarter>>,
}

/// # Starting a node
impl Cluster {
    /// Returns a [`Builder`] with the default settings, to configure and start a node.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |_| {
    /// // With port 0, the node sends no discovery broadcasts and listens on any free port.
    /// let cluster = unisono::Cluster::builder().name("parking").node("larry").port(0).start().await?;
    /// assert_eq!(cluster.node().as_str(), "larry");
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn builder() -> Builder {
        Builder::default()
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
