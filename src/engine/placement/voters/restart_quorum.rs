//! Which disks a cluster needs before it resumes from a stop of all.

use std::collections::BTreeMap;

use super::disk_inventory::{DiskInventory, DiskPresence, InventoryEntry};
use crate::engine::protocol::listed_disk::ListedDisk;
use crate::id::NodeId;
use crate::sabotage::{Rule, is_broken};

/// The nodes that have started since a stop of all, each with the id of its directory if it is a voter and has one.
pub(in crate::engine) type StartedNodes = BTreeMap<NodeId, Option<u64>>;

/// The nodes whose disks are missing; empty if the started nodes have the quorum that `Majority` needs. That quorum may
/// also be counted without the disks in `down`.
pub(in crate::engine) fn nodes_awaited_for_restart<'a>(
    listed: impl IntoIterator<Item = (&'a u64, &'a ListedDisk)>,
    started: &StartedNodes,
    down: &[u64],
) -> Vec<NodeId> {
    let mut directories: Vec<_> = started.values().flatten().collect();
    directories.sort_unstable();
    let mut inventory = DiskInventory::default();
    for (directory, disk) in listed {
        let presence = if directories.binary_search(&directory).is_ok() {
            DiskPresence::Present
        } else if started.contains_key(&disk.node) {
            DiskPresence::Replaced
        } else {
            DiskPresence::Away
        };
        let (directory, disk) = (*directory, disk.clone());
        inventory.entries.push(InventoryEntry { directory, disk, name_holder: None, presence, is_current: false });
    }
    if inventory.has_quorum() || is_broken(Rule::RestartWithoutQuorum) {
        return Vec::new();
    }
    inventory.entries.retain(|entry| entry.presence == DiskPresence::Present || !down.contains(&entry.directory));
    if inventory.has_quorum() { Vec::new() } else { inventory.missing_nodes() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::protocol::listed_disk::DiskVoteStatus::{self, Left, Voter};
    use crate::id::ReplicaId;

    fn name(directory: u64) -> NodeId {
        NodeId::new(format!("n{directory}")).unwrap()
    }

    /// `started` has the number in the name of each node, and its directory.
    fn awaited(statuses: &[DiskVoteStatus], started: &[(u64, u64)], down: &[u64]) -> Vec<NodeId> {
        let mut listed = BTreeMap::new();
        for (directory, &vote_status) in (0..).zip(statuses) {
            let (node, writer) = (name(directory), ReplicaId(directory));
            listed.insert(
                directory,
                ListedDisk { node, writer, vote_status, is_list_complete: true, is_wait_over: true },
            );
        }
        let started = started.iter().map(|(node, directory)| (name(*node), Some(*directory))).collect();
        nodes_awaited_for_restart(&listed, &started, down)
    }

    #[test]
    fn most_disks_are_enough() {
        assert_eq!(awaited(&[Voter; 3], &[(0, 0)], &[]), [name(1), name(2)]);
        assert_eq!(awaited(&[Voter; 3], &[(0, 0), (1, 1)], &[]), []);
        assert_eq!(awaited(&[Voter; 3], &[(7, 0), (8, 1)], &[]), [], "the names may change");
    }

    #[test]
    fn a_disk_that_had_left_or_is_empty_has_no_vote() {
        assert_eq!(awaited(&[Left, Voter, Voter], &[(0, 0), (1, 1)], &[]), [name(2)]);
        assert_eq!(awaited(&[Voter; 3], &[(0, 0), (1, 9)], &[]), [name(2)]);
        assert_eq!(awaited(&[Voter; 3], &[(0, 0), (1, 9), (2, 8)], &[]), []);
    }

    #[test]
    fn a_disk_that_was_down_is_not_awaited_and_still_votes() {
        assert_eq!(awaited(&[Voter; 2], &[(0, 0)], &[1]), []);
        assert_eq!(awaited(&[Voter; 3], &[(0, 0)], &[2]), [name(1)]);
        assert_eq!(awaited(&[Voter; 3], &[(0, 0), (2, 2)], &[2]), []);
        assert_eq!(awaited(&[Voter; 5], &[(0, 0), (1, 1)], &[3, 4]), []);
    }
}
