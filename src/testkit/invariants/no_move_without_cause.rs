//! Nothing moves without a cause. If members, specs and labels are the same and no task failed, every role
//! stays where it is, whatever the loads are.
//!
//! A move interrupts the role. Loads change all the time, so a cluster that followed them would move roles all the
//! time. Loads decide where a role goes, not whether it moves. Moves for balance are allowed, because they have a
//! cause: with [`Balance::Even`](crate::roles::Balance::Even) one node had two instances more than another, with
//! [`Balance::Sticky`](crate::roles::Balance::Sticky) one node was above the bounds, see
//! [`only_orphans_move`](super::only_orphans_move).

use super::{Invariant, InvariantResult, ObservedCluster, TrialGroundTruth};

/// See the module.
pub(crate) struct NoRoleMoveWithoutCause;

impl Invariant for NoRoleMoveWithoutCause {
    fn name(&self) -> &'static str {
        "nothing moves without a cause"
    }

    fn was_on(&self, facts: &TrialGroundTruth) -> bool {
        facts.transition_counts.1 > 0
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        for pair in cluster.facts.settled_transitions.iter().filter(|pair| pair.lost.is_none()) {
            if let Some(moved) = pair.before.find_unjustified_move(&pair.after, true) {
                return Err(format!("{moved}, though nothing changed but loads: {:?}", pair.after.members));
            }
        }
        Ok(())
    }
}
