//! The placement of one role while an assignment is computed. It begins with the claims on that role.

use std::collections::{BTreeMap, BTreeSet};

use super::eligibility::{CandidateIndex, HostPool};
use super::reasons::{PlacementReason, RemovalReason};
use super::{ClaimWithHolder, InstanceId, PlacementInput, RoleSpec, has_successor_taken_over};
use crate::id::ReplicaId;
use crate::roles::StartAge;

/// An instance that the planner has placed on a candidate.
#[derive(Clone, Debug)]
pub(super) struct PlacedInstance {
    /// The instance id of its claim, or of the claim that names it as successor.
    pub(super) started: InstanceId,
    pub(super) why: PlacementReason,
    pub(super) pinned: bool,
    pub(super) is_pinned_by_task: bool,
    /// See [`PlacementInput::awaited_start`].
    pub(super) start: Option<StartAge>,
}

impl PlacedInstance {
    pub(super) fn is_incumbent(&self) -> bool {
        self.why == PlacementReason::Incumbent
    }

    /// Whether the instance runs or is being handed over. Newly placed and moved instances are not settled.
    pub(super) fn is_running_or_handing_over(&self) -> bool {
        matches!(self.why, PlacementReason::Incumbent | PlacementReason::Reserved)
    }

    /// Whether a move to this candidate is under way. The pin expires, so a start that hangs frees its place.
    pub(super) fn is_move_in_flight(&self) -> bool {
        self.why == PlacementReason::Reserved || (self.pinned && self.start.is_some())
    }

    /// Whether the instance may be moved for balance: it is neither pinned nor being handed over.
    pub(super) fn can_rebalance(&self) -> bool {
        !self.pinned && self.why != PlacementReason::Reserved
    }
}

/// The placement of one role. The index of a role in `PlacementPlanner::rows` is called `row`.
pub(super) struct RolePlacementPlan<'a> {
    pub(super) spec: &'a RoleSpec,
    /// The candidates that can build it, have the labels and are not excluded.
    pub(super) eligible: HostPool,
    /// The lowest load of the candidates that have the kind and the labels.
    pub(super) lowest_load: u8,
    /// The number of instances that can run: at most one per eligible node.
    pub(super) wanted: usize,
    /// The number of suitable nodes that are not eligible, because they gave the role up.
    pub(super) excluded_nodes: usize,
    /// The candidate that gave it up last.
    pub(super) last_failed: Option<CandidateIndex>,
    /// Whether it keeps failing, and must wait before it stops running instances again.
    pub(super) is_displacement_delayed: bool,
    /// Whether the partition policy prevents it from running on this side.
    pub(super) policy_block: bool,
    pub(super) hosts: BTreeMap<CandidateIndex, PlacedInstance>,
    /// Candidates that get the role as soon as another role has left their node.
    pub(super) waits: BTreeSet<CandidateIndex>,
    /// Successors on whose nodes a role that must be kept apart is still in the way.
    pub(super) blocked_successors: Vec<CandidateIndex>,
    /// Whether the [search](super::displacement) has moved one of its instances.
    pub(super) is_displaced: bool,
    /// Candidates that have the role and must give it up, each with the reason.
    pub(super) given_up: BTreeMap<CandidateIndex, RemovalReason>,
    /// The index of its label in `PlacementPlanner::zones`, if the role is spread.
    pub(super) spread_label: Option<usize>,
}

impl RolePlacementPlan<'_> {
    /// Whether an instance that an eligible node could run neither has a node nor waits for one.
    pub(super) fn lacks_node(&self) -> bool {
        self.hosts.len() + self.waits.len() < self.wanted
    }

    /// How many instances of a fixed count neither have a node nor wait for one.
    pub(super) fn unplaced(&self) -> usize {
        (self.spec.count as usize).saturating_sub(self.hosts.len() + self.waits.len())
    }

    /// How many instances are asked for and have no node. A role on every node does not ask for the nodes that it is
    /// kept apart from.
    pub(super) fn missing_instances(&self) -> u32 {
        let saturate = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        if self.spec.is_on_every_node() {
            saturate(self.excluded_nodes + self.waits.len())
        } else {
            self.spec.count.saturating_sub(saturate(self.hosts.len()))
        }
    }
}

pub(super) fn role_plan_from_claims<'a>(
    spec: &'a RoleSpec,
    claims: &[ClaimWithHolder],
    suited: &HostPool,
    input: &PlacementInput<'_>,
    seat_of: &BTreeMap<ReplicaId, CandidateIndex>,
    node_of: &[usize],
    policy_block: bool,
) -> RolePlacementPlan<'a> {
    let failed = claims.iter().filter(|holding| holding.claim.has_failed());
    let youngest = failed.clone().max_by_key(|holding| holding.claim.started);
    let excluded: Vec<CandidateIndex> = failed.filter_map(|holding| seat_of.get(&holding.holder).copied()).collect();
    let able = if excluded.is_empty() {
        suited.clone()
    } else {
        HostPool::new(suited.candidates.iter().copied().filter(|index| !excluded.contains(index)), node_of)
    };
    let wanted = if policy_block { 0 } else { able.nodes.min(spec.count as usize) };
    let candidate_index = |replica: &ReplicaId| {
        seat_of.get(replica).copied().filter(|candidate_index| able.candidates.binary_search(candidate_index).is_ok())
    };

    let mut hosts = BTreeMap::new();
    for holding in claims.iter().filter(|h| h.claim.intends_to_keep_role()) {
        if let Some(candidate_index) = candidate_index(&holding.holder) {
            let (started, pinned) = (holding.claim.started, holding.claim.pinned);
            hosts.insert(
                candidate_index,
                PlacedInstance {
                    started,
                    why: PlacementReason::Incumbent,
                    pinned,
                    is_pinned_by_task: holding.claim.is_pinned_by_task(),
                    start: input.awaited_start(spec, &holding.claim),
                },
            );
        }
    }
    for holding in claims {
        let started = holding.claim.started;
        let Some(to) = holding.claim.successor().filter(|to| !has_successor_taken_over(claims, started, *to)) else {
            continue;
        };
        if seat_of.contains_key(&holding.holder)
            && let Some(candidate_index) = candidate_index(&to)
        {
            let reserved = hosts.entry(candidate_index).or_insert(PlacedInstance {
                started,
                why: PlacementReason::Reserved,
                pinned: false,
                is_pinned_by_task: false,
                start: None,
            });
            reserved.started = reserved.started.min(started);
        }
    }
    let waits = BTreeSet::new();
    let given_up = BTreeMap::new();
    RolePlacementPlan {
        spec,
        excluded_nodes: suited.nodes - able.nodes,
        last_failed: youngest.and_then(|holding| seat_of.get(&holding.holder).copied()),
        is_displacement_delayed: claims.iter().any(|it| it.claim.delays_displacement()),
        eligible: able,
        lowest_load: 0,
        wanted,
        policy_block,
        hosts,
        waits,
        blocked_successors: Vec::new(),
        is_displaced: false,
        given_up,
        spread_label: None,
    }
}
