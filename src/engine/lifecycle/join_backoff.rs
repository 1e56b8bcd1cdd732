//! A joining node asks less often, and waits longer for answers, the longer members have been too busy to admit it.
//!
//! Hundreds of joining nodes that insisted would leave their contact nodes no time to admit any, and would then take
//! them for dead and found clusters of their own.

use std::time::Duration;

use crate::time::Instant;

/// The backoff is the time that the joining node has waited, divided by this, up to the limit.
const WAIT_TO_JOIN_BACKOFF_DIVISOR: u32 = 2;
const MAX_JOIN_BACKOFF: Duration = Duration::from_secs(2);

/// By how much an overload delays a forced founding.
const FOUNDING_DELAY_UNDER_OVERLOAD: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct JoinBackoff {
    busy_since: Option<Instant>,
    has_seen_overload: bool,
}

impl JoinBackoff {
    /// A member that was asked at this time refused because it is busy, or closed the stream.
    pub(super) fn on_busy_member(&mut self, asked_at: Instant) {
        self.busy_since.get_or_insert(asked_at);
    }

    /// A member that was asked at this time is late even with its datagrams, or with closing the stream.
    pub(super) fn on_overloaded_member(&mut self, asked_at: Instant) {
        self.on_busy_member(asked_at);
        self.has_seen_overload = true;
    }

    /// By how much a forced founding is delayed. An overloaded member may not get to say that it has a cluster.
    pub(super) fn founding_delay(&self) -> Duration {
        if self.has_seen_overload { FOUNDING_DELAY_UNDER_OVERLOAD } else { Duration::ZERO }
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
