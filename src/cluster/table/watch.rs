//! The changes of a table as a stream of typed rows.
//!
//! ```text
//!   writer ─▶ store (under its lock) ─┬▶ WatchSink ─▶ queue of 16,384 ─▶ Watch::next ─▶ Change<K, V>
//!                                     │   │ never waits: drops the oldest change and reports that to the reader
//!                                     │   └ checks whether the key is in the watched range
//!                                     └▶ KeyWatchers ─▶ the WatchSinks of that key
//! ```

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_core::Stream;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::lagged::Lagged;
use super::queue::{LossyReceiver, LossySender, lossy_channel};
use super::row_reader::RowReader;
use crate::crdt::Value;
use crate::driver::WatchReceiver;
use crate::store::{self, ChangeSink, Origin};
use crate::values::codec::message::decode_entry;
use crate::values::entity_state::saved::winning_version;
use crate::values::{
    Encoding, Named, ReplicaShareRows, RowError, TableValue, WatchedElements, decode_key, merge_replica_shares,
};

/// Default maximum number of unread changes. Beyond it, the watcher misses the oldest.
const DEFAULT_WATCH_CAPACITY: usize = 16_384;

/// A change to the value of one key, as reported by a [`Watch`].
///
/// When watching the elements of a [`Set`](crate::Set) or a [`Bag`](crate::table::Bag), a change describes one element:
/// `new` holds an added element, or `old` holds a removed one.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Change<K, V> {
    /// The key whose value changed.
    pub key: K,
    /// The previous value; `None` if the key had no value, or if that value fails to deserialize.
    pub old: Option<V>,
    /// The new value; `None` if the value was removed or has expired.
    pub new: Option<V>,
    /// The cause of the change: a write on this node, a write on another node, or the row's expiry.
    pub origin: Origin,
}

/// A change that is not decoded yet: of a row, of the shares that make up a value, or of elements.
pub(super) enum UndecodedTableChange {
    Row(store::RowChange),
    Shares(store::RowChange<ReplicaShareRows>),
    Elements(store::RowChange<WatchedElements>),
    /// A copy of the key, whether it had a value, and whether it has one now. This keeps nothing of the row in memory.
    Key(Box<[u8]>, bool, bool, Origin),
}

/// A value as the store or an index reports it.
pub(super) trait WatchedValue: Clone {
    fn undecoded(change: store::RowChange<Self>) -> UndecodedTableChange;

    /// Whether it is one element, and not the whole value of a key.
    fn is_one_element(&self) -> bool {
        false
    }

    /// The state of the winning version, if it is the versions of a saved entity.
    fn saved_state(&self) -> Option<Bytes> {
        None
    }
}

impl WatchedValue for Value {
    fn undecoded(change: store::RowChange) -> UndecodedTableChange {
        UndecodedTableChange::Row(change)
    }
}

impl WatchedValue for ReplicaShareRows {
    fn undecoded(change: store::RowChange<Self>) -> UndecodedTableChange {
        UndecodedTableChange::Shares(change)
    }

    fn saved_state(&self) -> Option<Bytes> {
        winning_version(self)?.state
    }
}

impl WatchedValue for WatchedElements {
    fn undecoded(change: store::RowChange<Self>) -> UndecodedTableChange {
        UndecodedTableChange::Elements(change)
    }

    fn is_one_element(&self) -> bool {
        matches!(self, Self::One(_))
    }
}

/// Whether a watcher wants the changes of a key, given the encoded key.
pub(super) type KeyFilter = Box<dyn Fn(&[u8]) -> bool + Send + Sync>;

/// A stream of the changes to a table, a key range or a single key; see [`Table::watch`](super::Table::watch).
///
/// Changes arrive in the order in which this node applied them. `Watch` implements [`futures_core::Stream`].
///
/// An idle watch uses less than a kilobyte. Unread changes stay in memory together with their rows: up to 16,384
/// changes, or the number set with [`Self::with_capacity`]. The unread changes of a [`Set`](crate::Set) or a
/// [`Bag`](crate::table::Bag) share their elements, so their memory use is proportional to the number of elements plus
/// the number of changes. Reading such a change deserializes all elements of its key twice; `watch_elements`
/// deserializes only the changed element.
///
/// A watch never yields to the tokio scheduler while changes are queued, so `now_or_never` can drain it. A task that
/// may fall behind should consume its cooperative budget, or it starves the other tasks on its thread:
///
/// ```
/// # async fn follow(mut watch: unisono::table::Watch<u32, u32>) {
/// while let Some(change) = watch.next().await {
///     println!("{change:?}");
///     tokio::task::coop::consume_budget().await;
/// }
/// # }
/// ```
pub struct Watch<K, V> {
    changes: LossyReceiver<UndecodedTableChange>,
    decode: ChangeDecoder<K, V>,
    reader: RowReader,
    unsubscribe: Option<UnsubscribeCallback>,
}

/// Removes the sink of a watch.
pub(super) type UnsubscribeCallback = Box<dyn Fn() + Send + Sync>;

/// Decodes a change for the reader.
pub(super) type ChangeDecoder<K, V> = fn(&UndecodedTableChange, &RowReader) -> Result<Change<K, V>, RowError>;

impl<K: DeserializeOwned, V> Watch<K, V> {
    /// A watch, and its sink.
    pub(super) fn new(
        gone: WatchReceiver<bool>,
        reader: RowReader,
        wanted: Option<KeyFilter>,
        decode: ChangeDecoder<K, V>,
    ) -> (Self, WatchSink) {
        let (inlet, changes) = lossy_channel(DEFAULT_WATCH_CAPACITY, gone);
        (
            Self { changes, decode, reader, unsubscribe: None },
            WatchSink { sender: inlet, key_filter: wanted, detail: WatchDetail::Values },
        )
    }

    /// A watch of the entries of a presence, and its sink.
    pub(crate) fn of_entries(gone: WatchReceiver<bool>, reader: RowReader) -> (Self, WatchSink)
    where
        V: DeserializeOwned,
    {
        Self::new(gone, reader, None, decode_entry_change)
    }

    /// Sets the function that removes the sink when the watch is dropped.
    pub(crate) fn with_unsubscribe(mut self, unhook: impl Fn() + Send + Sync + 'static) -> Self {
        self.unsubscribe = Some(Box::new(unhook));
        self
    }

    /// Sets the maximum number of unread changes, at least 1. When the limit is exceeded, the oldest changes are
    /// dropped. Default: 16,384.
    #[must_use]
    pub fn with_capacity(self, changes: usize) -> Self {
        self.changes.set_capacity(changes);
        self
    }

    pub(crate) fn unread(&self) -> usize {
        self.changes.len()
    }

    /// Drops the unread changes too, so that all later ones are newer than the lag.
    pub(crate) fn skip_to_end(&self, lagged: Lagged) -> Lagged {
        Lagged { missed: lagged.missed + self.changes.discard() }
    }

    /// Waits for the next change or lag, and decodes nothing. Returns `false` after the node has ended.
    pub(super) async fn changed(&mut self) -> bool {
        poll_fn(|context| self.changes.poll_next(context)).await.is_some()
    }

    /// Waits for the next change. Returns `None` once the node has stopped and all earlier changes have been read.
    ///
    /// Rows that fail to deserialize are skipped and counted.
    ///
    /// # Errors
    ///
    /// Yields [`Lagged`] if the reader fell behind by more than the watch's [capacity](Self::with_capacity). To
    /// resynchronize, call [`Table::watch_with_rows`](super::Table::watch_with_rows), which returns the current rows
    /// and a watch that continues from them without a gap.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no change.
    pub async fn next(&mut self) -> Option<Result<Change<K, V>, Lagged>> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl<K: DeserializeOwned, V> Stream for Watch<K, V> {
    type Item = Result<Change<K, V>, Lagged>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let Some(raw) = ready!(self.changes.poll_next(context)?) else { return Poll::Ready(None) };
            if let Some(change) = self.reader.ok_or_skip((self.decode)(&raw, &self.reader)) {
                return Poll::Ready(Some(Ok(change)));
            }
        }
    }
}

/// Decodes the key and its values.
pub(super) fn decode_table_change<K: DeserializeOwned, T: TableValue>(
    raw: &UndecodedTableChange,
    reader: &RowReader,
) -> Result<Change<K, T::Value>, RowError> {
    match raw {
        UndecodedTableChange::Row(store::RowChange { key, old, new, origin }) => Ok(Change {
            key: decode_key(key)?,
            old: old.as_ref().and_then(|row| reader.read_row::<T>(row).ok()),
            new: new.as_ref().map(|row| reader.read_row::<T>(row)).transpose()?,
            origin: *origin,
        }),
        UndecodedTableChange::Shares(store::RowChange { key, old, new, origin }) => Ok(Change {
            key: decode_key(key)?,
            old: old.as_ref().and_then(|group| merge_replica_shares::<T>(group).ok().flatten()),
            new: new.as_ref().map(merge_replica_shares::<T>).transpose()?.flatten(),
            origin: *origin,
        }),
        UndecodedTableChange::Elements(store::RowChange { key, old, new, origin }) => Ok(Change {
            key: decode_key(key)?,
            old: old.as_ref().and_then(|elements| elements.decode_as_value::<T>().ok()),
            new: new.as_ref().map(WatchedElements::decode_as_value::<T>).transpose()?,
            origin: *origin,
        }),
        // Only watches without values receive these.
        UndecodedTableChange::Key(key, _, _, origin) => {
            Ok(Change { key: decode_key(key)?, old: None, new: None, origin: *origin })
        }
    }
}

fn decode_entry_change<K: DeserializeOwned, V: DeserializeOwned>(
    raw: &UndecodedTableChange,
    _: &RowReader,
) -> Result<Change<K, V>, RowError> {
    decode_row_change(raw, decode_entry)
}

pub(super) fn decode_saved_state_change<K: DeserializeOwned, V: Serialize + DeserializeOwned>(
    raw: &UndecodedTableChange,
    _: &RowReader,
) -> Result<Change<K, V>, RowError> {
    decode_row_change(raw, Named::value)
}

fn decode_row_change<K: DeserializeOwned, V>(
    raw: &UndecodedTableChange,
    decode: fn(&[u8]) -> Result<V, RowError>,
) -> Result<Change<K, V>, RowError> {
    let UndecodedTableChange::Row(store::RowChange { key, old, new, origin }) = raw else {
        unreachable!("entries and saved states are reported as rows")
    };
    Ok(Change {
        key: decode_key(key)?,
        old: old.as_ref().and_then(|row| decode(row).ok()),
        new: new.as_ref().map(|row| decode(row)).transpose()?,
        origin: *origin,
    })
}

/// Decodes the key, and whether it had a value and has one now.
pub(super) fn decode_key_presence_change<K: DeserializeOwned>(
    raw: &UndecodedTableChange,
    _: &RowReader,
) -> Result<Change<K, ()>, RowError> {
    let exists = |exists: bool| exists.then_some(());
    let (key, old, new, origin): (&[u8], _, _, _) = match raw {
        UndecodedTableChange::Row(store::RowChange { key, old, new, origin }) => {
            (key, old.is_some(), new.is_some(), origin)
        }
        UndecodedTableChange::Shares(store::RowChange { key, old, new, origin }) => {
            (key, old.is_some(), new.is_some(), origin)
        }
        UndecodedTableChange::Elements(store::RowChange { key, old, new, origin }) => {
            (key, old.is_some(), new.is_some(), origin)
        }
        UndecodedTableChange::Key(key, old, new, origin) => (key, *old, *new, origin),
    };
    Ok(Change { key: decode_key(key)?, old: exists(old), new: exists(new), origin: *origin })
}

impl<K, V> std::fmt::Debug for Watch<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watch").field("behind", &self.changes.len()).finish_non_exhaustive()
    }
}

impl<K, V> Drop for Watch<K, V> {
    fn drop(&mut self) {
        self.changes.close();
        if let Some(unhook) = &self.unsubscribe {
            unhook();
        }
    }
}

/// The end of a watch that the store holds.
pub(crate) struct WatchSink {
    sender: LossySender<UndecodedTableChange>,
    key_filter: Option<KeyFilter>,
    pub(super) detail: WatchDetail,
}

/// What a watch receives of a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WatchDetail {
    /// The value before and after.
    Values,
    /// Only whether there was a value before and after.
    Keys,
    /// Each added and each removed element.
    Elements,
    /// The state of a saved entity before and after, if they differ.
    SavedStates,
}

impl<V: WatchedValue> ChangeSink<V> for WatchSink {
    fn on_change(&self, change: &store::RowChange<V>) -> bool {
        let is_element = change.old.iter().chain(&change.new).any(V::is_one_element);
        let is_wanted = is_element == (self.detail == WatchDetail::Elements)
            && self.key_filter.as_ref().is_none_or(|wanted| wanted(&change.key));
        if !is_wanted {
            return self.sender.has_receiver();
        }
        let store::RowChange { key, old, new, origin } = change;
        self.sender.push(match self.detail {
            WatchDetail::Keys => UndecodedTableChange::Key((**key).into(), old.is_some(), new.is_some(), *origin),
            WatchDetail::Values | WatchDetail::Elements => V::undecoded(change.clone()),
            WatchDetail::SavedStates => {
                let [old, new] = [old, new].map(|versions| versions.as_ref()?.saved_state());
                if old == new {
                    return self.sender.has_receiver();
                }
                let [old, new] = [old, new].map(|state| state.as_deref().map(Value::from));
                UndecodedTableChange::Row(store::RowChange { key: key.clone(), old, new, origin: *origin })
            }
        })
    }

    fn is_alive(&self) -> bool {
        self.sender.has_receiver()
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;
    use crate::driver::WatchSender;
    use crate::id::ReplicaId;
    use crate::values::{Lww, encode_key, encode_value};

    const AUTHOR: Origin = Origin::Remote(ReplicaId(7));

    fn row_change(key: &str, old: Option<u32>, new: Option<u32>) -> store::RowChange {
        let value = |value: Option<u32>| value.map(|value| Value::from(encode_value(&value).unwrap()));
        let key = encode_key(key).unwrap().into();
        store::RowChange { key, old: value(old), new: value(new), origin: AUTHOR }
    }

    fn watch_fixture() -> (Watch<String, u32>, WatchSink, WatchSender<bool>, RowReader) {
        let gone = WatchSender::new(false);
        let reader = RowReader::new("vehicles", Default::default());
        let (watch, sink) = Watch::new(gone.subscribe(), reader.clone(), None, decode_table_change::<_, Lww<u32>>);
        (watch, sink, gone, reader)
    }

    #[tokio::test]
    async fn changes_come_typed_and_in_order() {
        let (mut watch, sink, gone, _) = watch_fixture();
        assert!(sink.on_change(&row_change("a", None, Some(1))));
        assert!(sink.on_change(&row_change("a", Some(1), None)));
        gone.set(true);
        let put = Change { key: "a".to_owned(), old: None, new: Some(1), origin: AUTHOR };
        assert_eq!(watch.next().await, Some(Ok(put)));
        let removal = Change { key: "a".to_owned(), old: Some(1), new: None, origin: AUTHOR };
        assert_eq!(watch.next().await, Some(Ok(removal)));
        assert_eq!(watch.next().await, None, "the node is gone and all before was read");
    }

    #[tokio::test]
    async fn a_slow_watcher_is_told_how_much_it_missed_and_goes_on() {
        let (watch, sink, _gone, _) = watch_fixture();
        let mut watch = watch.with_capacity(1_024);
        for number in 0..1_030 {
            assert!(sink.on_change(&row_change("a", None, Some(number))), "the writer is never held up");
        }
        assert_eq!(watch.next().await, Some(Err(Lagged { missed: 6 })));
        assert_eq!(watch.next().await.unwrap().unwrap().new, Some(6));
    }

    #[tokio::test]
    async fn a_watcher_may_be_behind_by_exactly_its_capacity() {
        let capacity = u32::try_from(DEFAULT_WATCH_CAPACITY).unwrap();
        for (changes, lagged) in [(capacity - 1, None), (capacity, None), (capacity + 1, Some(Lagged { missed: 1 }))] {
            let (mut watch, sink, _gone, _) = watch_fixture();
            for number in 0..changes {
                assert!(sink.on_change(&row_change("a", None, Some(number))));
            }
            assert_eq!(watch.next().await.unwrap().err(), lagged, "{changes} changes");
        }
    }

    #[tokio::test]
    async fn rows_of_another_type_are_skipped_and_counted() {
        let (mut watch, sink, _gone, reader) = watch_fixture();
        let foreign = Some(Value::from(encode_value("no number").unwrap()));
        sink.on_change(&store::RowChange { new: foreign.clone(), ..row_change("a", None, None) });
        sink.on_change(&store::RowChange { key: vec![9].into(), ..row_change("a", None, Some(1)) });
        sink.on_change(&store::RowChange { old: foreign, ..row_change("b", None, Some(2)) });
        let seen = watch.next().await.unwrap().unwrap();
        assert_eq!((seen.key.as_str(), seen.old, seen.new), ("b", None, Some(2)));
        assert_eq!(reader.undecodable_row_count(), 2);
    }

    #[test]
    fn a_watch_is_a_stream() {
        let (mut watch, sink, gone, _) = watch_fixture();
        let mut context = Context::from_waker(Waker::noop());
        let mut poll = || Pin::new(&mut watch).poll_next(&mut context);
        assert_eq!(poll(), Poll::Pending);
        sink.on_change(&store::RowChange { key: vec![9].into(), ..row_change("a", None, Some(1)) });
        assert_eq!(poll(), Poll::Pending, "a row of another type is skipped");
        sink.on_change(&row_change("b", None, Some(2)));
        gone.set(true);
        let put = Change { key: "b".to_owned(), old: None, new: Some(2), origin: AUTHOR };
        assert_eq!(poll(), Poll::Ready(Some(Ok(put))));
        assert_eq!([poll(), poll()], [Poll::Ready(None), Poll::Ready(None)]);
    }

    #[test]
    fn the_store_drops_the_sink_of_a_watch_that_was_dropped() {
        let (watch, sink, _gone, _) = watch_fixture();
        drop(watch);
        assert!(!sink.on_change(&row_change("a", None, Some(1))));
    }

    #[test]
    fn a_change_outside_the_watched_range_also_drops_the_sink() {
        let wanted: KeyFilter = Box::new(|_| false);
        let gone = WatchSender::new(false);
        let (watch, sink) = Watch::<String, ()>::new(
            gone.subscribe(),
            RowReader::new("vehicles", Default::default()),
            Some(wanted),
            decode_key_presence_change::<String>,
        );
        assert!(sink.on_change(&row_change("a", None, Some(1))));
        drop(watch);
        assert!(!sink.on_change(&row_change("a", None, Some(1))));
    }
}
