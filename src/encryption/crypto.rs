//! The primitives: HKDF-SHA256 (RFC 5869), ChaCha20-Poly1305 (RFC 8439) and Noise. No other file names a library for
//! them. `crypto_absent.rs` takes the place of this one without the feature `encryption`.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf;
use snow::resolvers::{DefaultResolver, FallbackResolver, RingResolver};
use zeroize::Zeroizing;

const HKDF_SALT: &[u8] = b"unisono seal 1";
const NOISE_PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_SHA256";

/// The length of both messages of the handshake: a public key and a tag.
const NOISE_MESSAGE_BYTES: usize = 32 + 16;

/// The pseudorandom key of HKDF, from which all secrets of one cluster key are derived.
pub(super) struct HkdfRootKey(hkdf::Prk);

impl HkdfRootKey {
    /// `None` if this build has no cryptography.
    pub(super) fn new(key: &[u8; 32]) -> Option<Self> {
        Some(Self(hkdf::Salt::new(hkdf::HKDF_SHA256, HKDF_SALT).extract(key)))
    }

    pub(super) fn expand(&self, info: &[&[u8]]) -> DerivedKey {
        let mut secret = DerivedKey(Zeroizing::new([0; 32]));
        let filled = self.0.expand(info, hkdf::HKDF_SHA256).and_then(|output| output.fill(&mut *secret.0));
        filled.expect("the output is as long as one hash");
        secret
    }
}

/// A derived key.
#[derive(Clone)]
pub(super) struct DerivedKey(Zeroizing<[u8; 32]>);

impl DerivedKey {
    pub(super) fn bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Encrypts `text` in place, and returns its tag. A counter must never be used twice.
    pub(super) fn encrypt(&self, counter: u64, associated: &[u8], text: &mut [u8]) -> [u8; 16] {
        let tag = self.cipher().seal_in_place_separate_tag(nonce_from_counter(counter), Aad::from(associated), text);
        tag.ok().and_then(|tag| tag.as_ref().try_into().ok()).expect("a datagram is far below the limit of the cipher")
    }

    /// Decrypts a text with its tag in place. Returns whether it is authentic.
    pub(super) fn decrypt(&self, counter: u64, associated: &[u8], sealed: &mut [u8]) -> bool {
        self.cipher().open_in_place(nonce_from_counter(counter), Aad::from(associated), sealed).is_ok()
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, self.bytes()).expect("the cipher takes 32 bytes"))
    }
}

fn nonce_from_counter(counter: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
thread_local! {
    /// Whether the handshakes of this thread have fixed ephemeral keys, so that a test can pin their bytes.
    pub(super) static FIXED_EPHEMERALS: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// One side of a Noise handshake. It draws its ephemeral key from the operating system.
pub(super) struct NoiseHandshake(Box<snow::HandshakeState>);

impl NoiseHandshake {
    pub(super) fn new(psk: &DerivedKey, prologue: &[u8], writes_first: bool) -> Option<Self> {
        // ring has all but Curve25519. snow's own feature for this pair also builds BLAKE2, which no pattern here uses.
        let resolver = FallbackResolver::new(Box::new(RingResolver), Box::new(DefaultResolver));
        let builder = snow::Builder::with_resolver(NOISE_PATTERN.parse().ok()?, Box::new(resolver));
        let builder = builder.psk(0, psk.bytes()).ok()?.prologue(prologue).ok()?;
        #[cfg(test)]
        let builder = if FIXED_EPHEMERALS.get() {
            builder.fixed_ephemeral_key_for_testing_only(if writes_first { &[1; 32] } else { &[2; 32] })
        } else {
            builder
        };
        let state = if writes_first { builder.build_initiator() } else { builder.build_responder() };
        state.ok().map(|state| Self(Box::new(state)))
    }

    pub(super) fn write_message(&mut self) -> Option<Vec<u8>> {
        let mut message = vec![0; NOISE_MESSAGE_BYTES];
        self.0.write_message(&[], &mut message).ok().map(|_| message)
    }

    pub(super) fn read_message(&mut self, message: &[u8]) -> Option<()> {
        let read =
            message.len() == NOISE_MESSAGE_BYTES && self.0.read_message(message, &mut [0; NOISE_MESSAGE_BYTES]).is_ok();
        read.then_some(())
    }

    /// The cipher of the records, and the hash of the handshake.
    pub(super) fn finish(self) -> Option<(RecordCipher, Vec<u8>)> {
        let hash = self.0.get_handshake_hash().to_vec();
        Some((RecordCipher(self.0.into_stateless_transport_mode().ok()?), hash))
    }
}

/// The keys of both directions of a stream.
pub(super) struct RecordCipher(snow::StatelessTransportState);

impl RecordCipher {
    /// `sealed` is longer than `text` by a tag.
    pub(super) fn encrypt(&self, counter: u64, text: &[u8], sealed: &mut [u8]) -> Option<()> {
        self.0.write_message(counter, text, sealed).ok().map(drop)
    }

    /// `text` is as long as `sealed`. Returns how much of it is used.
    pub(super) fn decrypt(&self, counter: u64, sealed: &[u8], text: &mut [u8]) -> Option<usize> {
        self.0.read_message(counter, sealed, text).ok()
    }
}
