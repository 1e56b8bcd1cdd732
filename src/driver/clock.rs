//! The monotone time and the time of day of a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::time::span::saturating_millis;
use crate::time::{Instant, MAX_STARTUP_WALL_CLOCK_MS, Now};

/// How often the host's clock is read, in milliseconds.
const HOST_CLOCK_READ_INTERVAL_MS: u64 = 100;

/// A smaller change of the host's clock is ignored, so that [`Now::stepped_ms`] notices each one that is taken.
const MIN_HOST_CLOCK_STEP_MS: u64 = 300;

/// The clock of a node, for code that must not read the system's clocks. Cheap to clone; all clones of a clock agree.
#[derive(Clone, Debug)]
pub struct Clock {
    start: tokio::time::Instant,
    wall: WallClock,
}

/// The source of the time of day.
#[derive(Clone, Debug)]
enum WallClock {
    Host(Arc<HostClock>),
    #[cfg(feature = "testkit")]
    Simulated(SimulatedWallClock),
}

impl Clock {
    /// A clock whose monotone time starts now.
    pub fn start() -> Self {
        Self {
            start: tokio::time::Instant::now(),
            wall: WallClock::Host(Arc::new(HostClock::start(host_suspended_ms))),
        }
    }

    /// The clock of a process on a simulated host: monotone time since its `start` by tokio's clock, which tests pause,
    /// and the host's time of day, which tests may set.
    #[cfg(feature = "testkit")]
    pub(crate) fn simulated(start: tokio::time::Instant, wall: SimulatedWallClock) -> Self {
        Self { start, wall: WallClock::Simulated(wall) }
    }

    /// Both clocks of this node.
    pub fn now(&self) -> Now {
        let running = self.start.elapsed();
        let wall_ms = self.wall.now_ms(running);
        Now { instant: self.instant_after(running), wall_ms }
    }

    /// As [`now`](Self::now), which notices a suspension of the host only within 100 ms.
    pub(crate) fn now_after_any_suspension(&self) -> Now {
        if let Some(host) = self.wall.host() {
            host.notice_suspension();
        }
        self.now()
    }

    /// Tokio's clock leaves this time out. The node counts it, so a suspension is like any other pause of its process.
    #[inline]
    fn suspended_ms(&self) -> u64 {
        self.wall.host().map_or(0, HostClock::suspended_ms)
    }

    #[inline]
    fn instant_after(&self, running: Duration) -> Instant {
        let nanos = running.as_nanos() + u128::from(self.suspended_ms()) * 1_000_000;
        Instant::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    pub(crate) fn to_engine_instant(&self, instant: tokio::time::Instant) -> Instant {
        self.instant_after(instant.saturating_duration_since(self.start))
    }

    /// The monotone time by the host's clock, which no test pauses or advances. `None` on a simulated host.
    #[expect(clippy::disallowed_methods, reason = "the runtimes of one process may have different clocks")]
    pub(crate) fn real_instant(&self) -> Option<Instant> {
        matches!(self.wall, WallClock::Host(_)).then(|| self.to_engine_instant(std::time::Instant::now().into()))
    }

    /// The time at which the runtime's timer fires for an instant of this clock.
    pub(super) fn to_tokio_instant(&self, instant: Instant) -> tokio::time::Instant {
        self.start + instant.since(Instant::ZERO).saturating_sub(Duration::from_millis(self.suspended_ms()))
    }
}

/// Whether a test has paused tokio's clock: real time passes, but tokio's clock does not advance.
#[expect(clippy::disallowed_methods, reason = "there is no other way to find out")]
pub(crate) fn is_tokio_clock_paused() -> bool {
    let (shown, begin) = (tokio::time::Instant::now(), std::time::Instant::now());
    while begin.elapsed() < Duration::from_micros(2) {
        std::hint::spin_loop();
    }
    tokio::time::Instant::now() == shown
}

/// The host's time of day.
#[expect(clippy::disallowed_methods, reason = "this is the clock that everything else is told")]
fn time_of_day_ms() -> u64 {
    // A clock before 1970 counts as zero, and one after the start of 2200 as that time.
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(wall.as_millis()).unwrap_or(u64::MAX).min(MAX_STARTUP_WALL_CLOCK_MS)
}

/// For how long the host has been suspended since its boot. A pause between the two readings only lowers the result.
#[cfg(target_os = "linux")]
fn host_suspended_ms() -> u64 {
    use rustix::time::{ClockId, clock_gettime};
    let [with, without] = [ClockId::Boottime, ClockId::Monotonic].map(|id| Duration::try_from(clock_gettime(id)));
    saturating_millis(with.unwrap_or_default().saturating_sub(without.unwrap_or_default()))
}

#[cfg(not(target_os = "linux"))]
fn host_suspended_ms() -> u64 {
    0
}

/// The host's time of day: monotone time, plus a base that steps when the clock is set.
#[derive(Debug)]
struct HostClock {
    /// Not tokio's instant: a test that advances that clock has not set the host's.
    start: std::time::Instant,
    /// The time of day at `start`, by the present clock. It wraps if that is before 1970.
    base_ms: AtomicU64,
    /// The monotone time at which the host's clock is read again.
    next_read_ms: AtomicU64,
    read_suspended_ms: fn() -> u64,
    suspended_before_start_ms: u64,
    suspended_ms: AtomicU64,
}

impl HostClock {
    #[expect(clippy::disallowed_methods, reason = "this is the clock that everything else is told")]
    fn start(read_suspended_ms: fn() -> u64) -> Self {
        Self {
            start: std::time::Instant::now(),
            base_ms: time_of_day_ms().into(),
            next_read_ms: 0.into(),
            read_suspended_ms,
            suspended_before_start_ms: read_suspended_ms().max(read_suspended_ms()),
            suspended_ms: 0.into(),
        }
    }

    #[inline]
    fn suspended_ms(&self) -> u64 {
        self.suspended_ms.load(Ordering::Relaxed)
    }

    fn notice_suspension(&self) {
        let suspended_ms = (self.read_suspended_ms)().saturating_sub(self.suspended_before_start_ms);
        if suspended_ms > self.suspended_ms() + MIN_HOST_CLOCK_STEP_MS {
            self.suspended_ms.fetch_max(suspended_ms, Ordering::Relaxed);
        }
    }

    fn now_ms(&self, elapsed_ms: u64) -> u64 {
        if elapsed_ms >= self.next_read_ms.load(Ordering::Relaxed) {
            self.next_read_ms.store(elapsed_ms.saturating_add(HOST_CLOCK_READ_INTERVAL_MS), Ordering::Relaxed);
            self.read_host();
        }
        (elapsed_ms + self.suspended_ms()).saturating_add_signed(self.base_ms.load(Ordering::Relaxed).cast_signed())
    }

    fn read_host(&self) {
        let before_ms = saturating_millis(self.start.elapsed());
        let time_of_day_ms = time_of_day_ms();
        self.notice_suspension();
        let base_ms = time_of_day_ms.wrapping_sub(before_ms + self.suspended_ms());
        // A pause between the two readings looks like a step.
        let pause_ms = saturating_millis(self.start.elapsed()) - before_ms;
        let step_ms = base_ms.wrapping_sub(self.base_ms.load(Ordering::Relaxed)).cast_signed().unsigned_abs();
        if step_ms > MIN_HOST_CLOCK_STEP_MS + pause_ms {
            self.base_ms.store(base_ms, Ordering::Relaxed);
        }
    }
}

impl WallClock {
    #[inline]
    fn host(&self) -> Option<&HostClock> {
        match self {
            Self::Host(host) => Some(host),
            #[cfg(feature = "testkit")]
            Self::Simulated(_) => None,
        }
    }

    fn now_ms(&self, elapsed: Duration) -> u64 {
        match self {
            Self::Host(host) => host.now_ms(saturating_millis(elapsed)),
            #[cfg(feature = "testkit")]
            Self::Simulated(wall) => wall.now_ms(),
        }
    }
}

/// A simulated time of day: `begin_ms` at `begin`, then it runs with tokio's clock, plus an offset that tests set.
#[cfg(feature = "testkit")]
#[derive(Clone, Debug)]
pub(crate) struct SimulatedWallClock {
    begin: tokio::time::Instant,
    begin_ms: u64,
    skew_ms: std::sync::Arc<std::sync::atomic::AtomicI64>,
}

#[cfg(feature = "testkit")]
impl SimulatedWallClock {
    pub(crate) fn new(begin: tokio::time::Instant, begin_ms: u64) -> Self {
        Self { begin, begin_ms, skew_ms: std::sync::Arc::default() }
    }

    /// Sets the offset from true time. Negative: behind.
    pub(crate) fn set_skew_ms(&self, skew_ms: i64) {
        self.skew_ms.store(skew_ms, std::sync::atomic::Ordering::Relaxed);
    }

    fn now_ms(&self) -> u64 {
        let elapsed = self.begin.elapsed().as_millis();
        let true_ms = self.begin_ms.saturating_add(u64::try_from(elapsed).unwrap_or(u64::MAX));
        true_ms.saturating_add_signed(self.skew_ms.load(std::sync::atomic::Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_suspension_counts_as_elapsed_time_at_once() {
        static SUSPENDED_MS: AtomicU64 = AtomicU64::new(7_000);
        let host = Arc::new(HostClock::start(|| SUSPENDED_MS.load(Ordering::Relaxed)));
        let clock = Clock { start: tokio::time::Instant::now(), wall: WallClock::Host(Arc::clone(&host)) };
        let before = clock.now();
        // The real time of day has not moved, so it must not be read again.
        host.next_read_ms.store(u64::MAX, Ordering::Relaxed);
        SUSPENDED_MS.store(607_000, Ordering::Relaxed);
        let after = clock.now_after_any_suspension();
        assert!((600..607).contains(&after.instant.since(before.instant).as_secs()));
        assert_eq!(after.stepped_ms(before), None);
        assert_eq!(clock.to_engine_instant(clock.to_tokio_instant(after.instant)), after.instant);
    }

    #[tokio::test(start_paused = true)]
    async fn the_timer_of_an_instant_fires_at_that_instant() {
        let clock = Clock::start();
        let wanted = clock.now().instant + Duration::from_millis(1_500);
        tokio::time::sleep_until(clock.to_tokio_instant(wanted)).await;
        assert_eq!(clock.now().instant, wanted);
        assert!(clock.now().wall_ms > 1_500_000_000_000);
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_of_day_follows_monotone_time() {
        let clock = Clock::start();
        let before = clock.now();
        tokio::time::advance(Duration::from_secs(3_600)).await;
        let after = clock.now();
        assert_eq!(after.wall_ms - before.wall_ms, 3_600_000);
        assert_eq!(after.instant.since(before.instant), Duration::from_secs(3_600));
    }

    #[cfg(feature = "testkit")]
    #[tokio::test(start_paused = true)]
    async fn a_simulated_time_of_day_has_an_offset() {
        let wall = SimulatedWallClock::new(tokio::time::Instant::now(), 1_000);
        wall.set_skew_ms(-200);
        tokio::time::sleep(Duration::from_millis(20)).await;
        let clock = Clock::simulated(tokio::time::Instant::now(), wall.clone());
        tokio::time::sleep(Duration::from_millis(30)).await;
        assert_eq!(clock.now(), Now { instant: Instant::from_nanos(30_000_000), wall_ms: 850 });
        wall.set_skew_ms(7);
        assert_eq!(clock.now().wall_ms, 1_057);
        wall.set_skew_ms(-5_000);
        assert_eq!(clock.now().wall_ms, 0);
    }
}
