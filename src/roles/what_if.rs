//! Computes which roles would move after a planned change, without making the change.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{
    Assignment, Balance, Candidate, Claim, ClaimState, ClaimWithHolder, FencingToken, InstanceId, PlacementInput,
    RoleSpec, assign_roles,
};
use crate::id::{NodeId, ReplicaId};
use crate::time::Stamp;

/// The maximum number of simulated steps until the assignment must be stable. Most changes need one step. Roles that
/// are kept apart make room one step at a time, and a tenth of all instances moves per step for balance. At the limit,
/// the last step is the answer.
const MAX_WHAT_IF_STEPS: usize = 256;

/// The maximum number of changes in one plan. Each new node makes every step longer.
const MAX_WHAT_IF_CHANGES: usize = 256;

/// A plan of up to 256 hypothetical changes, for a dry run of role placement with
/// [`Cluster::what_if`](crate::Cluster::what_if).
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::{RoleSpec, role::WhatIf};
///
/// # let gate = |context: unisono::RoleContext| async move { context.stopped().await; Ok(()) };
/// # let cluster = builder.role_kind("gate", gate).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// # cluster.converged().await?;
/// let plan = WhatIf::new().add_role(RoleSpec::new("gate-5").kind("gate"));
/// let moves = cluster.what_if(plan).await?;
/// assert_eq!(moves[0].to.as_ref(), Some(cluster.node()));
/// assert!(cluster.roles().is_empty()); // nothing has changed
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[must_use = "a plan changes nothing; pass it to Cluster::what_if"]
#[doc(alias = "dry_run")]
pub struct WhatIf {
    changes: Vec<WhatIfChange>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum WhatIfChange {
    WithoutNode(NodeId),
    WithNode(NewNode),
    Count(String, u32),
    Load(NodeId, u8),
    AddRole(RoleSpec),
    RemoveRole(String),
}

/// A hypothetical node to add to a [`WhatIf`] plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[must_use = "pass it to WhatIf::with_node"]
pub struct NewNode {
    node: NodeId,
    kinds: BTreeSet<String>,
    labels: BTreeMap<String, String>,
    load: u8,
}

impl NewNode {
    /// Creates an idle hypothetical node that has registered these [role kinds](crate::Builder::role_kind).
    pub fn new(node: NodeId, kinds: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let kinds = kinds.into_iter().map(Into::into).collect();
        Self { node, kinds, labels: BTreeMap::new(), load: 0 }
    }

    /// Adds a label to the hypothetical node.
    pub fn label(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(label.into(), value.into());
        self
    }

    /// Sets how busy the node is apart from its roles, on a logarithmic scale: 0 is idle, each step is 25 % above the
    /// previous one, and 10 weighs as much as 8 role instances.
    pub fn load(mut self, load: u8) -> Self {
        self.load = load;
        self
    }
}

/// The move, start or removal of one role instance that a [`WhatIf`] plan would cause.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Move {
    /// The role name.
    pub role: String,
    /// The node that hosts the instance now, or `None` for a new instance.
    pub from: Option<NodeId>,
    /// The node that would host the instance, or `None` if the instance would be removed.
    pub to: Option<NodeId>,
}

/// Why [`Cluster::what_if`](crate::Cluster::what_if) could not evaluate a plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize)]
#[non_exhaustive]
pub enum WhatIfError {
    /// The plan names a node that is not an active member.
    #[error("no node {node} is in view; `Cluster::members` lists the members")]
    NoSuchNode {
        /// The unknown node name.
        node: NodeId,
    },
    /// The plan adds a node whose name an active member already has.
    #[error("{node} is already in view; use another name, or remove that node first")]
    NodeExists {
        /// The duplicate node name.
        node: NodeId,
    },
    /// The plan names a role that is not declared.
    #[error("no role {role:?} is declared; add the role first, or see `Cluster::roles` for the declared roles")]
    NoSuchRole {
        /// The unknown role name.
        role: String,
    },
    /// The plan has more than 256 changes.
    #[error("the plan has {changes} changes; plan at most {MAX_WHAT_IF_CHANGES} at once")]
    TooManyChanges {
        /// The number of changes in the plan.
        changes: usize,
    },
    /// The plan contains or produces an invalid role spec.
    #[error(transparent)]
    Role(#[from] super::RoleSpecError),
    /// This node has stopped or is shutting down.
    #[error("this node has stopped (see `Cluster::ended` for the reason) or is shutting down; use another node")]
    Gone,
}

impl WhatIf {
    /// Creates an empty plan.
    ///
    /// An empty plan predicts the moves that will happen anyway, such as those that wait for stable membership, or for
    /// a role that moved less than a minute ago to become movable again.
    pub fn new() -> Self {
        Self::default()
    }

    /// Refuses a plan that is too long, before anything is copied for it.
    pub(crate) fn check_change_count(&self) -> Result<(), WhatIfError> {
        let changes = self.changes.len();
        if changes > MAX_WHAT_IF_CHANGES { Err(WhatIfError::TooManyChanges { changes }) } else { Ok(()) }
    }

    fn with_change(mut self, change: WhatIfChange) -> Self {
        self.changes.push(change);
        self
    }

    /// Assumes that the named node has left the cluster.
    pub fn without_node(self, node: NodeId) -> Self {
        self.with_change(WhatIfChange::WithoutNode(node))
    }

    /// Assumes that a new node has joined the cluster.
    pub fn with_node(self, node: NewNode) -> Self {
        self.with_change(WhatIfChange::WithNode(node))
    }

    /// Assumes a different instance count for a role. Use [`RoleSpec::EVERY_NODE`] for one instance on every node.
    pub fn count(self, role: impl Into<String>, count: u32) -> Self {
        self.with_change(WhatIfChange::Count(role.into(), count))
    }

    /// Assumes a different load for a node, apart from its roles. The scale is logarithmic: 0 is idle, each step is
    /// 25 % above the previous one, and 10 weighs as much as 8 role instances.
    pub fn load(self, node: NodeId, load: u8) -> Self {
        self.with_change(WhatIfChange::Load(node, load))
    }

    /// Assumes that a role is added, or that its spec is replaced.
    pub fn add_role(self, spec: RoleSpec) -> Self {
        self.with_change(WhatIfChange::AddRole(spec))
    }

    /// Assumes that a role is removed.
    pub fn remove_role(self, role: impl Into<String>) -> Self {
        self.with_change(WhatIfChange::RemoveRole(role.into()))
    }
}

/// An assignment input that owns its data.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct OwnedPlacementInput {
    candidates: Vec<Candidate>,
    roles: Vec<RoleSpec>,
    holdings: Vec<ClaimWithHolder>,
    roster: usize,
    balance: Balance,
    calm: bool,
    /// Recordings hash the other fields by position.
    #[serde(skip)]
    makes_room: bool,
}

impl OwnedPlacementInput {
    /// A copy of the input, for [`predict_role_moves`] on another thread.
    pub(crate) fn copy_from(input: &PlacementInput<'_>) -> Self {
        Self {
            candidates: input.candidates.to_vec(),
            roles: input.roles.to_vec(),
            holdings: input.holdings.to_vec(),
            roster: input.roster,
            balance: input.balance,
            calm: input.calm,
            makes_room: input.makes_room,
        }
    }

    pub(crate) fn as_input(&self) -> PlacementInput<'_> {
        let Self { candidates, roles, holdings, roster, balance, calm, makes_room } = self;
        PlacementInput {
            candidates,
            roles,
            holdings,
            roster: *roster,
            balance: *balance,
            calm: *calm,
            makes_room: *makes_room,
        }
    }

    fn apply_change(&mut self, change: &WhatIfChange) -> Result<(), WhatIfError> {
        match change {
            WhatIfChange::WithoutNode(node) => {
                self.check_node_exists(node)?;
                let gone = |c: &&Candidate| c.node == *node;
                let replicas: BTreeSet<_> = self.candidates.iter().filter(gone).map(|c| c.replica).collect();
                self.candidates.retain(|c| c.node != *node);
                self.holdings.retain(|holding| !replicas.contains(&holding.holder));
            }
            WhatIfChange::WithNode(new) => {
                if self.candidates.iter().any(|c| c.node == new.node) {
                    return Err(WhatIfError::NodeExists { node: new.node.clone() });
                }
                let NewNode { node, kinds, labels, load } = new.clone();
                let replica = self.unused_replica_id();
                self.candidates.push(Candidate {
                    node,
                    replica,
                    kinds,
                    labels,
                    load,
                    is_voter: true,
                    is_cordoned: false,
                });
                self.candidates.sort_by(|a, b| (&a.node, a.replica).cmp(&(&b.node, b.replica)));
                self.roster += 1;
            }
            WhatIfChange::Count(role, count) => {
                let spec = self.roles.iter_mut().find(|spec| spec.name == *role);
                let spec = spec.ok_or_else(|| WhatIfError::NoSuchRole { role: role.clone() })?;
                spec.count = *count;
                spec.validate()?;
            }
            WhatIfChange::Load(node, load) => {
                self.check_node_exists(node)?;
                self.candidates.iter_mut().filter(|c| c.node == *node).for_each(|c| c.load = *load);
            }
            WhatIfChange::AddRole(spec) => {
                spec.validate()?;
                self.roles.retain(|there| there.name != spec.name);
                self.roles.push(spec.clone());
                self.roles.sort();
            }
            WhatIfChange::RemoveRole(role) => {
                let before = self.roles.len();
                self.roles.retain(|spec| spec.name != *role);
                if self.roles.len() == before {
                    return Err(WhatIfError::NoSuchRole { role: role.clone() });
                }
            }
        }
        Ok(())
    }

    fn check_node_exists(&self, node: &NodeId) -> Result<(), WhatIfError> {
        let known = self.candidates.iter().any(|c| c.node == *node);
        if known { Ok(()) } else { Err(WhatIfError::NoSuchNode { node: node.clone() }) }
    }

    /// A replica id that is not in use.
    fn unused_replica_id(&self) -> ReplicaId {
        let taken: BTreeSet<_> = self.candidates.iter().map(|c| c.replica).collect();
        ReplicaId((0..).find(|id| !taken.contains(&ReplicaId(*id))).unwrap_or_default())
    }

    /// Changes the claims as if all nodes had carried out the assignment and all pins but those of tasks were over.
    fn apply_assignment(&mut self, assignment: &Assignment) {
        let newest = self.holdings.iter().map(|holding| holding.claim.started.stamp.0).max().unwrap_or_default();
        let stamp = Stamp(newest.saturating_add(1));
        let failed = |h: &&ClaimWithHolder| matches!(h.claim.state, ClaimState::Failed { .. });
        let mut after: Vec<ClaimWithHolder> = self.holdings.iter().filter(failed).cloned().collect();
        for role in self.roles.iter().map(|spec| &spec.name) {
            for host in assignment.hosts(role).iter().chain(assignment.awaited(role)) {
                let stays =
                    |h: &&ClaimWithHolder| h.role == *role && h.holder == *host && h.claim.intends_to_keep_role();
                let held = self.as_input().claims_on_role(role).iter().find(stays).map(|holding| &holding.claim);
                let started = held.map_or(InstanceId { stamp, replica: *host }, |claim| claim.started);
                let pinned = held.is_some_and(Claim::is_pinned_by_task);
                // The assignment does not read the token.
                let token = FencingToken { stamp, replica: *host };
                let claim = Claim {
                    started,
                    token,
                    state: ClaimState::Running,
                    pinned,
                    handed: pinned.then_some(Claim::PINNED_BY_TASK),
                };
                after.push(ClaimWithHolder { role: role.clone(), holder: *host, claim });
            }
        }
        after.sort_by(|a, b| (&a.role, a.holder).cmp(&(&b.role, b.holder)));
        self.holdings = after;
    }

    /// Applies assignments until no host changes, at most `steps` times. Returns the next assignment.
    fn assign_until_stable(&mut self, steps: usize) -> Assignment {
        for _ in 0..steps {
            let assignment = assign_roles(&self.as_input());
            let before: Vec<(String, ReplicaId)> = self.hosts().into_iter().map(|(r, h)| (r.to_owned(), h)).collect();
            self.apply_assignment(&assignment);
            if before.iter().map(|(role, holder)| (role.as_str(), *holder)).eq(self.hosts()) {
                break;
            }
        }
        assign_roles(&self.as_input())
    }

    fn hosts(&self) -> BTreeSet<(&str, ReplicaId)> {
        let running = self.holdings.iter().filter(|holding| holding.claim.intends_to_keep_role());
        running.map(|holding| (holding.role.as_str(), holding.holder)).collect()
    }
}

/// The moves that a change would cause, by role: every instance whose node differs between the present assignment and
/// the final one. Exclusions stay, pins count as over, and the cluster counts as calm.
pub(crate) fn predict_role_moves(
    mut hypothetical: OwnedPlacementInput,
    change: &WhatIf,
) -> Result<Vec<Move>, WhatIfError> {
    let present = assign_roles(&hypothetical.as_input());
    let mut now = host_names_by_role(&hypothetical.candidates, &hypothetical.roles, &present);
    hypothetical.calm = true;
    // The present assignment is carried out first, so that the change meets a stable cluster.
    hypothetical.apply_assignment(&present);
    for change in &change.changes {
        hypothetical.apply_change(change)?;
    }
    let last = hypothetical.assign_until_stable(MAX_WHAT_IF_STEPS);
    let mut then = host_names_by_role(&hypothetical.candidates, &hypothetical.roles, &last);
    let mut moves = Vec::new();
    let roles: BTreeSet<String> = now.keys().chain(then.keys()).cloned().collect();
    for role in roles {
        let (now, then) = (now.remove(&role).unwrap_or_default(), then.remove(&role).unwrap_or_default());
        let (mut from, mut to) = (now.difference(&then).cloned(), then.difference(&now).cloned());
        // An instance on every node never moves: one ends, and another starts.
        let can_move = !hypothetical.as_input().spec(&role).is_some_and(RoleSpec::is_on_every_node);
        loop {
            let from = from.next();
            let to = if can_move || from.is_none() { to.next() } else { None };
            if from.is_none() && to.is_none() {
                break;
            }
            moves.push(Move { role: role.clone(), from, to });
        }
    }
    Ok(moves)
}

/// The assignment after as many steps as it takes to move all instances for balance.
pub(super) fn assignment_after_rebalancing(input: &PlacementInput<'_>) -> Assignment {
    OwnedPlacementInput { calm: true, ..OwnedPlacementInput::copy_from(input) }.assign_until_stable(10)
}

/// The nodes that should host each role.
fn host_names_by_role(
    candidates: &[Candidate],
    roles: &[RoleSpec],
    assignment: &Assignment,
) -> BTreeMap<String, BTreeSet<NodeId>> {
    let node = |replica: &ReplicaId| candidates.iter().find(|c| c.replica == *replica).map(|c| c.node.clone());
    let hosts = |spec: &RoleSpec| {
        assignment.hosts(&spec.name).iter().chain(assignment.awaited(&spec.name)).filter_map(node).collect()
    };
    roles.iter().map(|spec| (spec.name.clone(), hosts(spec))).collect()
}

#[cfg(test)]
mod tests;
