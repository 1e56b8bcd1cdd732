//! All streams of a node, and the acceptor of incoming ones.
//!
//! The event loop polls the future of each stream itself. A task of tokio would cost two task switches for each frame.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use super::counters::DriverCounters;
use super::frames::FrameLimits;
use super::handshake::StreamKeyWatcher;
use super::stream::{ConnectionSide, StreamTaskContext, connect_and_serve, serve_stream};
use super::stream_slots::InboundStreamSlots;
use crate::driver::channels::wake_flag::WakeFlag;
use crate::driver::panic_guard::catch_future_panic;
use crate::encryption::KeySet;
use crate::engine::{Input, StreamId};
use crate::id::ReplicaId;
use crate::time::{ExponentialBackoff, Throttle};
use crate::util::log::log;
use crate::util::log_scope::LogScope;
use crate::wire::MAX_FRAME_BYTES;

/// Maximum number of frames that wait to be written. The engine sends the next one after `Flushed`, so few ever wait.
/// Beyond it, the stream is closed.
const MAX_QUEUED_OUTGOING_FRAMES: usize = 256;
/// Maximum number of stream inputs that wait for the event loop. Each has at most 1 MiB.
const MAX_QUEUED_STREAM_INPUTS: usize = 64;
/// The pause between two warnings that streams are evicted. A flood of connections must not flood the log.
const STREAM_EVICTION_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The streams that the engine knows. A stream that the engine has closed remains only in
/// `tasks`; its inputs are dropped.
pub(in crate::driver) struct StreamTasks {
    own: IpAddr,
    open: BTreeMap<StreamId, OpenStream>,
    tasks: BTreeMap<StreamId, StreamTask>,
    /// An incoming stream keeps its slot until its task has ended.
    slots: InboundStreamSlots,
    eviction_warnings: Throttle<(), Instant>,
    next_accepted: u64,
    inbox: mpsc::Sender<Input>,
    counts: Arc<DriverCounters>,
    limits: FrameLimits,
    keys: StreamKeyWatcher,
    log: LogScope,
    has_new_tasks: bool,
}

struct StreamTask {
    woken: WakeFlag,
    future: Pin<Box<dyn Future<Output = Result<(), String>> + Send>>,
}

/// What the event loop keeps of a stream.
struct OpenStream {
    frames: mpsc::Sender<Bytes>,
    limits: FrameLimits,
    keys: StreamKeyWatcher,
    /// Whether the engine has got `Input::Accepted` for this stream, or has opened it. With keys, an accepted stream
    /// has to finish its handshake first.
    is_known: bool,
}

impl StreamTasks {
    /// Starts without streams. Also returns the receiver of their inputs.
    pub(in crate::driver) fn new(
        own: IpAddr,
        counts: Arc<DriverCounters>,
        keys: watch::Receiver<KeySet>,
        log: LogScope,
    ) -> (Self, mpsc::Receiver<Input>) {
        let (inbox, receiver) = mpsc::channel(MAX_QUEUED_STREAM_INPUTS);
        let streams = Self {
            own,
            open: BTreeMap::new(),
            tasks: BTreeMap::new(),
            slots: InboundStreamSlots::default(),
            eviction_warnings: Throttle::default(),
            next_accepted: 1,
            inbox,
            limits: FrameLimits::new(Arc::clone(&counts)),
            keys: StreamKeyWatcher::new(keys),
            counts,
            log,
            has_new_tasks: false,
        };
        (streams, receiver)
    }

    /// Moves to another address: all streams end, and new ones start from `own`. Returns the
    /// `Closed` inputs for the engine.
    pub(in crate::driver) fn on_address_change(&mut self, own: IpAddr) -> Vec<Input> {
        self.own = own;
        self.tasks.clear();
        self.slots = InboundStreamSlots::default();
        std::mem::take(&mut self.open).into_keys().map(|stream| Input::Closed { stream }).collect()
    }

    pub(in crate::driver) fn connect(&mut self, stream: StreamId, to: SocketAddr) {
        let (frames, wiring) = self.register_stream(stream, true);
        self.add_task(stream, connect_and_serve(self.own, to, frames, wiring));
    }

    fn add_task(&mut self, stream: StreamId, future: impl Future<Output = ()> + Send + 'static) {
        self.has_new_tasks = true;
        // Both queues bound the work of one poll. Busy streams must not use up the budget of the other sources.
        let future = Box::pin(unconstrained(catch_future_panic(future)));
        self.tasks.insert(stream, StreamTask { woken: WakeFlag::default(), future });
    }

    /// Whether a task was added since the last call. It begins with the next [`Self::poll_tasks`].
    pub(in crate::driver) fn take_has_new_tasks(&mut self) -> bool {
        std::mem::take(&mut self.has_new_tasks)
    }

    /// Serves a stream that another process opened. If no slot is free, another stream is evicted. Returns the inputs
    /// for the engine.
    pub(in crate::driver) fn accept(&mut self, AcceptedStream { tcp, from }: AcceptedStream) -> [Option<Input>; 2] {
        let stream = StreamId(self.next_accepted);
        self.next_accepted += 2;
        let displaced = self.slots.acquire(stream, from.ip());
        if displaced.is_some() && self.eviction_warnings.try_report(Instant::now(), (), STREAM_EVICTION_LOG_INTERVAL) {
            log!(warn, %from, "too many TCP connections from non-members; closing old connections");
        }
        let closed = displaced.and_then(|displaced| self.evict(displaced));
        let is_known = self.keys.current_keys().is_empty();
        let (frames, wiring) = self.register_stream(stream, is_known);
        self.add_task(stream, serve_stream(tcp, ConnectionSide::Accepted { from, is_known }, frames, wiring));
        [closed, is_known.then_some(Input::Accepted { stream, from })]
    }

    /// Closes a stream that lost its slot. Its last frames are not waited for: the peer may never read them.
    fn evict(&mut self, stream: StreamId) -> Option<Input> {
        DriverCounters::increment(&self.counts.streams_refused);
        self.tasks.remove(&stream);
        self.open.remove(&stream).filter(|open| open.is_known).map(|_| Input::Closed { stream })
    }

    /// The engine knows what a stream is for: see [`Output::Peer`](crate::engine::Output::Peer). `is_sealed`: that
    /// member has sent sealed datagrams, so a plain stream is not its own.
    pub(in crate::driver) fn on_peer_identified(
        &mut self,
        stream: StreamId,
        member: Option<ReplicaId>,
        long_frames: bool,
        is_sealed: bool,
    ) {
        if let Some(open) = self.open.get(&stream).filter(|_| is_sealed) {
            open.keys.refuse_plaintext();
        }
        if let Some(open) = self.open.get(&stream).filter(|_| long_frames) {
            open.limits.allow_long_frames();
        }
        self.slots.mark_peer_accepted(stream, member);
    }

    /// Queues a frame. Returns `Closed` if the stream had to be closed for it.
    pub(in crate::driver) fn send(&mut self, stream: StreamId, frame: Bytes) -> Option<Input> {
        let OpenStream { frames, .. } = self.open.get(&stream)?;
        if frame.len() > MAX_FRAME_BYTES {
            log!(
                error,
                stream = stream.0,
                bytes = frame.len(),
                "closed a TCP connection because an outgoing frame exceeds the size limit"
            );
            DriverCounters::increment(&self.counts.frames_oversized);
        } else {
            match frames.try_send(frame) {
                Ok(()) => return None,
                // The `Closed` of this stream arrives soon.
                Err(mpsc::error::TrySendError::Closed(_)) => return None,
                Err(mpsc::error::TrySendError::Full(_)) => {
                    log!(error, stream = stream.0, "closed a TCP connection because its send queue is full");
                    DriverCounters::increment(&self.counts.streams_stalled);
                }
            }
        }
        self.open.remove(&stream);
        Some(Input::Closed { stream })
    }

    /// Closes a stream after its queued frames are written.
    pub(in crate::driver) fn close(&mut self, stream: StreamId) {
        self.open.remove(&stream);
    }

    /// Drops an input if the engine has closed its stream.
    pub(in crate::driver) fn drop_input_if_stream_closed(&mut self, input: Input) -> Option<Input> {
        let known = match &input {
            Input::Closed { stream } | Input::ConnectFailed { stream, .. } => {
                self.open.remove(stream).is_some_and(|open| open.is_known)
            }
            Input::Accepted { stream, .. } => self.open.get_mut(stream).map(|open| open.is_known = true).is_some(),
            Input::Connected { stream }
            | Input::Frame { stream, .. }
            | Input::Flushed { stream }
            | Input::FrameProgress { stream } => self.open.contains_key(stream),
            _ => true,
        };
        known.then_some(input)
    }

    /// Reads and writes the streams that were woken, and releases the slots of those that end. `waker` must be the
    /// same in each call.
    pub(in crate::driver) fn poll_tasks(&mut self, waker: &Waker) {
        self.tasks.retain(|stream, task| {
            task.woken.set_task(waker);
            let has_ended = task.woken.take().is_some_and(|mut woken| task.future.as_mut().poll(&mut woken).is_ready());
            if has_ended {
                self.slots.release(*stream);
            }
            !has_ended
        });
    }

    /// Lets all streams write their queued frames for at most `timeout`, then drops them.
    pub(in crate::driver) async fn shutdown(&mut self, timeout: Duration) {
        self.open.clear();
        let mut tasks: JoinSet<_> =
            std::mem::take(&mut self.tasks).into_values().map(|task| self.log.attach(task.future)).collect();
        let all = async { while tasks.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(timeout, all).await;
        tasks.shutdown().await;
    }

    fn register_stream(&mut self, stream: StreamId, is_known: bool) -> (mpsc::Receiver<Bytes>, StreamTaskContext) {
        let (sender, frames) = mpsc::channel(MAX_QUEUED_OUTGOING_FRAMES);
        let (limits, keys) = (self.limits.for_new_stream(), self.keys.for_new_stream());
        self.open.insert(stream, OpenStream { frames: sender, limits: limits.clone(), keys: keys.clone(), is_known });
        let inbox = self.inbox.clone();
        (frames, StreamTaskContext { stream, inbox, counts: Arc::clone(&self.counts), limits, keys })
    }
}

/// A stream that another process opened to this node.
pub(in crate::driver) struct AcceptedStream {
    tcp: TcpStream,
    from: SocketAddr,
}

/// Accepts streams until the event loop is gone.
pub(in crate::driver) async fn accept_tcp_streams(listener: TcpListener, accepted: mpsc::Sender<AcceptedStream>) {
    let mut backoff = ExponentialBackoff::new(Duration::from_millis(10), Duration::from_secs(1));
    loop {
        match listener.accept().await {
            Ok((tcp, from)) => {
                backoff.reset();
                if accepted.send(AcceptedStream { tcp, from }).await.is_err() {
                    return;
                }
            }
            // For example, the process is out of file descriptors. Retrying at once would only waste processor time.
            Err(error) => {
                if !backoff.has_failed() {
                    log!(warn, %error, "failed to accept TCP connections; retrying every second");
                }
                tokio::time::sleep(backoff.next_pause()).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use super::*;

    fn no_streams() -> (StreamTasks, mpsc::Receiver<Input>) {
        let keys = watch::channel(KeySet::default()).1;
        StreamTasks::new(IpAddr::from([127, 0, 0, 1]), Arc::default(), keys, LogScope::current())
    }

    #[tokio::test]
    async fn inputs_of_closed_streams_are_dropped() {
        let (mut streams, _inbox) = no_streams();
        let stream = StreamId(2);
        let (_frames, _wiring) = streams.register_stream(stream, true);
        let late = || {
            let bytes = Bytes::new();
            [
                Input::Connected { stream },
                Input::Frame { stream, bytes },
                Input::Flushed { stream },
                Input::Closed { stream },
                Input::ConnectFailed { stream, refused: true },
            ]
        };
        let heard: Vec<_> = late().into_iter().filter_map(|input| streams.drop_input_if_stream_closed(input)).collect();
        assert!(matches!(heard.last(), Some(Input::Closed { .. })), "{heard:?}");
        assert_eq!(heard.len(), 4);
        let (_frames, _wiring) = streams.register_stream(stream, true);
        streams.close(stream);
        assert!(late().into_iter().all(|input| streams.drop_input_if_stream_closed(input).is_none()));
    }

    #[tokio::test]
    async fn every_stream_that_ends_releases_its_slot() {
        let (mut streams, _inbox) = no_streams();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut peers = Vec::new();
        for _ in 0..3 {
            peers.push(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
            let (tcp, from) = listener.accept().await.unwrap();
            streams.accept(AcceptedStream { tcp, from });
        }
        assert_eq!((streams.tasks.len(), streams.slots.occupied_count()), (3, 3));
        // The engine closes one, the task of one fails, and the peers close all.
        streams.close(StreamId(1));
        streams.add_task(StreamId(3), async { panic!("on purpose") });
        drop(peers);
        std::future::poll_fn(|context| {
            streams.poll_tasks(context.waker());
            if streams.tasks.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        assert_eq!((streams.tasks.len(), streams.slots.occupied_count()), (0, 0));
    }
}
