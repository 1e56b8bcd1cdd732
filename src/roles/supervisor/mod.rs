//! The roles of one node: which it claims, starts, stops and restarts.

mod declined_moves;
mod displacement_backoff;
mod failure_history;
mod instance;
mod own_specs;
mod pins;
mod replica_id_change;
mod required_permit;
mod token_issuing;
mod types;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use token_issuing::HighestSeenRoleStamps;

pub(crate) use token_issuing::FENCING_TOKEN_RETENTION;

use displacement_backoff::DisplacementBackoff;
use failure_history::{PastExclusion, PastExclusions};
use instance::{MOVED_INSTANCE_PIN_DURATION, RoleInstance, RoleInstancePhase};
use own_specs::OwnSpecs;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

pub use types::{AllowedRoleActions, RoleReport, RoleStart, SupervisorInput, SupervisorOutput};

use super::handover_plan::HandoverPlan;
use super::placement_input::has_successor_taken_over;
use super::{FencingToken, Handover, InstanceId, PlacementInput, RoleSpec};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::{Instant, Now, Stamp};

/// The state machine for the roles of one node.
///
/// Call [`reconcile`](Self::reconcile) whenever the assignment input or the permit changes,
/// [`on_task_report`](Self::on_task_report) with each report of a task, and [`on_deadline`](Self::on_deadline) at the
/// time that [`poll_timeout`](Self::poll_timeout) returns. After each of these calls, drain
/// [`poll_output`](Self::poll_output) and carry the outputs out in order, claims first, before you build the next
/// assignment input.
///
/// ```text
///                 start        task runs              no longer assigned here          task ended
///     (no claim) ───────▶ Starting ─────▶ Running ───────────────────────▶ Draining{to} ─────────▶ Stopped{to}
///         ▲                 ▲  ▲ │          │  └─▶ Yielding{to} ─────────────▲ │ to: None              │ successor has
///         │          backoff│  │ └─ fails ──┤      make before break: until   │                       │ claimed it, or
///         │                 └──┴────────────┤      the successor's task runs  ▼ task ended            │ left the view
///         │                                 │                             (no claim) ◀────────────────┘
///         │  exclusion over                 ▼ too many failures
///         └───────────────────────────── Failed{why, until}
/// ```
///
/// During a restart for a changed spec, the claim is Starting until the old task has ended, and then Backoff until the
/// new task starts, because the old instance has ended.
///
/// After a partition the longest-running instance stays, and it may have the lowest fencing token of all. So, once the
/// members agree, an assigned instance with a lower token than an ended one gets a higher token, without a
/// restart. The other instances keep their tokens, so that the resource continues to refuse them.
#[derive(Clone, Debug)]
pub struct RoleSupervisor {
    own: ReplicaId,
    instances: BTreeMap<String, RoleInstance>,
    own_specs: OwnSpecs,
    /// The role and the task of each pin, by its number.
    pins: BTreeMap<u64, (String, InstanceId)>,
    exclusions: PastExclusions,
    displacements: DisplacementBackoff,
    /// The highest stamps seen of each role, as long as the clock may be below them.
    highest_stamps: BTreeMap<String, HighestSeenRoleStamps>,
    /// The size of `highest_stamps` at which old entries are removed.
    prune_threshold: usize,
    outputs: VecDeque<SupervisorOutput>,
    leaving: bool,
    random: SmallRng,
    /// The deadlines, each with its role.
    deadlines: BTreeSet<(Instant, String)>,
}

impl RoleSupervisor {
    /// Creates the supervisor of the node whose current process is `own`. The seed is for the random part of the pauses
    /// before restarts.
    pub fn new(own: ReplicaId, seed: u64) -> Self {
        Self {
            own,
            instances: BTreeMap::new(),
            own_specs: OwnSpecs::default(),
            pins: BTreeMap::new(),
            exclusions: PastExclusions::default(),
            displacements: DisplacementBackoff::default(),
            highest_stamps: BTreeMap::new(),
            prune_threshold: token_issuing::MIN_ROLES_BEFORE_STAMP_PRUNING,
            outputs: VecDeque::new(),
            leaving: false,
            random: SmallRng::seed_from_u64(seed),
            deadlines: BTreeSet::new(),
        }
    }

    /// Compares the roles of this node with the assignment. Starts, stops and moves roles and raises tokens, as far as
    /// permitted. The assignment must be the one for the given input. `stamps` returns stamps from the clock of the
    /// store, which has observed every claim in that input.
    ///
    /// Call this even if nothing is permitted: a claim is removed in any case when the successor has claimed the role.
    pub fn reconcile(&mut self, now: Now, supervisor_input: &SupervisorInput<'_>, stamps: &mut dyn FnMut() -> Stamp) {
        let SupervisorInput { permit, placement: input, affected, .. } = *supervisor_input;
        self.observe_claimed_tokens(now, input, affected);
        self.displacements.observe(now.instant, input, affected);
        for role in affected.matching_keys(&self.instances) {
            self.reconcile_role(&role, supervisor_input);
            self.raise_fencing_token(&role, supervisor_input, stamps);
            if supervisor_input.assignment.missing_of(&role) > 0
                && let Some(instance) = self.instances.get_mut(&role)
            {
                instance.shorten_exclusion(now);
                self.publish_claim(&role);
            }
        }
        if permit >= AllowedRoleActions::Start {
            self.start_missing_roles(now, supervisor_input, stamps);
        }
    }

    /// Starts the roles that are assigned to this node and may start now.
    fn start_missing_roles(
        &mut self,
        now: Now,
        supervisor_input: &SupervisorInput<'_>,
        stamps: &mut dyn FnMut() -> Stamp,
    ) {
        let SupervisorInput { placement: input, affected, .. } = *supervisor_input;
        for spec in affected.matching_entries(input.roles, |spec| &spec.name) {
            if let Some(moved) = self.should_start(&spec.name, supervisor_input) {
                let (started, token) = self.issue_instance_id(&spec.name, stamps());
                let mut instance = RoleInstance::new(Arc::new(self.own_specs.instead_of(spec).clone()), started, token);
                instance.failures = self.exclusions.history_for(now.instant, &instance.spec, moved, input.balance);
                instance.pinned_until = moved.then(|| now.instant + MOVED_INSTANCE_PIN_DURATION);
                instance.handed = input.handover_data_for(&spec.name, self.own);
                self.instances.insert(spec.name.clone(), instance);
                self.launch_task(now, &spec.name, started, token);
            }
        }
    }

    /// `Some` if a role is to start on this node. The value says whether another node hands the role over.
    ///
    /// A role stops on one node before it starts on the next, unless its spec says [`Handover::MakeBeforeBreak`].
    fn should_start(&self, role: &str, supervisor_input: &SupervisorInput<'_>) -> Option<bool> {
        if self.leaving || self.instances.contains_key(role) || !supervisor_input.assignment.wants(role, self.own) {
            return None;
        }
        let standing = HandoverPlan::new(supervisor_input.placement, supervisor_input.assignment, role);
        let moved = standing.is_handed_over_to(self.own);
        (moved || standing.has_free_slot_for(self.own)).then_some(moved)
    }

    /// Handles the report of a task. Reports about earlier starts are ignored.
    pub fn on_task_report(&mut self, now: Now, event: &RoleReport, input: &PlacementInput<'_>) {
        let (role, started) = event.start();
        let chance = self.random.random();
        let Some(instance) = self.instances.get_mut(role).filter(|instance| instance.task == started) else {
            return;
        };
        if let RoleReport::Stopped { handed, .. } = event {
            instance.handed.clone_from(handed);
        }
        match (&instance.phase, event) {
            (RoleInstancePhase::Starting, RoleReport::Running { .. }) => instance.on_task_up(),
            (_, RoleReport::Running { .. }) => return,
            (_, RoleReport::Stays { .. }) => return self.on_move_declined(now, role),
            (RoleInstancePhase::Starting | RoleInstancePhase::Running, RoleReport::Failed { why, .. }) => {
                instance.on_task_failed(now, why, chance, || input.has_free_host(role));
            }
            (RoleInstancePhase::Starting | RoleInstancePhase::Running, RoleReport::Stopped { .. }) => {
                instance.on_task_failed(now, "ended without being asked to", chance, || input.has_free_host(role));
            }
            (RoleInstancePhase::Restarting, _) => instance.phase = RoleInstancePhase::Backoff { until: now.instant },
            // Whether the task stopped or failed, the successor takes over.
            (RoleInstancePhase::Yielding { to } | RoleInstancePhase::Draining { to: Some(to) }, _) => {
                instance.phase = RoleInstancePhase::Stopped { to: *to }
            }
            (RoleInstancePhase::Draining { to: None }, _) => return self.remove_instance(role),
            (
                RoleInstancePhase::Backoff { .. }
                | RoleInstancePhase::Stopped { .. }
                | RoleInstancePhase::Excluded { .. },
                _,
            ) => {
                return;
            }
        }
        if matches!(instance.phase, RoleInstancePhase::Excluded { .. }) {
            instance.delays_displacement_until = self.displacements.delay_end(now.instant, role);
        }
        self.publish_claim(role);
    }

    /// Gives up every role and starts none any more, because this node leaves. Handovers to a successor continue; the
    /// other roles are given up without a successor.
    ///
    /// The other nodes place these roles once this node is no longer a candidate.
    pub fn stop_all(&mut self, _now: Now) {
        self.leaving = true;
        for role in self.instances.keys().cloned().collect::<Vec<_>>() {
            let is_handed = |i: &RoleInstance| matches!(i.phase, RoleInstancePhase::Draining { to: Some(_) });
            if !self.instances.get(&role).is_some_and(is_handed) {
                self.release_role(&role, None);
            }
        }
    }

    /// The roles that run here until their successors are up.
    pub(crate) fn yielding_roles(&self) -> impl Iterator<Item = &String> {
        let yielding = self.instances.iter().filter(|(_, it)| matches!(it.phase, RoleInstancePhase::Yielding { .. }));
        yielding.map(|(role, _)| role)
    }

    /// The roles whose tasks may be running, each with its instance id and spec.
    pub fn unfinished_tasks(&self) -> impl Iterator<Item = (&str, InstanceId, &RoleSpec)> {
        let runs = |i: &RoleInstance| {
            !matches!(
                i.phase,
                RoleInstancePhase::Backoff { .. }
                    | RoleInstancePhase::Stopped { .. }
                    | RoleInstancePhase::Excluded { .. }
            )
        };
        let running = self.instances.iter().filter(move |(_, instance)| runs(instance));
        running.map(|(role, instance)| (role.as_str(), instance.task, &*instance.spec))
    }

    /// Restarts the tasks that are due, ends exclusions, pins and delays that are over, and publishes overdue starts.
    pub fn on_deadline(&mut self, now: Now, stamps: &mut dyn FnMut() -> Stamp) {
        let due = self.deadlines.iter().take_while(|(due, _)| *due <= now.instant);
        for role in due.map(|(_, role)| role.clone()).collect::<Vec<_>>() {
            let Some(instance) = self.instances.get_mut(&role) else { continue };
            if instance.pinned_until.is_some_and(|until| until <= now.instant) {
                instance.pinned_until = None;
            }
            instance.pin_lingers_until.take_if(|until| *until <= now.instant);
            instance.delays_displacement_until.take_if(|until| *until <= now.instant);
            instance.advance_start_age(now.instant);
            match instance.phase {
                RoleInstancePhase::Backoff { until } if until <= now.instant => {
                    let (started, token) = self.issue_instance_id(&role, stamps());
                    self.launch_task(now, &role, started, token);
                }
                RoleInstancePhase::Excluded { until, is_shortened, .. } if until <= now.instant => {
                    self.exclusions.insert(PastExclusion {
                        spec: Arc::clone(&instance.spec),
                        history: std::mem::take(&mut instance.failures),
                        ended: now.instant,
                        was_shortened: is_shortened,
                    });
                    self.remove_instance(&role);
                }
                _ => self.publish_claim(&role),
            }
        }
    }

    /// Sets the spec with which this node runs a role, if that is not the one in force.
    pub(crate) fn set_own_spec(&mut self, role: String, spec: Option<RoleSpec>) {
        self.own_specs.set(role, spec);
    }

    /// The current token of an instance of this node.
    pub fn fencing_token_of(&self, role: &str, started: InstanceId) -> Option<FencingToken> {
        self.instances.get(role).filter(|instance| instance.task == started).map(|instance| instance.token)
    }

    /// When to call [`on_deadline`](Self::on_deadline).
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.first().map(|(due, _)| *due)
    }

    /// The roles that this node has an instance of, in any state.
    pub fn hosted_role_names(&self) -> impl Iterator<Item = &String> {
        self.instances.keys()
    }

    /// Whether outputs wait, so that the claims may be behind the instances.
    pub(crate) fn has_outputs(&self) -> bool {
        !self.outputs.is_empty()
    }

    /// The next output to carry out.
    pub fn poll_output(&mut self) -> Option<SupervisorOutput> {
        self.outputs.pop_front()
    }

    /// Whether no task is starting, running, draining or waiting for a restart.
    pub fn is_idle(&self) -> bool {
        self.instances
            .values()
            .all(|i| matches!(i.phase, RoleInstancePhase::Stopped { .. } | RoleInstancePhase::Excluded { .. }))
    }

    /// Whether this node is [idle](Self::is_idle) and every successor has claimed its role.
    pub fn has_handed_over_all(&self) -> bool {
        self.instances.values().all(|i| matches!(i.phase, RoleInstancePhase::Excluded { .. }))
    }

    /// Brings one role of this node in line with the assignment.
    fn reconcile_role(&mut self, role: &str, supervisor_input: &SupervisorInput<'_>) {
        let (own, SupervisorInput { permit, placement: input, assignment, .. }) = (self.own, *supervisor_input);
        let Some(instance) = self.instances.get_mut(role) else { return };
        let settled = permit == AllowedRoleActions::Move;
        let wanted = assignment.wants(role, own);
        // The reservation is void if the successor has left the view, or if the converged assignment prefers
        // another replica.
        let void = |to: &ReplicaId| !input.is_in_view(*to) || (settled && !assignment.allows_successor(role, *to));
        match &instance.phase {
            RoleInstancePhase::Stopped { to } => {
                let started = instance.started;
                if void(to) || has_successor_taken_over(input.claims_on_role(role), started, *to) {
                    self.remove_instance(role);
                }
            }
            RoleInstancePhase::Draining { to: Some(to) } => {
                if void(to) {
                    instance.phase = RoleInstancePhase::Draining { to: None };
                    self.publish_claim(role);
                }
            }
            RoleInstancePhase::Yielding { to } if input.is_running_on(role, *to) => {
                let started = instance.task;
                instance.phase = RoleInstancePhase::Draining { to: None };
                self.publish_claim(role);
                self.outputs.push_back(SupervisorOutput::Stop { role: role.to_owned(), started });
            }
            // The handover is cancelled: the instance runs as before, and the present assignment applies.
            RoleInstancePhase::Yielding { to } if void(to) || (settled && !assignment.wants(role, *to)) => {
                instance.phase = RoleInstancePhase::Running;
                self.publish_claim(role);
                self.reconcile_role(role, supervisor_input);
            }
            RoleInstancePhase::Yielding { .. } | RoleInstancePhase::Draining { to: None } => {}
            _ if !settled => {}
            RoleInstancePhase::Excluded { .. } => {
                if input.spec(role).is_none_or(|spec| instance.replace_spec(self.own_specs.instead_of(spec))) {
                    self.remove_instance(role);
                }
            }
            _ if !wanted && is_broken(Rule::NeverStopExtra) => {}
            _ if !wanted => self.begin_handover(role, supervisor_input),
            phase => {
                let runs = matches!(phase, RoleInstancePhase::Starting | RoleInstancePhase::Running);
                let started = instance.task;
                if input.spec(role).is_some_and(|spec| instance.replace_spec(self.own_specs.instead_of(spec))) && runs {
                    instance.phase = RoleInstancePhase::Restarting;
                    self.publish_claim(role);
                    self.outputs.push_back(SupervisorOutput::Stop { role: role.to_owned(), started });
                }
            }
        }
    }

    /// Moves the role to another node: at once, or, with make before break, when the successor runs.
    fn begin_handover(&mut self, role: &str, supervisor_input: &SupervisorInput<'_>) {
        let to = HandoverPlan::new(supervisor_input.placement, supervisor_input.assignment, role).successor(self.own);
        let is_awaited = to.is_some_and(|to| !supervisor_input.assignment.wants(role, to));
        let spec = supervisor_input.placement.spec(role);
        let gently = spec.is_some_and(|spec| spec.handover == Handover::MakeBeforeBreak);
        match (self.instances.get_mut(role), to) {
            (Some(instance), Some(to)) if gently && matches!(instance.phase, RoleInstancePhase::Running) => {
                if !is_awaited {
                    instance.phase = RoleInstancePhase::Yielding { to };
                    self.publish_claim(role);
                } else if !spec.is_some_and(RoleSpec::runs_until_successor_is_free) {
                    self.release_role(role, Some(to));
                }
            }
            _ => self.release_role(role, to),
        }
    }

    /// Stops an instance that another one has replaced, unless its task has pinned it. It hands nothing over.
    pub(crate) fn resign(&mut self, role: &str) {
        let Some(instance) = self.instances.get_mut(role) else { return };
        if matches!(instance.phase, RoleInstancePhase::Starting | RoleInstancePhase::Running) && instance.pins == 0 {
            instance.has_resigned = true;
            self.release_role(role, None);
        }
    }

    /// Gives a role up. `to` is the successor.
    pub(crate) fn release_role(&mut self, role: &str, to: Option<ReplicaId>) {
        let Some(instance) = self.instances.get_mut(role) else { return };
        let started = instance.task;
        match (&instance.phase, to) {
            (RoleInstancePhase::Starting | RoleInstancePhase::Running | RoleInstancePhase::Yielding { .. }, _) => {
                instance.phase = RoleInstancePhase::Draining { to };
                self.publish_claim(role);
                self.outputs.push_back(SupervisorOutput::Stop { role: role.to_owned(), started });
            }
            (RoleInstancePhase::Restarting | RoleInstancePhase::Draining { .. }, _) => {
                instance.phase = RoleInstancePhase::Draining { to };
                self.publish_claim(role);
            }
            (RoleInstancePhase::Backoff { .. }, Some(to)) => {
                instance.phase = RoleInstancePhase::Stopped { to };
                self.publish_claim(role);
            }
            (RoleInstancePhase::Backoff { .. }, None) => self.remove_instance(role),
            (RoleInstancePhase::Stopped { .. } | RoleInstancePhase::Excluded { .. }, _) => {}
        }
    }

    /// Writes the claim, then starts the task.
    fn launch_task(&mut self, now: Now, role: &str, started: InstanceId, token: FencingToken) {
        let Some(instance) = self.instances.get_mut(role) else { return };
        (instance.started, instance.task, instance.token) = (started, started, token);
        instance.phase = RoleInstancePhase::Starting;
        (instance.pins, instance.pin_lingers_until) = (0, None);
        instance.launched_at = now.instant;
        instance.starting_since.get_or_insert(now.instant);
        let (spec, handed) = (Arc::clone(&instance.spec), instance.handed.take());
        self.publish_claim(role);
        self.outputs.push_back(SupervisorOutput::PublishToken { role: role.to_owned(), token, started });
        self.outputs.push_back(SupervisorOutput::Start(RoleStart { spec, started, token, handed }));
    }

    /// Raises the token of an instance that stays, if an ended instance had a higher one.
    fn raise_fencing_token(
        &mut self,
        role: &str,
        supervisor_input: &SupervisorInput<'_>,
        stamps: &mut dyn FnMut() -> Stamp,
    ) {
        let Some(instance) = self.instances.get(role) else { return };
        let (started, token) = (instance.started, instance.token);
        let runs = matches!(instance.phase, RoleInstancePhase::Starting | RoleInstancePhase::Running);
        let stays = runs
            && supervisor_input.permit == AllowedRoleActions::Move
            && supervisor_input.assignment.wants(role, self.own);
        let ended = if stays { supervisor_input.token_to_exceed(role) } else { None };
        let Some(ended) = ended.filter(|ended| *ended > token && !is_broken(Rule::SurvivorNotRaised)) else {
            return;
        };
        self.observe_fencing_token(role, ended, started);
        let token = self.issue_fencing_token(role, stamps());
        if ended > token {
            // The new token is still too low, and raising it would repeat without end.
            return;
        }
        let Some(instance) = self.instances.get_mut(role) else { return };
        instance.token = token;
        let task = instance.task;
        self.publish_claim(role);
        let role = role.to_owned();
        self.outputs.push_back(SupervisorOutput::PublishToken { role: role.clone(), token, started });
        self.outputs.push_back(SupervisorOutput::RaiseToken { role, started: task, token });
    }

    /// Writes the claim if it has changed, and updates the deadline of the role. Call this after every change of
    /// an instance.
    fn publish_claim(&mut self, role: &str) {
        let Some(instance) = self.instances.get_mut(role) else { return };
        let (due, before) = (instance.next_deadline(), instance.scheduled_deadline);
        if due != before {
            instance.scheduled_deadline = due;
            before.into_iter().for_each(|due| _ = self.deadlines.remove(&(due, role.to_owned())));
            self.deadlines.extend(due.map(|due| (due, role.to_owned())));
        }
        let claim = Some(instance.claim());
        if instance.published_claim != claim {
            instance.published_claim.clone_from(&claim);
            self.outputs.push_back(SupervisorOutput::Claim { role: role.to_owned(), claim });
        }
    }

    fn remove_instance(&mut self, role: &str) {
        if let Some(instance) = self.instances.remove(role) {
            instance.scheduled_deadline.into_iter().for_each(|due| _ = self.deadlines.remove(&(due, role.to_owned())));
            self.outputs.push_back(SupervisorOutput::Claim { role: role.to_owned(), claim: None });
        }
    }
}

#[cfg(test)]
mod tests;
