//! Runs: what lets the removal of a counter subtract exactly what it saw.
//!
//! ```text
//!   larry   version 4: 70 ──▶ version 6: 75 ──────────────────▶ version 6: 5, after 70 removed up to version 4
//!   gary          └─ removes; its record says "70 of that run" ──┘ readers subtract it, and larry writes that down
//! ```
//!
//! A *run* is the shares that an author writes from one start at 0. The *total* of a run only follows its additions: it
//! is the amount of a share plus what was removed. A removal records the total that it saw, and the latest record
//! counts. So two removals of one amount subtract it once.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::share::{RESTORED_NODE_HASH, decode_replica_share};
use crate::id::ReplicaId;
use crate::time::Stamp;

/// The part of a run that its share no longer counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(in crate::values) struct Removed {
    /// No removal that saw this version or an earlier one applies any more.
    pub(super) up_to: Stamp,
    pub(super) amount: i64,
}

/// What a removal saw of an author. Data directories and backups have these fields in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(super) struct SeenShare {
    pub(super) version: Stamp,
    pub(super) run: u64,
    pub(super) total: i64,
    pub(super) expires: bool,
}

/// The run of a share that was seen in a fold, which drops the id.
pub(super) const FOLDED_RUN: u64 = 0;

pub(super) type SeenShares = BTreeMap<ReplicaId, SeenShare>;

/// How a new share relates to the earlier ones of its author.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunStart {
    /// It adds to the live one.
    Continued,
    /// It starts at 0, and no removal of an earlier run can reach a fold that absorbs it.
    First,
    /// It starts at 0 again.
    Again,
}

impl Removed {
    /// For the first share of a run. A fold does not keep the id of the run, so this keeps earlier removals off it.
    pub(in crate::values) fn before(version: Stamp) -> Self {
        Self { up_to: Stamp(version.0.saturating_sub(1)), amount: 0 }
    }
}

impl SeenShare {
    /// Whether a later share of this run continues the seen one. The id of a run is the version of its first share.
    pub(super) fn is_of_run(self, run: u64) -> bool {
        run == self.run || (self.run == FOLDED_RUN && run <= self.version.0)
    }

    /// The amount and the removed part of a later share; `None` if this removal does not change it.
    pub(super) fn subtract_from(self, version: Stamp, amount: i64, removed: Removed) -> Option<(i64, Removed)> {
        let applies = removed.up_to < self.version && self.version < version;
        let left = amount.wrapping_add(removed.amount).wrapping_sub(self.total);
        applies.then_some((left, Removed { up_to: self.version, amount: self.total }))
    }
}

/// The id of the run of a share; `None` if no author goes on with it.
pub(super) fn run_of(row_key: &[u8], row_value: &[u8]) -> Option<u64> {
    Some(decode_replica_share(row_key, row_value).ok()?.author.node).filter(|run| *run != RESTORED_NODE_HASH)
}
