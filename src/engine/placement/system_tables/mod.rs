//! [`SystemTables`]: the decoded rows from which placement is computed, and what has changed in them.
//!
//! ```text
//!   merged rows ─▶ on_rows_changed ─┬─▶ stale_rows ─▶ refresh ─┬─▶ decoded ─▶ readers
//!   write_row, write_own_row ───────┘                          └─▶ changed_roles, unobserved_tokens
//!   on_rows_changed, invalidate_* ────▶ dirty ─▶ take_dirty_level ─▶ PlacementController::reconcile
//! ```
//!
//! 1. **Each change of a system row is noted**, by `on_rows_changed`, a write or `invalidate_all`. So `decoded` equals
//!    the store after `refresh`. The housekeeping asserts that with `matches_store`.
//! 2. **`dirty` only rises**, until `take_dirty_level`. A level includes the work of all lower ones.
//! 3. **Each token that `refresh` reads reaches the supervisor before it issues one.** `stamp_for_token` asserts that.
//! 4. **An [`EarlyRelease`] is recognized when its row arrives**, and `PlacementController::reconcile` takes it in that
//!    turn.

mod decoded_rows;
mod early_release;
mod invalidation;
mod names;
mod readers;
mod refresh;
pub(super) mod role_rows;
mod writes;

use std::collections::BTreeSet;

use crate::id::ReplicaId;
use crate::roles::{FencingToken, InstanceId, IssuedFencingTokens};
use crate::store::{RowKey, TableName};

pub(in crate::engine) use early_release::EarlyRelease;
pub(in crate::engine) use invalidation::PlacementDirtyLevel;
pub(in crate::engine) use names::{ABSENT_ROW_VALUE, ROLE_PROPOSAL_ROW_KEY, ROLE_VOTES_ROW_KEY, SystemTable};

pub(in crate::engine) struct SystemTables {
    tables: names::SystemTableNames,
    decoded: decoded_rows::DecodedSystemRows,
    stale_rows: StaleRows,
    dirty: PlacementDirtyLevel,
    are_loads_stale: bool,
    changed_roles: decoded_rows::ChangedRoles,
    /// All tokens that this node ever read in a row or a claim, as far as they still matter. A claim may arrive
    /// without the row of its token. A row may be removed because of another one that has not arrived here.
    seen_tokens: IssuedFencingTokens,
    /// The tokens that `refresh` has read, and that `RoleSupervisor::observe_fencing_token` has not got yet.
    unobserved_tokens: Vec<(String, FencingToken, InstanceId)>,
    early_releases: Vec<EarlyRelease>,
    /// The members whose `MemberInfo` is not in `decoded`, because their features may be late. They count as still
    /// joining, or placement would miss that they are cordoned or do not vote.
    deferred_members: BTreeSet<ReplicaId>,
    /// The authors of the specs and claims that wait for the `ChangeCoalescer`.
    unprocessed_authors: BTreeSet<ReplicaId>,
}

/// The rows that `refresh` must decode again.
enum StaleRows {
    Rows(BTreeSet<(TableName, RowKey)>),
    All,
}

impl SystemTables {
    pub(in crate::engine) fn new() -> Self {
        Self {
            tables: names::SystemTableNames::new(),
            decoded: Default::default(),
            stale_rows: StaleRows::All,
            dirty: PlacementDirtyLevel::Members,
            are_loads_stale: true,
            changed_roles: Default::default(),
            seen_tokens: IssuedFencingTokens::default(),
            unobserved_tokens: Vec::new(),
            early_releases: Vec::new(),
            deferred_members: BTreeSet::new(),
            unprocessed_authors: BTreeSet::new(),
        }
    }
}
