//! A Down member whose data directory runs under another name loses its vote, so that it does not count twice.
//!
//! The directory may be a copy, and the member only cut off. Hence these rules:
//!
//! 1. **The member stays in the roster**, and the others keep their tombstones for it. It
//!    [counts](Context::counts_member) for nothing else.
//! 2. **An agreed majority withdraws one vote at a time**, with that member counted. Majorities intersect only if their
//!    electorates differ by one voter. The withdrawal is a row in a system table, with the replica id as its key.
//! 3. **A directory never counts as moved from or to a member that has held it beside another live one.** Hosts that
//!    booted from one image are separate voters. Only a holder declares that, and only after a datagram from the other
//!    one: a third member may just not have found the former holder Down yet.
//! 4. **A member that is in the view votes**, and removes its own row.

use std::collections::BTreeSet;

use crate::agreement::FingerprintAgreement;
use crate::crdt::DepartureProof;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::system_tables::{SystemTable, SystemTables};
use crate::engine::placement::view::View;
use crate::engine::placement::voters::Voters;
use crate::id::ReplicaId;

/// The name of the empty owner row of rule 3, in the table of members.
const SHARED_DIRECTORY_ROW_KEY: &[u8] = b"shared-directory";

impl Voters {
    /// Called once a second.
    pub(in crate::engine) fn maintain_moved_directories(
        &self,
        cx: &Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        agreement: &FingerprintAgreement,
    ) {
        if system.is_view_stale() {
            return;
        }
        let moved = self.member_with_moved_directory(cx, members, system, view, agreement);
        self.declare_shared_directory(cx, members, system, view);
        if let Some(member) = moved {
            write_withdrawal(cx, system, member, true);
        }
        let mut obsolete = system.withdrawn_votes().clone();
        obsolete.retain(|member| *member == cx.own_id || !members.roster.is_admitted(*member));
        for member in obsolete {
            write_withdrawal(cx, system, member, false);
        }
    }

    /// The next member to lose its vote. All members pick the same one.
    fn member_with_moved_directory(
        &self,
        cx: &Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        agreement: &FingerprintAgreement,
    ) -> Option<ReplicaId> {
        let directories = system.directories();
        let has_had_twin = |member| cx.member_rows(SHARED_DIRECTORY_ROW_KEY).iter().any(|(it, _)| *it == member);
        let is_exempt = |member: ReplicaId, directory: u64| {
            system.withdrawn_votes().contains(&member)
                || holders_in_view(system, view, directory).chain([member]).any(has_had_twin)
        };
        let has_moved = |member: ReplicaId, directory: &u64| {
            !view.contains(member)
                && holders_in_view(system, view, *directory).next().is_some()
                && !is_exempt(member, *directory)
        };
        let (&former, _) = directories.iter().find(|(member, directory)| has_moved(**member, directory))?;
        (is_down(cx, members, former) && agreement.is_agreed() && self.has_majority(cx, members, system, view))
            .then_some(former)
    }

    fn declare_shared_directory(&self, cx: &Context, members: &Members, system: &SystemTables, view: &View) {
        let Some(directory) = self.disks.announced_directory else { return };
        let is_live_twin = |holder| holder != cx.own_id && members.swim.last_heard_from(holder).is_some();
        if holders_in_view(system, view, directory).any(is_live_twin)
            && !cx.member_rows(SHARED_DIRECTORY_ROW_KEY).iter().any(|(holder, _)| *holder == cx.own_id)
        {
            cx.set_member_row(SHARED_DIRECTORY_ROW_KEY, Some(&[]));
        }
    }
}

fn holders_in_view(system: &SystemTables, view: &View, directory: u64) -> impl Iterator<Item = ReplicaId> {
    let holders = system.directories().iter().filter(move |(_, held)| **held == directory);
    holders.map(|(holder, _)| *holder).filter(|holder| view.contains(*holder))
}

fn write_withdrawal(cx: &Context, system: &mut SystemTables, member: ReplicaId, is_withdrawn: bool) {
    system.write_row(cx, SystemTable::Withdrawn, &member.0.to_be_bytes(), is_withdrawn.then_some(&[]));
    system.invalidate_members();
}

/// The members whose withdrawal counts for this view.
pub(super) fn withdrawn_voters(system: &SystemTables, view: &View) -> BTreeSet<ReplicaId> {
    system.withdrawn_votes() - view.member_set()
}

fn is_down(cx: &Context, members: &Members, member: ReplicaId) -> bool {
    member != cx.own_id && matches!(members.proof_of_departure(cx, member), Some(DepartureProof::Down))
}
