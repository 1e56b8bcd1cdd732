//! [`ReplyHold`]: holds replies until the writes before them are on the disk, and on another member.
//!
//! ```text
//!   owner   adds writes and replies ─▶ next batch
//!   task    takes the batch ─▶ one commit ─▶ one query ─▶ releases all its replies
//! ```
//!
//! It knows no type of the application. The task runs on the node's thread, where the engine takes its requests. One
//! batch is under way at a time, so a reply also follows all writes of earlier batches.

use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;

use super::Cluster;
use crate::cluster::messaging::HeldReply;
use crate::crdt::Dot;
use crate::driver::WatchSender;
use crate::engine::{AwaitedWrites, Command, ConfirmationRequest, PendingReply, Quorum, Term};
use crate::persistence::FlushError;
use crate::roles::FencingToken;
use crate::util::sync::IgnorePoison as _;

/// Dropping it ends the task, and fails the replies that are still held.
pub(crate) struct ReplyHold(Arc<SharedHold>);

struct SharedHold {
    quorum: Quorum,
    term: WatchSender<Option<Term>>,
    state: Mutex<HoldState>,
    has_work: Notify,
    has_released: Notify,
    is_closed: Notify,
}

#[derive(Default)]
struct HoldState {
    next: PendingWrites,
    next_replies: Vec<HeldReply>,
    /// The replies of the batch that is under way.
    current_replies: Vec<HeldReply>,
    /// Whether any batch is open or under way.
    is_busy: bool,
}

/// Writes that are not safe yet.
#[derive(Default)]
pub(crate) struct PendingWrites {
    pub(crate) needs_copy: AwaitedWrites,
    pub(crate) needs_commit: bool,
}

impl PendingWrites {
    fn is_empty(&self) -> bool {
        self.needs_copy.is_empty() && !self.needs_commit
    }

    fn append(&mut self, later: &mut Self) {
        self.needs_copy.append(&mut later.needs_copy);
        self.needs_commit |= std::mem::take(&mut later.needs_commit);
    }
}

impl ReplyHold {
    pub(crate) fn start(cluster: &Cluster, quorum: Quorum) -> Self {
        let shared = Arc::new(SharedHold {
            quorum,
            term: WatchSender::new(None),
            state: Mutex::default(),
            has_work: Notify::new(),
            has_released: Notify::new(),
            is_closed: Notify::new(),
        });
        let (hold, handle) = (Arc::clone(&shared), cluster.clone_non_owning());
        cluster.node.spawner.spawn(async move {
            tokio::select! {
                biased;
                () = hold.is_closed.notified() => {}
                () = hold.release_batches(&handle) => {}
            }
        });
        Self(shared)
    }

    /// Whether a reply that follows these writes may leave at once.
    pub(crate) fn is_safe_after(&self, writes: &PendingWrites) -> bool {
        writes.is_empty() && !self.0.lock().is_busy
    }

    /// The writes of a call and its reply come together, so that the caller's node is asked for these writes.
    pub(crate) fn add(&self, mut writes: PendingWrites, reply: Option<HeldReply>) {
        if writes.is_empty() && reply.is_none() {
            return;
        }
        let mut state = self.0.lock();
        let is_first = state.next_replies.is_empty();
        state.next.append(&mut writes);
        state.next_replies.extend(reply);
        state.is_busy = true;
        drop(state);
        if is_first {
            self.0.has_work.notify_one();
        }
    }

    /// With a token, no member that knows a higher one confirms a copy. An open query is asked again.
    pub(crate) fn set_term(&self, role: &str, token: Option<FencingToken>) {
        self.0.term.set(token.map(|token| Term { role: role.to_owned(), token }));
    }

    /// Does nothing without a term. The caller must not set the term concurrently.
    pub(crate) fn raise_token(&self, token: FencingToken) {
        if let Some(former) = self.0.term.get().filter(|former| former.token < token) {
            self.set_term(&former.role, Some(token));
        }
    }

    /// Waits until a reply after a new write could leave, without making one. Cancel safe.
    pub(crate) async fn confirm_term(&self, cluster: &Cluster) {
        // Every member holds the first write of this node.
        let writes = AwaitedWrites::up_to(Dot { replica: cluster.node.context.store.replica(), seq: 1 });
        self.0.confirm(cluster, &writes, Vec::new).await;
    }

    fn held_replies(&self) -> usize {
        let state = self.0.lock();
        state.next_replies.len() + state.current_replies.len()
    }

    /// Waits until fewer replies than this are held. Only one task may wait. Cancel safe.
    pub(crate) async fn wait_for_fewer_than(&self, replies: usize) {
        while self.held_replies() >= replies {
            self.0.has_released.notified().await;
        }
    }

    /// The writes stay pending.
    pub(crate) fn fail_replies(&self, why: &str) {
        self.0.fail_replies(why);
    }
}

impl Drop for ReplyHold {
    fn drop(&mut self) {
        self.0.is_closed.notify_one();
        drop(self.0.take_replies());
    }
}

impl SharedHold {
    fn lock(&self) -> MutexGuard<'_, HoldState> {
        self.state.lock().ignore_poison()
    }

    fn take_replies(&self) -> Vec<HeldReply> {
        let mut state = self.lock();
        let mut replies = std::mem::take(&mut state.current_replies);
        replies.append(&mut state.next_replies);
        replies
    }

    fn fail_replies(&self, why: &str) {
        for reply in self.take_replies() {
            reply.fail(why);
        }
        self.has_released.notify_one();
    }

    /// Returns when the node is gone.
    async fn release_batches(&self, cluster: &Cluster) {
        // The writes of the batch before, if the replies of this one have followed them while they were pending.
        let mut before = AwaitedWrites::default();
        loop {
            if !self.lock().is_busy {
                before = AwaitedWrites::default();
                self.has_work.notified().await;
            }
            let mut batch = PendingWrites::default();
            self.take_next_batch(&mut batch);
            if !self.commit(cluster, &mut batch).await {
                return;
            }
            let has_remote_callers = self.lock().current_replies.iter().any(|reply| reply.message.is_some());
            let mut asked = std::mem::replace(&mut before, batch.needs_copy.clone());
            if !has_remote_callers {
                asked = AwaitedWrites::default();
            }
            asked.append(&mut batch.needs_copy);
            let messages = || self.lock().current_replies.iter().filter_map(|reply| reply.message.clone()).collect();
            if (has_remote_callers || !asked.is_empty()) && !self.confirm(cluster, &asked, messages).await {
                return;
            }
            let replies = {
                let mut state = self.lock();
                state.is_busy = !state.next.is_empty() || !state.next_replies.is_empty();
                std::mem::take(&mut state.current_replies)
            };
            replies.into_iter().for_each(HeldReply::release);
            self.has_released.notify_one();
        }
    }

    fn take_next_batch(&self, batch: &mut PendingWrites) {
        let HoldState { next, next_replies, current_replies, .. } = &mut *self.lock();
        batch.append(next);
        current_replies.append(next_replies);
    }

    /// While the disk fails, replies fail with its error, and later writes join the batch. Returns `false` if the node
    /// is gone.
    async fn commit(&self, cluster: &Cluster, batch: &mut PendingWrites) -> bool {
        let Some(disk) = cluster.node.disk.get().filter(|_| batch.needs_commit) else { return true };
        let context = &cluster.node.context;
        loop {
            // A disk keeps only the tables that are declared, and the engine may not have come to that yet.
            context.store.write_durable_declarations(context.now());
            match disk.flush().await {
                Ok(()) => return true,
                Err(FlushError::Closed) => return false,
                Err(FlushError::Failed(why)) => self.fail_replies(&format!("its node cannot write to its disk: {why}")),
            }
            tokio::select! {
                biased;
                () = self.has_work.notified() => {}
                _ = disk.wait_for_round(disk.await_next_round()) => {}
            }
            self.take_next_batch(batch);
        }
    }

    /// Returns `false` if the node is gone.
    async fn confirm(
        &self,
        cluster: &Cluster,
        writes: &AwaitedWrites,
        replies: impl Fn() -> Vec<PendingReply>,
    ) -> bool {
        let terms = self.term.subscribe();
        loop {
            // In this order: replies that were failed before a new term must not leave under it.
            let term = terms.get();
            let confirmation = Box::new(ConfirmationRequest {
                writes: writes.clone(),
                term: term.clone(),
                quorum: self.quorum,
                replies: replies(),
            });
            let (request, answer) =
                cluster.node.commander.prepare(|request| Command::ConfirmWrites { request, confirmation });
            if cluster.node.commander.submit(request).await.is_err() {
                return false;
            }
            tokio::select! {
                biased;
                answer = answer.last() => return answer.is_some(),
                _ = terms.wait_for(|now| *now != term) => {}
            }
        }
    }
}
