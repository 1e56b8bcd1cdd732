//! Simulated streams. They lose nothing and keep their order. They wait while the path is
//! closed, and break if that takes too long.
//!
//! ```text
//!   near end ── OneWayStreamPipe { waiting } ──▶ far end  one pipe for each direction
//!                 │ while the path is closed, frames and the close wait here
//!                 └ after 15 minutes the near end is closed; the far end notices when it sends
//! ```
//!
//! A stream that a host has accepted, but not its process, has both pipes. Its data waits in the near one.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::datagrams::flip_bits;
use super::{Simulation, SimulationEvent};
use crate::engine::{FRAME_PROGRESS_INTERVAL, Input, StreamId};
use crate::testkit::host::NodeIndex;
use crate::testkit::network::{DirectedLink, NetworkPathState, StreamOpenOutcome, TransportKind};
use crate::time::Instant;
use crate::wire::MAX_CONTROL_FRAME_BYTES;

/// One end of a stream: the host, the number of the process there (`generation`), and the stream id.
pub(super) type SimulatedStreamEndpoint = (usize, u64, StreamId);

/// Timeout of an attempt to open a stream.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long TCP retransmits before it gives up a connection (Linux, `tcp_retries2` of 15).
const TCP_GIVE_UP_TIMEOUT: Duration = Duration::from_secs(924);

/// Size of the send buffer of a host, in bytes. A process can write this much while the path is closed.
const SEND_BUFFER_BYTES: usize = 256 << 10;

/// One direction of a stream.
#[derive(Debug)]
pub(super) struct OneWayStreamPipe {
    far: SimulatedStreamEndpoint,
    /// Arrival time of the last data under way. Later data arrives after it, because streams keep their order.
    last_arrival: Instant,
    waiting: VecDeque<QueuedStreamData>,
    waiting_bytes: usize,
    /// Since when data waits.
    stuck_since: Option<Instant>,
    /// The process closed its end. Only the waiting data is still sent.
    closed: bool,
    /// The other end is closed, and the notification is under way.
    is_peer_closed: bool,
    /// The process at this end has not accepted the stream yet.
    unaccepted: bool,
    /// The driver of this end takes frames of full length.
    accepts_long_frames: bool,
    is_sealed: bool,
}

#[derive(Debug)]
enum QueuedStreamData {
    /// With `owes_flush`, the process has not got `Input::Flushed` for this frame yet.
    Frame {
        bytes: Bytes,
        owes_flush: bool,
    },
    Close,
}

impl OneWayStreamPipe {
    fn new(far: SimulatedStreamEndpoint, now: Instant, is_sealed: bool) -> Self {
        Self {
            far,
            last_arrival: now,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            stuck_since: None,
            closed: false,
            is_peer_closed: false,
            unaccepted: false,
            accepts_long_frames: false,
            is_sealed,
        }
    }
}

impl Simulation {
    /// The number of bytes in the frames that have reached the engines on a host.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn frame_bytes_received(&self, node: NodeIndex) -> u64 {
        self.frame_bytes_received.get(&node.0).copied().unwrap_or_default()
    }

    /// Sets whether a process takes frames of full length on a stream.
    pub(super) fn allow_long_frames(&mut self, near: SimulatedStreamEndpoint, long: bool) {
        if let Some(pipe) = self.pipes.get_mut(&near) {
            pipe.accepts_long_frames |= long;
        }
    }

    /// Records a frame for which the driver of the other end would close the stream.
    fn check_frame_length(&mut self, near: SimulatedStreamEndpoint, length: usize) {
        let far = self.pipes.get(&near).and_then(|pipe| self.pipes.get(&pipe.far));
        if length > MAX_CONTROL_FRAME_BYTES && far.is_some_and(|far| !far.accepts_long_frames) {
            self.hosts[near.0].oversized.get_or_insert((length, MAX_CONTROL_FRAME_BYTES));
        }
    }

    pub(super) fn connect(&mut self, from: usize, stream: StreamId, to: SocketAddr) {
        let fail = |refused| Input::ConnectFailed { stream, refused };
        let Some(target) = self.host_at_address(to) else {
            return self.schedule_input(from, CONNECT_TIMEOUT, fail(false));
        };
        let link = DirectedLink { from: NodeIndex(from), to: NodeIndex(target) };
        let after = self.network.frame_delivery(&mut self.random, self.now, link, 40).delay;
        let opening = self.network.connect_outcome(link.from, link.to);
        match (
            self.path_state(TransportKind::Streams, from, target),
            self.path_state(TransportKind::Streams, target, from),
        ) {
            (NetworkPathState::Rejecting, _) => self.schedule_input(from, after, fail(true)),
            (NetworkPathState::Dropping, _) | (_, NetworkPathState::Dropping) => {
                self.schedule_input(from, CONNECT_TIMEOUT, fail(false));
            }
            _ if opening == StreamOpenOutcome::Closed => self.accept_and_close(from, stream, after),
            _ if self.hosts[target].engine.is_none() || opening == StreamOpenOutcome::Refused => {
                self.schedule_input(from, after * 2, fail(true));
            }
            _ if !self.can_handshake(from, target) => self.accept_and_close(from, stream, after),
            _ => {
                let is_sealed = self.hosts[from].keys.seals_with(&self.hosts[target].keys);
                // The first frame waits for the round trip of the handshake.
                let first = if is_sealed { after * 5 } else { after };
                self.hosts[target].accepted_streams += 1;
                let far =
                    (target, self.hosts[target].generation, StreamId(self.hosts[target].accepted_streams * 2 + 1));
                let near = (from, self.hosts[from].generation, stream);
                self.pipes.insert(near, OneWayStreamPipe::new(far, self.now + first, is_sealed));
                self.pipes.insert(far, OneWayStreamPipe::new(near, self.now + after * 2, is_sealed));
                if opening == StreamOpenOutcome::Accepted {
                    self.schedule_input(
                        target,
                        after,
                        Input::Accepted { stream: far.2, from: self.hosts[from].address },
                    );
                } else if let Some(pipe) = self.pipes.get_mut(&far) {
                    pipe.unaccepted = true;
                }
                self.schedule_input(from, after * 2, Input::Connected { stream });
            }
        }
    }

    fn accept_and_close(&mut self, from: usize, stream: StreamId, delay: Duration) {
        self.schedule_input(from, delay * 2, Input::Connected { stream });
        self.schedule_input(from, delay * 4, Input::Closed { stream });
    }

    /// Closes the streams that the driver closes when the keys of a process change.
    pub(super) fn close_streams_of_revoked_keys(&mut self, host: usize) {
        for near in self.open_stream_ends(host, self.hosts[host].generation) {
            let Some(&OneWayStreamPipe { far, is_sealed, .. }) = self.pipes.get(&near) else { continue };
            let keys = &self.hosts[host].keys;
            if !(keys.is_empty() || (is_sealed && keys.seals_with(&self.hosts[far.0].keys))) {
                self.reset_stream(near, far);
            }
        }
    }

    /// Whether a process still has its end of a stream.
    pub(super) fn is_stream_end_open(&self, end: SimulatedStreamEndpoint) -> bool {
        self.pipes.get(&end).is_some_and(|pipe| !pipe.closed)
    }

    /// Whether a process has accepted its end of a stream.
    pub(super) fn is_stream_accepted(&self, end: SimulatedStreamEndpoint) -> bool {
        self.pipes.get(&end).is_some_and(|pipe| !pipe.unaccepted)
    }

    pub(super) fn send_frame(&mut self, near: SimulatedStreamEndpoint, bytes: Bytes) {
        self.check_frame_length(near, bytes.len());
        let Some(pipe) = self.pipes.get_mut(&near) else { return };
        pipe.waiting_bytes += bytes.len();
        pipe.waiting.push_back(QueuedStreamData::Frame { bytes, owes_flush: true });
        if self.try_flush_stream(near) {
            return;
        }
        let Some(pipe) = self.pipes.get_mut(&near) else { return };
        if let Some(QueuedStreamData::Frame { owes_flush, .. }) = pipe.waiting.back_mut()
            && pipe.waiting_bytes <= SEND_BUFFER_BYTES
        {
            // The frame waits in the buffer of the host, so the process can send more.
            *owes_flush = false;
            self.schedule_flush_notification(near, Duration::ZERO);
        }
    }

    fn schedule_flush_notification(&mut self, near: SimulatedStreamEndpoint, after: Duration) {
        let (host, generation, stream) = near;
        self.schedule(after, SimulationEvent::Input { host, generation, input: Input::Flushed { stream } });
    }

    /// Sends the waiting data if the path is open. Returns whether no data waits any more.
    fn try_flush_stream(&mut self, near: SimulatedStreamEndpoint) -> bool {
        let Some(pipe) = self.pipes.get_mut(&near) else { return true };
        let far = pipe.far;
        if pipe.is_peer_closed {
            pipe.waiting.clear();
            if pipe.closed {
                self.remove_stream_end(near);
            }
            return true;
        }
        if self.path_state(TransportKind::Streams, near.0, far.0) != NetworkPathState::Open
            || !self.try_accept_stream(near, far)
        {
            self.mark_stream_blocked(near);
            return false;
        }
        if !self.pipes.contains_key(&far) {
            // The far host does not know the stream and resets it.
            self.break_stream(near);
            return true;
        }
        self.blocked_streams.remove(&near);
        while let Some(next) = self.pipes.get_mut(&near).and_then(|pipe| pipe.waiting.pop_front()) {
            match next {
                QueuedStreamData::Frame { bytes, owes_flush } => self.deliver_frame(near, far, bytes, owes_flush),
                QueuedStreamData::Close => {
                    let at = self.sample_arrival_time(near, 40);
                    self.pipes.remove(&near);
                    if let Some(back) = self.pipes.get_mut(&far) {
                        back.is_peer_closed = true;
                    }
                    let (host, generation, stream) = far;
                    self.queue.push(at, SimulationEvent::Input { host, generation, input: Input::Closed { stream } });
                }
            }
        }
        if let Some(pipe) = self.pipes.get_mut(&near) {
            (pipe.waiting_bytes, pipe.stuck_since) = (0, None);
        }
        true
    }

    /// Whether the process at the far end has accepted the stream, or does so now.
    fn try_accept_stream(&mut self, near: SimulatedStreamEndpoint, far: SimulatedStreamEndpoint) -> bool {
        let Some(pipe) = self.pipes.get_mut(&far).filter(|pipe| pipe.unaccepted) else { return true };
        if self.network.connect_outcome(NodeIndex(near.0), NodeIndex(far.0)) == StreamOpenOutcome::Unanswered {
            return false;
        }
        pipe.unaccepted = false;
        let at = self.sample_arrival_time(near, 40);
        let (host, generation, stream) = far;
        let input = Input::Accepted { stream, from: self.hosts[near.0].address };
        self.queue.push(at, SimulationEvent::Input { host, generation, input });
        true
    }

    /// Breaks a stream, as a device on the path can do. Both ends find it closed, and data on the way back is lost.
    fn reset_stream(&mut self, near: SimulatedStreamEndpoint, far: SimulatedStreamEndpoint) {
        let at = self.sample_arrival_time(near, 40);
        if let Some(back) = self.pipes.get_mut(&far) {
            back.is_peer_closed = true;
        }
        let (host, generation, stream) = far;
        self.queue.push(at, SimulationEvent::Input { host, generation, input: Input::Closed { stream } });
        self.break_stream(near);
    }

    fn deliver_frame(
        &mut self,
        near: SimulatedStreamEndpoint,
        far: SimulatedStreamEndpoint,
        bytes: Bytes,
        owes_flush: bool,
    ) {
        let link = DirectedLink { from: NodeIndex(near.0), to: NodeIndex(far.0) };
        if self.network.should_reset_stream(&mut self.random, link.from, link.to) {
            return self.reset_stream(near, far);
        }
        let copy = self.network.frame_delivery(&mut self.random, self.now, link, bytes.len());
        let first_byte_at = self.ordered_arrival_time(near, self.now + copy.delay);
        let at = first_byte_at + self.network.transfer_time(link, bytes.len());
        if let Some(pipe) = self.pipes.get_mut(&near) {
            pipe.last_arrival = at;
        }
        self.report_progress([near, far], at, self.network.time_on_link(link, bytes.len()));
        let bytes = flip_bits(&mut self.random, bytes, copy.bit_flips);
        let (host, generation, stream) = far;
        self.queue.push(at, SimulationEvent::Input { host, generation, input: Input::Frame { stream, bytes } });
        if owes_flush {
            // As with a full buffer, the process may send more when the frame has arrived.
            self.schedule_flush_notification(near, at.since(self.now));
        }
    }

    /// Tells both ends of the bytes of a frame that is on the link for this long before its arrival.
    fn report_progress(&mut self, ends: [SimulatedStreamEndpoint; 2], arrival: Instant, time_on_link: Duration) {
        let mut at = self.now + arrival.since(self.now).saturating_sub(time_on_link) + FRAME_PROGRESS_INTERVAL;
        while at < arrival {
            for (host, generation, stream) in ends {
                self.queue
                    .push(at, SimulationEvent::Input { host, generation, input: Input::FrameProgress { stream } });
            }
            at = at + FRAME_PROGRESS_INTERVAL;
        }
    }

    fn sample_arrival_time(&mut self, near: SimulatedStreamEndpoint, bytes: usize) -> Instant {
        let Some(far) = self.pipes.get(&near).map(|pipe| pipe.far) else { return self.now };
        let link = DirectedLink { from: NodeIndex(near.0), to: NodeIndex(far.0) };
        let after = self.network.frame_delivery(&mut self.random, self.now, link, bytes).delay;
        self.ordered_arrival_time(near, self.now + after)
    }

    fn ordered_arrival_time(&mut self, near: SimulatedStreamEndpoint, at: Instant) -> Instant {
        let Some(pipe) = self.pipes.get_mut(&near) else { return at };
        pipe.last_arrival = at.max(pipe.last_arrival + Duration::from_nanos(1));
        pipe.last_arrival
    }

    fn mark_stream_blocked(&mut self, near: SimulatedStreamEndpoint) {
        if !self.blocked_streams.insert(near) {
            return;
        }
        if let Some(pipe) = self.pipes.get_mut(&near) {
            pipe.stuck_since = Some(self.now);
        }
        self.schedule(TCP_GIVE_UP_TIMEOUT, SimulationEvent::RetransmitTimeout { end: near, since: self.now });
    }

    /// Breaks a stream whose data the host has retransmitted for too long.
    pub(super) fn on_retransmit_timeout(&mut self, near: SimulatedStreamEndpoint, since: Instant) {
        if self.pipes.get(&near).is_some_and(|pipe| pipe.stuck_since == Some(since)) {
            self.break_stream(near);
        }
    }

    fn break_stream(&mut self, near: SimulatedStreamEndpoint) {
        self.blocked_streams.remove(&near);
        let Some(pipe) = self.pipes.remove(&near) else { return };
        if !pipe.closed {
            let (host, generation, stream) = near;
            self.schedule(Duration::ZERO, SimulationEvent::Input { host, generation, input: Input::Closed { stream } });
        }
    }

    /// Sends the waiting data of all streams again, after a change of the network.
    pub(super) fn retry_blocked_streams(&mut self) {
        for end in std::mem::take(&mut self.blocked_streams) {
            self.blocked_streams.insert(end);
            self.try_flush_stream(end);
        }
    }

    /// Closes a process's end of a stream. Data that was already sent still
    /// arrives, and then the other end is notified.
    pub(super) fn close_stream(&mut self, near: SimulatedStreamEndpoint) {
        let Some(pipe) = self.pipes.get_mut(&near) else { return };
        pipe.closed = true;
        pipe.waiting.push_back(QueuedStreamData::Close);
        self.try_flush_stream(near);
    }

    /// Removes an end of a stream after the notification that the other end is closed.
    pub(super) fn remove_stream_end(&mut self, near: SimulatedStreamEndpoint) {
        self.blocked_streams.remove(&near);
        self.pipes.remove(&near);
    }

    /// Removes all ends of a process, with the data that was not sent yet.
    pub(super) fn remove_stream_ends(&mut self, host: usize, generation: u64) {
        let all = (host, generation, StreamId(0))..=(host, generation, StreamId(u64::MAX));
        let ends: Vec<SimulatedStreamEndpoint> = self.pipes.range(all).map(|(end, _)| *end).collect();
        ends.into_iter().for_each(|end| self.remove_stream_end(end));
    }

    /// All ends of a process that it has not closed.
    pub(super) fn open_stream_ends(&self, host: usize, generation: u64) -> Vec<SimulatedStreamEndpoint> {
        let all = (host, generation, StreamId(0))..=(host, generation, StreamId(u64::MAX));
        self.pipes.range(all).filter(|(_, pipe)| !pipe.closed).map(|(end, _)| *end).collect()
    }
}
