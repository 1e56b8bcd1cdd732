//! Reads of a table, which are the same for all types of values.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::expiry::without_expired;
use super::rows::Rows;
use super::snapshot::TableSnapshot;
use super::{Scope, Table};
use crate::store::StoredTable;
use crate::values::{
    BorrowKey, ReplicaShareRows, RowError, TableValue, decode_key, encode_key_for_layout, encode_key_inline,
    merge_replica_shares,
};

/// # Reading rows
impl<K: Serialize + DeserializeOwned, T: TableValue> Table<K, T> {
    /// Returns the value of a key, or `None` if the key has no value.
    ///
    /// Also returns `None` if the key is too long to be stored, or if the value fails to deserialize as this table's
    /// type. [`Table::skipped`] counts deserialization failures, and [`Table::try_get`] returns them as errors.
    ///
    /// **Until the node is [ready](crate::Cluster::wait_ready), a replicated table is empty or incomplete**, so this
    /// method may return `None` for a row that exists. `try_get` fails meanwhile, and the waits of a table wait.
    ///
    /// Reading a whole `Set` or `Bag` of n elements takes O(n log n) time, with this or any other method, because the
    /// elements are stored by hash and returned sorted. `contains` takes constant time.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let cars = cluster.table::<String, unisono::Lww<u32>>("cars")?;
    /// cars.insert("ABC 123", &417)?;
    /// assert_eq!(cars.get("ABC 123"), Some(417));
    /// assert_eq!(cars.get("XYZ 789"), None);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn get<Q>(&self, key: &Q) -> Option<T::Value>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        // A key that cannot be encoded was never written.
        self.reader.ok_or_skip(self.read(&encode_key_inline(key).ok()?))?
    }

    /// Returns the value of a key, like [`Table::get`], but reports an invalid key or value as an error instead of
    /// `None`.
    ///
    /// # Errors
    ///
    /// Returns a [`RowError`] if the key cannot be encoded or is too long, or if the stored value fails to deserialize
    /// as this table's type, or would be [misread](crate::versions) by it. Returns [`RowError::NotReady`] until the
    /// node has synced a replicated table.
    pub fn try_get<Q>(&self, key: &Q) -> Result<Option<T::Value>, RowError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        if !self.is_synced() {
            return Err(RowError::NotReady);
        }
        let value = self.read(&encode_key_for_layout(key, T::SHARES)?);
        self.reader.check_types().and(value)
    }

    /// Returns `true` if the key has a value, even one that fails to deserialize as this table's type.
    pub fn contains_key<Q>(&self, key: &Q) -> bool
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        encode_key_inline(key).is_ok_and(|key| match (&self.shared.groups, &self.shared.elements) {
            (Some(groups), _) if self.shared.expiry.expired_rows().is_none() => groups.contains(&key),
            (Some(_), _) => !self.unexpired_shares(&key).is_empty(),
            (_, Some(elements)) => elements.get(&key).is_some(),
            _ => !self.shared.expiry.hides(&key) && self.stored_table().contains(&key),
        }) && self.reader.check_types().is_ok()
    }

    fn read(&self, key: &[u8]) -> Result<Option<T::Value>, RowError> {
        match (&self.shared.groups, &self.shared.elements) {
            (Some(_), _) => merge_replica_shares::<T>(&self.unexpired_shares(key)),
            (_, Some(elements)) => elements.get(key).map(|elements| elements.decode::<T>()).transpose(),
            _ if self.shared.expiry.hides(key) => Ok(None),
            _ => self.stored_table().read(key, |row| self.reader.read_row::<T>(row)).transpose(),
        }
    }

    /// Returns a point-in-time snapshot of the table, which later writes do not change.
    ///
    /// Taking a snapshot is cheap, regardless of the number of rows. But the table is copy-on-write, in 16 parts: while
    /// a snapshot exists, the first write to each part copies that part's row references. So the first write after a
    /// snapshot takes time proportional to the size of the table.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let cars = cluster.table::<String, unisono::Lww<u32>>("cars")?;
    /// cars.insert("ABC 123", &417)?;
    /// let snapshot = cars.snapshot();
    /// cars.remove("ABC 123")?;
    /// assert_eq!(snapshot.get("ABC 123"), Some(417));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn snapshot(&self) -> TableSnapshot<K, T> {
        self.shared.check_key.get_or_init(|| |key| decode_key::<K>(key).map(drop));
        TableSnapshot::capture(&self.shared, self.reader.clone())
    }

    /// Returns an iterator over all keys and values, in arbitrary order.
    ///
    /// The iterator reads a point-in-time snapshot, so later writes do not affect it. The first row is available
    /// immediately, regardless of the number of rows. For key order and key ranges, use [`Table::ordered`].
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let bills = cluster.table::<u32, unisono::Lww<u32>>("bills")?;
    /// bills.insert_many([(1, 150), (2, 300)])?;
    /// assert_eq!(bills.iter().map(|(_, cents)| cents).sum::<u32>(), 450);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn iter(&self) -> Rows<K, T::Value> {
        self.snapshot().into_rows()
    }

    /// Returns the keys and values for which the predicate `wanted` returns `true`, sorted by encoded key.
    ///
    /// This method scans a point-in-time snapshot of the whole table. To avoid the scan, use [`Table::index`].
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let levels = cluster.table::<String, unisono::Lww<u32>>("levels")?; // licence plate -> parking level
    /// levels.insert_many([("ABC 123".to_owned(), 2), ("XYZ 789".to_owned(), 1)])?;
    /// assert_eq!(levels.select(|_, level| *level > 1), [("ABC 123".to_owned(), 2)]);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn select(&self, mut wanted: impl FnMut(&K, &T::Value) -> bool) -> Vec<(K, T::Value)> {
        let mut rows: Vec<_> = self.iter().filter(|(key, value)| wanted(key, value)).collect();
        rows.sort_by_cached_key(|(key, _)| encode_key_inline(key).map(|bytes| bytes.to_vec()).ok());
        rows
    }
}

/// # Size and metadata
impl<K, T: TableValue> Table<K, T> {
    /// Returns the name of the table.
    pub fn name(&self) -> &str {
        &self.shared.name
    }

    /// Returns whether the table is replicated to all nodes or local to this node.
    pub fn scope(&self) -> Scope {
        self.shared.config.scope.unwrap_or_default()
    }

    /// Returns `true` if this node knows the table to be [durable](super::TableConfig::durable), that is, stored on
    /// disk.
    pub fn is_durable(&self) -> bool {
        self.shared.store.is_durable(&self.shared.name)
    }

    /// Returns the key and value types recorded in this node's data directory, if they differ from the table's current
    /// types.
    ///
    /// This method compares the names of the types and the [`schema`](super::TableConfig::schema), so it also sees a
    /// change of meaning that the [shapes](crate::versions) do not show.
    pub fn former_types(&self) -> Option<String> {
        Some(self.shared.store.type_change(&self.shared.name)?.stored)
    }

    /// Returns the number of keys that have a value, including values that fail to deserialize as this table's type.
    ///
    /// The number may lag: it counts an expired row until the node has removed it. So do `is_empty`, and the `len` of
    /// snapshots and indexes.
    pub fn len(&self) -> usize {
        match (&self.shared.groups, &self.shared.elements) {
            (Some(groups), _) => groups.len(),
            (_, Some(elements)) => elements.key_count(),
            _ => self.stored_table().len(),
        }
    }

    /// Returns `true` if no key has a value.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the total size of the encoded keys and values in bytes, which the [quota](super::TableConfig::quota)
    /// limits.
    pub fn bytes(&self) -> u64 {
        self.stored_table().bytes()
    }

    /// Returns a checksum of all rows, in constant time. Two nodes with equal digests hold the same rows.
    pub fn digest(&self) -> u64 {
        self.stored_table().digest()
    }

    /// Returns how many times this node's reads and watches of the table have skipped a row that failed to deserialize.
    ///
    /// A nonzero count means that some node writes a different schema under this table's name. Give the new schema its
    /// own table.
    #[doc(alias = "undecodable_rows")]
    pub fn skipped(&self) -> u64 {
        self.reader.undecodable_row_count()
    }

    /// Returns how many times a row was omitted from an ordered view, an index or a watch because application code
    /// panicked, such as a key's `Ord` implementation.
    ///
    /// The first panic is logged.
    #[doc(alias = "panicked_rows")]
    pub fn left_out(&self) -> u64 {
        self.reader.panic_count()
    }

    pub(super) fn is_synced(&self) -> bool {
        self.shared.store.is_local() || self.shared.store.is_ready()
    }

    pub(super) fn unexpired_shares(&self, key: &[u8]) -> ReplicaShareRows {
        let expired = self.shared.expiry.expired_rows();
        let live = self.shared.groups.as_ref().map(|groups| groups.live_crdt_shares_of_key(key));
        without_expired(live.unwrap_or_default(), expired.as_ref())
    }

    pub(super) fn stored_table(&self) -> &StoredTable {
        &self.shared.stored
    }
}

/// Iterates over a snapshot of the keys and values, in arbitrary order, like [`Table::iter`].
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// let bills = cluster.table::<u32, unisono::Lww<u32>>("bills")?;
/// bills.insert_many([(1, 150), (2, 300)])?;
///
/// let mut total = 0;
/// for (_number, cents) in &bills {
///     total += cents;
/// }
/// assert_eq!(total, 450);
/// # Ok(()) }).unwrap();
/// ```
impl<K: Serialize + DeserializeOwned, T: TableValue> IntoIterator for &Table<K, T> {
    type Item = (K, T::Value);
    type IntoIter = Rows<K, T::Value>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}
