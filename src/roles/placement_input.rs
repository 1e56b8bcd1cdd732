//! The assignment input: everything that [`assign_roles`](super::assign_roles) reads.

use std::collections::{BTreeMap, BTreeSet};

use super::{AffectedRoles, Balance, Claim, ClaimState, InstanceId, PartitionPolicy, RoleSpec, StartAge};
use bytes::Bytes;
use serde::Serialize;

use crate::id::{NodeId, ReplicaId};
use crate::wire;

/// A member of the view.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// The current process of the node.
    pub replica: ReplicaId,
    /// The role kinds that it can build.
    pub kinds: BTreeSet<String>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// The load that the node reported, without hosted roles. Each bucket is a quarter above the one below; 0 is idle.
    pub load: u8,
    /// Whether it counts for a majority or a quorum, and may host what needs a majority.
    pub is_voter: bool,
    /// Whether it gets an instance only if no other candidate can take it, and is left out of moves for balance.
    /// Recordings hash the other fields by position.
    #[serde(skip)]
    pub is_cordoned: bool,
}

impl Candidate {
    /// Whether it can host a role at all, without regard to claims.
    pub(crate) fn can_host(&self, spec: &RoleSpec) -> bool {
        let may_host = self.is_voter || spec.partition != PartitionPolicy::Majority;
        may_host && self.kinds.contains(&spec.kind) && spec.accepts_labels(&self.labels)
    }

    pub(crate) fn is_equal_except_for_load(&self, other: &Self) -> bool {
        let Self { node, replica, kinds, labels, load: _, is_voter, is_cordoned } = self;
        (node, replica, kinds, labels) == (&other.node, &other.replica, &other.kinds, &other.labels)
            && (*is_voter, *is_cordoned) == (other.is_voter, other.is_cordoned)
    }
}

/// A claim of a member of the view.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ClaimWithHolder {
    /// The role.
    pub role: String,
    /// The replica that claims it.
    pub holder: ReplicaId,
    /// The claim.
    pub claim: Claim,
}

/// The assignment input, which [`assign_roles`](super::assign_roles) reads: the view, the role specs and the claims.
#[derive(Clone, Copy, Debug)]
pub struct PlacementInput<'a> {
    /// The view, sorted by (node, replica).
    pub candidates: &'a [Candidate],
    /// The role specs, sorted by name; each name once.
    pub roles: &'a [RoleSpec],
    /// Every claim of a member of the view, sorted by (role, holder), and no other claims.
    pub holdings: &'a [ClaimWithHolder],
    /// The number of voters in the cluster, including those that are Down, and evicted ones that still count.
    pub roster: usize,
    /// Whether running roles are moved for balance.
    pub balance: Balance,
    /// Whether no member has joined or left for [`Balance::CALM`].
    pub calm: bool,
    /// Whether instances move to make room for one that is kept apart from them. False only within that search.
    pub makes_room: bool,
}

impl<'a> PlacementInput<'a> {
    /// Passes to `piece`, in order, the byte strings that a fingerprint of the view must cover. The first argument is
    /// `true` for the name of a section and `false` for each byte string in it. [`Self::fingerprint_spec`] and
    /// [`Self::fingerprint_claims`] do the same for each role.
    ///
    /// Loads and `calm` are left out: they can change at any time and rarely change the assignment. The fingerprint
    /// covers the resulting [assignment](super::Assignment::describe) instead.
    pub fn fingerprint_view(&self, mut piece: impl FnMut(bool, &[u8])) {
        piece(true, b"view");
        for candidate in self.candidates {
            piece(false, candidate.node.as_str().as_bytes());
            piece(false, &candidate.replica.0.to_be_bytes());
            piece(false, &(candidate.kinds.len() as u64).to_be_bytes());
            for kind in &candidate.kinds {
                piece(false, kind.as_bytes());
            }
            piece(false, &(candidate.labels.len() as u64).to_be_bytes());
            for (label, value) in &candidate.labels {
                piece(false, label.as_bytes());
                piece(false, value.as_bytes());
            }
            if !candidate.is_voter {
                piece(true, b"non-voter");
            }
            if candidate.is_cordoned {
                piece(true, b"cordoned");
            }
        }
        // The roster changes more often than the view, and only this policy depends on it.
        if self.roles.iter().any(|spec| spec.partition == PartitionPolicy::Majority) {
            piece(true, b"roster");
            piece(false, &(self.roster as u64).to_be_bytes());
        }
        piece(true, b"balance");
        piece(false, &[self.balance as u8]);
    }

    /// Passes to `piece` what a fingerprint must cover of the spec of a role.
    pub fn fingerprint_spec(&self, role: &str, mut piece: impl FnMut(bool, &[u8])) {
        piece(true, b"spec");
        self.spec(role).into_iter().for_each(|spec| piece(false, &wire::encode(spec)));
    }

    /// Passes to `piece` what a fingerprint must cover of the claims on a role, with or without a spec.
    ///
    /// Left out are Starting or Running, the reason and end of an exclusion, and fencing tokens. So the cluster keeps
    /// its agreement when a token is raised, or when a task has started and the assignment stays.
    pub fn fingerprint_claims(&self, role: &str, mut piece: impl FnMut(bool, &[u8])) {
        piece(true, b"claims");
        piece(false, role.as_bytes());
        for holding in self.claims_on_role(role) {
            let InstanceId { stamp, replica } = holding.claim.started;
            piece(false, &holding.fingerprint_bytes());
            piece(false, &[stamp.0.to_be_bytes(), replica.0.to_be_bytes()].concat());
        }
    }

    /// The names of all roles that have a spec or a claim, in order.
    pub(crate) fn role_names(&self) -> BTreeSet<&str> {
        let asked = self.roles.iter().map(|spec| spec.name.as_str());
        asked.chain(self.holdings.iter().map(|holding| holding.role.as_str())).collect()
    }

    /// The claims on the affected roles.
    pub(crate) fn claims_on_affected_roles(&self, affected: &AffectedRoles) -> Vec<&'a ClaimWithHolder> {
        match affected {
            AffectedRoles::All => self.holdings.iter().collect(),
            AffectedRoles::Roles(roles) => roles.iter().flat_map(|role| self.claims_on_role(role)).collect(),
        }
    }

    /// The claims on a role, by holder.
    pub(crate) fn claims_on_role(&self, role: &str) -> &'a [ClaimWithHolder] {
        claims_for_role(self.holdings, role)
    }

    /// Whether more replicas intend to keep a role than its count allows.
    pub(crate) fn has_surplus_instances(&self, role: &str) -> bool {
        let kept = self.claims_on_role(role).iter().filter(|holding| holding.claim.intends_to_keep_role()).count();
        self.spec(role).is_some_and(|spec| kept > spec.count as usize)
    }

    /// Whether the instance of `holder` must stop without a successor, because each of the assigned `hosts` has one.
    pub(crate) fn is_surplus_instance(&self, role: &str, holder: ReplicaId, hosts: &[ReplicaId]) -> bool {
        let keeping = self.claims_on_role(role).iter().filter(|holding| holding.claim.intends_to_keep_role());
        let needed = keeping.filter(|holding| holding.holder == holder || hosts.contains(&holding.holder));
        // A replica has one claim at most, so `holder` is none of the hosts then.
        needed.count() == hosts.len() + 1
    }

    /// Whether a member without a claim on a role could take it now.
    pub(super) fn has_free_host(&self, role: &str) -> bool {
        let Some(spec) = self.spec(role).filter(|spec| !spec.is_on_every_node()) else { return false };
        let mut taken: BTreeSet<_> = self.claims_on_role(role).iter().map(|holding| holding.holder).collect();
        for other in self.roles {
            if spec.apart_from.contains(&other.name) || other.apart_from.contains(&spec.name) {
                let running = self.claims_on_role(&other.name).iter().filter(|it| it.claim.is_occupying_node());
                taken.extend(running.map(|holding| holding.holder));
            }
        }
        self.candidates.iter().any(|candidate| candidate.can_host(spec) && !taken.contains(&candidate.replica))
    }

    /// Whether some role must not share a node with this one.
    pub(super) fn is_kept_apart(&self, role: &str) -> bool {
        self.spec(role).is_some_and(|spec| !spec.apart_from.is_empty())
            || self.roles.iter().any(|other| other.apart_from.contains(role))
    }

    /// The age of this instance's start, if balancing waits for it: it was just moved, or its role has others, which
    /// must stay up meanwhile. Other starts are ignored, so that they cause no new assignment.
    pub(super) fn awaited_start(&self, spec: &RoleSpec, claim: &Claim) -> Option<StartAge> {
        StartAge::of(claim).filter(|_| claim.pinned || spec.has_fixed_count_above_one())
    }

    /// Whether a replica is in the view.
    pub(super) fn is_in_view(&self, replica: ReplicaId) -> bool {
        self.candidates.iter().any(|candidate| candidate.replica == replica)
    }

    /// Whether a replica's instance of a role is up.
    pub(super) fn is_running_on(&self, role: &str, replica: ReplicaId) -> bool {
        self.claims_on_role(role).iter().any(|h| h.holder == replica && h.claim.state == ClaimState::Running)
    }

    /// The data that the previous instance handed over to a replica.
    pub(super) fn handover_data_for(&self, role: &str, replica: ReplicaId) -> Option<Bytes> {
        let left = self.claims_on_role(role).iter().filter(|h| h.claim.successor() == Some(replica));
        left.max_by_key(|h| h.claim.started).and_then(|h| h.claim.handed.clone())
    }

    /// The spec of a role.
    pub(crate) fn spec(&self, role: &str) -> Option<&'a RoleSpec> {
        self.roles.binary_search_by(|spec| spec.name.as_str().cmp(role)).ok().map(|index| &self.roles[index])
    }
}

/// The claims on a role, from a list that is sorted by role.
pub(crate) fn claims_for_role<'a>(mut holdings: &'a [ClaimWithHolder], role: &str) -> &'a [ClaimWithHolder] {
    split_off_claims(&mut holdings, role)
}

/// Like [`claims_for_role`], and leaves only the claims on later roles. So a walk over all roles needs no search.
pub(crate) fn split_off_claims<'a>(holdings: &mut &'a [ClaimWithHolder], role: &str) -> &'a [ClaimWithHolder] {
    let is_earlier = |holding: &ClaimWithHolder| holding.role.as_str() < role;
    if holdings.first().is_some_and(is_earlier) {
        *holdings = &holdings[holdings.partition_point(is_earlier)..];
    }
    let (claims, later) = holdings.split_at(holdings.iter().take_while(|holding| holding.role == role).count());
    *holdings = later;
    claims
}

impl ClaimWithHolder {
    /// The holder, state, successor and pin of a claim, as far as the assignment distinguishes them. The instance id is
    /// not included.
    pub(crate) fn fingerprint_bytes(&self) -> [u8; 19] {
        let (state, to) = match &self.claim.state {
            ClaimState::Starting | ClaimState::Running | ClaimState::Backoff => (0, None),
            ClaimState::Draining { to } => (1, *to),
            ClaimState::Stopped { to } => (2, *to),
            ClaimState::Failed { .. } => (3, None),
            ClaimState::Yielding { to } => (4, Some(*to)),
        };
        let mut bytes = [0; 19];
        bytes[..8].copy_from_slice(&self.holder.0.to_be_bytes());
        bytes[8..16].copy_from_slice(&to.map_or(0, |to| to.0).to_be_bytes());
        bytes[16..].copy_from_slice(&[state, u8::from(to.is_some()), u8::from(self.claim.pinned)]);
        bytes
    }
}

impl Claim {
    /// Whether a task may be running under this claim, or will be started again.
    pub(crate) fn is_occupying_node(&self) -> bool {
        !matches!(self.state, ClaimState::Stopped { .. } | ClaimState::Failed { .. })
    }

    /// Whether the holder has given the role up after failures.
    pub(super) fn has_failed(&self) -> bool {
        matches!(self.state, ClaimState::Failed { .. })
    }

    /// Whether the task of the claimed instance may be running.
    pub(crate) fn may_be_running(&self) -> bool {
        self.is_occupying_node() && self.state != ClaimState::Backoff
    }

    /// Whether the claim counts as an instance of the role. An instance that waits for its successor in `hosts` to run
    /// counts as one together with that successor.
    pub(super) fn counts_as_instance(&self, hosts: &[ReplicaId]) -> bool {
        match self.state {
            ClaimState::Yielding { to } => !hosts.contains(&to),
            _ => self.is_occupying_node(),
        }
    }

    /// Whether the owner intends to keep the role.
    pub(super) fn intends_to_keep_role(&self) -> bool {
        matches!(self.state, ClaimState::Starting | ClaimState::Running | ClaimState::Backoff)
    }

    /// The replica that takes the role over next.
    pub(crate) fn successor(&self) -> Option<ReplicaId> {
        match self.state {
            ClaimState::Yielding { to } => Some(to),
            ClaimState::Draining { to } | ClaimState::Stopped { to } => to,
            _ => None,
        }
    }
}

/// Whether the successor `to` has taken the role over from the instance `former`: it holds the role, or its claim is
/// for a younger instance.
pub(super) fn has_successor_taken_over(holdings: &[ClaimWithHolder], former: InstanceId, to: ReplicaId) -> bool {
    holdings.iter().any(|h| h.holder == to && (h.claim.intends_to_keep_role() || h.claim.started > former))
}

#[cfg(test)]
mod tests;
