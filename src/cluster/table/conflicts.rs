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
use super::row_reader::RowReader;
use crate::id::ReplicaId;
use crate::store::{self, ConflictSink, StoredTable};
use crate::values::{Encoding, Lww, RowError, decode_key};

/// Maximum number of unread conflicts. Beyond it, the reader misses the oldest.
const MAX_UNREAD_CONFLICTS: usize = 16_384;

/// A write conflict in an `Lww` table: another node's write lost to a concurrent write on this node.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Conflict<K, V> {
    /// The key that both nodes wrote.
    pub key: K,
    /// The value that this node wrote, and that all nodes retain; `None` if the winning write was a removal.
    pub winner: Option<V>,
    /// The value that the other node wrote; `None` if the losing write was a removal, or if its value fails to
    /// deserialize.
    pub loser: Option<V>,
    /// The replica id of the node whose write lost.
    pub loser_by: ReplicaId,
}

/// A stream of the write conflicts in a table, returned by [`Table::conflicts`].
///
/// Implements [`futures_core::Stream`].
pub struct Conflicts<K, V> {
    conflicts: LossyReceiver<store::RowConflict>,
    /// The table that holds the sink.
    table: Weak<StoredTable>,
    reader: RowReader,
    decode: fn(&RowReader, &[u8]) -> Result<V, RowError>,
    types: std::marker::PhantomData<fn() -> K>,
}

/// # Write conflicts
impl<K, V, E> Table<K, Lww<V, E>>
where
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned + 'static,
    E: Encoding,
{
    /// Returns a stream of the writes of other nodes that lose to concurrent writes on this node from now on.
    ///
    /// Only the node whose write won reports a conflict. To observe conflicts across the cluster, read this stream on
    /// every node.
    ///
    /// There are no false positives: in each reported conflict, neither node had seen the other's write. A conflict is
    /// not reported if one of the two writes was overwritten before both reached this node.
    pub fn conflicts(&self) -> Conflicts<K, V> {
        let (inlet, conflicts) = lossy_channel(MAX_UNREAD_CONFLICTS, self.context.membership_end_signal());
        self.stored_table().watch_conflicts(Arc::new(QueueingConflictSink(inlet)));
        let reader = self.reader.clone();
        let table = Arc::downgrade(&self.shared.stored);
        Conflicts {
            conflicts,
            table,
            reader,
            decode: RowReader::read_row::<Lww<V, E>>,
            types: std::marker::PhantomData,
        }
    }
}

impl<K: DeserializeOwned, V: DeserializeOwned> Conflicts<K, V> {
    /// Waits for the next conflict. Returns `None` once the node has stopped and all earlier conflicts have been read.
    ///
    /// # Errors
    ///
    /// Yields [`Lagged`] if the reader fell more than 16,384 conflicts behind.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no conflict.
    pub async fn next(&mut self) -> Option<Result<Conflict<K, V>, Lagged>> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl<K: DeserializeOwned, V: DeserializeOwned> Stream for Conflicts<K, V> {
    type Item = Result<Conflict<K, V>, Lagged>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let Some(raw) = ready!(self.conflicts.poll_next(context)?) else { return Poll::Ready(None) };
            let Some(key) = self.reader.ok_or_skip(decode_key(&raw.key)) else { continue };
            let winner = raw.winner.as_ref().and_then(|row| (self.decode)(&self.reader, row).ok());
            let loser = raw.loser.as_ref().and_then(|row| (self.decode)(&self.reader, row).ok());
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
        let (sink, reader) = (QueueingConflictSink(inlet), RowReader::new("vehicles", Default::default()));
        let types = std::marker::PhantomData;
        let mut conflicts = Conflicts::<String, u32> {
            conflicts,
            table: Weak::new(),
            reader,
            decode: |_, row| decode_value(row),
            types,
        };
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
