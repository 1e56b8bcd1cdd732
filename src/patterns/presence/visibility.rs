//! Which owners' entries a node shows: its own, those of the view, and those of members that linger.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::{Liveness, Status};
use crate::id::ReplicaId;
use crate::time::Instant;

/// The visible owners, as of one status.
pub(super) struct OwnerVisibility {
    linger: Duration,
    status: Option<Arc<Status>>,
    /// Each with the time at which it left the view, if it lingers.
    visible: BTreeMap<ReplicaId, Option<Instant>>,
}

impl OwnerVisibility {
    pub(super) fn new(linger: Duration) -> Self {
        Self { linger, status: None, visible: BTreeMap::new() }
    }

    pub(super) fn is_visible(&self, owner: ReplicaId) -> bool {
        self.visible.contains_key(&owner)
    }

    pub(super) fn is_as_of(&self, status: &Arc<Status>) -> bool {
        self.status.as_ref().is_some_and(|last| Arc::ptr_eq(last, status))
    }

    /// Shows this node's replica id. The store takes a new one before a status names it.
    pub(super) fn show_own(&mut self, own: ReplicaId) {
        self.visible.insert(own, None);
    }

    /// Follows a status and the time. Returns the owners that became visible or hidden.
    pub(super) fn update(&mut self, status: Arc<Status>, own: ReplicaId, now: Instant) -> Vec<ReplicaId> {
        let members = status.members.iter();
        let view = members.filter(|it| it.in_view && it.liveness != Liveness::Down).map(|it| it.replica);
        let before = std::mem::replace(&mut self.visible, view.chain([own]).map(|owner| (owner, None)).collect());
        for (owner, since) in &before {
            let since = since.unwrap_or(now);
            if now.since(since) < self.linger {
                self.visible.entry(*owner).or_insert(Some(since));
            }
        }
        self.status = Some(status);
        let hidden = before.keys().filter(|owner| !self.visible.contains_key(owner));
        hidden.chain(self.visible.keys().filter(|owner| !before.contains_key(owner))).copied().collect()
    }

    /// The time until the next lingering owner is hidden.
    pub(super) fn next_expiry(&self, now: Instant) -> Option<Duration> {
        self.visible.values().flatten().min().map(|since| self.linger.saturating_sub(now.since(*since)))
    }
}
