//! Ends the entities of a shard when another instance may have changed their state.
//!
//! An instance of a role survives a partition without a restart. These are the signs that another one ran meanwhile:
//!
//! - Its claim is visible.
//! - The token of this instance is raised.
//! - A member returns that was Down when the entities began. An older instance on its side has a lower
//!   token, and may have ended since, so neither of the other signs appears.
//! - The number of shards changes, because two clusters with different numbers have merged.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::handle::Cluster;
use crate::cluster::messaging::KeyedInbox;
use crate::cluster::role::RoleContext;
use crate::engine::{Liveness, RoleHost, Status};
use crate::id::ReplicaId;
use crate::roles::ClaimState;

/// How long a shard waits until all members hold the same rows. While they write steadily, that never happens.
const EQUAL_TABLES_TIMEOUT: Duration = Duration::from_millis(500);
/// How long it then waits for writes that are known to be missing, and how often it checks them.
const MISSING_WRITES_TIMEOUT: Duration = Duration::from_millis(2_500);
const MISSING_WRITES_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Lets entities run while this is the only instance of the shard and has the writes of all others. Returns when the
/// node is gone.
pub(super) async fn suspend_while_state_may_be_stale(context: &RoleContext, entity: &str, inbox: &KeyedInbox) {
    let (role, statuses) = (context.role(), context.cluster().node.status_receiver());
    let has_rival = |status: &Status| has_rival(status, role);
    // A status from before this start may still show the predecessor.
    let shows_start = |status: &Status| instances(status, role).any(|host| host.replica == status.replica);
    let Some(mut before) = statuses.wait_for(|status| shows_start(status)).await else { return };
    let mut token = context.token();
    loop {
        let absent: Vec<ReplicaId> =
            before.members.iter().filter(|it| it.liveness == Liveness::Down).map(|it| it.replica).collect();
        let shards = before.shard_count(entity);
        let is_suspect = |status: &Status| {
            has_rival(status)
                || status.members.iter().any(|member| member.in_view && absent.contains(&member.replica))
                || status.shard_count(entity) != shards
        };
        if !is_suspect(&statuses.get()) && context.token() == token {
            inbox.resume();
        }
        drop(before);
        tokio::select! {
            biased;
            _ = context.token_changed(token) => {}
            _ = statuses.wait_for(|status| is_suspect(status)) => {}
        }
        inbox.suspend();
        let Some(alone) = statuses.wait_for(|status| !has_rival(status)).await.filter(|_| statuses.is_open()) else {
            return;
        };
        (before, token) = (alone, context.token());
        wait_for_writes_of_others(context.cluster()).await;
    }
}

/// Whether the task of this role may run on another node.
pub(super) fn has_rival(status: &Status, role: &str) -> bool {
    instances(status, role).any(|host| host.replica != status.replica)
}

/// The instances of a role whose tasks may run.
fn instances<'a>(status: &'a Status, role: &str) -> impl Iterator<Item = &'a RoleHost> + use<'a> {
    let hosts = status.role(role).into_iter().flat_map(|role| &role.hosts);
    hosts.filter(|host| host.is_running() || matches!(host.state, ClaimState::Starting | ClaimState::Draining { .. }))
}

/// Each sign comes with a row that was written after the rows of the entities. So while those are missing, the causal
/// context has a gap.
async fn wait_for_writes_of_others(cluster: &Cluster) {
    if cluster.wait_tables(EQUAL_TABLES_TIMEOUT).await.is_ok() {
        return;
    }
    let (store, until) = (&cluster.node.context.store, Instant::now() + MISSING_WRITES_TIMEOUT);
    let mut authors = store.gaps();
    while !authors.is_empty() && Instant::now() < until {
        tokio::time::sleep(MISSING_WRITES_POLL_INTERVAL).await;
        let gaps = store.gaps();
        authors.retain(|author| gaps.contains(author));
    }
}
