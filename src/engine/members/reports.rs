//! The events that say which members are in the view. A set that is kept from them alone follows the view.
//!
//! ```text
//!   enters the view ─▶ Joined ─┬─ Down in SWIM, or its successor enters the view ─▶ Down ─ returns ─▶ Rejoined
//!                              └─ says goodbye, or is evicted while it is leaving ─▶ Left
//! ```
//!
//! Any other eviction causes no event here: the member may live and readmit itself, or its goodbye may follow.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::id::{NodeId, ReplicaId};
use crate::membership::{DownCause, Identity};

/// What the application was last told about each member.
#[derive(Debug, Default)]
pub(in crate::engine) struct MemberReports {
    up: BTreeMap<ReplicaId, NodeId>,
    down: BTreeSet<ReplicaId>,
    /// The members whose goodbye needs no event any more.
    pub(in crate::engine) left: BTreeSet<ReplicaId>,
}

impl Members {
    /// Reports a member of the view, unless that is no news. `is_new`: it was not in the previous view.
    pub(in crate::engine) fn report_in_view(
        &mut self,
        cx: &mut Context,
        node: &NodeId,
        replica: ReplicaId,
        is_new: bool,
    ) {
        if !is_new && self.reports.up.contains_key(&replica) {
            return;
        }
        let mut namesakes = self.reports.up.iter().filter(|(other, name)| **other != replica && *name == node);
        if let Some((&predecessor, _)) = namesakes.next() {
            let cause = self.down_cause(cx, predecessor, None);
            self.report_gone(cx, node.clone(), predecessor, Some(cause));
            self.reports.left.insert(predecessor);
        }
        self.reports.up.insert(replica, node.clone());
        self.reports.left.remove(&replica);
        let node = node.clone();
        let was_down = self.reports.down.remove(&replica);
        cx.emit_event(if was_down { Event::Rejoined { node, replica } } else { Event::Joined { node, replica } });
    }

    /// Reports a replica that SWIM has found Down, if it is a member or was reported as one. One that has left has no
    /// `cause`.
    pub(in crate::engine) fn report_down(&mut self, cx: &mut Context, identity: &Identity, cause: Option<DownCause>) {
        let replica = identity.replica;
        let is_known = self.roster.is_admitted(replica) || self.reports.up.contains_key(&replica);
        if is_known && !self.leavers.contains_key(&replica) {
            self.report_gone(cx, identity.node.clone(), replica, cause);
        }
    }

    fn report_gone(&mut self, cx: &mut Context, node: NodeId, replica: ReplicaId, cause: Option<DownCause>) {
        self.reports.up.remove(&replica);
        let Some(cause) = cause else {
            // Its goodbye has not arrived. Members that leave together do not wait for each other to acknowledge it.
            self.reports.left.insert(replica);
            return cx.emit_event(Event::Left { node, replica });
        };
        if !cx.has_announced_own_departure() {
            // After its goodbye, a node gets no more answers, which says nothing about the members.
            self.reports.down.insert(replica);
            cx.emit_event(Event::Down { node, replica, cause });
        }
    }

    pub(in crate::engine) fn report_goodbye(&mut self, cx: &mut Context, node: NodeId, replica: ReplicaId) {
        self.reports.up.remove(&replica);
        if !self.reports.left.remove(&replica) {
            cx.emit_event(Event::Left { node, replica });
        }
    }

    /// The goodbye of such a member may never arrive.
    pub(in crate::engine) fn report_evicted_leaver(&mut self, cx: &mut Context, replica: ReplicaId) {
        if let Some(node) = self.reports.up.get(&replica) {
            self.report_gone(cx, node.clone(), replica, None);
        }
    }

    /// Forgets the members that SWIM has forgotten.
    pub(in crate::engine) fn prune_reports(&mut self) {
        self.reports.left.retain(|replica| self.swim.member(*replica).is_some());
        self.reports.down.retain(|replica| self.swim.member(*replica).is_some());
    }
}
