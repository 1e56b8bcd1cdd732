//! [`MessageEncoder`]: chooses how a message is written, and writes it.
//!
//! ```text
//!   by names ── comes back equal, and fits? ─ yes ─▶ send it
//!                    └─ no ─▶ by positions ── the same? ─ yes ─▶ send it, with one warning for each type
//!                                                 └─ no ─▶ by names if that decodes, else an error
//! ```

use std::any::type_name;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::dual_encoding::DualEncoding;
use super::encoded_bytes::EncodedBytes;
use super::extension::AllowedExtTypes;
use super::form::Form;
use super::format::{MessagePack, Postcard};
use super::message::{MessageEncoding, mark_if_ambiguous};
use super::msgpack::{is_binary, mix_forms};
use super::round_trip::{EncodeRules, ValueUsage, encode_as_key, encode_checked, encode_unchecked};
use super::value_error::ValueError;
use crate::util::deferred_log::log_once;
use crate::util::log::log;
use crate::util::text::Escaped;

/// A value that comes this close to its limit goes in one form, with which it may still fit.
const BOTH_FORMS_MARGIN_BYTES: usize = 1_024;

const HOW_TO_GET_NAMES: &str = "remove `.positional()`, or `const NAMED: bool = false` from the protocol";

/// What a sender knows when it encodes a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageEncoder {
    is_named: bool,
    /// The sender itself refuses a larger message.
    max_bytes: usize,
}

impl MessageEncoder {
    /// For the library's own types.
    pub(crate) const POSITIONS: Self = Self { is_named: false, max_bytes: usize::MAX };

    #[inline]
    pub(crate) fn new(is_named: bool, max_bytes: usize) -> Self {
        Self { is_named, max_bytes }
    }

    /// For a message whose size does not matter, because it stays on its node.
    pub(crate) fn without_limit(self) -> Self {
        Self { max_bytes: usize::MAX, ..self }
    }

    /// Encodes a value for [`decode_message`](super::message::decode_message). The error says why that is not
    /// possible. A short value by positions needs no allocation.
    #[inline]
    pub(crate) fn encode<T>(self, value: &T, usage: ValueUsage) -> Result<EncodedBytes, String>
    where
        T: Serialize + DeserializeOwned,
    {
        let rules = EncodeRules { usage, extensions: AllowedExtTypes::All, is_strict: self.is_named };
        let mut bytes = EncodedBytes::new();
        match write_marked(value, self.is_named, rules, &mut bytes) {
            Ok(()) if !self.is_named || bytes.len() <= self.max_bytes => Ok(bytes),
            Err(error) if !self.is_named => Err(describe_refusal(type_name::<T>(), &error)),
            by_names => {
                let write = |is_named, rules, bytes: &mut _| write_marked(value, is_named, rules, bytes);
                self.encode_otherwise(type_name::<T>(), &write, rules, by_names.map(|()| bytes))
            }
        }
    }

    #[cold]
    fn encode_otherwise(
        self,
        type_name: &'static str,
        write: &dyn Fn(bool, EncodeRules, &mut EncodedBytes) -> Result<(), ValueError>,
        strict: EncodeRules,
        by_names: Result<EncodedBytes, ValueError>,
    ) -> Result<EncodedBytes, String> {
        let encode = |is_named, rules| {
            let mut bytes = EncodedBytes::new();
            write(is_named, rules, &mut bytes).map(|()| bytes)
        };
        let lenient = EncodeRules { is_strict: false, ..strict };
        let mut by_names = by_names;
        let mut by_positions = encode(false, strict);
        if !self.fits(&by_positions) {
            by_names = encode(true, lenient);
            if !self.fits(&by_names) {
                by_positions = encode(false, lenient);
            }
        }
        if self.fits(&by_positions) {
            warn_of_positions(type_name, by_names.err());
            by_names = by_positions;
        }
        by_names.map_err(|error| describe_refusal(type_name, &error))
    }

    /// Encodes a value by names and without a mark, for a reader that takes nothing else.
    pub(crate) fn encode_unmarked<T>(value: &T, usage: ValueUsage) -> Result<Vec<u8>, String>
    where
        T: Serialize + DeserializeOwned,
    {
        let rules = EncodeRules { extensions: AllowedExtTypes::All, ..usage.into() };
        let mut bytes = EncodedBytes::new();
        let result = encode_checked::<T, MessagePack>(value, rules, &mut bytes);
        result.map_err(|error| describe_refusal(type_name::<T>(), &error))?;
        Ok(bytes.into_vec())
    }

    /// As [`encode`](Self::encode), for a type that may have no `Deserialize`.
    pub(crate) fn encode_unchecked<T: Serialize + ?Sized>(self, value: &T) -> Result<Vec<u8>, String> {
        let by_positions = || encode_by_position(value).map(mark_if_ambiguous);
        if !self.is_named {
            return by_positions();
        }
        let by_names = self.encode_names_unchecked(value);
        if !self.fits(&by_names)
            && let Some(bytes) = by_positions().ok().filter(|bytes| bytes.len() <= self.max_bytes)
        {
            warn_of_positions(type_name::<T>(), by_names.err());
            return Ok(bytes);
        }
        by_names.map(EncodedBytes::into_vec).map_err(|error| describe_refusal(type_name::<T>(), &error))
    }

    /// The value gets the simplest encoding that keeps it.
    fn encode_names_unchecked<T: Serialize + ?Sized>(self, value: &T) -> Result<EncodedBytes, ValueError> {
        let mut bytes = EncodedBytes::new();
        let mut encoding = MessageEncoding::Names;
        if encode_unchecked::<T, MessagePack>(value, Form::Compact, AllowedExtTypes::All, &mut bytes)? {
            let mut readable = EncodedBytes::new();
            encode_unchecked::<T, MessagePack>(value, Form::Readable, AllowedExtTypes::All, &mut readable)?;
            encoding = self.choose_forms(&mut bytes, &readable);
        }
        encoding.mark(&mut bytes);
        Ok(bytes)
    }

    /// Replaces the compact form in `bytes` by what is sent, and returns its encoding.
    fn choose_forms(self, bytes: &mut EncodedBytes, readable: &[u8]) -> MessageEncoding {
        let readable = mix_forms(bytes, readable, &|_, compact| is_binary(compact));
        let forms = DualEncoding::new(bytes, &readable);
        if !forms.differs_only_in_addresses() {
            let both = forms.encode();
            if both.len() + BOTH_FORMS_MARGIN_BYTES <= self.max_bytes {
                bytes.set_heap(both);
                return MessageEncoding::DualEncoding;
            }
            if !forms.has_address() {
                return MessageEncoding::Names;
            }
        }
        bytes.set_heap(readable);
        MessageEncoding::ReadableNames
    }

    #[inline]
    fn fits(self, encoded: &Result<EncodedBytes, ValueError>) -> bool {
        encoded.as_ref().is_ok_and(|bytes| bytes.len() <= self.max_bytes)
    }
}

#[inline]
fn write_marked<T>(value: &T, is_named: bool, rules: EncodeRules, bytes: &mut EncodedBytes) -> Result<(), ValueError>
where
    T: Serialize + DeserializeOwned,
{
    if is_named {
        encode_checked::<T, MessagePack>(value, rules, bytes)?;
        MessageEncoding::Names.mark(bytes);
    } else {
        encode_checked::<T, Postcard>(value, rules, bytes)?;
        MessageEncoding::Positions.mark(bytes);
    }
    Ok(())
}

/// Encodes a value by positions, without a mark and without a check.
pub(crate) fn encode_by_position<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, String> {
    let mut bytes = EncodedBytes::new();
    let result = encode_unchecked::<T, Postcard>(value, Form::Compact, AllowedExtTypes::None, &mut bytes);
    result.map_err(|error| describe_refusal(type_name::<T>(), &error))?;
    Ok(bytes.into_vec())
}

pub(crate) fn encode_entity_key<K: Serialize + ?Sized>(key: &K) -> Result<Vec<u8>, String> {
    let mut bytes = EncodedBytes::new();
    encode_as_key(key, &mut bytes).map_err(|error| describe_refusal(type_name::<K>(), &error))?;
    Ok(bytes.into_vec())
}

#[cold]
fn describe_refusal(type_name: &str, error: &ValueError) -> String {
    format!("a {type_name} cannot be sent: {}", error.describe(HOW_TO_GET_NAMES))
}

/// Without an error, the value was too large with names.
#[cold]
fn warn_of_positions(type_name: &'static str, error: Option<ValueError>) {
    log_once(format!("{type_name} by position"), move || {
        let why = error.map_or_else(|| "it is too large".to_owned(), |error| error.describe(""));
        log!(warn,
            parent: None, r#type = type_name, with_names = %Escaped(&why),
            "a message was sent by position, without names; a receiver with another version of its type may misread it"
        );
    });
}

#[cfg(test)]
mod tests;
