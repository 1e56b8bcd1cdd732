//! What both the asker and the witness read from their own state.

use std::time::Duration;

use crate::engine::Term;
use crate::engine::context::Context;
use crate::engine::placement::ClusterState;
use crate::engine::protocol::witness::AbsentWrites;
use crate::sabotage::{Rule, is_broken};

/// Whether this node knows a higher token of the role.
pub(super) fn is_superseded(cluster: ClusterState<'_>, term: &Term) -> bool {
    cluster.system.seen_fencing_tokens().highest(&term.role) > Some(term.token) && !is_broken(Rule::WitnessNeverRefuses)
}

pub(super) fn absent_writes(cx: &Context, cluster: ClusterState<'_>) -> AbsentWrites {
    let hash = cx.store.hash_of_absent_writes(cluster.view.member_set());
    AbsentWrites { view: cluster.voters.member_sets().view, hash }
}

/// The time after which a query or its rows count as lost: 10 ms in the preset `lan`.
pub(super) fn first_pause(cx: &Context) -> Duration {
    (cx.config.timing.gap_timeout / 5).max(Duration::from_millis(1))
}
