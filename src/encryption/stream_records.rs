//! The records of a sealed stream.
//!
//! ```text
//! record      length (2) | ciphertext of (body | type (1)) | tag (16)        at most 16 KiB after the length
//! data        the next bytes of the frames, each with its length prefix
//! proofs      n × (key id (4) | proof (32))                                  all keys that the sender holds now
//! ```
//!
//! The keys of a stream come from its handshake, and stay secret if a key of the cluster leaks later. So a rotation
//! does not have to replace the stream. It only has to end the streams of processes that lack the new key. Each side
//! proves its keys when they change, and a stream lasts as long as the other side has proved a key that this side
//! holds. A proof is derived from the hash of the handshake, so it is of no use on another stream (Noise specification,
//! 11.2).

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Buf, BufMut, BytesMut};

use super::crypto::{NoiseHandshake, RecordCipher};
use super::key::{Key, KeyId, MAX_CLUSTER_KEYS, constant_time_eq};
use super::key_set::KeySet;
use super::packet::AUTH_TAG_BYTES;
use crate::util::sync::IgnorePoison as _;

/// The longest record, in bytes without its length.
pub const MAX_SEALED_RECORD_BYTES: usize = 16 << 10;

const RECORD_KIND_DATA: u8 = 0;
const RECORD_KIND_KEY_PROOFS: u8 = 1;

/// A key id and its proof.
const KEY_PROOF_BYTES: usize = 4 + 32;

/// Why a stream is closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SealedStreamError {
    /// The other side holds none of the keys.
    #[error("the peer has no key in common with this node")]
    NoCommonKey,
    /// A handshake message or a record was changed, lost, repeated or forged.
    #[error("data from the peer failed authentication")]
    NotAuthentic,
    /// This node makes no more handshakes for now.
    #[error("the handshake rate limit was exceeded")]
    TooMany,
}

/// A stream after its handshake.
pub struct SealedStream {
    cipher: RecordCipher,
    hash: Vec<u8>,
    is_initiator: bool,
    first_key: KeyId,
    /// The last proofs of the other side.
    proofs: Mutex<Vec<u8>>,
}

impl SealedStream {
    pub(super) fn new(noise: NoiseHandshake, keys: &KeySet, key: &Key, has_connected: bool) -> Option<Self> {
        let (cipher, hash) = noise.finish()?;
        let stream = Self { cipher, hash, is_initiator: has_connected, first_key: key.id(), proofs: Mutex::default() };
        // The handshake has proved this key.
        *stream.peer_key_proofs() = [&key.id().0[..], &stream.key_proof(keys, key, !has_connected)].concat();
        Some(stream)
    }

    /// Splits the stream into its directions.
    pub fn split(self) -> (StreamRecordEncryptor, StreamRecordDecryptor, Arc<Self>) {
        let stream = Arc::new(self);
        let sealer = StreamRecordEncryptor { stream: Arc::clone(&stream), counter: 0, proved: vec![stream.first_key] };
        (sealer, StreamRecordDecryptor { stream: Arc::clone(&stream), counter: 0 }, stream)
    }

    /// Checks that the other side has proved one of these keys. Call this when they change.
    pub fn verify_peer_key(&self, keys: &KeySet) -> Result<(), SealedStreamError> {
        let is_valid = |[a, b, c, d, proof @ ..]: &[u8; KEY_PROOF_BYTES]| {
            let key = keys.preferred_common_key([KeyId([*a, *b, *c, *d])].into_iter());
            key.is_some_and(|key| constant_time_eq(proof, &self.key_proof(keys, key, !self.is_initiator)))
        };
        if self.peer_key_proofs().as_chunks().0.iter().any(is_valid) {
            Ok(())
        } else {
            Err(SealedStreamError::NoCommonKey)
        }
    }

    /// The proofs of the two sides differ, so that neither can send back what it received.
    fn key_proof(&self, keys: &KeySet, key: &Key, has_connected: bool) -> [u8; 32] {
        *key.derive("stream proof", keys.cluster_name(), [&self.hash, &[u8::from(has_connected)]]).bytes()
    }

    fn peer_key_proofs(&self) -> MutexGuard<'_, Vec<u8>> {
        self.proofs.lock().ignore_poison()
    }
}

/// Makes the records of one direction.
pub struct StreamRecordEncryptor {
    stream: Arc<SealedStream>,
    counter: u64,
    proved: Vec<KeyId>,
}

impl StreamRecordEncryptor {
    /// Appends the records that carry `data`.
    pub fn seal(&mut self, mut data: impl Buf, records: &mut Vec<u8>) {
        const MAX_BODY_BYTES: usize = MAX_SEALED_RECORD_BYTES - AUTH_TAG_BYTES - 1;
        records.reserve(data.remaining() + data.remaining().div_ceil(MAX_BODY_BYTES) * (2 + 1 + AUTH_TAG_BYTES));
        let mut text = Vec::with_capacity(data.remaining().min(MAX_BODY_BYTES) + 1);
        while data.has_remaining() {
            text.clear();
            text.put((&mut data).take(MAX_BODY_BYTES));
            text.push(RECORD_KIND_DATA);
            self.append_record(&text, records);
        }
    }

    /// Appends the proofs of these keys, unless the other side has them. Call this first, and when the keys change.
    pub fn append_key_proofs(&mut self, keys: &KeySet, records: &mut Vec<u8>) {
        if std::mem::replace(&mut self.proved, keys.ids()) != self.proved {
            let proof =
                |key: &Key| key.id().0.into_iter().chain(self.stream.key_proof(keys, key, self.stream.is_initiator));
            let text: Vec<u8> = keys.keys().iter().flat_map(proof).chain([RECORD_KIND_KEY_PROOFS]).collect();
            self.append_record(&text, records);
        }
    }

    /// Appends a record with any plaintext that fits.
    pub fn append_record(&mut self, text: &[u8], records: &mut Vec<u8>) {
        records.put_u16(u16::try_from(text.len() + AUTH_TAG_BYTES).expect("a record is short"));
        let start = records.len();
        records.resize(start + text.len() + AUTH_TAG_BYTES, 0);
        self.stream.cipher.encrypt(self.counter, text, &mut records[start..]).expect("2⁶⁴ records take centuries");
        self.counter += 1;
    }
}

/// Opens the records of the other direction. After an error it is of no more use.
pub struct StreamRecordDecryptor {
    stream: Arc<SealedStream>,
    counter: u64,
}

impl StreamRecordDecryptor {
    /// Takes all whole records out of `records`, and appends their data to `data`. `keys` gives the present keys.
    pub fn open(
        &mut self,
        records: &mut BytesMut,
        data: &mut BytesMut,
        keys: impl Fn() -> KeySet,
    ) -> Result<(), SealedStreamError> {
        while let Some((length, rest)) = records.split_first_chunk() {
            let length = usize::from(u16::from_be_bytes(*length));
            if !(AUTH_TAG_BYTES + 1..=MAX_SEALED_RECORD_BYTES).contains(&length) {
                return Err(SealedStreamError::NotAuthentic);
            }
            let Some(record) = rest.get(..length) else { break };
            let start = data.len();
            data.resize(start + length, 0);
            let kept = self.open_record(record, &mut data[start..], &keys);
            data.truncate(start + kept.unwrap_or(0));
            kept?;
            records.advance(2 + length);
        }
        Ok(())
    }

    /// Returns how many bytes of `text` are data.
    fn open_record(
        &mut self,
        record: &[u8],
        text: &mut [u8],
        keys: impl Fn() -> KeySet,
    ) -> Result<usize, SealedStreamError> {
        let length = self.stream.cipher.decrypt(self.counter, record, text).ok_or(SealedStreamError::NotAuthentic)?;
        self.counter += 1;
        match &text[..length] {
            [data @ .., RECORD_KIND_DATA] => Ok(data.len()),
            [proofs @ .., RECORD_KIND_KEY_PROOFS] if proofs.len() <= MAX_CLUSTER_KEYS * KEY_PROOF_BYTES => {
                *self.stream.peer_key_proofs() = proofs.to_vec();
                self.stream.verify_peer_key(&keys()).map(|()| 0)
            }
            _ => Err(SealedStreamError::NotAuthentic),
        }
    }
}
