//! Decides whether the node's own thread polls for the next message instead of sleeping.

use std::time::Duration;

use super::Clock;
use crate::time::Instant;

/// Several messages at once show that other threads have work, and need the processor more.
const PAUSE_AFTER_BATCH: Duration = Duration::from_millis(10);

pub(super) struct Spin {
    length: Duration,
    until: Option<Instant>,
    paused_until: Instant,
}

impl Spin {
    pub(super) fn new(length: Duration) -> Self {
        Self { length, until: None, paused_until: Instant::ZERO }
    }

    /// So many messages were sent or have arrived together.
    pub(super) fn on_messages(&mut self, clock: &Clock, count: usize) {
        if self.length.is_zero() {
            return;
        }
        let now = clock.now().instant;
        if count > 1 {
            self.paused_until = now + PAUSE_AFTER_BATCH;
        }
        self.until = (now >= self.paused_until).then(|| now + self.length);
    }

    pub(super) fn is_on(&mut self, clock: &Clock) -> bool {
        self.until = self.until.filter(|until| clock.now().instant < *until);
        self.until.is_some()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn it_spins_only_briefly_after_a_single_message() {
        let length = Duration::from_millis(1);
        let clock = Clock::start();
        let mut spin = Spin::new(length);
        assert!(!spin.is_on(&clock));
        spin.on_messages(&clock, 2);
        spin.on_messages(&clock, 1);
        assert!(!spin.is_on(&clock));
        advance(PAUSE_AFTER_BATCH).await;
        spin.on_messages(&clock, 1);
        assert!(spin.is_on(&clock));
        advance(length).await;
        assert!(!spin.is_on(&clock));
    }
}
