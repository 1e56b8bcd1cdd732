//! Runs the handshake of a stream on its socket, and ends the stream when the keys no longer allow it.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::Instant;

use super::frames::{FrameError, FrameLimits, FrameReader};
use super::stream_slots::host_ip_prefix;
use crate::encryption::{self, HandshakeAcceptOutcome, HandshakeInitiator, KeySet, SealedStream, SealedStreamError};
use crate::util::sync::IgnorePoison as _;

/// Maximum number of handshakes that a node answers in a second. Each takes about 0.15 ms. An offer needs no key, so
/// the second half is kept for hosts that have had fewer than [`RESERVED_HANDSHAKES_PER_HOST`]: an attacker needs over
/// 60 addresses to use it up.
const MAX_HANDSHAKES_PER_SECOND: u32 = 1_000;
const RESERVED_HANDSHAKES_PER_HOST: u32 = 8;

/// How long the peer of a stream has to prove another key, after the last one that it has proved was removed. Its proof
/// may wait behind a long frame or a retransmission.
const KEY_PROOF_TIMEOUT: Duration = Duration::from_secs(3);

/// What the task of one stream knows of the keys of its node.
#[derive(Clone)]
pub(in crate::driver) struct StreamKeyWatcher {
    keys: watch::Receiver<KeySet>,
    /// Shared by all streams of the node.
    rate: Arc<Mutex<HandshakeRateLimiter>>,
    refuses_plain: Arc<AtomicBool>,
}

/// Counts the handshakes of the present second, in total and by host.
#[derive(Default)]
struct HandshakeRateLimiter {
    since: Option<Instant>,
    all: u32,
    by_host: BTreeMap<IpAddr, u32>,
}

impl HandshakeRateLimiter {
    fn try_admit(&mut self, from: IpAddr) -> bool {
        if self.since.is_none_or(|since| since.elapsed() >= Duration::from_secs(1)) {
            *self = Self { since: Some(Instant::now()), ..Self::default() };
        }
        if self.all == MAX_HANDSHAKES_PER_SECOND {
            return false;
        }
        let of_host = self.by_host.entry(host_ip_prefix(from)).or_default();
        let admits = self.all < MAX_HANDSHAKES_PER_SECOND / 2 || *of_host < RESERVED_HANDSHAKES_PER_HOST;
        (*of_host, self.all) = (*of_host + u32::from(admits), self.all + u32::from(admits));
        admits
    }
}

impl StreamKeyWatcher {
    pub(in crate::driver) fn new(keys: watch::Receiver<KeySet>) -> Self {
        Self { keys, rate: Arc::default(), refuses_plain: Arc::default() }
    }

    /// The keys for one more stream of the same node.
    pub(in crate::driver) fn for_new_stream(&self) -> Self {
        Self { refuses_plain: Arc::default(), ..self.clone() }
    }

    pub(in crate::driver) fn current_keys(&self) -> KeySet {
        self.keys.borrow().clone()
    }

    /// A receiver for which the present keys count as a change.
    pub(in crate::driver) fn watch(&self) -> watch::Receiver<KeySet> {
        let mut keys = self.keys.clone();
        keys.mark_changed();
        keys
    }

    /// Whether the present keys allow plain traffic. [`Self::wait_until_revoked`] may be polled too late for the next
    /// frame.
    pub(in crate::driver) fn allows_plaintext(&self) -> bool {
        self.keys.borrow().allows_plain()
    }

    /// Checks the result of a handshake against the present keys, which may have changed during it.
    pub(in crate::driver) fn check_handshake_key_still_valid(
        &self,
        agreed: HandshakeOutcome,
    ) -> Result<HandshakeOutcome, FrameError> {
        match &agreed {
            HandshakeOutcome::Sealed(stream) => stream.verify_peer_key(&self.current_keys())?,
            HandshakeOutcome::Plain(_) if self.allows_plaintext() => {}
            HandshakeOutcome::Plain(_) => return Err(SealedStreamError::NoCommonKey.into()),
        }
        Ok(agreed)
    }

    /// If this stream is plain, it ends before it writes another frame.
    pub(in crate::driver) fn refuse_plaintext(&self) {
        self.refuses_plain.store(true, Ordering::Release);
    }

    pub(in crate::driver) fn is_plaintext_refused(&self) -> bool {
        self.refuses_plain.load(Ordering::Acquire)
    }

    /// Waits until a stream that began with the keys `first` has to end. A plain stream ends at any change that leaves
    /// the node with a key, since the next stream may be sealed.
    pub(in crate::driver) async fn wait_until_revoked(&self, first: &KeySet, sealed: Option<&SealedStream>) {
        let mut keys = self.watch();
        loop {
            let now = wait_for_key_change(&mut keys).await;
            match sealed {
                Some(stream) if stream.verify_peer_key(&now).is_err() => {
                    tokio::time::sleep(KEY_PROOF_TIMEOUT).await;
                    if stream.verify_peer_key(&self.current_keys()).is_err() {
                        return;
                    }
                }
                None if !now.is_empty() && now != *first => return,
                _ => {}
            }
        }
    }
}

/// Waits for the next keys. Cancel safe.
pub(in crate::driver) async fn wait_for_key_change(keys: &mut watch::Receiver<KeySet>) -> KeySet {
    match keys.changed().await {
        Ok(()) => keys.borrow_and_update().clone(),
        Err(_) => std::future::pending().await,
    }
}

/// The result of a handshake.
pub(in crate::driver) enum HandshakeOutcome {
    /// With the first frame for the engine, if that has been read.
    Plain(Option<Bytes>),
    Sealed(SealedStream),
}

/// A stream during its handshake.
pub(in crate::driver) struct StreamHandshake<'a, R, W> {
    pub(in crate::driver) reader: &'a mut FrameReader<R>,
    pub(in crate::driver) write: &'a mut W,
    pub(in crate::driver) limits: &'a FrameLimits,
    pub(in crate::driver) keys: &'a KeySet,
}

impl<R: AsyncRead + Unpin, W: AsyncWrite + Unpin> StreamHandshake<'_, R, W> {
    pub(in crate::driver) async fn connect(mut self) -> Result<HandshakeOutcome, FrameError> {
        let Some((offered, offer)) = HandshakeInitiator::new(self.keys) else {
            return Ok(HandshakeOutcome::Plain(None));
        };
        self.send(offer).await?;
        let Some((stream, answer)) = offered.finish(&self.receive().await?)? else {
            return Ok(HandshakeOutcome::Plain(None));
        };
        self.send(answer).await?;
        Ok(HandshakeOutcome::Sealed(stream))
    }

    pub(in crate::driver) async fn accept(
        mut self,
        from: IpAddr,
        node: &StreamKeyWatcher,
    ) -> Result<HandshakeOutcome, FrameError> {
        let first = self.receive().await?;
        let may_compute = || node.rate.lock().ignore_poison().try_admit(from);
        Ok(match encryption::accept_handshake(self.keys, &first, may_compute)? {
            HandshakeAcceptOutcome::Plain => HandshakeOutcome::Plain(Some(first)),
            HandshakeAcceptOutcome::Declined(choice) => {
                self.send(choice).await?;
                HandshakeOutcome::Plain(Some(self.receive().await?))
            }
            HandshakeAcceptOutcome::Chosen(answered, choice) => {
                self.send(choice).await?;
                HandshakeOutcome::Sealed(answered.finish(&self.receive().await?)?)
            }
        })
    }

    async fn send(&mut self, frame: Bytes) -> io::Result<()> {
        self.write.write_all_buf(&mut with_length_prefix(frame)).await
    }

    async fn receive(&mut self) -> Result<Bytes, FrameError> {
        let frame = self.reader.next(self.limits).await?;
        frame.map(|(frame, _)| frame).ok_or_else(|| FrameError::Broken(io::ErrorKind::UnexpectedEof.into()))
    }
}

/// A frame behind its length. Both leave in one write.
pub(in crate::driver) fn with_length_prefix(frame: Bytes) -> impl Buf {
    let length = u32::try_from(frame.len()).expect("the event loop refuses frames above MAX_FRAME");
    Buf::chain(io::Cursor::new(length.to_be_bytes()), frame)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_few_hosts_cannot_take_all_handshakes() {
        let mut rate = HandshakeRateLimiter::default();
        let mut admitted = |host| (0..2_000).filter(|_| rate.try_admit([10, 0, 0, host].into())).count();
        assert_eq!([1, 2, 3].map(&mut admitted), [500, 8, 8]);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(admitted(3), 500);
    }
}
