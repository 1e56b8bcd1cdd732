//! [`PlacementController`]: from replicated rows to running roles. All members build the same assignment input, agree
//! on its fingerprint, and each lets its `RoleSupervisor` act on the assignment.
//!
//! ```text
//!   reconcile, by the level of `SystemTables::take_dirty_level`:
//!
//!   Members ───▶ update_candidates: the View, the Voters, the candidates
//!                  ▼
//!   Roles ─────▶ plan_and_report: specs and claims ─▶ assignment ─▶ statuses and events ─▶ own fingerprint
//!                  ▼
//!   Agreement ─▶ agree_and_supervise: fingerprints of the view ─▶ a permit for each role ─▶ the supervisor
//!                  ▼
//!   always ────▶ execute_supervisor_outputs: claims, tokens, starts and stops of tasks
//! ```
//!
//! 1. **The assignment depends only on `input`**, which follows from replicated rows and the `View`.
//! 2. **A role starts, stops or moves only under a permit**: [`permits`] lists them. A start also waits for the writes
//!    of the previous host, in [`predecessors`] if that is alive, and in [`failover_catch_up`] if it is not. Only an
//!    instance that resigns after a pause needs no permit.
//! 3. **Only `AffectedRoles` are checked.** A change of the view adds those of [`view_change`], and `plan_and_report`
//!    asserts that no other status has changed.
//! 4. **A new fencing token is above all that this node has read**: see `observe_read_tokens`.

mod blockers;
mod candidates;
mod failover_catch_up;
mod fencing_tokens;
mod pending_checks;
mod permits;
mod predecessors;
mod proposals;
mod reconcile;
mod report_throttle;
mod view_change;

use std::collections::BTreeSet;

use crate::agreement::FingerprintAgreement;
use crate::engine::Timing;
use crate::engine::api::config::EngineConfig;
use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::local_member::LocalMember;
use crate::engine::placement::system_tables::{PlacementDirtyLevel, SystemTables};
use crate::engine::placement::voters::Voters;
use crate::roles::{AffectedRoles, AllowedRoleActions, InstanceId, RoleSpec, RoleSupervisor};
use crate::time::{Instant, Now};

/// With more roles than this, changes are processed in batches. At 16 roles that saves a tenth of the work of a start,
/// and at 64 two thirds. So a higher threshold makes fewer roles cost more than many.
const ROLE_BATCHING_THRESHOLD: usize = 16;

pub(in crate::engine) struct PlacementController {
    input: RoleAssignmentInput,
    agreement: FingerprintAgreement,
    supervisor: RoleSupervisor,
    pending: pending_checks::PendingRoleChecks,
    /// The roles that do not run where they should, as far as `unsettled_role_blocker` has checked them.
    unsettled: BTreeSet<String>,
    report_throttle: report_throttle::FingerprintReportThrottle,
    proposals: proposals::RoleActionProposals,
    majority_loss: permits::MajorityLoss,
    predecessors: predecessors::AwaitedPreviousRoleHosts,
    failover_catch_up: failover_catch_up::FailoverCatchUp,
    /// When `prune_tokens_of_removed_roles` last ran.
    tokens_pruned_at: Instant,
    /// Since when `remove_obsolete_fencing_tokens` has waited for the present view to converge.
    tokens_wait_since: Option<Instant>,
}

impl PlacementController {
    pub(in crate::engine) fn new(config: &EngineConfig) -> Self {
        Self {
            input: RoleAssignmentInput::default(),
            agreement: FingerprintAgreement::new(config.timing.settle, config.timing.agreement_timeout),
            supervisor: RoleSupervisor::new(config.identity.replica, config.seed ^ 0x726f_6c65),
            pending: Default::default(),
            unsettled: BTreeSet::new(),
            report_throttle: Default::default(),
            proposals: Default::default(),
            majority_loss: Default::default(),
            predecessors: Default::default(),
            failover_catch_up: Default::default(),
            tokens_pruned_at: Instant::ZERO,
            tokens_wait_since: None,
        }
    }

    pub(in crate::engine) fn set_timing(&mut self, timing: &Timing) {
        self.agreement.set_settle_time_and_timeout(timing.settle, timing.agreement_timeout);
    }

    /// The permit of these roles may have changed.
    fn recheck_roles(&mut self, system: &mut SystemTables, roles: &AffectedRoles) {
        if !roles.is_empty() {
            self.pending.add(roles);
            system.invalidate_agreement();
        }
    }

    pub(in crate::engine) fn poll_timeout(&self, voters: &Voters) -> Option<Instant> {
        let permits = [self.agreement.poll_timeout(), self.proposals.due, self.majority_loss.poll_timeout()];
        let disks = voters.disks().poll_timeout();
        let starts = [self.predecessors.due, self.failover_catch_up.deadline, disks, self.supervisor.poll_timeout()];
        permits.into_iter().chain(starts).flatten().min()
    }

    /// This node has a new replica id. Its tasks go on under new claims.
    pub(in crate::engine) fn on_replica_id_changed(
        &mut self,
        cx: &Context,
        system: &mut SystemTables,
        voters: &mut Voters,
    ) {
        voters.disks_mut().on_replica_id_changed();
        self.observe_read_tokens(system);
        self.supervisor.change_replica_id(cx.own_id, &mut || system.stamp_for_token(cx));
        system.invalidate_all();
    }

    pub(in crate::engine) fn stop_all(&mut self, now: Now) {
        self.supervisor.stop_all(now);
    }

    /// Stops an instance that was replaced during a pause, without agreement. Its claim is written at once, so no
    /// fingerprint of this node counts it as an incumbent.
    pub(in crate::engine) fn resign(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        local: &LocalMember,
        role: &str,
    ) {
        self.supervisor.resign(role);
        self.execute_supervisor_outputs(cx, system, local);
    }

    /// The roles that run here until their successors are up.
    pub(in crate::engine) fn yielding_roles(&self) -> impl Iterator<Item = &String> {
        self.supervisor.yielding_roles()
    }

    /// Whether no role runs here.
    pub(in crate::engine) fn has_no_local_roles(&self) -> bool {
        self.supervisor.is_idle()
    }

    /// The roles whose tasks may run here.
    pub(in crate::engine) fn locally_running_roles(&self) -> impl Iterator<Item = (&str, InstanceId, &RoleSpec)> {
        self.supervisor.unfinished_tasks()
    }

    /// Whether no role runs here, and each successor has taken over its role.
    pub(in crate::engine) fn are_all_roles_handed_over(&self) -> bool {
        self.supervisor.has_handed_over_all()
    }

    /// The number of roles, if there are more than [`ROLE_BATCHING_THRESHOLD`], so that their changes are processed in
    /// batches.
    pub(in crate::engine) fn role_count_if_batched(&self) -> Option<usize> {
        Some(self.input.roles.len()).filter(|roles| *roles > ROLE_BATCHING_THRESHOLD)
    }

    pub(in crate::engine) fn assignment_input(&self) -> &RoleAssignmentInput {
        &self.input
    }

    /// What the supervisor may do with every role. To start missing roles, the members have to agree, or the node
    /// has to have waited long enough for that. To stop or move roles, the view has to be converged.
    fn actions_permitted_for_all_roles(&self) -> AllowedRoleActions {
        if self.agreement.is_converged() {
            AllowedRoleActions::Move
        } else if self.agreement.is_agreed() || self.agreement.is_timed_out() {
            AllowedRoleActions::Start
        } else {
            AllowedRoleActions::Wait
        }
    }

    pub(in crate::engine) fn agreement(&self) -> &FingerprintAgreement {
        &self.agreement
    }

    pub(in crate::engine) fn is_converged(&self) -> bool {
        self.agreement.is_converged()
    }

    /// Whether this node acts on an agreement. While changes wait for a pause, it checks the agreement again first.
    #[cfg(feature = "internals")]
    pub(in crate::engine) fn has_agreement(&self, system: &SystemTables) -> bool {
        self.agreement.is_agreed() && system.dirty_level() < PlacementDirtyLevel::Agreement
    }

    #[cfg(feature = "internals")]
    pub(in crate::engine) fn cached_role_names(&self, system: &SystemTables) -> usize {
        let tokens = system.seen_fencing_tokens().iter().count();
        self.input.cached_assignment.role_name_count() + tokens
    }
}
