//! The inputs and outputs of a [`RoleSupervisor`](super::RoleSupervisor).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::super::{
    AffectedRoles, Assignment, Claim, FencingToken, InstanceId, IssuedFencingTokens, PlacementInput, RoleSpec,
    raises_fencing_tokens,
};
use crate::id::ReplicaId;

/// What a node may do with its roles, depending on how far the members agree.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum AllowedRoleActions {
    /// Not agreed: only bookkeeping.
    Wait,
    /// Agreed, or not agreed within the timeout: start missing instances.
    Start,
    /// Agreed, and unchanged for the settle time: also stop and move instances.
    Move,
}

impl AllowedRoleActions {
    /// In the order of their discriminants.
    pub(crate) const ALL: [Self; 3] = [Self::Wait, Self::Start, Self::Move];
}

/// The input of a decision.
#[derive(Clone, Copy, Debug)]
pub struct SupervisorInput<'a> {
    /// What the node may do.
    pub permit: AllowedRoleActions,
    /// The view, the roles and the claims.
    pub placement: &'a PlacementInput<'a>,
    /// The roles for which the assignment input, the permit or a token has changed since the last decision.
    pub affected: &'a AffectedRoles,
    /// The live members that are not in the view.
    pub outside: &'a BTreeSet<ReplicaId>,
    /// The assignment for `placement`.
    pub assignment: &'a Assignment,
    /// The fencing tokens that are known to have been issued.
    pub issued_tokens: &'a IssuedFencingTokens,
}

impl SupervisorInput<'_> {
    /// The token above which those of all instances that stay must be raised.
    pub(super) fn token_to_exceed(&self, role: &str) -> Option<FencingToken> {
        if !raises_fencing_tokens(self.placement, role) {
            return None;
        }
        self.issued_tokens.highest_token_of_ended_instance(self.placement, self.outside, self.assignment, role)
    }
}

/// A task to start.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct RoleStart {
    /// What to run.
    pub spec: Arc<RoleSpec>,
    /// The id of the new instance.
    pub started: InstanceId,
    /// Its first fencing token.
    pub token: FencingToken,
    /// The data that the previous instance handed over.
    pub handed: Option<Bytes>,
}

/// A report about the task of a role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RoleReport {
    /// The task runs.
    Running {
        /// The role.
        role: String,
        /// The instance id.
        started: InstanceId,
    },
    /// The task ended because it was asked to.
    Stopped {
        /// The role.
        role: String,
        /// The instance id.
        started: InstanceId,
        /// The data for its successor.
        handed: Option<Bytes>,
        /// Set if the task did not end in time and was aborted: the time that it had to end.
        aborted_after: Option<Duration>,
    },
    /// The task ended by itself.
    Failed {
        /// The role.
        role: String,
        /// The instance id.
        started: InstanceId,
        /// The reason, in words, for the claim.
        why: String,
    },
    /// The task is busy, and has declined to end for a move.
    Stays {
        /// The role.
        role: String,
        /// The instance id.
        started: InstanceId,
    },
}

/// An action that a [`RoleSupervisor`](super::RoleSupervisor) requests. The caller carries the actions out in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SupervisorOutput {
    /// Write, or with `None` remove, this node's claim of a role.
    Claim {
        /// The role.
        role: String,
        /// The claim.
        claim: Option<Claim>,
    },
    /// Publish to all members that a fencing token was issued.
    PublishToken {
        /// The role.
        role: String,
        /// The token.
        token: FencingToken,
        /// The instance that got it.
        started: InstanceId,
    },
    /// Start the task of a role.
    Start(RoleStart),
    /// Pass a new fencing token to the task of a role.
    RaiseToken {
        /// The role.
        role: String,
        /// The instance id.
        started: InstanceId,
        /// The token.
        token: FencingToken,
    },
    /// Ask the task of a role to end.
    Stop {
        /// The role.
        role: String,
        /// The instance id.
        started: InstanceId,
    },
}

impl RoleReport {
    /// The task ended when it was asked to, and hands nothing over.
    pub fn stopped(role: String, started: InstanceId) -> Self {
        Self::Stopped { role, started, handed: None, aborted_after: None }
    }

    /// The role and the instance id that this report is about.
    pub fn start(&self) -> (&str, InstanceId) {
        match self {
            Self::Running { role, started }
            | Self::Stopped { role, started, .. }
            | Self::Failed { role, started, .. }
            | Self::Stays { role, started } => (role, *started),
        }
    }
}
