//! The two formats of values: by position in postcard, and with field names in MessagePack.

use std::any::type_name;
use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::bounded_decode::{DecodeState, ValueDecodeError};
use super::bounded_encode::EncodeGuard;
use super::dropped_fields::DroppedFields;
use super::encoded_bytes::EncodedBytes;
use super::extension::AllowedExtTypes;
use super::form::Form;
use super::value_error::{ValueCause, ValueError};

/// Whether MessagePack is first decoded from a slice, which is faster and gives the same values. That compiles the
/// `Deserialize` of each type a second time, so a debug build does without it, except in our own trials.
const HAS_SLICE_DECODER: bool = cfg!(any(not(debug_assertions), feature = "sabotage"));

pub(super) enum Postcard {}

pub(super) enum MessagePack {}

pub(super) trait Format: Sized {
    const HAS_NAMES: bool;

    #[inline]
    fn guard<T: ?Sized>(form: Form, extensions: AllowedExtTypes) -> EncodeGuard {
        EncodeGuard::new(type_name::<T>(), Self::HAS_NAMES, form, extensions)
    }

    /// Replaces `bytes` by the encoding of a value.
    fn write<T>(value: &T, guard: &EncodeGuard, bytes: &mut EncodedBytes) -> Result<(), ValueError>
    where
        T: Serialize + ?Sized;

    /// Serializes a value, and fails where it exceeds this length.
    fn write_up_to<T: Serialize>(value: &T, guard: &EncodeGuard, max_len: usize);

    fn read<T: DeserializeOwned>(bytes: &[u8], state: &DecodeState<'_>) -> Result<T, ValueDecodeError>;

    /// Reads the compact form.
    #[inline]
    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ValueDecodeError> {
        Self::read(bytes, &DecodeState::new(bytes, Form::Compact))
    }
}

impl Format for Postcard {
    const HAS_NAMES: bool = false;

    #[inline]
    fn write<T>(value: &T, guard: &EncodeGuard, bytes: &mut EncodedBytes) -> Result<(), ValueError>
    where
        T: Serialize + ?Sized,
    {
        if guard.attempt(|| bytes.try_set_inline(&guard.wrap(value))) {
            return Ok(());
        }
        match postcard::to_stdvec(&guard.wrap(value)) {
            Ok(encoded) => {
                bytes.set_heap(encoded);
                Ok(())
            }
            Err(error) => Err(guard.error(error.to_string())),
        }
    }

    fn write_up_to<T: Serialize>(value: &T, guard: &EncodeGuard, max_len: usize) {
        let _ = postcard::to_slice(&guard.wrap(value), &mut vec![0; max_len]);
    }

    #[inline]
    fn read<T: DeserializeOwned>(bytes: &[u8], state: &DecodeState<'_>) -> Result<T, ValueDecodeError> {
        let mut decoder = postcard::Deserializer::from_bytes(bytes);
        let decoded = state.decode(&mut decoder);
        let rest = decoder.finalize().unwrap_or_default().len();
        let offset = bytes.len() - rest;
        match decoded {
            Ok(value) => reject_trailing_bytes(value, rest),
            Err(postcard::Error::WontImplement) => Err(ValueDecodeError { offset, cause: ValueCause::NeedsNames }),
            Err(error) => Err(ValueDecodeError { offset: offset.saturating_sub(1), ..state.failure(&error) }),
        }
    }
}

impl Format for MessagePack {
    const HAS_NAMES: bool = true;

    fn write<T>(value: &T, guard: &EncodeGuard, bytes: &mut EncodedBytes) -> Result<(), ValueError>
    where
        T: Serialize + ?Sized,
    {
        bytes.set_heap(write_msgpack(value, guard, usize::MAX).map_err(|error| guard.error(error.to_string()))?);
        Ok(())
    }

    fn write_up_to<T: Serialize>(value: &T, guard: &EncodeGuard, max_len: usize) {
        let _ = write_msgpack(value, guard, max_len);
    }

    fn read<T: DeserializeOwned>(bytes: &[u8], state: &DecodeState<'_>) -> Result<T, ValueDecodeError> {
        let decoded = state.decode(&mut rmp_serde::Deserializer::new(state.msgpack_reader()));
        let value = decoded.map_err(|error| state.failure(&error))?;
        reject_trailing_bytes(value, bytes.len() - state.offset())
    }

    #[inline]
    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ValueDecodeError> {
        Self::decode_noting_drops(bytes, &mut DroppedFields::default())
    }
}

impl MessagePack {
    /// Reads the compact form, and adds the fields that `T` does not have to `dropped`.
    pub(super) fn decode_noting_drops<T>(bytes: &[u8], dropped: &mut DroppedFields) -> Result<T, ValueDecodeError>
    where
        T: DeserializeOwned,
    {
        if HAS_SLICE_DECODER && let Some(value) = DecodeState::decode_plain_msgpack(bytes) {
            return Ok(value);
        }
        Self::read_noting_drops(bytes, Form::Compact, dropped)
    }

    pub(super) fn read_noting_drops<T>(
        bytes: &[u8],
        form: Form,
        dropped: &mut DroppedFields,
    ) -> Result<T, ValueDecodeError>
    where
        T: DeserializeOwned,
    {
        let state = DecodeState::new(bytes, form);
        let result = Self::read(bytes, &state);
        state.add_dropped_fields(dropped);
        result
    }
}

fn write_msgpack<T: Serialize + ?Sized>(
    value: &T,
    guard: &EncodeGuard,
    max_len: usize,
) -> Result<Vec<u8>, rmp_serde::encode::Error> {
    let mut writer = LimitedWriter { bytes: Vec::with_capacity(256), max_len };
    rmp_serde::encode::write_named(&mut writer, &guard.wrap(value))?;
    Ok(writer.bytes)
}

#[inline]
fn reject_trailing_bytes<T>(value: T, rest: usize) -> Result<T, ValueDecodeError> {
    if rest == 0 {
        return Ok(value);
    }
    Err(ValueDecodeError {
        offset: usize::MAX,
        cause: ValueCause::NotDecoded(format!("{rest} trailing bytes after the value")),
    })
}

struct LimitedWriter {
    bytes: Vec<u8>,
    max_len: usize,
}

impl io::Write for LimitedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.bytes.len() + bytes.len() > self.max_len {
            return Err(io::ErrorKind::WriteZero.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
