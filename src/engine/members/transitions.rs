//! The writes of other parts to the collections of [`Members`]. The collections stay apart, since they are pruned at
//! different times.

use crate::engine::members::Members;
use crate::id::ReplicaId;
use crate::membership::DownCause;
use crate::time::{Instant, Stopwatch};

impl Members {
    /// SWIM reports a member alive. Returns whether it was Down.
    pub(in crate::engine) fn mark_up(&mut self, member: ReplicaId) -> bool {
        self.silent_since.remove(&member);
        self.inherited_silences.remove(&member);
        self.known_dead.remove(&member);
        self.reports.left.remove(&member);
        self.down_since.remove(&member).is_some()
    }

    /// SWIM reports a member Down. Returns whether that is news.
    pub(in crate::engine) fn mark_down(&mut self, member: ReplicaId, now: Instant, cause: Option<&DownCause>) -> bool {
        let is_news = self.down_since.insert(member, now).is_none();
        if is_news && matches!(cause, Some(DownCause::Refused { .. })) {
            self.known_dead.insert(member);
        }
        is_news
    }

    /// A watcher has proof that these processes have ended.
    pub(in crate::engine) fn mark_dead(&mut self, members: Vec<ReplicaId>) {
        self.known_dead.extend(members);
    }

    /// A member has said goodbye. Returns whether that is news.
    pub(in crate::engine) fn mark_leaving(&mut self, member: ReplicaId, now: Instant) -> bool {
        let is_news = !self.leavers.contains_key(&member);
        self.leavers.entry(member).or_insert(now);
        is_news
    }

    /// A member that said goodbye is admitted again.
    pub(in crate::engine) fn mark_staying(&mut self, member: ReplicaId) {
        self.leavers.remove(&member);
    }

    /// A member list on a stream names this member, so it exists.
    pub(in crate::engine) fn mark_verified(&mut self, member: ReplicaId) {
        self.unverified.remove(&member);
    }

    /// Another member reports for how long this one has been silent.
    pub(in crate::engine) fn inherit_silence(&mut self, member: ReplicaId, silence: Stopwatch) {
        self.inherited_silences.insert(member, silence);
    }

    /// Forgets the leavers that SWIM has forgotten.
    pub(in crate::engine) fn prune_leavers(&mut self) {
        self.leavers.retain(|member, _| self.swim.member(*member).is_some());
    }

    /// Forgets the Down members that SWIM has forgotten.
    pub(in crate::engine) fn prune_down_members(&mut self) {
        self.down_since.retain(|member, _| self.swim.member(*member).is_some());
        self.known_dead.retain(|member| self.down_since.contains_key(member));
    }
}
