//! The roles, servers and handlers of a [`Builder`].

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Builder;
use crate::cluster::HandlerConfig;
use crate::cluster::role::{HandlerContext, RoleContext, RoleResult};
use crate::patterns::server::{DistrServer, role_message_source_factory, run_server_as_role};
use crate::roles::{Balance, RoleSpec};

/// # Roles
impl Builder {
    /// Registers a task function for roles under the name `kind`. This node can then host any role whose spec names
    /// that kind, whichever node declared the role.
    ///
    /// `factory` is called each time such a role starts on this node, and the returned future runs as a task. The task
    /// must run until [`RoleContext::stopped`] completes. A task that returns earlier, returns an error or panics has
    /// failed, and is restarted with exponential backoff.
    ///
    /// # Blocking code
    ///
    /// Run blocking code (a synchronous client, a long computation, `std::thread::sleep`) in
    /// [`spawn_blocking`](tokio::task::spawn_blocking). Otherwise it blocks a runtime worker and that worker's other
    /// tasks, so calls to this node's roles time out. If all workers are blocked for 5 seconds, the node reports
    /// [`Stalled`](crate::Event::Stalled), and new roles avoid it. After [`stall_timeout`](Self::stall_timeout), its
    /// roles fail over to other nodes. A blocked task cannot be aborted either: after a stop request, it continues
    /// until its next `await`, with a [fencing token](RoleContext::token) that is stale by then.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// let cluster = builder
    ///     .role_kind("gate", |context: RoleContext| async move {
    ///         println!("{} is open", context.role());
    ///         context.stopped().await;
    ///         Ok(())
    ///     })
    ///     .role(RoleSpec::new("gate-1").kind("gate"))
    ///     .start()
    ///     .await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("gate-1")[0].node, *cluster.node());
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn role_kind<F, R>(mut self, kind: impl Into<String>, factory: F) -> Self
    where
        F: Fn(RoleContext) -> R + Send + Sync + 'static,
        R: Future<Output = RoleResult> + Send + 'static,
    {
        self.factories.add(kind.into(), factory);
        self
    }

    /// Declares a role that the cluster should keep running.
    ///
    /// The role runs on nodes that have registered its task function with [`role_kind`](Self::role_kind). All nodes may
    /// declare the same role; [`Config::roles`](crate::Config::roles) explains which definition wins if they differ.
    pub fn role(mut self, spec: RoleSpec) -> Self {
        self.settings.config.roles.push(spec);
        self
    }

    /// Sets whether the current members' configurations decide which roles run, so that a deployment can remove a role
    /// and a rollback undoes a change. Default: `true`.
    ///
    /// See [Deployments](crate::role#deployments) and
    /// [`Settings::declarative_roles`](crate::config::Settings::declarative_roles).
    pub fn declarative_roles(mut self, declarative: bool) -> Self {
        self.settings.declarative_roles = declarative;
        self
    }

    /// Sets how role instances are placed and rebalanced across nodes. Default: [`Balance::Even`].
    ///
    /// One value applies to the whole cluster; see [`Config::balance`](crate::Config::balance).
    pub fn balance(mut self, balance: Balance) -> Self {
        self.settings.config.balance = balance;
        self
    }

    /// Sets whether the node starts [cordoned](crate::Cluster::cordon), so that it gets new roles and shards only if no
    /// other node can take them. Default: false.
    ///
    /// Use this to let a node warm up, and then call [`Cluster::uncordon`](crate::Cluster::uncordon).
    pub fn cordoned(mut self, cordoned: bool) -> Self {
        self.settings.cordoned = cordoned;
        self
    }

    /// Sets the shutdown grace period: how long a role's task may take to stop before it is aborted. Default: 5 s.
    ///
    /// See [`Config::stop_grace`](crate::Config::stop_grace).
    pub fn stop_grace(mut self, stop_grace: Duration) -> Self {
        self.settings.config.stop_grace = stop_grace;
        self
    }
}

/// # Servers and handlers
impl Builder {
    /// Registers a [`DistrServer`] under the name `kind`, so that roles can run it, as [`role_kind`](Self::role_kind)
    /// does for plain tasks.
    ///
    /// `factory` is called each time the role starts, and can read the role's arguments. On the node that runs the
    /// role, [`Cluster::server`](crate::Cluster::server) returns a handle to the server. To call the server from any
    /// node, use [`reachable_server_kind`](Self::reachable_server_kind) instead.
    ///
    /// # Examples
    ///
    /// ```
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
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.server_kind("visits", |_| Visits).role(RoleSpec::new("visits")).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(cluster.server::<Visits>("visits")?.call("home".into()).await?, 1);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn server_kind<S, F>(self, kind: impl Into<String>, factory: F) -> Self
    where
        S: DistrServer,
        F: Fn(&RoleContext) -> S + Send + Sync + 'static,
    {
        let factory = Arc::new(factory);
        self.role_kind(kind, move |context| run_server_as_role(Arc::clone(&factory), None, context))
    }

    /// Registers a [`DistrServer`] under the name `kind`, so that roles can run it and any node can call it, as in
    /// `cluster.role::<Visits>("visits").call(..)`.
    ///
    /// Otherwise this works like [`server_kind`](Self::server_kind). The server type is its role's
    /// [`RoleProtocol`](crate::role::RoleProtocol), so its messages must be serializable.
    ///
    /// Messages from other nodes queue in the role's [mailbox](crate::role::Mailbox). The server alternates between
    /// those messages and messages from local handles.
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

    /// Registers a request handler that any node can call by name through
    /// [`Cluster::on_node`](crate::Cluster::on_node).
    ///
    /// The handler receives the request, and a [`HandlerContext`] with the caller and the local node. Up to 256 calls
    /// run concurrently, each as a task; 1,024 more are queued, and further calls are rejected. For another limit, pass
    /// a [`HandlerConfig`] instead of the name. If the handler panics, the caller gets an error. To register a handler
    /// on a running node, use [`Cluster::add_handler`](crate::Cluster::add_handler).
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.handler("double", |number: u32, _| async move { number * 2 }).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let doubled: u32 = cluster.on_node(cluster.node()).call("double", &21_u32).await?;
    /// assert_eq!(doubled, 42);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn handler<Q, R, F, Fut>(mut self, config: impl Into<HandlerConfig>, handler: F) -> Self
    where
        Q: DeserializeOwned,
        R: Serialize,
        F: Fn(Q, HandlerContext) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = R> + Send + 'static,
    {
        self.factories.handlers.add(config.into(), handler);
        self
    }
}
