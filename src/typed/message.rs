//! The bytes of a value in a message, in a presence entry, or in a state that is handed over.
//!
//! ```text
//!   plain    value by positions (postcard)                                        all releases read this
//!   marked   MARK │ encoding (1 byte) │ length (2 bytes, little endian) │ trace context │ value
//! ```
//!
//! The bytes say how they are read, so a reader takes both encodings whatever it has declared, and all that lies
//! between writer and reader passes them on unread.

use std::any::type_name;
use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::bounded_decode::{decode_msgpack, decode_postcard};
use super::bounded_encode::EncodeGuard;
use super::row_codec::{EncodedBytes, RowError, encode_postcard};

/// It begins with a varint that postcard never writes. Only raw bytes or a float can begin alike, and such a value is
/// marked too, so that no one can choose a value that is read as another.
const MARK: [u8; 7] = *b"\x80\x00\xd7uNi\xb5";

const POSITION_LIMITS: &str = "without field names, a message cannot use `#[serde(tag)]`, `untagged`, `flatten`, \
                               `skip_serializing_if` or types such as `serde_json::Value`";

/// How the fields and variants of a value are told apart. The numbers are those on the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MessageEncoding {
    Positions = 0,
    Names = 1,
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
}

impl MessageEncoding {
    pub(crate) const fn names_if(is_named: bool) -> Self {
        if is_named { Self::Names } else { Self::Positions }
    }

    /// Encodes a value without a mark, for a reader that knows the encoding. The error says why that is not possible.
    pub(crate) fn encode_unmarked<T: Serialize + ?Sized>(self, value: &T) -> Result<Vec<u8>, String> {
        match self {
            Self::Positions => encode_postcard(value)
                .map_err(|why| format!("a {} cannot be encoded ({why}); {POSITION_LIMITS}", type_name::<T>())),
            Self::Names => append_with_names(Vec::with_capacity(128), value),
        }
    }

    pub(crate) fn decode_unmarked<T: DeserializeOwned>(self, bytes: &[u8]) -> Result<T, DecodeError> {
        match self {
            Self::Positions => decode_postcard(bytes).map_err(|why| {
                let needs_names = why == postcard::Error::WontImplement.to_string();
                let cause =
                    if needs_names { DecodeCause::NeedsNames } else { DecodeCause::OtherPositions(bytes.len()) };
                DecodeError::of::<T>(cause)
            }),
            Self::Names => decode_msgpack(bytes).map_err(|why| DecodeError::of::<T>(DecodeCause::OtherNames(why))),
        }
    }

    /// Encodes a value for [`decode_message`].
    pub(crate) fn encode<T: Serialize + ?Sized>(self, value: &T) -> Result<Vec<u8>, String> {
        match self {
            Self::Positions => self.encode_unmarked(value).map(mark_if_ambiguous),
            Self::Names => append_with_names(self.begin_marked(&[], 256), value),
        }
    }

    /// As [`encode`](Self::encode), without an allocation for a short value by positions.
    #[inline]
    pub(crate) fn encode_inline<T: Serialize + ?Sized>(self, value: &T) -> Result<EncodedBytes, String> {
        let mut bytes = EncodedBytes::new();
        if self == Self::Names || !bytes.try_set_inline(value) || bytes.starts_with(&MARK) {
            bytes.set_heap(self.encode(value)?);
        }
        Ok(bytes)
    }

    /// As [`encode_inline`](Self::encode_inline), and checks that the bytes can be decoded. For a reader that cannot
    /// report that, and for a value that stays on its node.
    #[inline]
    pub(crate) fn encode_checked<T: Serialize + DeserializeOwned>(self, value: &T) -> Result<EncodedBytes, String> {
        let bytes = self.encode_inline(value)?;
        decode_message::<T>(&bytes).map_err(|why| why.to_string())?;
        Ok(bytes)
    }

    fn begin_marked(self, trace_context: &[u8], value_bytes: usize) -> Vec<u8> {
        let length = u16::try_from(trace_context.len()).unwrap_or(0);
        let mut bytes = Vec::with_capacity(MARK.len() + 3 + usize::from(length) + value_bytes);
        bytes.extend_from_slice(&MARK);
        bytes.push(self as u8);
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(&trace_context[..length.into()]);
        bytes
    }
}

/// Encodes a named value for readers that may not all take names. A value that needs names gets them in any case: those
/// readers could not decode it in any form.
pub(crate) fn encode_for_all<T>(value: &T, all_take_names: bool) -> Result<Vec<u8>, String>
where
    T: Serialize + DeserializeOwned,
{
    if !all_take_names && let Ok(bytes) = MessageEncoding::Positions.encode_checked(value) {
        return Ok(bytes.to_vec());
    }
    MessageEncoding::Names.encode(value)
}

/// Decodes a value in either encoding.
pub(crate) fn decode_message<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let parts = MessageParts::split(bytes);
    parts.encoding.decode_unmarked(parts.value)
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

fn append_with_names<T: Serialize + ?Sized>(mut bytes: Vec<u8>, value: &T) -> Result<Vec<u8>, String> {
    let guard = EncodeGuard::named_message();
    if let Err(error) = rmp_serde::encode::write_named(&mut bytes, &guard.wrap(value)) {
        let why = guard.refusal().unwrap_or_else(|| error.to_string());
        return Err(format!("a {} cannot be encoded ({why})", type_name::<T>()));
    }
    Ok(bytes)
}

impl<'a> MessageParts<'a> {
    pub(crate) fn split(bytes: &'a [u8]) -> Self {
        let plain = Self { encoding: MessageEncoding::Positions, trace_context: &[], value: bytes };
        Self::split_marked(bytes).unwrap_or(plain)
    }

    fn split_marked(bytes: &'a [u8]) -> Option<Self> {
        let (&[encoding, low, high], rest) = bytes.strip_prefix(&MARK)?.split_first_chunk()?;
        let encoding = *[MessageEncoding::Positions, MessageEncoding::Names].get(usize::from(encoding))?;
        let (trace_context, value) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
        Some(Self { encoding, trace_context, value })
    }

    /// The bytes of the message. They are plain if they can be.
    pub(crate) fn join(self) -> Vec<u8> {
        let is_positional = self.encoding == MessageEncoding::Positions;
        if is_positional && self.trace_context.is_empty() && !self.value.starts_with(&MARK) {
            return self.value.to_vec();
        }
        let mut bytes = self.encoding.begin_marked(self.trace_context, self.value.len());
        bytes.extend_from_slice(self.value);
        bytes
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
            DecodeCause::OtherPositions(bytes) => write!(f, "{bytes} bytes that are no {type_name}"),
            DecodeCause::NeedsNames => write!(f, "a {type_name} cannot be decoded; {POSITION_LIMITS}"),
            // serde quotes the value, which may be long.
            DecodeCause::OtherNames(why) => write!(f, "a value that is no {type_name} ({why:.200})"),
            DecodeCause::OtherLocalType => write!(f, "a value of another type than {type_name} on this very node"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde::Deserialize;

    use super::MessageEncoding::{Names, Positions};
    use super::*;

    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct Grant {
        id: [u8; 25],
        is_admin: bool,
    }

    #[test]
    fn the_bytes_between_nodes_stay() {
        assert_eq!(Positions.encode(&300_u32).unwrap(), [0xac, 2]);
        let named = Names.encode(&Ok::<_, ()>(7_u32)).unwrap();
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
        assert_eq!(decode_message::<Upload>(&Positions.encode(&upload).unwrap()), Ok(upload));
    }

    #[test]
    fn an_option_that_would_arrive_as_none_is_refused() {
        #[derive(Serialize)]
        struct Inner(Option<u8>);
        for refused in [Names.encode(&Some(None::<u8>)), Names.encode(&Some(())), Names.encode(&Some(Inner(None)))] {
            assert!(refused.unwrap_err().contains("would arrive as `None`"));
        }
        let kept = (Some(Some(1_u8)), Some(vec![None::<u8>]), Some(Ok::<_, ()>(None::<u8>)), None::<()>);
        assert_eq!(decode_message(&Names.encode(&kept).unwrap()), Ok(kept));
        assert!(Names.encode(&Some(serde_json::Value::Null)).is_ok());
    }

    #[test]
    fn positions_are_used_for_all_only_if_they_can_be_read() {
        let encoding = |bytes: Result<Vec<u8>, String>| MessageParts::split(&bytes.unwrap()).encoding;
        let grant = Grant { id: [0; 25], is_admin: false };
        assert_eq!(encoding(encode_for_all(&grant, true)), Names);
        assert_eq!(encoding(encode_for_all(&grant, false)), Positions);
        assert_eq!(encoding(encode_for_all(&serde_json::json!({ "a": 1 }), false)), Names);
    }

    proptest! {
        #[test]
        fn parts_survive_whatever_they_hold(is_named: bool, is_marked: bool, trace_context: Vec<u8>, rest: Vec<u8>) {
            let value = [if is_marked { &MARK[..] } else { &[] }, &rest].concat();
            let encoding = MessageEncoding::names_if(is_named);
            let parts = MessageParts { encoding, trace_context: &trace_context, value: &value };
            let joined = parts.join();
            prop_assert_eq!(MessageParts::split(&joined), parts);
        }
    }
}
