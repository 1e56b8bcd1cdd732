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
//! so it cannot be changed. Message 2 answers a new ephemeral key, so it cannot be replayed. A choice without a key says
//! that the stream goes on plain. A node without keys makes no offer.

use bytes::Bytes;

use super::crypto::Noise;
use super::key::{Key, KeyId, MAX_KEYS};
use super::key_set::KeySet;
use super::packet::{finish, kind};
use super::records::{BadStream, SealedStream};
use crate::wire;

/// The side that has connected, and waits for the choice.
#[derive(Debug)]
pub struct Offered {
    keys: KeySet,
    offer: Bytes,
}

impl Offered {
    /// Begins a handshake. Returns the frame to send, or `None` without keys.
    pub fn new(keys: &KeySet) -> Option<(Self, Bytes)> {
        if keys.is_empty() {
            return None;
        }
        let mut offer = wire::open(kind::OFFER);
        offer.extend(keys.keys().iter().flat_map(|key| key.id().0));
        let offer = finish(offer);
        Some((Self { keys: keys.clone(), offer: offer.clone() }, offer))
    }

    /// Reads the choice. Returns the sealed stream and the frame to send, or `None` if the stream goes on plain.
    pub fn finish(self, choice: &[u8]) -> Result<Option<(SealedStream, Bytes)>, BadStream> {
        let body = body_of(kind::CHOICE, choice)?;
        if body.is_empty() {
            return if self.keys.allows_plain() { Ok(None) } else { Err(BadStream::NoCommonKey) };
        }
        let (id, message) = body.split_at_checked(4).ok_or(BadStream::NotAuthentic)?;
        let key = self.keys.shared(KeyId::all_in(id)).ok_or(BadStream::NoCommonKey)?;
        let run = || {
            let mut noise = noise(&self.keys, key, &self.offer, false)?;
            noise.read(message)?;
            let answer = noise.write()?;
            Some((SealedStream::new(noise, &self.keys, key, true)?, answer.into()))
        };
        run().map(Some).ok_or(BadStream::NotAuthentic)
    }
}

/// How the accepting side goes on after the first frame.
pub enum Acceptance {
    /// The stream is plain, and that frame is for the engine.
    Plain,
    /// Send this frame. The stream is plain after it.
    Declined(Bytes),
    /// Send this frame, and give the next one that arrives to [`Answered::finish`].
    Chosen(Answered, Bytes),
}

/// Reads the first frame of a stream that this node accepted. `may_compute` is asked before any expensive step.
pub fn accept(keys: &KeySet, first: &[u8], may_compute: impl FnOnce() -> bool) -> Result<Acceptance, BadStream> {
    let plain = |acceptance| if keys.allows_plain() { Ok(acceptance) } else { Err(BadStream::NoCommonKey) };
    if wire::kind_of(first) != Ok(kind::OFFER) {
        return plain(Acceptance::Plain);
    }
    let mut choice = wire::open(kind::CHOICE);
    let Some(key) = keys.shared(KeyId::all_in(body_of(kind::OFFER, first)?).take(MAX_KEYS)) else {
        return plain(Acceptance::Declined(finish(choice)));
    };
    if !may_compute() {
        return Err(BadStream::TooMany);
    }
    let mut noise = noise(keys, key, first, true).ok_or(BadStream::NotAuthentic)?;
    choice.extend(key.id().0.into_iter().chain(noise.write().ok_or(BadStream::NotAuthentic)?));
    Ok(Acceptance::Chosen(Answered { noise, keys: keys.clone(), key: key.clone() }, finish(choice)))
}

/// The side that has accepted, and waits for Noise message 2.
pub struct Answered {
    noise: Noise,
    keys: KeySet,
    key: Key,
}

impl Answered {
    /// Reads that message. The other side holds the key now if this succeeds.
    pub fn finish(mut self, message: &[u8]) -> Result<SealedStream, BadStream> {
        self.noise.read(message).ok_or(BadStream::NotAuthentic)?;
        SealedStream::new(self.noise, &self.keys, &self.key, false).ok_or(BadStream::NotAuthentic)
    }
}

fn noise(keys: &KeySet, key: &Key, offer: &[u8], writes_first: bool) -> Option<Noise> {
    Noise::new(&key.derive("stream", keys.cluster(), [&[], &[]]), offer, writes_first)
}

fn body_of(kind: u8, frame: &[u8]) -> Result<&[u8], BadStream> {
    let verified = wire::verify(frame).ok().filter(|(front, _)| front.kind == kind);
    verified.map(|(_, body)| body).ok_or(BadStream::NotAuthentic)
}
