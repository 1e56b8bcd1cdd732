//! The differences between the members' clocks, and the round trip of datagrams.

use std::time::Duration;

use crate::time::{Instant, Now};

/// The clock offset and the round trip of one peer, from its answers to timestamped digests.
#[derive(Clone, Copy, Debug, Default)]
pub struct PeerClockEstimator {
    round_trip: Option<Duration>,
    offset_ms: Option<i64>,
    /// The send times of the queries that have no answer yet.
    pending_queries: [Option<Instant>; 8],
}

/// A query keeps its slot for this long, so that a slow answer counts although many queries follow. A later answer
/// measures the pause of a process. It does not count, because lost datagrams are sent again only after a round trip.
const CLOCK_QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The longest round trip that still measures the clock. The offset may be wrong by half the round trip, and a stamp
/// that is 500 ms ahead is already suspect.
const MAX_RTT_FOR_CLOCK_OFFSET: Duration = Duration::from_millis(500);

const MIN_DISTANT_ROUND_TRIP: Duration = Duration::from_millis(40);

/// No query is recent for longer than this. A short pause of a process raises the smoothed round trip.
const MAX_RECENT_QUERY_AGE: Duration = Duration::from_millis(200);

impl PeerClockEstimator {
    /// Whether the peer is distant, and a query without an answer was sent less than half a round trip ago.
    pub fn has_recent_query(&self, now: Instant) -> bool {
        let Some(round_trip) = self.round_trip.filter(|it| *it >= MIN_DISTANT_ROUND_TRIP) else { return false };
        let max_age = (round_trip / 2).min(MAX_RECENT_QUERY_AGE);
        self.pending_queries.iter().flatten().any(|asked| now.since(*asked) < max_age)
    }

    /// Records that a query was sent. If all slots hold recent queries, it replaces the newest.
    pub fn on_query_sent(&mut self, now: Instant) {
        self.pending_queries.sort_unstable();
        let [oldest, .., newest] = &mut self.pending_queries;
        let is_free = oldest.is_none_or(|asked| now.since(asked) >= CLOCK_QUERY_TIMEOUT);
        *(if is_free { oldest } else { newest }) = Some(now);
    }

    /// Takes an answer. `asked` is when the query left, by this node's monotone clock; `peer_wall_ms` is the time that
    /// the peer announced in between.
    ///
    /// The offset is Cristian's estimate: the peer read its clock half a round trip ago. An answer that took more than
    /// twice the usual time, or very long, says little about the clock and updates only the round trip.
    ///
    /// Only the answer to a pending query counts, so a sender that cannot read the query has to guess its nanosecond.
    /// Stamps never go back: forged answers would move those of this node ahead permanently.
    pub fn on_reply(&mut self, now: Now, asked: Instant, peer_wall_ms: u64) {
        let Some(open) = self.pending_queries.iter_mut().find(|open| **open == Some(asked)) else { return };
        *open = None;
        let round_trip = now.instant.since(asked);
        if round_trip > CLOCK_QUERY_TIMEOUT {
            return;
        }
        let half_ms = u64::try_from(round_trip.as_millis() / 2).unwrap_or(u64::MAX);
        let usual = self.round_trip.unwrap_or(round_trip);
        if round_trip <= usual * 2 && round_trip <= MAX_RTT_FOR_CLOCK_OFFSET {
            let there_now = peer_wall_ms.saturating_add(half_ms);
            self.offset_ms = Some(there_now.wrapping_sub(now.wall_ms).cast_signed());
        }
        // The smoothing of RFC 6298, section 2.
        self.round_trip = Some((usual * 7 + round_trip) / 8);
    }

    /// Adjusts the offset after this node's wall clock was set by `stepped_ms`. The peer's clock did not change.
    pub fn on_wall_clock_step(&mut self, stepped_ms: i64) {
        self.offset_ms = self.offset_ms.map(|offset| offset.saturating_sub(stepped_ms));
    }

    /// Drops the offset, and the queries whose answers may be on their way.
    pub fn forget_offset(&mut self) {
        *self = Self { round_trip: self.round_trip, ..Self::default() };
    }

    /// The smoothed round trip, once known.
    pub fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    /// The peer's time minus this node's wall clock, in milliseconds; `None` before the first usable answer.
    pub fn offset_ms(&self) -> Option<i64> {
        self.offset_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query_and_reply(clock: &mut PeerClockEstimator, now: Now, asked: Instant, peer_wall_ms: u64) {
        clock.on_query_sent(asked);
        clock.on_reply(now, asked, peer_wall_ms);
    }

    #[test]
    fn only_the_first_reply_to_a_query_counts() {
        let (mut clock, asked) = (PeerClockEstimator::default(), Instant::from_nanos(1_234));
        let now = Now { instant: Instant::from_nanos(2_000), wall_ms: 10_000 };
        clock.on_query_sent(asked);
        clock.on_reply(now, Instant::from_nanos(1_235), 99_000);
        assert_eq!((clock.round_trip(), clock.offset_ms()), (None, None));
        clock.on_reply(now, asked, 10_007);
        clock.on_reply(now, asked, 99_000);
        assert_eq!(clock.offset_ms(), Some(7));
    }

    #[test]
    fn among_many_queries_the_first_and_the_last_stay_pending() {
        let at = |ms: u64| Now { instant: Instant::from_nanos(ms * 1_000_000), wall_ms: ms };
        for asked in [0, 99] {
            let mut clock = PeerClockEstimator::default();
            (0..100).for_each(|ms| clock.on_query_sent(at(ms).instant));
            clock.on_reply(at(100), at(asked).instant, 100);
            assert_eq!(clock.round_trip(), Some(Duration::from_millis(100 - asked)));
        }
    }

    #[test]
    fn an_answer_gives_round_trip_and_offset() {
        let mut clock = PeerClockEstimator::default();
        let now = Now { instant: Instant::from_nanos(30_000_000), wall_ms: 10_030 };
        query_and_reply(&mut clock, now, Instant::from_nanos(10_000_000), 10_520);
        assert_eq!(clock.round_trip(), Some(Duration::from_millis(20)));
        assert_eq!(clock.offset_ms(), Some(500));
    }

    #[test]
    fn an_answer_after_a_long_pause_does_not_change_the_round_trip() {
        let mut clock = PeerClockEstimator::default();
        let at = |ms: u64| Now { instant: Instant::from_nanos(ms * 1_000_000), wall_ms: ms };
        query_and_reply(&mut clock, at(2), Instant::ZERO, 1);
        query_and_reply(&mut clock, at(120_000), at(10).instant, 119_999);
        assert_eq!(clock.round_trip(), Some(Duration::from_millis(2)));
    }

    /// Otherwise a link with a full queue makes a node stamp ahead of all others.
    #[test]
    fn a_slow_answer_does_not_change_the_offset() {
        let mut clock = PeerClockEstimator::default();
        let at = |ms: u64| Now { instant: Instant::from_nanos(ms * 1_000_000), wall_ms: 10_000 + ms };
        query_and_reply(&mut clock, at(3_000), Instant::ZERO, 10_000);
        assert_eq!((clock.round_trip(), clock.offset_ms()), (Some(Duration::from_secs(3)), None));
        query_and_reply(&mut clock, at(4_000), at(3_990).instant, 13_995);
        assert_eq!(clock.offset_ms(), Some(0));
        query_and_reply(&mut clock, at(9_000), at(6_000).instant, 16_000);
        assert_eq!(clock.offset_ms(), Some(0));
    }
}
