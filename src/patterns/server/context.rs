//! [`ServerContext`]: what the methods of a server can use.

use std::fmt;
use std::sync::Arc;

use super::endpoint::SharedDistrServerState;
use super::{DistrServer, LocalServer};
use crate::cluster::{Cluster, RoleContext, Table};
use crate::driver::WatchReceiver;

/// What the methods of a [`DistrServer`] can use: its table, its node, and a handle to the server itself.
pub struct ServerContext<S: DistrServer> {
    pub(super) cluster: Cluster,
    pub(super) shared: Arc<SharedDistrServerState<S>>,
    pub(super) stop: DistrServerStopSignal,
    table: Table<S::Key, S::Value>,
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
        Self { table: shared.table().clone(), cluster, shared, stop }
    }

    /// This context with another handle to its table.
    pub(super) fn with_table(&self, table: Table<S::Key, S::Value>) -> Self {
        Self { cluster: self.cluster.clone(), shared: Arc::clone(&self.shared), stop: self.stop.clone(), table }
    }

    /// The table that [`config`](DistrServer::config) names.
    pub fn table(&self) -> &Table<S::Key, S::Value> {
        &self.table
    }

    /// The node that this server runs on. This handle and its clones do not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// A handle to this server, for tasks that it starts, such as a timer that sends casts. Do not await a call to the
    /// server in its own methods: it waits until it times out.
    pub fn handle(&self) -> LocalServer<S> {
        LocalServer::new(Arc::clone(&self.shared))
    }

    /// The role that this start belongs to, with its name, arguments and token; `None` if the server is not a role.
    pub fn role(&self) -> Option<&RoleContext> {
        match &self.stop {
            DistrServerStopSignal::Role(context) => Some(context),
            DistrServerStopSignal::Standalone { .. } => None,
        }
    }

    /// Waits until this server is asked to end. It ends after the current method has returned. A method that takes long
    /// can use this to return within the stop grace. Cancel safe.
    pub async fn stopped(&self) {
        self.stop.wait_requested().await;
    }

    /// Whether this server was asked to end.
    pub fn is_stopped(&self) -> bool {
        self.stop.is_requested()
    }
}

impl DistrServerStopSignal {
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
