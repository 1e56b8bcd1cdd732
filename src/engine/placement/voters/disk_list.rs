//! Keeps the list of disks: each member writes the row of its own disk, and the first one removes those that are gone.
//!
//! A removal removes only the row that it has seen, so lists that were made apart unite. A node that
//! [waits](super::disk_wait) changes nothing: a second restart must wait for the same disks.

use super::disk_inventory::{DiskPresence, InventoryEntry};
use super::disk_wait::DiskWait;
use crate::agreement::FingerprintAgreement;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::system_tables::{SystemTable, SystemTables};
use crate::engine::placement::view::View;
use crate::engine::placement::voters::Voters;
use crate::engine::protocol::listed_disk::{DiskVoteStatus, ListedDisk};
use crate::id::{NodeId, ReplicaId};
use crate::sabotage::{Rule, is_broken};
use crate::store::DownDisks;
use crate::wire;

impl Voters {
    /// Returns whether a row was written. Call this after the agreement was updated.
    pub(in crate::engine) fn maintain_disk_list(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        agreement: &FingerprintAgreement,
    ) -> bool {
        let mut has_written = !matches!(self.disks.wait, DiskWait::Waiting(_))
            && self.list_own_disk(cx, members, system, view, agreement);
        if self.may_remove_disks(cx, system, view, agreement) {
            let has_majority = self.has_majority(cx, members, system, view);
            let has_quorum = self.disks.inventory.has_quorum();
            let is_obsolete = |entry: &InventoryEntry| match entry.presence {
                DiskPresence::Present | DiskPresence::InRoster => false,
                _ if entry.disk.vote_status == DiskVoteStatus::NonVoter => true,
                // A member that is about to be ready is to report it too.
                DiskPresence::Replaced => has_quorum && members.live_roster_peers().iter().all(|it| view.contains(*it)),
                DiskPresence::Away => {
                    let has_left = entry.disk.vote_status == DiskVoteStatus::Left
                        || members.leavers.contains_key(&entry.disk.writer);
                    let still_counts = system.evicted_voters().contains(&entry.disk.node);
                    has_quorum && entry.is_current && !still_counts && (has_left || has_majority)
                }
            };
            let obsolete = self.directories_where(is_obsolete);
            has_written |= unlist(cx, system, &obsolete);
        }
        has_written
    }

    /// Removes the disks whose nodes are not in the roster. Call this when a majority has lasted for `evict_after`.
    pub(super) fn unlist_absent_disks(&self, cx: &mut Context, system: &mut SystemTables) {
        if self.disks.wait == DiskWait::Over || is_broken(Rule::WaitingNodeUnlists) {
            let absent = self.directories_where(|entry| entry.presence == DiskPresence::Away);
            unlist(cx, system, &absent);
        }
    }

    /// Removes the disks of a node for an operator. Returns whether it had one.
    pub(in crate::engine) fn unlist_disks_of(
        &self,
        cx: &mut Context,
        system: &mut SystemTables,
        node: &NodeId,
    ) -> bool {
        system.refresh(cx);
        let of_node = system.listed_disks().iter().filter(|(_, disk)| disk.node == *node);
        let directories: Vec<_> = of_node.map(|(directory, _)| *directory).collect();
        unlist(cx, system, &directories)
    }

    fn list_own_disk(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        agreement: &FingerprintAgreement,
    ) -> bool {
        let Some(directory) = self.disks.own_directory else { return false };
        debug_assert!(!self.disks.is_waiting(), "the row of this node would end the wait of the others");
        let listed = system.listed_disks().get(&directory);
        // Two islands may have copies of one directory. Each would answer the write of the other.
        let has_copy = |member| member != cx.own_id && system.directories().get(&member) == Some(&directory);
        if listed.is_some_and(|disk| has_copy(disk.writer) && view.contains(disk.writer)) {
            return false;
        }
        // A member that leaves together with this one may keep rows on its disk that this node lacks.
        if !cx.is_leaving() {
            self.store_down_disks(cx, members);
        }
        let has_quorum = self.disks.inventory.has_quorum();
        let vote_status = match listed.map(|disk| disk.vote_status) {
            Some(DiskVoteStatus::Voter) if has_quorum && cx.is_leaving() => DiskVoteStatus::Left,
            // A member that has just come may have a longer list. Then it does not agree.
            Some(_) if has_quorum && !cx.is_leaving() && agreement.is_agreed() => DiskVoteStatus::Voter,
            Some(DiskVoteStatus::Left) if !self.disks.inventory.is_current(directory) => DiskVoteStatus::Returned,
            Some(vote_status) => vote_status,
            None if cx.is_leaving() => return false,
            None if has_quorum => DiskVoteStatus::Voter,
            None => DiskVoteStatus::NonVoter,
        };
        let node = &members.swim.identity().node;
        let is_wait_over = self.disks.wait == DiskWait::Over;
        let disk =
            ListedDisk { node: node.clone(), writer: cx.own_id, vote_status, is_list_complete: true, is_wait_over };
        if listed == Some(&disk) || !write_disk_row(cx, system, directory, Some(&disk)) {
            return false;
        }
        if self.disks.writes_until_listed == 0 {
            self.disks.writes_until_listed = cx.store.contiguous_seq(cx.own_id);
        }
        true
    }

    /// Lets the disk have the listed disks whose nodes do not run beside this one. A restart does not wait for them.
    fn store_down_disks(&self, cx: &Context, members: &Members) {
        let is_down = |entry: &InventoryEntry| match entry.presence {
            DiskPresence::Present => false,
            DiskPresence::InRoster => !entry.name_holder.is_some_and(|holder| members.is_live_replica(holder)),
            DiskPresence::Replaced | DiskPresence::Away => true,
        };
        cx.store.set_down_disks(DownDisks { writer: cx.own_id, directories: self.directories_where(is_down) });
    }

    /// One member removes rows, so that a leave costs one write.
    fn may_remove_disks(
        &self,
        cx: &Context,
        system: &SystemTables,
        view: &View,
        agreement: &FingerprintAgreement,
    ) -> bool {
        let keeps_list = |member: &ReplicaId| {
            self.is_voter(*member) && system.member_info(*member).is_some_and(|info| !info.is_leaving)
        };
        !matches!(self.disks.wait, DiskWait::Waiting(_))
            && self.disks.inventory.entries.iter().any(|entry| entry.presence != DiskPresence::Present)
            && agreement.is_agreed()
            && view.members().find(keeps_list) == Some(cx.own_id)
    }

    fn directories_where(&self, is_wanted: impl Fn(&InventoryEntry) -> bool) -> Vec<u64> {
        self.disks.inventory.entries.iter().filter(|entry| is_wanted(entry)).map(|entry| entry.directory).collect()
    }
}

fn unlist(cx: &Context, system: &mut SystemTables, directories: &[u64]) -> bool {
    let mut has_written = false;
    for directory in directories {
        has_written |= write_disk_row(cx, system, *directory, None);
    }
    has_written
}

/// Returns whether the store took it. That of a node which has nearly left does not.
fn write_disk_row(cx: &Context, system: &mut SystemTables, directory: u64, disk: Option<&ListedDisk>) -> bool {
    let value = disk.map(wire::encode);
    let is_taken = system.write_row(cx, SystemTable::Disks, &directory.to_be_bytes(), value.as_deref());
    if is_taken {
        system.invalidate_members();
    }
    is_taken
}
