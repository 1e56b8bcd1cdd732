//! Runs the planner for only some roles, with the same result as for all of them.
//!
//! A role is *settled* if its claims are exactly the instances that it wants, and it is not spread over zones. If no
//! roles exclude each other, only a move for balance changes a settled role, and other roles see only how many
//! instances it adds to each node. So the planner gets these numbers instead of the settled roles. A role that may move
//! to a higher hash is not settled, and neither is one with a move in flight.
//!
//! If the loads of two nodes permit a move, the best one may be that of a settled role, so the result is discarded.
//! But while the cluster is not calm, it matters only whether any role could move, and one example proves that.

use std::collections::BTreeSet;

use super::eligibility::HostPool;
use super::planner::{PlacementPlanner, fair_share};
use super::role_plan::RolePlacementPlan;
use super::{Assignment, AssignmentComputationInfo, Candidate, PlacementInput, RoleSpec, run_placement_steps};

/// What the next run of the planner has to know about the last one.
///
/// It requires a sorted input with one candidate for each node, and without roles that exclude each other. It is valid
/// as long as only specs, claims and loads change.
#[derive(Debug)]
pub(super) struct PlanSummary {
    /// The roles that are not settled, or that were moved.
    pub(super) unsettled: BTreeSet<String>,
    /// The role that was last found to be movable. It probably still is.
    pub(super) movable: Option<String>,
    /// The pools of all roles, and perhaps of removed ones.
    pools: BTreeSet<HostPool>,
    /// Assigned instances per node.
    instance_counts: Vec<usize>,
    /// The nodes that can host at least one role.
    eligible_nodes: BTreeSet<usize>,
}

/// The result of a run of the planner.
pub(super) struct SummarizedPlan {
    /// Has only the roles that were planned.
    pub(super) assignment: Assignment,
    pub(super) info: AssignmentComputationInfo,
    pub(super) summary: PlanSummary,
    has_searched_for_move: bool,
}

impl SummarizedPlan {
    /// Plans all roles.
    pub(super) fn of_all_roles(input: &PlacementInput<'_>) -> Self {
        let candidates: Vec<&Candidate> = input.candidates.iter().collect();
        let specs: Vec<&RoleSpec> = input.roles.iter().collect();
        Self::run(PlacementPlanner::new(&candidates, &specs, input), input)
    }

    /// Plans `roles`, which include all that are unsettled or have changed since the assignment `before` and its
    /// summary `last`. Returns `None` if the result may depend on other roles.
    pub(super) fn of_roles(
        input: &PlacementInput<'_>,
        roles: &BTreeSet<String>,
        has_new_specs: bool,
        before: &Assignment,
        last: PlanSummary,
    ) -> Option<Self> {
        let mut settled_counts = last.instance_counts;
        for host in roles.iter().flat_map(|role| before.hosts(role)) {
            settled_counts[input.candidates.iter().position(|candidate| candidate.replica == *host)?] -= 1;
        }
        let candidates: Vec<&Candidate> = input.candidates.iter().collect();
        let specs: Vec<&RoleSpec> = roles.iter().filter_map(|role| input.spec(role)).collect();
        let mut planner = PlacementPlanner::new(&candidates, &specs, input);
        // It is unknown whether a settled role could run on a node that hosts none of them.
        let may_have_lost_nodes = has_new_specs || planner.rows.iter().any(|row| row.excluded_nodes > 0);
        if may_have_lost_nodes
            && last.eligible_nodes.difference(&planner.eligible_nodes).any(|node| settled_counts[*node] == 0)
        {
            return None;
        }
        planner.pools.extend(last.pools);
        planner.eligible_nodes.extend(last.eligible_nodes);
        planner.instance_counts.iter_mut().zip(&settled_counts).for_each(|(count, settled)| *count += settled);
        let instances = planner.rows.iter().map(|row| row.wanted).chain(settled_counts).sum();
        planner.cap = fair_share(input.balance, instances, planner.eligible_nodes.len());
        let mut plan = Self::run(planner, input);
        plan.summary.movable = plan.summary.movable.or(last.movable);
        (!plan.has_searched_for_move || plan.info.uneven).then_some(plan)
    }

    fn run(mut planner: PlacementPlanner<'_>, input: &PlacementInput<'_>) -> Self {
        let were_settled: Vec<bool> = (0..planner.rows.len())
            .map(|row| is_settled(&planner.rows[row]) && planner.candidates_with_higher_hash(row).is_empty())
            .collect();
        run_placement_steps(&mut planner, input);
        let unsettled = planner.rows.iter().zip(were_settled).filter(|(row, was)| !was || !row.given_up.is_empty());
        let summary = PlanSummary {
            unsettled: unsettled.map(|(row, _)| row.spec.name.clone()).collect(),
            movable: planner.movable_row.map(|row| planner.role_name(row)),
            pools: std::mem::take(&mut planner.pools),
            instance_counts: planner.instance_counts.clone(),
            eligible_nodes: planner.eligible_nodes.clone(),
        };
        let (info, has_searched_for_move) = (planner.computation_info(), planner.has_searched_for_move.get());
        Self { assignment: planner.into_assignment(), info, summary, has_searched_for_move }
    }
}

fn is_settled(row: &RolePlacementPlan<'_>) -> bool {
    row.hosts.len() == row.wanted
        && row.spread_label.is_none()
        && row.hosts.values().all(|it| it.is_incumbent() && !it.is_move_in_flight())
}
