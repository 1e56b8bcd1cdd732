//! The working state of an assignment: which nodes can host each role, which do, and how many instances
//! each node has.

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::eligibility::{self, AntiAffinity, CandidateIndex, HostPool};
use super::reasons::{PlacementReason, RemovalReason};
use super::role_plan::{PlacedInstance, RolePlacementPlan, role_plan_from_claims};
use super::score;
use super::{Assignment, AssignmentComputationInfo, Balance, Candidate, InstanceId, PlacementInput, RoleSpec};
use crate::id::{NodeId, ReplicaId};
use crate::roles::placement_input::split_off_claims;
use crate::time::Stamp;

/// A node that a failed role needs again after its exclusion.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeldNode {
    pub(super) row: usize,
    pub(super) candidate: CandidateIndex,
    /// False if moves for balance may lead to another node for the role. Then only roles on every node are kept away.
    pub(super) blocks_moves: bool,
}

/// The working state while an [`Assignment`] is computed. The sibling modules add the steps of the algorithm.
pub(super) struct PlacementPlanner<'a> {
    pub(super) candidates: &'a [&'a Candidate],
    /// The node of each candidate, as a number. Two processes of one node share it while the old one is not yet Down.
    pub(super) node_of: Vec<usize>,
    pub(super) rows: Vec<RolePlacementPlan<'a>>,
    /// The rows in the order in which they are placed: roles that fewer nodes can host come first, then by name. So a
    /// role that has a choice leaves nodes free for a role that has none.
    pub(super) order: Vec<usize>,
    /// Instances per node, over all roles.
    pub(super) instance_counts: Vec<usize>,
    /// The roles that each node hosts or waits for.
    pub(super) roles_on_node: Vec<BTreeSet<usize>>,
    pub(super) anti_affinity: AntiAffinity,
    /// For each label that a role is spread over: the zone of each candidate, as a number, in the order of the values.
    /// A node without the label is a zone of its own.
    pub(super) zones: Vec<Vec<usize>>,
    pub(super) cap: usize,
    /// The number of nodes that vote.
    pub(super) voters: usize,
    /// The nodes that can host at least one role.
    pub(super) eligible_nodes: BTreeSet<usize>,
    /// The pools of all roles, including those that a partial plan leaves out.
    pub(super) pools: BTreeSet<HostPool>,
    pub(super) balance: Balance,
    /// See [`PlacementInput::makes_room`].
    pub(super) makes_room: bool,
    pub(super) held_nodes: Vec<HeldNode>,
    /// Whether a running instance makes way for a role on every node that had yielded its node to it.
    pub(super) has_reclaimed_node: bool,
    /// See [`AssignmentComputationInfo`].
    pub(super) uneven: bool,
    /// The role that [`Balance::Even`] would move next if the cluster were calm.
    pub(super) movable_row: Option<usize>,
    pub(super) uses_loads: Cell<bool>,
    /// Whether a step looked among all roles of a node for one to move.
    pub(super) has_searched_for_move: Cell<bool>,
}

impl<'a> PlacementPlanner<'a> {
    /// Creates the planner from the claims, including surplus instances. `roles` are sorted by name.
    pub(super) fn new(candidates: &'a [&'a Candidate], roles: &[&'a RoleSpec], input: &PlacementInput<'_>) -> Self {
        let mut node_of: Vec<usize> = Vec::with_capacity(candidates.len());
        for (candidate_index, candidate) in candidates.iter().enumerate() {
            let same = candidate_index > 0 && candidates[candidate_index - 1].node == candidate.node;
            let last = node_of.last().map_or(0, |node| *node + usize::from(!same));
            node_of.push(last);
        }
        let nodes = node_of.last().map_or(0, |last| last + 1);
        let voters = HostPool::new((0..candidates.len()).filter(|index| candidates[*index].is_voter), &node_of).nodes;
        let seat_of: BTreeMap<ReplicaId, CandidateIndex> =
            candidates.iter().enumerate().map(|(s, c)| (c.replica, s)).collect();
        let apart = AntiAffinity::new(roles, input, nodes, |holder| {
            seat_of.get(&holder).map(|candidate_index: &CandidateIndex| node_of[*candidate_index])
        });
        let labels: BTreeSet<&str> = roles.iter().filter_map(|spec| spec.spread_over.as_deref()).collect();
        let zones = labels.iter().map(|label| zone_index_per_candidate(label, candidates, &node_of)).collect();
        let (pools, pool_of_role) = eligibility::host_pools(roles, candidates, &node_of);
        let lowest_loads: Vec<u8> = pools.iter().map(|pool| pool.lowest_load(candidates)).collect();
        let mut rows = Vec::with_capacity(roles.len());
        let mut holdings = input.holdings;
        for (spec, pool) in roles.iter().zip(pool_of_role) {
            let spread = spec.spread_over.as_deref().and_then(|own| labels.iter().position(|label| *label == own));
            let policy_block = !eligibility::is_allowed_by_partition_policy(spec.partition, voters, input.roster);
            let claims = split_off_claims(&mut holdings, &spec.name);
            rows.push(RolePlacementPlan {
                spread_label: spread,
                lowest_load: lowest_loads[pool],
                ..role_plan_from_claims(spec, claims, &pools[pool], input, &seat_of, &node_of, policy_block)
            });
        }
        // The mean covers only nodes that can host a role, because no role can move to a member without a factory.
        let mut useful = BTreeSet::new();
        for alike in rows.chunk_by(|one, next| Arc::ptr_eq(&one.eligible.candidates, &next.eligible.candidates)) {
            useful.extend(alike[0].eligible.candidates.iter().map(|candidate_index| node_of[*candidate_index]));
        }
        let cap = fair_share(input.balance, rows.iter().map(|row| row.wanted).sum(), useful.len());
        let mut order: Vec<usize> = (0..rows.len()).collect();
        order.sort_by_key(|index| rows[*index].eligible.nodes);
        let mut board = Self {
            candidates,
            node_of,
            rows,
            order,
            instance_counts: vec![0; nodes],
            roles_on_node: vec![BTreeSet::new(); nodes],
            anti_affinity: apart,
            zones,
            cap,
            voters,
            eligible_nodes: useful,
            pools: pools.into_iter().collect(),
            balance: input.balance,
            makes_room: input.makes_room,
            held_nodes: Vec::new(),
            has_reclaimed_node: false,
            uneven: false,
            movable_row: None,
            uses_loads: Cell::new(false),
            has_searched_for_move: Cell::new(false),
        };
        for index in 0..board.rows.len() {
            for candidate_index in board.rows[index].hosts.keys() {
                board.instance_counts[board.node_of[*candidate_index]] += 1;
                board.roles_on_node[board.node_of[*candidate_index]].insert(index);
            }
        }
        board
    }

    /// How well a node suits a role, to choose between equally busy nodes: the lowest value is the best.
    pub(super) fn rendezvous_rank(&self, row: usize, candidate_index: CandidateIndex) -> Reverse<u64> {
        Reverse(score::rendezvous_hash(&self.rows[row].spec.name, &self.candidates[candidate_index].node))
    }

    /// How far a candidate is behind the one that gave a role up last, in a ring that is ordered by hash. Exclusions
    /// end before the next displacement, so only this order makes a failing role try each node in turn.
    pub(super) fn turn_after_failure(&self, row: usize, candidate_index: CandidateIndex) -> Option<u64> {
        let hash = |candidate_index| self.rendezvous_rank(row, candidate_index).0;
        Some(hash(self.rows[row].last_failed?).wrapping_sub(hash(candidate_index)))
    }

    /// How busy a node is for a role, counted in roles: those that it should host, plus the weight of its load.
    pub(super) fn effective_load_of_node(&self, row: usize, candidate_index: CandidateIndex) -> u64 {
        self.instance_counts[self.node_of[candidate_index]] as u64
            + self.node_load_in_role_units(candidate_index, self.rows[row].lowest_load)
    }

    /// The weight of a node's load, in roles; see [`score::load_in_role_units`].
    pub(super) fn node_load_in_role_units(&self, candidate_index: CandidateIndex, base: u8) -> u64 {
        self.uses_loads.set(true);
        score::load_in_role_units(self.candidates[candidate_index].load, base)
    }

    /// Whether a candidate has the highest load, which stands for a stalled application.
    pub(super) fn is_candidate_stalled(&self, candidate_index: CandidateIndex) -> bool {
        self.uses_loads.set(true);
        self.candidates[candidate_index].load == u8::MAX
    }

    pub(super) fn is_cordoned(&self, candidate_index: CandidateIndex) -> bool {
        self.candidates[candidate_index].is_cordoned
    }

    /// Whether an instance may leave its candidate for balance.
    pub(super) fn is_movable(&self, candidate_index: CandidateIndex, instance: &PlacedInstance) -> bool {
        instance.can_rebalance() && !self.is_cordoned(candidate_index)
    }

    pub(super) fn computation_info(&self) -> AssignmentComputationInfo {
        AssignmentComputationInfo { uses_loads: self.uses_loads.get(), uneven: self.uneven }
    }

    /// The candidates of a node: one for each of its processes in the view.
    pub(super) fn candidates_of_node(&self, node: usize) -> std::ops::Range<CandidateIndex> {
        self.node_of.partition_point(|of| *of < node)..self.node_of.partition_point(|of| *of <= node)
    }

    pub(super) fn node_name(&self, candidate_index: CandidateIndex) -> NodeId {
        self.candidates[candidate_index].node.clone()
    }

    /// The name of a role, by its number.
    pub(super) fn role_name(&self, number: usize) -> String {
        let asked_for = self.rows.get(number).map(|row| row.spec.name.as_str());
        asked_for
            .or_else(|| self.anti_affinity.name_of_role_without_spec(number, self.rows.len()))
            .unwrap_or_default()
            .to_owned()
    }

    pub(super) fn place_instance(&mut self, row: usize, candidate_index: CandidateIndex, why: PlacementReason) {
        let replica = self.candidates[candidate_index].replica;
        let started = InstanceId { stamp: Stamp(u64::MAX), replica };
        // An instance that returns to the candidate that it had to leave is an incumbent again.
        let back = self.rows[row].given_up.remove(&candidate_index).is_some();
        let why = if back { PlacementReason::Incumbent } else { why };
        let instance = PlacedInstance { started, why, pinned: false, is_pinned_by_task: false, start: None };
        self.rows[row].hosts.insert(candidate_index, instance);
        self.increment_node_instance_count(row, candidate_index);
    }

    /// Reserves a candidate for a role until another role has left the node.
    pub(super) fn reserve_node_for_role(&mut self, row: usize, candidate_index: CandidateIndex) {
        self.rows[row].waits.insert(candidate_index);
        self.increment_node_instance_count(row, candidate_index);
    }

    pub(super) fn cancel_reservation(&mut self, row: usize, candidate_index: CandidateIndex) {
        assert!(self.rows[row].waits.remove(&candidate_index), "the role waits for this candidate");
        self.instance_counts[self.node_of[candidate_index]] -= 1;
        self.roles_on_node[self.node_of[candidate_index]].remove(&row);
    }

    fn increment_node_instance_count(&mut self, row: usize, candidate_index: CandidateIndex) {
        self.instance_counts[self.node_of[candidate_index]] += 1;
        self.roles_on_node[self.node_of[candidate_index]].insert(row);
    }

    /// Removes an instance from the plan. For an incumbent, the reason is kept.
    pub(super) fn remove_instance(
        &mut self,
        row: usize,
        candidate_index: CandidateIndex,
        why: RemovalReason,
    ) -> Option<PlacedInstance> {
        let host = self.rows[row].hosts.remove(&candidate_index)?;
        if host.is_incumbent() {
            self.rows[row].given_up.insert(candidate_index, why);
        }
        let node = self.node_of[candidate_index];
        self.instance_counts[node] -= 1;
        if !self.rows[row].hosts.keys().any(|other| self.node_of[*other] == node) {
            self.roles_on_node[node].remove(&row);
        }
        Some(host)
    }

    /// How many instances each zone of a role has. Empty for roles that are not spread.
    pub(super) fn instances_per_zone(&self, row: usize) -> Vec<usize> {
        let Some(zones) = self.candidate_zones(row) else { return Vec::new() };
        let mut counts = vec![0; zones.iter().max().map_or(0, |last| last + 1)];
        for candidate_index in self.rows[row].hosts.keys().chain(&self.rows[row].waits) {
            counts[zones[*candidate_index]] += 1;
        }
        counts
    }

    pub(super) fn candidate_zones(&self, row: usize) -> Option<&Vec<usize>> {
        self.rows[row].spread_label.map(|label| &self.zones[label])
    }

    /// How many instances the zone of a candidate has.
    pub(super) fn instances_in_zone(&self, row: usize, counts: &[usize], candidate_index: CandidateIndex) -> usize {
        self.candidate_zones(row).map_or(0, |zones| counts[zones[candidate_index]])
    }

    pub(super) fn into_assignment(self) -> Assignment {
        let mut assignment = Assignment { cap: self.cap, ..Assignment::default() };
        // The rows are sorted by name, so the map is built in one step.
        let mut all = Vec::with_capacity(self.rows.len());
        for row in self.rows {
            let name = &row.spec.name;
            let short = row.missing_instances();
            if row.policy_block {
                assignment.policy_block.insert(name.clone());
            } else if short > 0 {
                assignment.missing.insert(name.clone(), short);
            }
            let replica = |candidate_index: &CandidateIndex| self.candidates[*candidate_index].replica;
            if self.makes_room && !row.waits.is_empty() && (row.is_displaced || !row.blocked_successors.is_empty()) {
                assignment.awaited.insert(name.clone(), row.waits.iter().map(replica).collect());
            }
            all.push((name.clone(), row.hosts.keys().map(replica).collect()));
        }
        assignment.hosts = all.into_iter().collect();
        assignment
    }
}

/// See [`Assignment::cap`].
pub(super) fn fair_share(balance: Balance, instances: usize, nodes: usize) -> usize {
    match balance {
        Balance::Even | Balance::Rendezvous => instances.div_ceil(nodes.max(1)),
        Balance::Sticky | Balance::Off => (5 * instances).div_ceil(4 * nodes.max(1)),
    }
}

/// The zone of each candidate: the value of the label, or else the node itself.
fn zone_index_per_candidate(label: &str, candidates: &[&Candidate], node_of: &[usize]) -> Vec<usize> {
    let zone = |candidate_index: CandidateIndex| match candidates[candidate_index].labels.get(label) {
        Some(value) => (Some(value), 0),
        None => (None, node_of[candidate_index]),
    };
    let mut all: Vec<_> = (0..candidates.len()).map(zone).collect();
    all.sort_unstable();
    all.dedup();
    (0..candidates.len()).map(|candidate_index| all.partition_point(|other| *other < zone(candidate_index))).collect()
}
