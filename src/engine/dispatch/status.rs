//! What the driver and tests can read from an engine.

use std::collections::BTreeMap;

use crate::agreement::Fingerprint;
use crate::engine::placement::cluster_state;
use crate::engine::queries::status::build_status;
use crate::engine::timers::EngineTimer;
use crate::engine::{Engine, EngineStats, Output, Status};
use crate::id::ReplicaId;
#[cfg(feature = "testkit")]
use crate::roles::PlacementInput;
use crate::roles::{Assignment, has_shards};

impl Engine {
    /// The number of replicas in the roster, evicted ones included.
    #[doc(alias = "roster_len")]
    #[cfg(feature = "internals")]
    pub fn remembered(&self) -> usize {
        self.members.roster.len()
    }

    /// The work of placement so far: the sum of the numbers of roles over all computations of the assignment.
    #[cfg(feature = "internals")]
    pub fn planned_roles(&self) -> usize {
        self.placement.assignment_input().cached_assignment.planned_roles()
    }

    /// The number of entries that the caches of placement keep under the name of a role.
    #[cfg(feature = "internals")]
    pub fn cached_role_names(&self) -> usize {
        self.placement.cached_role_names(&self.system)
    }

    /// Whether a replica is known and not Down.
    #[cfg(feature = "internals")]
    pub(crate) fn knows_live_replica(&self, replica: ReplicaId) -> bool {
        self.members.is_live_replica(replica)
    }

    /// The roster, as far as this node knows.
    #[cfg(feature = "testkit")]
    pub(crate) fn roster(&self) -> &crate::crdt::Roster {
        &self.members.roster
    }

    /// The fingerprint that each node reports, as far as this one knows.
    #[cfg(feature = "internals")]
    pub(crate) fn reported_fingerprints(&self) -> &BTreeMap<ReplicaId, Fingerprint> {
        self.system.reported_fingerprints()
    }

    /// A hash of the rows of fencing tokens.
    #[cfg(feature = "testkit")]
    pub(crate) fn fencing_tokens_digest(&self) -> u64 {
        self.cx.store.table(&self.system.names().tokens).digest()
    }

    /// The rank of the effective row of each role, removals included.
    #[cfg(feature = "internals")]
    pub(crate) fn effective_role_ranks(&self) -> impl Iterator<Item = (&str, (u64, crate::roles::RoleOrigin))> {
        self.system.role_rows().effective_rows().map(|(role, rank, _)| (role, rank))
    }

    /// Returns the counters of this node's protocol activity since startup.
    pub fn stats(&self) -> EngineStats {
        let store = self.cx.store.stats();
        EngineStats {
            rows_of_unknown: self.cx.stats.rows_of_unknown + store.forgotten,
            tables_refused: store.tables_refused,
            system_rows_refused: store.system_rows_refused,
            gaps_refused: store.gaps_refused,
            ranks_refused: store.ranks_refused,
            records_dropped: self.members.swim.stats().records_dropped,
            ..self.cx.stats
        }
    }

    /// The fingerprint of the assignment input, and the assignment that this node computed from it.
    pub fn assignment(&self) -> (Fingerprint, &Assignment) {
        let input = self.placement.assignment_input();
        (input.fingerprint, input.assignment())
    }

    /// Whether all members of the view report the same fingerprint, even if only since a moment ago.
    #[cfg(feature = "internals")]
    pub(crate) fn has_agreement(&self) -> bool {
        self.placement.has_agreement(&self.system)
    }

    /// The assignment input.
    #[cfg(feature = "testkit")]
    pub(crate) fn placement_input(&self) -> PlacementInput<'_> {
        self.placement.assignment_input().placement_input()
    }

    /// The admitted members that are not Down, and not in the view.
    #[cfg(feature = "internals")]
    pub(crate) fn joiners(&self) -> usize {
        let outside = self.view.live_outside();
        outside.iter().filter(|member| self.members.roster.is_admitted(**member)).count()
    }

    /// The members of the view.
    #[cfg(feature = "internals")]
    pub(crate) fn view(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.view.members()
    }

    /// Returns the status of the cluster, as this node sees it.
    pub fn status(&self) -> Status {
        build_status(
            &self.cx,
            &self.members,
            &self.transport,
            &self.names,
            &self.placement,
            &self.reporter,
            cluster_state!(self),
        )
    }

    /// Shards must learn of a freeze before they get the calls that have waited in the sockets.
    pub(in crate::engine) fn publish_resumption(&mut self) {
        if has_shards(&self.placement.assignment_input().roles) {
            self.cx.status.resumed_at = Some(self.cx.now.instant);
            self.cx.status.mark_urgent();
            self.publish_status();
        }
    }

    /// Publishes the status if it changed, and then the outputs that have waited for it.
    pub(in crate::engine) fn publish_status(&mut self) {
        // The application may stop the node as soon as the status shows its end.
        if !self.cx.held.is_empty()
            && (self.cx.has_left_or_been_replaced() || self.names.name_taken_by(&self.cx).is_some())
        {
            self.flush_batched_changes();
            self.cx.held.on_roles_processed(false);
            self.cx.status.mark_urgent();
        }
        self.cx.status.dirty |= self.cx.timers.take_due(EngineTimer::Suspicions, self.cx.now.instant);
        if self.cx.status.should_publish(self.cx.coalescer.can_publish_now()) {
            let status = self.status();
            let news = self.cx.status.publish(status);
            self.cx.outputs.extend(news.map(Output::Status));
        }
        self.release_held_outputs();
    }

    /// Releases the outputs whose causes the published status shows.
    pub(in crate::engine) fn release_held_outputs(&mut self) {
        if self.cx.held.is_empty() || self.cx.status.dirty || self.cx.status.lacks_suspicion {
            return;
        }
        // A node that is not ready processes no roles, and its status has none.
        if !self.cx.is_ready() || !self.system.are_statuses_stale() {
            self.cx.held.on_roles_processed(false);
        }
        self.cx.release_processed_outputs();
    }

    /// Call this before a digest acknowledges the writes of `author`. After `wait_replicated`, its application may rely
    /// on this node's status to show the roles that it has added or started.
    pub(in crate::engine) fn publish_role_writes_of(&mut self, author: ReplicaId) {
        if self.system.has_unprocessed_writes_of(author) {
            self.flush_batched_changes();
            self.publish_status();
        }
    }
}
