//! Which node runs what: a pure assignment, claims, and the state machine that starts and stops role tasks.
//!
//! ```text
//!  view, specs, claims ─▶ PlacementInput ─▶ assign_roles ─▶ Assignment ─┐
//!                                └──────────────────────────────────────┴─▶ RoleSupervisor ─▶ own claims, start, stop
//!                                                       reports of role tasks ──▲
//! ```
//!
//! The engine runs the steps of `assign_roles` through a `RoleAssignmentCache`, which plans only what has changed.
//!
//! Input: the members of the view and the role kinds that each can build, the role specs, the claims of these
//! members, and whether the members agree. Output: the claims that this node writes, and the tasks that it starts and
//! stops. This module must not know how claims are replicated or how agreement is found. [`RoleSupervisor`] shows the
//! states of a claim.

mod affected;
mod assign;
mod balance;
mod change;
mod claim;
mod disk_waiters;
mod handover_plan;
mod issued_tokens;
mod majority;
mod placement_input;
#[cfg(feature = "sabotage")]
mod sabotaged_assignment;
mod shard_names;
mod spec;
mod start_age;
mod supervisor;
mod what_if;

pub use affected::AffectedRoles;
pub(crate) use affected::rebuild_affected_role_entries;
pub(crate) use assign::AssignmentComputationInfo;
pub(crate) use assign::RoleAssignmentCache;
pub use assign::{
    Assignment, ClaimInfo, Explanation, Obstacle, PlacementReason, PolicyBlock, RankedCandidate, RemovalReason,
    assign_roles, rendezvous_ranking,
};
pub(crate) use assign::{explain_placement, host_requirements, unmet_requirement};
pub use balance::Balance;
pub use change::{Outranked, RoleChange, RoleOrigin};
pub use claim::{Claim, ClaimState, FencingToken, InstanceId};
pub(crate) use disk_waiters::{disk_waiter_for_users, role_kind_of_disk_waiter, server_disk_waiter};
pub use issued_tokens::IssuedFencingTokens;
pub(crate) use issued_tokens::{
    ENDED_INSTANCE_MARKER, fencing_token_row_key, is_plausible_fencing_token, parse_fencing_token_row_key,
    raises_fencing_tokens,
};
pub(crate) use majority::{Electorate, is_voter};
pub(crate) use placement_input::claims_for_role;
pub use placement_input::{Candidate, ClaimWithHolder, PlacementInput};
#[cfg(feature = "sabotage")]
pub(crate) use sabotaged_assignment::assign_roles_with_injected_bug;
pub(crate) use shard_names::{
    QUEUE_PREFIX, ShardName, entity_role_kind, first_shard_role_name, has_shards, is_worker_kind, queue_of_shard,
    shard_count_of, shard_of_hash, shard_role_name, worker_kind,
};
pub(crate) use spec::format_role_count;
#[cfg(feature = "inspector")]
pub(crate) use spec::parse_role_count;
pub use spec::{Handover, PartitionPolicy, Restarts, RoleSpec, RoleSpecError};
use start_age::StartAge;
pub(crate) use supervisor::FENCING_TOKEN_RETENTION;
pub use supervisor::{AllowedRoleActions, RoleReport, RoleStart, RoleSupervisor, SupervisorInput, SupervisorOutput};
pub(crate) use what_if::predict_role_moves;
pub use what_if::{Move, NewNode, OwnedPlacementInput, WhatIf, WhatIfError};
