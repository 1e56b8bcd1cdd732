//! A tick about once a second, for tasks that check something regularly. The engine has a deadline in each second, so
//! ticks at its deadlines cost no wake-up of their own. A timer of tokio costs two: its wheel also wakes ahead of time.

use std::time::Duration;

use tokio::sync::watch;

use crate::time::Instant;

/// The minimum time between two ticks.
pub(super) const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// Changes with each tick. Ticks that the receiver has missed count as one.
pub(super) type TickReceiver = watch::Receiver<()>;

/// The source of ticks.
pub(super) struct Ticker {
    last: Instant,
    sender: watch::Sender<()>,
}

impl Ticker {
    pub(super) fn new(now: Instant) -> Self {
        Self { last: now, sender: watch::Sender::new(()) }
    }

    pub(super) fn subscribe(&self) -> TickReceiver {
        self.sender.subscribe()
    }

    /// Ticks, unless the last tick is too recent. Call this at each deadline of the engine.
    pub(super) fn on_deadline(&mut self, now: Instant) {
        if now.since(self.last) >= TICK_INTERVAL {
            self.last = now;
            self.sender.send_replace(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlines_tick_at_most_once_a_second() {
        let mut ticker = Ticker::new(Instant::ZERO);
        let mut ticks = ticker.subscribe();
        let is_tick = |millis: &u64| {
            ticker.on_deadline(Instant::ZERO + Duration::from_millis(*millis));
            ticks.borrow_and_update().has_changed()
        };
        let ticked: Vec<_> = [200, 999, 1_000, 1_999, 2_100, 9_000, 9_200].into_iter().filter(is_tick).collect();
        assert_eq!(ticked, [1_000, 2_100, 9_000]);
    }
}
