//! [`WallTime`]: a wall-clock timestamp in the public interface.

use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use super::MAX_ACCEPTED_PEER_TIME_MS;
use super::rfc3339::format_rfc3339_seconds;
use super::span::saturating_millis;

/// A wall-clock timestamp: a point in time, in milliseconds since the Unix epoch.
///
/// It displays in RFC 3339 format, in UTC, and serializes as the number of milliseconds. A timestamp after the year
/// 2200 can only come from a faulty node; it displays, and converts to `SystemTime`, as the end of that year.
///
/// # Examples
///
/// ```
/// use std::time::{Duration, SystemTime};
/// use unisono::member::WallTime;
///
/// let time = WallTime::from_millis(1_700_000_000_250);
/// assert_eq!(time.to_string(), "2023-11-14T22:13:20Z");
/// assert_eq!(time.since(WallTime::from_millis(1_700_000_000_000)), Duration::from_millis(250));
/// assert_eq!((time + Duration::from_secs(60)).to_string(), "2023-11-14T22:14:20Z");
/// assert_eq!(WallTime::from(SystemTime::from(time)), time);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WallTime(u64);

impl WallTime {
    /// Returns the timestamp `millis` milliseconds after the Unix epoch.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis)
    }

    /// Returns the number of milliseconds since the Unix epoch.
    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// Returns the time elapsed from `earlier` to this timestamp, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

/// Adds the duration's whole milliseconds, saturating on overflow.
impl Add<Duration> for WallTime {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(saturating_millis(span)))
    }
}

/// Subtracts the duration's whole milliseconds, saturating at the Unix epoch.
impl Sub<Duration> for WallTime {
    type Output = Self;

    fn sub(self, span: Duration) -> Self {
        Self(self.0.saturating_sub(saturating_millis(span)))
    }
}

impl AddAssign<Duration> for WallTime {
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl SubAssign<Duration> for WallTime {
    fn sub_assign(&mut self, span: Duration) {
        *self = *self - span;
    }
}

impl From<WallTime> for SystemTime {
    fn from(time: WallTime) -> Self {
        UNIX_EPOCH + Duration::from_millis(time.0.min(MAX_ACCEPTED_PEER_TIME_MS))
    }
}

/// Rounds down to whole milliseconds. A time before the Unix epoch becomes the epoch.
impl From<SystemTime> for WallTime {
    fn from(time: SystemTime) -> Self {
        Self(time.duration_since(UNIX_EPOCH).map_or(0, saturating_millis))
    }
}

impl fmt::Display for WallTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_rfc3339_seconds(self.0.min(MAX_ACCEPTED_PEER_TIME_MS)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arithmetic_saturates() {
        let mut time = WallTime(1_000);
        time += Duration::from_secs(2);
        time -= Duration::from_millis(1);
        assert_eq!([time, time + Duration::MAX, time - Duration::MAX], [2_999, u64::MAX, 0].map(WallTime));
    }

    #[test]
    fn a_system_time_rounds_down_and_stops_at_the_epoch() {
        let span = Duration::from_micros(2_999);
        assert_eq!([UNIX_EPOCH + span, UNIX_EPOCH - span].map(WallTime::from), [2, 0].map(WallTime));
    }

    /// A peer chooses the end of its exclusion from a role, and `explain` prints it.
    #[test]
    fn any_time_prints() {
        assert_eq!(WallTime::from_millis(u64::MAX).to_string(), "2201-01-01T00:00:00Z");
    }
}
