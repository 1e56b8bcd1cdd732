//! Servers that are not roles: started by the application, restarted here.
//!
//! ```text
//!   serve ─▶ run_distr_server_without_restart ─ fails ─▶ pause ─▶ again …   too many failures in the window ─▶ GaveUp
//!             └── asked to end ── ends, or the stop grace is over and it is dropped ─▶ Stopped
//! ```

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::runtime::Handle;

use super::config::RestartLimits;
use super::context::DistrServerStopSignal;
use super::down::DownServers;
use super::endpoint::SharedDistrServerState;
use super::node_servers::DistrServerRegistry;
use super::receiver::{DistrServerMailbox, in_turns};
use super::registry::RunningDistrServerGuard;
use super::restarts::DistrServerFailureHistory;
use super::run::{ServerFactory, run_distr_server_without_restart};
use super::{DistrServer, LocalServer, ServeError, ServerContext, ServerState};
use crate::cluster::Cluster;
use crate::cluster::node::Node;
use crate::engine::Phase;
use crate::util::log::log;
use crate::util::sync::IgnorePoison as _;

/// # Servers
impl Cluster {
    /// Starts a [`DistrServer`] on this node. The server runs until [`LocalServer::stop`], or until the node stops.
    ///
    /// `factory` creates the server, now and at each restart. After an error or a panic, the server restarts with
    /// exponential backoff, and [`Event::ServerDown`](crate::Event::ServerDown) reports it; see
    /// [`ServerConfig`](super::ServerConfig).
    ///
    /// This method returns immediately. The server starts once this node is ready and the server's table is created;
    /// calls wait until then.
    ///
    /// All servers that are waiting for their tables watch the same two system tables, and each inspects every change
    /// to them. A small part of the startup cost therefore grows with the number of servers that start concurrently.
    ///
    /// # Errors
    ///
    /// Returns a [`ServeError`] if the server's configuration is invalid, this node has left the cluster, or there is
    /// no tokio runtime.
    ///
    /// # Panics
    ///
    /// If `factory` panics during this call, the panic propagates to the caller.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use unisono::{DistrServer, Lww, server::{ServerConfig, ServerContext, ServerResult}};
    ///
    /// struct Visits;
    ///
    /// impl DistrServer for Visits {
    ///     type Call = String;
    ///     type Reply = u64;
    ///     type Cast = std::convert::Infallible;
    ///     type Key = String;
    ///     type Value = Lww<u64>;
    ///
    ///     fn config(&self) -> ServerConfig {
    ///         ServerConfig::new("visits")
    ///     }
    ///
    ///     async fn handle_call(&mut self, page: String, context: &ServerContext<Self>) -> ServerResult<u64> {
    ///         let visits = context.table().update(&page, |visits| Some(visits.unwrap_or(0) + 1))?;
    ///         Ok(visits.unwrap_or(0))
    ///     }
    /// }
    ///
    /// let visits = cluster.serve(|| Visits)?;
    /// assert_eq!(visits.call("index".into()).await?, 1);
    /// assert_eq!(visits.call("index".into()).await?, 2);
    /// visits.stop().await?;
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn serve<S, F>(&self, factory: F) -> Result<LocalServer<S>, ServeError>
    where
        S: DistrServer,
        F: FnMut() -> S + Send + 'static,
    {
        self.serve_boxed(Box::new(factory))
    }

    fn serve_boxed<S: DistrServer>(
        &self,
        mut factory: Box<dyn FnMut() -> S + Send>,
    ) -> Result<LocalServer<S>, ServeError> {
        let node = &self.node;
        let runtime = runtime_for_server(node)?;
        let first = factory();
        let config = first.config();
        config.check()?;
        let table = self.table(config.table().clone())?.readable();
        let number = DistrServerRegistry::of(node).next_server_id();
        let supervisor = Supervisor::new(node, number, table.name(), config.limits);
        let shared = SharedDistrServerState::new(config, table, None, node.context.node_gone_signal());
        let running = Arc::clone(&supervisor);
        shared.on_running.get_or_init(|| Box::new(move || running.on_running()));
        let stop =
            DistrServerStopSignal::Standalone { server: shared.stop_signal(), node: node.is_leaving.subscribe() };
        let context = ServerContext::new(self.clone_non_owning(), Arc::clone(&shared), stop);
        let counted = RunningDistrServerGuard::new(node, number, context.table().name());
        // From now on, calls wait for the server.
        let receiver = DistrServerMailbox::open(&shared, &node.router);
        let mut first = Some(first);
        let build = Box::new(move |_: &ServerContext<S>| first.take().unwrap_or_else(&mut factory));
        runtime.spawn(node.spawner.attach(async move {
            let _counted = counted;
            let _last_word = MarkStoppedOnDrop(Arc::clone(&context.shared), Arc::clone(&supervisor));
            let server = pin!(supervise_distr_server(&context, receiver, build, &supervisor));
            in_turns(pin!(wait_for_node_end(&context.cluster.node)), server, true).await;
        }));
        Ok(LocalServer::new(shared))
    }
}

fn runtime_for_server(node: &Node) -> Result<Handle, ServeError> {
    let runtime = Handle::try_current().map_err(|_| ServeError::NoRuntime)?;
    if node.context.is_node_stopped() || node.is_leaving.get() || node.status().phase == Phase::Left {
        return Err(ServeError::Gone(node.context.node_end_reason()));
    }
    Ok(runtime)
}

/// Waits until no other node receives the writes of this node any more.
async fn wait_for_node_end(node: &Node) {
    let gone = node.context.node_gone_signal();
    let statuses = node.status_receiver();
    tokio::select! {
        biased;
        _ = gone.wait_for(|gone| *gone) => {}
        _ = statuses.wait_for(|status| status.phase == Phase::Left) => {}
    }
}

/// It owns `build`, so that what the factory has captured is dropped before the server counts as stopped.
async fn supervise_distr_server<S: DistrServer>(
    context: &ServerContext<S>,
    mut receiver: DistrServerMailbox<S>,
    mut build: Box<ServerFactory<'_, S>>,
    supervisor: &Supervisor,
) {
    let (node, table) = (&context.cluster.node, context.table().name());
    let on_expiry = |grace| context.shared.record_stop_grace_exceeded(grace);
    loop {
        let mut pause = None;
        let mut judge = |why: &str| supervisor.judge_failure(node, table, why, &mut pause);
        tokio::select! {
            biased;
            _ = run_distr_server_without_restart(context, receiver, &mut *build, &mut judge) => {}
            () = wait_for_stop_grace_expiry(node, table, &context.stop, &on_expiry) => return,
        }
        match pause {
            Some(pause) if !is_stopped_within(&context.stop, pause).await => {}
            None if context.shared.lifecycle_state() == ServerState::Stopped => return,
            _ => return context.drain_replies().await,
        }
        receiver = DistrServerMailbox::open(&context.shared, &node.router);
    }
}

/// The failures of one server, and their reports.
struct Supervisor {
    number: u64,
    failures: Mutex<DistrServerFailureHistory>,
    down: Arc<DownServers>,
}

impl Supervisor {
    fn new(node: &Node, number: u64, table: &str, limits: RestartLimits) -> Arc<Self> {
        let down = DownServers::of(node);
        down.remove_given_up(table);
        Arc::new(Self {
            number,
            failures: DistrServerFailureHistory::new(limits, node.replica().0 ^ number).into(),
            down,
        })
    }

    fn on_running(&self) {
        self.failures.lock().ignore_poison().on_running();
        self.down.remove(self.number);
    }

    /// The state of a server that has failed. If it restarts, `pause` is set to its backoff.
    fn judge_failure(&self, node: &Node, table: &str, why: &str, pause: &mut Option<Duration>) -> ServerState {
        let delay = self.failures.lock().ignore_poison().record_and_get_restart_delay(node.context.now().instant);
        DownServers::report(node, self.number, table, why, delay.is_ok());
        *pause = delay.ok();
        let Err(failures) = delay else { return ServerState::Restarting { why: why.to_owned() } };
        log!(error, table, failures, why, "a server failed too often and will not be restarted");
        node.router.failures.note_unclean_stop("server", table, &format!("it has given up: {why}"));
        ServerState::GaveUp { failures, why: why.to_owned() }
    }
}

async fn is_stopped_within(stop: &DistrServerStopSignal, span: Duration) -> bool {
    tokio::select! {
        biased;
        () = stop.wait_requested() => true,
        () = tokio::time::sleep(span) => false,
    }
}

/// Waits until the server was asked to end and its stop grace is over.
async fn wait_for_stop_grace_expiry(
    node: &Node,
    table: &str,
    stop: &DistrServerStopSignal,
    on_expiry: &(dyn Fn(Duration) + Sync),
) {
    stop.wait_requested().await;
    let asked = tokio::time::Instant::now();
    let abort = DistrServerRegistry::of(node).abort_signal();
    // `None` means that the node is gone. Then the wait ends too.
    let aborted = tokio::time::timeout(node.timeouts.stop_grace, abort.wait_for(|abort| *abort)).await;
    let grace = aborted.map_or(node.timeouts.stop_grace, |_| asked.elapsed());
    log!(warn, table, ?grace, "a server was dropped because it did not stop within its shutdown grace period");
    node.router.failures.note_abort("server", table);
    on_expiry(grace);
    if node.is_leaving.get() {
        DistrServerRegistry::of(node).record_aborted(table.to_owned(), grace);
    }
}

/// Marks the server as stopped when its task ends for any reason.
struct MarkStoppedOnDrop<S: DistrServer>(Arc<SharedDistrServerState<S>>, Arc<Supervisor>);

impl<S: DistrServer> Drop for MarkStoppedOnDrop<S> {
    fn drop(&mut self) {
        if !matches!(self.0.lifecycle_state(), ServerState::GaveUp { .. }) {
            self.1.down.remove(self.1.number);
            self.0.close_mailbox(ServerState::Stopped);
        }
    }
}
