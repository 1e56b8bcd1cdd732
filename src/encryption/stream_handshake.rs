//! The handshake of a stream: `Noise_NNpsk0_25519_ChaChaPoly_SHA256`, in three frames.
//!
//! ```text
//!   the side that connects                              the side that accepts
//!     offer: front | its key ids ──────────────────────▶
//!            ◀────────────────────────────────────────── choice: front | key id | Noise message 1
//!     Noise message 2, then records ───────────────────▶
//! ```
//!
//! The accepting side chooses the key, so a stream needs nothing that datagrams have shown. The offer is the prologue,
//! so it cannot be changed. Message 2 answers a new ephemeral key, so it cannot be replayed. A choice without a key
//! says that the stream goes on plain. A node without keys makes no offer.

use bytes::Bytes;

use super::crypto::NoiseHandshake;
use super::key::{Key, KeyId, MAX_CLUSTER_KEYS};
use super::key_set::KeySet;
use super::packet::{finish_with_checksum, kind};
use super::stream_records::{SealedStream, SealedStreamError};
use crate::wire;

/// The side that has connected, and waits for the choice.
#[derive(Debug)]
pub struct HandshakeInitiator {
    keys: KeySet,
    offer: Bytes,
}

impl HandshakeInitiator {
    /// Begins a handshake. Returns the frame to send, or `None` without keys.
    pub fn new(keys: &KeySet) -> Option<(Self, Bytes)> {
        if keys.is_empty() {
            return None;
        }
        let mut offer = wire::begin_datagram(kind::KEY_OFFER);
        offer.extend(keys.keys().iter().flat_map(|key| key.id().0));
        let offer = finish_with_checksum(offer);
        Some((Self { keys: keys.clone(), offer: offer.clone() }, offer))
    }

    /// Reads the choice. Returns the sealed stream and the frame to send, or `None` if the stream goes on plain.
    pub fn finish(self, choice: &[u8]) -> Result<Option<(SealedStream, Bytes)>, SealedStreamError> {
        let body = frame_body(kind::KEY_CHOICE, choice)?;
        if body.is_empty() {
            return if self.keys.allows_plain() { Ok(None) } else { Err(SealedStreamError::NoCommonKey) };
        }
        let (id, message) = body.split_at_checked(4).ok_or(SealedStreamError::NotAuthentic)?;
        let key = self.keys.preferred_common_key(KeyId::parse_list(id)).ok_or(SealedStreamError::NoCommonKey)?;
        let run = || {
            let mut noise = new_noise_handshake(&self.keys, key, &self.offer, false)?;
            noise.read_message(message)?;
            let answer = noise.write_message()?;
            Some((SealedStream::new(noise, &self.keys, key, true)?, answer.into()))
        };
        run().map(Some).ok_or(SealedStreamError::NotAuthentic)
    }
}

/// How the accepting side goes on after the first frame.
pub enum HandshakeAcceptOutcome {
    /// The stream is plain, and that frame is for the engine.
    Plain,
    /// Send this frame. The stream is plain after it.
    Declined(Bytes),
    /// Send this frame, and give the next one that arrives to [`HandshakeResponder::finish`].
    Chosen(HandshakeResponder, Bytes),
}

/// Reads the first frame of a stream that this node accepted. `may_compute` is asked before any expensive step.
pub fn accept_handshake(
    keys: &KeySet,
    first: &[u8],
    may_compute: impl FnOnce() -> bool,
) -> Result<HandshakeAcceptOutcome, SealedStreamError> {
    let plain = |acceptance| if keys.allows_plain() { Ok(acceptance) } else { Err(SealedStreamError::NoCommonKey) };
    if wire::datagram_kind(first) != Ok(kind::KEY_OFFER) {
        return plain(HandshakeAcceptOutcome::Plain);
    }
    let mut choice = wire::begin_datagram(kind::KEY_CHOICE);
    let Some(key) =
        keys.preferred_common_key(KeyId::parse_list(frame_body(kind::KEY_OFFER, first)?).take(MAX_CLUSTER_KEYS))
    else {
        return plain(HandshakeAcceptOutcome::Declined(finish_with_checksum(choice)));
    };
    if !may_compute() {
        return Err(SealedStreamError::TooMany);
    }
    let mut noise = new_noise_handshake(keys, key, first, true).ok_or(SealedStreamError::NotAuthentic)?;
    choice.extend(key.id().0.into_iter().chain(noise.write_message().ok_or(SealedStreamError::NotAuthentic)?));
    Ok(HandshakeAcceptOutcome::Chosen(
        HandshakeResponder { noise, keys: keys.clone(), key: key.clone() },
        finish_with_checksum(choice),
    ))
}

/// The side that has accepted, and waits for Noise message 2.
pub struct HandshakeResponder {
    noise: NoiseHandshake,
    keys: KeySet,
    key: Key,
}

impl HandshakeResponder {
    /// Reads that message. The other side holds the key now if this succeeds.
    pub fn finish(mut self, message: &[u8]) -> Result<SealedStream, SealedStreamError> {
        self.noise.read_message(message).ok_or(SealedStreamError::NotAuthentic)?;
        SealedStream::new(self.noise, &self.keys, &self.key, false).ok_or(SealedStreamError::NotAuthentic)
    }
}

fn new_noise_handshake(keys: &KeySet, key: &Key, offer: &[u8], writes_first: bool) -> Option<NoiseHandshake> {
    NoiseHandshake::new(&key.derive("stream", keys.cluster_name(), [&[], &[]]), offer, writes_first)
}

fn frame_body(kind: u8, frame: &[u8]) -> Result<&[u8], SealedStreamError> {
    let verified = wire::verify_datagram(frame).ok().filter(|(front, _)| front.kind == kind);
    verified.map(|(_, body)| body).ok_or(SealedStreamError::NotAuthentic)
}
