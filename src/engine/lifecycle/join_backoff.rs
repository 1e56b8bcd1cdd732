//! A newcomer asks less often, and waits longer for answers, the longer members have been too busy to admit it.
//!
//! Hundreds of newcomers that insisted would leave their sponsors no time to admit any, and would then take them for
//! dead and found clusters of their own.

use std::time::Duration;

use crate::time::Instant;

/// The backoff is the time that the newcomer has waited, divided by this, up to the limit.
const WAIT_TO_JOIN_BACKOFF_DIVISOR: u32 = 2;
const MAX_JOIN_BACKOFF: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct JoinBackoff {
    busy_since: Option<Instant>,
}

impl JoinBackoff {
    /// A member that was asked at this time refused because it is busy, closed the stream, or is late with its answer.
    pub(super) fn on_busy_member(&mut self, asked_at: Instant) {
        self.busy_since.get_or_insert(asked_at);
    }

    /// How much longer than usual a member may take to answer.
    pub(super) fn answer_delay(&self, now: Instant) -> Duration {
        let waited = self.busy_since.map_or(Duration::ZERO, |since| now.since(since));
        (waited / WAIT_TO_JOIN_BACKOFF_DIVISOR).min(MAX_JOIN_BACKOFF)
    }

    /// The pause between two requests to members that refuse because they are busy.
    pub(super) fn request_pause(&self, now: Instant) -> Duration {
        self.answer_delay(now) / 2
    }
}
