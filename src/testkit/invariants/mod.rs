//! The invariants of a cluster, which must hold under all faults. Each file contains one invariant and its reason.
//!
//! ```text
//!   trial ──▶ on_write          an application wrote
//!         ──▶ on_rows_changed   the rows of a node changed in this step
//!         ──▶ on_tick           four times a second
//!         ──▶ on_quiescence     all faults have ended, and the cluster had time to heal
//! ```
//!
//! An invariant sees all nodes, the tasks that really run, and the history of all writes. It only checks and changes
//! nothing. Broken variants of the rules show that each invariant can fail, see [`sabotage`](crate::sabotage).

mod agreement;
mod constraints;
mod durable_rows;
mod equal_context;
mod even_balance;
mod false_down;
mod fencing;
mod final_value;
mod founding;
mod known_writes_stored;
mod load_bound;
mod merge_laws;
mod no_move_without_cause;
mod no_resurrection;
mod node_names;
mod only_orphans_move;
mod partition_policy;
mod quiescence;
mod resource_bounds;
mod role_count;
mod same_assignment;
mod sealing;
mod spec_rank;
mod surplus_instances;
mod survivor_token;
mod unique_dots;
mod write_rank;

use std::time::Duration;

use super::trial::facts::TrialGroundTruth;
use super::trial::write_history::{RecordedWrite, WriteHistory};
use super::{NodeIndex, Simulation};

/// The data that an invariant can read.
#[derive(Clone, Copy)]
pub(crate) struct ObservedCluster<'a> {
    pub(crate) simulation: &'a Simulation,
    pub(crate) history: &'a WriteHistory,
    pub(crate) facts: &'a TrialGroundTruth,
}

impl ObservedCluster<'_> {
    pub(crate) fn now(&self) -> Duration {
        self.simulation.elapsed()
    }
}

/// The result of a check: the error says why the invariant does not hold.
pub(crate) type InvariantResult = Result<(), String>;

/// A property that must always hold.
pub(crate) trait Invariant {
    /// Its name, as reported.
    fn name(&self) -> &'static str;

    /// Whether the trial has had what this invariant is about.
    fn was_on(&self, _facts: &TrialGroundTruth) -> bool {
        true
    }

    /// An application wrote.
    fn on_write(&mut self, _scene: ObservedCluster<'_>, _written: &RecordedWrite) -> InvariantResult {
        Ok(())
    }

    /// The rows of a node changed in this step.
    fn on_rows_changed(&mut self, _scene: ObservedCluster<'_>, _node: NodeIndex) -> InvariantResult {
        Ok(())
    }

    /// Called four times per second of virtual time.
    fn on_tick(&mut self, _scene: ObservedCluster<'_>) -> InvariantResult {
        Ok(())
    }

    /// All faults have ended, and the cluster had time to heal.
    fn on_quiescence(&mut self, _scene: ObservedCluster<'_>) -> InvariantResult {
        Ok(())
    }
}

/// All invariants.
pub(crate) fn all_invariants() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::<resource_bounds::ResourceBoundsInvariant>::default(),
        Box::new(sealing::SealingInvariant),
        Box::<unique_dots::UniqueDotsInvariant>::default(),
        Box::new(write_rank::WriteOutranksKnownWrites),
        Box::<known_writes_stored::KnownWritesAreStored>::default(),
        Box::new(durable_rows::DurableRowsInvariant),
        Box::new(equal_context::EqualContextsMeanEqualRows),
        Box::<no_resurrection::NoResurrection>::default(),
        Box::<false_down::NoFalseDownInvariant>::default(),
        Box::new(agreement::AgreementInvariant),
        Box::<node_names::NodeNamesInvariant>::default(),
        Box::<founding::NoNeedlessClusterFounding>::default(),
        Box::<fencing::FencingTokensRise>::default(),
        Box::<survivor_token::SurvivorHasHighestToken>::default(),
        Box::<spec_rank::RoleSpecRankNeverFalls>::default(),
        Box::<role_count::RoleCountInvariant>::default(),
        Box::<surplus_instances::SurplusInstancesInvariant>::default(),
        Box::<partition_policy::PartitionPolicyInvariant>::default(),
        Box::new(constraints::PlacementConstraintsInvariant),
        Box::new(load_bound::RolesPerNodeBoundInvariant),
        Box::<even_balance::EvenBalanceInvariant>::default(),
        Box::new(only_orphans_move::OnlyOrphanedRolesMove),
        Box::new(no_move_without_cause::NoRoleMoveWithoutCause),
        Box::new(same_assignment::SameAssignmentInvariant),
        Box::new(quiescence::QuiescenceInvariant),
        Box::new(final_value::FinalValueInvariant),
        Box::<merge_laws::MergeLawsInvariant>::default(),
    ]
}
