//! Pushes rows over streams, if there are more of them than datagrams can carry.
//!
//! ```text
//!   outbox ─▶ frame, encoded once for all ─▶ [ 17 18 19 20 21 22 ]   the backlog, of bounded size
//!                                              ▲ slow    ▲ fast      each peer has its position, and a window
//! ```
//!
//! A frame is dropped when all peers have it. If the backlog is full, the peer that holds up the others loses its
//! position: its stream is closed. This tells the peer that something is missing, and a session brings it.

use std::collections::VecDeque;

use bytes::Bytes;

use super::MAX_ROW_FRAMES_IN_FLIGHT;
use crate::time::TokenBucketRate;

/// The size of the backlog of frames, in bytes. It keeps streams busy while processes wait for CPU time; a larger one
/// would only make rows older. Beyond it, the slowest peer is left to repair.
pub const MAX_PUSH_BACKLOG_BYTES: usize = 8 << 20;

/// How many datagrams of rows may go to each peer at once. The socket's buffer holds that many on most systems (208 KiB
/// on Linux, of which a datagram takes more than its length).
const DELTA_DATAGRAM_BURST: u64 = 64;

/// How many datagrams of rows may go to each peer per second in the long run.
const DELTA_DATAGRAMS_PER_SECOND: u64 = 4_000;

/// The limit on datagrams of own rows. Beyond it, rows are pushed.
pub(crate) const DELTA_DATAGRAM_RATE: TokenBucketRate =
    TokenBucketRate { per_second: DELTA_DATAGRAMS_PER_SECOND, burst: DELTA_DATAGRAM_BURST };

/// Frames that some peers do not have yet. The numbers of frames only grow.
#[derive(Debug, Default)]
pub struct PushBacklog {
    frames: VecDeque<Bytes>,
    first: u64,
    bytes: usize,
}

impl PushBacklog {
    /// Adds a frame.
    pub fn push(&mut self, frame: Bytes) {
        self.bytes += frame.len();
        self.frames.push_back(frame);
    }

    /// Whether more frames may be added now.
    pub fn has_capacity(&self) -> bool {
        self.bytes < MAX_PUSH_BACKLOG_BYTES
    }

    /// The number of the oldest frame.
    pub fn first_frame_number(&self) -> u64 {
        self.first
    }

    /// The number that the next frame will have.
    pub fn next_frame_number(&self) -> u64 {
        self.first + self.frames.len() as u64
    }

    /// Drops all frames before this one.
    pub fn drop_frames_before(&mut self, number: u64) {
        while self.first < number
            && let Some(frame) = self.frames.pop_front()
        {
            self.bytes -= frame.len();
            self.first += 1;
        }
    }

    fn get(&self, number: u64) -> Option<&Bytes> {
        self.frames.get(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }
}

/// The position of one peer in the backlog.
#[derive(Debug)]
pub struct PushCursor {
    next: u64,
    in_flight: usize,
}

impl PushCursor {
    /// Starts with this frame.
    pub fn new(first: u64) -> Self {
        Self { next: first, in_flight: 0 }
    }

    /// The next frame to send, if the window has capacity.
    pub fn poll_frame(&mut self, backlog: &PushBacklog) -> Option<Bytes> {
        let frame = backlog.get(self.next).filter(|_| self.has_window_capacity())?.clone();
        self.next += 1;
        self.in_flight += 1;
        Some(frame)
    }

    /// Notes that a frame was written to the stream.
    pub fn on_flushed(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }

    /// Whether the window has capacity.
    pub fn has_window_capacity(&self) -> bool {
        self.in_flight < MAX_ROW_FRAMES_IN_FLIGHT
    }

    /// The number of the next frame to send.
    pub fn next_frame_number(&self) -> u64 {
        self.next
    }

    /// Whether a frame was sent that is not written to the stream yet.
    pub fn has_frames_in_flight(&self) -> bool {
        self.in_flight > 0
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::time::{Instant, TokenBucket};

    fn frame(bytes: usize) -> Bytes {
        vec![0; bytes].into()
    }

    #[test]
    fn a_peer_gets_each_frame_once_and_in_order_within_its_window() {
        let mut backlog = PushBacklog::default();
        (0..6).for_each(|length| backlog.push(frame(length)));
        let mut push = PushCursor::new(1);
        let lengths = |push: &mut PushCursor, backlog: &PushBacklog| -> Vec<usize> {
            std::iter::from_fn(|| push.poll_frame(backlog)).map(|frame| frame.len()).collect()
        };
        assert_eq!(lengths(&mut push, &backlog), [1, 2, 3, 4]);
        assert!(push.has_frames_in_flight());
        push.on_flushed();
        assert_eq!(lengths(&mut push, &backlog), [5]);
        assert_eq!((push.next_frame_number(), backlog.next_frame_number()), (6, 6));
    }

    #[test]
    fn the_backlog_is_full_until_its_oldest_frames_are_dropped() {
        let mut backlog = PushBacklog::default();
        while backlog.has_capacity() {
            backlog.push(frame(MAX_PUSH_BACKLOG_BYTES / 8));
        }
        assert_eq!((backlog.first_frame_number(), backlog.next_frame_number()), (0, 8));
        backlog.drop_frames_before(1);
        assert!(backlog.has_capacity());
        backlog.drop_frames_before(100);
        assert_eq!((backlog.first_frame_number(), backlog.next_frame_number(), backlog.bytes), (8, 8, 0));
        assert!(PushCursor::new(3).poll_frame(&backlog).is_none(), "what was let go does not come back");
    }

    #[test]
    fn the_token_bucket_limits_bursts_and_sustained_rates() {
        let (start, rate) = (Instant::ZERO, DELTA_DATAGRAM_RATE);
        let mut allowance = TokenBucket::new_full(start, rate);
        assert!(allowance.try_take(start, rate, 64) && !allowance.try_take(start, rate, 1));
        let second = start + Duration::from_secs(1);
        assert!(!allowance.try_take(second, rate, 65) && allowance.try_take(second, rate, 64));
        let lasts = |per_second: u32| {
            let mut allowance = TokenBucket::new_full(start, rate);
            let each = Duration::from_secs(1) / per_second;
            (0..10_000).all(|number| allowance.try_take(start + each * number, rate, 1))
        };
        assert!(lasts(3_900) && !lasts(4_200));
    }
}
