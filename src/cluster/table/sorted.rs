//! Rows in an order other than that of their encoded keys: by the keys themselves, or by a function of the row.

use std::fmt;
use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Weak};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Table;
use super::expiry::ExpiryFilter;
use super::panic_guard::PanicGuardSink;
use super::row_reader::RowReader;
use super::rows::Rows;
use crate::crdt::Value;
use crate::store::{self, ChangeSink, RowKey};
use crate::values::{Compact, Encoding, Lww, RowError, SortedView, SortedViewRow, decode_key};

/// # Ordered views and indexes
impl<K, V, E> Table<K, Lww<V, E>>
where
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned + 'static,
    E: Encoding,
{
    /// Creates a view of the table sorted by key, for range queries and for the first and last row.
    ///
    /// Every later write updates the view. Creating the view sorts all n rows in O(n log n) time, so create it once, at
    /// startup. Other threads can write meanwhile, until they have changed a quarter as many rows as the table has;
    /// then they wait for the view. The view needs about 30 bytes per row, plus the key.
    ///
    /// A key whose `Ord` implementation panics stays in the table, but is omitted from the view. The first such panic
    /// is logged.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use unisono::Lww;
    ///
    /// let queue = cluster.table::<i32, Lww<String>>("queue")?.ordered();
    /// queue.table().insert_many([(30, "c".to_owned()), (-1, "a".to_owned()), (7, "b".to_owned())])?;
    /// assert_eq!(queue.first(), Some((-1, "a".to_owned())));
    /// assert_eq!(queue.range(0..30).count(), 1);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn ordered(&self) -> Ordered<K, V, E>
    where
        K: Ord + Clone + Send + Sync + 'static,
    {
        let reader = self.reader.clone();
        let view = self.attach_sorted_view(move |key, _| reader.ok_or_count_decode_error(decode_key::<K>(key)));
        Ordered { table: self.clone(), view }
    }

    /// Creates a secondary index of the rows, by the index key that the function `of` computes for each row.
    ///
    /// Use an index to find, for example, all cars of one colour, or all bills between two dates. Creating it sorts all
    /// n rows in O(n log n) time.
    ///
    /// Every later write updates the index, as with [`Table::ordered`]. `of` runs while the node's tables are locked
    /// for writing: it must return quickly, and must not use any table. If `of` panics, the row is omitted from the
    /// index and counted; see [`Index::left_out`].
    ///
    /// `of` must be a pure function of the key and the value. The index calls `of` again to find the entry of a changed
    /// or removed row. If the result differs, the index retains the removed row or the old value.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let cars = cluster.table::<String, unisono::Lww<(u32, String)>>("cars")?; // plate -> (space, colour)
    /// let by_colour = cars.index(|_, (_, colour)| colour.clone());
    /// cars.insert("ABC 123", &(417, "red".into()))?;
    /// cars.insert("XYZ 789", &(23, "blue".into()))?;
    /// assert_eq!(by_colour.get(&"red".into()).next().unwrap().0, "ABC 123");
    /// assert_eq!(by_colour.keys(), ["blue", "red"]);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn index<I>(&self, of: impl Fn(&K, &V) -> I + Send + Sync + 'static) -> Index<K, V, I>
    where
        I: Ord + Clone + Send + Sync + 'static,
    {
        let reader = self.reader.clone();
        let view = self.attach_sorted_view(move |key, value| {
            let (key, value) = (
                reader.ok_or_count_decode_error(decode_key(key))?,
                reader.ok_or_count_decode_error(reader.read_row::<Lww<V, E>>(value))?,
            );
            Some(of(&key, &value))
        });
        Index {
            view,
            expiry: self.shared.expiry.clone(),
            reader: self.reader.clone(),
            decode: RowReader::read_row::<Lww<V, E>>,
            types: PhantomData,
        }
    }

    fn attach_sorted_view<I>(
        &self,
        sort: impl Fn(&RowKey, &Value) -> Option<I> + Send + Sync + 'static,
    ) -> Arc<SortedView<I>>
    where
        I: Ord + Clone + Send + Sync + 'static,
    {
        let view = Arc::new(SortedView::new(self.stored_table().batch_lock(), sort));
        let sink = PanicGuardSink::new(WeakSortedViewSink(Arc::downgrade(&view)), self.reader.clone());
        self.shared.store.watch_with_existing_rows(self.stored_table(), Arc::new(sink));
        view
    }
}

/// Updates a view as long as a handle to it exists.
struct WeakSortedViewSink<I>(Weak<SortedView<I>>);

impl<I: Ord + Clone + Send + Sync> ChangeSink for WeakSortedViewSink<I> {
    fn on_change(&self, change: &store::RowChange) -> bool {
        self.0.upgrade().is_some_and(|view| view.on_change(change))
    }

    fn is_alive(&self) -> bool {
        self.0.strong_count() > 0
    }
}

/// A live view of a table, sorted by key. Created by [`Table::ordered`].
pub struct Ordered<K, V, E = Compact> {
    table: Table<K, Lww<V, E>>,
    view: Arc<SortedView<K>>,
}

impl<K, V, E> Ordered<K, V, E>
where
    K: Serialize + DeserializeOwned + Ord + Clone + Send + Sync + 'static,
    V: Serialize + DeserializeOwned + 'static,
    E: Encoding,
{
    /// Returns an iterator over a point-in-time snapshot of the rows in a key range, in ascending key order.
    ///
    /// The first row is available immediately, regardless of the number of rows. Use [`rev`](Iterator::rev) for
    /// descending order.
    ///
    /// # Examples
    ///
    /// Paginate through a table while writes continue:
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::ops::Bound;
    /// use unisono::Lww;
    ///
    /// let bills = cluster.table::<u32, Lww<u32>>("bills")?.ordered();
    /// bills.table().insert_many((1..=250).map(|number| (number, number * 10)))?;
    /// let (mut pages, mut last) = (Vec::new(), Bound::Unbounded);
    /// loop {
    ///     let page: Vec<(u32, u32)> = bills.range((last, Bound::Unbounded)).take(100).collect();
    ///     let Some((number, _)) = page.last() else { break };
    ///     last = Bound::Excluded(*number);
    ///     pages.push(page.len());
    /// }
    /// assert_eq!(pages, [100, 100, 50]);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn range(&self, range: impl RangeBounds<K>) -> Rows<K, V> {
        let decoder =
            row_decoder(&self.table.shared.expiry, self.table.reader.clone(), RowReader::read_row::<Lww<V, E>>);
        Rows::new(self.view.range(range, decoder), self.table.reader.clone())
    }

    /// Returns an iterator over a point-in-time snapshot of all rows, in ascending key order.
    pub fn iter(&self) -> Rows<K, V> {
        self.range(..)
    }

    /// Returns the row with the lowest key, or `None` if the view is empty.
    pub fn first(&self) -> Option<(K, V)> {
        self.iter().next()
    }

    /// Returns the row with the highest key, or `None` if the view is empty.
    pub fn last(&self) -> Option<(K, V)> {
        self.iter().next_back()
    }
}

impl<K, V, E> Ordered<K, V, E> {
    /// Returns the underlying table, for writes and for all other reads.
    pub fn table(&self) -> &Table<K, Lww<V, E>> {
        &self.table
    }
}

/// Iterates over a snapshot of the rows, in ascending key order, like [`Ordered::iter`].
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// let bills = cluster.table::<u32, unisono::Lww<u32>>("bills")?.ordered();
/// bills.table().insert_many([(30, 150), (10, 300), (20, 450)])?;
///
/// let mut numbers = Vec::new();
/// for (number, _cents) in &bills {
///     numbers.push(number);
/// }
/// assert_eq!(numbers, [10, 20, 30]);
/// # Ok(()) }).unwrap();
/// ```
impl<K, V, E> IntoIterator for &Ordered<K, V, E>
where
    K: Serialize + DeserializeOwned + Ord + Clone + Send + Sync + 'static,
    V: Serialize + DeserializeOwned + 'static,
    E: Encoding,
{
    type Item = (K, V);
    type IntoIter = Rows<K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K, V, E> Clone for Ordered<K, V, E> {
    fn clone(&self) -> Self {
        Self { table: self.table.clone(), view: Arc::clone(&self.view) }
    }
}

impl<K, V, E: Encoding> fmt::Debug for Ordered<K, V, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Ordered").field(&self.table).finish()
    }
}

/// A secondary index of a table, sorted by an index key of type `I`. Created by [`Table::index`].
///
/// The index is kept up to date until it and all its clones are dropped.
pub struct Index<K, V, I> {
    view: Arc<SortedView<I>>,
    expiry: ExpiryFilter,
    reader: RowReader,
    decode: fn(&RowReader, &[u8]) -> Result<V, RowError>,
    types: PhantomData<fn() -> K>,
}

impl<K, V, I> Index<K, V, I>
where
    K: DeserializeOwned + 'static,
    V: DeserializeOwned + 'static,
    I: Ord + Clone + Send + Sync + 'static,
{
    /// Returns an iterator over a point-in-time snapshot of the rows whose index key equals `of`, sorted by encoded
    /// table key.
    pub fn get(&self, of: &I) -> Rows<K, V> {
        self.range((Bound::Included(of), Bound::Included(of)))
    }

    /// Returns an iterator over a point-in-time snapshot of the rows whose index key is in `range`, sorted by index
    /// key.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let bills = cluster.table::<u32, unisono::Lww<u32>>("bills")?;
    /// let by_amount = bills.index(|_, cents| *cents);
    /// bills.insert_many([(1, 450), (2, 150), (3, 300)])?;
    /// assert_eq!(by_amount.range(&200..&500).collect::<Vec<_>>(), [(3, 300), (1, 450)]);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn range<'a>(&self, range: impl RangeBounds<&'a I>) -> Rows<K, V>
    where
        I: 'a,
    {
        let owned = |bound: Bound<&&'a I>| bound.map(|of| (*of).clone());
        let range = (owned(range.start_bound()), owned(range.end_bound()));
        Rows::new(
            self.view.range(range, row_decoder(&self.expiry, self.reader.clone(), self.decode)),
            self.reader.clone(),
        )
    }

    /// Returns the distinct index keys, in ascending order.
    ///
    /// Takes O(k log n) time for k distinct index keys among n rows.
    pub fn keys(&self) -> Vec<I> {
        let mut keys = self.view.distinct_sort_keys();
        if self.expiry.expired_rows().is_some() {
            keys.retain(|key| self.get(key).next().is_some());
        }
        if self.reader.check_types().is_ok() { keys } else { Vec::new() }
    }

    /// Returns the number of rows in the index.
    pub fn len(&self) -> usize {
        self.view.len()
    }

    /// Returns `true` if the index contains no rows.
    pub fn is_empty(&self) -> bool {
        self.view.is_empty()
    }

    /// Returns how many times a row was omitted from the index because the index function, or the index key's `Ord`
    /// implementation, panicked. Such rows remain in the table.
    #[doc(alias = "panicked_rows")]
    pub fn left_out(&self) -> u64 {
        self.view.panicked_row_count()
    }
}

impl<K, V, I> Clone for Index<K, V, I> {
    fn clone(&self) -> Self {
        Self {
            view: Arc::clone(&self.view),
            expiry: self.expiry.clone(),
            reader: self.reader.clone(),
            decode: self.decode,
            types: PhantomData,
        }
    }
}

impl<K, V, I> fmt::Debug for Index<K, V, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Index").finish_non_exhaustive()
    }
}

/// Decodes a row of a view.
fn row_decoder<I, K: DeserializeOwned, V>(
    expiry: &ExpiryFilter,
    reader: RowReader,
    value: fn(&RowReader, &[u8]) -> Result<V, RowError>,
) -> impl Fn(&SortedViewRow<I>) -> Option<Result<(K, V), RowError>> + Send + use<I, K, V> {
    let expired = expiry.expired_rows();
    move |((_, key), row)| {
        let is_live = !expired.as_ref().is_some_and(|expired| expired.contains_key(key));
        is_live.then(|| decode_key(key).and_then(|key| Ok((key, value(&reader, row)?))))
    }
}
