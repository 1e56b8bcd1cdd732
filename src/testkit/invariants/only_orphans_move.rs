//! The loss of one member moves only the instances that ran on it.
//!
//! The effect of a loss must stay local: a role on a live node does not stop because another node died. The
//! check compares two settled states, in which every role runs as it should. They differ in one lost
//! member, and nothing else happened in between.
//!
//! These instances are exempt, because another rule moves them:
//!
//! - Instances that block a role that is kept apart from theirs.
//! - Instances in a zone that has two more than another.
//! - With [`Balance::Sticky`], instances on a node that was above its share, or that got more than
//!   its share because no other node had capacity.
//! - With [`Balance::Even`], instances that move for balance. Either the move was decided before the loss, or the
//!   rebalance delay has passed again.

use super::{Invariant, InvariantResult, ObservedCluster, TrialGroundTruth};
use crate::roles::Balance;

/// See the module.
pub(crate) struct OnlyOrphanedRolesMove;

impl Invariant for OnlyOrphanedRolesMove {
    fn name(&self) -> &'static str {
        "the loss of one member moves only what ran there"
    }

    fn was_on(&self, facts: &TrialGroundTruth) -> bool {
        facts.transition_counts.0 > 0
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        for pair in cluster.facts.settled_transitions.iter().filter(|pair| pair.lost.is_some()) {
            let (before, after) = (&pair.before, &pair.after);
            // If fewer instances may run than before, the share of every node shrinks too.
            if after.balance == Balance::Sticky && after.max_instances_per_node < before.max_instances_per_node {
                continue;
            }
            if let Some(moved) = before.find_unjustified_move(after, pair.may_rebalance) {
                return Err(format!("{moved}, though only {:?} was lost at {:?}", pair.lost, cluster.now()));
            }
        }
        Ok(())
    }
}
