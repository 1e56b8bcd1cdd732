//! Compares and combines two encodings of a value in MessagePack, without its type.

use std::ops::Range;

use rmpv::Value;

/// The header of an array or a map, and its parts: the elements, or each key and value.
struct Container<'a> {
    header: &'a [u8],
    parts: Vec<&'a [u8]>,
}

impl<'a> Container<'a> {
    /// `bytes` are one whole value.
    fn split(bytes: &'a [u8]) -> Option<Self> {
        let header_len = match bytes.first()? {
            0x80..=0x9f => 1,
            0xdc | 0xde => 3,
            0xdd | 0xdf => 5,
            _ => return None,
        };
        let (header, mut rest) = bytes.split_at_checked(header_len)?;
        let mut parts = Vec::new();
        while !rest.is_empty() {
            let start = rest;
            rmpv::decode::read_value_ref(&mut rest).ok()?;
            parts.push(&start[..start.len() - rest.len()]);
        }
        Some(Self { header, parts })
    }

    /// Both, if they are containers of the same kind and length.
    fn split_alike(one: &'a [u8], other: &'a [u8]) -> Option<(Self, Self)> {
        Self::split(one).zip(Self::split(other)).filter(|(one, other)| one.header == other.header)
    }
}

/// Decides on a part, by its offset in the readable form and its bytes in the compact one.
type PartFilter<'a> = &'a dyn Fn(usize, &[u8]) -> bool;

/// Whether a value that begins with these bytes is a string of bytes.
pub(super) fn is_binary(value: &[u8]) -> bool {
    matches!(value.first(), Some(0xc4..=0xc6))
}

/// Takes some parts from `compact`, and all others from `readable`.
pub(super) fn mix_forms(compact: &[u8], readable: &[u8], stays_compact: PartFilter<'_>) -> Vec<u8> {
    let mut mixed = Vec::with_capacity(readable.len());
    append_mixed(&mut mixed, compact, readable, 0, stays_compact);
    mixed
}

fn append_mixed(
    mixed: &mut Vec<u8>,
    compact: &[u8],
    readable: &[u8],
    mut offset: usize,
    stays_compact: PartFilter<'_>,
) {
    if compact == readable || stays_compact(offset, compact) {
        return mixed.extend_from_slice(compact);
    }
    let Some((compact, readable)) = Container::split_alike(compact, readable) else {
        return mixed.extend_from_slice(readable);
    };
    mixed.extend_from_slice(readable.header);
    offset += readable.header.len();
    for (compact, readable) in compact.parts.into_iter().zip(readable.parts) {
        append_mixed(mixed, compact, readable, offset, stays_compact);
        offset += readable.len();
    }
}

/// Adds the smallest parts that differ: where each is in `readable`, and its compact form.
pub(super) fn find_differences<'a>(
    found: &mut Vec<(Range<usize>, &'a [u8])>,
    compact: &'a [u8],
    readable: &'a [u8],
    mut offset: usize,
) {
    if compact == readable {
        return;
    }
    let Some((compact, readable)) = Container::split_alike(compact, readable) else {
        return found.push((offset..offset + readable.len(), compact));
    };
    offset += readable.header.len();
    for (compact, readable) in compact.parts.into_iter().zip(readable.parts) {
        find_differences(found, compact, readable, offset);
        offset += readable.len();
    }
}

type MapEntries = Vec<(Value, Value)>;

/// Calls `visit` with the entries of each map in a value.
pub(super) fn for_each_map(value: &mut Value, visit: &mut dyn FnMut(&mut MapEntries)) {
    match value {
        Value::Map(entries) => {
            visit(entries);
            for (_, part) in entries {
                for_each_map(part, visit);
            }
        }
        Value::Array(parts) => {
            for part in parts {
                for_each_map(part, visit);
            }
        }
        _ => {}
    }
}

/// As [`is_byte_permutation`], but a field that is null counts as absent: `Some(Null)` may come back as a `None` that
/// is left out.
pub(super) fn is_equal_but_for_nulls(one: &[u8], other: &[u8]) -> bool {
    let without_nulls = |mut bytes: &[u8]| {
        let mut value = rmpv::decode::read_value(&mut bytes).ok()?;
        for_each_map(&mut value, &mut |fields| fields.retain(|(_, field)| !field.is_nil()));
        let mut shorter = Vec::new();
        rmpv::encode::write_value(&mut shorter, &value).ok().map(|()| shorter)
    };
    is_byte_permutation(one, other)
        || without_nulls(one).zip(without_nulls(other)).is_some_and(|(one, other)| is_byte_permutation(&one, &other))
}

/// The offset in `one` of the smallest part that has the first difference.
pub(super) fn offset_of_difference(one: &[u8], other: &[u8]) -> usize {
    let Some((one, other)) = Container::split_alike(one, other) else { return 0 };
    let mut offset = one.header.len();
    for (one, other) in one.parts.into_iter().zip(other.parts) {
        if !is_byte_permutation(one, other) {
            return offset + offset_of_difference(one, other);
        }
        offset += one.len();
    }
    0
}

/// Whether two encodings can stand for the same value. Only the order of their bytes may differ, because a `HashMap`
/// has no fixed order.
pub(super) fn is_byte_permutation(one: &[u8], other: &[u8]) -> bool {
    let histogram = |bytes: &[u8]| {
        let mut counts = [0_usize; 256];
        for byte in bytes {
            counts[usize::from(*byte)] += 1;
        }
        counts
    };
    one == other || (one.len() == other.len() && histogram(one) == histogram(other))
}
