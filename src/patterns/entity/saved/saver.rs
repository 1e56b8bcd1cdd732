//! [`Saver`]: writes the draft of one entity, and sends its answers when the witnesses have confirmed it.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::Notify;

use super::behaviour::SaveWaiter;
use super::draft::{Draft, DraftContent, WaitingAnswers};
use super::protocol::{Answer, Caller};
use super::terms::{SavedShard, ShardTerm};
use crate::cluster::handle::{DiskRound, QueryTiming};
use crate::cluster::table::WriteError;
use crate::engine::{PendingReply, Verdict};
use crate::sabotage::{Rule, is_broken};
use crate::time::Stamp;
use crate::util::sync::IgnorePoison as _;
use crate::values::entity_state::saved::{Ballot, sole_version_id};

/// With this many answers in the draft, the entity takes no further call.
const MAX_WAITING_ANSWERS: usize = 1_024;
/// After this time, a successor may have deleted an entity and removed its row. Nothing would then outrank a version of
/// the old term, so the host asks the witnesses before it writes one.
pub(crate) const MAX_GRANT_AGE: Duration = Duration::from_secs(20);
/// Shorter than the pause after which a member is Down, with each preset.
const MAX_RECENT_GRANT_AGE: Duration = Duration::from_millis(500);

/// The part of an entity that does not know its type.
pub(super) struct Saver {
    pub(super) shard: Arc<SavedShard>,
    /// The key of the entity in the table of states.
    pub(super) key: Vec<u8>,
    /// The same with names, for kept versions.
    named_key: Vec<u8>,
    draft: Mutex<Draft>,
    has_room: Notify,
}

/// Why a draft is not safe.
enum SaveFailure {
    /// Another instance or an operator has taken over. The callers repeat their calls.
    Replaced,
    Write(WriteError),
}

impl From<WriteError> for SaveFailure {
    fn from(why: WriteError) -> Self {
        Self::Write(why)
    }
}

impl Saver {
    pub(super) fn new(shard: Arc<SavedShard>, key: Vec<u8>, named_key: Vec<u8>) -> Self {
        Self { shard, key, named_key, draft: Mutex::default(), has_room: Notify::new() }
    }

    pub(super) fn draft(&self) -> MutexGuard<'_, Draft> {
        self.draft.lock().ignore_poison()
    }

    pub(super) fn now(&self) -> Stamp {
        self.shard.context().cluster().node.stamp_time()
    }

    /// Uses the content of the draft. If that was discarded since this generation, the caller must repeat its call.
    pub(super) fn with_content<R>(
        &self,
        generation: u64,
        use_content: impl FnOnce(&mut DraftContent) -> R,
    ) -> Result<R, Answer> {
        self.draft().content_of(generation).map(use_content).ok_or(Answer::Repeat)
    }

    /// Removes the row of a deleted entity. While a call may be repeated, the row is written again, and is due later.
    pub(super) fn remove_row_if_deleted(&self, generation: u64) -> Result<(), Answer> {
        let now = self.now();
        let mut draft = self.draft();
        let is_idle = !draft.is_saving && !draft.is_changed();
        let content = draft.content_of(generation).ok_or(Answer::Repeat)?;
        if !is_idle || content.version.state.is_some() || !content.version.outbox.is_empty() {
            return Ok(());
        }
        if content.calls.is_expired(now) {
            // After an error, the key is still due.
            let _ = self.shard.saved.states.remove(&self.key, &content.rows);
        } else {
            content.is_changed = true;
        }
        Ok(())
    }

    /// Sends an answer when all that it may show is safe.
    pub(super) fn answer_when_safe(&self, mut caller: Caller, answer: Answer) {
        let mut draft = self.draft();
        if draft.is_saving || draft.is_changed() || !draft.waiting.is_empty() {
            caller.await_save();
            draft.waiting.push((caller, answer));
        } else {
            caller.answer(answer);
        }
    }

    pub(super) async fn wait_for_room(&self) {
        while self.draft().waiting.len() >= MAX_WAITING_ANSWERS {
            self.has_room.notified().await;
        }
    }

    /// Runs `serve`, which takes the calls of the entity, and saves what it changes. Returns after the last answer.
    ///
    /// A task that wakes itself also wakes another worker thread of tokio. So `serve` wakes no saver that is idle, and
    /// this polls that after each step of `serve`.
    pub(super) async fn run_beside(&self, serve: impl Future<Output = ()>) {
        let mut serve = pin!(serve.map(|()| self.draft().is_closed = true).fuse());
        let mut save = pin!(self.save_drafts());
        poll_fn(|context| {
            // First, because a flood of calls could use up the task's cooperative budget.
            if self.is_saving() && save.as_mut().poll(context).is_ready() {
                return Poll::Ready(());
            }
            let _ = serve.as_mut().poll(context);
            if self.is_saving() { Poll::Pending } else { save.as_mut().poll(context) }
        })
        .await;
    }

    fn is_saving(&self) -> bool {
        self.draft().is_saving
    }

    async fn save_drafts(&self) {
        while let Some((generation, mut answers)) = poll_fn(|_| self.poll_answers()).await {
            let saved = tokio::select! {
                biased;
                saved = self.save(generation, &mut answers) => saved,
                () = self.shard.last_save_timeout() => Err(SaveFailure::Replaced),
            };
            let mut draft = self.draft();
            draft.is_saving = false;
            match saved {
                Ok(()) => {
                    drop(draft);
                    for (caller, answer) in answers {
                        caller.answer_after_save(answer);
                    }
                }
                Err(SaveFailure::Write(WriteError::Row(why))) => {
                    draft.discard();
                    for (caller, _) in answers {
                        caller.answer(Answer::Failed(format!("the state was not saved: {why}")));
                    }
                }
                Err(_) => draft.discard(),
            }
        }
    }

    /// The answers that wait, and the generation of their content. `None` when the entity has ended.
    fn poll_answers(&self) -> Poll<Option<(u64, WaitingAnswers)>> {
        self.has_room.notify_one();
        let mut draft = self.draft();
        if !draft.waiting.is_empty() {
            draft.is_saving = true;
            Poll::Ready(Some((draft.generation, std::mem::take(&mut draft.waiting))))
        } else if draft.is_closed {
            Poll::Ready(None)
        } else {
            Poll::Pending
        }
    }

    async fn save(&self, generation: u64, answers: &mut [(Caller, Answer)]) -> Result<(), SaveFailure> {
        let term = self.shard.term().ok_or(SaveFailure::Replaced)?;
        let mut max_grant_age = match self.draft().content_of(generation).ok_or(SaveFailure::Replaced)? {
            content if !content.is_changed => return Ok(()),
            content if content.needs_recent_grant => MAX_RECENT_GRANT_AGE,
            _ => MAX_GRANT_AGE,
        };
        let mut writer = Ballot { token: term.takeover.token, members: self.shard.members() };
        // The losers must be safe before a version replaces them. And an instance that was replaced must write no
        // version for other members than before: its successor could not rule that version out.
        let mut may_write = !self.keep_losers(generation)? && self.shard.was_granted_by(writer.members, max_grant_age);
        let mut waiters = Vec::new();
        loop {
            let mut replies = Vec::new();
            if may_write {
                waiters.extend(self.write(generation, term, writer)?);
                if !self.shard.saved.waits_for_disk || self.shard.needs_one_witness() {
                    replies = answers.iter_mut().filter_map(|(caller, answer)| caller.prepare_reply(answer)).collect();
                }
            }
            let is_granted = self.confirm(&mut writer, replies).await?;
            if is_granted && may_write {
                for waiter in waiters {
                    let _ = waiter.send(());
                }
                return Ok(());
            }
            // This process may have paused while the answers were on their way. Or the link is that slow.
            may_write = is_granted && self.shard.was_granted_by(writer.members, max_grant_age);
            max_grant_age = (2 * max_grant_age).min(MAX_GRANT_AGE);
        }
    }

    /// Returns whether there were any.
    fn keep_losers(&self, generation: u64) -> Result<bool, SaveFailure> {
        let losers = std::mem::take(&mut self.draft().content_of(generation).ok_or(SaveFailure::Replaced)?.losers);
        let saved = &self.shard.saved;
        for loser in &losers {
            saved.kept.insert(&self.named_key, loser)?;
            saved.counters.kept.fetch_add(1, Ordering::Relaxed);
        }
        Ok(!losers.is_empty())
    }

    /// Returns those that wait until this version is safe.
    fn write(&self, generation: u64, term: ShardTerm, writer: Ballot) -> Result<Vec<SaveWaiter>, SaveFailure> {
        let ShardTerm { takeover, lost_member } = term;
        let now = self.now();
        let saved = &self.shard.saved;
        let mut draft = self.draft();
        let content = draft.content_of(generation).ok_or(SaveFailure::Replaced)?;
        if self.shard.may_forget_calls() {
            content.calls.forget_expired(now);
        }
        content.finish_version(takeover, writer, now);
        if let Some(member) = lost_member {
            content.version.mark_as_survivor_of(member);
        }
        content.rows = loop {
            if let Some(written) = saved.states.replace(&self.key, &content.rows, &content.version)? {
                break written;
            }
            if !content.follow_rows(&saved.states.read(&self.key), takeover) {
                return Err(SaveFailure::Replaced);
            }
        };
        if let Some(id) = sole_version_id(&content.rows) {
            content.version.note_written_as(id);
        }
        content.is_changed = false;
        content.is_only_copy = false;
        content.needs_recent_grant = false;
        saved.counters.saves.fetch_add(1, Ordering::Relaxed);
        if std::mem::take(&mut content.is_resolved) {
            saved.counters.resolved.fetch_add(1, Ordering::Relaxed);
        }
        Ok(std::mem::take(&mut content.save_waiters))
    }

    /// Waits until all writes of this node are safe. Returns `false` if the members have changed: a version names those
    /// that may confirm it, so it must be written again with the changed `writer`.
    async fn confirm(&self, writer: &mut Ballot, replies: Vec<PendingReply>) -> Result<bool, SaveFailure> {
        let cluster = self.shard.context().cluster();
        let saved = &self.shard.saved;
        let commit = self.await_next_round()?;
        let query_after = match commit {
            _ if !replies.is_empty() && is_broken(Rule::GuardedReplyBeforeDisk) => None,
            // The query travels while the disk writes.
            Some(commit) if replies.is_empty() => Some(commit.previous()),
            // The engine sends the replies, and knows nothing of the disk. The row is on its way meanwhile.
            commit => commit,
        };
        match self.shard.ask_for_copy(*writer, replies, QueryTiming::Batched(&saved.batches, query_after)).await {
            Some(Verdict::Granted(_)) => {
                cluster.wait_for_round(commit).await.then_some(true).ok_or(SaveFailure::Replaced)
            }
            Some(Verdict::MembersChanged(members)) => {
                writer.members = members;
                Ok(false)
            }
            Some(Verdict::Superseded | Verdict::GrantedWithoutCopy(_)) | None => Err(SaveFailure::Replaced),
        }
    }

    /// Whether the disk has all writes of this node, if the type waits for it. `false` if the shard ends first.
    pub(super) async fn confirm_disk(&self) -> bool {
        let cluster = self.shard.context().cluster();
        let Ok(commit) = self.await_next_round() else { return false };
        cluster.begin_awaited_round();
        tokio::select! {
            biased;
            is_committed = cluster.wait_for_round(commit) => is_committed,
            () = self.shard.last_save_timeout() => false,
        }
    }

    /// The round of the disk that takes all writes so far, if the type waits for that.
    fn await_next_round(&self) -> Result<Option<DiskRound>, SaveFailure> {
        if !self.shard.saved.waits_for_disk {
            return Ok(None);
        }
        self.shard.context().cluster().await_next_round().map(Some).ok_or(SaveFailure::Replaced)
    }
}
