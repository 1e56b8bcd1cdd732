//! Watches of a table, and waits for a condition on it.

use std::ops::RangeBounds;
use std::sync::{Arc, Weak};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Notify;

use super::panic_guard::PanicGuardSink;
use super::watch::{
    ChangeDecoder, KeyFilter, Watch, WatchDetail, WatchSink, decode_key_presence_change, decode_table_change,
};
use super::{Rows, Table, TableSnapshot, WaitError};
use crate::driver::panic_guard::catch_panic;
use crate::engine::Blocker;
use crate::store::{self, ChangeSink, RowsSnapshot};
use crate::values::{BorrowKey, TableValue, decode_key, encode_key};

/// # Watching and waiting
impl<K: Serialize + DeserializeOwned, T: TableValue> Table<K, T> {
    /// Returns a stream of all changes that any node makes to the table from now on.
    ///
    /// A watcher never blocks a writer. If the watcher falls behind by more than its [capacity](Watch::with_capacity),
    /// 16,384 changes by default, it misses the oldest changes and receives [`Lagged`](super::Lagged) with the number
    /// missed.
    ///
    /// Each changed key is reported once per batch. A batch is one call of a write method, however many rows it writes,
    /// or the rows that arrived together from another node. A write is reported even if it leaves the value unchanged.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// # use unisono::Lww;
    /// let cars = cluster.table::<String, Lww<u32>>("cars")?;
    /// let mut changes = cars.watch();
    /// cars.insert("B-AB 123", &417)?;
    ///
    /// let change = changes.next().await.expect("the node is running")?;
    /// assert_eq!((change.old, change.new), (None, Some(417)));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch(&self) -> Watch<K, T::Value> {
        self.watch_filtered(None, decode_table_change::<K, T>).1
    }

    /// Returns a stream of all changes to the table from now on, with keys but without values.
    ///
    /// Each change reports only whether the key had a value before, and whether it has one now. No value is
    /// deserialized, so use this method for tables with large values, or with a value type that this program does not
    /// know.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// # use unisono::Lww;
    /// let pictures = cluster.table::<String, Lww<Vec<u8>>>("pictures")?;
    /// let mut changes = pictures.watch_keys();
    /// pictures.insert("B-AB 123", &vec![7; 60_000])?;
    ///
    /// let change = changes.next().await.expect("the node is running")?;
    /// assert_eq!((change.key.as_str(), change.old, change.new), ("B-AB 123", None, Some(())));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch_keys(&self) -> Watch<K, ()> {
        let (watch, mut sink) = Watch::new(
            self.context.membership_end_signal(),
            self.reader.clone(),
            None,
            decode_key_presence_change::<K>,
        );
        sink.detail = WatchDetail::Keys;
        self.attach_watch(watch, sink).1
    }

    /// Returns the current rows, and a stream of all later changes.
    ///
    /// Each write appears either in the returned rows or in the stream, never in both.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let bills = cluster.table::<u32, unisono::Lww<u32>>("bills")?;
    /// bills.insert(&1, &150)?;
    /// let (rows, mut changes) = bills.watch_with_rows();
    /// bills.insert(&2, &300)?;
    ///
    /// assert_eq!(rows.collect::<Vec<_>>(), [(1, 150)]);
    /// assert_eq!(changes.next().await.expect("the node is running")?.key, 2);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch_with_rows(&self) -> (Rows<K, T::Value>, Watch<K, T::Value>) {
        let (snapshot, watch) = self.watch_filtered(None, decode_table_change::<K, T>);
        (snapshot.into_rows(), watch)
    }

    /// Returns the current value of a key, and a stream of that key's later changes.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use unisono::Counter;
    ///
    /// let passages = cluster.table::<String, Counter>("passages")?;
    /// let (now, mut changes) = passages.watch_key("gate-1");
    /// passages.add("gate-2", 1)?;
    /// passages.add("gate-1", 2)?;
    /// assert_eq!((now, changes.next().await.expect("the node is running")?.new), (None, Some(2)));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch_key<Q>(&self, key: &Q) -> (Option<T::Value>, Watch<K, T::Value>)
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.watch_key_in_detail(key, WatchDetail::Values, decode_table_change::<K, T>)
    }

    /// The present value of a key, and a watch of that key.
    pub(super) fn watch_key_in_detail<Q, V>(
        &self,
        key: &Q,
        detail: WatchDetail,
        decode: ChangeDecoder<K, V>,
    ) -> (Option<T::Value>, Watch<K, V>)
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let Ok(bytes) = encode_key(key) else {
            // A key that is too long never changes.
            return (None, self.watch_filtered(Some(Box::new(|_| false)), decode).1);
        };
        let (watch, mut sink) = Watch::new(self.context.membership_end_signal(), self.reader.clone(), None, decode);
        sink.detail = detail;
        let (snapshot, watch) = self.attach_key_watch(bytes, watch, sink, |rows| self.snapshot_rows(rows));
        (snapshot.get(key), watch)
    }

    /// Attaches a watch to an encoded key. `read` gets the rows at the moment from which the watch receives changes.
    pub(super) fn attach_key_watch<V, R>(
        &self,
        key: Vec<u8>,
        watch: Watch<K, V>,
        sink: WatchSink,
        read: impl FnOnce(RowsSnapshot) -> R,
    ) -> (R, Watch<K, V>) {
        // `keyed` runs under the store's lock even for the first watcher. So an index function that calls this panics
        // at the lock, and does not hang.
        let (result, keyed, number) = self.shared.store.with_locked_snapshot(self.stored_table(), |rows| {
            let keyed = self.shared.key_watchers();
            let number = keyed.add(&key, sink);
            (read(rows), Arc::downgrade(&keyed), number)
        });
        let unhook = move || keyed.upgrade().into_iter().for_each(|keyed| keyed.remove(&key, number));
        (result, watch.with_unsubscribe(unhook))
    }

    /// Returns the current rows in a key range, in arbitrary order, and a stream of later changes in that range.
    ///
    /// Each write to the table deserializes its key once per range watch. For thousands of watches, prefer
    /// [`watch_key`](Self::watch_key).
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let bills = cluster.table::<u32, unisono::Lww<u32>>("bills")?;
    /// let (_rows, mut changes) = bills.watch_range(100..200);
    /// bills.insert(&7, &150)?; // outside the range
    /// bills.insert(&107, &300)?;
    /// assert_eq!(changes.next().await.expect("the node is running")?.key, 107);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch_range(
        &self,
        range: impl RangeBounds<K> + Clone + Send + Sync + 'static,
    ) -> (Rows<K, T::Value>, Watch<K, T::Value>)
    where
        K: Ord + 'static,
    {
        let wanted = range.clone();
        let is_wanted = move |key: &[u8]| decode_key::<K>(key).is_ok_and(|key| wanted.contains(&key));
        let (snapshot, watch) = self.watch_filtered(Some(Box::new(is_wanted)), decode_table_change::<K, T>);
        let reader = self.reader.clone();
        let is_within =
            move |key: &K| catch_panic(|| range.contains(key)).map_err(|why| reader.record_panic(&why)) == Ok(true);
        let rows = snapshot.into_rows().filter(move |(key, _)| is_within(key));
        (Rows::new(rows.map(Ok), self.reader.clone()), watch)
    }

    /// As [`watch_with_rows`](Self::watch_with_rows). With `by_element`, each change of a set or a bag has a value of
    /// one element.
    pub(crate) fn watch_with_snapshot(&self, by_element: bool) -> (TableSnapshot<K, T>, Watch<K, T::Value>) {
        let gone = self.context.membership_end_signal();
        let (watch, mut sink) = Watch::new(gone, self.reader.clone(), None, decode_table_change::<K, T>);
        if by_element && self.shared.elements.is_some() {
            sink.detail = WatchDetail::Elements;
        }
        self.attach_watch(watch, sink)
    }

    fn watch_filtered<V>(
        &self,
        wanted: Option<KeyFilter>,
        decode: ChangeDecoder<K, V>,
    ) -> (TableSnapshot<K, T>, Watch<K, V>) {
        let (watch, sink) = Watch::new(self.context.membership_end_signal(), self.reader.clone(), wanted, decode);
        self.attach_watch(watch, sink)
    }

    /// Attaches a watch to the table. The snapshot shows the table at the moment from which the watch receives changes.
    pub(super) fn attach_watch<V>(&self, watch: Watch<K, V>, sink: WatchSink) -> (TableSnapshot<K, T>, Watch<K, V>) {
        let sink = Arc::new(PanicGuardSink::new(sink, self.reader.clone()));
        let snapshot = self.shared.store.with_locked_snapshot(self.stored_table(), |rows| {
            self.shared.watch(sink);
            self.snapshot_rows(rows)
        });
        let opened = Arc::downgrade(&self.shared);
        (
            snapshot,
            watch
                .with_unsubscribe(move || opened.upgrade().into_iter().for_each(|opened| opened.remove_closed_sinks())),
        )
    }

    /// A snapshot of the table. Call this only under the store's lock.
    fn snapshot_rows(&self, rows: RowsSnapshot) -> TableSnapshot<K, T> {
        TableSnapshot::capture_with(&self.shared, self.reader.clone(), || rows)
    }

    /// Waits until a key has a value, and returns the value.
    ///
    /// The key is checked immediately, and after each of its changes. Writes to other keys do not wake the task.
    ///
    /// # Errors
    ///
    /// Returns [`WaitError::Timeout`] if the key has no value within `timeout`, or [`WaitError::Stopped`] if the node
    /// stops.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only reads the table.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::Duration;
    ///
    /// let cars = cluster.table::<String, unisono::Lww<u32>>("cars")?;
    /// let writer = cars.clone();
    /// tokio::spawn(async move { writer.insert("ABC 123", &417) });
    /// assert_eq!(cars.wait_exists("ABC 123", Duration::from_secs(10)).await?, 417);
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn wait_exists<Q>(&self, key: &Q, timeout: Duration) -> Result<T::Value, WaitError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        if let Some(value) = self.get(key).filter(|_| self.is_synced()) {
            return Ok(value);
        }
        let (watch, mut sink) = Watch::new(
            self.context.membership_end_signal(),
            self.reader.clone(),
            None,
            decode_key_presence_change::<K>,
        );
        sink.detail = WatchDetail::Keys;
        // A key that cannot be encoded never gets a value, and no row has the empty key.
        let bytes = encode_key(key).unwrap_or_default();
        let ((), mut watch) = self.attach_key_watch(bytes, watch.with_capacity(1), sink, drop);
        let wait = async {
            if !self.is_synced() {
                self.context.wait_synced().await?;
            }
            loop {
                if let Some(value) = self.get(key) {
                    return Ok(value);
                }
                if !watch.changed().await {
                    return Err(WaitError::Stopped { why: self.context.node_end_reason() });
                }
            }
        };
        with_timeout(timeout, wait).await
    }

    /// Waits until `condition` returns `true` for a snapshot of the table, and returns that snapshot.
    ///
    /// The condition is checked immediately, and after each change. Changes in quick succession may share one check.
    ///
    /// # Errors
    ///
    /// Returns [`WaitError::Timeout`] if the condition is not met within `timeout`, or [`WaitError::Stopped`] if the
    /// node stops.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only reads the table.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::Duration;
    /// use unisono::Lww;
    ///
    /// let cars = cluster.table::<u32, Lww<u32>>("cars")?;
    /// let other = cars.clone();
    /// tokio::spawn(async move { (0..10).try_for_each(|number| other.insert(&number, &417)) });
    /// let rows = cars.wait_until(|rows| rows.len() == 10, Duration::from_secs(10)).await?;
    /// assert_eq!(rows.get(&9), Some(417));
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn wait_until(
        &self,
        mut condition: impl FnMut(&TableSnapshot<K, T>) -> bool,
        timeout: Duration,
    ) -> Result<TableSnapshot<K, T>, WaitError> {
        let changed = Arc::new(Notify::new());
        let gone = self.context.membership_end_signal();
        self.shared.watch(Arc::new(NotifyOnChange(Arc::downgrade(&changed))));
        let wait = async {
            if !self.is_synced() {
                self.context.wait_synced().await?;
            }
            loop {
                if let Some(found) = Some(self.snapshot()).filter(&mut condition) {
                    return Ok(found);
                }
                tokio::select! {
                    biased;
                    _ = gone.wait_for(|gone| *gone) => return Err(WaitError::Stopped { why: self.context.node_end_reason() }),
                    () = changed.notified() => tokio::task::coop::consume_budget().await,
                }
            }
        };
        with_timeout(timeout, wait).await
    }
}

/// Limits the time of a wait for a condition of the caller.
async fn with_timeout<R>(timeout: Duration, wait: impl Future<Output = Result<R, WaitError>>) -> Result<R, WaitError> {
    let late = WaitError::Timeout { after: timeout, blocker: Blocker::Condition };
    tokio::time::timeout(timeout, wait).await.unwrap_or(Err(late))
}

/// A sink that wakes a [`Notify`] at each change of a table, until the `Notify` is dropped.
struct NotifyOnChange(Weak<Notify>);

impl<V> ChangeSink<V> for NotifyOnChange {
    fn on_change(&self, _: &store::RowChange<V>) -> bool {
        self.0.upgrade().map(|changed| changed.notify_one()).is_some()
    }

    fn is_alive(&self) -> bool {
        self.0.strong_count() > 0
    }
}
