//! [`ServerReplies`]: decides what the replies of a server wait for.

use std::sync::Arc;
use std::time::Duration;

use super::ServerConfig;
use super::endpoint::ReplyTo;
use super::error::CallError;
use crate::cluster::handle::{PendingWrites, ReplyHold};
use crate::cluster::pause_gate::WriteFence;
use crate::cluster::table::{UntypedTable, WriteTracker};
use crate::cluster::{Cluster, RoleContext, Scope};
use crate::crdt::Dot;
use crate::engine::{AwaitedWrites, Quorum};
use crate::roles::PartitionPolicy;
use crate::sabotage::{Rule, is_broken};

/// The writes of a server, and the replies that wait for them. A standalone server keeps it across restarts.
pub(super) struct ServerReplies {
    pub(super) tracker: Arc<WriteTracker>,
    pub(super) hold: ReplyHold,
    pub(super) table: UntypedTable,
    pub(super) waits_for_copy: bool,
    /// If the table is durable.
    waits_for_disk: bool,
}

impl ServerReplies {
    pub(super) fn new(
        cluster: &Cluster,
        config: &ServerConfig,
        table: UntypedTable,
        role: Option<&RoleContext>,
    ) -> Self {
        let node = &cluster.node;
        let is_replicated = table.scope() == Scope::Replicated;
        let fence = role
            .filter(|role| is_replicated && !role.spec().is_on_every_node())
            .map(|role| WriteFence::new(node.router.pause_gate().clone(), role.role()));
        let needs_majority = role.is_some_and(|role| role.spec().partition == PartitionPolicy::Majority);
        let quorum = if needs_majority { Quorum::Majority } else { Quorum::OneUnlessAlone };
        Self {
            tracker: Arc::new(WriteTracker::new(fence)),
            hold: ReplyHold::start(cluster, quorum),
            table,
            waits_for_copy: config.waits_for_copy && is_replicated && !is_broken(Rule::ServerRepliesBeforeCopy),
            waits_for_disk: config.waits_for_disk && node.commits_promptly && !is_broken(Rule::ServerRepliesBeforeDisk),
        }
    }

    pub(super) fn needs_commits(&self) -> bool {
        self.waits_for_disk && self.table.is_declared_durable()
    }

    /// Without the record of the creation, a successor would run `created` again, over rows that replies have shown.
    pub(super) fn await_creation(&self, cluster: &Cluster) {
        let store = &cluster.node.context.store;
        let replica = store.replica();
        let (_, writes) = self.pending(Some(AwaitedWrites::up_to(Dot { replica, seq: store.contiguous_seq(replica) })));
        self.tracker.take();
        self.hold.add(writes, None);
    }

    /// Call this after each method of the server that sends no reply. Returns whether the table has changed.
    pub(super) fn finish_method(&self) -> bool {
        let (has_written, writes) = self.pending(self.tracker.take());
        self.hold.add(writes, None);
        has_written
    }

    /// The same after a call. A refusal waits too: it may show a write.
    pub(super) fn finish_call<R: Send + 'static>(&self, caller: ReplyTo<R>, answer: Result<R, String>) -> bool {
        let (has_written, writes) = self.pending(self.tracker.take());
        if self.hold.is_safe_after(&writes) {
            caller.send(answer.map_err(|why| CallError::Refused { why }));
        } else {
            self.hold.add(writes, caller.hold(answer));
        }
        has_written
    }

    fn pending(&self, written: Option<AwaitedWrites>) -> (bool, PendingWrites) {
        let Some(written) = written else { return Default::default() };
        let needs_copy = if self.waits_for_copy { written } else { AwaitedWrites::default() };
        (true, PendingWrites { needs_copy, needs_commit: self.needs_commits() })
    }

    /// For a server that ends. Replies that are still held afterwards fail when this is dropped.
    pub(super) async fn drain(&self, timeout: Duration) {
        let _ = tokio::time::timeout(timeout, self.hold.wait_for_fewer_than(1)).await;
    }
}
