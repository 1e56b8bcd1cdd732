//! Rows, the unit of every delta. A row is complete and has its own dot.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::crdt::codec::{self, BorrowedBytes};
use crate::crdt::{Dot, EncodedEntry, Entry, Record, RowKey};
use crate::id::{ReplicaId, ValidatingStrVisitor};
use crate::time::{MAX_ACCEPTED_PEER_TIME_MS, Stamp};

/// The largest key, in bytes.
pub const MAX_KEY: usize = 1 << 10;

/// The largest value, in bytes.
pub const MAX_VALUE: usize = 64 << 10;

/// The table of markers for the authors that are being forgotten: the key is the replica id, the value is empty.
pub(in crate::store) const DEPARTED_AUTHORS_TABLE: &str = "_departed";

/// The author that a row of [`DEPARTED_AUTHORS_TABLE`] names.
pub(in crate::store) fn parse_departed_author_key(key: &[u8]) -> Option<ReplicaId> {
    Some(ReplicaId(u64::from_be_bytes(key.try_into().ok()?)))
}

/// The name of a table in a node's store, 1 to 128 bytes long.
///
/// A table whose name starts with `@` is an *owner table*: each key starts with a [`ReplicaId`], and only that replica
/// writes the key. All other tables are ordinary replicated tables. Names that start with `_` or `@` are reserved for
/// internal use.
///
/// # Examples
///
/// ```
/// # #[cfg(feature = "testkit")] {
/// use unisono::testkit::TableName;
///
/// let cars = TableName::new("cars")?;
/// assert!(!cars.is_reserved());
/// assert!(TableName::new("@claims")?.is_owner());
/// # }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableName(Arc<str>);

/// The error returned when a string is not a valid [`TableName`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TableNameError {
    /// The name is empty.
    #[error("the table name is empty; use 1 to {} bytes", TableName::MAX_BYTES)]
    Empty,
    /// The name is longer than [`TableName::MAX_BYTES`].
    #[error("the table name has {bytes} bytes; shorten it to at most {} bytes", TableName::MAX_BYTES)]
    TooLong {
        /// The length of the name, in bytes.
        bytes: usize,
    },
}

impl TableName {
    /// The maximum length of a table name, in bytes of UTF-8.
    pub const MAX_BYTES: usize = 128;

    /// Follows the name of a presence in the name of its owner table.
    pub(crate) const PRESENCE_SUFFIX: &str = "|live";

    /// Follows the name of a table in the name of the table that records its shapes.
    pub(crate) const SHAPE_SUFFIX: &str = "|shape";

    /// Creates a table name from a string.
    ///
    /// # Errors
    ///
    /// Returns a [`TableNameError`] if the string is empty, or longer than [`TableName::MAX_BYTES`].
    pub fn new(name: impl AsRef<str>) -> Result<Self, TableNameError> {
        let name = name.as_ref();
        match name.len() {
            0 => Err(TableNameError::Empty),
            bytes if bytes > Self::MAX_BYTES => Err(TableNameError::TooLong { bytes }),
            _ => Ok(Self(name.into())),
        }
    }

    /// The name of a system table, which is known to be valid.
    pub(crate) fn system(name: &'static str) -> Self {
        Self(name.into())
    }

    /// Returns the name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// As `==`, and faster for clones of one name, which adjacent rows mostly have.
    #[inline]
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self == other
    }

    /// Returns `true` if the name starts with `@`, which marks an owner table: each key belongs to one replica, and
    /// only that replica writes it.
    #[inline]
    pub fn is_owner(&self) -> bool {
        self.0.as_bytes().first() == Some(&b'@')
    }

    /// Returns `true` if the name is reserved for internal use, because it starts with `_` or `@`.
    #[inline]
    pub fn is_reserved(&self) -> bool {
        matches!(self.0.as_bytes().first(), Some(b'@' | b'_'))
    }

    /// Whether the table records the shapes of another one. It is replicated, stored and exported with that one.
    pub(crate) fn is_shape_table(&self) -> bool {
        self.0.ends_with(Self::SHAPE_SUFFIX)
    }

    /// Whether the rows are those that the application writes and sees.
    pub(crate) fn has_application_rows(&self) -> bool {
        !self.is_reserved() && !self.is_shape_table()
    }

    /// The name that the application gave to the table.
    pub(crate) fn application_name(&self) -> &str {
        self.0.split_once('|').map_or(&self.0, |(name, _)| name)
    }

    /// The table that records the shapes of the tables with this name; `None` if the name is too long.
    pub(crate) fn of_shapes(name: &str) -> Option<Self> {
        Self::new(format!("{name}{}", Self::SHAPE_SUFFIX)).ok()
    }

    /// Whether the library decides how many rows the table has. The table of a presence has a reserved name, but the
    /// application fills it, and the engine does not read it.
    #[inline]
    pub(in crate::store) fn is_system(&self) -> bool {
        self.is_reserved() && !(self.is_owner() && self.0.ends_with(Self::PRESENCE_SUFFIX))
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}

impl Serialize for TableName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for TableName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer
            .deserialize_str(ValidatingStrVisitor { what: "the name of a table", check: |name: &str| Self::new(name) })
    }
}

impl TryFrom<String> for TableName {
    type Error = TableNameError;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        Self::new(name)
    }
}

impl From<TableName> for String {
    fn from(name: TableName) -> Self {
        name.as_str().to_owned()
    }
}

/// A row, the unit of every delta. It is complete and has its own dot.
///
/// Decoding limits how much memory is allocated. Whether the row is valid is checked when it is merged.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Row {
    /// Its table.
    pub table: TableName,
    /// Its key. In an owner table: 8 bytes of the owner's [`ReplicaId`], big-endian, then a name.
    pub key: RowKey,
    /// The entry, which competes with the present entry of this key.
    pub entry: Entry,
    /// Earlier writes of the same author to the same key that this row replaced. Only owner rows have any.
    pub replaced_seqs: Vec<u64>,
}

/// Decodes key, entry and value into one allocation, which the table keeps as it is.
impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct EncodedRow<'a> {
            table: TableName,
            #[serde(borrow)]
            key: BorrowedBytes<'a>,
            #[serde(borrow)]
            entry: EncodedEntry<BorrowedBytes<'a>>,
            #[serde(deserialize_with = "codec::bounded::<_, _, { Row::MAX_REPLACED_SEQS }>")]
            replaced_seqs: Vec<u64>,
        }
        let EncodedRow { table, key, entry, replaced_seqs: swallowed } = EncodedRow::deserialize(deserializer)?;
        let (meta, value) = entry.into_meta_and_value().map_err(serde::de::Error::custom)?;
        let record = Record::new(&key, meta, value.as_deref().unwrap_or_default());
        Ok(Self { replaced_seqs: swallowed, ..Self::from_owned_record(table, record) })
    }
}

impl Row {
    /// A row that shares a record of the table.
    pub(crate) fn from_record(table: TableName, record: &Record) -> Self {
        Self::from_owned_record(table, record.clone())
    }

    /// As [`from_record`](Self::from_record), for a caller that needs the record no more.
    #[inline]
    pub(crate) fn from_owned_record(table: TableName, record: Record) -> Self {
        Self { table, entry: record.entry(), key: record.into_key_handle(), replaced_seqs: Vec::new() }
    }

    /// The record of this row. If the row was made from a record, returns that record and copies nothing.
    #[inline]
    pub(in crate::store) fn to_record(&self) -> Record {
        Record::from_key_and_entry(&self.key, &self.entry)
    }

    /// Maximum number of earlier writes that one row lists as replaced.
    pub const MAX_REPLACED_SEQS: usize = 64;

    /// The highest valid stamp, at the end of the year 2200. A higher one is corrupt.
    pub(crate) const MAX_STAMP: Stamp = Stamp::from_millis(MAX_ACCEPTED_PEER_TIME_MS);

    /// The highest valid rank and expiry, in the year 6429. It leaves room above [`MAX_STAMP`](Self::MAX_STAMP) for the
    /// later writes that have to win over a row with that stamp.
    pub(in crate::store) const MAX_RANK: Stamp = Stamp(1 << 63);

    /// The maximum size of this row on the wire, in bytes.
    #[inline]
    pub fn max_encoded_bytes(&self) -> usize {
        const MAX_VARINT_BYTES: usize = 10;
        // Three length prefixes of at most 3 bytes, four tags, and at least three numbers of an entry.
        let Entry { dot, stamp, rank_time, rank_author, expires, value } = &self.entry;
        let rank = if (stamp, dot.replica) == (rank_time, *rank_author) { 0 } else { 2 };
        let numbers = 3 + rank + usize::from(expires.is_some());
        let fixed = 3 * 3 + 4 + numbers * MAX_VARINT_BYTES;
        let value = value.as_ref().map_or(0, |value| value.len());
        fixed + self.table.as_str().len() + self.key.len() + value + (1 + self.replaced_seqs.len()) * MAX_VARINT_BYTES
    }

    /// The owner of a row of an owner table.
    #[inline]
    pub fn owner(&self) -> Option<ReplicaId> {
        if self.table.is_owner() { split_owner_key(&self.key).map(|(owner, _)| owner) } else { None }
    }

    /// Whether a correct replica may have written this row.
    #[inline]
    pub(in crate::store) fn is_valid(&self) -> bool {
        let Entry { dot, stamp, rank_time, expires, value, .. } = &self.entry;
        let owner_is_sound = if self.table.is_owner() {
            self.owner() == Some(dot.replica) && self.replaced_seqs.iter().all(|seq| (1..dot.seq).contains(seq))
        } else {
            self.replaced_seqs.is_empty()
        };
        owner_is_sound
            && dot.seq > 0
            && (1..=MAX_KEY).contains(&self.key.len())
            && value.as_ref().is_none_or(|value| value.len() <= MAX_VALUE)
            && *stamp <= Self::MAX_STAMP
            && *rank_time <= Self::MAX_RANK
            && expires.is_none_or(|expires| expires <= Self::MAX_RANK)
            && self.replaced_seqs.len() <= Self::MAX_REPLACED_SEQS
    }

    /// The dots that this row covers besides its own.
    pub(in crate::store) fn replaced_dots(&self) -> impl Iterator<Item = Dot> + '_ {
        let replica = self.entry.dot.replica;
        self.replaced_seqs.iter().map(move |&seq| Dot { replica, seq })
    }
}

/// The key of an owner row.
pub fn encode_owner_row_key(owner: ReplicaId, name: &[u8]) -> Vec<u8> {
    [&owner.0.to_be_bytes(), name].concat()
}

/// The owner and the name in the key of an owner row; `None` if the key is too short.
pub fn split_owner_key(key: &[u8]) -> Option<(ReplicaId, &[u8])> {
    let (owner, name) = key.split_first_chunk::<8>()?;
    Some((ReplicaId(u64::from_be_bytes(*owner)), name))
}
