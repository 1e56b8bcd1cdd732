//! Commands from the application to a running driver, and the replies.
//!
//! ```text
//!   CommandSender::request ─▶ permit, if it may take long ─▶ queue ─▶ event loop ─▶ engine
//!      EngineReplyReceiver ◀── newest Waiting, then the answer ◀───── event loop ◀─ Output::Reply
//!      its drop ────────────── closes the answer channel, signals ──▶ event loop ─▶ Command::Forget
//! ```
//!
//! Everything here is bounded. When something is full, callers wait, but the event loop never does:
//!
//! - The queue holds [`MAX_QUEUED_ENGINE_REQUESTS`] requests. The event loop always empties it, so each caller gets its
//!   turn.
//! - The engine answers most commands at once. A command that stays open takes one of
//!   [`OpenRequestLimiter::MAX_OPEN_REQUESTS`] permits until it is answered or its caller has dropped it. Each kind of
//!   command has its own permits, so no call blocks another call that it depends on: `converged` waits for roles, and
//!   the task of a role may wait for tables before the role is up.
//! - An open request keeps its newest `Waiting` and its answer. A slow caller misses older `Waiting` replies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::ordered_watch::{WatchReceiver, WatchSender};
use crate::engine::{Command, Reply, RequestId};

/// Maximum number of requests that the event loop has not taken yet. Further callers wait.
pub(in crate::driver) const MAX_QUEUED_ENGINE_REQUESTS: usize = 256;

/// The node does not run any more: it left, its driver was dropped, or its event loop panicked (see the log).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the node is no longer running; start a new node")]
pub struct NodeGone;

/// Sends commands to a driver. Cheap to clone; does not keep the driver alive.
#[derive(Clone, Debug)]
pub struct CommandSender {
    requests: mpsc::Sender<QueuedEngineRequest>,
    /// Signals that a caller has dropped an open request.
    dropped: mpsc::Sender<()>,
    slots: OpenRequestLimiter,
    next: Arc<AtomicU64>,
}

/// A request on its way to the event loop.
#[derive(Debug)]
pub(crate) struct QueuedEngineRequest {
    request: RequestId,
    command: Command,
    replies: EngineReplySenders,
}

impl QueuedEngineRequest {
    /// Whether its caller still waits for the replies.
    pub(crate) fn is_awaited(&self) -> bool {
        !self.replies.answer.is_closed()
    }
}

/// The permits of requests that stay open. Each kind has its own.
#[derive(Clone, Debug)]
pub(in crate::driver) struct OpenRequestLimiter {
    converged: Arc<Semaphore>,
    tables: Arc<Semaphore>,
    replicated: Arc<Semaphore>,
    leave: Arc<Semaphore>,
    probes: Arc<Semaphore>,
}

impl OpenRequestLimiter {
    /// Maximum number of open requests of one kind. The engine checks each of them after every change. Further callers
    /// wait.
    pub(in crate::driver) const MAX_OPEN_REQUESTS: usize = 1_024;
    /// Maximum number of open requests that send probes. Further callers wait.
    const MAX_OPEN_PROBE_REQUESTS: usize = 64;

    fn new() -> Self {
        let places = || Arc::new(Semaphore::new(Self::MAX_OPEN_REQUESTS));
        let probes = Arc::new(Semaphore::new(Self::MAX_OPEN_PROBE_REQUESTS));
        Self { converged: places(), tables: places(), replicated: places(), leave: places(), probes }
    }

    /// The permits for this command; `None` if the engine answers it at once.
    fn semaphore_for(&self, command: &Command) -> Option<&Arc<Semaphore>> {
        match command {
            Command::AwaitConverged { .. } => Some(&self.converged),
            Command::AwaitTables { .. } => Some(&self.tables),
            Command::WaitReplicated { .. } => Some(&self.replicated),
            Command::Leave { .. } => Some(&self.leave),
            Command::Examine { .. } | Command::RoundTrip { .. } => Some(&self.probes),
            _ => None,
        }
    }
}

impl CommandSender {
    pub(in crate::driver) fn channel() -> (Self, mpsc::Receiver<QueuedEngineRequest>, PendingEngineRequests) {
        let (orders, receiver) = mpsc::channel(MAX_QUEUED_ENGINE_REQUESTS);
        // Capacity 1 is enough: after a signal the event loop checks all requests.
        let (dropped, word) = mpsc::channel(1);
        let commander =
            Self { requests: orders, dropped, slots: OpenRequestLimiter::new(), next: Arc::new(AtomicU64::new(1)) };
        (commander, receiver, PendingEngineRequests { open: BTreeMap::new(), dropped: word, abandoned: Vec::new() })
    }

    /// Sends the command that `make` builds for a new request number, and returns its replies. Waits while too many
    /// requests are open or queued. Cancel safe: a cancelled call has sent nothing.
    ///
    /// # Errors
    /// [`NodeGone`] when the node does not run any more.
    pub async fn request(&self, make: impl FnOnce(RequestId) -> Command) -> Result<EngineReplyReceiver, NodeGone> {
        let (mut request, mut replies) = self.prepare(make);
        replies.progress = Some(request.replies.progress.insert(WatchSender::new(None)).subscribe());
        if let Some(places) = self.slots.semaphore_for(&request.command) {
            request.replies.slot = Some(self.acquire_slot(places).await?);
        }
        self.submit(request).await.map(|()| replies)
    }

    /// Builds a request for a later [`submit`](Self::submit), without a permit or reports of progress.
    pub(crate) fn prepare(
        &self,
        make: impl FnOnce(RequestId) -> Command,
    ) -> (QueuedEngineRequest, EngineReplyReceiver) {
        let request = RequestId(self.next.fetch_add(1, Ordering::Relaxed));
        let command = make(request);
        let (answer, last) = oneshot::channel();
        let dropped = self.dropped.clone();
        let receiver = EngineReplyReceiver { progress: None, last_progress: None, answer: Some(last), dropped };
        let replies = EngineReplySenders { progress: None, answer, slot: None };
        (QueuedEngineRequest { request, command, replies }, receiver)
    }

    /// Waits while too many requests are queued. Cancel safe: a cancelled call has sent nothing.
    pub(crate) async fn submit(&self, request: QueuedEngineRequest) -> Result<(), NodeGone> {
        self.requests.send(request).await.map_err(|_| NodeGone)
    }

    async fn acquire_slot(&self, places: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, NodeGone> {
        tokio::select! {
            biased;
            () = self.requests.closed() => Err(NodeGone),
            place = Arc::clone(places).acquire_owned() => place.map_err(|_| NodeGone),
        }
    }
}

/// The replies to one command. Dropping it tells the engine that the caller does not wait any more.
#[derive(Debug)]
pub struct EngineReplyReceiver {
    progress: Option<WatchReceiver<Option<Reply>>>,
    /// The progress that was read last.
    last_progress: Option<Reply>,
    /// `None` once it was read.
    answer: Option<oneshot::Receiver<Reply>>,
    dropped: mpsc::Sender<()>,
}

impl EngineReplyReceiver {
    /// The next reply. `None` after the last one, or if the node ends before it replies. Returns only the newest
    /// [`Reply::Waiting`] since the last call. Cancel safe.
    pub async fn next(&mut self) -> Option<Reply> {
        self.answer.as_ref()?;
        let progress = async { self.progress.as_ref()?.wait_for(|progress| *progress != self.last_progress).await };
        tokio::select! {
            biased;
            Some(progress) = progress => {
                self.last_progress.clone_from(&progress);
                progress
            }
            last = receive_answer(&mut self.answer, &self.dropped) => last,
        }
    }

    /// The last reply. `None` if the node ends before it replies.
    pub(crate) async fn last(mut self) -> Option<Reply> {
        receive_answer(&mut self.answer, &self.dropped).await
    }
}

async fn receive_answer(answer: &mut Option<oneshot::Receiver<Reply>>, dropped: &mpsc::Sender<()>) -> Option<Reply> {
    tokio::select! {
        biased;
        last = answer.as_mut()? => {
            *answer = None;
            last.ok()
        }
        // A request that is sent while the event loop ends can stay in the queue, which keeps `answer` open.
        () = dropped.closed() => answer.take()?.try_recv().ok(),
    }
}

impl Drop for EngineReplyReceiver {
    fn drop(&mut self) {
        if let Some(answer) = self.answer.take() {
            drop(answer);
            // An error means that a signal is pending already, or that the event loop is gone.
            let _ = self.dropped.try_send(());
        }
    }
}

/// The senders of the replies to one command.
#[derive(Debug)]
struct EngineReplySenders {
    progress: Option<WatchSender<Option<Reply>>>,
    answer: oneshot::Sender<Reply>,
    slot: Option<OwnedSemaphorePermit>,
}

/// The requests that are not answered yet; lives in the event loop.
#[derive(Debug)]
pub(in crate::driver) struct PendingEngineRequests {
    open: BTreeMap<RequestId, EngineReplySenders>,
    dropped: mpsc::Receiver<()>,
    /// Requests whose callers no longer wait, and which the engine does not know of yet.
    abandoned: Vec<RequestId>,
}

impl PendingEngineRequests {
    /// Registers a request and returns its command.
    pub(in crate::driver) fn register(&mut self, order: QueuedEngineRequest) -> Command {
        let QueuedEngineRequest { request, command, replies } = order;
        if replies.answer.is_closed() {
            self.abandoned.push(request);
        } else {
            self.open.insert(request, replies);
        }
        command
    }

    /// The next request whose caller no longer waits.
    pub(in crate::driver) fn poll_abandoned(&mut self, context: &mut Context<'_>) -> Poll<RequestId> {
        while let Poll::Ready(Some(())) = self.dropped.poll_recv(context) {
            self.open.retain(|request, replies| {
                let waits = !replies.answer.is_closed();
                if !waits {
                    self.abandoned.push(*request);
                }
                waits
            });
        }
        self.abandoned.pop().map_or(Poll::Pending, Poll::Ready)
    }

    /// Passes a reply to the caller, if it still waits. Every reply except `Waiting` and `Pinned` ends the request.
    pub(in crate::driver) fn reply(&mut self, request: RequestId, reply: Reply) {
        if let Reply::Waiting(_) | Reply::Pinned = reply {
            if let Some(progress) = self.open.get(&request).and_then(|replies| replies.progress.as_ref()) {
                progress.set(Some(reply));
            }
        } else if let Some(replies) = self.open.remove(&request) {
            // An error means that the caller does not wait any more.
            let _ = replies.answer.send(reply);
        }
    }
}
