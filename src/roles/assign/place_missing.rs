//! Places missing instances.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::eligibility::CandidateIndex;
use super::planner::PlacementPlanner;
use super::reasons::RemovalReason;
use super::{Balance, PlacementReason};

/// The rank of a candidate; the lowest is the best. In order: whether it is cordoned; the number of instances in its
/// zone; whether its node has its share already and would have to shed more, or is stalled; how busy it is; and how
/// well it suits.
pub(super) type CandidateRank = (bool, usize, bool, u64, Reverse<u64>, CandidateIndex);

/// The cost of moving an instance for another role. The fields are in the order of their weight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct InstanceDisplacementCost {
    runs: bool,
    is_cordoned: bool,
    is_pinned_by_task: bool,
    /// If the new role has failed: its instances in the zone, and the turn of the node.
    turn: Option<(usize, u64)>,
    is_pinned: bool,
    /// How good the candidate is for the new role.
    rank: CandidateRank,
    row: usize,
}

/// What to do if the best instance to displace is pinned by its task.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum PinnedBlocker {
    /// The search may find several others to move instead.
    LeaveToSearch,
    Displace,
}

impl PlacementPlanner<'_> {
    /// Places every missing instance, as far as a node can take it. Counts have priority over balance. Returns whether
    /// it placed any.
    pub(super) fn place_missing_instances(&mut self) -> bool {
        let mut placed = false;
        for row in self.order.clone() {
            while self.rows[row].lacks_node() {
                if let Some(candidate_index) = self.best_candidate(row) {
                    self.place_instance(row, candidate_index, PlacementReason::Placed);
                } else if let Some(candidate_index) = self.best_candidate_once_conflicts_end(row) {
                    self.reserve_node_for_role(row, candidate_index);
                } else if !self.displace_conflicting_role(row, PinnedBlocker::LeaveToSearch) {
                    break;
                }
                placed = true;
            }
        }
        placed
    }

    /// The best candidate for another instance: the least busy node in the emptiest zone. Among equally busy nodes, the
    /// one that suits best.
    pub(super) fn best_candidate(&self, row: usize) -> Option<CandidateIndex> {
        self.best_candidate_where(row, |candidate_index| self.anti_affinity_conflict(row, candidate_index).is_none())
    }

    pub(super) fn best_candidate_where(
        &self,
        row: usize,
        fits: impl Fn(CandidateIndex) -> bool,
    ) -> Option<CandidateIndex> {
        let counts = self.instances_per_zone(row);
        let candidate_indexes = self.candidates_not_hosting_role(row).filter(|candidate_index| fits(*candidate_index));
        candidate_indexes.min_by_key(|candidate_index| self.rank_candidate(row, &counts, *candidate_index))
    }

    pub(super) fn rank_candidate(
        &self,
        row: usize,
        counts: &[usize],
        candidate_index: CandidateIndex,
    ) -> CandidateRank {
        let full = match self.balance {
            Balance::Sticky if self.instance_counts[self.node_of[candidate_index]] >= self.cap => true,
            Balance::Sticky | Balance::Rendezvous => self.is_candidate_stalled(candidate_index),
            Balance::Off | Balance::Even => false,
        };
        let busy =
            if self.balance == Balance::Rendezvous { 0 } else { self.effective_load_of_node(row, candidate_index) };
        (
            self.is_cordoned(candidate_index),
            self.instances_in_zone(row, counts, candidate_index),
            full,
            busy,
            self.rendezvous_rank(row, candidate_index),
            candidate_index,
        )
    }

    /// Eligible candidates on nodes that neither host the role nor wait for it.
    pub(super) fn candidates_not_hosting_role(&self, row: usize) -> impl Iterator<Item = CandidateIndex> + '_ {
        let own = &self.rows[row];
        let candidate_indexes = own.hosts.keys().chain(&own.waits);
        let taken: BTreeSet<usize> = candidate_indexes.map(|candidate_index| self.node_of[*candidate_index]).collect();
        own.eligible
            .candidates
            .iter()
            .copied()
            .filter(move |candidate_index| !taken.contains(&self.node_of[*candidate_index]))
    }

    /// A role that prevents this one from being placed on the node: it is assigned there, or its task may
    /// still run there.
    pub(super) fn anti_affinity_conflict(&self, row: usize, candidate_index: CandidateIndex) -> Option<usize> {
        let node = self.node_of[candidate_index];
        self.conflicting_roles_assigned_to(row, node)
            .next()
            .or_else(|| self.anti_affinity.conflicting_roles_running_on(row, node).next())
    }

    pub(super) fn conflicting_roles_assigned_to(&self, row: usize, node: usize) -> impl Iterator<Item = usize> + '_ {
        self.anti_affinity
            .conflicting_roles(row)
            .iter()
            .copied()
            .filter(move |other| self.roles_on_node[node].contains(other))
    }

    /// The best candidate where the only obstacle is a task that will end soon.
    fn best_candidate_once_conflicts_end(&self, row: usize) -> Option<CandidateIndex> {
        if self.anti_affinity.conflicting_roles(row).is_empty() {
            return None;
        }
        self.best_candidate_where(row, |candidate_index| {
            self.conflicting_roles_assigned_to(row, self.node_of[candidate_index]).next().is_none()
        })
    }

    /// Moves the only instance that blocks a role on a node, if that instance can go elsewhere without moving another
    /// one. Instances that are on their way are not moved.
    pub(super) fn displace_conflicting_role(&mut self, row: usize, pinned_blocker: PinnedBlocker) -> bool {
        let counts = self.instances_per_zone(row);
        let mut best: Option<(InstanceDisplacementCost, CandidateIndex, CandidateIndex, CandidateIndex)> = None;
        for candidate_index in self.candidates_not_hosting_role(row) {
            let node = self.node_of[candidate_index];
            let mut others = self.conflicting_roles_assigned_to(row, node);
            let (Some(other), None) = (others.next(), others.next()) else { continue };
            let there = |(at, _): &(&CandidateIndex, _)| self.node_of[**at] == node;
            let Some((at, host)) = self.rows[other].hosts.iter().find(there) else { continue };
            let stays = (self.balance == Balance::Off || self.rows[row].is_displacement_delayed) && host.is_incumbent();
            // It would start on the other node before it stops here, and then keep both. The search hands it over.
            let needs_search = self.makes_room && host.is_incumbent() && self.rows[other].spec.is_on_every_node();
            if stays || needs_search || host.why == PlacementReason::Reserved {
                continue;
            }
            let Some(to) = self.best_candidate(other) else { continue };
            let in_zone = self.instances_in_zone(row, &counts, candidate_index);
            let order = InstanceDisplacementCost {
                runs: host.is_incumbent(),
                is_cordoned: self.is_cordoned(candidate_index),
                is_pinned_by_task: host.is_pinned_by_task,
                turn: self.turn_after_failure(row, candidate_index).map(|turn| (in_zone, turn)),
                is_pinned: host.pinned,
                rank: self.rank_candidate(row, &counts, candidate_index),
                row: other,
            };
            if best.as_ref().is_none_or(|(least, ..)| order < *least) {
                best = Some((order, candidate_index, *at, to));
            }
        }
        let Some((cost, candidate_index, at, to)) = best else { return false };
        let InstanceDisplacementCost { runs, is_pinned_by_task, row: other, .. } = cost;
        let has_search = self.makes_room && !self.rows[row].spec.is_on_every_node();
        if is_pinned_by_task && has_search && pinned_blocker == PinnedBlocker::LeaveToSearch {
            return false;
        }
        self.has_reclaimed_node |= runs && self.yields_nodes_to(row, other);
        let (role, from) = (self.rows[row].spec.name.clone(), self.node_name(at));
        self.remove_instance(other, at, RemovalReason::MakesWay { to: self.node_name(to), role: role.clone() });
        self.place_instance(
            other,
            to,
            if runs { PlacementReason::MadeWay { from, role } } else { PlacementReason::Placed },
        );
        self.place_or_wait(row, candidate_index, PlacementReason::Placed);
        true
    }

    /// Places an instance on a node that no excluding role is assigned to. It waits while the task of one may run.
    pub(super) fn place_or_wait(&mut self, row: usize, candidate_index: CandidateIndex, why: PlacementReason) {
        // If this role itself had to leave the candidate, its task still runs there and need not wait.
        let there = self.rows[row].given_up.contains_key(&candidate_index);
        if !there && self.anti_affinity_conflict(row, candidate_index).is_some() {
            self.reserve_node_for_role(row, candidate_index);
        } else {
            self.place_instance(row, candidate_index, why);
        }
    }
}
