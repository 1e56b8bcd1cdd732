//! [`EarlyRelease`]: the release of a claim that has overtaken earlier writes of its host.

use crate::engine::context::Context;
use crate::id::ReplicaId;
use crate::roles::{Claim, ClaimState};
use crate::store::{Row, split_owner_key};
use crate::wire;

/// The next instance of `role` must wait until this node has all writes of `host` up to `seq`.
#[derive(Debug)]
pub(in crate::engine) struct EarlyRelease {
    pub(in crate::engine) host: ReplicaId,
    pub(in crate::engine) role: String,
    pub(in crate::engine) seq: u64,
}

impl EarlyRelease {
    /// Call this when the row arrives: it reads the causal context, which the next rows change.
    pub(super) fn of_claim_row(cx: &Context, row: &Row) -> Option<Self> {
        let dot = row.entry.dot;
        if dot.replica == cx.own_id || cx.store.contiguous_seq(dot.replica) >= dot.seq {
            return None;
        }
        let is_release = |value: &[u8]| wire::decode(value).is_ok_and(|claim| is_claim_released(&claim));
        if !row.entry.value.as_deref().is_none_or(is_release) {
            return None;
        }
        let (_, name) = split_owner_key(&row.key)?;
        Some(Self { host: dot.replica, role: std::str::from_utf8(name).ok()?.to_owned(), seq: dot.seq })
    }
}

/// Whether a successor may start under this claim.
fn is_claim_released(claim: &Claim) -> bool {
    matches!(claim.state, ClaimState::Stopped { .. } | ClaimState::Yielding { .. } | ClaimState::Failed { .. })
}
