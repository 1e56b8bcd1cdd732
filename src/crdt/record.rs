//! A row in one allocation, and the handles that share it.
//!
//! ```text
//!  RowKey ──┐   ┌────────┬────────┬─────┬─────┬───────┬────────────┬───────┬─────────┬──────┬───────┬─────┬───────┐
//!    Value ─┼──▶│  refs  │ length │ dot       │ stamp │ key length │ flags │ rank    │ rank │expires│ key │ value │
//!    Record ┘   │        │        │           │       │            │       │ time ?  │ author ?     │     │       │
//!               └────────┴────────┴───────────┴───────┴────────────┴───────┴─────────┴──────────────┴─────┴───────┘
//!                                                                           stored only if not the default
//! ```
//!
//! Each handle is one pointer. A lookup, a change, and a row on its way to another replica all point to what the table
//! holds, and copy nothing. The price is that a key keeps the value beside it alive: copy a key that is kept for long.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use triomphe::ThinArc;

use super::codec::BorrowedBytes;
use super::{Dot, EntryMeta};
use crate::id::ReplicaId;
use crate::time::Stamp;

/// The header of each record.
#[derive(Clone, Copy)]
struct RecordHeader {
    dot: Dot,
    stamp: Stamp,
    key_bytes: u32,
    flags: u8,
}

/// The rank is stored before the key, because it differs from the default: the entry's own stamp and author.
const FLAG_EXPLICIT_RANK: u8 = 1;
/// The expiry is stored before the key.
const FLAG_EXPIRES: u8 = 2;
/// There is no value.
const FLAG_TOMBSTONE: u8 = 4;

const RANK_BYTES: usize = 16;
const STAMP_BYTES: usize = 8;

/// A key with its entry.
#[derive(Clone)]
pub struct Record(ThinArc<RecordHeader, u8>);

impl Record {
    /// Copies a row into one allocation. For a removal, the value is ignored.
    ///
    /// # Panics
    ///
    /// If the key is longer than 4 GiB.
    pub fn new(key: &[u8], mark: EntryMeta, value: &[u8]) -> Self {
        // Most rows are short: they are assembled on the stack, without a temporary allocation.
        const STACK_BUFFER_BYTES: usize = 192;
        let mut rare = [0; RANK_BYTES + STAMP_BYTES];
        let mut rare_bytes = 0;
        let mut note = |word: u64| {
            rare[rare_bytes..rare_bytes + STAMP_BYTES].copy_from_slice(&word.to_le_bytes());
            rare_bytes += STAMP_BYTES;
        };
        let mut flags = 0;
        if !mark.has_default_rank() {
            flags |= FLAG_EXPLICIT_RANK;
            note(mark.rank_time.0);
            note(mark.rank_author.0);
        }
        if let Some(expires) = mark.expires {
            flags |= FLAG_EXPIRES;
            note(expires.0);
        }
        let value = if mark.is_tombstone { &[] } else { value };
        flags |= if mark.is_tombstone { FLAG_TOMBSTONE } else { 0 };
        let key_bytes = u32::try_from(key.len()).expect("a key of less than 4 GiB");
        let head = RecordHeader { dot: mark.dot, stamp: mark.stamp, key_bytes, flags };
        let total = rare_bytes + key.len() + value.len();
        if total > STACK_BUFFER_BYTES {
            return Self(ThinArc::from_header_and_slice(head, &[&rare[..rare_bytes], key, value].concat()));
        }
        let mut short = [0; STACK_BUFFER_BYTES];
        // A copy of fixed length needs no call. Key and value overwrite what is too much.
        short[..rare.len()].copy_from_slice(&rare);
        let rest = &mut short[rare_bytes..];
        rest[..key.len()].copy_from_slice(key);
        rest[key.len()..key.len() + value.len()].copy_from_slice(value);
        Self(ThinArc::from_header_and_slice(head, &short[..total]))
    }

    /// The bytes of the key.
    #[inline]
    pub fn key(&self) -> &[u8] {
        let from = self.optional_fields_len();
        &self.0.slice[from..from + self.key_len()]
    }

    /// The bytes of the value; `None` for a removal.
    #[inline]
    pub fn value(&self) -> Option<&[u8]> {
        (!self.is_tombstone()).then(|| self.value_slice())
    }

    /// Whether it marks a removal.
    #[inline]
    pub fn is_tombstone(&self) -> bool {
        self.header().flags & FLAG_TOMBSTONE != 0
    }

    /// How many bytes key and value have.
    #[inline]
    pub fn key_value_len(&self) -> usize {
        self.0.slice.len() - self.optional_fields_len()
    }

    /// The replica of its dot.
    #[inline]
    pub fn author(&self) -> ReplicaId {
        self.header().dot.replica
    }

    /// The write that made it.
    #[inline]
    pub(crate) fn dot(&self) -> Dot {
        self.header().dot
    }

    /// The entry without its value.
    #[inline(always)]
    pub fn meta(&self) -> EntryMeta {
        let RecordHeader { dot, stamp, flags, .. } = *self.header();
        let is_ranked = flags & FLAG_EXPLICIT_RANK != 0;
        EntryMeta {
            dot,
            stamp,
            rank_time: if is_ranked { Stamp(self.read_optional_field(0)) } else { stamp },
            rank_author: if is_ranked { ReplicaId(self.read_optional_field(STAMP_BYTES)) } else { dot.replica },
            expires: (flags & FLAG_EXPIRES != 0)
                .then(|| Stamp(self.read_optional_field(if is_ranked { RANK_BYTES } else { 0 }))),
            is_tombstone: flags & FLAG_TOMBSTONE != 0,
        }
    }

    /// A handle to the key.
    #[inline]
    pub fn key_handle(&self) -> RowKey {
        RowKey(self.clone())
    }

    /// As [`key_handle`](Self::key_handle), without a change of the reference count.
    #[inline]
    pub(crate) fn into_key_handle(self) -> RowKey {
        RowKey(self)
    }

    /// A handle to the value; `None` for a removal.
    #[inline]
    pub fn value_handle(&self) -> Option<Value> {
        (!self.is_tombstone()).then(|| Value(self.clone()))
    }

    #[inline]
    fn header(&self) -> &RecordHeader {
        &self.0.header.header
    }

    #[inline]
    fn key_len(&self) -> usize {
        usize::try_from(self.header().key_bytes).expect("it was a length before")
    }

    /// The length of the optional fields (rank and expiry), which are stored before the key.
    #[inline]
    fn optional_fields_len(&self) -> usize {
        let flags = self.header().flags;
        let rank = if flags & FLAG_EXPLICIT_RANK != 0 { RANK_BYTES } else { 0 };
        let expires = if flags & FLAG_EXPIRES != 0 { STAMP_BYTES } else { 0 };
        rank + expires
    }

    #[inline]
    fn read_optional_field(&self, from: usize) -> u64 {
        let bytes = self.0.slice[from..].first_chunk().expect("what the flags say is there");
        u64::from_le_bytes(*bytes)
    }

    #[inline]
    fn value_slice(&self) -> &[u8] {
        &self.0.slice[self.optional_fields_len() + self.key_len()..]
    }

    /// Whether both share one allocation.
    #[inline]
    pub(super) fn ptr_eq(&self, other: &Self) -> bool {
        std::ptr::eq(&raw const self.0.header, &raw const other.0.header)
    }

    /// A record that holds only bytes, with empty metadata.
    fn from_bytes_without_meta(key: &[u8], value: &[u8], removal: bool) -> Self {
        let (no_replica, never) = (ReplicaId(0), Stamp::default());
        let dot = Dot { replica: no_replica, seq: 0 };
        let mark = EntryMeta {
            dot,
            stamp: never,
            rank_time: never,
            rank_author: no_replica,
            expires: None,
            is_tombstone: removal,
        };
        Self::new(key, mark, value)
    }
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Record").field("key", &self.key()).field("entry", &self.entry()).finish()
    }
}

/// The bytes of a key. A handle: cloning copies no bytes.
#[derive(Clone)]
pub struct RowKey(pub(super) Record);

/// The encoded bytes of a table value. Dereferences to `[u8]`, and is reference-counted, so cloning copies no bytes.
#[derive(Clone)]
pub struct Value(pub(super) Record);

impl Deref for RowKey {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.0.key()
    }
}

impl Deref for Value {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.0.value_slice()
    }
}

impl From<&[u8]> for RowKey {
    fn from(bytes: &[u8]) -> Self {
        Self(Record::from_bytes_without_meta(bytes, &[], true))
    }
}

impl From<&[u8]> for Value {
    fn from(bytes: &[u8]) -> Self {
        Self(Record::from_bytes_without_meta(&[], bytes, false))
    }
}

/// Implements the traits by which a handle behaves like its bytes.
macro_rules! like_bytes {
    ($name:ident) => {
        impl AsRef<[u8]> for $name {
            fn as_ref(&self) -> &[u8] {
                self
            }
        }

        impl Borrow<[u8]> for $name {
            fn borrow(&self) -> &[u8] {
                self
            }
        }

        impl<const N: usize> From<&[u8; N]> for $name {
            fn from(bytes: &[u8; N]) -> Self {
                bytes.as_slice().into()
            }
        }

        impl<const N: usize> From<[u8; N]> for $name {
            fn from(bytes: [u8; N]) -> Self {
                bytes.as_slice().into()
            }
        }

        impl From<Vec<u8>> for $name {
            fn from(bytes: Vec<u8>) -> Self {
                bytes.as_slice().into()
            }
        }

        impl Default for $name {
            fn default() -> Self {
                [].as_slice().into()
            }
        }

        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                **self == **other
            }
        }

        impl Eq for $name {}

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        impl Ord for $name {
            fn cmp(&self, other: &Self) -> std::cmp::Ordering {
                (**self).cmp(&**other)
            }
        }

        impl std::hash::Hash for $name {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                (**self).hash(state);
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&**self, f)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_bytes(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Ok(BorrowedBytes::deserialize(deserializer)?[..].into())
            }
        }
    };
}

like_bytes!(RowKey);
like_bytes!(Value);

#[cfg(test)]
mod tests;
