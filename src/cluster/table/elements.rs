//! Writes, lookups and watches of single elements of a `Set` or a `Bag`. Each replica puts its own row for an element,
//! and removes the rows that it has seen.

use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::row_reader::RowReader;
use super::watch::{Change, UndecodedTableChange, Watch, WatchDetail};
use super::{Rows, Table, WriteError};
use crate::store::{RowChange, StoreTransaction};
use crate::values::{
    Bag, BorrowKey, RowError, Set, TableValue, ValueUsage, WatchedElements, decode_key, encode_element,
    encode_key_for_layout, encode_key_inline, encode_value_inline,
};

impl<K: Serialize + DeserializeOwned, T: TableValue> Table<K, T> {
    /// Calls `write` with the encoded key, in one step.
    pub(super) fn update_elements<R>(
        &self,
        key: &(impl Serialize + ?Sized),
        write: impl FnOnce(&[u8], &mut StoreTransaction<'_>) -> Result<R, WriteError>,
    ) -> Result<R, WriteError> {
        let key = encode_key_for_layout(key, T::SHARES)?;
        self.check_key(&key, true)?;
        self.writer().transact(|writer| write(&key, writer))
    }

    /// Removes the rows of one encoded element, or of all elements of a key. Returns whether there were any.
    pub(super) fn remove_element_rows(
        &self,
        writer: &mut StoreTransaction<'_>,
        key: &[u8],
        element: Option<&[u8]>,
    ) -> Result<bool, WriteError> {
        let rows = self.shared.elements.as_ref().map(|elements| elements.row_keys(key, element)).unwrap_or_default();
        for row in &rows {
            writer.remove(self.stored_table(), row)?;
        }
        Ok(!rows.is_empty())
    }

    fn remove_all_elements(&self, key: &(impl Serialize + ?Sized)) -> Result<Option<T::Value>, WriteError> {
        let removed = self.update_elements(key, |key, writer| {
            let present = self.shared.elements.as_ref().and_then(|elements| elements.get(key));
            self.remove_element_rows(writer, key, None)?;
            Ok(present)
        })?;
        Ok(removed.and_then(|elements| self.reader.decode_removed_value(|| elements.decode::<T>())))
    }

    fn contains_element(&self, key: &(impl Serialize + ?Sized), element: &impl Serialize) -> bool {
        let (Ok(key), Ok(element)) = (encode_key_inline(key), encode_value_inline(element)) else { return false };
        self.shared.elements.as_ref().is_some_and(|elements| elements.contains(&key, &element))
            && self.reader.check_types().is_ok()
    }

    fn watch_all_elements<E: DeserializeOwned>(&self) -> (Rows<K, T::Value>, Watch<K, E>) {
        let (watch, mut sink) =
            Watch::new(self.context.membership_end_signal(), self.reader.clone(), None, decode_element_change);
        sink.detail = WatchDetail::Elements;
        let (snapshot, watch) = self.attach_watch(watch, sink);
        (snapshot.into_rows(), watch)
    }
}

/// Decodes the key, and the element that was added or removed.
fn decode_element_change<K: DeserializeOwned, E: DeserializeOwned>(
    raw: &UndecodedTableChange,
    _: &RowReader,
) -> Result<Change<K, E>, RowError> {
    let UndecodedTableChange::Elements(RowChange { key, old, new, origin }) = raw else {
        return Err(RowError::Decode {
            what: "value",
            why: "expected a change to a `Set` or `Bag` element".to_owned(),
        });
    };
    let decode = |element: &Option<WatchedElements>| element.as_ref().and_then(WatchedElements::decode_one).transpose();
    Ok(Change { key: decode_key(key)?, old: decode(old)?, new: decode(new)?, origin: *origin })
}

/// # Sets
impl<K, T> Table<K, Set<T>>
where
    K: Serialize + DeserializeOwned,
    T: Serialize + DeserializeOwned + Ord + 'static,
{
    /// Adds an element to the set stored under a key.
    ///
    /// The insert is written even if the element is already present, so the element survives a concurrent removal on a
    /// node that has not seen this write.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the encoded key and element together
    /// exceed [`TableConfig::MAX_SHARED_KEY`](crate::TableConfig::MAX_SHARED_KEY).
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let parked = cluster.table::<String, unisono::Set<u32>>("parked")?; // level -> occupied spaces
    /// parked.insert("roof", &417)?;
    /// parked.insert("roof", &23)?;
    /// assert!(parked.contains("roof", &417));
    /// assert_eq!(parked.get("roof"), Some([23, 417].into()));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn insert<Q>(&self, key: &Q, element: &T) -> Result<(), WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let element = encode_element(element, ValueUsage::SetElement)?;
        self.update_elements(key, |key, writer| self.put_replica_share(writer, key, &element, &[]))
    }

    /// Removes an element from the set stored under a key, and returns whether the element was present.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    pub fn remove<Q>(&self, key: &Q, element: &T) -> Result<bool, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let element = encode_element(element, ValueUsage::SetElement)?;
        self.update_elements(key, |key, writer| self.remove_element_rows(writer, key, Some(&element)))
    }

    /// Removes all elements that this node has seen from the set stored under a key, and returns them.
    ///
    /// Each element's removal replicates separately, so other nodes may see some elements disappear before others.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    pub fn remove_all<Q>(&self, key: &Q) -> Result<Option<BTreeSet<T>>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.remove_all_elements(key)
    }

    /// Returns `true` if the set stored under a key contains the element.
    pub fn contains<Q>(&self, key: &Q, element: &T) -> bool
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.contains_element(key, element)
    }

    /// Returns a stream of the set elements that any node adds or removes from now on, under any key.
    ///
    /// Each change describes one element: [`Change::new`] holds an added element, or [`Change::old`] holds a removed
    /// one. The cost of a change does not depend on the size of the set. Inserting an element that is already present
    /// is not reported. Otherwise the stream behaves like [`Table::watch`]. After [`Lagged`](super::Lagged),
    /// resynchronize with `watch_elements_with_rows`.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use unisono::Set;
    ///
    /// let parked = cluster.table::<String, Set<u32>>("parked")?; // the occupied spaces of each level
    /// let mut changes = parked.watch_elements();
    /// parked.insert("roof", &417)?;
    /// parked.remove("roof", &417)?;
    ///
    /// let added = changes.next().await.expect("the node is running")?;
    /// assert_eq!((added.key.as_str(), added.old, added.new), ("roof", None, Some(417)));
    /// let removed = changes.next().await.expect("the node is running")?;
    /// assert_eq!((removed.old, removed.new), (Some(417), None));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch_elements(&self) -> Watch<K, T> {
        self.watch_all_elements().1
    }

    /// Returns the current sets of all keys, and a stream of the elements added or removed afterwards, like
    /// `watch_elements`.
    ///
    /// Each write appears either in the returned rows or in the stream, never in both.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    pub fn watch_elements_with_rows(&self) -> (Rows<K, BTreeSet<T>>, Watch<K, T>) {
        self.watch_all_elements()
    }

    /// Returns the current set of one key, and a stream of the elements added to or removed from it afterwards, like
    /// `watch_elements`.
    ///
    /// Each write appears either in the returned set or in the stream, never in both.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    pub fn watch_elements_of<Q>(&self, key: &Q) -> (BTreeSet<T>, Watch<K, T>)
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let (present, watch) = self.watch_key_in_detail(key, WatchDetail::Elements, decode_element_change);
        (present.unwrap_or_default(), watch)
    }
}

/// # Bags
impl<K, V> Table<K, Bag<V>>
where
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Adds a value to the bag stored under a key. A bag holds each distinct value once.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    pub fn insert<Q>(&self, key: &Q, value: &V) -> Result<(), WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let value = encode_element(value, ValueUsage::BagElement)?;
        self.update_elements(key, |key, writer| {
            self.put_replica_share(writer, key, &multiset_element_hash(&value), &value)
        })
    }

    /// Removes a value from the bag stored under a key, and returns whether the value was present.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    pub fn remove<Q>(&self, key: &Q, value: &V) -> Result<bool, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let value = encode_element(value, ValueUsage::BagElement)?;
        self.update_elements(key, |key, writer| self.remove_element_rows(writer, key, Some(&value)))
    }

    /// Removes all values that this node has seen from the bag stored under a key, and returns them.
    ///
    /// Each value's removal replicates separately, so other nodes may see some values disappear before others.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    pub fn remove_all<Q>(&self, key: &Q) -> Result<Option<Vec<V>>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.remove_all_elements(key)
    }

    /// Returns `true` if the bag stored under a key contains the value.
    pub fn contains<Q>(&self, key: &Q, value: &V) -> bool
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.contains_element(key, value)
    }

    /// Returns a stream of the bag values that any node adds or removes from now on, under any key.
    ///
    /// Each change describes one value: [`Change::new`] holds an added value, or [`Change::old`] holds a removed one.
    /// The cost of a change does not depend on the size of the bag. Inserting a value that is already present is not
    /// reported. Otherwise the stream behaves like [`Table::watch`]. After [`Lagged`](super::Lagged), resynchronize
    /// with `watch_elements_with_rows`.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    pub fn watch_elements(&self) -> Watch<K, V> {
        self.watch_all_elements().1
    }

    /// Returns the current bags of all keys, and a stream of the values added or removed afterwards, like
    /// `watch_elements`.
    ///
    /// Each write appears either in the returned rows or in the stream, never in both.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    pub fn watch_elements_with_rows(&self) -> (Rows<K, Vec<V>>, Watch<K, V>) {
        self.watch_all_elements()
    }

    /// Returns the current values in the bag of one key, and a stream of the values added to or removed from it
    /// afterwards, like `watch_elements`.
    ///
    /// Each write appears either in the returned values or in the stream, never in both.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    pub fn watch_elements_of<Q>(&self, key: &Q) -> (Vec<V>, Watch<K, V>)
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let (present, watch) = self.watch_key_in_detail(key, WatchDetail::Elements, decode_element_change);
        (present.unwrap_or_default(), watch)
    }
}

/// The name of a bag's row in the key of its share: a 128-bit hash, because a row may be longer than a key.
pub(super) fn multiset_element_hash(value: &[u8]) -> [u8; 16] {
    xxhash_rust::xxh3::xxh3_128(value).to_be_bytes()
}
