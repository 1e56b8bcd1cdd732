//! The moves of [`Balance::Rendezvous`]. Each raises the sum of the hashes of a role's hosts, so they end.

use super::eligibility::CandidateIndex;
use super::planner::PlacementPlanner;
use super::{Balance, PlacementReason, RemovalReason};

impl PlacementPlanner<'_> {
    /// Makes up to `at_once` moves. If the cluster is not calm, only notes whether there is one.
    pub(super) fn move_to_higher_hashes(&mut self, calm: bool, mut at_once: usize) {
        if !calm {
            self.uneven = (0..self.rows.len()).any(|row| self.next_move_to_higher_hash(row).is_some());
            return;
        }
        for row in 0..self.rows.len() {
            while at_once > 0
                && let Some((from, to)) = self.next_move_to_higher_hash(row)
            {
                let removal = RemovalReason::Outranked { to: self.node_name(to) };
                let placement = PlacementReason::Outranks { from: self.node_name(from) };
                self.move_instance(row, from, to, removal, placement);
                at_once -= 1;
            }
        }
    }

    /// The free candidates that outrank a host of the role, the best first.
    pub(super) fn candidates_with_higher_hash(&self, row: usize) -> Vec<CandidateIndex> {
        if self.balance != Balance::Rendezvous {
            return Vec::new();
        }
        let rank = |candidate: &CandidateIndex| self.rendezvous_rank(row, *candidate);
        let worst_host = self.rows[row].hosts.keys().map(rank).max();
        let mut better: Vec<_> = self
            .candidates_not_hosting_role(row)
            .filter(|it| !self.is_cordoned(*it) && Some(rank(it)) < worst_host)
            .collect();
        better.sort_by_cached_key(rank);
        better
    }

    /// If the worst host is pinned, the move waits: the instance of another host would have to come back.
    fn next_move_to_higher_hash(&self, row: usize) -> Option<(CandidateIndex, CandidateIndex)> {
        let rank = |candidate: CandidateIndex| self.rendezvous_rank(row, candidate);
        self.candidates_with_higher_hash(row).into_iter().find_map(|to| {
            let hosts = self.rows[row].hosts.iter().filter(|(from, _)| self.allows_move(row, **from, to));
            let (&from, instance) = hosts.max_by_key(|(from, _)| rank(**from))?;
            let may_move = rank(to) < rank(from)
                && self.is_movable(from, instance)
                && self.do_other_instances_allow_move(row, from)
                && !self.is_candidate_stalled(to);
            may_move.then_some((from, to))
        })
    }
}
