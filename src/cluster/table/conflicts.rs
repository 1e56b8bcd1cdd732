//! A stream of the writes that lost against concurrent writes.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Table;
use super::lagged::Lagged;
use super::queue::{LossyReceiver, LossySender, lossy_channel};
use super::skipped_rows::SkippedRowCounters;
use crate::id::ReplicaId;
use crate::store::{self, ConflictSink, StoredTable};
use crate::values::{Encoding, Lww, RowError, decode_key};

/// Maximum number of unread conflicts. Beyond it, the reader misses the oldest.
const MAX_UNREAD_CONFLICTS: usize = 16_384;

/// A write of another node that lost against a concurrent write of this node.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Conflict<K, V> {
    /// The key that both nodes wrote.
    pub key: K,
    /// The value that this node had put, and that all nodes keep; `None` if a removal won.
    pub winner: Option<V>,
    /// The value that the other node had put; `None` for a removal, or if the value is not of this table's type.
    pub loser: Option<V>,
    /// The author of the lost write.
    pub loser_by: ReplicaId,
}

/// The stream of [`Table::conflicts`].
///
/// Implements [`futures_core::Stream`].
pub struct Conflicts<K, V> {
    conflicts: LossyReceiver<store::RowConflict>,
    /// The table that holds the sink.
    table: Weak<StoredTable>,
    skipped: SkippedRowCounters,
    decode: fn(&[u8]) -> Result<V, RowError>,
    types: std::marker::PhantomData<fn() -> K>,
}

impl<K, V, E> Table<K, Lww<V, E>>
where
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned + 'static,
    E: Encoding,
{
    /// Writes of other nodes that lose against concurrent writes of this node, from now on.
    ///
    /// Only the node whose write won reports the conflict. To see all conflicts, read this stream on all nodes.
    ///
    /// Every reported conflict is a real one: neither node had seen the write of the other. Some conflicts are not
    /// reported, because one of the two writes was replaced before they met on this node.
    pub fn conflicts(&self) -> Conflicts<K, V> {
        let (inlet, conflicts) = lossy_channel(MAX_UNREAD_CONFLICTS, self.context.membership_end_signal());
        self.stored_table().watch_conflicts(Arc::new(QueueingConflictSink(inlet)));
        let skipped = self.skipped.clone();
        let table = Arc::downgrade(&self.shared.stored);
        Conflicts { conflicts, table, skipped, decode: E::value, types: std::marker::PhantomData }
    }
}

impl<K: DeserializeOwned, V: DeserializeOwned> Conflicts<K, V> {
    /// The next conflict; `None` after the node has ended and all earlier conflicts were read.
    ///
    /// Returns [`Lagged`] if the reader was more than 16,384 conflicts behind.
    ///
    /// Cancel safe: no conflict is lost when the future is dropped.
    pub async fn next(&mut self) -> Option<Result<Conflict<K, V>, Lagged>> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl<K: DeserializeOwned, V: DeserializeOwned> Stream for Conflicts<K, V> {
    type Item = Result<Conflict<K, V>, Lagged>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let Some(raw) = ready!(self.conflicts.poll_next(context)?) else { return Poll::Ready(None) };
            let Some(key) = self.skipped.ok_or_count_decode_error(decode_key(&raw.key)) else { continue };
            let winner = raw.winner.as_ref().and_then(|row| (self.decode)(row).ok());
            let loser = raw.loser.as_ref().and_then(|row| (self.decode)(row).ok());
            return Poll::Ready(Some(Ok(Conflict { key, winner, loser, loser_by: raw.loser_by })));
        }
    }
}

impl<K, V> std::fmt::Debug for Conflicts<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Conflicts").field("behind", &self.conflicts.len()).finish_non_exhaustive()
    }
}

impl<K, V> Drop for Conflicts<K, V> {
    fn drop(&mut self) {
        self.conflicts.close();
        if let Some(table) = self.table.upgrade() {
            table.drop_dead_conflict_sinks();
        }
    }
}

struct QueueingConflictSink(LossySender<store::RowConflict>);

impl ConflictSink for QueueingConflictSink {
    fn on_conflict(&self, conflict: &store::RowConflict) -> bool {
        self.0.push(conflict.clone())
    }

    fn is_alive(&self) -> bool {
        self.0.has_receiver()
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;
    use crate::crdt::Value;
    use crate::driver::WatchSender;
    use crate::values::{decode_value, encode_key, encode_value};

    #[test]
    fn conflicts_are_a_stream() {
        let gone = WatchSender::new(false);
        let (inlet, conflicts) = lossy_channel(MAX_UNREAD_CONFLICTS, gone.subscribe());
        let (sink, skipped) = (QueueingConflictSink(inlet), SkippedRowCounters::new("vehicles", Default::default()));
        let types = std::marker::PhantomData;
        let mut conflicts =
            Conflicts::<String, u32> { conflicts, table: Weak::new(), skipped, decode: decode_value, types };
        let mut context = Context::from_waker(Waker::noop());
        let mut poll = || Pin::new(&mut conflicts).poll_next(&mut context);
        assert_eq!(poll(), Poll::Pending);
        let winner = Some(Value::from(encode_value(&1_u32).unwrap()));
        let key = encode_key("a").unwrap().into();
        assert!(sink.on_conflict(&store::RowConflict { key, winner, loser: None, loser_by: ReplicaId(7) }));
        gone.set(true);
        let conflict = Conflict { key: "a".to_owned(), winner: Some(1), loser: None, loser_by: ReplicaId(7) };
        assert_eq!(poll(), Poll::Ready(Some(Ok(conflict))));
        assert_eq!(poll(), Poll::Ready(None));
    }
}
