//! The entries of one presence by group, and the watchers of each group. The store keeps it up to date.
//!
//! The lock of the index is taken under the store's lock. So no code here uses the store, or runs application code.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard, Weak};

use tokio::sync::Notify;

use super::group::{Group, IsVisible, ORDINARY, UNIQUE, count_entry};
use super::row::{FIRST_UNIQUE_NUMBER, PresenceId, encode_row_name, split_row_key};
use super::visibility::OwnerVisibility;
use crate::cluster::table::{LossySender, WatchSink};
use crate::crdt::Value;
use crate::driver::{WatchReceiver, WatchSender};
use crate::id::ReplicaId;
use crate::store::{ChangeSink, Origin, RowChange, Store};
use crate::time::Stamp;
use crate::util::sync::IgnorePoison as _;
use crate::values::encode_key_inline;

/// The first entry of a replica in a group has arrived, or its last one was removed. Liveness is no such change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct OwnerChange {
    pub(crate) group: Box<[u8]>,
    pub(crate) replica: ReplicaId,
    pub(crate) is_gained: bool,
}

/// The sink of the table of a presence.
pub(super) struct PresenceIndex {
    /// Weak, because the store holds its sinks.
    store: Weak<Store>,
    state: RwLock<PresenceIndexState>,
}

/// An entry that is not decoded yet.
pub(super) type EntryBytes = (PresenceId, Value);

/// The watchers of one group, by their numbers.
type GroupWatchers = BTreeMap<u64, WatchSink>;

pub(super) struct PresenceIndexState {
    pub(super) visibility: OwnerVisibility,
    /// All entries, also hidden ones. No group is empty.
    pub(super) groups: BTreeMap<Box<[u8]>, Group>,
    /// The unique entries of this node that have not lost, by number: the group, and the end of the guard's future.
    registrations: BTreeMap<u64, (Box<[u8]>, WatchSender<bool>)>,
    last_unique_number: u64,
    /// The names of this node's rows that have lost. They are no entries any more, and wait for their removal.
    pub(super) lost_rows: Vec<Box<[u8]>>,
    pub(super) has_lost_rows: Arc<Notify>,
    entries_per_owner: BTreeMap<ReplicaId, usize>,
    watchers: BTreeMap<Box<[u8]>, GroupWatchers>,
    last_watcher: u64,
    pub(super) owner_watchers: Vec<LossySender<OwnerChange>>,
}

impl PresenceIndex {
    pub(super) fn new(store: Weak<Store>, visibility: OwnerVisibility) -> Self {
        let state = PresenceIndexState {
            visibility,
            groups: BTreeMap::new(),
            registrations: BTreeMap::new(),
            last_unique_number: FIRST_UNIQUE_NUMBER,
            lost_rows: Vec::new(),
            has_lost_rows: Arc::default(),
            entries_per_owner: BTreeMap::new(),
            watchers: BTreeMap::new(),
            last_watcher: 0,
            owner_watchers: Vec::new(),
        };
        Self { store, state: RwLock::new(state) }
    }

    pub(super) fn read(&self) -> RwLockReadGuard<'_, PresenceIndexState> {
        self.state.read().ignore_poison()
    }

    pub(super) fn write(&self) -> RwLockWriteGuard<'_, PresenceIndexState> {
        self.state.write().ignore_poison()
    }
}

impl ChangeSink for PresenceIndex {
    fn on_change(&self, change: &RowChange) -> bool {
        self.on_change_batch(std::slice::from_ref(change))
    }

    fn on_change_batch(&self, changes: &[RowChange]) -> bool {
        let Some(own) = self.store.upgrade().map(|store| store.replica()) else { return false };
        let mut state = self.write();
        state.visibility.show_own(own);
        let entries = || changes.iter().filter_map(|change| Some((split_row_key(&change.key)?, change)));
        for ((id, group), change) in entries() {
            let has_lost = id.replica == own && id.is_unique() && !state.registrations.contains_key(&id.number);
            state.set_entry(group, id, change.new.clone().filter(|_| !has_lost), change.origin);
        }
        // Only now: while the replica id changes, an entry would lose to its own former row.
        for ((_, group), _) in entries().filter(|((id, _), change)| id.is_unique() && change.new.is_some()) {
            state.end_lost_registrations(group, own);
        }
        true
    }
}

/// Sends a change to watchers, as the change of a row whose key is the id.
fn notify(watchers: &GroupWatchers, id: PresenceId, old: Option<Value>, new: Option<Value>, origin: Origin) {
    let Ok(key) = encode_key_inline(&id) else { return };
    let change = RowChange { key: (*key).into(), old, new, origin };
    // A watch that is dropped removes its own sink, so the result is ignored.
    watchers.values().for_each(|sink| _ = sink.on_change(&change));
}

/// Tells watchers that the winner of a group, or its value, has changed. A replaced entry leaves first.
fn notify_of_winner(watchers: &GroupWatchers, old: Option<EntryBytes>, new: Option<EntryBytes>, origin: Origin) {
    match (old, new) {
        (old, new) if old == new => {}
        (Some((id, old)), Some((same, new))) if id == same => notify(watchers, id, Some(old), Some(new), origin),
        (old, new) => {
            old.into_iter().for_each(|(id, old)| notify(watchers, id, Some(old), None, origin));
            new.into_iter().for_each(|(id, new)| notify(watchers, id, None, Some(new), origin));
        }
    }
}

fn to_owned((id, value): (PresenceId, &Value)) -> EntryBytes {
    (id, value.clone())
}

impl PresenceIndexState {
    fn is_visible(&self) -> impl IsVisible {
        |owner| self.visibility.is_visible(owner)
    }

    fn set_entry(&mut self, group: &[u8], id: PresenceId, new: Option<Value>, origin: Origin) {
        let entries = match self.groups.get_mut(group) {
            Some(entries) => entries,
            None => self.groups.entry(group.into()).or_default(),
        };
        let is_visible = |owner| self.visibility.is_visible(owner);
        let watchers = self.watchers.get(group).filter(|_| is_visible(id.replica));
        let winner = |entries: &Group| entries.winner(is_visible).map(to_owned);
        let old_winner = watchers.filter(|_| id.is_unique()).and_then(|_| winner(entries));
        let was_owner = (!self.owner_watchers.is_empty()).then(|| entries.has_owner(id.replica));
        let is_added = new.is_some();
        let old = entries.set(id, new.clone());
        let is_counted = old.is_some() != is_added;
        match watchers {
            Some(watchers) if id.is_unique() => notify_of_winner(watchers, old_winner, winner(entries), origin),
            Some(watchers) if old != new => notify(watchers, id, old, new, origin),
            _ => {}
        }
        if was_owner.is_some_and(|was_owner| was_owner != entries.has_owner(id.replica)) {
            let change = OwnerChange { group: group.into(), replica: id.replica, is_gained: is_added };
            self.owner_watchers.retain(|watcher| watcher.push(change.clone()));
        }
        if entries.is_empty() {
            self.groups.remove(group);
        }
        if is_counted {
            count_entry(&mut self.entries_per_owner, id.replica, is_added);
        }
    }

    /// Numbers a unique entry of this node, above `stamp` and all known entries of the group. Call this before the row
    /// is written. The receiver turns true when the entry has lost.
    pub(super) fn begin_registration(&mut self, group: &[u8], stamp: Stamp) -> (u64, WatchReceiver<bool>) {
        let known = self.groups.get(group).and_then(|entries| entries.winner(|_| true)).map_or(0, |(id, _)| id.number);
        let number = (FIRST_UNIQUE_NUMBER | stamp.0).max(known.max(self.last_unique_number).saturating_add(1));
        self.last_unique_number = number;
        let has_lost = WatchSender::new(false);
        let receiver = has_lost.subscribe();
        self.registrations.insert(number, (group.into(), has_lost));
        (number, receiver)
    }

    pub(super) fn forget_registration(&mut self, number: u64) {
        self.registrations.remove(&number);
    }

    /// Ends the unique entries of this node in a group, except the winner.
    fn end_lost_registrations(&mut self, group: &[u8], own: ReplicaId) {
        let Some(entries) = self.groups.get(group) else { return };
        let winner = entries.winner(self.is_visible()).map(|(id, _)| id);
        let own_entries = entries.entries_of(own, UNIQUE).map(|(id, _)| id);
        for id in own_entries.filter(|id| Some(*id) != winner).collect::<Vec<_>>() {
            self.set_entry(group, id, None, Origin::Local);
            self.registrations.remove(&id.number).into_iter().for_each(|(_, has_lost)| has_lost.set(true));
            self.lost_rows.push(encode_row_name(id.number, group));
            self.has_lost_rows.notify_one();
        }
    }

    /// Follows the owners whose entries have just become visible or hidden. It visits only the groups that have a
    /// watcher, or a unique entry of this node.
    pub(super) fn on_visibility_changed(&mut self, mut owners: Vec<ReplicaId>, own: ReplicaId) {
        owners.retain(|owner| self.entries_per_owner.contains_key(owner));
        if owners.is_empty() {
            return;
        }
        let is_visible = self.is_visible();
        let was_visible = |owner| is_visible(owner) != owners.contains(&owner);
        for (group, watchers) in &self.watchers {
            let Some(entries) = self.groups.get(group) else { continue };
            for (id, value) in owners.iter().flat_map(|owner| entries.entries_of(*owner, ORDINARY)) {
                let value = Some(value.clone());
                let (old, new) = if is_visible(id.replica) { (None, value) } else { (value, None) };
                notify(watchers, id, old, new, Origin::Remote(id.replica));
            }
            let (old, new) = (entries.winner(was_visible), entries.winner(is_visible));
            if let Some((id, _)) = new.into_iter().chain(old).find(|(id, _)| owners.contains(&id.replica)) {
                notify_of_winner(watchers, old.map(to_owned), new.map(to_owned), Origin::Remote(id.replica));
            }
        }
        if owners.iter().any(|owner| is_visible(*owner)) {
            let groups = self.registrations.values().map(|(group, _)| group);
            let lost = groups.filter(|group| self.winner(group).is_some_and(|(id, _)| id.replica != own));
            lost.cloned().collect::<Vec<_>>().iter().for_each(|group| self.end_lost_registrations(group, own));
        }
    }

    /// The entries of a group that this node shows, ordered by id.
    pub(super) fn shown_entries(&self, group: &[u8]) -> Vec<EntryBytes> {
        self.groups.get(group).into_iter().flat_map(|entries| entries.shown(self.is_visible())).map(to_owned).collect()
    }

    pub(super) fn shown_count(&self, group: &[u8]) -> usize {
        self.groups.get(group).map_or(0, |entries| entries.shown_count(self.is_visible()))
    }

    /// The groups that show an entry, with their counts.
    pub(super) fn shown_groups(&self) -> Vec<(Box<[u8]>, usize)> {
        let counts = self.groups.iter().map(|(group, entries)| (group, entries.shown_count(self.is_visible())));
        counts.filter(|(_, count)| *count > 0).map(|(group, count)| (group.clone(), count)).collect()
    }

    /// The latest unique entry of a group among the visible ones.
    pub(super) fn winner(&self, group: &[u8]) -> Option<(PresenceId, &Value)> {
        self.groups.get(group)?.winner(self.is_visible())
    }

    /// Up to `most` values of each visible owner.
    pub(super) fn samples_by_owner(&self, most: usize) -> BTreeMap<ReplicaId, Vec<Value>> {
        let mut samples: BTreeMap<ReplicaId, Vec<Value>> = BTreeMap::new();
        for (id, value) in self.groups.values().flat_map(|entries| entries.shown(self.is_visible())) {
            let values = samples.entry(id.replica).or_default();
            if values.len() < most {
                values.push(value.clone());
            }
        }
        samples
    }

    /// The replicas that have an entry in a group, visible or not, in order.
    pub(super) fn owners(&self, group: &[u8]) -> impl Iterator<Item = ReplicaId> {
        self.groups.get(group).into_iter().flat_map(Group::owners)
    }

    /// Adds a watcher of a group; returns its number.
    pub(super) fn add_watcher(&mut self, group: &[u8], sink: WatchSink) -> u64 {
        self.last_watcher += 1;
        self.watchers.entry(group.into()).or_default().insert(self.last_watcher, sink);
        self.last_watcher
    }

    pub(super) fn remove_watcher(&mut self, group: &[u8], number: u64) {
        let Some(watchers) = self.watchers.get_mut(group) else { return };
        watchers.remove(&number);
        if watchers.is_empty() {
            self.watchers.remove(group);
        }
    }

    /// The number of entries whose owners are `wanted`.
    pub(super) fn entry_count(&self, wanted: impl Fn(ReplicaId) -> bool) -> usize {
        self.entries_per_owner.iter().filter(|(owner, _)| wanted(**owner)).map(|(_, count)| count).sum()
    }

    pub(super) fn group_count(&self) -> usize {
        self.groups.len()
    }

    pub(super) fn watcher_count(&self) -> usize {
        self.watchers.values().map(BTreeMap::len).sum()
    }
}
