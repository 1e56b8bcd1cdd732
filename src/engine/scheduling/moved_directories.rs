//! A Down member whose data directory runs under another name loses its vote, so that it does not count twice.
//!
//! The directory may be a copy, and the member only cut off. Hence these rules:
//!
//! 1. **The member stays in the roster**, and the others keep their tombstones for it.
//! 2. **An agreed majority withdraws one vote at a time**, with that member counted. Majorities intersect only if their
//!    electorates differ by one voter. The withdrawal is a row in a system table, with the replica id as its key.
//! 3. **A directory never counts as moved from or to a member that has held it beside another live one.** Hosts that
//!    booted from one image are separate voters. Only a holder declares that, and only after a datagram from the other
//!    one: a third member may just not have found the former holder Down yet.
//! 4. **A member that is in the view votes**, and removes its own row.
//! 5. **Earlier releases ignore the rows**, so none counts while such a member is in the view. If that costs the
//!    majority, the members without a vote are evicted.

use std::collections::BTreeSet;

use crate::crdt::DepartureProof;
use crate::engine::Features;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::scheduling::RoleManager;
use crate::id::ReplicaId;
use crate::store::RowKey;

/// The name of the empty owner row of rule 3, in the table of members.
const SHARED_DIRECTORY_ROW_KEY: &[u8] = b"shared-directory";

impl RoleManager {
    /// Returns the members to evict. Called once a second.
    pub(in crate::engine) fn maintain_moved_directories(
        &mut self,
        cx: &mut Context,
        members: &Members,
    ) -> Vec<ReplicaId> {
        if !cx.config.features.contains(Features::MOVED_DIRECTORIES) || self.is_view_stale() {
            return Vec::new();
        }
        let moved = self.member_with_moved_directory(cx, members);
        if !cx.config.features.contains(Features::REVISION_0_1_6) {
            // For the recordings of release 0.1.5, and for its nodes in simulations.
            return Vec::from_iter(moved);
        }
        self.declare_shared_directory(cx, members);
        if let Some(member) = moved {
            self.write_withdrawal(cx, member, true);
        }
        let (mut withdrawn, obsolete): (Vec<_>, Vec<_>) =
            self.system.withdrawn_votes().iter().partition(|it| **it != cx.own_id && members.roster.is_admitted(**it));
        for member in obsolete {
            self.write_withdrawal(cx, member, false);
        }
        withdrawn.retain(|member| self.is_voter(*member) && is_down(cx, members, *member));
        let is_mixed = !members.common_features.contains(Features::REVISION_0_1_6);
        if is_mixed && !withdrawn.is_empty() && !self.has_majority(cx, members) { withdrawn } else { Vec::new() }
    }

    /// The members whose withdrawal counts for this view.
    pub(super) fn withdrawn_voters(&self, view: &BTreeSet<ReplicaId>) -> BTreeSet<ReplicaId> {
        let withdrawn = self.system.withdrawn_votes();
        if withdrawn.is_empty() || !self.system.common_protocol_features(view).contains(Features::REVISION_0_1_6) {
            return BTreeSet::new();
        }
        withdrawn - view
    }

    /// The next member to lose its vote. All members pick the same one.
    fn member_with_moved_directory(&mut self, cx: &Context, members: &Members) -> Option<ReplicaId> {
        let directories = self.system.directories();
        let has_had_twin = |member| cx.member_rows(SHARED_DIRECTORY_ROW_KEY).iter().any(|(it, _)| *it == member);
        let is_exempt = |member: ReplicaId, directory: u64| {
            cx.config.features.contains(Features::REVISION_0_1_6)
                && (self.system.withdrawn_votes().contains(&member)
                    || self.holders_in_view(directory).chain([member]).any(has_had_twin))
        };
        let has_moved = |member: ReplicaId, directory: &u64| {
            !self.is_in_view(member)
                && self.holders_in_view(*directory).next().is_some()
                && !is_exempt(member, *directory)
        };
        let (&former, _) = directories.iter().find(|(member, directory)| has_moved(**member, directory))?;
        (is_down(cx, members, former) && self.agreement.is_agreed() && self.has_majority(cx, members)).then_some(former)
    }

    fn holders_in_view(&self, directory: u64) -> impl Iterator<Item = ReplicaId> {
        let holders = self.system.directories().iter().filter(move |(_, held)| **held == directory);
        holders.map(|(holder, _)| *holder).filter(|holder| self.is_in_view(*holder))
    }

    fn declare_shared_directory(&self, cx: &Context, members: &Members) {
        let Some(directory) = self.disks.announced_directory else { return };
        let is_live_twin = |holder| holder != cx.own_id && members.swim.last_heard_from(holder).is_some();
        if self.holders_in_view(directory).any(is_live_twin)
            && !cx.member_rows(SHARED_DIRECTORY_ROW_KEY).iter().any(|(holder, _)| *holder == cx.own_id)
        {
            cx.set_member_row(SHARED_DIRECTORY_ROW_KEY, Some(&[]));
        }
    }

    fn write_withdrawal(&mut self, cx: &Context, member: ReplicaId, is_withdrawn: bool) {
        let (table, key) = (self.system.tables.withdrawn.clone(), member.0.to_be_bytes());
        // Only the store of a node that leaves refuses this.
        if is_withdrawn {
            _ = cx.store.put(cx.now, &table, &key, &[]);
        } else {
            _ = cx.store.remove(cx.now, &table, &key);
        }
        self.system.invalidate_row(&table, &RowKey::from(&key[..]));
        self.invalidate_members();
    }
}

fn is_down(cx: &Context, members: &Members, member: ReplicaId) -> bool {
    member != cx.own_id && matches!(members.proof_of_departure(cx, member), Some(DepartureProof::Down))
}
