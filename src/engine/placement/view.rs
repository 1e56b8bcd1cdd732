//! [`View`]: the members that take part in placement, as of the last `PlacementController::update_candidates`.
//!
//! 1. **A member is in the view** if it has a `MemberInfo` in the `SystemTables`, is admitted to the roster, has not
//!    said goodbye, and is not Down. This node needs only its `MemberInfo`.
//! 2. **The order is by node name**, so all members with the same view agree on which one `is_first`.
//! 3. **The view changes only in `publish`**, which emits `Joined`, `Rejoined`, `Stalled` and `Resumed`.

use std::collections::BTreeSet;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::system_tables::SystemTables;
use crate::id::{NodeId, ReplicaId};
use crate::membership::SwimState;

#[derive(Debug, Default)]
pub(in crate::engine) struct View {
    by_name: Vec<(NodeId, ReplicaId)>,
    member_set: BTreeSet<ReplicaId>,
    live_outside: BTreeSet<ReplicaId>,
    /// The members whose applications are stalled.
    stalled: BTreeSet<ReplicaId>,
}

impl View {
    /// The view that follows from the present rows and liveness. Nothing acts on it before [`Self::publish`].
    pub(super) fn of_live_members(cx: &Context, members: &Members, system: &SystemTables) -> Self {
        let is_alive = |replica: ReplicaId| {
            replica == cx.own_id
                || (members.roster.is_admitted(replica)
                    && !members.leavers.contains_key(&replica)
                    && members.swim.member(replica).is_some_and(|(_, liveness)| liveness != SwimState::Down))
        };
        let living = system.members().iter().filter(|(member, _)| is_alive(**member));
        let mut by_name: Vec<_> = living.map(|(member, info)| (info.node.clone(), *member)).collect();
        by_name.sort();
        let member_set: BTreeSet<_> = by_name.iter().map(|(_, member)| *member).collect();
        Self {
            by_name,
            live_outside: members.live_members_outside_view(&member_set),
            stalled: member_set.iter().copied().filter(|member| system.is_member_app_stalled(*member)).collect(),
            member_set,
        }
    }

    /// Replaces this view, and reports how `next` differs.
    pub(super) fn publish(&mut self, cx: &mut Context, members: &mut Members, next: Self) {
        debug_assert!(next.member_set.is_disjoint(&next.live_outside), "a member is both in the view and outside it");
        for (node, replica) in &next.by_name {
            let replica = *replica;
            match (self.stalled.contains(&replica), next.stalled.contains(&replica)) {
                (false, true) => cx.emit_event(Event::Stalled { node: node.clone(), replica }),
                (true, false) => cx.emit_event(Event::Resumed { node: node.clone(), replica }),
                _ => {}
            }
            if replica != cx.own_id {
                members.report_in_view(cx, node, replica, !self.contains(replica));
            }
        }
        *self = next;
    }

    /// Those that enter or leave the view or [`Self::live_outside`].
    pub(super) fn members_that_differ_in(&self, next: &Self) -> BTreeSet<ReplicaId> {
        &(&self.member_set ^ &next.member_set) | &(&self.live_outside ^ &next.live_outside)
    }

    /// In the order of their names.
    pub(in crate::engine) fn members(&self) -> impl Iterator<Item = ReplicaId> {
        self.by_name.iter().map(|(_, member)| *member)
    }

    pub(in crate::engine) fn member_set(&self) -> &BTreeSet<ReplicaId> {
        &self.member_set
    }

    pub(in crate::engine) fn contains(&self, member: ReplicaId) -> bool {
        self.member_set.contains(&member)
    }

    /// Whether this node is the first member, which does the work that only one member has to do.
    pub(super) fn is_first(&self, cx: &Context) -> bool {
        self.members().next() == Some(cx.own_id)
    }

    /// The live members that are not in the view and have not left.
    pub(in crate::engine) fn live_outside(&self) -> &BTreeSet<ReplicaId> {
        &self.live_outside
    }
}
