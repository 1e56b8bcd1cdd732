//! Explains why a role is on its nodes, from the planner that made the assignment.

use serde::{Deserialize, Serialize};

use super::eligibility::CandidateIndex;
use super::eligibility::{self, Obstacle};
use super::planner::PlacementPlanner;
use super::reasons::{PlacementReason, RemovalReason};
use super::{Balance, ClaimState, FencingToken, InstanceId, PartitionPolicy, PlacementInput, RoleSpec};
use crate::id::{NodeId, ReplicaId};

/// Why a role is on its nodes, taken from the decision that placed it: [`Cluster::explain`](crate::Cluster::explain).
///
/// It prints as a table: first the hosts, then the other nodes in the order in which they would get the next instance.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explanation {
    /// The spec of the role.
    pub spec: RoleSpec,
    /// The fingerprint of the decision, as hexadecimal digits. Members with the same fingerprint decided the same.
    pub fingerprint: String,
    /// Whether the members have agreed on the decision for long enough to stop and move roles.
    pub converged: bool,
    /// The nodes in view, by name.
    pub view: Vec<NodeId>,
    /// The number of voting nodes in the cluster, including those that are Down.
    pub roster: usize,
    /// The number of instances that can run: the count of the spec, or fewer if fewer nodes can host the role or its
    /// partition policy is not met.
    pub wanted: usize,
    /// The number of instances that have a node.
    pub assigned: usize,
    /// Why the role does not run at all on this side of a partition.
    pub policy_block: Option<PolicyBlock>,
    /// The fair share of a node, in instances of all roles: ⌈mean⌉, or ⌈1.25 · mean⌉ with [`Balance::Sticky`] and
    /// [`Balance::Off`].
    pub cap: usize,
    /// Whether running roles are moved for balance.
    pub balance: Balance,
    /// Whether no member has joined or left for [`Balance::CALM`]. This is only determined with [`Balance::Even`]
    /// or [`Balance::Rendezvous`], while there is a role to move.
    pub calm: bool,
    /// Whether any role, not necessarily this one, would be moved for balance if the cluster were calm.
    pub uneven: bool,
    /// Every member of the view.
    pub candidates: Vec<RankedCandidate>,
}

/// A partition policy that is not met.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PolicyBlock {
    /// The policy.
    pub policy: PartitionPolicy,
    /// How many voting nodes are in view.
    pub nodes: usize,
    /// The number of voting nodes in the roster.
    pub roster: usize,
}

/// The relevant parts of a claim.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClaimInfo {
    /// The state of the role at the owner.
    pub state: ClaimState,
    /// The claimed instance; a lower id means an older instance.
    pub started: InstanceId,
    /// Its current fencing token.
    pub token: FencingToken,
    /// Whether rebalancing skips the instance: it was just moved, or its task has [pinned](crate::RoleContext::pin) it.
    pub pinned: bool,
}

/// A member of the view, as a candidate for a role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RankedCandidate {
    /// The node.
    pub node: NodeId,
    /// The current process of the node.
    pub replica: ReplicaId,
    /// Why it should host the role; `None` if it should not.
    pub placement: Option<PlacementReason>,
    /// Why it must give the role up; `None` if it keeps the role or does not have it.
    pub removal: Option<RemovalReason>,
    /// Whether it gets the role as soon as a role that must be kept apart has left the node.
    pub waits: bool,
    /// Why it cannot get the role; `None` if it can.
    pub obstacle: Option<Obstacle>,
    /// Its own claim on the role.
    pub claim: Option<ClaimInfo>,
    /// The number of instances that it should host, of all roles.
    pub hosted: usize,
    /// The load that it reported, without hosted roles. Each bucket is a quarter above the one below.
    pub load: u8,
    /// How busy it is, counted in roles: `hosted` plus the weight of the load, 1.25^load - 1. The least busy node in
    /// the emptiest zone gets the next instance. A load within one bucket of the lowest counts as the lowest.
    pub busy: u64,
    /// The hash of both names. Among equally busy nodes, the one with the highest hash gets the next instance.
    /// With [`Balance::Rendezvous`], all count as equally busy.
    pub score: u64,
    /// The value of the label that the role is spread over. `None` if the role is not spread, or the node has
    /// no such label.
    pub zone: Option<String>,
    /// The number of instances that this zone should have. 0 if the role is not spread.
    pub in_zone: usize,
    /// Whether it is [cordoned](crate::Cluster::cordon), and placement obeys that.
    #[serde(skip)]
    pub(super) is_cordoned: bool,
}

/// Explains the placement of a role; `None` if the role has no spec. The caller sets `fingerprint` and `converged`.
pub(crate) fn explain_placement(input: &PlacementInput<'_>, role: &str) -> Option<Explanation> {
    super::run_placement_planner(input, |board| board.explain(input, role))
}

impl PlacementPlanner<'_> {
    fn explain(&self, input: &PlacementInput<'_>, role: &str) -> Option<Explanation> {
        let index = self.rows.iter().position(|row| row.spec.name == role)?;
        let row = &self.rows[index];
        let mut view: Vec<NodeId> = self.candidates.iter().map(|candidate| candidate.node.clone()).collect();
        view.dedup();
        let policy_block = PolicyBlock { policy: row.spec.partition, nodes: self.voters, roster: input.roster };
        let counts = self.instances_per_zone(index);
        let mut candidate_indexes: Vec<CandidateIndex> = (0..self.candidates.len()).collect();
        // The hosts first, then the others in the order in which they would get the next instance.
        candidate_indexes.sort_by_key(|candidate_index| {
            let able = row.eligible.candidates.contains(candidate_index);
            (
                !row.hosts.contains_key(candidate_index),
                !row.waits.contains(candidate_index),
                !able,
                self.rank_candidate(index, &counts, *candidate_index),
            )
        });
        Some(Explanation {
            spec: row.spec.clone(),
            fingerprint: String::new(),
            converged: false,
            view,
            roster: input.roster,
            wanted: row.wanted,
            assigned: row.hosts.len(),
            policy_block: row.policy_block.then_some(policy_block),
            cap: self.cap,
            balance: input.balance,
            calm: input.calm,
            uneven: self.uneven,
            candidates: candidate_indexes
                .into_iter()
                .map(|candidate_index| self.explain_candidate(index, &counts, candidate_index, input))
                .collect(),
        })
    }

    fn explain_candidate(
        &self,
        index: usize,
        counts: &[usize],
        candidate_index: CandidateIndex,
        input: &PlacementInput<'_>,
    ) -> RankedCandidate {
        let row = &self.rows[index];
        let candidate = self.candidates[candidate_index];
        let node = self.node_of[candidate_index];
        let claims = input.holdings.iter().filter(|h| h.role == row.spec.name && h.holder == candidate.replica);
        let claim = claims.map(|h| &h.claim).next();
        let placement = row.hosts.get(&candidate_index).map(|host| host.why.clone());
        let waits = row.waits.contains(&candidate_index);
        let obstacle = if placement.is_none() && !waits {
            self.find_obstacle(index, candidate_index, claim.map(|c| &c.state))
        } else {
            None
        };
        let zone = row.spec.spread_over.as_ref().and_then(|label| candidate.labels.get(label).cloned());
        RankedCandidate {
            node: candidate.node.clone(),
            replica: candidate.replica,
            removal: row.given_up.get(&candidate_index).cloned(),
            waits,
            obstacle,
            claim: claim.map(|c| ClaimInfo {
                state: c.state.clone(),
                started: c.started,
                token: c.token,
                pinned: c.pinned,
            }),
            hosted: self.instance_counts[node],
            load: candidate.load,
            busy: self.effective_load_of_node(index, candidate_index),
            score: self.rendezvous_rank(index, candidate_index).0,
            zone,
            in_zone: self.instances_in_zone(index, counts, candidate_index),
            is_cordoned: candidate.is_cordoned,
            placement,
        }
    }

    fn find_obstacle(
        &self,
        index: usize,
        candidate_index: CandidateIndex,
        claimed: Option<&ClaimState>,
    ) -> Option<Obstacle> {
        let row = &self.rows[index];
        if let Some(unfit) = eligibility::unmet_requirement(row.spec, self.candidates[candidate_index]) {
            return Some(unfit);
        }
        if let Some(ClaimState::Failed { why, until }) = claimed {
            return Some(Obstacle::Failed { why: why.clone(), until: *until });
        }
        if row.hosts.keys().any(|host| self.node_of[*host] == self.node_of[candidate_index]) {
            return Some(Obstacle::SameNode);
        }
        self.anti_affinity_conflict(index, candidate_index)
            .map(|other| Obstacle::Beside { role: self.role_name(other) })
    }
}
