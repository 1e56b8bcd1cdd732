//! [`ServerContext`]: what the methods of a server can use.

use std::fmt;
use std::sync::Arc;

use super::endpoint::SharedDistrServerState;
use super::{DistrServer, LocalServer};
use crate::cluster::pause_gate::WriteFence;
use crate::cluster::{Cluster, RoleContext, Scope, Table};
use crate::driver::WatchReceiver;
use crate::roles::RoleSpec;

/// The context passed to a [`DistrServer`]'s methods: its table, its node, and a handle to the server itself.
pub struct ServerContext<S: DistrServer> {
    pub(super) cluster: Cluster,
    pub(super) shared: Arc<SharedDistrServerState<S>>,
    pub(super) stop: DistrServerStopSignal,
    table: Table<S::Key, S::Value>,
    /// That of `table`, if the server is a role that can move.
    pub(super) fence: Option<Arc<WriteFence>>,
}

/// The source of the request to end.
#[derive(Clone)]
pub(super) enum DistrServerStopSignal {
    /// A server that is not a role is stopped by `LocalServer::stop`, or when its node leaves.
    Standalone { server: WatchReceiver<bool>, node: WatchReceiver<bool> },
    /// A server that is a role is stopped with the role.
    Role(RoleContext),
}

impl<S: DistrServer> ServerContext<S> {
    pub(super) fn new(cluster: Cluster, shared: Arc<SharedDistrServerState<S>>, stop: DistrServerStopSignal) -> Self {
        let movable_role = stop.role().filter(|role| role.spec().count != RoleSpec::EVERY_NODE);
        let fence = movable_role
            .filter(|_| shared.table().scope() == Scope::Replicated)
            .map(|role| Arc::new(WriteFence::new(cluster.node.router.pause_gate().clone(), role.role())));
        Self { table: shared.table().clone().with_fence(fence.clone()), cluster, shared, stop, fence }
    }

    /// This context with another handle to its table.
    pub(super) fn with_table(&self, table: Table<S::Key, S::Value>) -> Self {
        Self {
            cluster: self.cluster.clone(),
            shared: Arc::clone(&self.shared),
            stop: self.stop.clone(),
            table,
            fence: self.fence.clone(),
        }
    }

    /// Returns the server's table, as named in [`config`](DistrServer::config).
    pub fn table(&self) -> &Table<S::Key, S::Value> {
        &self.table
    }

    /// Returns a handle to the node that runs this server. The handle and its clones do not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns a handle to this server, for tasks that the server spawns, such as a timer that sends casts.
    ///
    /// Do not await a call to the server from its own methods: the call deadlocks until it times out.
    pub fn handle(&self) -> LocalServer<S> {
        LocalServer::new(Arc::clone(&self.shared))
    }

    /// Returns the context of the role that runs this server, with the role's name, arguments and fencing token.
    /// Returns `None` if the server does not run as a role.
    pub fn role(&self) -> Option<&RoleContext> {
        match &self.stop {
            DistrServerStopSignal::Role(context) => Some(context),
            DistrServerStopSignal::Standalone { .. } => None,
        }
    }

    /// Waits until this server is asked to stop.
    ///
    /// The server stops only after its current method returns. A long-running method can use this signal to return
    /// within the shutdown grace period.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only waits.
    pub async fn stopped(&self) {
        self.stop.wait_requested().await;
    }

    /// Returns whether this server has been asked to stop.
    pub fn is_stopped(&self) -> bool {
        self.stop.is_requested()
    }
}

impl DistrServerStopSignal {
    /// The role as which the server runs.
    pub(super) fn role(&self) -> Option<&RoleContext> {
        if let Self::Role(role) = self { Some(role) } else { None }
    }

    pub(super) async fn wait_requested(&self) {
        match self {
            Self::Role(context) => context.stopped().await,
            // `None` means that the sender is gone, which is also a request to end.
            Self::Standalone { server, node } => tokio::select! {
                biased;
                _ = server.wait_for(|stop| *stop) => {}
                _ = node.wait_for(|stop| *stop) => {}
            },
        }
    }

    pub(super) fn is_requested(&self) -> bool {
        match self {
            Self::Role(context) => context.is_stopped(),
            Self::Standalone { server, node } => server.get() || node.get(),
        }
    }
}

impl<S: DistrServer> fmt::Debug for ServerContext<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerContext")
            .field("table", &self.table().name())
            .field("role", &self.role().map(RoleContext::role))
            .finish_non_exhaustive()
    }
}
