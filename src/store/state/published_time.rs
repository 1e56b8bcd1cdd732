//! [`PublishedTime`]: the stamp time, for readers that must not take the store's lock.

use std::sync::atomic::{AtomicI64, Ordering};

use crate::time::span::saturating_millis;
use crate::time::{CLOCK_STEP_THRESHOLD_MS, Instant, Now, Stamp};

/// Each offset is valid by itself, so they need not change together.
#[derive(Debug, Default)]
pub(in crate::store) struct PublishedTime {
    from_wall_clock_ms: AtomicI64,
    /// Zero until the time is first published.
    from_monotone_clock_ms: AtomicI64,
}

fn monotone_ms(now: Now) -> u64 {
    saturating_millis(now.instant.since(Instant::ZERO))
}

impl PublishedTime {
    pub(in crate::store) fn publish(&self, now: Now, time: Stamp) {
        let offset_from = |clock_ms| time.as_millis().wrapping_sub(clock_ms).cast_signed();
        self.from_wall_clock_ms.store(offset_from(now.wall_ms), Ordering::Relaxed);
        self.from_monotone_clock_ms.store(offset_from(monotone_ms(now)), Ordering::Relaxed);
    }

    /// As the store's own clock, it does not follow a step of the wall clock.
    pub(in crate::store) fn at(&self, now: Now) -> Stamp {
        let by_wall_ms = now.wall_ms.saturating_add_signed(self.from_wall_clock_ms.load(Ordering::Relaxed));
        let offset_ms = self.from_monotone_clock_ms.load(Ordering::Relaxed);
        let by_monotone_ms = monotone_ms(now).saturating_add_signed(offset_ms);
        let has_stepped = offset_ms != 0 && by_wall_ms.abs_diff(by_monotone_ms) > CLOCK_STEP_THRESHOLD_MS;
        Stamp::from_millis(if has_stepped { by_monotone_ms } else { by_wall_ms })
    }
}
