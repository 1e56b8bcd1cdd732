//! Schedules: when the slots of a timer are, and which of them is the newest after a pause.

use std::time::Duration;

use crate::time::WallTime;
use crate::time::span::saturating_millis;

/// How many missed slots of a calendar are counted one by one. Beyond it, the newest slot is found by bisection.
const MAX_COUNTED_SLOTS: u64 = 10_000;

/// Defines the *slots* (scheduled times) at which a timer ticks. Implemented by [`Every`], and by any
/// `Fn(WallTime) -> Option<WallTime>`.
///
/// A schedule must be fast, and return the same results on all nodes.
///
/// # Calendars
///
/// A closure receives a time, and returns the first slot after it, or `None` if there are no more slots. Returning a
/// slot that is not later than the input causes [`TimerError::NotAdvancing`](crate::error::TimerError::NotAdvancing).
///
/// ```
/// use unisono::{member::WallTime, timer::Schedule};
///
/// const HOUR: u64 = 3_600_000;
/// let weekdays_at_six = |after: WallTime| {
///     let days = (after.as_millis() / (24 * HOUR)..).filter(|day| (day + 3) % 7 < 5); // day 0 was a Thursday
///     days.map(|day| WallTime::from_millis((24 * day + 6) * HOUR)).find(|slot| *slot > after)
/// };
/// let friday_noon = WallTime::from_millis(1_700_222_400_000);
/// assert_eq!(weekdays_at_six.next_after(friday_noon).unwrap().to_string(), "2023-11-20T06:00:00Z");
/// ```
///
/// For cron expressions and time zones, call a crate such as `croner` or `jiff-cron` in the closure, as the
/// [leader election recipe](crate::recipes#leader-election) does.
#[doc(alias("cron", "calendar"))]
pub trait Schedule: Send + Sync + 'static {
    /// Returns the first slot (scheduled time) after `time`, or `None` if there is none.
    fn next_after(&self, time: WallTime) -> Option<WallTime>;

    /// Returns the latest slot (scheduled time) at or before `now`, and the number of missed slots: those from the slot
    /// `oldest` up to, but excluding, the returned one.
    ///
    /// The default implementation counts up to 10,000 slots, and then finds the latest by binary search. It calls
    /// [`next_after`](Self::next_after) at most 10,064 times.
    fn catch_up(&self, oldest: WallTime, now: WallTime) -> (WallTime, u64) {
        let due_after = |time| self.next_after(time).filter(|slot| time < *slot && *slot <= now);
        let mut newest = oldest;
        for missed in 0..MAX_COUNTED_SLOTS {
            match due_after(newest) {
                Some(slot) => newest = slot,
                None => return (newest, missed),
            }
        }
        // No due slot is later than `limit`.
        let mut limit = now;
        while newest < limit {
            let middle = WallTime::from_millis(newest.as_millis().midpoint(limit.as_millis()));
            match due_after(middle) {
                Some(slot) => newest = slot,
                None => limit = middle,
            }
        }
        (newest, MAX_COUNTED_SLOTS)
    }
}

impl<F: Fn(WallTime) -> Option<WallTime> + Send + Sync + 'static> Schedule for F {
    fn next_after(&self, time: WallTime) -> Option<WallTime> {
        self(time)
    }
}

/// A timer schedule with a fixed period.
///
/// The scheduled times are the multiples of the period since the Unix epoch, so an hourly timer ticks on the hour in
/// UTC.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use unisono::{member::WallTime, timer::{Every, Schedule}};
///
/// let hour = Duration::from_secs(3_600);
/// let nightly = Every::new(24 * hour).offset(3 * hour);
/// let slot = nightly.next_after(WallTime::from_millis(1_700_000_000_000)).unwrap();
/// assert_eq!(slot.to_string(), "2023-11-15T03:00:00Z");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(alias("interval", "periodic"))]
pub struct Every {
    period_ms: u64,
    offset_ms: u64,
}

impl Every {
    /// Creates a schedule that ticks once per `period`, rounded down to whole milliseconds. Opening a timer with a
    /// period below 1 ms fails.
    pub fn new(period: Duration) -> Self {
        Self { period_ms: saturating_millis(period), offset_ms: 0 }
    }

    /// Shifts all scheduled times later by `offset`.
    #[must_use]
    pub fn offset(self, offset: Duration) -> Self {
        Self { offset_ms: saturating_millis(offset).checked_rem(self.period_ms).unwrap_or_default(), ..self }
    }
}

impl Schedule for Every {
    fn next_after(&self, time: WallTime) -> Option<WallTime> {
        let Some(since_first) = time.as_millis().checked_sub(self.offset_ms) else {
            return Some(WallTime::from_millis(self.offset_ms));
        };
        let rest = since_first.checked_rem(self.period_ms).map_or(0, |passed| self.period_ms - passed);
        time.as_millis().checked_add(rest).map(WallTime::from_millis)
    }

    fn catch_up(&self, oldest: WallTime, now: WallTime) -> (WallTime, u64) {
        let missed = now.as_millis().saturating_sub(oldest.as_millis()).checked_div(self.period_ms).unwrap_or_default();
        (WallTime::from_millis(oldest.as_millis() + missed * self.period_ms), missed)
    }
}
