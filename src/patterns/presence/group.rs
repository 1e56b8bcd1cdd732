//! The entries of one group by owner, and which of them are shown.

use std::collections::BTreeMap;

use super::row::{FIRST_UNIQUE_NUMBER, PresenceId};
use crate::crdt::Value;
use crate::id::ReplicaId;

/// The entries of one owner, by their numbers. The unique ones come last.
type OwnerEntries = BTreeMap<u64, Value>;

/// All entries of a group, also hidden ones.
pub(super) struct Group {
    /// Ordered by owner. Each has an entry.
    owners: Vec<(ReplicaId, OwnerEntries)>,
}

/// Whether the entries of an owner are visible.
pub(super) trait IsVisible: Fn(ReplicaId) -> bool + Copy {}

impl<F: Fn(ReplicaId) -> bool + Copy> IsVisible for F {}

impl Group {
    pub(super) fn new() -> Self {
        // Many groups have only one entry.
        Self { owners: Vec::with_capacity(1) }
    }

    /// Adds, replaces or removes an entry. Returns its former value.
    pub(super) fn set(&mut self, id: PresenceId, value: Option<Value>) -> Option<Value> {
        match (self.position_of(id.replica), value) {
            (Ok(place), Some(value)) => self.owners[place].1.insert(id.number, value),
            (Ok(place), None) => {
                let old = self.owners[place].1.remove(&id.number);
                if self.owners[place].1.is_empty() {
                    self.owners.remove(place);
                }
                old
            }
            (Err(place), Some(value)) => {
                self.owners.insert(place, (id.replica, [(id.number, value)].into()));
                None
            }
            (Err(_), None) => None,
        }
    }

    fn position_of(&self, owner: ReplicaId) -> Result<usize, usize> {
        self.owners.binary_search_by_key(&owner, |(owner, _)| *owner)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    pub(super) fn has_owner(&self, owner: ReplicaId) -> bool {
        self.position_of(owner).is_ok()
    }

    pub(super) fn owners(&self) -> impl Iterator<Item = ReplicaId> {
        self.owners.iter().map(|(owner, _)| *owner)
    }

    /// The entries of an owner whose numbers lie in a range.
    pub(super) fn entries_of(
        &self,
        replica: ReplicaId,
        numbers: impl std::ops::RangeBounds<u64>,
    ) -> impl Iterator<Item = (PresenceId, &Value)> {
        let entries = self.position_of(replica).ok().map(|place| self.owners[place].1.range(numbers));
        entries.into_iter().flatten().map(move |(number, value)| (PresenceId { replica, number: *number }, value))
    }

    /// The latest unique entry of the visible owners.
    pub(super) fn winner(&self, is_visible: impl IsVisible) -> Option<(PresenceId, &Value)> {
        let latest = self.owners.iter().filter_map(|(replica, entries)| {
            let (number, value) = entries.last_key_value()?;
            let id = PresenceId { replica: *replica, number: *number };
            (id.is_unique() && is_visible(*replica)).then_some((id, value))
        });
        latest.max_by_key(|(id, _)| (id.number, id.replica))
    }

    /// The ordinary entries of the visible owners and the winner, ordered by id.
    pub(super) fn shown(&self, is_visible: impl IsVisible) -> impl Iterator<Item = (PresenceId, &Value)> {
        let winner = self.winner(is_visible);
        self.owners().filter(move |owner| is_visible(*owner)).flat_map(move |owner| {
            self.entries_of(owner, ..FIRST_UNIQUE_NUMBER).chain(winner.filter(|(id, _)| id.replica == owner))
        })
    }

    /// The number of [shown](Self::shown) entries. It visits only the owners and the unique entries.
    pub(super) fn shown_count(&self, is_visible: impl IsVisible) -> usize {
        let visible = self.owners.iter().filter(|(owner, _)| is_visible(*owner));
        let ordinary = visible.map(|(_, entries)| entries.len() - entries.range(FIRST_UNIQUE_NUMBER..).count());
        ordinary.sum::<usize>() + usize::from(self.winner(is_visible).is_some())
    }
}
