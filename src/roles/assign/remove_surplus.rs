//! Removes surplus instances, and roles that exclude each other on one node.

use std::collections::BTreeSet;

use super::eligibility::CandidateIndex;
use super::planner::PlacementPlanner;
use super::reasons::RemovalReason;
use super::{InstanceId, PlacementReason};

/// The order of age: running instances come before instances that are on their way, then the older first.
type InstanceAgeSortKey = (bool, InstanceId, usize);

/// What pins and cordons say about one of too many instances. The *originals* are the oldest, as many as are wanted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum DuplicateRank {
    PinnedOriginal,
    Ordinary,
    CopyOnCordonedNode,
}

impl PlacementPlanner<'_> {
    /// Removes surplus incumbents, after a partition has healed or because the count is lower. The rules for those that
    /// stay, by priority: they run and no older role on the node excludes them; their [`DuplicateRank`] is low; they
    /// are in different zones; their nodes are within the cap; they have been running for longest.
    pub(super) fn remove_surplus_instances(&mut self) {
        for row in 0..self.rows.len() {
            let hosts = &self.rows[row].hosts;
            let has_one_for_each_node =
                hosts.keys().is_sorted_by(|one, next| self.node_of[**one] < self.node_of[**next]);
            if hosts.len() <= self.rows[row].wanted && has_one_for_each_node {
                continue;
            }
            let kept = self.instances_to_keep(row);
            let candidate_indexes: Vec<CandidateIndex> = self.rows[row]
                .hosts
                .keys()
                .copied()
                .filter(|candidate_index| !kept.contains(candidate_index))
                .collect();
            for candidate_index in candidate_indexes {
                self.remove_instance(row, candidate_index, RemovalReason::TooMany);
            }
        }
    }

    fn instances_to_keep(&self, row: usize) -> BTreeSet<CandidateIndex> {
        let mut open = Vec::new();
        let mut by_age: Vec<_> = self.rows[row].hosts.iter().collect();
        by_age.sort_by_key(|(_, host)| host.started);
        for (older, (candidate_index, host)) in by_age.into_iter().enumerate() {
            let node = self.node_of[*candidate_index];
            let is_original = older < self.rows[row].wanted;
            let rank = if is_original && host.is_pinned_by_task {
                DuplicateRank::PinnedOriginal
            } else if !is_original && self.is_cordoned(*candidate_index) {
                DuplicateRank::CopyOnCordonedNode
            } else {
                DuplicateRank::Ordinary
            };
            let first = (!host.is_incumbent(), self.older_conflicting_role(row, *candidate_index).is_some(), rank);
            let rest = (self.instance_counts[node] > self.cap, host.started, self.candidates[*candidate_index].replica);
            open.push((*candidate_index, first, rest));
        }
        let mut in_zone = vec![0_usize; self.instances_per_zone(row).len()];
        let (mut kept, mut nodes) = (BTreeSet::new(), BTreeSet::new());
        while kept.len() < self.rows[row].wanted {
            let next = open.iter().enumerate().min_by_key(|(_, (candidate_index, first, rest))| {
                (first, self.instances_in_zone(row, &in_zone, *candidate_index), rest, candidate_index)
            });
            let Some((place, _)) = next else { break };
            let (candidate_index, ..) = open.swap_remove(place);
            if nodes.insert(self.node_of[candidate_index]) {
                kept.insert(candidate_index);
                if let Some(zones) = self.candidate_zones(row) {
                    in_zone[zones[candidate_index]] += 1;
                }
            }
        }
        kept
    }

    /// If roles exclude each other on one node, the older instance stays. This is necessary after a spec has changed,
    /// or after sides of a partition have met. An instance that is on its way does not go to a node where a task of an
    /// excluding role may still run.
    pub(super) fn enforce_anti_affinity(&mut self) {
        let mut hosts: Vec<(InstanceAgeSortKey, CandidateIndex)> = Vec::new();
        for (row, of) in self.rows.iter().enumerate() {
            if !self.anti_affinity.conflicting_roles(row).is_empty() {
                hosts.extend(
                    of.hosts
                        .keys()
                        .map(|candidate_index| (self.instance_age_sort_key(row, *candidate_index), *candidate_index)),
                );
            }
        }
        hosts.sort_unstable();
        // The oldest first.
        let mut staying_roles = vec![BTreeSet::new(); self.instance_counts.len()];
        for ((late, _, row), candidate_index) in hosts {
            let node = self.node_of[candidate_index];
            let running = if late { self.anti_affinity.conflicting_roles_running_on(row, node).next() } else { None };
            let older = self
                .anti_affinity
                .conflicting_roles(row)
                .iter()
                .copied()
                .find(|other| staying_roles[node].contains(other));
            if let Some(other) = older.or(running) {
                let role = self.role_name(other);
                self.remove_instance(row, candidate_index, RemovalReason::Beside { role });
                if late {
                    self.rows[row].blocked_successors.push(candidate_index);
                }
            } else {
                staying_roles[node].insert(row);
            }
        }
    }

    /// An older role on the same node that excludes this one.
    fn older_conflicting_role(&self, row: usize, candidate_index: CandidateIndex) -> Option<usize> {
        let node = self.node_of[candidate_index];
        let mut others = self
            .anti_affinity
            .conflicting_roles(row)
            .iter()
            .copied()
            .filter(|other| self.roles_on_node[node].contains(other));
        others.find(|other| {
            let candidate_indexes =
                self.rows[*other].hosts.keys().filter(|candidate_index| self.node_of[**candidate_index] == node);
            candidate_indexes
                .map(|candidate_index| self.instance_age_sort_key(*other, *candidate_index))
                .min()
                .is_some_and(|age| age < self.instance_age_sort_key(row, candidate_index))
        })
    }

    fn instance_age_sort_key(&self, row: usize, candidate_index: CandidateIndex) -> InstanceAgeSortKey {
        let host = &self.rows[row].hosts[&candidate_index];
        (host.why != PlacementReason::Incumbent, host.started, row)
    }
}
