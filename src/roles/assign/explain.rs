//! Explains why a role is on its nodes, from the planner that made the assignment.

use serde::{Deserialize, Serialize};

use super::eligibility::CandidateIndex;
use super::eligibility::{self, Obstacle};
use super::planner::PlacementPlanner;
use super::reasons::{PlacementReason, RemovalReason};
use super::{Balance, ClaimState, FencingToken, InstanceId, PartitionPolicy, PlacementInput, RoleSpec};
use crate::id::{NodeId, ReplicaId};

/// The placement decision for a role, and its reasons, as returned by [`Cluster::explain`](crate::Cluster::explain).
///
/// `Display` prints a table: first the role's hosts, then the other nodes in the order in which they would get the next
/// instance.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explanation {
    /// The spec of the role.
    pub spec: RoleSpec,
    /// A hash of the inputs to the placement decision, in hexadecimal. Members with the same fingerprint make the same
    /// decision.
    pub fingerprint: String,
    /// Whether the members have agreed on the placement for long enough that roles may be stopped and moved.
    pub converged: bool,
    /// The names of the members in the view (the active members), sorted.
    pub view: Vec<NodeId>,
    /// The number of voting nodes in the cluster, including those that are Down.
    pub roster: usize,
    /// The number of instances that can run: the spec's count, or fewer if too few nodes are eligible or the role's
    /// partition policy is not satisfied.
    pub wanted: usize,
    /// The number of instances that are assigned to a node.
    pub assigned: usize,
    /// The unsatisfied partition policy, if it keeps the role from running on this side of a network partition.
    pub policy_block: Option<PolicyBlock>,
    /// A node's fair share of the instances of all roles: the mean number per eligible node, rounded up. With
    /// [`Balance::Sticky`] and [`Balance::Off`], the mean is first multiplied by 1.25.
    pub cap: usize,
    /// The cluster's effective rebalancing strategy.
    pub balance: Balance,
    /// Whether membership is stable: no member has joined or left for [`Balance::CALM`]. This is computed only with
    /// [`Balance::Even`] or [`Balance::Rendezvous`], and only while there is a role to move.
    pub calm: bool,
    /// Whether any role, not necessarily this one, would be rebalanced if membership were stable.
    pub uneven: bool,
    /// Every member of the view: first the role's hosts, then the others in the order in which they would get the next
    /// instance.
    pub candidates: Vec<RankedCandidate>,
}

/// Why a role may not run on this side of a network partition: its partition policy needs more voting members than are
/// active here.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PolicyBlock {
    /// The role's partition policy.
    pub policy: PartitionPolicy,
    /// The number of voting members in the view (the active members).
    pub nodes: usize,
    /// The number of voting nodes in the cluster, including those that are Down.
    pub roster: usize,
}

/// What a node has published about its own instance of a role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClaimInfo {
    /// The instance's lifecycle state.
    pub state: ClaimState,
    /// The instance's id. A lower id means an older instance.
    pub started: InstanceId,
    /// The instance's current fencing token.
    pub token: FencingToken,
    /// Whether rebalancing skips the instance: it was just moved, or its task has [pinned](crate::RoleContext::pin) it.
    pub pinned: bool,
}

/// A member of the view, evaluated as a possible host for a role in an [`Explanation`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RankedCandidate {
    /// The node's name.
    pub node: NodeId,
    /// The node's replica id.
    pub replica: ReplicaId,
    /// Why the role is assigned to the node, or `None` if it is not.
    pub placement: Option<PlacementReason>,
    /// Why the node must stop hosting the role. `None` if the node keeps the role or does not host it.
    pub removal: Option<RemovalReason>,
    /// Whether the node is waiting to host the role until a conflicting role (anti-affinity) has left the node.
    pub waits: bool,
    /// Why the node is not eligible for the role, or `None` if it is eligible.
    pub obstacle: Option<Obstacle>,
    /// The node's own instance of the role, if it has one.
    pub claim: Option<ClaimInfo>,
    /// The number of instances, of all roles, that are assigned to the node.
    pub hosted: usize,
    /// The [load](crate::load) that the node reports, such as CPU usage, excluding hosted roles. The value is a bucket
    /// on a logarithmic scale: 0 is the lowest, and each bucket is 25 % above the previous one.
    pub load: u8,
    /// How busy the node is, measured in role instances: `hosted` + 1.25^`load` - 1. The least busy node in the zone
    /// with the fewest instances gets the next instance. A load within one bucket of the lowest load counts as the
    /// lowest.
    pub busy: u64,
    /// The rendezvous hash of the role name and the node name. Among equally busy nodes, the highest hash gets the next
    /// instance. With [`Balance::Rendezvous`], all nodes count as equally busy.
    pub score: u64,
    /// The node's zone: its value for the label that the role is spread over (`spread_over`). `None` if the role is not
    /// spread, or if the node lacks the label.
    pub zone: Option<String>,
    /// The number of the role's instances that are assigned to the node's zone. 0 if the role is not spread.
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
