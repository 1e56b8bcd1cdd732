//! Which owners' entries a node shows: its own, those of the view, and those of members that linger.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::{Liveness, Status};
use crate::id::{NodeId, ReplicaId};
use crate::time::Instant;

/// The visible owners, as of one status.
pub(super) struct OwnerVisibility {
    linger: Duration,
    own_node: NodeId,
    status: Option<Arc<Status>>,
    visible: BTreeMap<ReplicaId, VisibleOwner>,
}

struct VisibleOwner {
    node: NodeId,
    /// When it left the view, if it lingers.
    lingers_since: Option<Instant>,
}

impl VisibleOwner {
    fn in_view(node: &NodeId) -> Self {
        Self { node: node.clone(), lingers_since: None }
    }
}

impl OwnerVisibility {
    pub(super) fn new(linger: Duration, own_node: NodeId) -> Self {
        Self { linger, own_node, status: None, visible: BTreeMap::new() }
    }

    pub(super) fn is_visible(&self, owner: ReplicaId) -> bool {
        self.visible.contains_key(&owner)
    }

    /// The name of a visible owner. The status may no longer list one that lingers.
    pub(super) fn node_of(&self, owner: ReplicaId) -> Option<&NodeId> {
        self.visible.get(&owner).map(|owner| &owner.node)
    }

    pub(super) fn is_as_of(&self, status: &Arc<Status>) -> bool {
        self.status.as_ref().is_some_and(|last| Arc::ptr_eq(last, status))
    }

    /// Shows this node's replica id. The store takes a new one before a status names it.
    pub(super) fn show_own(&mut self, own: ReplicaId) {
        self.visible.entry(own).or_insert_with(|| VisibleOwner::in_view(&self.own_node));
    }

    /// Follows a status and the time. Returns the owners that became visible or hidden.
    pub(super) fn update(&mut self, status: Arc<Status>, own: ReplicaId, now: Instant) -> Vec<ReplicaId> {
        let members = status.members.iter();
        let view = members.filter(|it| it.in_view && it.liveness != Liveness::Down).map(|it| (it.replica, &it.node));
        let view = view.chain([(own, &self.own_node)]).map(|(owner, node)| (owner, VisibleOwner::in_view(node)));
        let before = std::mem::replace(&mut self.visible, view.collect());
        for (owner, VisibleOwner { node, lingers_since }) in &before {
            let since = lingers_since.unwrap_or(now);
            if now.since(since) < self.linger {
                let lingering = || VisibleOwner { node: node.clone(), lingers_since: Some(since) };
                self.visible.entry(*owner).or_insert_with(lingering);
            }
        }
        self.status = Some(status);
        let hidden = before.keys().filter(|owner| !self.visible.contains_key(owner));
        hidden.chain(self.visible.keys().filter(|owner| !before.contains_key(owner))).copied().collect()
    }

    /// The time until the next lingering owner is hidden.
    pub(super) fn next_expiry(&self, now: Instant) -> Option<Duration> {
        let earliest = self.visible.values().filter_map(|owner| owner.lingers_since).min();
        earliest.map(|since| self.linger.saturating_sub(now.since(since)))
    }
}
