//! [`SavedShard`]: a shard takes calls only within a term, which begins when the witnesses grant a takeover.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::saved_type::SavedType;
use crate::cluster::handle::{QueryTiming, WitnessRequest};
use crate::cluster::role::RoleContext;
use crate::cluster::table::pending_effects_index::DELETED_ROW_RETENTION;
use crate::engine::{Event, Liveness, PendingReply, Quorum, Status, Verdict, WitnessGoal};
use crate::id::{MemberSetId, ReplicaId};
use crate::patterns::entity::EntitySpec;
use crate::patterns::entity::shard::RunningShard;
use crate::patterns::entity::staleness::has_rival;
use crate::roles::{FencingToken, PartitionPolicy};
use crate::sabotage::{Rule, is_broken};
use crate::util::sync::IgnorePoison as _;
use crate::values::entity_state::saved::{Ballot, SavedVersion, StoredToken};

/// How long a save may still take after its shard was asked to end. After that, the callers repeat their calls.
const LAST_SAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause before a shard asks again whether the witnesses hold what it has inherited.
const INHERITANCE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub(super) struct ShardTerm {
    /// With which it began.
    pub(super) takeover: Ballot,
    /// A member that was Down at the takeover, if this node was alone then.
    pub(super) lost_member: Option<ReplicaId>,
}

/// What the entities of one shard share.
pub(crate) struct SavedShard {
    pub(super) saved: Arc<SavedType>,
    pub(super) running: Arc<RunningShard>,
    quorum: Quorum,
    term: Mutex<Option<ShardTerm>>,
    /// The members that granted the last takeover or copy, and when they were asked.
    last_grant: Mutex<Option<(MemberSetId, Instant)>>,
    /// Whether the witnesses may lack versions of earlier terms.
    is_inheritance_uncopied: AtomicBool,
    first_term_began: OnceLock<Instant>,
    term_ended: Notify,
}

impl SavedShard {
    pub(super) fn new(spec: &EntitySpec, saved: Arc<SavedType>, running: Arc<RunningShard>) -> Self {
        let quorum = match running.context.spec().partition {
            PartitionPolicy::Majority if spec.requires_copy => Quorum::MajorityAndOne,
            PartitionPolicy::Majority => Quorum::Majority,
            _ if spec.requires_copy => Quorum::One,
            _ => Quorum::OneUnlessAlone,
        };
        Self {
            saved,
            running,
            quorum,
            term: Mutex::new(None),
            last_grant: Mutex::default(),
            is_inheritance_uncopied: AtomicBool::new(false),
            first_term_began: OnceLock::new(),
            term_ended: Notify::new(),
        }
    }

    pub(crate) fn context(&self) -> &RoleContext {
        &self.running.context
    }

    pub(crate) fn entity(&self) -> &str {
        &self.saved.name
    }

    pub(crate) fn index(&self) -> u32 {
        self.running.index
    }

    /// Waits until the shard has a term, and does not drain. Cancel safe.
    pub(crate) async fn wait_until_open(&self) {
        self.running.inbox.wait_until_open().await;
    }

    /// After a pause or a split, another instance may still be at the same work.
    pub(crate) fn has_rival(&self, status: &Status) -> bool {
        has_rival(status, self.context().role())
    }

    /// Returns a while after the shard was asked to end. What is not safe by then is left to the successor.
    pub(super) async fn last_save_timeout(&self) {
        self.context().stopped().await;
        tokio::time::sleep(LAST_SAVE_TIMEOUT).await;
    }

    /// Whether the witnesses still confirm this term, before an effect outside the state.
    pub(super) async fn confirm_term(&self) -> bool {
        let mut members = self.members();
        while let Some(Ballot { token, .. }) = self.takeover() {
            let verdict = tokio::select! {
                biased;
                verdict = self.ask_for_copy(Ballot { token, members }, Vec::new(), QueryTiming::Immediate) => verdict,
                () = self.last_save_timeout() => None,
            };
            let Some(Verdict::MembersChanged(changed)) = verdict else {
                return matches!(verdict, Some(Verdict::Granted(_)));
            };
            members = changed;
        }
        false
    }

    /// The event does not name the key, which may be personal data.
    pub(super) fn report_retry(&self, why: String) {
        self.running.hosted.failures.fetch_add(1, Ordering::Relaxed);
        if self.running.hosted.failure_reports.is_due() {
            self.context().cluster().node.emit_event(Event::EntityRetries { entity: self.saved.name.to_string(), why });
        }
    }

    pub(super) fn takeover(&self) -> Option<Ballot> {
        self.term().map(|term| term.takeover)
    }

    pub(super) fn term(&self) -> Option<ShardTerm> {
        *self.term.lock().ignore_poison()
    }

    fn any_down_member(&self) -> Option<ReplicaId> {
        let status = self.context().cluster().status();
        status.members.iter().find(|member| member.liveness == Liveness::Down).map(|member| member.replica)
    }

    /// Whether this node may have the only copy of a version. It must then be saved again before an answer shows it.
    pub(super) fn may_have_only_copy(&self, version: &SavedVersion) -> bool {
        self.is_inheritance_uncopied.load(Ordering::Relaxed)
            && version.writer.map(|writer| writer.token) != self.takeover().map(|takeover| takeover.token)
    }

    /// The members among which a quorum is counted now.
    pub(super) fn members(&self) -> MemberSetId {
        self.context().cluster().status().member_sets.0.of(self.quorum)
    }

    /// Whether a caller's node can be the only witness of a save. Only speed depends on this.
    pub(super) fn needs_one_witness(&self) -> bool {
        matches!(self.quorum, Quorum::OneUnlessAlone | Quorum::One) || {
            let status = self.context().cluster().status();
            status.members.len() <= 3 && status.members.iter().all(|member| !member.non_voting)
        }
    }

    /// Whether these members have confirmed this term lately.
    pub(super) fn was_granted_by(&self, members: MemberSetId, max_age: Duration) -> bool {
        let Some((granted_by, asked)) = *self.last_grant.lock().ignore_poison() else { return false };
        granted_by == members && (asked.elapsed() < max_age || is_broken(Rule::OldGrantCounts))
    }

    /// Whether calls that have expired may be forgotten. After a stop of all, an outbox repeats its call however long
    /// the stop has taken.
    pub(super) fn may_forget_calls(&self) -> bool {
        let has_run_long_enough = |began: &Instant| began.elapsed() >= DELETED_ROW_RETENTION;
        self.first_term_began.get().is_some_and(has_run_long_enough) || is_broken(Rule::NewShardForgetsCalls)
    }

    /// Waits until a quorum holds all writes of this node. Ends the term if a witness knows a higher token, or if the
    /// node is gone: the next read would show the version that was not confirmed.
    pub(super) async fn ask_for_copy(
        &self,
        writer: Ballot,
        replies: Vec<PendingReply>,
        timing: QueryTiming<'_>,
    ) -> Option<Verdict> {
        let StoredToken { stamp, replica } = writer.token;
        let verdict =
            self.ask_with(FencingToken { stamp, replica }, WitnessGoal::Copy(writer.members), replies, timing).await;
        if matches!(verdict, Some(Verdict::Superseded) | None)
            && self.term.lock().ignore_poison().take_if(|term| term.takeover.token == writer.token).is_some()
        {
            self.term_ended.notify_one();
        }
        verdict
    }

    /// Begins a term with each token of this instance, and lets calls in while it lasts. Returns when the node is gone.
    pub(super) async fn hold_terms(&self) {
        loop {
            let token = self.context().token();
            tokio::select! {
                biased;
                _ = self.context().token_changed(token) => {}
                () = self.hold_term(token) => return,
            }
            self.end_term();
        }
    }

    async fn hold_term(&self, token: FencingToken) {
        let Some(verdict) = self.ask(token, WitnessGoal::Takeover).await else { return };
        if let Verdict::Granted(members) | Verdict::GrantedWithoutCopy(members) = verdict
            && self.copy_earlier_saves(token, members).await
        {
            // A disk keeps only the tables that are declared, and the engine may not have come to that yet.
            let node = &self.context().cluster().node.context;
            node.store.write_durable_declarations(node.now());
            self.is_inheritance_uncopied.store(verdict != Verdict::Granted(members), Ordering::Relaxed);
            let takeover = Ballot { token: StoredToken { stamp: token.stamp, replica: token.replica }, members };
            let lost_member = if members.has_only(token.replica) { self.any_down_member() } else { None };
            *self.term.lock().ignore_poison() = Some(ShardTerm { takeover, lost_member });
            self.first_term_began.get_or_init(Instant::now);
            self.running.inbox.resume();
            while self.takeover().is_some() {
                tokio::select! {
                    biased;
                    () = self.term_ended.notified() => {}
                    () = self.check_inheritance(token), if self.is_inheritance_uncopied.load(Ordering::Relaxed) => {}
                }
            }
            self.end_term();
        }
        // This instance is stopped, or its token is raised when the other one has ended.
        std::future::pending::<()>().await;
    }

    /// The last save of an earlier term on this node may not have been confirmed, and a read would show it. Returns
    /// whether the new term may begin.
    async fn copy_earlier_saves(&self, token: FencingToken, mut members: MemberSetId) -> bool {
        if self.saved.counters.saves.load(Ordering::Relaxed) == 0 || is_broken(Rule::OwnSavesNotCopied) {
            return true;
        }
        loop {
            match self.ask(token, WitnessGoal::Copy(members)).await {
                Some(Verdict::MembersChanged(changed)) => members = changed,
                verdict => return matches!(verdict, Some(Verdict::Granted(_))),
            }
        }
    }

    async fn check_inheritance(&self, token: FencingToken) {
        tokio::time::sleep(INHERITANCE_CHECK_INTERVAL).await;
        if let Some(Verdict::Granted(_)) = self.ask(token, WitnessGoal::Takeover).await {
            self.is_inheritance_uncopied.store(false, Ordering::Relaxed);
        }
    }

    fn end_term(&self) {
        *self.term.lock().ignore_poison() = None;
        self.running.inbox.suspend();
    }

    async fn ask(&self, token: FencingToken, goal: WitnessGoal) -> Option<Verdict> {
        self.ask_with(token, goal, Vec::new(), QueryTiming::Immediate).await
    }

    async fn ask_with(
        &self,
        token: FencingToken,
        goal: WitnessGoal,
        replies: Vec<PendingReply>,
        timing: QueryTiming<'_>,
    ) -> Option<Verdict> {
        let request = WitnessRequest { role: self.context().role(), token, goal, quorum: self.quorum, replies };
        let (verdict, asked) = self.context().cluster().ask_witnesses(request, timing).await?;
        if let Verdict::Granted(members) | Verdict::GrantedWithoutCopy(members) = verdict {
            *self.last_grant.lock().ignore_poison() = Some((members, asked));
        }
        Some(verdict)
    }
}
