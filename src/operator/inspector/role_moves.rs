//! Which role moved where, and why: from the differences between two statuses.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::Serialize;

use crate::engine::{RoleHost, RoleStatus, Status};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{ClaimState, ShardName};

/// Maximum number of moves that are kept.
const MAX_RECENT_ROLE_MOVES: usize = 200;

/// A planned move counts as caused by a member that leaves within this many milliseconds after it.
const MOVE_CAUSED_BY_LEAVE_WINDOW_MS: u64 = 10_000;

/// Moves of the shards of one entity type within this many milliseconds are one entry, if they are alike.
const SHARD_MOVES_WINDOW_MS: u64 = 10_000;

const PLANNED_ROLE_MOVE_REASON_TEXT: &str = "planned move, to rebalance or because the role or its node changed";

/// An instance that began to run.
#[derive(Clone, Debug, Serialize)]
pub(super) struct RoleMove {
    at_ms: u64,
    role: String,
    from: Option<NodeId>,
    to: NodeId,
    why: String,
    /// The number of shards that moved, if `role` is the kind of an entity type.
    #[serde(skip_serializing_if = "Option::is_none")]
    shards: Option<u32>,
}

#[derive(Default)]
pub(super) struct RoleMoveTracker {
    pub(super) recent: VecDeque<RoleMove>,
    previous_status: Option<Arc<Status>>,
    /// The hosts that each role has lost, and that have no successor yet.
    vacated: BTreeMap<String, Vec<RoleHost>>,
}

impl RoleMoveTracker {
    /// Records the moves since the previous status. `fate` describes the last event of a member that is down, gone or
    /// stalled.
    pub(super) fn record_moves_from_status(
        &mut self,
        at_ms: u64,
        status: &Arc<Status>,
        fate: impl Fn(ReplicaId) -> Option<String>,
    ) {
        // Instances that already run when this node joins are not moves.
        let before = self.previous_status.replace(Arc::clone(status)).filter(|before| !before.roles.is_empty());
        let Some(before) = before else { return };
        self.vacated.retain(|role, _| status.role(role).is_some());
        for role in &status.roles {
            let former = before.role(&role.spec.name);
            if former.is_none_or(|former| former.hosts != role.hosts) {
                self.record_moves(at_ms, former, role, &fate);
            }
        }
        self.recent.drain(..self.recent.len().saturating_sub(MAX_RECENT_ROLE_MOVES));
    }

    fn record_moves(
        &mut self,
        at_ms: u64,
        former: Option<&RoleStatus>,
        role: &RoleStatus,
        fate: impl Fn(ReplicaId) -> Option<String>,
    ) {
        // A host that yields to a successor counts as vacated.
        let runs = |host: &&RoleHost| host.state == ClaimState::Running;
        let has =
            |role: &RoleStatus, host: &RoleHost| role.hosts.iter().filter(runs).any(|it| it.started == host.started);
        let mut vacated = self.vacated.remove(&role.spec.name).unwrap_or_default();
        vacated.extend(former.iter().flat_map(|it| &it.hosts).filter(runs).filter(|host| !has(role, host)).cloned());
        for host in role.hosts.iter().filter(runs).filter(|host| former.is_none_or(|former| !has(former, host))) {
            // An instance on every node replaces only one of its own node.
            let replaces = |former: &RoleHost| !role.spec.is_on_every_node() || former.node == host.node;
            let from = vacated.iter().rposition(replaces).map(|at| vacated.remove(at));
            let claim = from.as_ref().and_then(|from| role.hosts.iter().find(|it| it.replica == from.replica));
            let why = match (&from, claim.map(|claim| &claim.state)) {
                (None, _) if role.running().count() > role.wanted as usize => {
                    "it was also running on the other side of a network partition".to_owned()
                }
                (None, _) => "a new instance".to_owned(),
                (Some(from), _) if from.started == host.started => continue,
                (Some(from), _) if from.replica == host.replica => "it was restarted".to_owned(),
                (Some(from), Some(ClaimState::Failed { why, .. })) => format!("it failed on {}: {why}", from.node),
                (Some(from), _) => fate(from.replica).unwrap_or_else(|| PLANNED_ROLE_MOVE_REASON_TEXT.to_owned()),
            };
            let (role, from) = (role.spec.name.clone(), from.map(|from| from.node));
            self.push(RoleMove { at_ms, role, from, to: host.node.clone(), why, shards: None });
        }
        vacated.truncate((role.wanted as usize).saturating_sub(role.hosts.iter().filter(runs).count()));
        if !vacated.is_empty() {
            self.vacated.insert(role.spec.name.clone(), vacated);
        }
    }

    fn push(&mut self, mut new: RoleMove) {
        if let Some(shard) = ShardName::parse(&new.role) {
            (new.role, new.shards) = (shard.kind.to_owned(), Some(1));
            let lately = self.recent.iter_mut().rev().take_while(|it| it.at_ms + SHARD_MOVES_WINDOW_MS >= new.at_ms);
            let mut alike =
                lately.filter(|it| (&it.role, &it.from, &it.to, &it.why) == (&new.role, &new.from, &new.to, &new.why));
            if let Some(shards) = alike.find_map(|it| it.shards.as_mut()) {
                *shards += 1;
                return;
            }
        }
        self.recent.push_back(new);
    }

    /// Attributes the recent planned moves from `node` to its leave: a member hands its roles over before it announces
    /// that it has left.
    pub(super) fn attribute_moves_to_leave(&mut self, at_ms: u64, node: &NodeId) {
        let lately = self
            .recent
            .iter_mut()
            .filter(|it| it.at_ms + MOVE_CAUSED_BY_LEAVE_WINDOW_MS >= at_ms && it.why == PLANNED_ROLE_MOVE_REASON_TEXT);
        lately.filter(|it| it.from.as_ref() == Some(node)).for_each(|it| it.why = format!("{node} left"));
    }
}
