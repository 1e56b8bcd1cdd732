//! The bytes of a value in a message, in a presence entry, or in a state that is handed over.
//!
//! ```text
//!   plain    value by positions (postcard)
//!   marked   MARK │ encoding (1 byte) │ length (2 bytes, little endian) │ trace context │ value
//! ```
//!
//! The bytes say how they are read, so a reader takes both encodings whatever it has declared, and all that lies
//! between writer and reader passes them on unread.

use std::any::type_name;
use std::fmt;

use serde::de::DeserializeOwned;

use super::bounded_decode::ValueDecodeError;
use super::dropped_fields::DroppedFields;
use super::dual_encoding::DualEncoding;
use super::encoded_bytes::EncodedBytes;
use super::form::Form;
use super::format::{Format, MessagePack, Postcard};
use super::row_codec::RowError;
use super::value_error::ValueCause;

/// It begins with a varint that postcard never writes. Only raw bytes or a float can begin alike, and such a value is
/// marked too, so that no one can choose a value that is read as another.
const MARK: [u8; 7] = *b"\x80\x00\xd7uNi\xb5";

const POSITION_LIMITS: &str = "with the positional encoding, a message cannot use `#[serde(tag)]`, `untagged`, \
                               `flatten`, `skip_serializing_if` or types such as `serde_json::Value`";

/// How the fields and variants of a value are told apart. The numbers are those on the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MessageEncoding {
    Positions = 0,
    Names = 1,
    /// With names, and all parts but strings of bytes in their readable form. Only for handlers and topics: their
    /// senders cannot decode a value, and so cannot mix the forms as `round_trip.rs` does.
    ReadableNames = 2,
    /// The same, with the compact forms beside it: see `dual_encoding.rs`.
    DualEncoding = 3,
}

/// The parts of an encoded message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct MessageParts<'a> {
    pub(crate) encoding: MessageEncoding,
    /// Empty if there is none.
    pub(crate) trace_context: &'a [u8],
    pub(crate) value: &'a [u8],
}

/// Bytes are no value of a type.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DecodeError {
    type_name: &'static str,
    pub(crate) cause: DecodeCause,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum DecodeCause {
    /// With the number of bytes. Positions do not tell what differs.
    OtherPositions(usize),
    /// The type can only be decoded from names.
    NeedsNames,
    /// With the text of serde.
    OtherNames(String),
    /// A value that was never encoded has another type.
    OtherLocalType,
    /// The value of this field would be lost.
    UnknownField(String),
}

impl MessageEncoding {
    fn decode_error(self, type_name: &'static str, failure: ValueDecodeError, bytes: usize) -> DecodeError {
        let cause = if failure.cause == ValueCause::NeedsNames {
            DecodeCause::NeedsNames
        } else if self == Self::Positions {
            DecodeCause::OtherPositions(bytes)
        } else {
            DecodeCause::OtherNames(failure.into_text())
        };
        DecodeError { type_name, cause }
    }

    #[inline]
    pub(super) fn mark(self, bytes: &mut EncodedBytes) {
        if self != Self::Positions || bytes.starts_with(&MARK) {
            bytes.prepend(&self.header(0));
        }
    }

    fn header(self, trace_context_bytes: u16) -> [u8; MARK.len() + 3] {
        let [low, high] = trace_context_bytes.to_le_bytes();
        let mut header = [0; MARK.len() + 3];
        header[..MARK.len()].copy_from_slice(&MARK);
        header[MARK.len()..].copy_from_slice(&[self as u8, low, high]);
        header
    }
}

/// Decodes a value that has no mark, and is always positional. No other decoder is compiled for its type.
pub(crate) fn decode_by_position<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    Postcard::decode(bytes).map_err(|why| MessageEncoding::Positions.decode_error(type_name::<T>(), why, bytes.len()))
}

/// The same for a value that always has names. Adds the fields that `T` does not have to `dropped`.
pub(crate) fn decode_by_name<T: DeserializeOwned>(bytes: &[u8], dropped: &mut DroppedFields) -> Result<T, DecodeError> {
    let result = MessagePack::decode_noting_drops(bytes, dropped);
    result.map_err(|why| MessageEncoding::Names.decode_error(type_name::<T>(), why, bytes.len()))
}

/// Decodes a value in either encoding.
pub(crate) fn decode_message<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    MessageParts::split(bytes).decode(&mut DroppedFields::default())
}

/// As [`decode_message`], for the row of a presence entry.
pub(crate) fn decode_entry<T: DeserializeOwned>(row: &[u8]) -> Result<T, RowError> {
    decode_message(row).map_err(|why| RowError::Decode { what: "value", why: why.to_string() })
}

/// Makes a value that postcard has encoded fit for [`decode_message`].
pub(crate) fn mark_if_ambiguous(value: Vec<u8>) -> Vec<u8> {
    if !value.starts_with(&MARK) {
        return value;
    }
    MessageParts { encoding: MessageEncoding::Positions, trace_context: &[], value: &value }.join()
}

impl<'a> MessageParts<'a> {
    pub(crate) fn split(bytes: &'a [u8]) -> Self {
        let plain = Self { encoding: MessageEncoding::Positions, trace_context: &[], value: bytes };
        Self::split_marked(bytes).unwrap_or(plain)
    }

    fn split_marked(bytes: &'a [u8]) -> Option<Self> {
        let (&[encoding, low, high], rest) = bytes.strip_prefix(&MARK)?.split_first_chunk()?;
        let encodings = [
            MessageEncoding::Positions,
            MessageEncoding::Names,
            MessageEncoding::ReadableNames,
            MessageEncoding::DualEncoding,
        ];
        let encoding = *encodings.get(usize::from(encoding))?;
        let (trace_context, value) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
        Some(Self { encoding, trace_context, value })
    }

    pub(crate) fn decode<T: DeserializeOwned>(self, dropped: &mut DroppedFields) -> Result<T, DecodeError> {
        let result = match self.encoding {
            MessageEncoding::Positions => Postcard::decode(self.value),
            MessageEncoding::Names => MessagePack::decode_noting_drops(self.value, dropped),
            MessageEncoding::ReadableNames => MessagePack::read_noting_drops(self.value, Form::Readable, dropped),
            MessageEncoding::DualEncoding => DualEncoding::decode(self.value, dropped),
        };
        result.map_err(|why| self.encoding.decode_error(type_name::<T>(), why, self.value.len()))
    }

    /// The bytes of the message. They are plain if they can be.
    pub(crate) fn join(self) -> Vec<u8> {
        let is_positional = self.encoding == MessageEncoding::Positions;
        if is_positional && self.trace_context.is_empty() && !self.value.starts_with(&MARK) {
            return self.value.to_vec();
        }
        let length = u16::try_from(self.trace_context.len()).unwrap_or(0);
        [&self.encoding.header(length), &self.trace_context[..length.into()], self.value].concat()
    }
}

impl DecodeError {
    pub(crate) fn of<T>(cause: DecodeCause) -> Self {
        Self { type_name: type_name::<T>(), cause }
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let type_name = self.type_name;
        match &self.cause {
            DecodeCause::OtherPositions(bytes) => write!(f, "{bytes} bytes that are not a valid {type_name}"),
            DecodeCause::NeedsNames => write!(f, "a {type_name} cannot be deserialized; {POSITION_LIMITS}"),
            // serde quotes the value, which may be long.
            DecodeCause::OtherNames(why) => write!(f, "a value that is not a valid {type_name} ({why:.200})"),
            DecodeCause::OtherLocalType => write!(f, "a value sent within this node whose type is not {type_name}"),
            DecodeCause::UnknownField(path) => {
                write!(f, "a value with the field `{path}`, which the receiver's {type_name} does not have")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde::{Deserialize, Serialize};

    use super::MessageEncoding::{Names, Positions};
    use super::*;
    use crate::values::codec::message_encoder::MessageEncoder;

    const POSITIONS: MessageEncoder = MessageEncoder::POSITIONS;

    #[test]
    fn the_bytes_between_nodes_stay() {
        assert_eq!(POSITIONS.encode_unchecked(&300_u32).unwrap(), [0xac, 2]);
        let named = MessageEncoder::new(true, usize::MAX).encode_unchecked(&Ok::<_, ()>(7_u32)).unwrap();
        assert_eq!(named, b"\x80\x00\xd7uNi\xb5\x01\x00\x00\x81\xa2Ok\x07");
        let traced = MessageParts { encoding: Positions, trace_context: b"abc", value: &[7] };
        assert_eq!(traced.join(), b"\x80\x00\xd7uNi\xb5\x00\x03\x00abc\x07");
    }

    #[test]
    fn a_value_that_begins_with_the_mark_is_not_read_as_another() {
        #[derive(Serialize, Deserialize, PartialEq, Debug)]
        struct Upload {
            id: [u8; 12],
            #[serde(default)]
            size: u8,
        }
        let mut id = [0; 12];
        id[..7].copy_from_slice(&MARK);
        id[7] = Names as u8;
        let upload = Upload { id, size: 1 };
        assert_eq!(decode_message::<Upload>(&POSITIONS.encode_unchecked(&upload).unwrap()), Ok(upload));
    }

    proptest! {
        #[test]
        fn parts_survive_whatever_they_hold(is_named: bool, is_marked: bool, trace_context: Vec<u8>, rest: Vec<u8>) {
            let value = [if is_marked { &MARK[..] } else { &[] }, &rest].concat();
            let encoding = if is_named { Names } else { Positions };
            let parts = MessageParts { encoding, trace_context: &trace_context, value: &value };
            let joined = parts.join();
            prop_assert_eq!(MessageParts::split(&joined), parts);
        }
    }
}
