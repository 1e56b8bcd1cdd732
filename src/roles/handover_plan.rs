//! The state of one role in the assignment input: which replicas must give it up and to which successor, and which
//! replicas may start it now.
//!
//! Nodes with the same assignment input compute the same result, so they need not ask each other.

use std::collections::BTreeSet;

use super::placement_input::has_successor_taken_over;
use super::{Assignment, ClaimState, PlacementInput};
use crate::id::ReplicaId;

pub(super) struct HandoverPlan {
    /// Assigned replicas that may start: an instance is missing, and no holder is about to hand one over.
    free: Vec<ReplicaId>,
    /// Assigned replicas for which the old holder has stopped, or for which it waits.
    handed: BTreeSet<ReplicaId>,
    /// Holders that must give the role up, each with its successor.
    leaving: Vec<(ReplicaId, Option<ReplicaId>)>,
}

impl HandoverPlan {
    pub(super) fn new(input: &PlacementInput<'_>, assignment: &Assignment, role: &str) -> Self {
        let hosts = assignment.hosts(role);
        let holdings = input.claims_on_role(role);
        let holding: BTreeSet<_> =
            holdings.iter().filter(|h| h.claim.intends_to_keep_role()).map(|h| h.holder).collect();
        // Promised: a claim names this replica as successor, and the replica has not yet answered with a newer claim.
        let promises = holdings.iter().filter_map(|h| {
            let to = h.claim.successor()?;
            let open =
                assignment.allows_successor(role, to) && !has_successor_taken_over(holdings, h.claim.started, to);
            open.then_some((to, matches!(h.claim.state, ClaimState::Stopped { .. } | ClaimState::Yielding { .. })))
        });
        let promised: BTreeSet<_> = promises.clone().map(|(to, _)| to).collect();
        let handed: BTreeSet<_> = promises.filter(|(_, handed)| *handed).map(|(to, _)| to).collect();

        // An instance counts until it has stopped, wherever it runs: the first rule is never to exceed the count.
        let occupied = holdings.iter().filter(|h| h.claim.counts_as_instance(hosts)).count() + handed.len();
        let count = input.spec(role).map_or(0, |spec| spec.count as usize);
        let is_new = |host: &ReplicaId| !holding.contains(host) && !promised.contains(host);
        let mut new = hosts.iter().copied().filter(is_new);
        let free: Vec<_> = new.by_ref().take(count.saturating_sub(occupied)).collect();
        let mut new = new.chain(assignment.awaited(role).iter().copied().filter(is_new));
        let leaving = holding
            .iter()
            .copied()
            .filter(|holder| !hosts.contains(holder))
            .map(|holder| (holder, new.next()))
            .collect();
        Self { free, handed, leaving }
    }

    /// Whether the role is handed over to this assigned replica, so that it may start. With break before make, this is
    /// so after the old holder has stopped; with make before break, at once.
    pub(super) fn is_handed_over_to(&self, replica: ReplicaId) -> bool {
        self.handed.contains(&replica)
    }

    /// Whether this assigned replica may start because an instance is missing and no old instance still runs
    /// in its place.
    pub(super) fn has_free_slot_for(&self, replica: ReplicaId) -> bool {
        self.free.contains(&replica)
    }

    /// The replica to which a holder that is no longer assigned hands the role. `None` if there is one
    /// instance too many.
    pub(super) fn successor(&self, holder: ReplicaId) -> Option<ReplicaId> {
        self.leaving.iter().find(|(leaving, _)| *leaving == holder).and_then(|(_, to)| *to)
    }
}
