//! Reads of a table, which are the same for all types of values.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::rows::Rows;
use super::snapshot::TableSnapshot;
use super::{Scope, Table};
use crate::store::StoredTable;
use crate::values::{
    BorrowKey, RowError, TableValue, decode_key, encode_key_for_layout, encode_key_inline, merge_replica_shares,
};

impl<K, T: TableValue> Table<K, T> {
    /// The name of the table.
    pub fn name(&self) -> &str {
        &self.shared.name
    }

    /// Which nodes hold a copy.
    pub fn scope(&self) -> Scope {
        self.shared.config.scope.unwrap_or_default()
    }

    /// Whether the table is [durable](super::TableConfig::durable), as far as this node knows.
    pub fn is_durable(&self) -> bool {
        self.shared.store.is_durable(&self.shared.name)
    }

    /// The types that this node's disk has for the rows, if they differ from those of this table. Then the rows may be
    /// unreadable, or read as wrong values; see [changing types](crate::storage#changing-types).
    pub fn former_types(&self) -> Option<String> {
        Some(self.shared.store.type_change(&self.shared.name)?.stored)
    }

    /// How many keys have a value, including values of another type.
    pub fn len(&self) -> usize {
        match (&self.shared.groups, &self.shared.elements) {
            (Some(groups), _) => groups.len(),
            (_, Some(elements)) => elements.key_count(),
            _ => self.stored_table().len(),
        }
    }

    /// Whether no key has a value.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The size of all encoded keys and values in bytes; the [quota](super::TableConfig::quota) limits it.
    pub fn bytes(&self) -> u64 {
        self.stored_table().bytes()
    }

    /// A checksum of all rows: two nodes with equal digests hold the same rows. Takes constant time.
    pub fn digest(&self) -> u64 {
        self.stored_table().digest()
    }

    /// How often the readers and watches of this table on this node skipped a row that is not of the table's type.
    ///
    /// A number above 0 means that some node writes another schema under this name. Give the new
    /// schema a table of its own.
    #[doc(alias = "undecodable_rows")]
    pub fn skipped(&self) -> u64 {
        self.skipped.undecodable_row_count()
    }

    /// How often a row was left out of an order, an index or a watch of this table because application code panicked,
    /// for example the `Ord` of a key. The log contains the first panic.
    #[doc(alias = "panicked_rows")]
    pub fn left_out(&self) -> u64 {
        self.skipped.panic_count()
    }

    pub(super) fn stored_table(&self) -> &StoredTable {
        &self.shared.stored
    }
}

impl<K: Serialize + DeserializeOwned, T: TableValue> Table<K, T> {
    /// The value of a key; `None` if there is none.
    ///
    /// Also returns `None` if the key is too long to exist, or if the value is not of this table's type. The latter is
    /// counted; see [`Table::skipped`].
    ///
    /// Reading the n elements of a `Set` or a `Bag` costs n log n, here and wherever a whole value is returned: they
    /// are stored by hash, and returned in order. `contains` takes constant time.
    pub fn get<Q>(&self, key: &Q) -> Option<T::Value>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        // A key that cannot be encoded was never written.
        self.skipped.ok_or_count_decode_error(self.read(&encode_key_inline(key).ok()?))?
    }

    /// The value of a key, or an error if the value is not of this table's type. [`Table::get`]
    /// returns `None` in that case.
    ///
    /// # Errors
    /// [`RowError`]: the key does not fit into a row, or the row has another schema.
    pub fn try_get<Q>(&self, key: &Q) -> Result<Option<T::Value>, RowError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.read(&encode_key_for_layout(key, T::SHARES)?)
    }

    /// Whether a key has a value, of any type.
    pub fn contains_key<Q>(&self, key: &Q) -> bool
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        encode_key_inline(key).is_ok_and(|key| match (&self.shared.groups, &self.shared.elements) {
            (Some(groups), _) => groups.contains(&key),
            (_, Some(elements)) => elements.get(&key).is_some(),
            _ => self.stored_table().contains(&key),
        })
    }

    fn read(&self, key: &[u8]) -> Result<Option<T::Value>, RowError> {
        match (&self.shared.groups, &self.shared.elements) {
            (Some(groups), _) => merge_replica_shares::<T>(&groups.live_crdt_shares_of_key(key)),
            (_, Some(elements)) => elements.get(key).map(|elements| elements.decode::<T>()).transpose(),
            _ => self.stored_table().read(key, T::read_row).transpose(),
        }
    }

    /// A snapshot of the table at this instant. Later writes do not change it. Cheap, however many rows there are.
    ///
    /// While a snapshot exists, the first write to each sixteenth of the table copies the references to the rows of
    /// that part. So a write under a new snapshot costs time in proportion to the table.
    pub fn snapshot(&self) -> TableSnapshot<K, T> {
        self.shared.check_key.get_or_init(|| |key| decode_key::<K>(key).map(drop));
        TableSnapshot::capture(&self.shared, self.skipped.clone())
    }

    /// All keys and values at this instant, in no particular order. Later writes do not change the result.
    ///
    /// The first row is available at once, however many rows there are. See [`Table::ordered`] for rows
    /// in order, and for ranges.
    pub fn iter(&self) -> Rows<K, T::Value> {
        self.snapshot().into_rows()
    }

    /// The keys and values for which `wanted` is true, at one instant, ordered by the encoded keys.
    ///
    /// This reads all rows. [`Table::index`] avoids that.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-select").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use unisono::{Lww, Table};
    ///
    /// let levels: Table<String, Lww<u32>> = cluster.table("levels")?; // where each car stands
    /// levels.insert_many([("B-AB 123".to_owned(), 2), ("B-CD 456".to_owned(), 1)])?;
    /// assert_eq!(levels.select(|_, level| *level > 1), [("B-AB 123".to_owned(), 2)]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn select(&self, mut wanted: impl FnMut(&K, &T::Value) -> bool) -> Vec<(K, T::Value)> {
        let mut rows: Vec<_> = self.iter().filter(|(key, value)| wanted(key, value)).collect();
        rows.sort_by_cached_key(|(key, _)| encode_key_inline(key).map(|bytes| bytes.to_vec()).ok());
        rows
    }
}
