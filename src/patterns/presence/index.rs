//! The entries of one presence by group, and the watchers of each group. The store keeps it up to date.
//!
//! The lock of the index is taken under the store's lock. So no code here uses the store, or runs application code.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard, Weak};
use std::time::Duration;

use super::row::{PresenceId, split_row_key};
use super::visibility::OwnerVisibility;
use crate::cluster::table::{LossySender, WatchSink};
use crate::crdt::Value;
use crate::id::ReplicaId;
use crate::store::{ChangeSink, Origin, RowChange, Store};
use crate::util::sync::IgnorePoison as _;
use crate::values::encode_key_inline;

/// The first entry of a replica in a group has arrived, or its last one was removed. Liveness is no such change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct OwnerChange {
    pub(crate) group: Box<[u8]>,
    pub(crate) replica: ReplicaId,
    pub(crate) is_gained: bool,
}

/// The sink of the tables of a presence.
pub(super) struct PresenceIndex {
    /// Weak, because the store holds its sinks.
    store: Weak<Store>,
    state: RwLock<PresenceIndexState>,
}

type GroupEntries = BTreeMap<PresenceId, Value>;

/// The watchers of one group, by their numbers.
type GroupWatchers = BTreeMap<u64, WatchSink>;

pub(super) struct PresenceIndexState {
    pub(super) visibility: OwnerVisibility,
    /// All entries, also hidden ones. No group is empty.
    pub(super) groups: BTreeMap<Box<[u8]>, GroupEntries>,
    entries_per_owner: BTreeMap<ReplicaId, usize>,
    watchers: BTreeMap<Box<[u8]>, GroupWatchers>,
    last_watcher: u64,
    pub(super) owner_watchers: Vec<LossySender<OwnerChange>>,
}

impl PresenceIndex {
    pub(super) fn new(store: Weak<Store>, linger: Duration) -> Self {
        let state = PresenceIndexState {
            visibility: OwnerVisibility::new(linger),
            groups: BTreeMap::new(),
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
        changes.iter().for_each(|change| state.apply(change));
        true
    }
}

fn ids_of(replica: ReplicaId) -> RangeInclusive<PresenceId> {
    PresenceId { replica, number: 0 }..=PresenceId { replica, number: u64::MAX }
}

/// Sends a change to watchers, as the change of a row whose key is the id.
fn notify(watchers: &GroupWatchers, id: PresenceId, old: Option<Value>, new: Option<Value>, origin: Origin) {
    let Ok(key) = encode_key_inline(&id) else { return };
    let change = RowChange { key: (*key).into(), old, new, origin };
    // A watch that is dropped removes its own sink, so the result is ignored.
    watchers.values().for_each(|sink| _ = sink.on_change(&change));
}

impl PresenceIndexState {
    fn apply(&mut self, change: &RowChange) {
        let Some((id, group)) = split_row_key(&change.key) else { return };
        let entries = match self.groups.get_mut(group) {
            Some(entries) => entries,
            None => self.groups.entry(group.into()).or_default(),
        };
        let old = match &change.new {
            Some(value) => entries.insert(id, value.clone()),
            None => entries.remove(&id),
        };
        let is_added = change.new.is_some();
        let is_owner_change = !self.owner_watchers.is_empty()
            && old.is_some() != is_added
            && entries.range(ids_of(id.replica)).all(|(other, _)| *other == id);
        if entries.is_empty() {
            self.groups.remove(group);
        }
        if old == change.new {
            return;
        }
        if old.is_some() != is_added {
            self.count_entry(id.replica, is_added);
        }
        if is_owner_change {
            let change = OwnerChange { group: group.into(), replica: id.replica, is_gained: is_added };
            self.owner_watchers.retain(|watcher| watcher.push(change.clone()));
        }
        if let Some(watchers) = self.watchers.get(group).filter(|_| self.visibility.is_visible(id.replica)) {
            notify(watchers, id, old, change.new.clone(), change.origin);
        }
    }

    fn count_entry(&mut self, owner: ReplicaId, is_added: bool) {
        let count = self.entries_per_owner.entry(owner).or_default();
        *count = if is_added { *count + 1 } else { *count - 1 };
        if *count == 0 {
            self.entries_per_owner.remove(&owner);
        }
    }

    /// Tells the watchers that the entries of an owner have just become visible or hidden. Groups without a watcher
    /// cost nothing.
    pub(super) fn on_visibility_changed(&self, owner: ReplicaId) {
        if !self.entries_per_owner.contains_key(&owner) {
            return;
        }
        let is_visible = self.visibility.is_visible(owner);
        for (group, watchers) in &self.watchers {
            for (id, value) in self.groups.get(group).into_iter().flat_map(|entries| entries.range(ids_of(owner))) {
                let value = Some(value.clone());
                let (old, new) = if is_visible { (None, value) } else { (value, None) };
                notify(watchers, *id, old, new, Origin::Remote(owner));
            }
        }
    }

    /// The visible entries of a group, ordered by id.
    pub(super) fn visible_entries(&self, group: &[u8]) -> impl Iterator<Item = (PresenceId, &Value)> {
        let entries = self.groups.get(group).into_iter().flatten();
        entries.filter(|(id, _)| self.visibility.is_visible(id.replica)).map(|(id, value)| (*id, value))
    }

    /// Up to `most` values of each visible owner.
    pub(super) fn samples_by_owner(&self, most: usize) -> BTreeMap<ReplicaId, Vec<Value>> {
        let mut samples: BTreeMap<ReplicaId, Vec<Value>> = BTreeMap::new();
        for (id, value) in self.groups.values().flatten() {
            let values = samples.entry(id.replica).or_default();
            if values.len() < most && self.visibility.is_visible(id.replica) {
                values.push(value.clone());
            }
        }
        samples
    }

    /// The replicas that have an entry in a group, visible or not, in order.
    pub(super) fn owners(&self, group: &[u8]) -> impl Iterator<Item = ReplicaId> {
        let mut last = None;
        let owners = self.groups.get(group).into_iter().flat_map(BTreeMap::keys).map(|id| id.replica);
        owners.filter(move |replica| last.replace(*replica) != Some(*replica))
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
