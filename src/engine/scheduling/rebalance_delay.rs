//! The rebalance delay: roles move for balance only after no member has come or gone for a while.
//!
//! All members have to decide alike when the delay is over. So only the first member of the view, by name, declares it,
//! with `allows_rebalance` in its own row. A member that becomes the first has not declared it yet. It declares it only
//! while there are roles to move, so a balanced cluster costs no rows. If the view changes, it withdraws the
//! declaration in the same turn. So members never agree on a view with a declaration that was made for another view.

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::scheduling::RoleManager;
use crate::id::ReplicaId;
use crate::roles::{Balance, Candidate};
use crate::time::Instant;

/// Since when the view has been stable, and whether this node declares that roles may move for balance.
#[derive(Default)]
pub(in crate::engine) struct RebalanceDelay {
    /// Whether this node sets `allows_rebalance` in its own row.
    pub(in crate::engine) is_declared: bool,
    /// Whether this node ignores the declaration of the first member, because its own view has just changed. The
    /// next housekeeping clears this flag: if the first member saw no change, it never withdraws its declaration,
    /// and the two nodes would never agree.
    pub(in crate::engine) ignores_declaration: bool,
    /// Whether any plan since the last housekeeping had a role to move. No plan has one while another role is being
    /// placed, and a periodic job may be at that point at each housekeeping.
    pub(super) was_uneven: bool,
    /// Since when the members have been the same.
    stable_since: Option<Instant>,
    /// The members of the view, and the kinds that each can build.
    members: Vec<(ReplicaId, Vec<String>)>,
}

impl RoleManager {
    /// Compares the members of the view with the previous ones. Returns false if they changed.
    pub(in crate::engine) fn track_view_stability(
        &mut self,
        cx: &mut Context,
        members: &Members,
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
            self.publish_member_info(cx, members);
        }
        false
    }

    /// Allows rebalancing once the delay is over, if this node is the first of the view and there are roles to
    /// move. Called once a second.
    pub(in crate::engine) fn allow_rebalance_if_due(&mut self, cx: &mut Context, members: &Members) {
        if self.rebalance_delay.ignores_declaration {
            self.invalidate_members();
        }
        if !cx.is_ready() || cx.is_leaving() {
            return;
        }
        let first = self.view().next() == Some(cx.own_id);
        let delay = &mut self.rebalance_delay;
        let uneven = std::mem::take(&mut delay.was_uneven) || self.input.cached_assignment.computation_info().uneven;
        let lasted = delay.stable_since.is_some_and(|since| cx.now.instant.since(since) >= Balance::CALM);
        if first && uneven && lasted && !delay.is_declared {
            delay.is_declared = true;
            self.publish_member_info(cx, members);
        }
    }
}
