//! [`ServerContext`]: what the methods of a server can use.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use futures_core::Stream as _;

use super::config::ChangeDetail;
use super::duplicates::Duplicates;
use super::endpoint::SharedDistrServerState;
use super::replies::ServerReplies;
use super::{DistrServer, LocalServer};
use crate::cluster::{Change, Cluster, Lagged, RoleContext, Rows, Table, TableSnapshot, Watch};
use crate::driver::WatchReceiver;
use crate::util::sync::IgnorePoison as _;
use crate::values::TableValue;

type ValueOf<S> = <<S as DistrServer>::Value as TableValue>::Value;
type ChangeWatch<S> = Watch<<S as DistrServer>::Key, ValueOf<S>>;
pub(super) type TableChange<S> = Result<Change<<S as DistrServer>::Key, ValueOf<S>>, Lagged>;

/// The context passed to a [`DistrServer`]'s methods: its table, its node, and a handle to the server itself.
pub struct ServerContext<S: DistrServer> {
    pub(super) cluster: Cluster,
    pub(super) shared: Arc<SharedDistrServerState<S>>,
    pub(super) stop: DistrServerStopSignal,
    table: Table<S::Key, S::Value>,
    pub(super) replies: Arc<ServerReplies>,
    /// Set if the server is a role that can move. Its count may change while it runs.
    pub(super) duplicates: Option<Arc<Duplicates>>,
    changes: Arc<Mutex<Option<ChangeWatch<S>>>>,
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
        let replies = Arc::new(ServerReplies::new(&cluster, shared.config(), shared.table().untyped(), stop.role()));
        let movable = stop.role().filter(|_| replies.tracker.fence.is_some());
        let duplicates = movable.map(|role| Duplicates::watch(role.clone(), Arc::clone(&replies)));
        let table = shared.table().clone().with_tracker(Arc::clone(&replies.tracker));
        Self { cluster, shared, stop, table, replies, duplicates, changes: Arc::default() }
    }

    /// This context with another handle to its table.
    pub(super) fn with_table(&self, table: Table<S::Key, S::Value>) -> Self {
        Self {
            cluster: self.cluster.clone(),
            shared: Arc::clone(&self.shared),
            stop: self.stop.clone(),
            table,
            replies: Arc::clone(&self.replies),
            duplicates: self.duplicates.clone(),
            changes: Arc::clone(&self.changes),
        }
    }

    /// This context for a server that is rebuilt.
    pub(super) fn for_next_build(mut self) -> Self {
        if let DistrServerStopSignal::Role(role) = &mut self.stop {
            role.begin_build();
        }
        self
    }

    /// Begins a new watch, if the server wants changes, and returns the rows before it.
    pub(super) fn follow_changes(&self) -> Option<TableSnapshot<S::Key, S::Value>> {
        let (rows, watch) = self.table.watch_with_snapshot(self.shared.config().changes? == ChangeDetail::Elements);
        let former = self.changes.lock().ignore_poison().replace(watch);
        drop(former);
        Some(rows)
    }

    pub(super) fn stop_following_changes(&self) {
        let former = self.changes.lock().ignore_poison().take();
        drop(former);
    }

    pub(super) fn queued_changes(&self) -> usize {
        self.changes.lock().ignore_poison().as_ref().map_or(0, Watch::unread)
    }

    /// If the node is gone, the server notices that by itself.
    pub(super) fn poll_change(&self, task: &mut Context<'_>) -> Poll<TableChange<S>> {
        let mut changes = self.changes.lock().ignore_poison();
        let Some(watch) = &mut *changes else { return Poll::Pending };
        match ready!(Pin::new(&mut *watch).poll_next(task)) {
            Some(change) => Poll::Ready(change.map_err(|lagged| watch.skip_to_end(lagged))),
            None => Poll::Pending,
        }
    }

    /// Waits until a duplicate keeps the server from taking messages.
    pub(super) async fn wait_for_due_check(&self) {
        match &self.duplicates {
            Some(duplicates) => drop(duplicates.due_checks().wait_for(|is_due| *is_due).await),
            None => std::future::pending().await,
        }
    }

    /// Waits for the held replies, for up to half of the stop grace. While a duplicate runs, they may never be
    /// confirmed, and the duplicate waits for this end.
    pub(super) async fn drain_replies(&self) {
        let grace = self.role().map_or(self.cluster.node.timeouts.stop_grace, RoleContext::stop_grace);
        tokio::select! {
            biased;
            () = self.replies.drain(grace / 2) => {}
            () = self.wait_for_due_check() => {}
        }
    }

    /// Returns the table's current rows, and drops the changes that wait for
    /// [`handle_change`](DistrServer::handle_change). That method then gets exactly the changes after these rows.
    ///
    /// Call this wherever the server rebuilds what it derives from the table: in `init`, and after [`Lagged`].
    #[doc(alias = "watch_with_rows")]
    pub fn load_rows(&self) -> Rows<S::Key, ValueOf<S>> {
        self.follow_changes().map_or_else(|| self.table.iter(), TableSnapshot::into_rows)
    }

    /// Returns the server's table, as named in [`config`](DistrServer::config). Replies wait for the writes through
    /// this handle and its clones.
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
    ///
    /// Its [`stopped`](RoleContext::stopped) also returns when the server is rebuilt, so that the tasks of the former
    /// `init` end.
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
            Self::Role(context) => context.control.wait_for_stop_request().await,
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
            Self::Role(context) => context.control.is_stop_requested(),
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
