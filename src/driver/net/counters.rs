//! Counters of traffic, drops and errors that the driver does not report to the engine.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters of the driver since the start of the node.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct DriverCounters {
    /// Datagrams received on the node's own socket.
    pub datagrams_received: AtomicU64,
    /// Datagrams sent.
    pub datagrams_sent: AtomicU64,
    /// Datagrams dropped because the socket's buffer was full.
    pub datagrams_blocked: AtomicU64,
    /// Datagrams dropped because they exceed [`MAX_DATAGRAM_BYTES`](crate::wire::MAX_DATAGRAM_BYTES), in or out.
    pub datagrams_oversized: AtomicU64,
    /// Datagrams that the operating system would not send or receive for another reason.
    pub datagram_errors: AtomicU64,
    /// Beacons dropped because too many were waiting, or because this node does not use broadcast.
    pub beacons_dropped: AtomicU64,
    /// Streams closed because a frame exceeds [`MAX_FRAME_BYTES`](crate::wire::MAX_FRAME_BYTES), in or out, or because
    /// the peer began a frame that is longer than those due on its stream.
    pub frames_oversized: AtomicU64,
    /// Streams closed because the peer began a frame and did not go on with it in time.
    pub frames_late: AtomicU64,
    /// Not since the start, but now: the memory of frames that are still arriving or wait for the event loop, in bytes.
    pub frame_bytes: AtomicU64,
    /// Streams closed because the peer did not read, or the engine did not wait for `Flushed`.
    pub streams_stalled: AtomicU64,
    /// Incoming streams closed to make room for others, or because no frame came in time.
    pub streams_refused: AtomicU64,
    /// Streams closed because the peer shares no key with this node, or sent bytes that are not authentic.
    pub streams_not_authentic: AtomicU64,
}

impl DriverCounters {
    pub(in crate::driver) fn increment(counter: &AtomicU64) {
        counter.fetch_add(1, Ordering::Relaxed);
    }
}
