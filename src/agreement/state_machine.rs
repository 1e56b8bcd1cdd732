//! Whether all members of the view report the same fingerprint, and since when.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Fingerprint;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// What an update or a deadline changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AgreementTransition {
    /// Agreed as of now, for the first time or after a change; not converged yet.
    Agreed,
    /// Agreed, and unchanged for the settle time.
    Converged,
    /// No longer agreed.
    Lost,
    /// Not agreed within the timeout.
    TimedOut,
}

/// Why a member delays agreement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AgreementLagReason {
    /// It is in the view, but reported no fingerprint yet.
    NoReport,
    /// It reports this fingerprint, while most members report another.
    Differs(Fingerprint),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AgreementState {
    /// There is nothing to agree on: this node is in no view yet.
    NoView,
    Disagreed {
        since: Instant,
        timed_out: bool,
    },
    Agreed {
        since: Instant,
        converged: bool,
    },
}

/// Compares fingerprints. The head of the module shows the states.
///
/// Call [`update`](Self::update) whenever the own fingerprint, the view or a report changed, and
/// [`on_deadline`](Self::on_deadline) at the time of
/// [`poll_timeout`](Self::poll_timeout). Both return what changed.
#[derive(Clone, Debug)]
pub struct FingerprintAgreement {
    settle: Duration,
    timeout: Duration,
    state: AgreementState,
    own: Option<Fingerprint>,
    view: BTreeSet<ReplicaId>,
}

impl FingerprintAgreement {
    /// Creates the state machine with its settle time and its timeout.
    ///
    /// `settle` is how long agreement must last before it counts as converged. It should cover a few round trips, so
    /// that a change that is on its way can arrive. Too short: roles move on an assignment input that is about to
    /// change. Too long: every move waits for it. `timeout` is how long to wait for agreement, before
    /// missing instances are started without it.
    pub fn new(settle: Duration, timeout: Duration) -> Self {
        Self { settle, timeout, state: AgreementState::NoView, own: None, view: BTreeSet::new() }
    }

    /// Changes the settle time and the timeout. The new values apply to the current state too.
    pub fn set_settle_time_and_timeout(&mut self, settle: Duration, timeout: Duration) {
        (self.settle, self.timeout) = (settle, timeout);
    }

    /// Takes the present state. `reports` holds the newest report of every member, including this node. Reports of
    /// members outside the view do not count. An empty view never agrees.
    pub fn update(
        &mut self,
        now: Instant,
        own: Fingerprint,
        view: &BTreeSet<ReplicaId>,
        reports: &BTreeMap<ReplicaId, Fingerprint>,
    ) -> Option<AgreementTransition> {
        let before = self.on_deadline(now);
        let unchanged = self.own == Some(own) && self.view == *view;
        if !unchanged {
            self.own = Some(own);
            self.view.clone_from(view);
        }
        let alone = is_broken(Rule::SelfAgreement);
        let agrees = !view.is_empty() && (alone || view.iter().all(|member| reports.get(member) == Some(&own)));
        let was = self.state;
        match (was, agrees) {
            (AgreementState::Agreed { .. }, true) if unchanged => return before,
            (_, true) => self.state = AgreementState::Agreed { since: now, converged: false },
            (_, false) if view.is_empty() => self.state = AgreementState::NoView,
            (AgreementState::Disagreed { .. }, false) => return before,
            (_, false) => self.state = AgreementState::Disagreed { since: now, timed_out: false },
        }
        match (was, self.state) {
            (_, AgreementState::Agreed { .. }) => Some(AgreementTransition::Agreed),
            (AgreementState::Agreed { .. }, _) => Some(AgreementTransition::Lost),
            _ => before,
        }
    }

    /// Restarts the timeout of a disagreement, because the members have agreed in another way.
    pub fn restart_timeout(&mut self, now: Instant) {
        if let AgreementState::Disagreed { .. } = self.state {
            self.state = AgreementState::Disagreed { since: now, timed_out: false };
        }
    }

    /// Call this at the time of [`poll_timeout`](Self::poll_timeout); earlier calls do nothing.
    pub fn on_deadline(&mut self, now: Instant) -> Option<AgreementTransition> {
        if self.poll_timeout().is_none_or(|due| now < due) {
            return None;
        }
        match &mut self.state {
            AgreementState::NoView => None,
            AgreementState::Disagreed { timed_out, .. } => {
                *timed_out = true;
                Some(AgreementTransition::TimedOut)
            }
            AgreementState::Agreed { converged, .. } => {
                *converged = true;
                Some(AgreementTransition::Converged)
            }
        }
    }

    /// When to call [`on_deadline`](Self::on_deadline).
    pub fn poll_timeout(&self) -> Option<Instant> {
        match self.state {
            AgreementState::Agreed { since, converged: false } => Some(since + self.settle),
            AgreementState::Disagreed { since, timed_out: false } => Some(since + self.timeout),
            _ => None,
        }
    }

    /// Whether all members of the view report this node's fingerprint.
    pub fn is_agreed(&self) -> bool {
        matches!(self.state, AgreementState::Agreed { .. })
    }

    /// Whether the agreement has been unchanged for the settle time.
    pub fn is_converged(&self) -> bool {
        matches!(self.state, AgreementState::Agreed { converged: true, .. })
    }

    /// Whether agreement takes so long that missing instances should be started anyway.
    pub fn is_timed_out(&self) -> bool {
        matches!(self.state, AgreementState::Disagreed { timed_out: true, .. })
    }

    /// The member that delays agreement, and why: the first one without a report, otherwise the first one whose report
    /// differs from the most common one. It may be this node itself. `reports` are those of the last
    /// [`update`](Self::update). Call this only on demand, because it compares the reports of all members.
    pub fn lagging_member(
        &self,
        reports: &BTreeMap<ReplicaId, Fingerprint>,
    ) -> Option<(ReplicaId, AgreementLagReason)> {
        find_lagging_member(self.own?, &self.view, reports)
    }
}

fn find_lagging_member(
    own: Fingerprint,
    view: &BTreeSet<ReplicaId>,
    reports: &BTreeMap<ReplicaId, Fingerprint>,
) -> Option<(ReplicaId, AgreementLagReason)> {
    if let Some(silent) = view.iter().find(|member| !reports.contains_key(member)) {
        return Some((*silent, AgreementLagReason::NoReport));
    }
    let mut votes: Vec<Fingerprint> = view.iter().map(|member| reports[member]).collect();
    votes.sort_unstable();
    // In a tie the own fingerprint counts as the most common one, so that two nodes that disagree each report the other
    // as lagging.
    let common = votes.chunk_by(PartialEq::eq).max_by_key(|equal| (equal.len(), equal[0] == own))?[0];
    let laggard = view.iter().find(|member| reports[member] != common)?;
    Some((*laggard, AgreementLagReason::Differs(reports[laggard])))
}

#[cfg(test)]
#[path = "state_machine_tests.rs"]
mod tests;
