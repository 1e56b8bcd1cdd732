//! Compares the list of disks with the members: which disks are here, and whether they are a majority.
//!
//! It follows from rows, the roster and the view, so members that agree on these compute the same.

use std::collections::{BTreeMap, BTreeSet};

use crate::crdt::Roster;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::protocol::listed_disk::{DiskVoteStatus, ListedDisk};
use crate::id::{NodeId, ReplicaId};
use crate::roles::Electorate;
use crate::sabotage::{Rule, is_broken};
use crate::wire::MAX_MEMBERS;

/// Where a listed disk is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DiskPresence {
    /// A member of the view has it.
    Present,
    /// A member of the view has its name, and another disk or none.
    Replaced,
    /// Its node is in the roster, and not in the view.
    InRoster,
    /// Its node is not in the roster.
    Away,
}

#[derive(Debug)]
pub(super) struct InventoryEntry {
    pub(super) directory: u64,
    pub(super) disk: ListedDisk,
    /// The replica that has the name of its node.
    pub(super) name_holder: Option<ReplicaId>,
    pub(super) presence: DiskPresence,
    /// Whether its row was written since the last stop of all.
    pub(super) is_current: bool,
}

impl InventoryEntry {
    /// Whether it may have saves that no running node has seen.
    pub(super) fn is_missing(&self) -> bool {
        !self.is_current && matches!(self.presence, DiskPresence::InRoster | DiskPresence::Away)
    }

    /// Whether it is one of the disks of which a majority needs more than half.
    fn counts(&self) -> bool {
        match self.disk.vote_status {
            DiskVoteStatus::Voter | DiskVoteStatus::Returned => true,
            DiskVoteStatus::Left => !self.is_current || self.presence != DiskPresence::Away,
            DiskVoteStatus::NonVoter => false,
        }
    }

    fn votes(&self) -> bool {
        let may_vote = match self.disk.vote_status {
            DiskVoteStatus::Voter => true,
            DiskVoteStatus::Left if self.is_current => true,
            DiskVoteStatus::Left | DiskVoteStatus::Returned => is_broken(Rule::LeftDiskVotes),
            DiskVoteStatus::NonVoter => false,
        };
        let is_here = self.presence == DiskPresence::Present
            || (self.presence == DiskPresence::Replaced && is_broken(Rule::EmptyDiskVotes));
        debug_assert!(!(may_vote && is_here) || self.counts(), "a vote from outside the electorate");
        may_vote && is_here
    }
}

/// The list of disks, with the presence of each.
#[derive(Debug, Default)]
pub(super) struct DiskInventory {
    pub(super) entries: Vec<InventoryEntry>,
}

impl DiskInventory {
    /// `has_stopped`: the roster has outlived the last voter, so the rows of ended processes are from before a stop.
    pub(super) fn take(
        system: &SystemTables,
        roster: &Roster,
        view: &BTreeSet<ReplicaId>,
        non_voters: &BTreeSet<ReplicaId>,
        has_stopped: bool,
    ) -> Self {
        if system.listed_disks().is_empty() {
            return Self::default();
        }
        let mut holders = BTreeMap::new();
        for (member, directory) in system.directories() {
            let keeps_list = system.has_features_row(*member) && !non_voters.contains(member);
            if keeps_list && view.contains(member) {
                holders.insert(*directory, DiskPresence::Present);
            } else if keeps_list && roster.is_admitted(*member) {
                holders.entry(*directory).or_insert(DiskPresence::InRoster);
            }
        }
        let mut entries = Vec::new();
        for (directory, disk) in system.listed_disks().iter().take(MAX_MEMBERS) {
            let name_holder = roster.replica_holding_node_name(&disk.node);
            let by_name = match name_holder {
                // This node may lack the writer's other rows. It would answer each removal with a new row.
                _ if view.contains(&disk.writer) => DiskPresence::Present,
                Some(holder) if view.contains(&holder) => DiskPresence::Replaced,
                Some(holder) if roster.is_admitted(holder) => DiskPresence::InRoster,
                _ => DiskPresence::Away,
            };
            // The roster forgets an evicted replica after a while.
            let is_known = roster.get(disk.writer).is_some() || system.evicted_voters().contains(&disk.node);
            entries.push(InventoryEntry {
                directory: *directory,
                disk: disk.clone(),
                name_holder,
                presence: holders.get(directory).copied().unwrap_or(by_name),
                is_current: if has_stopped { view.contains(&disk.writer) } else { is_known },
            });
        }
        Self { entries }
    }

    pub(super) fn current_rows(&self) -> impl Iterator<Item = &ListedDisk> {
        self.entries.iter().filter(|entry| entry.is_current).map(|entry| &entry.disk)
    }

    pub(super) fn is_current(&self, directory: u64) -> bool {
        self.entries.iter().any(|entry| entry.directory == directory && entry.is_current)
    }

    pub(super) fn has_missing(&self) -> bool {
        self.entries.iter().any(InventoryEntry::is_missing)
    }

    /// The names of the missing disks, in order.
    pub(super) fn missing_nodes(&self) -> Vec<NodeId> {
        let missing = self.entries.iter().filter(|entry| entry.is_missing());
        let names: BTreeSet<_> = missing.map(|entry| entry.disk.node.clone()).collect();
        names.into_iter().collect()
    }

    /// Whether no disk that counts is missing, or most of them are here.
    pub(super) fn has_quorum(&self) -> bool {
        let counted = || self.entries.iter().filter(|entry| entry.counts());
        !counted().any(InventoryEntry::is_missing)
            || Electorate::Voters(counted().count()).is_majority(counted().filter(|entry| entry.votes()).count())
            || is_broken(Rule::MajorityIgnoresDisks)
    }

    /// The nodes that a majority of the members must outnumber, although they are no members.
    pub(super) fn nodes_counted_beside_roster(&self) -> impl Iterator<Item = &NodeId> {
        let away = self.entries.iter().filter(|entry| entry.presence == DiskPresence::Away);
        away.filter(|entry| entry.counts() && !is_broken(Rule::MissingDisksNotCounted)).map(|entry| &entry.disk.node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::placement::system_tables::SystemTable;
    use crate::engine::tests::{EngineParts, OWN, PEER, engine_parts};

    #[test]
    fn a_disk_is_present_while_the_writer_of_its_row_is() {
        let EngineParts { cx, members, mut system, .. } = engine_parts();
        let node = members.node_id_of_replica(PEER).unwrap();
        let vote_status = DiskVoteStatus::Voter;
        for (writer, expected) in [(PEER, DiskPresence::Present), (ReplicaId(77), DiskPresence::Replaced)] {
            let disk =
                ListedDisk { node: node.clone(), writer, vote_status, is_list_complete: true, is_wait_over: true };
            assert!(system.write_row(&cx, SystemTable::Disks, &[0; 8], Some(&crate::wire::encode(&disk))));
            system.refresh(&cx);
            let inventory = DiskInventory::take(&system, &members.roster, &[OWN, PEER].into(), &BTreeSet::new(), false);
            assert_eq!(inventory.entries[0].presence, expected);
        }
    }
}
