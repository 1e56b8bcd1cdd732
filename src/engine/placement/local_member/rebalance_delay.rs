//! The rebalance delay: roles move for balance only after no member has come or gone for a while.
//!
//! All members have to decide alike when the delay is over. So only the first member of the view, by name, declares it,
//! with `allows_rebalance` in its own row. A member that becomes the first has not declared it yet. It declares it only
//! while there are roles to move, so a balanced cluster costs no rows. If the view changes, it withdraws the
//! declaration in the same turn. So members never agree on a view with a declaration that was made for another view.

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::local_member::LocalMember;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::id::ReplicaId;
use crate::roles::{Balance, Candidate};
use crate::time::Instant;

/// Since when the view has been stable, and whether this node declares that roles may move for balance.
#[derive(Default)]
pub(super) struct RebalanceDelay {
    /// Whether this node sets `allows_rebalance` in its own row.
    pub(super) is_declared: bool,
    /// Whether this node ignores the declaration of the first member, because its own view has just changed. The
    /// next housekeeping clears this flag: if the first member saw no change, it never withdraws its declaration,
    /// and the two nodes would never agree.
    ignores_declaration: bool,
    /// Whether any plan since the last housekeeping had a role to move. No plan has one while another role is being
    /// placed, and a periodic job may be at that point at each housekeeping.
    was_uneven: bool,
    /// Since when the members have been the same.
    stable_since: Option<Instant>,
    /// The members of the view, and the kinds that each can build.
    members: Vec<(ReplicaId, Vec<String>)>,
}

impl LocalMember {
    /// Whether the first of these candidates declares `allows_rebalance`, and they are the same as at the last call.
    pub(in crate::engine) fn is_rebalancing_allowed(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        candidates: &[Candidate],
    ) -> bool {
        let first = candidates.first().and_then(|first| system.member_info(first.replica));
        let is_declared = first.is_some_and(|info| info.allows_rebalance);
        let is_stable = self.track_view_stability(cx, members, system, candidates);
        self.rebalance_delay.ignores_declaration = is_declared && !is_stable;
        is_declared && is_stable
    }

    pub(in crate::engine) fn on_plan_computed(&mut self, input: &RoleAssignmentInput) {
        self.rebalance_delay.was_uneven |= input.cached_assignment.computation_info().uneven;
    }

    /// Compares the members of the view with the previous ones. Returns false if they changed.
    fn track_view_stability(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        candidates: &[Candidate],
    ) -> bool {
        let delay = &mut self.rebalance_delay;
        let same = delay.members.len() == candidates.len()
            && delay.members.iter().zip(candidates).all(|((replica, kinds), candidate)| {
                *replica == candidate.replica && kinds.iter().eq(&candidate.kinds)
            });
        if same {
            return true;
        }
        let kinds = |candidate: &Candidate| candidate.kinds.iter().cloned().collect();
        delay.members = candidates.iter().map(|candidate| (candidate.replica, kinds(candidate))).collect();
        delay.stable_since = Some(cx.now.instant);
        if std::mem::take(&mut delay.is_declared) {
            self.publish_member_info(cx, members, system);
        }
        false
    }

    /// Allows rebalancing once the delay is over, if this node is the first of the view and there are roles to
    /// move. Called once a second.
    pub(in crate::engine) fn allow_rebalance_if_due(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        input: &RoleAssignmentInput,
    ) {
        if self.rebalance_delay.ignores_declaration {
            system.invalidate_members();
        }
        if !cx.is_ready() || cx.is_leaving() {
            return;
        }
        let first = view.is_first(cx);
        let delay = &mut self.rebalance_delay;
        let uneven = std::mem::take(&mut delay.was_uneven) || input.cached_assignment.computation_info().uneven;
        let lasted = delay.stable_since.is_some_and(|since| cx.now.instant.since(since) >= Balance::CALM);
        if first && uneven && lasted && !delay.is_declared {
            delay.is_declared = true;
            self.publish_member_info(cx, members, system);
        }
    }
}
