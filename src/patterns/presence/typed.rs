//! [`Presence`] and [`Tracked`]: the groups and values of the application, encoded and decoded.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::index::PresenceIndexState;
use super::named_entries::NamedValue;
use super::open::{OpenPresence, PresenceEntryGuard};
use super::row::{MAX_GROUP_BYTES, PresenceId};
use crate::cluster::table::{Watch, WriteError};
use crate::crdt::Value;
use crate::values::codec::message::{decode_entry, decode_message, mark_if_ambiguous};
use crate::values::{BorrowKey, RowError, encode_compact_checked, encode_key};

/// Entries in groups, each of which lives as long as its guard and its node; see the [module](crate::presence).
///
/// `G` is the type of the groups, such as a room. Equal groups must have equal encodings, as the keys of a table must.
/// `()` gives a single group. `V` is the value of an entry, such as a user. It has the
/// [`Compact`](crate::table::Compact) encoding, unless the presence is [named](Self::named).
///
/// Get it from [`Cluster::presence`](crate::Cluster::presence). Cloning is cheap. It does not keep its node alive.
/// After the node has ended, reads return the last state, and writes fail with [`WriteError::Gone`].
///
/// # Costs
///
/// A change costs only the watchers of its group. A removed entry leaves a tombstone, which is kept while a member is
/// Down. At 250,000 tombstones that member is evicted, which takes four minutes with 1,000 removals a second. It can
/// still return.
///
/// When a member leaves or is evicted, writes wait while its entries are removed. That takes about as long as inserting
/// one row for each of them, and visiting all other entries.
#[doc(alias("Tracker", "pg"))]
pub struct Presence<G, V> {
    shared: Arc<OpenPresence>,
    is_named: bool,
    types: PhantomData<fn() -> (G, V)>,
}

/// An entry that this node [tracks](Presence::track). Dropping it removes the entry on all nodes.
///
/// It can be dropped on any thread. Within a write to a table, such as a closure of `update`, the entry is removed
/// shortly after that write. It does not keep its node alive.
#[must_use = "the entry is removed when this is dropped"]
pub struct Tracked<V> {
    guard: PresenceEntryGuard,
    value: PhantomData<fn(V)>,
}

fn encode_group(group: &(impl Serialize + ?Sized)) -> Result<Vec<u8>, RowError> {
    match encode_key(group) {
        Err(RowError::KeyEmpty) => Ok(Vec::new()),
        Err(RowError::KeyTooLong { bytes, .. }) => Err(RowError::KeyTooLong { bytes, most: MAX_GROUP_BYTES }),
        other => other,
    }
}

fn encode_by_position<V: Serialize + DeserializeOwned>(value: &V) -> Result<Vec<u8>, RowError> {
    encode_compact_checked(value).map(mark_if_ambiguous)
}

fn undecoded_entries(state: &PresenceIndexState, group: &[u8]) -> Vec<(PresenceId, Value)> {
    state.visible_entries(group).map(|(id, value)| (id, value.clone())).collect()
}

impl<G, V: Serialize + DeserializeOwned + 'static> Presence<G, V> {
    pub(super) fn new(shared: Arc<OpenPresence>) -> Self {
        shared.check_entry.get_or_init(|| |entry| decode_message::<V>(entry).map(drop));
        Self { shared, is_named: false, types: PhantomData }
    }

    /// Lets the entries of this handle have the names of their fields and variants, so that their type can [change in
    /// a rolling update](crate::versions). Readers take entries with and without names. Groups never have names.
    #[must_use]
    pub fn named(self) -> Self {
        Self { is_named: true, ..self }
    }

    /// Adds an entry to a group, until the guard is dropped or this node ends.
    ///
    /// This node shows the entry at once, and the other nodes as soon as they would show a write to a table. Each call
    /// adds an entry of its own, also for an equal value: a user with two connections is listed twice.
    ///
    /// [`Cluster::wait_replicated`](crate::Cluster::wait_replicated) waits until the other nodes hold the entry.
    ///
    /// # Errors
    /// [`WriteError`] if the node is not ready or has ended, if group or value do not fit into a row, or if the
    /// [quota](super::PresenceConfig::quota) is used up.
    pub fn track<Q>(&self, group: &Q, value: &V) -> Result<Tracked<V>, WriteError>
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let group = encode_group(group)?;
        let guard = if self.is_named {
            self.shared.track_named(&group, NamedValue::encode(value)?)?
        } else {
            self.shared.track(&group, &encode_by_position(value)?)?
        };
        Ok(Tracked { guard, value: PhantomData })
    }

    /// The entries of a group, ordered by id. Entries that are not of the type `V` are left out, and are a
    /// finding of the [doctor](crate::doctor).
    ///
    /// The read is local. Other groups add almost nothing to its cost.
    pub fn list<Q>(&self, group: &Q) -> Vec<(PresenceId, V)>
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let Ok(group) = encode_group(group) else { return Vec::new() };
        let entries = undecoded_entries(&self.shared.read(), &group);
        self.decode(entries)
    }

    /// The number of entries of a group. Visits each entry and decodes none, so entries of another type count.
    pub fn count<Q>(&self, group: &Q) -> usize
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        encode_group(group).map_or(0, |group| self.shared.read().visible_entries(&group).count())
    }

    /// The entries of a group, and a watch that continues from them without a gap.
    ///
    /// A [`Change`](crate::table::Change) without `old` is a join, one without `new` is a leave, and one with both is
    /// an update. An entry that is hidden leaves, and joins when it is shown again.
    ///
    /// A reader that falls behind by more than the [capacity](Watch::with_capacity) of the watch gets
    /// [`Lagged`](crate::table::Lagged); call `watch` again then. The watch ends with the node, or at once if the group
    /// cannot be encoded.
    pub fn watch<Q>(&self, group: &Q) -> (Vec<(PresenceId, V)>, Watch<PresenceId, V>)
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let (watch, sink) = Watch::of_entries(self.shared.context.membership_end_signal(), self.shared.skipped.clone());
        let Ok(group) = encode_group(group) else { return (Vec::new(), watch) };
        self.shared.catch_up();
        let index = Arc::clone(&self.shared.index);
        let (entries, number) = {
            let mut state = index.write();
            (undecoded_entries(&state, &group), state.add_watcher(&group, sink))
        };
        let watch = watch.with_unsubscribe(move || index.write().remove_watcher(&group, number));
        (self.decode(entries), watch)
    }

    /// Runs code of the application, so the caller must not hold the lock of the index.
    fn decode(&self, entries: Vec<(PresenceId, Value)>) -> Vec<(PresenceId, V)> {
        let decode = |value: Value| self.shared.skipped.ok_or_count_decode_error(decode_entry(&value));
        entries.into_iter().filter_map(|(id, value)| Some((id, decode(value)?))).collect()
    }
}

impl<V: Serialize + DeserializeOwned> Tracked<V> {
    /// Replaces the value of the entry. An equal value writes nothing.
    ///
    /// # Errors
    /// [`WriteError`], as for [`Presence::track`]. The entry keeps its value.
    pub fn update(&self, value: &V) -> Result<(), WriteError> {
        if self.guard.is_named {
            return self.guard.update_named(NamedValue::encode(value)?);
        }
        self.guard.update(&encode_by_position(value)?)
    }
}

impl<V> Tracked<V> {
    /// The id under which the entry is listed. It changes with the [replica id](crate::Cluster::replica) of this node.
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
