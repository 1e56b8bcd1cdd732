//! Decides which nodes should host which roles, as a pure function of a [`PlacementInput`]. Running roles stay, new
//! instances go to the least busy node, and a calm cluster is evened out.
//!
//! Rendezvous hashing (Thaler and Ravishankar, 1998) ranks the candidates of each role by a hash of both names, so a
//! lost node moves only the roles that it hosted. Bounded loads (Mirrokni, Thorup and Zadimoghaddam, "Consistent
//! Hashing with Bounded Loads", 2016) even the loads out but also move roles of other nodes; stickiness prevents that.
//! Both leave loads uneven, so by default the hash only breaks ties between equally busy nodes.
//!
//! The table compares algorithms in a cluster of 50 nodes with 200 instances (a mean of 4). Each node is lost once,
//! with 4 orphans on average, and then returns empty. Every fifth node is about four times as busy as the others (a
//! load of 6, which weighs as much as 2 roles). The columns are: the moved instances that were not orphans, in 50
//! losses; the highest load; how many of the 200 orphans went to the 10 busy nodes; the moved instances in 50 returns;
//! and the maximum load difference between the other 40 nodes after a return.
//!
//! | | bystanders moved | highest load | orphans to busy nodes | moved on return | load difference |
//! |---|---|---|---|---|---|
//! | plain rendezvous | 0 | 10 | 45 | 200 | 8 |
//! | bounded | 513 | 6 | 44 | 713 | 5 |
//! | least busy, `Off` | 0 | 5 | 0 | 0 | 5 |
//! | least busy, `Sticky` | 0 | 5 | 0 | 0 | 5 |
//! | least busy, `Even` | 0 | 5 | 0 | 190 | 1 |
//!
//! The steps, in order:
//!
//! 1. **Candidates** are the members that build the kind, have the labels and did not give the role up. There are none
//!    if this side of a partition is too small for the policy of the role.
//! 2. **Incumbents** stay, at most `count` of them, however busy their nodes are. If two of them exclude each other,
//!    the older one stays.
//! 3. **Orphans** go to the emptiest zone, and there to the least busy candidate: the node with the fewest roles. A
//!    load counts as 1.25^load - 1 additional roles, and loads within one bucket of the lowest count as the lowest. The
//!    highest hash breaks ties. Roles that fewer nodes can host are placed first, then by name. So a node that suits
//!    several roles is left to the role that can run nowhere else. If only a role that must be kept apart blocks a
//!    node, that role moves if it can (with [`Balance::Off`] only if it does not run yet), and the orphan waits until
//!    its task has ended. If an instance still has no node after steps 4 and 6, a [search](displacement) moves
//!    several, and avoids those that their tasks have pinned. A role that keeps failing displaces others ever more
//!    rarely. Only a role on every node ever loses an instance to another role.
//! 4. **Zones** that differ by two or more instances of a role are evened out. A node without the label is a zone of
//!    its own. [`Balance::Off`] skips this step.
//! 5. [`Balance::Even`]: while the cluster is **calm** and nothing else changes, the node with the most instances gives
//!    one to the node with the fewest. The new host must have at least two fewer, and must not become busier than the
//!    old host was. This repeats, but at most a tenth of all instances moves at a time, including those that are on
//!    their way or still starting, and one instance of each role.
//!    Each move lowers the sum of the squares of the loads, so changing loads cannot move roles in circles.
//! 6. [`Balance::Sticky`]: **nodes above the cap** of ⌈1.25 · mean⌉ give up the roles that suit them least, if the new
//!    host then has a quarter less than the old one had. Above the cap plus one, they give roles up whenever that evens
//!    the loads. Orphans go to nodes below the cap first. A stalled node (load 255) never counts as below the cap.
//! 7. [`Balance::Rendezvous`]: step 3 ignores how busy a node is. Under the conditions of step 5, an instance moves to
//!    a node with a **higher hash**.
//!
//! Steps 4 to 7 move nothing to or from a cordoned node, which step 3 ranks last. Nor do they move instances that are
//! being handed over, or are *pinned*: by a recent move, or by their task. So, after an assignment is carried out, the
//! next assignment is the same, except for the next tenth of the instances to even out.
//!
//! Loads and [`PlacementInput::calm`] can change at any time. The fingerprint of the cluster covers the resulting
//! assignment instead. So a load that does not change the assignment costs no agreement. In a stable cluster, loads are
//! not read ([`AssignmentComputationInfo::uses_loads`]) unless one node has two instances fewer than another, so the
//! assignment is usually not even computed again.
//!
//! It costs O(roles · candidates) to find that a stable cluster needs no change, and O(nodes · log nodes + roles on the
//! old host) to find a move for balance.

mod cache;
mod displacement;
mod eligibility;
mod explain;
mod explanation_table;
mod incremental;
mod make_room;
mod place_missing;
mod planner;
mod reasons;
mod rebalance;
mod remove_surplus;
mod rendezvous;
mod role_plan;
mod score;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) use cache::RoleAssignmentCache;
pub use eligibility::Obstacle;
pub(crate) use eligibility::{host_requirements, unmet_requirement};
pub(crate) use explain::explain_placement;
pub use explain::{ClaimInfo, Explanation, PolicyBlock, RankedCandidate};
use planner::PlacementPlanner;
pub use reasons::{PlacementReason, RemovalReason};
pub use score::rendezvous_ranking;

use super::placement_input::has_successor_taken_over;
use super::{
    Balance, Candidate, ClaimState, ClaimWithHolder, FencingToken, InstanceId, PartitionPolicy, PlacementInput,
    RoleSpec,
};
use crate::id::ReplicaId;

/// Which replicas should host which role.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Assignment {
    hosts: BTreeMap<String, Vec<ReplicaId>>,
    /// Successors of displaced instances. They become hosts once the roles that exclude them have stopped there.
    awaited: BTreeMap<String, Vec<ReplicaId>>,
    missing: BTreeMap<String, u32>,
    policy_block: BTreeSet<String>,
    cap: usize,
}

impl Assignment {
    /// The replicas that should host a role, ordered by (node, replica).
    pub fn hosts(&self, role: &str) -> &[ReplicaId] {
        self.hosts.get(role).map_or(&[], Vec::as_slice)
    }

    /// Whether a replica should host a role.
    pub fn wants(&self, role: &str, replica: ReplicaId) -> bool {
        self.hosts(role).contains(&replica)
    }

    /// The replicas to which a role may be handed over although they must not start it yet.
    pub(crate) fn awaited(&self, role: &str) -> &[ReplicaId] {
        self.awaited.get(role).map_or(&[], Vec::as_slice)
    }

    /// Whether an instance that has stopped, or stops first, may name a replica as its successor.
    pub(crate) fn allows_successor(&self, role: &str, replica: ReplicaId) -> bool {
        self.wants(role, replica) || self.awaited(role).contains(&replica)
    }

    /// The roles with fewer instances than wanted, and how many are missing. Too few members can build their kind, have
    /// the labels, are not excluded and host no role that must be kept apart. Roles that are
    /// held back by their partition policy are not included.
    #[cfg(any(test, feature = "internals"))]
    pub fn missing(&self) -> impl Iterator<Item = (&str, u32)> {
        self.missing.iter().map(|(role, missing)| (role.as_str(), *missing))
    }

    /// How many instances of one role are [missing](Self::missing).
    pub(crate) fn missing_of(&self, role: &str) -> u32 {
        self.missing.get(role).copied().unwrap_or_default()
    }

    /// The roles that do not run on this side of a partition, because the side is too small for their policy.
    #[cfg(test)]
    pub fn policy_block(&self) -> impl Iterator<Item = &str> {
        self.policy_block.iter().map(String::as_str)
    }

    /// Whether a role does not run on this side of a partition, because the side is too small for its policy.
    pub(crate) fn is_blocked_by_partition_policy(&self, role: &str) -> bool {
        self.policy_block.contains(role)
    }

    /// The fair share of a node, in instances: ⌈mean⌉, or ⌈1.25 · mean⌉ with [`Balance::Sticky`] and [`Balance::Off`].
    #[cfg(test)]
    pub fn cap(&self) -> usize {
        self.cap
    }

    /// Passes to `piece`, in order, the byte strings that a fingerprint of the assignment must cover; see
    /// [`PlacementInput::fingerprint_view`].
    pub fn describe(&self, mut piece: impl FnMut(bool, &[u8])) {
        let awaited = (!self.awaited.is_empty()).then_some(("awaited", &self.awaited));
        for (section, roles) in [("assigned", &self.hosts)].into_iter().chain(awaited) {
            piece(true, section.as_bytes());
            for (role, hosts) in roles {
                piece(false, role.as_bytes());
                hosts.iter().for_each(|host| piece(false, &host.0.to_be_bytes()));
            }
        }
    }
}

/// Facts about how an assignment was computed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct AssignmentComputationInfo {
    /// Whether loads were read. If not, the assignment does not depend on them.
    pub(crate) uses_loads: bool,
    /// Whether a role would be moved for balance if the cluster were calm.
    pub(crate) uneven: bool,
}

/// Decides which replicas should host which roles. Equal inputs give equal assignments, whatever the order of
/// their lists.
pub fn assign_roles(input: &PlacementInput<'_>) -> Assignment {
    assign_roles_with_info(input).0
}

/// Like [`assign_roles`], but also returns the notes.
pub(crate) fn assign_roles_with_info(input: &PlacementInput<'_>) -> (Assignment, AssignmentComputationInfo) {
    run_placement_planner(input, |board| {
        let notes = board.computation_info();
        (board.into_assignment(), notes)
    })
}

/// Runs all steps of the placement, and passes the finished planner to `make`, which returns the assignment or the
/// reasons for it.
fn run_placement_planner<R>(input: &PlacementInput<'_>, make: impl FnOnce(PlacementPlanner<'_>) -> R) -> R {
    let mut candidates: Vec<&Candidate> = input.candidates.iter().collect();
    sort_candidates(&mut candidates);
    let mut roles: Vec<&RoleSpec> = input.roles.iter().collect();
    roles.sort();
    roles.dedup_by_key(|spec| &spec.name);
    let mut holdings = Cow::Borrowed(input.holdings);
    if !holdings.is_sorted_by_key(|holding| (&holding.role, holding.holder)) {
        sort_claims(holdings.to_mut());
    }
    let sorted = PlacementInput { holdings: &holdings, ..*input };
    let mut board = PlacementPlanner::new(&candidates, &roles, &sorted);
    run_placement_steps(&mut board, &sorted);
    make(board)
}

fn sort_candidates(candidates: &mut [&Candidate]) {
    candidates.sort_by_key(|candidate| (&candidate.node, candidate.replica));
}

fn sort_claims(claims: &mut [ClaimWithHolder]) {
    claims.sort_by(|one, other| (&one.role, one.holder).cmp(&(&other.role, other.holder)));
}

fn run_placement_steps(board: &mut PlacementPlanner<'_>, input: &PlacementInput<'_>) {
    board.remove_surplus_instances();
    board.enforce_anti_affinity();
    board.place_and_spread();
    if input.makes_room {
        board.make_room(input);
    }
    if matches!(input.balance, Balance::Even | Balance::Rendezvous) {
        board.rebalance_nodes(input.calm);
    }
}

impl PlacementPlanner<'_> {
    /// Steps 3, 4 and 6.
    fn place_and_spread(&mut self) {
        self.place_missing_instances();
        // A move can free a node for an instance that had none. Each round places at least one instance, or is the
        // last.
        match self.balance {
            Balance::Off => {}
            Balance::Sticky => {
                while (self.rebalance_zones() | self.shed_overloaded_nodes()) && self.place_missing_instances() {}
            }
            Balance::Even | Balance::Rendezvous => while self.rebalance_zones() && self.place_missing_instances() {},
        }
    }
}

#[cfg(test)]
mod tests;
