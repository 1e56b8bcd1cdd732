//! One role on this node: its state, and the claim that publishes the state.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::super::{Claim, ClaimState, FencingToken, InstanceId, Restarts, RoleSpec, StartAge};
use super::failure_history::{AfterFailure, FailureHistory};
use crate::id::ReplicaId;
use crate::time::span::saturating_millis;
use crate::time::{Instant, Now, WallTime, exponential_backoff};

/// The maximum length of the reason in a claim, in bytes. Every member stores it.
const MAX_FAILURE_REASON_BYTES: usize = 1024;

/// How long a moved instance stays on its new node, unless that node is lost or may no longer host the role. A shard
/// that has declined a move stays for as long.
pub(super) const MOVED_INSTANCE_PIN_DURATION: Duration = Duration::from_secs(60);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RoleInstancePhase {
    /// The task was asked to start.
    Starting,
    /// The task runs.
    Running,
    /// The task runs until the task of the successor runs.
    Yielding { to: ReplicaId },
    /// The task ended; the next start is due at `until`.
    Backoff { until: Instant },
    /// The task was asked to end, to start again here with another spec.
    Restarting,
    /// The task was asked to end.
    Draining { to: Option<ReplicaId> },
    /// The task ended; the claim stays until the successor has claimed the role.
    Stopped { to: ReplicaId },
    /// The task failed too often. `since` is `None` if its last start failed only after the longest backoff.
    Excluded { since: Option<Instant>, until: Instant, until_wall_time: WallTime, why: String, is_shortened: bool },
}

#[derive(Clone, Debug)]
pub(super) struct RoleInstance {
    /// The spec that runs, or that will run next.
    pub(super) spec: Arc<RoleSpec>,
    /// Its id in claims.
    pub(super) started: InstanceId,
    /// The id under which its task was started. Differs if this node took a new replica id since.
    pub(super) task: InstanceId,
    pub(super) token: FencingToken,
    pub(super) phase: RoleInstancePhase,
    /// Until when the instance stays here after a move.
    pub(super) pinned_until: Option<Instant>,
    /// The number of [pins](super::pins) that its task holds.
    pub(super) pins: usize,
    /// Until when it counts as pinned by its task, after the last pin.
    pub(super) pin_lingers_until: Option<Instant>,
    /// While it is excluded: until when its role [must not displace others](super::displacement_backoff).
    pub(super) delays_displacement_until: Option<Instant>,
    /// While the instance starts: the data from the previous instance. When it has stopped: the data for the successor.
    pub(super) handed: Option<Bytes>,
    pub(super) failures: FailureHistory,
    pub(super) has_resigned: bool,
    pub(super) launched_at: Instant,
    /// Since when no task of this instance has been up. A restart after a failed start does not reset it.
    pub(super) starting_since: Option<Instant>,
    start_age: StartAge,
    /// The claim as last written.
    pub(super) published_claim: Option<Claim>,
    /// The entry of this instance in the supervisor's set of deadlines.
    pub(super) scheduled_deadline: Option<Instant>,
}

impl RoleInstance {
    pub(super) fn new(spec: Arc<RoleSpec>, started: InstanceId, token: FencingToken) -> Self {
        Self {
            spec,
            started,
            task: started,
            token,
            phase: RoleInstancePhase::Starting,
            pinned_until: None,
            pins: 0,
            pin_lingers_until: None,
            delays_displacement_until: None,
            handed: None,
            failures: FailureHistory::default(),
            has_resigned: false,
            launched_at: Instant::ZERO,
            starting_since: None,
            start_age: StartAge::Recent,
            published_claim: None,
            scheduled_deadline: None,
        }
    }

    /// The claim for the present state.
    pub(super) fn claim(&self) -> Claim {
        let state = match &self.phase {
            RoleInstancePhase::Starting | RoleInstancePhase::Restarting => ClaimState::Starting,
            RoleInstancePhase::Backoff { .. } => ClaimState::Backoff,
            RoleInstancePhase::Running => ClaimState::Running,
            RoleInstancePhase::Yielding { to } => ClaimState::Yielding { to: *to },
            RoleInstancePhase::Draining { to } => ClaimState::Draining { to: *to },
            RoleInstancePhase::Stopped { to } => ClaimState::Stopped { to: Some(*to) },
            RoleInstancePhase::Excluded { until_wall_time: shown, why, .. } => {
                ClaimState::Failed { why: why.clone(), until: *shown }
            }
        };
        let is_pinned_by_task = state == ClaimState::Running && (self.pins > 0 || self.pin_lingers_until.is_some());
        let handed = match state {
            _ if is_pinned_by_task => Some(Claim::PINNED_BY_TASK),
            ClaimState::Stopped { .. } => self.handed.clone(),
            ClaimState::Draining { .. } => self.has_resigned.then_some(Claim::RESIGNED),
            ClaimState::Starting | ClaimState::Backoff => self.start_age.encode(),
            ClaimState::Failed { .. } => self.delays_displacement_until.map(|_| Claim::DELAYS_DISPLACEMENT),
            _ => None,
        };
        let pinned = self.pinned_until.is_some() || is_pinned_by_task;
        Claim { started: self.started, token: self.token, state, pinned, handed }
    }

    /// The next deadline of this instance.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let phase = match self.phase {
            RoleInstancePhase::Backoff { until } | RoleInstancePhase::Excluded { until, .. } => Some(until),
            _ => None,
        };
        [phase, self.pinned_until, self.pin_lingers_until, self.delays_displacement_until, self.start_ages_at()]
            .into_iter()
            .flatten()
            .min()
    }

    /// When the start reaches its next [`StartAge`], if other instances wait for it.
    fn start_ages_at(&self) -> Option<Instant> {
        let since = self.starting_since.filter(|_| self.spec.has_fixed_count_above_one())?;
        Some(since + self.start_age.next()?.threshold())
    }

    pub(super) fn advance_start_age(&mut self, now: Instant) {
        if self.start_ages_at().is_some_and(|at| at <= now) {
            self.start_age = self.start_age.next().unwrap_or(self.start_age);
        }
    }

    pub(super) fn on_task_up(&mut self) {
        self.phase = RoleInstancePhase::Running;
        self.starting_since = None;
        self.start_age = StartAge::Recent;
    }

    /// Replaces the spec. Returns whether the task must restart for it.
    pub(super) fn replace_spec(&mut self, spec: &RoleSpec) -> bool {
        if *self.spec == *spec {
            return false;
        }
        let other = !self.spec.builds_same_task(spec);
        self.spec = Arc::new(spec.clone());
        if other {
            self.failures = FailureHistory::default();
        }
        other
    }

    /// Handles a task that ended by itself: backs off, or gives up. `chance` is a random number.
    pub(super) fn on_task_failed(&mut self, now: Now, why: &str, chance: u8, has_free_host: impl FnOnce() -> bool) {
        let restarts = self.spec.restarts;
        let run_time = now.instant.since(self.launched_at);
        let was_slow_start = matches!(self.phase, RoleInstancePhase::Starting) && run_time > restarts.backoff_max;
        self.phase = match self.failures.record(now.instant, run_time, restarts, has_free_host) {
            AfterFailure::Restart { failures_in_window } => RoleInstancePhase::Backoff {
                until: now.instant + restart_backoff(restarts, failures_in_window, chance),
            },
            AfterFailure::GiveUp => {
                self.pinned_until = None;
                let length = self.failures.exclusion(restarts);
                RoleInstancePhase::Excluded {
                    since: (!was_slow_start).then_some(now.instant),
                    until: now.instant + length,
                    until_wall_time: wall_time_after(now, length),
                    why: truncate_failure_reason(why),
                    is_shortened: false,
                }
            }
        };
    }

    /// For a role that lacks an instance: ends an exclusion once the longest backoff has passed since the last failure.
    /// That stands even if another node tries first, or the same broken node could be the first each time.
    pub(super) fn shorten_exclusion(&mut self, now: Now) {
        let restarts = self.spec.restarts;
        let RoleInstancePhase::Excluded { since, until, until_wall_time, is_shortened, .. } = &mut self.phase else {
            return;
        };
        // Another slow start would hold the role for longer than it takes a healthy host to restart.
        let retry_at = now.instant.max(since.unwrap_or(now.instant) + restarts.backoff_max);
        if restarts == Restarts::default() && *until > retry_at {
            *until = retry_at;
            *until_wall_time = wall_time_after(now, retry_at.since(now.instant));
            *is_shortened = true;
        }
    }
}

fn wall_time_after(now: Now, span: Duration) -> WallTime {
    WallTime::from_millis(now.wall_ms.saturating_add(saturating_millis(span)))
}

/// Shortens a reason to the size that a claim allows, at a character boundary.
fn truncate_failure_reason(why: &str) -> String {
    let mut end = why.len().min(MAX_FAILURE_REASON_BYTES);
    while !why.is_char_boundary(end) {
        end -= 1;
    }
    why[..end].to_owned()
}

/// The pause after this many failures in a row, shortened by up to a quarter.
fn restart_backoff(restarts: Restarts, failures: usize, chance: u8) -> Duration {
    let pause = exponential_backoff(restarts.backoff_first, restarts.backoff_max, failures);
    pause - pause / 1024 * u32::from(chance)
}
