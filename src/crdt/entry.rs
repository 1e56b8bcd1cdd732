//! The entry that wins a key.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::codec::BorrowedBytes;
use super::{Dot, EntryMeta, Rank, Record, RowKey, Value};
use crate::id::ReplicaId;
use crate::time::Stamp;

/// The winner of one key: a value or, if it was removed, a tombstone.
///
/// `stamp` is when the operation was issued. It decides when a tombstone is collected, and breaks ties between equal
/// ranks. The rank is usually derived from `stamp`, with two exceptions. A put over an entry from a far future ranks
/// above that entry, though its own stamp comes from a correct clock and is below. An entry that was given a new dot,
/// and with it a new stamp, keeps its rank.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Entry {
    /// The write that made it.
    pub dot: Dot,
    /// When it was issued, or when it was given its present dot.
    pub stamp: Stamp,
    /// [`Rank::time`].
    pub rank_time: Stamp,
    /// [`Rank::author`].
    pub rank_author: ReplicaId,
    /// When the value expires or expired; the entry then becomes a tombstone by itself. `None` if it never
    /// expires, and for every removal.
    pub expires: Option<Stamp>,
    /// The value, or `None` for a tombstone.
    pub value: Option<Value>,
}

impl Entry {
    /// The rank of this entry.
    pub fn rank(&self) -> Rank {
        self.meta().rank()
    }

    /// This entry without its value.
    #[inline]
    pub fn meta(&self) -> EntryMeta {
        let Self { dot, stamp, rank_time, rank_author, expires, ref value } = *self;
        EntryMeta { dot, stamp, rank_time, rank_author, expires, is_tombstone: value.is_none() }
    }

    /// Whether it is a removal.
    pub fn is_tombstone(&self) -> bool {
        self.value.is_none()
    }
}

impl EntryMeta {
    pub(super) fn with_value(self, value: Option<Value>) -> Entry {
        let Self { dot, stamp, rank_time, rank_author, expires, .. } = self;
        Entry { dot, stamp, rank_time, rank_author, expires, value }
    }
}

impl Record {
    /// The record of a key and its entry. If both are unchanged parts of one record, returns that
    /// record; otherwise makes a new one.
    #[inline]
    pub fn from_key_and_entry(key: &RowKey, entry: &Entry) -> Self {
        let value_is_its = entry.value.as_ref().is_none_or(|value| value.0.ptr_eq(&key.0));
        if value_is_its && key.0.meta() == entry.meta() {
            key.0.clone()
        } else {
            Self::new(key, entry.meta(), entry.value.as_deref().unwrap_or_default())
        }
    }

    /// The entry, with a handle to the value.
    #[inline]
    pub fn entry(&self) -> Entry {
        self.meta().with_value(self.value_handle())
    }
}

/// An entry as it is encoded. It contains the rank only if that does not follow from stamp and author.
#[derive(Serialize, Deserialize)]
pub(crate) struct EncodedEntry<V> {
    dot: Dot,
    stamp: Stamp,
    rank: Option<(Stamp, ReplicaId)>,
    expires: Option<Stamp>,
    value: Option<V>,
}

impl<V> EncodedEntry<V> {
    /// Splits the entry into metadata and value. Fails if a shorter encoding exists, because no replica sends such an
    /// entry.
    pub(crate) fn into_meta_and_value(self) -> Result<(EntryMeta, Option<V>), &'static str> {
        let Self { dot, stamp, rank, expires, value } = self;
        let (rank_time, rank_author) = rank.unwrap_or((stamp, dot.replica));
        let meta = EntryMeta { dot, stamp, rank_time, rank_author, expires, is_tombstone: value.is_none() };
        if rank.is_some() && meta.has_default_rank() {
            Err("an entry is not in normal form")
        } else {
            Ok((meta, value))
        }
    }
}

impl Serialize for Entry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { dot, stamp, rank_time, rank_author, expires, ref value } = *self;
        let rank = (!self.meta().has_default_rank()).then_some((rank_time, rank_author));
        EncodedEntry { dot, stamp, rank, expires, value: value.as_ref() }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (meta, value) = EncodedEntry::<BorrowedBytes<'de>>::deserialize(deserializer)?
            .into_meta_and_value()
            .map_err(serde::de::Error::custom)?;
        Ok(meta.with_value(value.map(|bytes| Value::from(&bytes[..]))))
    }
}
