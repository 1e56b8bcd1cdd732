//! What a server and its handles share: its state and its mailbox.
//!
//! ```text
//!            ┌──────────────── a pause ────────────────┐
//!            ▼                                         │ fails
//!        Starting ── init is done ──▶ Running ─────────┼──▶ Restarting ── too often ──▶ GaveUp
//!            │                           │ asked to end
//!            └───────────────────────────┴──▶ Stopping ──▶ Stopped
//! ```
//!
//! While it starts and runs there is a mailbox; in all other states messages are refused at once.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use tokio::sync::mpsc::error::{SendTimeoutError, TrySendError};
use tokio::sync::{mpsc, oneshot};

use super::{CallError, CastError, DistrServer, ServerConfig, ServerState};
use crate::cluster::Table;
use crate::cluster::messaging::{HeldReply, Shedder, TimedCall};
use crate::driver::{WatchReceiver, WatchSender};
use crate::util::sync::IgnorePoison as _;

/// The receiver of the answer to a call.
pub(super) enum ReplyTo<R> {
    /// A caller with a handle.
    Handle(oneshot::Sender<Result<R, CallError>>, TimedCall),
    /// The sender of a message to the role.
    Role(Box<dyn RoleCallResponder<R>>),
}

/// Takes the answer to a message that was sent to the role.
pub(super) trait RoleCallResponder<R>: Send {
    fn is_gone(&self) -> bool;
    fn answer(self: Box<Self>, answer: Result<R, CallError>);
    fn hold(self: Box<Self>, answer: Result<R, String>) -> Option<HeldReply>;
}

impl<R: Send + 'static> ReplyTo<R> {
    /// Whether the caller no longer waits.
    pub(super) fn is_closed(&self) -> bool {
        match self {
            Self::Handle(sender, _) => sender.is_closed(),
            Self::Role(answers) => answers.is_gone(),
        }
    }

    /// `None` if the call has passed the mailbox of a role, which sheds by itself.
    pub(super) fn time(&self) -> Option<TimedCall> {
        if let Self::Handle(_, time) = self { Some(*time) } else { None }
    }

    pub(super) fn send(self, answer: Result<R, CallError>) {
        match self {
            // An error means that the caller no longer waits.
            Self::Handle(sender, _) => drop(sender.send(answer)),
            Self::Role(answers) => answers.answer(answer),
        }
    }

    /// A reply, or the reason of a refusal, that leaves later. `None` if it cannot be sent, and the call has failed.
    pub(super) fn hold(self, answer: Result<R, String>) -> Option<HeldReply> {
        match self {
            Self::Role(answers) => answers.hold(answer),
            Self::Handle(..) => Some(HeldReply::new(None, move |outcome| {
                let released = outcome.map_err(|why| CallError::Failed { why: why.to_owned() });
                self.send(released.and(answer.map_err(|why| CallError::Refused { why })));
            })),
        }
    }
}

/// A message in the mailbox of a server.
pub(super) enum DistrServerMailboxMessage<S: DistrServer> {
    Call(S::Call, ReplyTo<S::Reply>),
    Cast(S::Cast),
}

/// The present state of a server, and its mailbox.
pub(super) struct DistrServerStateAndMailbox<S: DistrServer> {
    pub(super) state: ServerState,
    mailbox: Option<mpsc::Sender<DistrServerMailboxMessage<S>>>,
}

/// What all starts of a server and its handles share.
pub(super) struct SharedDistrServerState<S: DistrServer> {
    config: ServerConfig,
    table: Table<S::Key, S::Value>,
    /// The name of its role, if it is a role.
    role: Option<String>,
    endpoint: WatchSender<DistrServerStateAndMailbox<S>>,
    stop: WatchSender<bool>,
    starts: AtomicU64,
    gone: WatchReceiver<bool>,
    exceeded_grace: OnceLock<Duration>,
    /// Called before each change to `Running`. A watcher of the state could miss one.
    pub(super) on_running: OnceLock<Box<dyn Fn() + Send + Sync>>,
    shedder: Mutex<Shedder>,
}

impl<S: DistrServer> SharedDistrServerState<S> {
    pub(super) fn new(
        config: ServerConfig,
        table: Table<S::Key, S::Value>,
        role: Option<String>,
        gone: WatchReceiver<bool>,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            table,
            role,
            endpoint: WatchSender::new(DistrServerStateAndMailbox { state: ServerState::Starting, mailbox: None }),
            stop: WatchSender::new(false),
            starts: AtomicU64::new(0),
            gone,
            exceeded_grace: OnceLock::new(),
            on_running: OnceLock::new(),
            shedder: Mutex::default(),
        })
    }

    pub(super) fn config(&self) -> &ServerConfig {
        &self.config
    }

    pub(super) fn table(&self) -> &Table<S::Key, S::Value> {
        &self.table
    }

    /// For the calls of handles.
    pub(super) fn shedder(&self) -> MutexGuard<'_, Shedder> {
        self.shedder.lock().ignore_poison()
    }

    pub(super) fn role_name(&self) -> Option<&str> {
        self.role.as_deref()
    }

    /// The name of its role, or else of its table.
    pub(super) fn name(&self) -> &str {
        self.role_name().unwrap_or(self.table.name())
    }

    pub(super) fn lifecycle_state(&self) -> ServerState {
        self.endpoint.get().state
    }

    pub(super) fn watch_state_and_mailbox(&self) -> WatchReceiver<DistrServerStateAndMailbox<S>> {
        self.endpoint.subscribe()
    }

    /// Turns true when the node is gone.
    pub(super) fn node_gone_signal(&self) -> &WatchReceiver<bool> {
        &self.gone
    }

    /// Opens the mailbox of a new start.
    pub(super) fn open_mailbox(&self) -> mpsc::Receiver<DistrServerMailboxMessage<S>> {
        let (sender, mailbox) = mpsc::channel(self.config.mailbox_capacity());
        self.starts.fetch_add(1, Ordering::Relaxed);
        self.endpoint.set(DistrServerStateAndMailbox { state: ServerState::Starting, mailbox: Some(sender) });
        mailbox
    }

    /// Marks the server as running.
    pub(super) fn mark_running(&self) {
        self.on_running.get().inspect(|on_running| on_running());
        self.endpoint.set(DistrServerStateAndMailbox { state: ServerState::Running, ..self.endpoint.get() });
    }

    /// Begins a new start with the same mailbox.
    pub(super) fn mark_rebuilt(&self) {
        self.starts.fetch_add(1, Ordering::Relaxed);
        self.endpoint.set(DistrServerStateAndMailbox { state: ServerState::Starting, ..self.endpoint.get() });
    }

    /// Sets the state, and takes no more messages.
    pub(super) fn close_mailbox(&self, state: ServerState) {
        self.endpoint.set(DistrServerStateAndMailbox { state, mailbox: None });
    }

    /// Puts a message into the mailbox, or returns why that is not possible.
    pub(super) fn send(&self, message: DistrServerMailboxMessage<S>) -> Result<(), CastError> {
        let DistrServerStateAndMailbox { state, mailbox } = self.endpoint.get();
        let Some(mailbox) = mailbox else { return Err(cast_error_for_server_state(&state)) };
        mailbox.try_send(message).map_err(|error| match error {
            TrySendError::Full(_) => CastError::Full { capacity: self.config.mailbox_capacity() },
            TrySendError::Closed(_) => self.rejection_error(),
        })
    }

    /// As [`send`](Self::send), but waits for free capacity in the mailbox.
    pub(super) async fn send_with_timeout(
        &self,
        message: DistrServerMailboxMessage<S>,
        timeout: Duration,
    ) -> Result<(), CastError> {
        let DistrServerStateAndMailbox { state, mailbox } = self.endpoint.get();
        let Some(mailbox) = mailbox else { return Err(cast_error_for_server_state(&state)) };
        mailbox.send_timeout(message, timeout).await.map_err(|error| match error {
            SendTimeoutError::Timeout(_) => CastError::Full { capacity: self.config.mailbox_capacity() },
            SendTimeoutError::Closed(_) => self.rejection_error(),
        })
    }

    /// Why no message is taken now, or why a message that was taken has no answer.
    pub(super) fn rejection_error(&self) -> CastError {
        cast_error_for_server_state(&self.lifecycle_state())
    }

    /// Asks the server to end.
    pub(super) fn request_stop(&self) {
        self.stop.set(true);
    }

    pub(super) fn stop_signal(&self) -> WatchReceiver<bool> {
        self.stop.subscribe()
    }

    /// Notes that the server was dropped after its stop grace.
    pub(super) fn record_stop_grace_exceeded(&self, grace: Duration) {
        let _ = self.exceeded_grace.set(grace);
    }

    pub(super) fn exceeded_stop_grace(&self) -> Option<Duration> {
        self.exceeded_grace.get().copied()
    }

    /// How often the server was started.
    pub(super) fn start_count(&self) -> u64 {
        self.starts.load(Ordering::Relaxed)
    }
}

fn cast_error_for_server_state(state: &ServerState) -> CastError {
    match state {
        ServerState::Restarting { why } => CastError::Restarting { why: why.clone() },
        // This happens only to a message that was sent between two starts.
        ServerState::Starting | ServerState::Running => CastError::Restarting { why: "it was restarted".to_owned() },
        ServerState::Stopping | ServerState::Stopped => CastError::Stopped,
        ServerState::GaveUp { failures, why } => CastError::GaveUp { failures: *failures, why: why.clone() },
    }
}

impl<S: DistrServer> Clone for DistrServerStateAndMailbox<S> {
    fn clone(&self) -> Self {
        Self { state: self.state.clone(), mailbox: self.mailbox.clone() }
    }
}
