//! Time as data: the engine never reads a clock; its caller passes the time in.
//!
//! [`Instant`] is monotone and drives timers. [`Stamp`] is a reading of the hybrid logical clock (Kulkarni et al.,
//! "Logical Physical Clocks", 2014): wall-clock milliseconds with a counter below them. It follows real time, and still
//! rises above every stamp that was seen.

mod backoff;
mod duration_text;
mod failure_window;
mod histogram;
mod rfc3339;
pub mod span;
mod stopwatch;
mod throttle;
mod timeline;
mod token_bucket;
mod wall;

pub(crate) use backoff::{ExponentialBackoff, exponential_backoff};
pub use duration_text::{format_duration, parse_duration_with_units};
pub(crate) use failure_window::FailureWindow;
pub use histogram::Histogram;
pub use rfc3339::format_rfc3339_millis;
pub(crate) use stopwatch::Stopwatch;
pub(crate) use throttle::Throttle;
pub use timeline::{TimeGap, Timeline, is_clock_set};
pub(crate) use token_bucket::{TokenBucket, TokenBucketRate};
pub use wall::WallTime;

use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};

/// The latest time of day at which a process starts, in milliseconds since the Unix epoch: the start of the year 2200.
/// A host clock that shows a later time counts as this time.
pub const MAX_STARTUP_WALL_CLOCK_MS: u64 = 7_258_118_400_000;

/// The latest time of day that is accepted from a peer: the end of the year 2200. A later one is corrupt. The year
/// above [`MAX_STARTUP_WALL_CLOCK_MS`] is for times that have to be above another one, such as the `boot` of a
/// predecessor plus one.
pub const MAX_ACCEPTED_PEER_TIME_MS: u64 = MAX_STARTUP_WALL_CLOCK_MS + 365 * 86_400_000;

/// The latest estimated time, a month before [`MAX_ACCEPTED_PEER_TIME_MS`]. So peers accept every stamp that is drawn.
const MAX_CLUSTER_TIME_MS: u64 = MAX_ACCEPTED_PEER_TIME_MS - 30 * 86_400_000;

/// Decodes a time of day from a peer. A time after [`MAX_ACCEPTED_PEER_TIME_MS`] is malformed.
pub(crate) fn checked_ms<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let ms = u64::deserialize(deserializer)?;
    if ms > MAX_ACCEPTED_PEER_TIME_MS { Err(serde::de::Error::custom("a time after the year 2200")) } else { Ok(ms) }
}

/// As [`checked_ms`], for a stamp.
pub(crate) fn checked_stamp<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Stamp, D::Error> {
    let stamp = Stamp::deserialize(deserializer)?;
    if stamp.is_valid() { Ok(stamp) } else { Err(serde::de::Error::custom("a timestamp after the year 2200")) }
}

/// A reading of a node's monotonic clock, in nanoseconds since an origin that is local to the process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Instant(u64);

impl Instant {
    /// The origin of the monotonic clock.
    pub const ZERO: Self = Self(0);

    /// Returns the instant `nanos` nanoseconds after the clock's origin.
    pub const fn from_nanos(nanos: u64) -> Self {
        Self(nanos)
    }

    /// Returns the number of nanoseconds since the clock's origin.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Returns the time elapsed from `earlier` to this instant, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, span: Duration) -> Self {
        Self(self.0.saturating_sub(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", Duration::from_nanos(self.0))
    }
}

/// A simultaneous reading of a host's monotonic clock and wall clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Now {
    /// The reading of the monotonic clock.
    pub instant: Instant,
    /// The wall clock, in milliseconds since the Unix epoch. It steps when the host's clock is set.
    pub wall_ms: u64,
}

impl Now {
    /// Pairs a reading of the monotonic clock with one of the wall clock.
    pub const fn new(instant: Instant, wall_ms: u64) -> Self {
        Self { instant, wall_ms }
    }

    /// Returns the reading of the wall clock.
    pub fn wall_time(self) -> WallTime {
        WallTime::from_millis(self.wall_ms)
    }

    /// By how many milliseconds the wall clock was set since `earlier`: its change minus the time that passed. `None`
    /// if the difference is at most 250 ms, as with a clock that NTP only slews.
    pub fn stepped_ms(self, earlier: Self) -> Option<i64> {
        let passed = u64::try_from(self.instant.since(earlier.instant).as_millis()).unwrap_or(u64::MAX);
        let expected = earlier.wall_ms.saturating_add(passed);
        let stepped = self.wall_ms.wrapping_sub(expected).cast_signed();
        (self.instant >= earlier.instant && stepped.unsigned_abs() > CLOCK_STEP_THRESHOLD_MS).then_some(stepped)
    }
}

/// How far a wall clock may stray from the monotone clock between two readings without counting as set.
pub(crate) const CLOCK_STEP_THRESHOLD_MS: u64 = 250;

/// A reading of the hybrid logical clock: milliseconds since the Unix epoch times 2^16, plus a counter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Stamp(pub u64);

impl Stamp {
    const COUNTER_BITS: u32 = 16;

    /// The first stamp of a millisecond.
    pub const fn from_millis(wall_ms: u64) -> Self {
        Self(wall_ms << Self::COUNTER_BITS)
    }

    /// The millisecond that this stamp lies in.
    pub const fn as_millis(self) -> u64 {
        self.0 >> Self::COUNTER_BITS
    }

    /// Whether a peer may have drawn this stamp: it is not above [`MAX_ACCEPTED_PEER_TIME_MS`].
    pub const fn is_valid(self) -> bool {
        self.0 <= Self::from_millis(MAX_ACCEPTED_PEER_TIME_MS).0
    }

    /// The next stamp.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Debug for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.as_millis(), self.0 & ((1 << Self::COUNTER_BITS) - 1))
    }
}

/// The hybrid logical clock of one replica.
///
/// It follows *estimated* time: this host's wall clock plus its offset to the time of the cluster. So a host whose
/// clock is an hour ahead does not win every conflict.
#[derive(Clone, Debug, Default)]
pub struct HybridClock {
    last: Stamp,
    offset_ms: i64,
    /// When the clocks were read last.
    last_reading: Option<Now>,
}

/// How far ahead of estimated time a foreign stamp may be and still advance the local clock.
pub const MAX_CLOCK_DRIFT: Duration = Duration::from_millis(500);

impl HybridClock {
    /// Estimated time: the wall clock corrected by the offset to the time of the cluster. It stands still at the end
    /// of the year 2200.
    pub fn estimated_cluster_time(&self, now: Now) -> Stamp {
        Stamp::from_millis(now.wall_ms.saturating_add_signed(self.offset_at(now)).min(MAX_CLUSTER_TIME_MS))
    }

    /// The offset that keeps estimated time continuous if the wall clock was set between `now` and the last reading.
    /// Threads read the clock before they take the store's lock, so either may be the earlier one.
    fn offset_at(&self, now: Now) -> i64 {
        match self.last_reading {
            Some(last) if last == now => self.offset_ms,
            Some(last) if last.instant <= now.instant => {
                self.offset_ms.saturating_sub(now.stepped_ms(last).unwrap_or(0))
            }
            Some(last) => self.offset_ms.saturating_add(last.stepped_ms(now).unwrap_or(0)),
            None => self.offset_ms,
        }
    }

    /// Draws a stamp above every stamp drawn or observed before.
    pub fn tick(&mut self, now: Now) -> Stamp {
        self.set_offset_ms(now, self.offset_at(now));
        self.last = self.last.next().max(self.estimated_cluster_time(now));
        self.last
    }

    /// Takes a foreign stamp into account, unless it is more than [`MAX_CLOCK_DRIFT`] ahead of estimated time.
    /// Then it returns by how much the stamp is ahead, and the local clock does not change, so that a wrong
    /// clock does not win permanently.
    pub fn observe(&mut self, now: Now, stamp: Stamp) -> Result<(), Duration> {
        self.set_offset_ms(now, self.offset_at(now));
        let ahead =
            Duration::from_millis(stamp.as_millis().saturating_sub(self.estimated_cluster_time(now).as_millis()));
        if ahead > MAX_CLOCK_DRIFT {
            return Err(ahead);
        }
        self.last = self.last.max(stamp);
        Ok(())
    }

    /// Draws no stamp below `floor` from now on.
    pub fn advance_to(&mut self, floor: Stamp) {
        self.last = self.last.max(floor);
    }

    /// The last stamp drawn or observed.
    pub fn last_stamp(&self) -> Stamp {
        self.last
    }

    /// The stamp that is [`MAX_CLOCK_DRIFT`] after the [last](Self::last_stamp) one.
    pub fn last_plus_max_drift(&self) -> Stamp {
        let drift_ms = u64::try_from(MAX_CLOCK_DRIFT.as_millis()).unwrap_or(u64::MAX);
        Stamp(self.last.0.saturating_add(Stamp::from_millis(drift_ms).0))
    }

    /// Sets the correction of the wall clock as it is now. Stamps stay monotone whatever the correction is.
    pub fn set_offset_ms(&mut self, now: Now, offset_ms: i64) {
        self.last_reading = Some(now);
        self.offset_ms = offset_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_ms(wall_ms: u64) -> Now {
        Now { instant: Instant::ZERO, wall_ms }
    }

    #[test]
    fn stamps_rise_while_the_wall_clock_steps_back() {
        let mut clock = HybridClock::default();
        let stamps: Vec<_> = [5_000, 5_000, 1_000, 5_001, 0].into_iter().map(|ms| clock.tick(at_ms(ms))).collect();
        assert!(stamps.windows(2).all(|pair| pair[0] < pair[1]), "{stamps:?}");
        clock.set_offset_ms(at_ms(0), -4_000);
        assert!(clock.tick(at_ms(5_000)) > stamps[4]);
    }

    #[test]
    fn a_clock_that_is_set_while_it_runs_changes_no_stamp() {
        let mut clock = HybridClock::default();
        let read = |seconds: u64, wall_ms| Now { instant: Instant::from_nanos(seconds * 1_000_000_000), wall_ms };
        clock.tick(read(10, 100_000));
        for (seconds, wall_ms) in [(11, 161_000), (12, 162_000), (13, 3_000), (14, 4_100)] {
            let stamp = clock.tick(read(seconds, wall_ms)).as_millis();
            assert!(stamp.abs_diff(90_000 + seconds * 1_000) <= 100, "{stamp} after {seconds} s");
        }
        clock.set_offset_ms(read(15, 5_000), 0);
        assert_eq!(clock.estimated_cluster_time(read(16, 6_000)), Stamp::from_millis(6_000), "measured anew");
    }

    #[test]
    fn a_clock_beyond_the_year_2200_draws_stamps_that_peers_accept() {
        let mut clock = HybridClock::default();
        let first = clock.tick(at_ms(u64::MAX));
        let next = clock.tick(at_ms(u64::MAX));
        assert!(next > first && next.is_valid(), "{next:?}");
        clock.set_offset_ms(at_ms(MAX_ACCEPTED_PEER_TIME_MS + 5_000), -5_000 - 365 * 86_400_000);
        assert_eq!(
            clock.estimated_cluster_time(at_ms(MAX_ACCEPTED_PEER_TIME_MS + 5_000)),
            Stamp::from_millis(MAX_STARTUP_WALL_CLOCK_MS),
            "others correct it"
        );
    }

    #[test]
    fn a_stamp_after_the_year_2200_is_not_decoded() {
        let decoded = |stamp: Stamp| {
            let bytes = postcard::to_stdvec(&stamp).unwrap();
            checked_stamp(&mut postcard::Deserializer::from_bytes(&bytes)).ok()
        };
        let last = Stamp::from_millis(MAX_ACCEPTED_PEER_TIME_MS);
        assert_eq!([last, last.next(), Stamp(u64::MAX)].map(decoded), [Some(last), None, None]);
    }

    #[test]
    fn a_stamp_from_the_far_future_does_not_move_the_clock() {
        let mut clock = HybridClock::default();
        clock.tick(at_ms(1_000));
        assert_eq!(clock.observe(at_ms(1_000), Stamp::from_millis(1_400)), Ok(()));
        assert_eq!(clock.last_stamp(), Stamp::from_millis(1_400));
        let hour = Stamp::from_millis(3_601_000);
        assert_eq!(clock.observe(at_ms(1_000), hour), Err(Duration::from_secs(3_600)));
        assert!(clock.tick(at_ms(1_001)) < hour);
    }
}
