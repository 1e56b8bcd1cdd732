//! Encodes a value of the application so that it comes back equal, or says why it would not. All paths use this.
//!
//! ```text
//!   encode ─▶ known shape? ─ yes ─▶ done; some usages decode it once
//!                 └─ no ─▶ decode, encode again ─┬─ equal ─▶ done, and the shape is known
//!                                                └─ mix the two forms ─┬─ equal ─▶ done
//!                                                                      └─ refuse, or warn if it decodes
//! ```
//!
//! The warning for a value that becomes `None` is logged once for each type and path.
//!
//! # The two forms
//!
//! Some types have a *compact* and a *readable* form: an `IpAddr` is `{"V4": [1, 2, 3, 4]}` or `"1.2.3.4"`. They ask
//! the serializer or deserializer which one applies, and ours say compact. But under `tag`, `untagged` and `flatten`,
//! serde reads from a buffer of its own, which always says readable (serde 2172). A serializer cannot see these
//! attributes. So the value is written in the readable form, and decoded. Each part that asks *our* deserializer
//! meanwhile is not buffered, and gets its compact form back. Readers need to know nothing of this, so those of all
//! releases can read it.

use std::cell::Cell;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::bounded_decode::{DecodeState, ValueDecodeError};
use super::bounded_encode::{EncodeGuard, HashCollections};
use super::encodable::{Encodable, InFormat};
use super::encoded_bytes::EncodedBytes;
use super::extension::AllowedExtTypes;
use super::form::Form;
use super::format::{Format, Postcard};
use super::msgpack::{is_byte_permutation, is_equal_but_for_nulls, mix_forms, offset_of_difference};
use super::value_error::{ValueCause, ValueError};

/// Where a value goes. That decides how much its check may cost, and what is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ValueUsage {
    /// A row whose type can always be decoded. It is not checked.
    StandardRow,
    /// A row, a state or a job. Each is decoded, since a `Deserialize` may refuse single values, as `try_from` does.
    Stored,
    /// The same, but each is also compared, and refused if it differs.
    Compared,
    /// It is compared, and found again by its bytes.
    SetElement,
    /// The same, but only a removal looks for it.
    BagElement,
    /// A message whose reader reports a failure. Only new shapes are decoded.
    Message,
    /// A message whose reader cannot do that, or that stays on its node. Each is decoded.
    DecodedMessage,
}

impl ValueUsage {
    pub(crate) fn stored(is_compared: bool) -> Self {
        if is_compared { Self::Compared } else { Self::Stored }
    }

    fn is_compared(self) -> bool {
        matches!(self, Self::Compared | Self::SetElement | Self::BagElement)
    }

    /// The type of a message may have had positions, which keep `Some(None)` and `None` apart.
    fn refuses_null_in_option(self) -> bool {
        matches!(self, Self::Message | Self::DecodedMessage)
    }
}

/// How one value is encoded.
#[derive(Clone, Copy)]
pub(super) struct EncodeRules {
    pub(super) usage: ValueUsage,
    pub(super) extensions: AllowedExtTypes,
    /// Whether a value is refused if it changes in any way, or has a field that its own type ignores.
    pub(super) is_strict: bool,
}

impl From<ValueUsage> for EncodeRules {
    #[inline]
    fn from(usage: ValueUsage) -> Self {
        Self { usage, extensions: AllowedExtTypes::None, is_strict: false }
    }
}

/// Replaces `bytes` by the encoding of a value.
#[inline]
pub(super) fn encode_checked<T, F>(value: &T, rules: EncodeRules, bytes: &mut EncodedBytes) -> Result<(), ValueError>
where
    T: Serialize + DeserializeOwned,
    F: Format,
{
    let usage = rules.usage;
    let mut guard = F::guard::<T>(Form::Compact, rules.extensions);
    guard.refuses_null_in_option = usage.refuses_null_in_option();
    guard.hash_collections = match usage {
        ValueUsage::SetElement => HashCollections::Refused,
        ValueUsage::BagElement => HashCollections::Logged,
        _ => HashCollections::Allowed,
    };
    if usage == ValueUsage::StandardRow {
        return F::write(value, &guard, bytes);
    }
    guard.track_shapes();
    F::write(value, &guard, bytes)?;
    let is_known = guard.round_trip_cache.are_all_known() && !usage.is_compared();
    if is_known && (usage == ValueUsage::Message || F::decode::<T>(bytes).is_ok()) {
        return Ok(());
    }
    if let Some(mixed) = examine(&InFormat::<T, F>::new(value), rules, bytes, &guard)? {
        bytes.set_heap(mixed);
    }
    Ok(())
}

/// Encodes a value whose type may have no `Deserialize`, and says whether serde might fail to read it from its buffer.
/// A compact form that is a string of bytes does not count: a `Uuid` reads that in any case.
#[inline]
pub(super) fn encode_unchecked<T, F>(
    value: &T,
    form: Form,
    extensions: AllowedExtTypes,
    bytes: &mut EncodedBytes,
) -> Result<bool, ValueError>
where
    T: Serialize + ?Sized,
    F: Format,
{
    let mut guard = F::guard::<T>(form, extensions);
    guard.refuses_null_in_option = true;
    F::write(value, &guard, bytes)?;
    Ok(guard.has_structured_compact_form())
}

/// Encodes the key of a row or an entity, or the group of a presence.
#[inline]
pub(super) fn encode_as_key<K: Serialize + ?Sized>(key: &K, bytes: &mut EncodedBytes) -> Result<(), ValueError> {
    let mut guard = Postcard::guard::<K>(Form::Compact, AllowedExtTypes::None);
    guard.hash_collections = HashCollections::Refused;
    Postcard::write(key, &guard, bytes)
}

/// Encodes a value that was read, only to compare it with others. So it need not come back.
pub(super) fn encode_for_comparison<T, F>(value: &T, extensions: AllowedExtTypes) -> Result<EncodedBytes, ValueError>
where
    T: Serialize + DeserializeOwned,
    F: Format,
{
    let mut bytes = EncodedBytes::new();
    match encode_checked::<T, F>(value, EncodeRules { extensions, ..ValueUsage::Stored.into() }, &mut bytes) {
        Ok(()) => Ok(bytes),
        Err(error) => InFormat::<T, F>::new(value).erased().to_bytes(Form::Compact, extensions).ok_or(error),
    }
}

/// Checks that a key by positions decodes, and to the same variants. With `is_compared`, it must have the same bytes
/// again. The key itself may have been of a borrowed type.
#[inline]
pub(super) fn check_key<K: Serialize + DeserializeOwned>(bytes: &[u8], is_compared: bool) -> Result<(), ValueError> {
    let state = DecodeState::new(bytes, Form::Compact);
    let key = Postcard::read::<K>(bytes, &state).map_err(ValueDecodeError::without_path)?;
    if !is_compared && !state.has_variant.get() {
        return Ok(());
    }
    compare_key(&InFormat::<K, Postcard>::new(&key), bytes, is_compared)
}

fn compare_key(key: &dyn Encodable, bytes: &[u8], is_compared: bool) -> Result<(), ValueError> {
    let refusal = |cause| ValueError { path: String::new(), cause };
    let mut again = EncodedBytes::new();
    key.write(&key.guard(Form::Compact, AllowedExtTypes::None), &mut again)?;
    if is_byte_permutation(bytes, &again) {
        Ok(())
    } else if has_shifted_variant(key, &again) {
        // A variant that another one has shifted to is behind the skipped one too.
        Err(refusal(ValueCause::OtherVariant))
    } else if is_compared {
        Err(refusal(ValueCause::Differs))
    } else {
        Ok(())
    }
}

/// Whether these positions of a value decode to other variants, or to none. serde counts a skipped variant when it
/// writes, but not when it reads. A value that has only lost parts, as a list without its duplicates, does not count.
#[cold]
fn has_shifted_variant(value: &dyn Encodable, bytes: &[u8]) -> bool {
    let variants_and_len = |value: &dyn Encodable| {
        let mut guard = value.guard(Form::Compact, AllowedExtTypes::None);
        guard.variants = Some(Cell::new(0));
        let mut bytes = EncodedBytes::new();
        let _ = value.write(&guard, &mut bytes);
        (guard.variants, bytes.len())
    };
    let mut has_shifted = true;
    let _ = value.read_another(bytes, &DecodeState::new(bytes, Form::Compact), &mut |decoded| {
        let (written, written_len) = variants_and_len(value);
        let (read, read_len) = variants_and_len(decoded);
        has_shifted = written != read && read_len >= written_len;
    });
    has_shifted
}

/// The value that some bytes must decode to. One form is not enough: the variants of an untagged enum may look alike
/// in it.
#[derive(Clone, Copy)]
struct Expected<'a> {
    value: &'a dyn Encodable,
    compact: &'a [u8],
    readable: Option<&'a [u8]>,
    is_equal: fn(&[u8], &[u8]) -> bool,
    rules: EncodeRules,
}

/// How an encoding fails to come back.
enum Mismatch {
    /// With the form in which the offset counts.
    NotDecoded(Form, ValueDecodeError),
    Differs(Form, usize),
}

/// Returns other bytes, if the value needs both forms.
#[inline(never)]
fn examine(
    value: &dyn Encodable,
    rules: EncodeRules,
    compact: &[u8],
    guard: &EncodeGuard,
) -> Result<Option<Vec<u8>>, ValueError> {
    let has_two_forms = value.has_names() && guard.has_two_forms();
    let readable = if has_two_forms { value.to_bytes(Form::Readable, rules.extensions) } else { None };
    let readable = readable.as_deref();
    let is_equal = if guard.has_null_in_option.get() { is_equal_but_for_nulls } else { is_byte_permutation };
    let expected = Expected { value, compact, readable, is_equal, rules };
    let Err(mut mismatch) = compare(compact, expected) else {
        guard.round_trip_cache.remember();
        return Ok(None);
    };
    let is_decodable = matches!(mismatch, Mismatch::Differs(..));
    // The compact form itself may lack something, as the scope of a socket address. No writer can change that.
    let is_compact_form_equal = matches!(mismatch, Mismatch::Differs(Form::Readable, _));
    if let Some(readable) = readable {
        match mix_and_compare(readable, expected) {
            Ok(mixed) => return Ok(Some(mixed)),
            // The first failure may be one that mixing has removed.
            Err(remaining) if !is_decodable => mismatch = remaining,
            Err(_) => {}
        }
    }
    let (form, offset, cause) = mismatch.into_cause(guard.has_wide_integer());
    let error = ValueError { path: value.path_at(form, rules.extensions, offset), cause };
    if is_decodable && !value.has_names() && has_shifted_variant(value, compact) {
        return Err(ValueError { cause: ValueCause::OtherVariant, ..error });
    }
    if !is_decodable || ((rules.usage.is_compared() || rules.is_strict) && !is_compact_form_equal) {
        return Err(error);
    }
    error.warn_once(value.type_name());
    Ok(None)
}

fn compare(bytes: &[u8], expected: Expected<'_>) -> Result<(), Mismatch> {
    let state = DecodeState::new(bytes, Form::Compact);
    let mut compared = Ok(());
    let read = expected.value.read_another(bytes, &state, &mut |decoded| {
        compared = match state.offset_of_ignored_field().filter(|_| expected.rules.is_strict) {
            Some(offset) => Err(Mismatch::Differs(Form::Compact, offset)),
            None => compare_forms(decoded, expected),
        };
    });
    read.map_err(|failure| Mismatch::NotDecoded(Form::Compact, failure))?;
    compared
}

fn compare_forms(decoded: &dyn Encodable, expected: Expected<'_>) -> Result<(), Mismatch> {
    let Expected { compact, readable, is_equal, rules, .. } = expected;
    for (form, expected) in [(Form::Compact, Some(compact)), (Form::Readable, readable)] {
        let Some(expected) = expected else { continue };
        let found = decoded.to_bytes(form, rules.extensions).unwrap_or_else(EncodedBytes::new);
        if !is_equal(expected, &found) {
            let offset = if decoded.has_names() { offset_of_difference(expected, &found) } else { usize::MAX };
            return Err(Mismatch::Differs(form, offset));
        }
    }
    Ok(())
}

fn mix_and_compare(readable: &[u8], expected: Expected<'_>) -> Result<Vec<u8>, Mismatch> {
    let compact = expected.compact;
    let state = DecodeState::new(readable, Form::Readable);
    let read = expected.value.read_another(readable, &state, &mut |_| {});
    read.map_err(|failure| Mismatch::NotDecoded(Form::Readable, failure))?;
    let unbuffered = state.into_offsets_that_asked();
    let mixed = mix_forms(compact, readable, &|offset, _| unbuffered.binary_search(&offset).is_ok());
    match compare(&mixed, expected) {
        Ok(()) => Ok(mixed),
        // No serialization has the offsets of mixed bytes.
        Err(Mismatch::NotDecoded(form, failure)) if mixed != compact => {
            Err(Mismatch::NotDecoded(form, ValueDecodeError { offset: usize::MAX, ..failure }))
        }
        Err(mismatch) => Err(mismatch),
    }
}

impl Mismatch {
    fn into_cause(self, has_wide_integer: bool) -> (Form, usize, ValueCause) {
        match self {
            Self::Differs(form, offset) => (form, offset, ValueCause::Differs),
            Self::NotDecoded(form, ValueDecodeError { offset, cause: ValueCause::NotDecoded(why) })
                if has_wide_integer && (why.contains("128") || why.contains("untagged")) =>
            {
                (form, offset, ValueCause::WideInteger(why))
            }
            Self::NotDecoded(form, ValueDecodeError { offset, cause }) => (form, offset, cause),
        }
    }
}

#[cfg(test)]
mod tests;
