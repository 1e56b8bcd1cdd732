//! Places instances for which [`place_missing`](super::place_missing) found no node, with the help of the
//! [search](super::displacement).

use super::displacement::{Displacement, DisplacementSearch, Goal, Slot};
use super::eligibility::CandidateIndex;
use super::place_missing::PinnedBlocker;
use super::planner::{HeldNode, PlacementPlanner};
use super::reasons::{PlacementReason, RemovalReason};
use super::{Balance, PlacementInput, RoleSpec};
use crate::roles::what_if::assignment_after_rebalancing;

/// How many nodes and blockers the searches of one plan may examine. The roles that lack an instance share them.
const STEPS_PER_PLAN: usize = 120_000;

impl PlacementPlanner<'_> {
    /// Runs after the cheaper steps, and changes nothing if they have placed every instance.
    pub(super) fn make_room(&mut self, input: &PlacementInput<'_>) {
        let waiting = self.roles_that_wait_for_exclusions();
        if self.short_roles().next().is_none() && waiting.is_empty() {
            return;
        }
        let has_reclaimed_node = self.has_reclaimed_node;
        if !waiting.is_empty() || has_reclaimed_node || self.rows.iter().any(|row| !row.blocked_successors.is_empty()) {
            // The cheaper steps may have given away nodes that an earlier plan has freed.
            self.start_again(input);
            if has_reclaimed_node {
                // The instance that makes way may have taken the only node of a short role.
                self.order.sort_by_key(|row| self.rows[*row].spec.is_on_every_node());
            }
            self.keep_blocked_handovers();
            self.hold_nodes_of_failed_roles(&waiting, input);
            self.place_and_spread();
        }
        let short: Vec<usize> = self.short_roles().filter(|row| self.may_search_for_room(*row)).collect();
        if !short.is_empty() {
            let mut search = DisplacementSearch::new(self);
            for &row in &short {
                while self.rows[row].lacks_node() && self.make_room_for(row, &mut search, STEPS_PER_PLAN / short.len())
                {
                }
            }
        }
        // The search is bounded, and a pin must not cost another role its instance.
        for row in short {
            while self.rows[row].lacks_node() && self.displace_conflicting_role(row, PinnedBlocker::Displace) {}
        }
        self.clear_held_nodes();
    }

    /// A role that has failed may fail again, so its displacements are delayed.
    pub(super) fn may_search_for_room(&self, row: usize) -> bool {
        !self.rows[row].is_displacement_delayed
    }

    /// The roles with a fixed count that could have another instance but for anti-affinity, in the order of placement.
    fn short_roles(&self) -> impl Iterator<Item = usize> + '_ {
        self.order.iter().copied().filter(|row| self.rows[*row].lacks_node() && self.is_fixed_and_kept_apart(*row))
    }

    /// The roles that lack an instance until a node that gave them up may try again.
    fn roles_that_wait_for_exclusions(&self) -> Vec<usize> {
        let waits = |row: &usize| {
            let role = &self.rows[*row];
            role.excluded_nodes > 0 && !role.policy_block && role.unplaced() > 0 && self.is_fixed_and_kept_apart(*row)
        };
        if self.balance == Balance::Off { Vec::new() } else { (0..self.rows.len()).filter(waits).collect() }
    }

    fn is_fixed_and_kept_apart(&self, row: usize) -> bool {
        !self.rows[row].spec.is_on_every_node() && !self.anti_affinity.conflicting_roles(row).is_empty()
    }

    /// Whether the role `row` runs on every node, and gives one of them up for the first instance of `other`.
    pub(super) fn yields_nodes_to(&self, row: usize, other: usize) -> bool {
        let spec = self.rows[row].spec;
        spec.is_on_every_node() && spec.apart_from.contains(&self.rows[other].spec.name)
    }

    /// Returns to the state before any instance was placed.
    fn start_again(&mut self, input: &PlacementInput<'_>) {
        let specs: Vec<&RoleSpec> = self.rows.iter().map(|row| row.spec).collect();
        let before = std::mem::replace(self, Self::new(self.candidates, &specs, input));
        self.uses_loads = before.uses_loads;
        self.remove_surplus_instances();
        self.enforce_anti_affinity();
    }

    /// An instance that has stopped to make room keeps its successor, while the blockers there move on.
    fn keep_blocked_handovers(&mut self) {
        let of_role = |row: usize| self.rows[row].blocked_successors.iter().map(move |to| Slot { row, candidate: *to });
        let handovers: Vec<Slot> = (0..self.rows.len()).flat_map(of_role).collect();
        let mut search = DisplacementSearch::new(self);
        for &Slot { row, candidate } in &handovers {
            search.steps_left = STEPS_PER_PLAN / handovers.len();
            let goal = Goal { only: Some(candidate), ..Goal::new(row) };
            if self.rows[row].lacks_node()
                && let Some(found) = search.find(self, goal)
            {
                self.apply_displacement(&found, &mut search);
            }
        }
    }

    /// Searches for one more instance of a role. Returns whether it got one.
    fn make_room_for(&mut self, row: usize, search: &mut DisplacementSearch, steps: usize) -> bool {
        let is_first = self.rows[row].hosts.is_empty() && self.rows[row].waits.is_empty();
        let mut conflicts = self.anti_affinity.conflicting_roles(row).range(..self.rows.len());
        let may_take = is_first && conflicts.any(|other| self.yields_nodes_to(*other, row));
        let attempts: &[bool] = if may_take { &[false, true] } else { &[false] };
        let found = attempts.iter().find_map(|&takes_from_every_node_roles| {
            self.best_displacement(Goal { takes_from_every_node_roles, ..Goal::new(row) }, search, steps)
        });
        found.is_some_and(|found| {
            self.apply_displacement(&found, search);
            true
        })
    }

    /// A solution without stalled nodes. It stops pinned instances only if the others would need a cordoned node, or
    /// cannot make room.
    fn best_displacement(&self, goal: Goal, search: &mut DisplacementSearch, steps: usize) -> Option<Displacement> {
        let mut find = |goal| {
            search.steps_left = steps;
            search.find(self, goal)
        };
        // Loads are read only if there is a solution, so a failed search is not repeated when they change.
        let mut found = find(goal)?;
        let goal = Goal { avoids_stalled: true, ..goal };
        if found.placed.iter().any(|slot| self.is_candidate_stalled(slot.candidate)) {
            found = find(goal)?;
        }
        let is_pinned =
            |slot: &Slot| self.rows[slot.row].hosts.get(&slot.candidate).is_some_and(|it| it.is_pinned_by_task);
        if !found.displaced.iter().chain(&found.yielded).any(is_pinned) {
            return Some(found);
        }
        let avoids_cordons = !found.placed.iter().any(|slot| self.is_cordoned(slot.candidate));
        find(Goal { avoids_pins: true, avoids_cordons, ..goal }).or(Some(found))
    }

    fn apply_displacement(&mut self, found: &Displacement, search: &mut DisplacementSearch) {
        let role = self.role_name(found.placed[0].row);
        for slot in &found.yielded {
            self.remove_instance_or_wait(*slot, RemovalReason::Beside { role: role.clone() });
        }
        let mut reasons = vec![PlacementReason::Placed];
        for (from, to) in found.displaced.iter().zip(&found.placed[1..]) {
            assert_eq!(from.row, to.row, "each displaced instance gets another node");
            let why = RemovalReason::MakesWay { to: self.node_name(to.candidate), role: role.clone() };
            reasons.push(match self.remove_instance_or_wait(*from, why) {
                PlacementReason::Incumbent => {
                    PlacementReason::MadeWay { from: self.node_name(from.candidate), role: role.clone() }
                }
                planned => planned,
            });
            self.rows[from.row].is_displaced = true;
        }
        for (slot, why) in found.placed.iter().zip(reasons) {
            // Otherwise a role on every node would start there at once, and keep its old node too.
            let role = &self.rows[slot.row];
            let moves = matches!(why, PlacementReason::MadeWay { .. }) && !role.given_up.contains_key(&slot.candidate);
            if moves && role.spec.is_on_every_node() {
                self.reserve_node_for_role(slot.row, slot.candidate);
            } else {
                self.place_or_wait(slot.row, slot.candidate, why);
            }
        }
        for slot in found.placed.iter().chain(&found.yielded) {
            search.refresh(self, slot.row);
        }
    }

    /// Returns why the role was to run there.
    fn remove_instance_or_wait(&mut self, Slot { row, candidate }: Slot, why: RemovalReason) -> PlacementReason {
        match self.remove_instance(row, candidate, why) {
            Some(host) => host.why,
            None => {
                self.cancel_reservation(row, candidate);
                PlacementReason::Placed
            }
        }
    }

    /// A role that has failed holds a node that gave it up, so that it can try there again without a displacement.
    /// Otherwise a role that fails everywhere would stop healthy ones after each exclusion.
    fn hold_nodes_of_failed_roles(&mut self, rows: &[usize], input: &PlacementInput<'_>) {
        if rows.is_empty() {
            return;
        }
        self.uses_loads.set(true);
        let rebalanced = assignment_after_rebalancing(&PlacementInput { makes_room: false, ..*input });
        for &row in rows {
            let role = &self.rows[row];
            let blocks_moves =
                role.is_displacement_delayed || rebalanced.missing_of(&role.spec.name) >= role.missing_instances();
            let failed = input.claims_on_role(&role.spec.name).iter().filter(|it| it.claim.has_failed());
            let candidates = failed.filter_map(|it| self.candidates.iter().position(|one| one.replica == it.holder));
            let free =
                candidates.filter(|it| self.conflicting_roles_assigned_to(row, self.node_of[*it]).next().is_none());
            let held: Vec<HeldNode> = free
                .take(self.rows[row].unplaced())
                .map(|candidate| HeldNode { row, candidate, blocks_moves })
                .collect();
            self.held_nodes.extend(held);
        }
    }

    /// Whether no instance of a role may move to a candidate for balance: a role that excludes it holds the node.
    pub(super) fn is_held_against(&self, row: usize, candidate: CandidateIndex) -> bool {
        self.held_nodes.iter().any(|held| {
            (held.blocks_moves || self.yields_nodes_to(row, held.row))
                && self.node_of[held.candidate] == self.node_of[candidate]
                && self.anti_affinity.conflicting_roles(row).contains(&held.row)
        })
    }

    /// Roles on every node do not start on a node that they would have to yield again.
    fn clear_held_nodes(&mut self) {
        for held in self.held_nodes.clone() {
            let node = self.node_of[held.candidate];
            let others: Vec<usize> = self.conflicting_roles_assigned_to(held.row, node).collect();
            let is_first = self.rows[held.row].hosts.is_empty() && self.rows[held.row].waits.is_empty();
            for row in others {
                let hosts = &self.rows[row].hosts;
                let planned =
                    self.candidates_of_node(node).find(|it| hosts.get(it).is_some_and(|it| !it.is_incumbent()));
                if let Some(candidate) = planned.filter(|_| is_first && hosts.len() > 1)
                    && self.yields_nodes_to(row, held.row)
                {
                    self.remove_instance(row, candidate, RemovalReason::Beside { role: self.role_name(held.row) });
                }
            }
        }
    }
}
