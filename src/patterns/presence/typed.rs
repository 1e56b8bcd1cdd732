//! [`Presence`] and [`Tracked`]: the groups and values of the application, encoded and decoded.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::index::EntryBytes;
use super::open::{OpenPresence, PresenceEntryGuard};
use super::row::{MAX_GROUP_BYTES, PresenceId};
use crate::cluster::table::{Watch, WriteError};
use crate::crdt::Value;
use crate::store::MAX_VALUE;
use crate::values::codec::message::{decode_entry, decode_message, mark_if_ambiguous};
use crate::values::codec::message_encoder::MessageEncoder;
use crate::values::{BorrowKey, RowError, ValueUsage, decode_key, encode_compact_checked, encode_key};

/// A replicated collection that tracks who is online. Each entry belongs to a group, and lasts as long as its guard and
/// its node. See the [`presence`](crate::presence) module.
///
/// `G` is the group type, such as a room name. As with table keys, equal groups must have equal encodings. Use `()` for
/// a single group. `V` is an entry's value, such as a user. Both types can [change in a rolling
/// upgrade](crate::versions).
///
/// Created by [`Cluster::presence`](crate::Cluster::presence). Cloning is cheap, and the handle does not keep its node
/// alive. After the node has stopped, reads return the last state, and writes fail with [`WriteError::Gone`].
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// let online = cluster.presence::<String, String>("online")?;
/// let ada = online.track("lobby", &"ada".to_owned())?;
/// assert_eq!(online.list("lobby"), [(ada.id(), "ada".to_owned())]);
/// assert_eq!(online.count("kitchen"), 0);
///
/// drop(ada);
/// assert_eq!(online.count("lobby"), 0);
/// # Ok(()) }).unwrap();
/// ```
///
/// # Costs
///
/// A change notifies only the watchers of its group. A removed entry leaves a tombstone, which is retained while any
/// member is Down. At 250,000 tombstones the Down member is evicted, which takes four minutes at 1,000 removals per
/// second. The evicted member can still rejoin.
///
/// When a member leaves or is evicted, writes block while its entries are removed. The removal takes about as long as
/// inserting one row per removed entry, plus a scan of all other entries.
#[doc(alias("Tracker", "pg"))]
pub struct Presence<G, V> {
    pub(super) shared: Arc<OpenPresence>,
    pub(super) is_named: bool,
    types: PhantomData<fn() -> (G, V)>,
}

/// The guard of a presence entry that this node [tracks](Presence::track). Dropping the guard removes the entry on all
/// nodes.
///
/// The guard can be dropped on any thread. If it is dropped during a table write, for example in an `update` closure,
/// the entry is removed shortly after that write. The guard does not keep its node alive.
#[must_use = "the entry is removed when this is dropped"]
pub struct Tracked<V> {
    pub(super) guard: PresenceEntryGuard,
    is_named: bool,
    value: PhantomData<fn(V)>,
}

pub(super) fn encode_group(group: &(impl Serialize + ?Sized)) -> Result<Vec<u8>, RowError> {
    match encode_key(group) {
        Err(RowError::KeyEmpty) => Ok(Vec::new()),
        Err(RowError::KeyTooLong { bytes, .. }) => Err(RowError::KeyTooLong { bytes, most: MAX_GROUP_BYTES }),
        other => other,
    }
}

pub(super) fn encode_value<V: Serialize + DeserializeOwned>(value: &V, is_named: bool) -> Result<Vec<u8>, RowError> {
    if !is_named {
        return encode_compact_checked(value).map(mark_if_ambiguous);
    }
    let bytes = MessageEncoder::new(true, MAX_VALUE)
        .encode(value, ValueUsage::DecodedMessage)
        .map_err(|why| RowError::Encode { what: "value", why })?;
    if bytes.len() > MAX_VALUE {
        return Err(RowError::ValueTooLong { bytes: bytes.len() });
    }
    Ok(bytes.into_vec())
}

impl<G, V: Serialize + DeserializeOwned + 'static> Presence<G, V> {
    pub(super) fn new(shared: Arc<OpenPresence>) -> Self {
        shared.check_entry.get_or_init(|| |entry| decode_message::<V>(entry).map(drop));
        Self { shared, is_named: true, types: PhantomData }
    }

    /// Makes this handle write values by position, without the names of fields and variants. That is smaller and
    /// faster, but **a node with another version of the type may misread them**. Readers need no change.
    #[must_use]
    pub fn positional(self) -> Self {
        Self { is_named: false, ..self }
    }

    /// Makes this handle write values with names, which is the default. Groups are always positional.
    #[must_use]
    pub fn named(self) -> Self {
        Self { is_named: true, ..self }
    }

    /// Adds an entry to a group. The entry lasts until the returned guard is dropped or this node stops.
    ///
    /// The entry is visible on this node immediately, and replicates like a table write. Each call adds a separate
    /// entry, even for an equal value: a user with two connections is listed twice.
    ///
    /// [`Cluster::wait_replicated`](crate::Cluster::wait_replicated) waits until the other nodes have the entry.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the node is not ready or has stopped, the group or value is too large for a row, or
    /// the [quota](super::PresenceConfig::quota) is exhausted.
    pub fn track<Q>(&self, group: &Q, value: &V) -> Result<Tracked<V>, WriteError>
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let group = encode_group(group)?;
        let guard = self.shared.track(&group, &encode_value(value, self.is_named)?)?;
        Ok(Tracked::new(guard, self.is_named))
    }

    /// Returns the entries of a group, ordered by id. Entries that fail to deserialize as `V` are skipped, and reported
    /// by the [doctor](crate::doctor).
    ///
    /// The read is local, and its cost is almost independent of other groups.
    pub fn list<Q>(&self, group: &Q) -> Vec<(PresenceId, V)>
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let Ok(group) = encode_group(group) else { return Vec::new() };
        let entries = self.shared.read().shown_entries(&group);
        self.decode(entries)
    }

    /// Returns the number of entries in a group.
    ///
    /// Its cost does not depend on that number. It deserializes nothing, so entries of another type are counted too.
    pub fn count<Q>(&self, group: &Q) -> usize
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let count = encode_group(group).map_or(0, |group| self.shared.read().shown_count(&group));
        if self.shared.reader.check_types().is_ok() { count } else { 0 }
    }

    /// Returns each group that has an entry, with its [count](Self::count), in arbitrary order.
    ///
    /// Groups that fail to deserialize as `G` are skipped. Writes wait while the groups are copied.
    pub fn groups(&self) -> Vec<(G, usize)>
    where
        G: DeserializeOwned,
    {
        let groups = self.shared.read().shown_groups();
        let decode = |group: &[u8]| self.shared.reader.ok_or_skip(decode_key(group));
        groups.into_iter().filter_map(|(group, count)| Some((decode(&group)?, count))).collect()
    }

    /// Returns the current entries of a group, and a watch that reports every subsequent change.
    ///
    /// A [`Change`](crate::table::Change) without `old` is a join, one without `new` is a leave, and one with both is
    /// an update. An entry that becomes hidden because its node is unreachable is reported as a leave, and as a join
    /// when it reappears.
    ///
    /// A reader that falls behind by more than the watch's [capacity](Watch::with_capacity) gets
    /// [`Lagged`](crate::table::Lagged), and should call `watch` again. The watch closes when the node stops, or
    /// immediately if the group fails to serialize.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let online = cluster.presence::<String, String>("online")?;
    /// let ada = online.track("lobby", &"typing".to_owned())?;
    /// let (entries, mut changes) = online.watch("lobby");
    /// assert_eq!(entries.len(), 1);
    ///
    /// ada.update(&"away".to_owned())?;
    /// let change = changes.next().await.ok_or("the node has stopped")??;
    /// assert_eq!((change.key, change.new), (ada.id(), Some("away".to_owned())));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch<Q>(&self, group: &Q) -> (Vec<(PresenceId, V)>, Watch<PresenceId, V>)
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let (watch, sink) = Watch::of_entries(self.shared.context.membership_end_signal(), self.shared.reader.clone());
        let Ok(group) = encode_group(group) else { return (Vec::new(), watch) };
        self.shared.catch_up();
        let index = Arc::clone(&self.shared.index);
        let (entries, number) = {
            let mut state = index.write();
            (state.shown_entries(&group), state.add_watcher(&group, sink))
        };
        let watch = watch.with_unsubscribe(move || index.write().remove_watcher(&group, number));
        (self.decode(entries), watch)
    }

    /// Runs code of the application, so the caller must not hold the lock of the index.
    fn decode(&self, entries: Vec<EntryBytes>) -> Vec<(PresenceId, V)> {
        let decode = |value: Value| self.shared.reader.ok_or_skip(decode_entry(&value));
        entries.into_iter().filter_map(|(id, value)| Some((id, decode(value)?))).collect()
    }
}

impl<V: Serialize + DeserializeOwned> Tracked<V> {
    /// Replaces the entry's value. Setting an equal value writes nothing.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Presence::track`]. After an error, the entry keeps its previous value.
    pub fn update(&self, value: &V) -> Result<(), WriteError> {
        self.guard.update(&encode_value(value, self.is_named)?)
    }
}

impl<V> Tracked<V> {
    pub(super) fn new(guard: PresenceEntryGuard, is_named: bool) -> Self {
        Self { guard, is_named, value: PhantomData }
    }

    /// Returns the entry's id. The id changes if this node's [replica id](crate::Cluster::replica) changes.
    ///
    /// When the id changes, watchers see the entry leave and join again.
    pub fn id(&self) -> PresenceId {
        self.guard.id()
    }
}

impl<G, V> Clone for Presence<G, V> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), is_named: self.is_named, types: PhantomData }
    }
}

impl<G, V> fmt::Debug for Presence<G, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Presence").field("name", &self.shared.config.name).finish_non_exhaustive()
    }
}

impl<V> fmt::Debug for Tracked<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tracked").field(&self.id()).finish()
    }
}
