//! From replicated state to running roles: all members agree on the assignment input
//! that they build from the same rows, and the supervisor of this node acts on it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::convergence::{AgreementLagReason, FingerprintAgreement};
use crate::engine::api::config::EngineConfig;
use crate::engine::context::Context;
use crate::engine::protocol::message::MemberInfo;
use crate::engine::scheduling::RoleManager;
use crate::engine::scheduling::absent_hosts::AwaitedAbsentHosts;
use crate::engine::scheduling::absent_nodes::EvictedNodesInQuorum;
use crate::engine::scheduling::assignment_input::RoleAssignmentInput;
use crate::engine::scheduling::availability::RoleAvailabilityTracker;
use crate::engine::scheduling::configured_roles::ConfiguredRoles;
use crate::engine::scheduling::disks::Disks;
use crate::engine::scheduling::failing_disk::FailingDisk;
use crate::engine::scheduling::flapping::FlapDetector;
use crate::engine::scheduling::pending_checks::PendingRoleChecks;
use crate::engine::scheduling::permits::MajorityLoss;
use crate::engine::scheduling::placement_events::PlacementNotifier;
use crate::engine::scheduling::predecessors::AwaitedPreviousRoleHosts;
use crate::engine::scheduling::proposals::RoleActionProposals;
use crate::engine::scheduling::rebalance_delay::RebalanceDelay;
use crate::engine::scheduling::registry::DeclaredRoles;
use crate::engine::scheduling::report_throttle::FingerprintReportThrottle;
use crate::engine::scheduling::signals::LoadSignalPublisher;
use crate::engine::scheduling::system_table_cache::SystemTableCache;
use crate::engine::{Blocker, MemberLag, Pulse, RoleLag, RoleStatus, Timing};
use crate::id::ReplicaId;
use crate::roles::{AffectedRoles, AllowedRoleActions, ClaimState, InstanceId, RoleSpec, RoleSupervisor};
use crate::store::{Row, RowKey, TableName};
use crate::time::{Instant, Now};

/// With more roles than this, changes are processed in batches. At 16 roles that saves a tenth of the work of a start,
/// and at 64 two thirds. So a higher threshold makes fewer roles cost more than many.
const ROLE_BATCHING_THRESHOLD: usize = 16;

/// What has to be updated. A new load usually affects nothing else. A report affects only
/// the agreement, a claim affects some roles, and a change of the view may affect everything.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::engine) enum RoleManagerDirtyFlags {
    Nothing,
    Loads,
    Agreement,
    Roles,
    Members,
}

impl RoleManager {
    pub(in crate::engine) fn new(config: &EngineConfig) -> Self {
        let own = config.identity.replica;
        let seed = config.seed ^ 0x726f_6c65;
        let timing = &config.timing;
        Self {
            stale: RoleManagerDirtyFlags::Members,
            are_loads_stale: true,
            unprocessed_authors: BTreeSet::new(),
            pending: PendingRoleChecks::default(),
            unsettled: BTreeSet::new(),
            statuses: Vec::new(),
            report_throttle: FingerprintReportThrottle::default(),
            agreement: FingerprintAgreement::new(timing.settle, timing.agreement_timeout),
            proposals: RoleActionProposals::default(),
            majority_loss: MajorityLoss::default(),
            absent: EvictedNodesInQuorum::default(),
            predecessors: AwaitedPreviousRoleHosts::default(),
            absent_hosts: AwaitedAbsentHosts::default(),
            supervisor: RoleSupervisor::new(own, seed),
            disks: Disks::default(),
            input: RoleAssignmentInput::default(),
            system: SystemTableCache::new(),
            rebalance_delay: RebalanceDelay::default(),
            registry: DeclaredRoles::new(&config.roles),
            configured: ConfiguredRoles::new(config),
            availability: RoleAvailabilityTracker::default(),
            flapping: FlapDetector::default(),
            pulse: Pulse::default(),
            failing_disk: FailingDisk::default(),
            placement_notifier: PlacementNotifier::default(),
            signals: LoadSignalPublisher::new(),
            tokens_pruned_at: Instant::ZERO,
            tokens_wait_since: None,
        }
    }

    pub(in crate::engine) fn set_timing(&mut self, timing: &Timing) {
        self.agreement.set_settle_time_and_timeout(timing.settle, timing.agreement_timeout);
    }

    /// Members came or went, or changed what they declare.
    pub(in crate::engine) fn invalidate_members(&mut self) {
        self.stale = RoleManagerDirtyFlags::Members;
    }

    /// Specs or claims changed, or the fingerprint has to be reported.
    pub(in crate::engine) fn invalidate_roles(&mut self) {
        self.stale = self.stale.max(RoleManagerDirtyFlags::Roles);
    }

    /// A permit may have changed.
    pub(super) fn invalidate_agreement(&mut self) {
        self.stale = self.stale.max(RoleManagerDirtyFlags::Agreement);
    }

    /// The permit of these roles may have changed.
    pub(super) fn recheck_roles(&mut self, roles: &AffectedRoles) {
        if !roles.is_empty() {
            self.pending.add(roles);
            self.invalidate_agreement();
        }
    }

    /// This node published a new load.
    pub(in crate::engine) fn invalidate_loads(&mut self) {
        self.are_loads_stale = true;
        self.stale = self.stale.max(RoleManagerDirtyFlags::Loads);
    }

    /// Rows of the system tables may have changed without a call of [`Self::on_rows_changed`].
    pub(in crate::engine) fn invalidate_system_tables(&mut self) {
        self.system.invalidate_all();
        self.invalidate_members();
    }

    /// The store has deleted these rows of evicted members.
    pub(in crate::engine) fn on_owner_rows_deleted(&mut self, rows: &[(TableName, RowKey)]) {
        for (table, key) in rows {
            if self.system.tables.contains(table) {
                self.system.invalidate_row(table, key);
            }
        }
        self.invalidate_members();
    }

    /// Invalidates what depends on these changed rows. Only reports, loads, tokens and the first rows of newcomers
    /// may wait for the end of a join burst.
    pub(in crate::engine) fn on_rows_changed(&mut self, cx: &mut Context, rows: &[Row]) {
        for row in rows.iter().filter(|row| row.table.is_reserved()) {
            if !self.system.tables.contains(&row.table) {
                continue;
            }
            self.system.invalidate_row(&row.table, &row.key);
            let tables = &self.system.tables;
            if row.table == tables.claims {
                self.predecessors.on_claim_row(cx, row);
            }
            if !cx.coalescer.can_process_now() && (row.table == tables.claims || row.table == tables.roles) {
                self.unprocessed_authors.insert(row.entry.dot.replica);
            }
            let stale = if row.table == tables.agreement || row.table == tables.tokens {
                RoleManagerDirtyFlags::Agreement
            } else if row.table == tables.signals {
                self.are_loads_stale = true;
                RoleManagerDirtyFlags::Loads
            } else if [&tables.members, &tables.absent, &tables.withdrawn, &tables.disks].contains(&&row.table) {
                RoleManagerDirtyFlags::Members
            } else {
                RoleManagerDirtyFlags::Roles
            };
            self.stale = self.stale.max(stale);
            let is_newcomer = |owner: ReplicaId| !self.input.in_view.contains(&owner);
            let joins = row.table == tables.disks
                || (stale == RoleManagerDirtyFlags::Members && row.owner().is_some_and(is_newcomer));
            if stale >= RoleManagerDirtyFlags::Roles && !joins && cx.is_ready() {
                cx.coalescer.on_urgent_change(cx.now.instant);
            }
        }
    }

    /// Whether a change of the members is not processed yet.
    pub(super) fn is_view_stale(&self) -> bool {
        self.stale >= RoleManagerDirtyFlags::Members
    }

    /// Whether a change that the status would show is not processed yet.
    pub(in crate::engine) fn are_statuses_stale(&self) -> bool {
        self.stale >= RoleManagerDirtyFlags::Roles
    }

    pub(in crate::engine) fn has_unprocessed_writes_of(&self, author: ReplicaId) -> bool {
        self.unprocessed_authors.contains(&author)
    }

    /// Whether a change is not processed yet.
    pub(in crate::engine) fn has_unprocessed_changes(&self) -> bool {
        self.stale > RoleManagerDirtyFlags::Nothing
    }

    pub(in crate::engine) fn poll_timeout(&self) -> Option<Instant> {
        let permits = [self.agreement.poll_timeout(), self.proposals.due, self.majority_loss.poll_timeout()];
        let disks = self.disks.wait.progress().and_then(|wait| wait.wake_at);
        let starts = [self.predecessors.due, self.absent_hosts.deadline, disks, self.supervisor.poll_timeout()];
        permits.into_iter().chain(starts).flatten().min()
    }

    /// This node has a new replica id. Its tasks go on under new claims.
    pub(in crate::engine) fn on_replica_id_changed(&mut self, cx: &Context) {
        self.disks.writes_until_listed = 0;
        self.supervisor.change_replica_id(cx.own_id, &mut || cx.store.tick(cx.now));
        self.invalidate_system_tables();
    }

    pub(in crate::engine) fn stop_all(&mut self, now: Now) {
        self.supervisor.stop_all(now);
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

    /// The roles of the cluster, and where they run.
    pub(in crate::engine) fn statuses(&self) -> &[Arc<RoleStatus>] {
        &self.statuses
    }

    /// The system table of roles.
    pub(in crate::engine) fn roles_table(&self) -> &TableName {
        &self.system.tables.roles
    }

    /// This row of the table of roles changed.
    pub(in crate::engine) fn on_role_row_changed(&mut self, table: &TableName, key: &RowKey) {
        self.system.invalidate_row(table, key);
        self.invalidate_roles();
    }

    /// This row of the table of tokens changed.
    pub(in crate::engine) fn on_token_row_changed(&mut self, table: &TableName, key: &RowKey) {
        self.system.invalidate_row(table, key);
        self.invalidate_agreement();
    }

    /// What the supervisor may do with every role. To start missing roles, the members have to agree, or the node
    /// has to have waited long enough for that. To stop or move roles, the view has to be converged.
    pub(super) fn actions_permitted_for_all_roles(&self) -> AllowedRoleActions {
        if self.agreement.is_converged() {
            AllowedRoleActions::Move
        } else if self.agreement.is_agreed() || self.agreement.is_timed_out() {
            AllowedRoleActions::Start
        } else {
            AllowedRoleActions::Wait
        }
    }

    pub(in crate::engine) fn is_converged(&self) -> bool {
        self.agreement.is_converged()
    }

    /// Whether this node acts on an agreement. While changes wait for a pause, it checks the agreement again first.
    #[cfg(feature = "testkit")]
    pub(in crate::engine) fn has_agreement(&self) -> bool {
        self.agreement.is_agreed() && self.stale < RoleManagerDirtyFlags::Agreement
    }

    #[cfg(feature = "testkit")]
    pub(in crate::engine) fn cached_role_names(&self) -> usize {
        let tokens = self.system.seen_fencing_tokens().iter().count();
        self.input.cached_assignment.role_name_count() + tokens
    }

    pub(in crate::engine) fn view(&self) -> impl Iterator<Item = ReplicaId> {
        self.input.candidates.iter().map(|candidate| candidate.replica)
    }

    pub(in crate::engine) fn is_in_view(&self, member: ReplicaId) -> bool {
        self.input.in_view.contains(&member)
    }

    /// What keeps the view from converging.
    pub(in crate::engine) fn agreement_blocker(&self) -> Option<Blocker> {
        if self.agreement.is_converged() {
            return None;
        }
        let laggard = self.agreement.lagging_member(self.system.reported_fingerprints());
        let named = laggard.and_then(|(member, lag)| Some((self.input.node_name_of(member)?.clone(), lag)));
        Some(match named {
            Some((node, AgreementLagReason::NoReport)) => Blocker::Member { node, lag: MemberLag::NoFingerprint },
            Some((node, AgreementLagReason::Differs(reported))) => {
                Blocker::Member { node, lag: MemberLag::OtherFingerprint { fingerprint: reported.to_string() } }
            }
            None => Blocker::Settling,
        })
    }

    /// What a member declares about itself.
    pub(in crate::engine) fn member_info(&self, member: ReplicaId) -> Option<&MemberInfo> {
        self.system.members().get(&member)
    }

    /// A role that does not run where and as often as it should, if there is one.
    pub(in crate::engine) fn unsettled_role_blocker(&mut self) -> Option<Blocker> {
        let unchecked = std::mem::take(&mut self.pending.for_settled_check);
        let unsettled = |spec: &&&RoleSpec| self.reason_role_unsettled(spec).is_some();
        let now = unchecked.matching_entries(&self.input.roles, |spec| &spec.name);
        let now: Vec<String> = now.iter().filter(unsettled).map(|spec| spec.name.clone()).collect();
        match &unchecked {
            AffectedRoles::All => self.unsettled.clear(),
            AffectedRoles::Roles(roles) => {
                for role in roles {
                    self.unsettled.remove(role);
                }
            }
        }
        self.unsettled.extend(now);
        let first = self.input.placement_input().spec(self.unsettled.first()?)?;
        Some(Blocker::Role { role: first.name.clone(), lag: self.reason_role_unsettled(first)? })
    }

    fn reason_role_unsettled(&self, spec: &RoleSpec) -> Option<RoleLag> {
        let hosts = self.input.assignment().hosts(&spec.name);
        let claims = self.input.claims_of(&spec.name);
        // All these claims are of members of the view, so each holder has a name.
        if let Some(passing) = claims.iter().find(|holding| is_claim_transitional(&holding.claim.state))
            && let Some(node) = self.input.node_name_of(passing.holder)
        {
            return Some(RoleLag::Unsteady { node: node.clone(), state: passing.claim.state.clone() });
        }
        let running = claims.iter().filter(|holding| holding.claim.state == ClaimState::Running);
        let running: BTreeSet<ReplicaId> = running.map(|holding| holding.holder).collect();
        let there = hosts.iter().filter(|host| running.contains(host)).count();
        let elsewhere = running.len().saturating_sub(there);
        if there < hosts.len() || elsewhere > 0 {
            return Some(RoleLag::Hosts { running: there, assigned: hosts.len(), elsewhere });
        }
        self.pending_fencing_token_change(&spec.name, &running)
    }

    /// An instance whose token is about to be raised, or a token that is about to be removed.
    fn pending_fencing_token_change(&self, role: &str, running: &BTreeSet<ReplicaId>) -> Option<RoleLag> {
        let (input, given) = (&self.input, self.system.stored_fencing_tokens());
        let ended = self.system.seen_fencing_tokens().highest_token_of_ended_instance(
            &input.placement_input(),
            &input.live_outside_view,
            input.assignment(),
            role,
        )?;
        let mut claims = input.claims_of(role).iter();
        if crate::roles::raises_fencing_tokens(&input.placement_input(), role, !input.has_role_agreement)
            && let Some(low) = claims.find(|holding| ended > holding.claim.token && running.contains(&holding.holder))
            && let Some(node) = input.node_name_of(low.holder)
        {
            return Some(RoleLag::TokenRise { node: node.clone() });
        }
        given.obsolete_tokens(role, ended).next().map(|token| RoleLag::ObsoleteToken { token })
    }
}

/// Whether a claim is in a temporary state.
fn is_claim_transitional(state: &ClaimState) -> bool {
    !matches!(state, ClaimState::Running | ClaimState::Failed { .. })
}
