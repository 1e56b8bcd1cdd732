//! A newcomer asks less often, and waits longer for answers, the longer members have been too busy to admit it.
//!
//! Hundreds of newcomers that insisted would leave their sponsors no time to admit any, and would then take them for
//! dead and found clusters of their own.

use std::time::Duration;

use crate::time::Instant;

/// The backoff is the time that the newcomer has waited, divided by this, up to the limit.
const WAIT_TO_JOIN_BACKOFF_DIVISOR: u32 = 2;
const MAX_JOIN_BACKOFF: Duration = Duration::from_secs(2);

/// How long a member that is late with its welcome delays a forced founding. Its streams may never work.
const MAX_WAIT_FOR_LATE_MEMBER: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct JoinBackoff {
    busy_since: Option<Instant>,
    has_met_late_member: bool,
}

impl JoinBackoff {
    /// A member that was asked at this time refused because it is busy, or closed the stream.
    pub(super) fn on_busy_member(&mut self, asked_at: Instant) {
        self.busy_since.get_or_insert(asked_at);
    }

    /// The host of a member accepted the stream of a request at this time, and the answer is overdue.
    pub(super) fn on_late_member(&mut self, asked_at: Instant) {
        self.on_busy_member(asked_at);
        self.has_met_late_member = true;
    }

    /// By how much a member that may have a cluster delays a forced founding. A device on the path closes a stream at
    /// once, so a member that is late is rather overloaded, and sends no digests while many nodes join.
    pub(super) fn founding_delay(&self, usual: Duration) -> Duration {
        if self.has_met_late_member { usual.max(MAX_WAIT_FOR_LATE_MEMBER) } else { usual }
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
