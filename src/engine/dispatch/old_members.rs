//! Members of a release older than 0.2.0. That release still speaks their protocol 1, so no handshake refuses them.

use crate::engine::{Engine, Event};
use crate::id::NodeId;

impl Engine {
    /// Ends this node if a live member is too old. Call this before the node has written or merged anything of its own.
    /// Returns whether it has ended.
    pub(super) fn refuse_too_old_cluster(&mut self) -> bool {
        let Some(node) = self.too_old_members().next() else { return false };
        self.withdraw_before_ready(Event::MemberTooOld { node, ends: true });
        true
    }

    /// Those that have joined this node's cluster. They stay in the view, because members of 0.2.0 count them too.
    pub(super) fn too_old_member_problems(&self) -> impl Iterator<Item = Event> {
        self.too_old_members().map(|node| Event::MemberTooOld { node, ends: false })
    }

    fn too_old_members(&self) -> impl Iterator<Item = NodeId> {
        let others = self.members.roster.members().filter(|member| *member != self.cx.own_id);
        let too_old = others.filter(|member| self.cx.is_too_old(*member) && self.members.is_live_replica(*member));
        too_old.filter_map(|member| self.members.node_id_of_replica(member))
    }
}
