//! The types of values that a table can have. They are markers in the type of the table.
//!
//! ```text
//!   Lww<V>             one row per key: the later write wins
//!   Set<T>, Bag<V>     a share per element and replica: an addition wins over a removal that did not see it
//!   Counter            a share per replica: the value is the sum of all shares
//!   MultiValue<V>      a share per replica: a write replaces the shares that it saw, concurrent ones stay
//!   Merge<C>           a share per replica: the value is all shares merged
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;

use crdts::CvRDT;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::values::codec::encoding::{Compact, Encoding, encode_compact_checked};
use crate::values::codec::from_json::parse_value;
use crate::values::codec::row_codec::{RowError, decode_value};
use crate::values::codec::to_json::to_json;
use crate::values::shape::{AppendedFields, Shape, read_resized};
use crate::values::shares::share::{DecodedReplicaShare, ReplicaShareLayout};

/// A last-writer-wins register: a table value type with one value per key.
///
/// Among concurrent writes, the one with the highest hybrid logical clock timestamp wins on all nodes. Use `Lww` for
/// rows that only one node writes at a time, and for values that are replaced as a whole. If several nodes add to one
/// value concurrently, additions are lost; use [`Counter`] or [`Set`] instead.
///
/// `Lww` is a marker type that is never instantiated, as in `Table<String, Lww<u32>>`. Use `Lww<Car, Named>` if the
/// value type [changes](crate::versions) by more than appended fields and variants, or if its serde attributes need
/// field names; see [`Named`](super::Named).
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::{Lww, Table};
///
/// let prices: Table<String, Lww<u32>> = cluster.table("prices")?;
/// prices.insert("hour", &150)?;
/// prices.insert("hour", &180)?;
/// assert_eq!(prices.get("hour"), Some(180));
/// # Ok(()) }).unwrap();
/// ```
#[doc(alias("LastWriterWins", "LwwRegister"))]
pub struct Lww<V, E = Compact>(PhantomData<fn() -> (V, E)>);

/// An add-wins (observed-remove) set: a table value type with a set of elements per key.
///
/// A removal affects only the insertions that its node has seen, so an element survives if one node adds it while
/// another removes it. The encoded key and element together can have at most 1,014 bytes.
///
/// `insert`, `remove` and `contains` take constant time on average, regardless of the size of the set. `get`, and each
/// change that `watch` returns, sort and deserialize the whole set; `watch_elements` returns single elements.
///
/// An element is stored as one row per node that added it. A few seconds after all members have these rows, they are
/// compacted into one. After compaction, a concurrent removal can win over an addition in one case: a node that was
/// evicted from the cluster rejoins, having removed the remaining row without seeing the others.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::{Set, Table};
///
/// let tags: Table<String, Set<String>> = cluster.table("tags")?;
/// tags.insert("B-AB 123", &"electric".into())?;
/// tags.insert("B-AB 123", &"blue".into())?;
/// tags.remove("B-AB 123", &"blue".into())?;
/// assert!(tags.get("B-AB 123").unwrap().contains("electric"));
/// assert!(!tags.contains("B-AB 123", &"blue".into()));
/// # Ok(()) }).unwrap();
/// ```
#[doc(alias("ORSet", "AddWinsSet"))]
pub struct Set<T>(PhantomData<fn() -> T>);

/// A table value type with several distinct values per key, like an Erlang table of type `bag`.
///
/// A bag is like a [`Set`], with the same costs, but its values need not implement `Ord`, and each can be as large as
/// any table value. Reads return the values sorted by their encoded bytes.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::{Table, table::Bag};
///
/// let stays: Table<String, Bag<(u32, u32)>> = cluster.table("stays")?; // plate -> (arrival, departure)
/// stays.insert("ABC 123", &(900, 930))?;
/// stays.insert("ABC 123", &(1_400, 1_445))?;
/// assert_eq!(stays.get("ABC 123").unwrap().len(), 2);
/// # Ok(()) }).unwrap();
/// ```
pub struct Bag<V>(PhantomData<fn() -> V>);

/// A distributed counter (PN-counter): a table value type with one `i64` per key.
///
/// All nodes can add and subtract concurrently, even during a network partition, and no update is lost. Each process
/// counts in its own row, and the counter's value is the sum of these rows. [`Table::add_for`](crate::Table::add_for)
/// creates a counter that expires.
///
/// The rows of processes that have left, are proven dead, or were replaced by a process with the same node name are
/// compacted into one row, usually within ten minutes. That row lists those processes for ten days, at about 35 bytes
/// each, so no count is duplicated or lost if a network partition heals within that time. These rows are not compacted:
///
/// - the rows of a host that stopped responding and whose node name is not reused, because it may still be counting;
/// - the rows beyond 1,500 processes per key in ten days.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::{Counter, Table};
///
/// let passages: Table<String, Counter> = cluster.table("passages")?;
/// passages.add("gate-1", 3)?;
/// passages.add("gate-1", -1)?;
/// assert_eq!(passages.get("gate-1"), Some(2));
/// # Ok(()) }).unwrap();
/// ```
#[doc(alias = "PNCounter")]
pub enum Counter {}

/// A multi-value register: a table value type that retains all concurrently written values of a key.
///
/// A write replaces the values that its node has seen. If two nodes write without having seen each other's write, both
/// values remain until the next write. Use this type if the application resolves conflicts itself.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::{Table, table::MultiValue};
///
/// let prices: Table<String, MultiValue<u32>> = cluster.table("prices")?;
/// prices.insert("hour", &150)?;
/// prices.insert("hour", &180)?;
/// assert_eq!(prices.get("hour"), Some(vec![180])); // several only after concurrent writes
/// # Ok(()) }).unwrap();
/// ```
#[doc(alias = "MVRegister")]
pub struct MultiValue<V>(PhantomData<fn() -> V>);

/// A table value type for any state-based CRDT: a type that implements [`crdts::CvRDT`], from the `crdts` crate or your
/// own.
///
/// Each process that writes a key stores the whole merged value in its own copy, and a read merges all copies. So a key
/// needs the size of its value once per writer. A write replaces the copies of processes that have left the cluster.
/// The encoded merged value can have at most 64 KiB.
///
/// Write with [`Table::apply`](crate::Table::apply). The [table guide](crate::table#the-crate-crdts) lists the `crdts`
/// types.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::{Table, crdts, table::Merge};
///
/// let seen: Table<String, Merge<crdts::GSet<String>>> = cluster.table("seen")?;
/// seen.apply("gate-1", |_, _| "B-AB 123".into())?; // the operation of a `GSet` is the element
/// seen.update("gate-1", |cars| cars.insert("B-CD 456".into()))?;
/// assert!(seen.get("gate-1").unwrap().contains(&"B-AB 123".to_owned()));
/// # Ok(()) }).unwrap();
/// ```
pub struct Merge<C>(PhantomData<fn() -> C>);

/// The CRDT type of a [`Table`](crate::Table): [`Lww`], [`Set`], [`Bag`], [`Counter`], [`MultiValue`] or [`Merge`].
///
/// This trait is sealed, because all nodes must merge values in the same way.
pub trait TableValue: sealed::SealedValue + 'static {
    /// The type that reading one key returns, such as `V` for `Lww<V>`, or `i64` for `Counter`.
    type Value: 'static;

    /// How its shares are stored; `None` if a value is a single row.
    #[doc(hidden)]
    const SHARES: Option<ReplicaShareLayout>;

    /// The suffix of the name of its store table, if its rows do not use the default encoding.
    #[doc(hidden)]
    const SUFFIX: Option<&'static str> = None;

    /// What nodes and disks compare to notice another type.
    #[doc(hidden)]
    fn type_name() -> &'static str {
        std::any::type_name::<Self>()
    }

    /// Decodes the value of a key from its row.
    #[doc(hidden)]
    fn read_row(row: &[u8]) -> Result<Self::Value, RowError> {
        let _ = row;
        Err(RowError::Decode { what: "value", why: "the value is stored as per-node CRDT shares".to_owned() })
    }

    /// The shape of its positional bytes; unknown if it has none that the application decides.
    #[doc(hidden)]
    fn shape() -> Shape {
        Shape::default()
    }

    /// Decodes a row with fewer or more fields, and returns the surplus ones too. The error is the index of an appended
    /// field without a default, if that is the cause.
    #[doc(hidden)]
    fn read_resized_row(row: &[u8], appended: AppendedFields) -> Result<(Self::Value, &[u8]), Option<usize>> {
        let _ = (row, appended);
        Err(None)
    }

    /// Combines the shares of a key into its value. There is at least one share.
    #[doc(hidden)]
    fn fold(shares: &[DecodedReplicaShare<'_>]) -> Result<Self::Value, RowError> {
        let _ = shares;
        Err(RowError::Decode { what: "value", why: "the value is not stored as per-node CRDT shares".to_owned() })
    }

    /// Whether the values are plain rows that can be decoded whatever they contain.
    #[doc(hidden)]
    fn is_always_decodable() -> bool {
        false
    }

    /// The JSON of a value.
    #[doc(hidden)]
    fn value_to_json(value: &Self::Value) -> Result<serde_json::Value, String>;

    /// Encodes a value that is given as JSON: each element of a set or a bag, and one part for the other forms.
    #[doc(hidden)]
    fn encode_json(text: &str) -> Result<Vec<Vec<u8>>, String>;

    /// The same parts of a value that was read.
    #[doc(hidden)]
    fn encode_value(value: &Self::Value) -> Result<Vec<Vec<u8>>, String>;
}

impl<V: Serialize + DeserializeOwned + 'static, E: Encoding> TableValue for Lww<V, E> {
    type Value = V;
    const SHARES: Option<ReplicaShareLayout> = None;
    const SUFFIX: Option<&'static str> = E::SUFFIX;

    fn is_always_decodable() -> bool {
        super::is_always_decodable::<V>()
    }

    fn value_to_json(value: &V) -> Result<serde_json::Value, String> {
        to_json(value)
    }

    fn encode_json(text: &str) -> Result<Vec<Vec<u8>>, String> {
        Self::encode_value(&parse_value(text)?)
    }

    fn encode_value(value: &V) -> Result<Vec<Vec<u8>>, String> {
        E::bytes(value, true).map(|bytes| vec![bytes.to_vec()]).map_err(|why| why.to_string())
    }

    fn read_row(row: &[u8]) -> Result<V, RowError> {
        E::value(row)
    }

    fn shape() -> Shape {
        if E::SUFFIX.is_none() { Shape::of::<V>() } else { Shape::default() }
    }

    fn read_resized_row(row: &[u8], appended: AppendedFields) -> Result<(V, &[u8]), Option<usize>> {
        if E::SUFFIX.is_none() { read_resized(row, appended) } else { Err(None) }
    }
}

impl<T: Serialize + DeserializeOwned + Ord + 'static> TableValue for Set<T> {
    type Value = BTreeSet<T>;
    const SHARES: Option<ReplicaShareLayout> =
        Some(ReplicaShareLayout { table_suffix: "set", has_lineage: false, extra_key_bytes: 0 });

    fn shape() -> Shape {
        Shape::of::<T>()
    }

    fn value_to_json(value: &BTreeSet<T>) -> Result<serde_json::Value, String> {
        to_json(value)
    }

    fn encode_json(text: &str) -> Result<Vec<Vec<u8>>, String> {
        encode_parts(&parse_value::<Vec<T>>(text)?)
    }

    fn encode_value(value: &BTreeSet<T>) -> Result<Vec<Vec<u8>>, String> {
        encode_parts(value)
    }

    fn fold(shares: &[DecodedReplicaShare<'_>]) -> Result<BTreeSet<T>, RowError> {
        shares.chunk_by(|one, next| one.part == next.part).map(|same| decode_value(same[0].part)).collect()
    }
}

impl<V: Serialize + DeserializeOwned + 'static> TableValue for Bag<V> {
    type Value = Vec<V>;
    const SHARES: Option<ReplicaShareLayout> =
        Some(ReplicaShareLayout { table_suffix: "bag", has_lineage: false, extra_key_bytes: 16 });

    fn shape() -> Shape {
        Shape::of::<V>()
    }

    fn value_to_json(value: &Vec<V>) -> Result<serde_json::Value, String> {
        to_json(value)
    }

    fn encode_json(text: &str) -> Result<Vec<Vec<u8>>, String> {
        encode_parts(&parse_value::<Vec<V>>(text)?)
    }

    fn encode_value(value: &Vec<V>) -> Result<Vec<Vec<u8>>, String> {
        encode_parts(value)
    }

    fn fold(shares: &[DecodedReplicaShare<'_>]) -> Result<Vec<V>, RowError> {
        decode_distinct_payloads(shares.iter().map(|share| share.payload))
    }
}

impl TableValue for Counter {
    type Value = i64;
    const SHARES: Option<ReplicaShareLayout> =
        Some(ReplicaShareLayout { table_suffix: "counter", has_lineage: true, extra_key_bytes: 0 });

    fn value_to_json(value: &i64) -> Result<serde_json::Value, String> {
        to_json(value)
    }

    fn encode_json(text: &str) -> Result<Vec<Vec<u8>>, String> {
        encode_parts(&[parse_value::<i64>(text)?])
    }

    fn encode_value(value: &i64) -> Result<Vec<Vec<u8>>, String> {
        encode_parts([value])
    }

    fn fold(shares: &[DecodedReplicaShare<'_>]) -> Result<i64, RowError> {
        shares.iter().try_fold(0_i64, |sum, share| Ok(sum.saturating_add(decode_value(share.payload)?)))
    }
}

impl<V: Serialize + DeserializeOwned + 'static> TableValue for MultiValue<V> {
    type Value = Vec<V>;
    const SHARES: Option<ReplicaShareLayout> =
        Some(ReplicaShareLayout { table_suffix: "multi", has_lineage: true, extra_key_bytes: 0 });

    fn shape() -> Shape {
        Shape::of::<V>()
    }

    fn value_to_json(value: &Vec<V>) -> Result<serde_json::Value, String> {
        to_json(value)
    }

    fn encode_json(text: &str) -> Result<Vec<Vec<u8>>, String> {
        // A read shows a list, so a list of one value is accepted too.
        encode_parts(&parse_value(text).map(|value| [value]).or_else(|why| parse_value::<[V; 1]>(text).or(Err(why)))?)
    }

    fn encode_value(value: &Vec<V>) -> Result<Vec<Vec<u8>>, String> {
        encode_parts(value)
    }

    fn fold(shares: &[DecodedReplicaShare<'_>]) -> Result<Vec<V>, RowError> {
        decode_distinct_payloads(shares.iter().map(|share| share.payload))
    }
}

pub(super) const MERGE_LAYOUT: ReplicaShareLayout =
    ReplicaShareLayout { table_suffix: "merge", has_lineage: true, extra_key_bytes: 0 };

impl<C: CvRDT + Serialize + DeserializeOwned + 'static> TableValue for Merge<C> {
    type Value = C;
    const SHARES: Option<ReplicaShareLayout> = Some(MERGE_LAYOUT);

    fn shape() -> Shape {
        Shape::of::<C>()
    }

    fn value_to_json(value: &C) -> Result<serde_json::Value, String> {
        to_json(value)
    }

    fn encode_json(text: &str) -> Result<Vec<Vec<u8>>, String> {
        encode_parts(&[parse_value::<C>(text)?])
    }

    fn encode_value(value: &C) -> Result<Vec<Vec<u8>>, String> {
        encode_parts([value])
    }

    fn fold(shares: &[DecodedReplicaShare<'_>]) -> Result<C, RowError> {
        let mut values = shares.iter().map(|share| decode_value::<C>(share.payload));
        let nothing = || RowError::Decode { what: "value", why: "the value has no CRDT share".to_owned() };
        let first = values.next().ok_or_else(nothing)??;
        values.try_fold(first, |mut whole, next| {
            whole.merge(next?);
            Ok(whole)
        })
    }
}

fn encode_parts<'a, V>(parts: impl IntoIterator<Item = &'a V>) -> Result<Vec<Vec<u8>>, String>
where
    V: Serialize + DeserializeOwned + 'a,
{
    parts.into_iter().map(|part| encode_compact_checked(part).map_err(|why| why.to_string())).collect()
}

/// Decodes the distinct payloads, in the order of their bytes.
fn decode_distinct_payloads<'a, V: DeserializeOwned>(
    payloads: impl Iterator<Item = &'a [u8]>,
) -> Result<Vec<V>, RowError> {
    payloads.collect::<BTreeSet<_>>().into_iter().map(decode_value).collect()
}

macro_rules! marker {
    ($($name:ident),*) => { $(
        impl<V> fmt::Debug for $name<V> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(stringify!($name))
            }
        }

        impl<V> sealed::SealedValue for $name<V> {}
    )* };
}

marker!(Set, Bag, MultiValue, Merge);

impl<V, E> fmt::Debug for Lww<V, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Lww")
    }
}

impl<V, E> sealed::SealedValue for Lww<V, E> {}

impl fmt::Debug for Counter {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl sealed::SealedValue for Counter {}

pub(super) mod sealed {
    pub trait SealedValue {}
}
