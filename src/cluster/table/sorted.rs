//! Rows in an order other than that of their encoded keys: by the keys themselves, or by a function of the row.

use std::fmt;
use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Weak};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Table;
use super::panic_guard::PanicGuardSink;
use super::rows::Rows;
use super::skipped_rows::SkippedRowCounters;
use crate::crdt::Value;
use crate::store::{self, ChangeSink, RowKey};
use crate::values::{Compact, Encoding, Lww, RowError, SortedView, SortedViewRow, decode_key};

impl<K, V, E> Table<K, Lww<V, E>>
where
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned + 'static,
    E: Encoding,
{
    /// The table with its rows in the order of their keys, for ranges and for the first and last row.
    ///
    /// Every write updates the order from now on. Setting it up sorts all n rows, which costs n log n, so do it
    /// once, at the start. Other threads can write meanwhile. The order takes about 30 bytes per row, in addition to
    /// the key.
    ///
    /// A key whose `Ord` panics is in the table, but not in this order. The first such panic is logged.
    ///
    /// # Panics
    /// If called in an `update` closure or an index function.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-ordered").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use unisono::Lww;
    ///
    /// let queue = cluster.table::<i32, Lww<String>>("queue")?.ordered();
    /// queue.table().insert_many([(30, "c".to_owned()), (-1, "a".to_owned()), (7, "b".to_owned())])?;
    /// assert_eq!(queue.first(), Some((-1, "a".to_owned())));
    /// assert_eq!(queue.range(0..30).count(), 1);
    /// # Ok(())
    /// # }
    /// ```
    pub fn ordered(&self) -> Ordered<K, V, E>
    where
        K: Ord + Clone + Send + Sync + 'static,
    {
        let skipped = self.skipped.clone();
        let view = self.attach_sorted_view(move |key, _| skipped.ok_or_count_decode_error(decode_key::<K>(key)));
        Ordered { table: self.clone(), view }
    }

    /// An index of the rows by the result of `of`: for example, to read all cars of one colour, or all
    /// bills between two dates.
    ///
    /// Setting it up sorts all n rows, which costs n log n.
    ///
    /// Every write updates the index, as with [`Table::ordered`]. `of` runs while the store is locked: it must be quick
    /// and must not use any table. If it panics, the row is left out and counted; see [`Index::left_out`].
    ///
    /// `of` must be a pure function of the key and the value. The index calls `of` again to find the entry of a row
    /// that is changed or removed, so if the result differs, the index keeps the removed row or the old value.
    ///
    /// # Panics
    /// If called in an `update` closure or an index function.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-index").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use unisono::Lww;
    ///
    /// let cars = cluster.table::<String, Lww<(u32, String)>>("cars")?; // where, and which colour
    /// let by_colour = cars.index(|_, (_, colour)| colour.clone());
    /// cars.insert("B-AB 123", &(417, "red".into()))?;
    /// cars.insert("B-CD 456", &(23, "blue".into()))?;
    /// assert_eq!(by_colour.get(&"red".into()).next().unwrap().0, "B-AB 123");
    /// assert_eq!(by_colour.keys(), ["blue", "red"]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn index<I>(&self, of: impl Fn(&K, &V) -> I + Send + Sync + 'static) -> Index<K, V, I>
    where
        I: Ord + Clone + Send + Sync + 'static,
    {
        let skipped = self.skipped.clone();
        let view = self.attach_sorted_view(move |key, value| {
            let (key, value) = (
                skipped.ok_or_count_decode_error(decode_key(key))?,
                skipped.ok_or_count_decode_error(E::value(value))?,
            );
            Some(of(&key, &value))
        });
        Index { view, skipped: self.skipped.clone(), decode: E::value, types: PhantomData }
    }

    fn attach_sorted_view<I>(
        &self,
        sort: impl Fn(&RowKey, &Value) -> Option<I> + Send + Sync + 'static,
    ) -> Arc<SortedView<I>>
    where
        I: Ord + Clone + Send + Sync + 'static,
    {
        let view = Arc::new(SortedView::new(self.stored_table().batch_lock(), sort));
        let sink = PanicGuardSink::new(WeakSortedViewSink(Arc::downgrade(&view)), self.skipped.clone());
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

/// A table whose rows can be read in the order of their keys; see [`Table::ordered`].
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
    /// The rows whose keys lie in a range, in order, at one instant.
    ///
    /// The first row is available at once, however many rows there are. Use [`rev`](Iterator::rev) to
    /// start with the last row.
    ///
    /// To read page by page while writes continue:
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-range").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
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
    /// # Ok(())
    /// # }
    /// ```
    pub fn range(&self, range: impl RangeBounds<K>) -> Rows<K, V> {
        Rows::new(self.view.range(range, row_decoder(E::value)), self.table.skipped.clone())
    }

    /// All rows in the order of their keys, at one instant.
    pub fn iter(&self) -> Rows<K, V> {
        self.range(..)
    }

    /// The row with the lowest key.
    pub fn first(&self) -> Option<(K, V)> {
        self.iter().next()
    }

    /// The row with the highest key.
    pub fn last(&self) -> Option<(K, V)> {
        self.iter().next_back()
    }
}

impl<K, V, E> Ordered<K, V, E> {
    /// The table, for writes and for all other reads.
    pub fn table(&self) -> &Table<K, Lww<V, E>> {
        &self.table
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

/// An index of the rows of a table by a function of the row; see [`Table::index`].
///
/// It stays up to date until it and all its clones are dropped.
pub struct Index<K, V, I> {
    view: Arc<SortedView<I>>,
    skipped: SkippedRowCounters,
    decode: fn(&[u8]) -> Result<V, RowError>,
    types: PhantomData<fn() -> K>,
}

impl<K, V, I> Index<K, V, I>
where
    K: DeserializeOwned + 'static,
    V: DeserializeOwned + 'static,
    I: Ord + Clone + Send + Sync + 'static,
{
    /// The rows for which the function returns `of`, ordered by their encoded keys, at one instant.
    pub fn get(&self, of: &I) -> Rows<K, V> {
        self.range((Bound::Included(of), Bound::Included(of)))
    }

    /// The rows for which the function returns a result in `range`, ordered by that result, at one instant.
    pub fn range<'a>(&self, range: impl RangeBounds<&'a I>) -> Rows<K, V>
    where
        I: 'a,
    {
        let owned = |bound: Bound<&&'a I>| bound.map(|of| (*of).clone());
        let range = (owned(range.start_bound()), owned(range.end_bound()));
        Rows::new(self.view.range(range, row_decoder(self.decode)), self.skipped.clone())
    }

    /// The results of the function, each once, in order.
    ///
    /// One search skips all rows with the same result, so k results among n rows cost k log n.
    pub fn keys(&self) -> Vec<I> {
        self.view.distinct_sort_keys()
    }

    /// How many rows there are in the index.
    pub fn len(&self) -> usize {
        self.view.len()
    }

    /// Whether the index has no rows.
    pub fn is_empty(&self) -> bool {
        self.view.is_empty()
    }

    /// How often a row was left out because the function, or the `Ord` of its result, panicked. Such rows are in the
    /// table, but not in the index.
    #[doc(alias = "panicked_rows")]
    pub fn left_out(&self) -> u64 {
        self.view.panicked_row_count()
    }
}

impl<K, V, I> Clone for Index<K, V, I> {
    fn clone(&self) -> Self {
        Self { view: Arc::clone(&self.view), skipped: self.skipped.clone(), decode: self.decode, types: PhantomData }
    }
}

impl<K, V, I> fmt::Debug for Index<K, V, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Index").finish_non_exhaustive()
    }
}

/// Decodes a row of a view.
fn row_decoder<I, K: DeserializeOwned, V>(
    value: fn(&[u8]) -> Result<V, RowError>,
) -> impl Fn(&SortedViewRow<I>) -> Option<Result<(K, V), RowError>> + Send {
    move |((_, key), row)| Some(decode_key(key).and_then(|key| Ok((key, value(row)?))))
}
