//! One stream: frames with a length prefix of four bytes, in and out at once.
//!
//! ```text
//!   event loop ─ frames (bounded) ─▶ writer ─▶ TCP        Flushed after each frame
//!   event loop ◀─ inbox (bounded) ── reader ◀─ TCP        a full inbox stops the reader, and so the peer
//! ```
//!
//! With keys, a handshake comes first (`handshake.rs`), and the frames travel in sealed records.
//!
//! A stream ends when the peer closes or breaks it, when a frame is too long or too slow, or when the peer does not
//! read for [`WRITE_STALL_TIMEOUT`]. Each of these is reported as `Closed`. It also ends when the event loop drops its
//! side of `frames`. Then the queued frames are written, the sending side is shut down, and incoming bytes are
//! discarded for a moment: closing a socket with unread bytes would reset the connection, and the reset could overtake
//! the last frames.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::counters::DriverCounters;
use super::frames::{FrameError, FrameLimits, FrameReader};
use super::handshake::{HandshakeOutcome, StreamHandshake, StreamKeyWatcher, wait_for_key_change, with_length_prefix};
use super::progress::FrameProgress;
use super::tcp::{connect_from_local_address, set_stream_options};
use crate::encryption::{SealedStreamError, StreamRecordEncryptor};
use crate::engine::{Input, StreamId};
use crate::util::log::log;
use crate::util::no_sigpipe::NoSigpipe;

/// How long a write may stay blocked because the peer does not read.
pub(in crate::driver) const WRITE_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the peer that opened a stream may take to send its first frame.
pub(in crate::driver) const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the peer that opened a stream may take for the whole handshake, if this node has a key.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a closed stream waits for the peer to close it too.
const STREAM_CLOSE_LINGER_TIMEOUT: Duration = Duration::from_secs(2);

/// What the task of a stream needs to report to the event loop.
pub(in crate::driver) struct StreamTaskContext {
    pub(in crate::driver) stream: StreamId,
    pub(in crate::driver) inbox: mpsc::Sender<Input>,
    pub(in crate::driver) counts: Arc<DriverCounters>,
    pub(in crate::driver) limits: FrameLimits,
    pub(in crate::driver) keys: StreamKeyWatcher,
}

impl StreamTaskContext {
    /// An error means that the event loop is gone. This task ends soon, too.
    async fn send_to_event_loop(&self, input: Input) {
        let _ = self.inbox.send(input).await;
    }

    fn frame_progress(&self) -> FrameProgress {
        FrameProgress::new(self.stream, self.inbox.clone())
    }

    /// Counts the reason for which the stream is closed.
    fn count_error(&self, error: &FrameError) {
        log!(debug, stream = self.stream.0, %error, "closed a TCP connection");
        DriverCounters::increment(match error {
            FrameError::TooLong { .. } => &self.counts.frames_oversized,
            FrameError::Late(_) => &self.counts.frames_late,
            FrameError::Refused(SealedStreamError::TooMany) => &self.counts.streams_refused,
            FrameError::Refused(_) => &self.counts.streams_not_authentic,
            FrameError::Broken(_) => return,
        });
    }
}

/// Opens a stream from `own` and serves it to its end.
pub(in crate::driver) async fn connect_and_serve(
    own: IpAddr,
    to: SocketAddr,
    frames: mpsc::Receiver<Bytes>,
    wiring: StreamTaskContext,
) {
    let stream = wiring.stream;
    match connect_from_local_address(own, to).await {
        Ok(tcp) => {
            wiring.send_to_event_loop(Input::Connected { stream }).await;
            serve_stream(tcp, ConnectionSide::Connected, frames, wiring).await;
        }
        Err(error) => {
            log!(debug, %to, %error, "failed to open a TCP connection");
            let refused = error.kind() == io::ErrorKind::ConnectionRefused;
            wiring.send_to_event_loop(Input::ConnectFailed { stream, refused }).await;
        }
    }
}

/// Which end of a stream this node is.
#[derive(Clone, Copy)]
pub(in crate::driver) enum ConnectionSide {
    Connected,
    /// `is_known`: whether the engine has heard of the stream. If not, it does after the handshake.
    Accepted {
        from: SocketAddr,
        is_known: bool,
    },
}

/// Serves an open stream to its end.
pub(in crate::driver) async fn serve_stream(
    mut tcp: TcpStream,
    side: ConnectionSide,
    frames: mpsc::Receiver<Bytes>,
    wiring: StreamTaskContext,
) {
    set_stream_options(&tcp);
    let (mut read, write) = tcp.split();
    let mut write = NoSigpipe(write);
    if exchange_frames(&mut read, &mut write, side, frames, &wiring).await {
        let _ = timeout(STREAM_CLOSE_LINGER_TIMEOUT, shutdown_and_drain(read, write)).await;
    } else {
        drop(tcp);
        wiring.send_to_event_loop(Input::Closed { stream: wiring.stream }).await;
    }
}

/// Runs the handshake, and then reads and writes. Returns whether the event loop has ended the stream.
async fn exchange_frames(
    read: impl AsyncRead + Unpin,
    write: &mut (impl AsyncWrite + Unpin),
    side: ConnectionSide,
    frames: mpsc::Receiver<Bytes>,
    wiring: &StreamTaskContext,
) -> bool {
    let (stream, keys, mut reader) = (wiring.stream, wiring.keys.current_keys(), FrameReader::new(read));
    let handshake = StreamHandshake { reader: &mut reader, write, limits: &wiring.limits, keys: &keys };
    let agreed = match side {
        ConnectionSide::Connected => timeout(FIRST_FRAME_TIMEOUT, handshake.connect()).await,
        ConnectionSide::Accepted { from, .. } => {
            let limit = if keys.is_empty() { FIRST_FRAME_TIMEOUT } else { HANDSHAKE_TIMEOUT };
            timeout(limit, handshake.accept(from.ip(), &wiring.keys)).await
        }
    };
    let agreed = agreed.map(|agreed| wiring.keys.check_handshake_key_still_valid(agreed?));
    let agreed = agreed.map_err(|_| DriverCounters::increment(&wiring.counts.streams_refused));
    let Ok(agreed) = agreed.and_then(|agreed| agreed.map_err(|error| wiring.count_error(&error))) else { return false };
    if let ConnectionSide::Accepted { from, is_known: false } = side {
        wiring.send_to_event_loop(Input::Accepted { stream, from }).await;
    }
    let (sealer, sealed) = match agreed {
        HandshakeOutcome::Plain(first) => {
            if let Some(bytes) = first {
                wiring.send_to_event_loop(Input::Frame { stream, bytes }).await;
            }
            (None, None)
        }
        HandshakeOutcome::Sealed(sealed) => {
            let (sealer, opener, sealed) = sealed.split();
            reader.enable_decryption(opener, wiring.keys.watch());
            (Some(sealer), Some(sealed))
        }
    };
    tokio::select! {
        () = read_frames(reader, sealed.is_none(), wiring) => false,
        asked = write_frames(write, sealer, frames, wiring) => asked,
        () = wiring.keys.wait_until_revoked(&keys, sealed.as_deref()) => {
            wiring.count_error(&SealedStreamError::NoCommonKey.into());
            false
        }
    }
}

/// Reads frames until the stream ends, or must be closed.
async fn read_frames(mut reader: FrameReader<impl AsyncRead + Unpin>, is_plain: bool, wiring: &StreamTaskContext) {
    reader.progress = wiring.frame_progress();
    while let Ok(Some((bytes, reserved))) =
        reader.next(&wiring.limits).await.inspect_err(|error| wiring.count_error(error))
    {
        if is_plain && !wiring.keys.allows_plaintext() {
            return wiring.count_error(&SealedStreamError::NoCommonKey.into());
        }
        wiring.send_to_event_loop(Input::Frame { stream: wiring.stream, bytes }).await;
        drop(reserved);
    }
}

/// Writes frames until there are no more to come (true) or the stream is broken (false).
async fn write_frames(
    write: &mut (impl AsyncWrite + Unpin),
    mut sealer: Option<StreamRecordEncryptor>,
    mut frames: mpsc::Receiver<Bytes>,
    wiring: &StreamTaskContext,
) -> bool {
    let mut keys = wiring.keys.watch();
    let mut progress = wiring.frame_progress();
    loop {
        let mut records = Vec::new();
        let frame = tokio::select! {
            biased;
            keys = wait_for_key_change(&mut keys), if sealer.is_some() => {
                sealer.iter_mut().for_each(|sealer| sealer.append_key_proofs(&keys, &mut records));
                if write_all(write, &records[..], &mut progress, wiring).await { continue } else { return false }
            }
            frame = frames.recv() => frame,
        };
        let Some(frame) = frame.map(with_length_prefix) else { return true };
        let is_written = match &mut sealer {
            Some(sealer) => {
                sealer.seal(frame, &mut records);
                write_all(write, &records[..], &mut progress, wiring).await
            }
            None if wiring.keys.is_plaintext_refused() || !wiring.keys.allows_plaintext() => {
                wiring.count_error(&SealedStreamError::NoCommonKey.into());
                false
            }
            None => write_all(write, frame, &mut progress, wiring).await,
        };
        if !is_written {
            return false;
        }
        wiring.send_to_event_loop(Input::Flushed { stream: wiring.stream }).await;
    }
}

/// Returns whether all bytes were written.
async fn write_all(
    write: &mut (impl AsyncWrite + Unpin),
    mut left: impl Buf,
    progress: &mut FrameProgress,
    wiring: &StreamTaskContext,
) -> bool {
    progress.on_bytes();
    while left.has_remaining() {
        match timeout(WRITE_STALL_TIMEOUT, write.write_buf(&mut left)).await {
            Ok(Ok(1..)) => progress.on_bytes(),
            Ok(ended) => {
                log!(debug, stream = wiring.stream.0, ?ended, "a write to a TCP connection failed");
                return false;
            }
            Err(_) => {
                log!(debug, stream = wiring.stream.0, "closed a TCP connection because the peer is not reading");
                DriverCounters::increment(&wiring.counts.streams_stalled);
                return false;
            }
        }
    }
    progress.on_frame_end();
    true
}

async fn shutdown_and_drain(mut read: impl AsyncRead + Unpin, mut write: impl AsyncWrite + Unpin) {
    if write.shutdown().await.is_ok() {
        let mut buffer = [0; 4_096];
        while matches!(read.read(&mut buffer).await, Ok(1..)) {
            // The event loop polls this, and a peer may never stop sending.
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;
    use std::task::{Context, Waker};

    use tokio::time::Instant;

    use super::*;

    fn test_context() -> (StreamTaskContext, mpsc::Receiver<Input>) {
        let (inbox, inputs) = mpsc::channel(1);
        let counts = Arc::<DriverCounters>::default();
        let keys = StreamKeyWatcher::new(tokio::sync::watch::channel(Default::default()).1);
        (
            StreamTaskContext {
                stream: StreamId(1),
                inbox,
                keys,
                counts: Arc::clone(&counts),
                limits: FrameLimits::new(counts),
            },
            inputs,
        )
    }

    async fn accept(read: impl AsyncRead + Unpin, wiring: &StreamTaskContext) {
        let side = ConnectionSide::Accepted { from: ([127, 0, 0, 1], 1).into(), is_known: true };
        let (_sender, frames) = mpsc::channel(1);
        exchange_frames(read, &mut tokio::io::sink(), side, frames, wiring).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_without_a_first_frame_is_refused() {
        let (wiring, _inputs) = test_context();
        let (mut near, mut far) = tokio::io::duplex(64);
        // Half a frame does not count.
        far.write_all(&[0, 0, 0, 9, 1]).await.unwrap();
        let started = Instant::now();
        accept(&mut near, &wiring).await;
        assert_eq!(started.elapsed(), FIRST_FRAME_TIMEOUT);
        assert_eq!(wiring.counts.streams_refused.load(Ordering::Relaxed), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn after_its_first_frame_a_stream_may_be_silent() {
        let (wiring, mut inputs) = test_context();
        let (mut near, mut far) = tokio::io::duplex(64);
        far.write_all(&[0, 0, 0, 1, 7]).await.unwrap();
        let hour = Duration::from_secs(3_600);
        assert!(timeout(hour, accept(&mut near, &wiring)).await.is_err());
        assert!(matches!(inputs.recv().await, Some(Input::Frame { bytes, .. }) if bytes == [7][..]));
    }

    /// A node in `prefer` connects to one without a key. It changes to `require` before or after the answer to its
    /// offer, and at that moment a frame waits in each direction.
    #[cfg(feature = "encryption")]
    async fn require_a_key(during_handshake: bool) {
        use crate::encryption::{HandshakeAcceptOutcome, Key, KeySet, Mode};

        let required = KeySet::empty("test").with_keys(vec![Key::generate().unwrap()]).unwrap();
        let (keys, watched) = tokio::sync::watch::channel(required.with_mode(Mode::Prefer));
        let (wiring, mut inputs) = test_context();
        let wiring = StreamTaskContext { keys: StreamKeyWatcher::new(watched), ..wiring };
        let ((near, mut far), (sender, frames)) = (tokio::io::duplex(256), mpsc::channel(1));
        let (read, mut write) = tokio::io::split(near);
        let near = async move { exchange_frames(read, &mut write, ConnectionSide::Connected, frames, &wiring).await };
        let far = async {
            let mut offer = vec![0; far.read_u32().await.unwrap() as usize];
            far.read_exact(&mut offer).await.unwrap();
            let Ok(HandshakeAcceptOutcome::Declined(choice)) =
                crate::encryption::accept_handshake(&KeySet::default(), &offer, || true)
            else {
                panic!("it has no key")
            };
            far.write_all_buf(&mut with_length_prefix(choice)).await.unwrap();
            if !during_handshake {
                far.write_all(&[0, 0, 0, 1, 6]).await.unwrap();
                assert!(matches!(inputs.recv().await, Some(Input::Frame { .. })));
            }
            keys.send_replace(required);
            sender.send(Bytes::from_static(b"secret")).await.unwrap();
            far.write_all(&[0, 0, 0, 1, 7]).await.unwrap();
            assert!(far.read_u8().await.is_err(), "a plain frame was sent");
            assert!(inputs.recv().await.is_none(), "a plain frame was received");
        };
        tokio::join!(near, far);
    }

    #[cfg(feature = "encryption")]
    #[tokio::test(start_paused = true)]
    async fn no_plain_frame_passes_once_a_key_is_required() {
        // `select!` begins with a random branch.
        for round in 0..64 {
            require_a_key(round % 2 == 0).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_does_not_read_is_given_up_and_a_slow_one_is_not() {
        let (wiring, _inputs) = test_context();
        let (mut near, mut far) = tokio::io::duplex(64);
        let (frames, receiver) = mpsc::channel(1);
        frames.send(Bytes::from(vec![0; 1_000])).await.unwrap();
        let started = Instant::now();
        let slow = async {
            for _ in 0..5 {
                tokio::time::sleep(WRITE_STALL_TIMEOUT - Duration::from_secs(1)).await;
                far.read_exact(&mut [0; 64]).await.unwrap();
            }
        };
        let (asked, ()) = tokio::join!(write_frames(&mut near, None, receiver, &wiring), slow);
        assert!(!asked);
        assert_eq!(started.elapsed(), (WRITE_STALL_TIMEOUT - Duration::from_secs(1)) * 5 + WRITE_STALL_TIMEOUT);
        assert_eq!(wiring.counts.streams_stalled.load(Ordering::Relaxed), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn both_ends_report_a_slow_frame_and_no_quick_one() {
        for (pause, is_slow) in [(Duration::from_millis(1), false), (Duration::from_millis(100), true)] {
            let (sending, mut of_sender) = test_context();
            let (receiving, mut of_receiver) = test_context();
            let (mut near, mut link_in) = tokio::io::duplex(64);
            let (mut link_out, far) = tokio::io::duplex(64);
            let (frames, queued) = mpsc::channel(1);
            frames.send(Bytes::from(vec![0; 1_000])).await.unwrap();
            let link = async {
                let mut part = [0; 64];
                while let Ok(length @ 1..) = link_in.read(&mut part).await {
                    tokio::time::sleep(pause).await;
                    link_out.write_all(&part[..length]).await.unwrap();
                }
            };
            let reading = read_frames(FrameReader::new(far), true, &receiving);
            let all = async { tokio::join!(write_frames(&mut near, None, queued, &sending), link, reading) };
            assert!(timeout(Duration::from_secs(5), all).await.is_err());
            for first in [of_sender.recv().await, of_receiver.recv().await] {
                assert_eq!(matches!(first, Some(Input::FrameProgress { .. })), is_slow, "{first:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_peer_that_keeps_sending_after_the_close_does_not_hold_up_the_event_loop() {
        let flood = vec![0; 1 << 20];
        let drain = std::pin::pin!(shutdown_and_drain(&flood[..], tokio::io::sink()));
        assert!(drain.poll(&mut Context::from_waker(Waker::noop())).is_pending());
    }
}
