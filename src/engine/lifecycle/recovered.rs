//! The content of the data directory, between the start of a node and the moment it becomes ready.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::engine::SetAsideReason;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::listed_disk::{ListedDisk, decode_directory_id};
use crate::engine::protocol::message::DIRECTORY_ROW_KEY;
use crate::id::{NodeId, ReplicaId};
use crate::sabotage::{Rule, is_broken};
use crate::store::{DISK_LIST_TABLE, Restore, Row};
use crate::wire;

/// What a node has loaded from its data directory.
#[derive(Debug, Default)]
pub(in crate::engine) struct RecoveredState {
    pub(in crate::engine) replicated: Restore,
    pub(in crate::engine) local: Restore,
    /// The former process of this node, which has ended.
    pub(in crate::engine) predecessor: Option<ReplicaId>,
    pub(in crate::engine) set_aside: Option<(PathBuf, SetAsideReason)>,
    /// Set while the rows are merged: whether the node is unconfirmed afterwards.
    pub(in crate::engine) ready_as_unconfirmed: Option<bool>,
    /// These two are as in [`DiskSummary`](crate::engine::DiskSummary).
    pub(in crate::engine) directory: Option<u64>,
    pub(in crate::engine) adopt_stale: bool,
    /// The member that has the same directory, while this node waits for its answer or its end.
    pub(in crate::engine) rival: Option<ReplicaId>,
    /// Whether the merge has begun.
    pub(in crate::engine) is_judged: bool,
    /// The list of disks, as this disk has it.
    listed: BTreeMap<u64, ListedDisk>,
    /// The listed nodes that an operator has forgotten before the merge.
    pub(in crate::engine) forgotten: BTreeSet<NodeId>,
}

impl RecoveredState {
    pub(in crate::engine) fn add_replicated_rows(&mut self, rows: Vec<Row>) {
        for row in rows.iter().filter(|row| row.table.as_str() == DISK_LIST_TABLE) {
            let disk = row.entry.value.as_ref().and_then(|value| wire::decode(value).ok());
            self.listed.extend(decode_directory_id(&row.key).zip(disk));
        }
        self.replicated.add_rows(rows);
    }

    pub(super) fn has_list(&self) -> bool {
        !self.listed.is_empty()
    }

    pub(super) fn lists_other_disks(&self) -> bool {
        self.listed.keys().any(|directory| Some(*directory) != self.directory)
    }

    pub(super) fn unforgotten_disks(&self) -> impl Iterator<Item = (&u64, &ListedDisk)> {
        self.listed.iter().filter(|(_, disk)| !self.forgotten.contains(&disk.node))
    }

    /// The process that has last kept the list on this disk.
    pub(in crate::engine) fn writer_of_own_row(&self) -> Option<ReplicaId> {
        Some(self.listed.get(&self.directory?)?.writer)
    }

    /// Whether the disk lists all disks that were in the cluster beside it.
    pub(in crate::engine) fn has_complete_list(&self) -> bool {
        match self.directory.and_then(|own| self.listed.get(&own)) {
            Some(own) => own.is_list_complete,
            // It had left, and has merged a later list while it waited.
            None => !self.listed.is_empty() && self.listed.values().all(|disk| disk.is_list_complete),
        }
    }

    /// Notes that a node is to be forgotten after the merge. Returns whether the disk lists it.
    pub(in crate::engine) fn forget(&mut self, node: &NodeId) -> bool {
        let is_listed = self.listed.iter().any(|(id, disk)| disk.node == *node && Some(*id) != self.directory);
        if is_listed {
            self.forgotten.insert(node.clone());
        }
        is_listed
    }

    /// A member that is not Down and continues this directory. After a move, that may be a process that has just ended.
    pub(in crate::engine) fn find_rival(&self, cx: &Context, members: &Members) -> Option<ReplicaId> {
        let directory = self.directory.filter(|_| !is_broken(Rule::CopyJoins))?.to_be_bytes();
        let holders = cx.member_rows(DIRECTORY_ROW_KEY).into_iter().filter(|(_, id)| id[..] == directory);
        holders.map(|(member, _)| member).find(|member| members.is_live_replica(*member))
    }

    /// Drops the rows of a stale disk, and has its file set aside. Call this before the merge.
    pub(in crate::engine) fn judge(&mut self, cx: &Context) {
        self.is_judged = true;
        let age = self.replicated.checkpoint.as_ref().and_then(|disk| cx.store.age_if_stale(cx.now, disk));
        if age.is_some() && !self.adopt_stale && !is_broken(Rule::StaleDiskMerges) {
            cx.store.set_stale_disk_age(age);
            self.replicated = Restore::default();
            // The writer gives the new file this id.
            self.directory = Some(cx.own_id.0);
        }
    }
}
