//! Writes to tables whose values consist of shares. Each replica writes its own shares, and removes
//! shares that it has seen.

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Table, WriteError};
use crate::id::ReplicaId;
use crate::store::StoreTransaction;
use crate::values::{
    BorrowKey, Counter, MultiValue, ReplicaSharesOfKey, TableValue, encode_compact_checked, encode_key_for_layout,
    merge_replica_shares, replica_share_row_key, replica_share_row_value,
};

/// # Multi-value registers
impl<K, V> Table<K, MultiValue<V>>
where
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Writes a value for a key, replacing all values that this node has seen. Values that other nodes write
    /// concurrently are retained alongside the new value.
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
        let value = encode_compact_checked(value)?;
        self.update_replica_shares(key, |key, writer, all| {
            self.replace_replica_shares(writer, key, all, |_| true, &value)
        })
    }

    /// Removes all values of a key that this node has seen, and returns them.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    pub fn remove<Q>(&self, key: &Q) -> Result<Option<Vec<V>>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.remove_replica_shares(key)
    }
}

/// # Clearing a table
impl<K: Serialize + DeserializeOwned, T: TableValue> Table<K, T> {
    /// Removes all rows in one batch, and returns the number of keys that had a value.
    ///
    /// Rows that other nodes write concurrently survive. Other nodes may receive the removals in several parts, and see
    /// some keys, or some elements of a [`Set`](crate::Set) or a [`Bag`](crate::table::Bag), disappear before others.
    ///
    /// To delete a table, clear it and drop its last handle. Once this node opens another new table, only the rows'
    /// tombstones remain, until every member has seen the removals. The allocator decides when to return the freed
    /// memory to the operating system; glibc may retain it until `malloc_trim` is called.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if a removal is rejected, for example because the node is not ready or has stopped.
    /// The batch is not rolled back: rows removed before the error stay removed.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let bills = cluster.table::<u32, unisono::Lww<u32>>("bills")?;
    /// bills.insert_many([(1, 150), (2, 300)])?;
    /// assert_eq!(bills.clear()?, 2);
    /// assert!(bills.is_empty());
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn clear(&self) -> Result<usize, WriteError> {
        self.writer().transact(|writer| {
            let held = self.len();
            // The snapshot is dropped before the first removal. Otherwise the removals would copy what
            // it shares with the table.
            if let Some(groups) = &self.shared.groups {
                let keys: Vec<_> = groups.snapshot().live_entries().map(|(key, _)| key).collect();
                for key in &keys {
                    self.remove_live_replica_shares(writer, key, &groups.all_crdt_shares_of_key(key))?;
                }
                return Ok(held);
            }
            if let Some(elements) = &self.shared.elements {
                let keys: Vec<_> = elements.snapshot().entries().map(|(key, _)| key).collect();
                for key in &keys {
                    self.remove_element_rows(writer, key, None)?;
                }
                return Ok(held);
            }
            let rows: Vec<_> = self
                .stored_table()
                .snapshot()
                .into_filter_map(|row| row.value().is_some().then(|| row.key_handle()))
                .collect();
            for row in rows {
                writer.remove(self.stored_table(), &row)?;
            }
            Ok(held)
        })
    }

    /// Removes the shares of a key that this node has seen, and returns their value.
    pub(super) fn remove_replica_shares(
        &self,
        key: &(impl Serialize + ?Sized),
    ) -> Result<Option<T::Value>, WriteError> {
        self.update_replica_shares(key, |key, writer, shares| {
            let mut live = shares.live.clone();
            live.retain(|row, _| !writer.is_expired(self.stored_table(), row));
            self.remove_live_replica_shares(writer, key, shares)?;
            Ok(self.reader.decode_removed_value(|| merge_replica_shares::<T>(&live)).flatten())
        })
    }

    /// Removes the live shares of a key (`ReplicaSharesOfKey::live`). If each replica has one share per key and several
    /// rows would have to go, puts a single row that marks all of them as removed.
    pub(super) fn remove_live_replica_shares(
        &self,
        writer: &mut StoreTransaction<'_>,
        key: &[u8],
        shares: &ReplicaSharesOfKey,
    ) -> Result<(), WriteError> {
        if !shares.live.is_empty() {
            if T::SHARES == Counter::SHARES {
                shares.record_removal::<WriteError>(key, (self.stored_table(), &mut *writer))?;
            }
            let lineage = shares.lineage_for_new_share(key, (self.stored_table(), &mut *writer), &|_| true);
            let of = |author| replica_share_row_key(key, &[], author).is_ok_and(|row| shares.live.contains_key(&row));
            // If only a tombstone removes the share of another replica, a concurrent fold would bring that back. And
            // a share of this replica that it has replaced would count again where that is not yet removed.
            let needs_marker = !of(writer.replica())
                && (T::SHARES == Counter::SHARES || shares.hide_own_share(key, (self.stored_table(), writer)));
            let is_one_row = shares.live.len() == 1 && shares.obsolete.is_empty() && !needs_marker;
            if !is_one_row || lineage.replaced_authors().any(|author| !of(author)) {
                let (author, meta) = (
                    self.context.replica_share_author(writer),
                    lineage.into_removal_marker().encode_with_payload(&[])?,
                );
                let row = replica_share_row_key(key, &[], author.replica)?;
                return Ok(writer.put_removal_marker(
                    self.stored_table(),
                    &row,
                    &replica_share_row_value(author, &meta),
                )?);
            }
        }
        for row in shares.live.keys() {
            writer.remove(self.stored_table(), row)?;
        }
        Ok(())
    }

    /// Calls `write` with the present shares of a key, in one step.
    pub(super) fn update_replica_shares<R>(
        &self,
        key: &(impl Serialize + ?Sized),
        write: impl FnOnce(&[u8], &mut StoreTransaction<'_>, &ReplicaSharesOfKey) -> Result<R, WriteError>,
    ) -> Result<R, WriteError> {
        let key = encode_key_for_layout(key, T::SHARES)?;
        self.check_key(&key, true)?;
        self.writer().transact(|writer| {
            // Read under the lock, so that no share changes before the write.
            write(&key, writer, &self.replica_shares_of_key(&key))
        })
    }

    pub(super) fn replica_shares_of_key(&self, key: &[u8]) -> Arc<ReplicaSharesOfKey> {
        self.shared.groups.as_ref().map(|groups| groups.all_crdt_shares_of_key(key)).unwrap_or_default()
    }

    pub(super) fn put_replica_share(
        &self,
        writer: &mut StoreTransaction<'_>,
        key: &[u8],
        part: &[u8],
        payload: &[u8],
    ) -> Result<(), WriteError> {
        let author = self.context.replica_share_author(writer);
        writer.put(
            self.stored_table(),
            &replica_share_row_key(key, part, author.replica)?,
            &replica_share_row_value(author, payload),
            None,
        )?;
        Ok(())
    }

    /// Replaces the shares that `replaces` selects by one share of this node, in one row.
    pub(super) fn replace_replica_shares(
        &self,
        writer: &mut StoreTransaction<'_>,
        key: &[u8],
        shares: &ReplicaSharesOfKey,
        replaces: impl Fn(ReplicaId) -> bool,
        payload: &[u8],
    ) -> Result<(), WriteError> {
        let lineage = shares.lineage_for_new_share(key, (self.stored_table(), &mut *writer), &replaces);
        self.put_replica_share(writer, key, &[], &lineage.encode_with_payload(payload)?)
    }
}
