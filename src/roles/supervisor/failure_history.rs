//! When a node gives a failing role up, and for how long.
//!
//! [`Restarts`] counts failures within a window. That misses a task that fails only after a connect timeout, and its
//! exclusion keeps a role down after its database is back. Specs are encoded and hashed, so `Restarts` cannot grow: the
//! further rules apply to its default value. They change only this node's claim, so all releases agree on the result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::roles::{Balance, Restarts, RoleSpec};
use crate::time::{FailureWindow, Instant};

/// No exclusion is doubled beyond this, and none is remembered for longer.
const MAX_DOUBLED_EXCLUSION: Duration = Duration::from_secs(3_600);

/// A task that fails sooner may never have worked, even if it was Running. Linux gives a connect up after about 130 s.
const MIN_HEALTHY_RUN: Duration = Duration::from_secs(150);

/// The failures of one role on this node.
#[derive(Clone, Debug, Default)]
pub(super) struct FailureHistory {
    window: FailureWindow,
    /// Without a healthy run between them.
    in_a_row: u32,
    /// The exclusion after which balancing has moved the role back here.
    last_exclusion: Option<Duration>,
}

pub(super) enum AfterFailure {
    Restart { failures_in_window: usize },
    GiveUp,
}

/// The histories of the roles whose exclusions have ended lately.
#[derive(Clone, Debug, Default)]
pub(super) struct PastExclusions(BTreeMap<String, PastExclusion>);

#[derive(Clone, Debug)]
pub(super) struct PastExclusion {
    pub(super) spec: Arc<RoleSpec>,
    pub(super) history: FailureHistory,
    pub(super) ended: Instant,
    /// Whether it ended early, because the role lacked an instance.
    pub(super) was_shortened: bool,
}

impl FailureHistory {
    pub(super) fn record(
        &mut self,
        now: Instant,
        run_time: Duration,
        restarts: Restarts,
        has_free_host: impl FnOnce() -> bool,
    ) -> AfterFailure {
        let failures_in_window = self.window.record(now, restarts.window);
        self.in_a_row = if run_time < MIN_HEALTHY_RUN { self.in_a_row.saturating_add(1) } else { 1 };
        let keeps_failing = restarts == Restarts::default() && self.in_a_row > restarts.max_failures;
        // Without a free host, giving up would only delay the next attempt.
        if failures_in_window > restarts.max_failures as usize || (keeps_failing && has_free_host()) {
            return AfterFailure::GiveUp;
        }
        AfterFailure::Restart { failures_in_window }
    }

    /// For how long this node does not get the role if it gives up.
    pub(super) fn exclusion(&self, restarts: Restarts) -> Duration {
        let doubled = self.last_exclusion.unwrap_or_default().saturating_mul(2);
        doubled.min(MAX_DOUBLED_EXCLUSION).max(restarts.exclusion)
    }
}

impl PastExclusions {
    pub(super) fn insert(&mut self, exclusion: PastExclusion) {
        let now = exclusion.ended;
        if self.0.insert(exclusion.spec.name.clone(), exclusion).is_none() && self.0.len().is_power_of_two() {
            self.0.retain(|_, past| now.since(past.ended) < MAX_DOUBLED_EXCLUSION);
        }
    }

    /// The history with which a new instance begins. `is_moved`: another node hands it over.
    pub(super) fn history_for(
        &self,
        now: Instant,
        spec: &RoleSpec,
        is_moved: bool,
        balance: Balance,
    ) -> FailureHistory {
        let is_relevant =
            |past: &&PastExclusion| now.since(past.ended) < MAX_DOUBLED_EXCLUSION && past.spec.builds_same_task(spec);
        let Some(past) = self.0.get(&spec.name).filter(is_relevant) else { return FailureHistory::default() };
        let last_exclusion = Some(past.history.exclusion(past.spec.restarts));
        if past.was_shortened {
            // The node may not have been needed for the next attempt. The outage says nothing about a later start.
            let is_next_attempt = now.since(past.ended) < MIN_HEALTHY_RUN;
            if is_next_attempt { past.history.clone() } else { FailureHistory::default() }
        } else if is_moved && spec.restarts == Restarts::default() {
            // Each return stops a healthy instance, so returns must get short and rare.
            FailureHistory { last_exclusion, ..past.history.clone() }
        } else if is_moved && balance == Balance::Rendezvous {
            FailureHistory { last_exclusion, ..FailureHistory::default() }
        } else {
            FailureHistory::default()
        }
    }
}
