//! Cuts the bytes that arrive on a stream into frames. Each has its length in front, in four bytes.
//!
//! ```text
//!   first byte ─▶ length ─▶ memory for the whole frame ─▶ all bytes ─▶ frame
//!        │           │            └ a long frame waits while other frames use the whole budget
//!        │           └ longer than the peer may send now: the stream is closed
//!        └ from here on the peer has FRAME_READ_PROGRESS_TIMEOUT for the length,
//!          and again for each MIN_FRAME_READ_PROGRESS_BYTES
//! ```
//!
//! Any process that reaches the node can open streams. So a peer may send only short frames until the engine expects
//! long ones, a frame that has begun must go on, and a stream between two frames holds no memory.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::error::Elapsed;
use tokio::time::timeout;
use tokio_util::codec::{Decoder, LengthDelimitedCodec};

use super::counters::DriverCounters;
use super::progress::FrameProgress;
use crate::encryption::{KeySet, MAX_SEALED_RECORD_BYTES, SealedStreamError, StreamRecordDecryptor};
use crate::wire::{MAX_CONTROL_FRAME_BYTES, MAX_FRAME_BYTES};

/// How long the next chunk of a frame may take, once the frame has begun.
pub(in crate::driver) const FRAME_READ_PROGRESS_TIMEOUT: Duration = Duration::from_secs(15);

/// The bytes that have to arrive within [`FRAME_READ_PROGRESS_TIMEOUT`], or the rest of the frame if that is less.
/// There is no limit for a whole frame, because many frames may share a link: 20 calls with 1 MiB each take half a
/// minute at 5 Mbit/s.
const MIN_FRAME_READ_PROGRESS_BYTES: usize = 16 << 10;

/// Maximum number of bytes of long frames that arrive at once, or wait for capacity in the inbox of the event loop. All
/// streams of a node share this budget.
const MAX_LONG_FRAME_MEMORY_BYTES: usize = 32 << 20;

/// The memory of a sealed stream between two frames, in bytes. A short frame takes one read.
const IDLE_DECRYPTION_BUFFER_BYTES: usize = 512;

const _: () = assert!(MAX_FRAME_BYTES <= MAX_LONG_FRAME_MEMORY_BYTES, "a frame would wait for room without end");

/// The limits on the length and the memory of the frames that arrive on one stream.
#[derive(Clone, Debug)]
pub(in crate::driver) struct FrameLimits {
    /// The length of the longest frame that the peer may send now, in bytes.
    max_frame_bytes: Arc<AtomicUsize>,
    /// The budget for long frames that all streams of the node share, in bytes.
    long_frame_budget: Arc<Semaphore>,
    counts: Arc<DriverCounters>,
}

impl FrameLimits {
    /// The limits of the first stream of a node.
    pub(in crate::driver) fn new(counts: Arc<DriverCounters>) -> Self {
        Self {
            max_frame_bytes: Self::short_frame_limit(),
            long_frame_budget: Arc::new(Semaphore::new(MAX_LONG_FRAME_MEMORY_BYTES)),
            counts,
        }
    }

    /// The limits of one more stream of the same node.
    pub(in crate::driver) fn for_new_stream(&self) -> Self {
        Self { max_frame_bytes: Self::short_frame_limit(), ..self.clone() }
    }

    fn short_frame_limit() -> Arc<AtomicUsize> {
        Arc::new(AtomicUsize::new(MAX_CONTROL_FRAME_BYTES))
    }

    /// Lets the peer send frames of full length from now on.
    pub(in crate::driver) fn allow_long_frames(&self) {
        self.max_frame_bytes.store(MAX_FRAME_BYTES, Ordering::Release);
    }

    /// Reserves the memory for a frame. A long frame waits until the budget allows it.
    async fn reserve_memory(&self, length: usize) -> FrameMemoryReservation<'_> {
        let long = u32::try_from(length).ok().filter(|_| length > MAX_CONTROL_FRAME_BYTES);
        let room = match long {
            // An error means that the semaphore is closed, and this one never is.
            Some(length) => self.long_frame_budget.acquire_many(length).await.ok(),
            None => None,
        };
        let bytes = length as u64;
        self.counts.frame_bytes.fetch_add(bytes, Ordering::Relaxed);
        FrameMemoryReservation { counts: &self.counts, bytes, _permit: room }
    }
}

/// The memory that is reserved for a frame. Released on drop.
#[derive(Debug)]
pub(in crate::driver) struct FrameMemoryReservation<'a> {
    counts: &'a DriverCounters,
    bytes: u64,
    _permit: Option<SemaphorePermit<'a>>,
}

impl Drop for FrameMemoryReservation<'_> {
    fn drop(&mut self) {
        self.counts.frame_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Why a stream is closed instead of read.
#[derive(Debug, thiserror::Error)]
pub(in crate::driver) enum FrameError {
    #[error("the connection failed: {0}")]
    Broken(#[from] io::Error),
    #[error("the peer started a frame of {length} bytes, but the limit is {longest}")]
    TooLong { length: usize, longest: usize },
    #[error("timed out waiting for the rest of a frame from the peer")]
    Late(#[from] Elapsed),
    #[error(transparent)]
    Refused(#[from] SealedStreamError),
}

/// Reads the frames of one stream.
pub(in crate::driver) struct FrameReader<R> {
    read: R,
    codec: LengthDelimitedCodec,
    buffer: BytesMut,
    records: Option<EncryptedRecordReader>,
    pub(super) progress: FrameProgress,
}

/// The records of a sealed stream, in which its frames arrive.
struct EncryptedRecordReader {
    opener: StreamRecordDecryptor,
    keys: watch::Receiver<KeySet>,
    /// The bytes that are not opened yet.
    sealed: BytesMut,
}

impl EncryptedRecordReader {
    /// Reads until there is more data. Returns false if the peer closes the stream before.
    async fn read(
        &mut self,
        read: &mut (impl AsyncRead + Unpin),
        data: &mut BytesMut,
        progress: &mut FrameProgress,
    ) -> Result<bool, FrameError> {
        let before = data.len();
        loop {
            let sealed_bytes = self.sealed.len();
            self.opener.open(&mut self.sealed, data, || self.keys.borrow().clone())?;
            if data.len() > before {
                return Ok(true);
            }
            if self.sealed.len() < sealed_bytes {
                // Records without data fill no queue, so nothing else keeps them from holding up the event loop.
                tokio::task::yield_now().await;
            }
            let bytes = if self.sealed.is_empty() && data.is_empty() {
                progress.on_frame_end();
                self.sealed = BytesMut::with_capacity(IDLE_DECRYPTION_BUFFER_BYTES);
                read.read_buf(&mut self.sealed).await?
            } else {
                self.sealed.reserve(2 * MAX_SEALED_RECORD_BYTES);
                timeout(FRAME_READ_PROGRESS_TIMEOUT, read.read_buf(&mut self.sealed)).await??
            };
            if bytes == 0 {
                return Ok(false);
            }
            progress.on_bytes();
        }
    }
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(in crate::driver) fn new(read: R) -> Self {
        Self { read, codec: frame_codec(), buffer: BytesMut::new(), records: None, progress: FrameProgress::default() }
    }

    /// All bytes after the last frame are records.
    pub(in crate::driver) fn enable_decryption(
        &mut self,
        opener: StreamRecordDecryptor,
        keys: watch::Receiver<KeySet>,
    ) {
        self.records = Some(EncryptedRecordReader { opener, keys, sealed: std::mem::take(&mut self.buffer) });
    }

    /// The next frame; `None` when the peer has closed the stream. Keep the memory reserved until the event loop has
    /// the frame. A cancelled call may have lost a part of a frame, so the reader is of no more use then.
    pub(in crate::driver) async fn next<'a>(
        &mut self,
        limits: &'a FrameLimits,
    ) -> Result<Option<(Bytes, FrameMemoryReservation<'a>)>, FrameError> {
        // Between two frames, the peer may be silent for as long as it likes.
        if self.buffer.is_empty() && !self.read_more().await? {
            return Ok(None);
        }
        let Some(length) = timeout(FRAME_READ_PROGRESS_TIMEOUT, self.read_length_prefix()).await?? else {
            return Ok(None);
        };
        let longest = limits.max_frame_bytes.load(Ordering::Acquire);
        if length > longest {
            return Err(FrameError::TooLong { length, longest });
        }
        let reserved = limits.reserve_memory(length).await;
        let frame = self.read_frame_body(length).await?;
        self.progress.on_frame_end();
        // The bytes behind the frame share its memory, which would stay until the next frame.
        if self.buffer.is_empty() || length > MAX_CONTROL_FRAME_BYTES {
            self.buffer = BytesMut::from(&self.buffer[..]);
        }
        Ok(frame.map(|frame| (frame, reserved)))
    }

    async fn read_length_prefix(&mut self) -> Result<Option<usize>, FrameError> {
        loop {
            if let Some(length) = self.buffer.first_chunk() {
                return Ok(Some(usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX)));
            }
            if !self.read_more().await? {
                return Ok(None);
            }
        }
    }

    async fn read_frame_body(&mut self, length: usize) -> Result<Option<Bytes>, FrameError> {
        loop {
            // This also takes the length out of the buffer.
            if let Some(frame) = self.codec.decode(&mut self.buffer)? {
                return Ok(Some(frame.freeze()));
            }
            let next = length.min(self.buffer.len() + MIN_FRAME_READ_PROGRESS_BYTES);
            if !timeout(FRAME_READ_PROGRESS_TIMEOUT, self.fill_buffer(next)).await?? {
                return Ok(None);
            }
        }
    }

    /// Reads until the buffer has this many bytes. Returns false if the peer closes the stream before.
    async fn fill_buffer(&mut self, bytes: usize) -> Result<bool, FrameError> {
        while self.buffer.len() < bytes {
            if !self.read_more().await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether the peer sent more, and did not close the stream.
    async fn read_more(&mut self) -> Result<bool, FrameError> {
        let bytes = match &mut self.records {
            Some(records) => return records.read(&mut self.read, &mut self.buffer, &mut self.progress).await,
            None if self.buffer.capacity() == 0 => self.read_first_bytes().await?,
            None => self.read.read_buf(&mut self.buffer).await?,
        };
        self.progress.on_bytes();
        Ok(bytes > 0)
    }

    /// Waits without a buffer, and then reads a short frame in one system call.
    async fn read_first_bytes(&mut self) -> io::Result<usize> {
        poll_fn(|context| {
            let mut stack = [MaybeUninit::uninit(); MAX_CONTROL_FRAME_BYTES];
            let mut bytes = ReadBuf::uninit(&mut stack);
            ready!(Pin::new(&mut self.read).poll_read(context, &mut bytes))?;
            self.buffer = BytesMut::from(bytes.filled());
            Poll::Ready(Ok(self.buffer.len()))
        })
        .await
    }
}

/// The codec that cuts the bytes of a stream into frames.
fn frame_codec() -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder().max_frame_length(MAX_FRAME_BYTES).new_codec()
}

/// Cuts the bytes that arrived on a stream into whole frames, for tests without a socket. Also returns whether the next
/// frame is invalid, for which the stream is closed.
#[cfg(feature = "internals")]
pub fn split_frames(buffer: &mut BytesMut) -> (Vec<Bytes>, bool) {
    let mut codec = frame_codec();
    let mut frames = Vec::new();
    loop {
        match codec.decode(buffer) {
            Ok(Some(frame)) => frames.push(frame.freeze()),
            Ok(None) => return (frames, false),
            Err(_) => return (frames, true),
        }
    }
}

/// Reads frames as a node does, from bytes that arrive in pieces of this length, for the fuzzer. `long` allows long
/// frames. With an opener, the bytes are records. Also returns whether the stream is closed for a fault.
///
/// # Errors
/// If no runtime can be made.
#[cfg(feature = "internals")]
pub fn read_frames(
    bytes: &[u8],
    piece: usize,
    long: bool,
    sealed: Option<(StreamRecordDecryptor, KeySet)>,
) -> io::Result<(Vec<Bytes>, bool)> {
    let (limits, (near, mut far)) = (FrameLimits::new(Arc::default()), tokio::io::duplex(piece.max(1)));
    if long {
        limits.allow_long_frames();
    }
    let mut reader = FrameReader::new(near);
    sealed.into_iter().for_each(|(opener, keys)| reader.enable_decryption(opener, watch::channel(keys).1));
    // Each side drops its end when it is done, and that ends the other side.
    let writes = async move { tokio::io::AsyncWriteExt::write_all(&mut far, bytes).await };
    let reads = async move {
        let mut frames = Vec::new();
        loop {
            match reader.next(&limits).await {
                Ok(Some((frame, _))) => frames.push(frame),
                end => return (frames, end.is_err()),
            }
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    Ok(runtime.block_on(async { tokio::join!(reads, writes).0 }))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::io::AsyncWriteExt;
    use tokio::time::Instant;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn limits() -> FrameLimits {
        FrameLimits::new(Arc::default())
    }

    fn reserved_bytes(limits: &FrameLimits) -> u64 {
        limits.counts.frame_bytes.load(Ordering::Relaxed)
    }

    /// A frame with its length in front.
    fn encoded_frame(length: usize) -> Vec<u8> {
        [&u32::try_from(length).unwrap().to_be_bytes()[..], &vec![7; length]].concat()
    }

    #[tokio::test(start_paused = true)]
    async fn a_frame_that_has_begun_must_go_on() {
        for begun in [&[0_u8, 0][..], &[0, 0, 0, 9, 1]] {
            let (near, mut far) = tokio::io::duplex(64);
            far.write_all(begun).await.unwrap();
            let (limits, started) = (limits(), Instant::now());
            let read = FrameReader::new(near).next(&limits).await;
            assert!(matches!(read, Err(FrameError::Late(_))), "{read:?}");
            assert_eq!((started.elapsed(), reserved_bytes(&limits)), (FRAME_READ_PROGRESS_TIMEOUT, 0));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_frame_may_take_minutes_on_a_slow_link() {
        let (near, mut far) = tokio::io::duplex(MIN_FRAME_READ_PROGRESS_BYTES);
        let (limits, started) = (limits(), Instant::now());
        limits.allow_long_frames();
        let slow = async {
            for part in encoded_frame(MAX_FRAME_BYTES).chunks(MIN_FRAME_READ_PROGRESS_BYTES) {
                far.write_all(part).await.unwrap();
                tokio::time::sleep(FRAME_READ_PROGRESS_TIMEOUT - SECOND).await;
            }
        };
        let mut reader = FrameReader::new(near);
        let (read, ()) = tokio::join!(reader.next(&limits), slow);
        assert!(matches!(&read, Ok(Some((frame, _))) if frame.len() == MAX_FRAME_BYTES), "{:?}", read.err());
        assert!(started.elapsed() > 10 * FRAME_READ_PROGRESS_TIMEOUT);
    }

    #[tokio::test]
    async fn long_frames_must_be_allowed_on_each_stream() {
        let (one, other) = (limits(), limits().for_new_stream());
        one.allow_long_frames();
        for length in [0, MAX_CONTROL_FRAME_BYTES, MAX_CONTROL_FRAME_BYTES + 1, MAX_FRAME_BYTES] {
            let sent = encoded_frame(length);
            let (frame, reserved) = FrameReader::new(&sent[..]).next(&one).await.unwrap().unwrap();
            assert_eq!((frame.len(), reserved_bytes(&one)), (length, length as u64));
            drop(reserved);
            let read = FrameReader::new(&sent[..]).next(&other).await;
            assert_eq!(read.is_ok(), length <= MAX_CONTROL_FRAME_BYTES, "{read:?}");
        }
        let read = FrameReader::new(&[0_u8, 16, 0, 1][..]).next(&one).await;
        assert!(
            matches!(read, Err(FrameError::TooLong { length, longest: MAX_FRAME_BYTES }) if length == MAX_FRAME_BYTES + 1)
        );
    }

    #[tokio::test]
    async fn a_stream_between_two_frames_holds_no_memory() {
        let limits = limits();
        limits.allow_long_frames();
        let sent = [encoded_frame(MAX_FRAME_BYTES), encoded_frame(3), encoded_frame(5)].concat();
        let mut reader = FrameReader::new(&sent[..]);
        for length in [MAX_FRAME_BYTES, 3, 5] {
            assert_eq!(reader.next(&limits).await.unwrap().unwrap().0.len(), length);
            assert!(
                reader.buffer.capacity() <= 64 && reserved_bytes(&limits) == 0,
                "{} bytes",
                reader.buffer.capacity()
            );
        }
        assert!(matches!(reader.next(&limits).await, Ok(None)));
    }

    #[tokio::test(start_paused = true)]
    async fn long_frames_wait_for_room() {
        let limits = FrameLimits { long_frame_budget: Arc::new(Semaphore::new(MAX_FRAME_BYTES)), ..limits() };
        limits.allow_long_frames();
        let (near, mut far) = tokio::io::duplex(64);
        far.write_all(&encoded_frame(MAX_FRAME_BYTES)[..9]).await.unwrap();
        let whole = encoded_frame(MAX_FRAME_BYTES);
        let (mut near, mut other) = (FrameReader::new(near), FrameReader::new(&whole[..]));
        let mut slow = pin!(near.next(&limits));
        let mut next = pin!(other.next(&limits));
        assert!(timeout(SECOND, &mut slow).await.is_err() && timeout(SECOND, &mut next).await.is_err());
        assert_eq!(reserved_bytes(&limits), MAX_FRAME_BYTES as u64);
        // A short frame needs no budget.
        assert!(matches!(FrameReader::new(&encoded_frame(9)[..]).next(&limits).await, Ok(Some(_))));
        // The next one has its turn when the slow one is given up.
        let (slow, next) = tokio::join!(slow, next);
        assert!(matches!(slow, Err(FrameError::Late(_))) && matches!(next, Ok(Some(_))));
        drop(next);
        assert_eq!(reserved_bytes(&limits), 0);
    }

    #[cfg(feature = "encryption")]
    #[tokio::test]
    async fn records_without_data_do_not_hold_up_the_event_loop() {
        use std::task::{Context, Waker};

        use crate::encryption::{HandshakeAcceptOutcome, HandshakeInitiator, Key, accept_handshake};

        let keys = KeySet::empty("test").with_keys(vec![Key::generate().unwrap()]).unwrap();
        let (initiator, offer) = HandshakeInitiator::new(&keys).unwrap();
        let Ok(HandshakeAcceptOutcome::Chosen(responder, choice)) = accept_handshake(&keys, &offer, || true) else {
            panic!("no key is chosen");
        };
        let (far, answer) = initiator.finish(&choice).unwrap().unwrap();
        let (mut encryptor, ..) = far.split();
        let (_, decryptor, _) = responder.finish(&answer).unwrap().split();
        let mut records = Vec::new();
        // Only the byte that marks a record of data.
        encryptor.append_record(&[0], &mut records);

        let mut reader = FrameReader::new(&records[..]);
        reader.enable_decryption(decryptor, watch::channel(keys).1);
        let limits = limits();
        let mut next = pin!(reader.next(&limits));
        assert!(next.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(matches!(next.await, Ok(None)));
    }
}
