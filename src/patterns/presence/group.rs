//! The entries of one group, and which of them are shown.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeInclusive};

use super::row::{FIRST_UNIQUE_NUMBER, PresenceId};
use crate::crdt::Value;
use crate::id::ReplicaId;

pub(super) const ORDINARY: RangeInclusive<u64> = 0..=FIRST_UNIQUE_NUMBER - 1;
pub(super) const UNIQUE: RangeInclusive<u64> = FIRST_UNIQUE_NUMBER..=u64::MAX;

/// A group with more entries keeps their counts. Most groups are smaller, and save that memory.
const MAX_UNCOUNTED_ENTRIES: usize = 32;

/// All entries of a group, also hidden ones.
#[derive(Default)]
pub(super) struct Group {
    entries: BTreeMap<PresenceId, Value>,
    /// The number of ordinary entries of each owner that has any.
    #[expect(clippy::box_collection, reason = "a small group takes one word")]
    counts: Option<Box<BTreeMap<ReplicaId, usize>>>,
}

/// Whether the entries of an owner are visible.
pub(super) trait IsVisible: Fn(ReplicaId) -> bool + Copy {}

impl<F: Fn(ReplicaId) -> bool + Copy> IsVisible for F {}

/// Counts an entry that is added or removed.
pub(super) fn count_entry(counts: &mut BTreeMap<ReplicaId, usize>, owner: ReplicaId, is_added: bool) {
    let count = counts.entry(owner).or_default();
    *count = if is_added { *count + 1 } else { *count - 1 };
    if *count == 0 {
        counts.remove(&owner);
    }
}

impl Group {
    /// Adds, replaces or removes an entry. Returns its former value.
    pub(super) fn set(&mut self, id: PresenceId, value: Option<Value>) -> Option<Value> {
        let is_added = value.is_some();
        let old = match value {
            Some(value) => self.entries.insert(id, value),
            None => self.entries.remove(&id),
        };
        match &mut self.counts {
            Some(counts) if old.is_some() != is_added && !id.is_unique() => count_entry(counts, id.replica, is_added),
            None if self.entries.len() > MAX_UNCOUNTED_ENTRIES => {
                let counts = self.counts.insert(Box::default());
                self.entries.keys().filter(|id| !id.is_unique()).for_each(|id| count_entry(counts, id.replica, true));
            }
            _ => {}
        }
        old
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn has_owner(&self, owner: ReplicaId) -> bool {
        self.entries_of(owner, 0..=u64::MAX).next().is_some()
    }

    /// In order. It skips their other entries.
    pub(super) fn owners(&self) -> impl Iterator<Item = ReplicaId> {
        std::iter::successors(self.entries.keys().next().map(|id| id.replica), |&replica| {
            let behind = (Bound::Excluded(PresenceId { replica, number: u64::MAX }), Bound::Unbounded);
            self.entries.range(behind).next().map(|(id, _)| id.replica)
        })
    }

    /// The entries of an owner whose numbers lie in a range.
    pub(super) fn entries_of(
        &self,
        replica: ReplicaId,
        numbers: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = (PresenceId, &Value)> {
        let ids = PresenceId { replica, number: *numbers.start() }..=PresenceId { replica, number: *numbers.end() };
        self.entries.range(ids).map(|(id, value)| (*id, value))
    }

    /// The latest unique entry of the visible owners.
    pub(super) fn winner(&self, is_visible: impl IsVisible) -> Option<(PresenceId, &Value)> {
        let visible = self.owners().filter(|owner| is_visible(*owner));
        visible
            .filter_map(|owner| self.entries_of(owner, UNIQUE).next_back())
            .max_by_key(|(id, _)| (id.number, id.replica))
    }

    /// The ordinary entries of the visible owners and the winner, ordered by id.
    pub(super) fn shown(&self, is_visible: impl IsVisible) -> impl Iterator<Item = (PresenceId, &Value)> {
        let winner = self.winner(is_visible).map(|(id, _)| id);
        let is_shown = move |id: PresenceId| if id.is_unique() { Some(id) == winner } else { is_visible(id.replica) };
        self.entries.iter().map(|(id, value)| (*id, value)).filter(move |(id, _)| is_shown(*id))
    }

    /// The number of [shown](Self::shown) entries. In a large group, it visits only the owners.
    pub(super) fn shown_count(&self, is_visible: impl IsVisible) -> usize {
        let Some(counts) = &self.counts else { return self.shown(is_visible).count() };
        let ordinary = counts.iter().filter(|(owner, _)| is_visible(**owner)).map(|(_, count)| count);
        let has_unique = counts.values().sum::<usize>() < self.entries.len();
        ordinary.sum::<usize>() + usize::from(has_unique && self.winner(is_visible).is_some())
    }
}
