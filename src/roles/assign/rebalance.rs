//! Moves for balance: between zones, between nodes that host different numbers of roles, and away from nodes
//! above the cap.

use std::cmp::Reverse;

use super::eligibility::CandidateIndex;
use super::planner::PlacementPlanner;
use super::reasons::RemovalReason;
use super::role_plan::PlacedInstance;
use super::{Balance, PlacementReason};
use crate::roles::StartAge;

/// The order in which a node gives roles up: the role that suits it least comes first.
type RoleSheddingSortKey = Reverse<Reverse<u64>>;

impl PlacementPlanner<'_> {
    /// Evens out the zones of every role that is spread. While one zone has at least two instances more than another
    /// that can take one, an instance moves. Returns whether any moved.
    pub(super) fn rebalance_zones(&mut self) -> bool {
        let mut moved = false;
        for row in 0..self.rows.len() {
            if self.rows[row].spread_label.is_none() {
                continue;
            }
            // Each move takes an instance out of a fuller zone.
            for _ in 0..self.rows[row].hosts.len() {
                let counts = self.instances_per_zone(row);
                let movable = self.rows[row]
                    .hosts
                    .iter()
                    .filter(|(at, host)| self.is_movable(**at, host))
                    .map(|(candidate_index, _)| *candidate_index);
                let fullest = movable.max_by_key(|candidate_index| {
                    let over = self.instance_counts[self.node_of[*candidate_index]] > self.cap;
                    (
                        self.instances_in_zone(row, &counts, *candidate_index),
                        over,
                        self.rendezvous_rank(row, *candidate_index),
                        *candidate_index,
                    )
                });
                let free = self
                    .candidates_not_hosting_role(row)
                    .filter(|candidate_index| self.is_open_to_move(row, *candidate_index));
                let emptiest = free.map(|candidate_index| self.instances_in_zone(row, &counts, candidate_index)).min();
                let (Some(candidate_index), Some(least)) = (fullest, emptiest) else { break };
                if self.instances_in_zone(row, &counts, candidate_index) < least + 2 {
                    break;
                }
                let Some(to) = self.best_candidate_where(row, |to| self.is_open_to_move(row, to)) else { break };
                let (from, target) = (self.node_name(candidate_index), self.node_name(to));
                self.move_instance(
                    row,
                    candidate_index,
                    to,
                    RemovalReason::Spread { to: target },
                    PlacementReason::Spread { from },
                );
                moved = true;
            }
        }
        moved
    }

    /// Moves roles to nodes that host at least two fewer and are not busier, if no other change is pending. If the
    /// cluster is not calm, only notes whether there is a role to move.
    ///
    /// Each move lowers the sum of the squares of the loads, so the moves end, whatever else changes.
    pub(super) fn rebalance_nodes(&mut self, calm: bool) {
        if !self.rows.iter().flat_map(|row| row.hosts.values()).all(PlacedInstance::is_running_or_handing_over)
            || self.rows.iter().any(|row| !row.given_up.is_empty() || !row.waits.is_empty())
        {
            return;
        }
        let hosts = self.rows.iter().flat_map(|row| row.hosts.values());
        let on_the_way = hosts.filter(|host| host.is_move_in_flight()).count();
        let at_once = Balance::at_once(self.instance_counts.iter().sum()).saturating_sub(on_the_way);
        if self.balance == Balance::Rendezvous {
            return self.move_to_higher_hashes(calm, at_once);
        }
        if !calm {
            self.movable_row = self.next_rebalance_move().map(|(row, ..)| row);
            self.uneven = self.movable_row.is_some();
            return;
        }
        for _ in 0..at_once {
            let Some((row, candidate_index, to)) = self.next_rebalance_move() else { break };
            let (from, target) = (self.node_name(candidate_index), self.node_name(to));
            self.move_instance(
                row,
                candidate_index,
                to,
                RemovalReason::Evened { to: target },
                PlacementReason::Evened { from },
            );
        }
    }

    /// The next instance to move, with its old and its new candidate: from the node that hosts the most to the node
    /// that hosts the fewest, as far as such a move is allowed. Among those instances, the one that suits the new host
    /// best.
    fn next_rebalance_move(&self) -> Option<(usize, CandidateIndex, CandidateIndex)> {
        // A cordoned node that stays empty would cause a search at each plan.
        let is_open = |node: &usize| !self.candidates_of_node(*node).all(|candidate| self.is_cordoned(candidate));
        let mut nodes: Vec<usize> = self.eligible_nodes.iter().copied().filter(is_open).collect();
        nodes.sort_by_key(|node| (Reverse(self.instance_counts[*node]), *node));
        let least = nodes.last().map(|node| self.instance_counts[*node])?;
        if nodes.first().is_none_or(|node| self.instance_counts[*node] < least + 2) {
            return None;
        }
        let mut bases: Vec<u8> = self.pools.iter().map(|pool| pool.lowest_load(self.candidates)).collect();
        bases.sort_unstable();
        bases.dedup();
        for from in nodes.iter().copied().take_while(|node| self.instance_counts[*node] >= least + 2) {
            for to in nodes
                .iter()
                .rev()
                .copied()
                .take_while(|node| self.instance_counts[*node] + 2 <= self.instance_counts[from])
            {
                if !bases.iter().any(|base| self.is_source_as_busy_after_move(from, to, *base)) {
                    continue;
                }
                self.has_searched_for_move.set(true);
                if let Some(best) = self.best_move_between(from, to) {
                    return Some(best);
                }
            }
        }
        None
    }

    /// The hash is compared first, because it costs less than the constraints.
    fn best_move_between(&self, from: usize, to: usize) -> Option<(usize, CandidateIndex, CandidateIndex)> {
        // All candidates of a node have the same hash.
        let target = self.candidates_of_node(to).start;
        let mut best = None;
        for &row in &self.roles_on_node[from] {
            let rank = self.rendezvous_rank(row, target);
            if best.is_none_or(|(best_rank, _)| rank < best_rank)
                && let Some(allowed) = self.rebalance_move_for_role(row, from, to)
            {
                best = Some((rank, allowed));
            }
        }
        best.map(|(_, allowed)| allowed)
    }

    /// Whether `one` would still be at least as busy as `other` after a role moved from `one` to `other`. This holds
    /// for roles whose least busy candidate has the load `base`.
    fn is_source_as_busy_after_move(&self, one: usize, other: usize, base: u8) -> bool {
        let most = self
            .candidates_of_node(one)
            .map(|candidate_index| self.node_load_in_role_units(candidate_index, base))
            .max()
            .unwrap_or_default();
        let least = self
            .candidates_of_node(other)
            .map(|candidate_index| self.node_load_in_role_units(candidate_index, base))
            .min()
            .unwrap_or_default();
        self.instance_counts[other] as u64 + least + 2 <= self.instance_counts[one] as u64 + most
    }

    /// The instance of a role on one node, and the candidate on another node that may take it for balance.
    fn rebalance_move_for_role(
        &self,
        row: usize,
        from: usize,
        to: usize,
    ) -> Option<(usize, CandidateIndex, CandidateIndex)> {
        if self.roles_on_node[to].contains(&row) {
            return None;
        }
        let own = &self.rows[row];
        let candidate_index = self
            .candidates_of_node(from)
            .find(|at| own.hosts.get(at).is_some_and(|host| self.is_movable(*at, host)))?;
        let target = self
            .candidates_of_node(to)
            .find(|candidate_index| own.eligible.candidates.binary_search(candidate_index).is_ok())?;
        let may = self.allows_move(row, candidate_index, target)
            && self.do_other_instances_allow_move(row, candidate_index)
            && self.effective_load_of_node(row, target) + 2 <= self.effective_load_of_node(row, candidate_index);
        may.then_some((row, candidate_index, target))
    }

    /// Balancing takes one instance of a role down at a time, but does not wait for a start without end.
    pub(super) fn do_other_instances_allow_move(&self, row: usize, moving: CandidateIndex) -> bool {
        let hosts = &self.rows[row].hosts;
        let allows_move = |other: &PlacedInstance| match other.start {
            None | Some(StartAge::Overdue) => other.is_incumbent(),
            Some(StartAge::Slow) => hosts.get(&moving).is_some_and(|instance| instance.start.is_some()),
            Some(StartAge::Recent) => false,
        };
        hosts.iter().all(|(host, other)| *host == moving || allows_move(other))
    }

    /// Whether the zones stay as even, and no role that must be kept apart is in the way.
    pub(super) fn allows_move(&self, row: usize, from: CandidateIndex, to: CandidateIndex) -> bool {
        let keeps_zones = self.candidate_zones(row).is_none_or(|zones| {
            let counts = self.instances_per_zone(row);
            zones[from] == zones[to] || counts[zones[to]] < counts[zones[from]]
        });
        keeps_zones && self.is_open_to_move(row, to)
    }

    /// Whether the node is not cordoned, and no role that must be kept apart has it or holds it.
    fn is_open_to_move(&self, row: usize, to: CandidateIndex) -> bool {
        !self.is_cordoned(to) && self.anti_affinity_conflict(row, to).is_none() && !self.is_held_against(row, to)
    }

    /// Nodes above the cap give up the roles that suit them least, as long as a move is worthwhile. Returns
    /// whether any moved.
    ///
    /// Each move makes the loads more even, so this ends.
    pub(super) fn shed_overloaded_nodes(&mut self) -> bool {
        let mut ever = false;
        loop {
            let mut moved = false;
            for (node, mut instances) in self.movable_instances_above_cap().into_iter().enumerate() {
                instances.sort_unstable();
                for (_, row, candidate_index) in instances {
                    if self.instance_counts[node] <= self.cap {
                        break;
                    }
                    if let Some(to) = self.shedding_target(row, candidate_index) {
                        let (from, target) = (self.node_name(candidate_index), self.node_name(to));
                        self.move_instance(
                            row,
                            candidate_index,
                            to,
                            RemovalReason::Shed { to: target },
                            PlacementReason::Shed { from },
                        );
                        moved = true;
                    }
                }
            }
            if !moved {
                return ever;
            }
            ever = true;
        }
    }

    /// The instances that can be moved away from each node, if it is above the cap.
    fn movable_instances_above_cap(&self) -> Vec<Vec<(RoleSheddingSortKey, usize, CandidateIndex)>> {
        if self.instance_counts.iter().all(|count| *count <= self.cap) {
            return Vec::new();
        }
        let mut hosted = vec![Vec::new(); self.instance_counts.len()];
        self.has_searched_for_move.set(true);
        for (row, of) in self.rows.iter().enumerate() {
            for (candidate_index, host) in &of.hosts {
                let node = self.node_of[*candidate_index];
                if self.instance_counts[node] > self.cap && self.is_movable(*candidate_index, host) {
                    hosted[node].push((Reverse(self.rendezvous_rank(row, *candidate_index)), row, *candidate_index));
                }
            }
        }
        hosted
    }

    /// The candidate that should take an instance of a node above the cap. A move is worthwhile if the new host then
    /// has a quarter less than the old one had. A node that is above the cap by two or more also gives instances to any
    /// node below or at the cap.
    fn shedding_target(&self, row: usize, candidate_index: CandidateIndex) -> Option<CandidateIndex> {
        let here = self.instance_counts[self.node_of[candidate_index]];
        let counts = self.instances_per_zone(row);
        let gains = |to: &CandidateIndex| {
            let there = self.instance_counts[self.node_of[*to]];
            let worth = there < self.cap && 4 * (there + 1) <= 3 * here;
            let zones = self.candidate_zones(row).is_none_or(|zones| {
                zones[candidate_index] == zones[*to] || counts[zones[*to]] < counts[zones[candidate_index]]
            });
            zones && (worth || (here > self.cap + 1 && there <= self.cap))
        };
        let candidate_indexes = self
            .candidates_not_hosting_role(row)
            .filter(gains)
            .filter(|to| self.is_open_to_move(row, *to) && !self.is_candidate_stalled(*to));
        candidate_indexes.min_by_key(|to| {
            let (_, _, full, busy, suits, at) = self.rank_candidate(row, &counts, *to);
            (full, busy, suits, at)
        })
    }

    /// Moves an instance. An instance that does not run yet is simply placed elsewhere.
    pub(super) fn move_instance(
        &mut self,
        row: usize,
        candidate_index: CandidateIndex,
        to: CandidateIndex,
        why: RemovalReason,
        chosen: PlacementReason,
    ) {
        let Some(host) = self.remove_instance(row, candidate_index, why) else { return };
        self.place_instance(row, to, if host.is_incumbent() { chosen } else { host.why });
    }
}
