//! Admission: which nodes are accepted and listed as members, and which process has the name of a node.

pub(super) mod duplicate_id;
pub(super) mod hello_policy;
pub(super) mod member_changes;
pub(super) mod name_conflict;
pub(super) mod name_succession;

use crate::time::Instant;

/// The name of this node and of joining nodes: conflicts with live nodes, and checks whether the holder of a name still
/// lives. Also whether another process uses the replica id of this node, and whether the cluster has room for it.
#[derive(Debug, Default)]
pub(in crate::engine) struct NameOwnership {
    pub(in crate::engine) conflict: name_conflict::NameConflict,
    pub(in crate::engine) holder_checks: name_succession::NameHolderLivenessChecks,
    pub(in crate::engine) duplicate_id: duplicate_id::DuplicateReplicaIdState,
    /// When a member last reported that the cluster has its maximum number of members.
    pub(in crate::engine) cluster_full_at: Option<Instant>,
}
