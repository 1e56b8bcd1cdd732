//! Absent nodes: members that a side without a majority has evicted, and that still count for that majority.
//!
//! Eviction lets stable time go on. It must not turn a minority into a majority, because the evicted members may live
//! and run the same roles. So each of them gets a row in a system table, with its name as the key. Members that join
//! this side later count the same nodes.
//!
//! A row does not count while a member has that name, and is removed when that member is in the view and in the rosters
//! of live members, or leaves. An operator can remove it with `forget`. A side that has had a majority for
//! `evict_after` removes all rows, as it would evict Down members. So the rows that a returning minority brings to such
//! a side go at once: they may name nodes that have left long ago.
//!
//! A node whose disk is [listed](super::disk_list) counts in the same way while it is not in the roster.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::system_tables::{ABSENT_ROW_VALUE, SystemTable, SystemTables};
use crate::engine::placement::view::View;
use crate::engine::placement::voters::Voters;
use crate::id::{NodeId, ReplicaId};
use crate::time::{Instant, Stopwatch};
use crate::wire::MAX_MEMBERS;

/// While two sides merge, one may get the rows of the other before its members. That does not end its majority.
const MAX_MAJORITY_GAP: Duration = Duration::from_secs(30);

/// The absent nodes that count.
#[derive(Debug, Default)]
pub(super) struct EvictedNodesInQuorum {
    pub(super) counted: Vec<NodeId>,
    /// The nodes that the last [`Event::EvictedStillCount`] named.
    reported: Vec<NodeId>,
    /// Runs while the view is a majority, even with the absent nodes counted.
    majority: Option<Stopwatch>,
    /// The last check with a majority.
    majority_seen_at: Option<Instant>,
    had_all_disks: bool,
    /// Whether this node inherits no age of a majority. It has seen a disk go missing, which another member may notice
    /// a second later. Or it has evicted a voter without a majority, and the other side may have heard that one since.
    needs_own_age: bool,
}

impl EvictedNodesInQuorum {
    /// Keeps the age of the majority. It begins anew when a disk goes missing, which gets all of `evict_after`.
    fn track_majority(&mut self, cx: &Context, has_majority: bool, has_all_disks: bool) {
        let now = cx.now.instant;
        let evict_after = cx.config.timing.evict_after;
        let is_gap_short =
            self.majority_seen_at.is_some_and(|at| now.since(at) < MAX_MAJORITY_GAP.min(evict_after / 2));
        let has_lost_disk = std::mem::replace(&mut self.had_all_disks, has_all_disks) && !has_all_disks;
        self.needs_own_age |= has_lost_disk;
        if has_lost_disk || !(has_majority || is_gap_short) {
            self.majority = None;
        }
        if has_majority {
            self.majority_seen_at = Some(now);
            self.majority.get_or_insert(Stopwatch::start(now));
        }
    }
}

fn is_name_admitted(members: &Members, node: &NodeId) -> bool {
    members.roster.replica_holding_node_name(node).is_some_and(|holder| members.roster.is_admitted(holder))
}

/// The nodes that this one would not evict yet. A minority that it meets may have evicted them, and must still count
/// them if the link fails again.
fn recently_alive<'a>(cx: &Context, members: &'a Members) -> BTreeSet<&'a NodeId> {
    let is_gone = |replica: &ReplicaId| {
        let Some(since) = members.down_since.get(replica) else { return false };
        members.leavers.contains_key(replica) || cx.now.instant.since(*since) >= cx.config.timing.evict_after
    };
    members
        .swim
        .members()
        .filter(|(identity, _)| !is_gone(&identity.replica))
        .map(|(identity, _)| &identity.node)
        .collect()
}

impl Voters {
    pub(super) fn update_evicted_voters(&mut self, members: &Members, system: &SystemTables) {
        let counted = self.nodes_counted_beside_roster(members, system);
        self.absent.counted = counted.into_iter().take(MAX_MEMBERS).cloned().collect();
    }

    fn nodes_counted_beside_roster<'a>(&'a self, members: &Members, system: &'a SystemTables) -> BTreeSet<&'a NodeId> {
        let evicted = system.evicted_voters().iter().filter(|node| !is_name_admitted(members, node));
        evicted.chain(self.disks.inventory.nodes_counted_beside_roster()).collect()
    }

    /// The absent nodes that count, without those whose disks are missing since a stop of all.
    pub(super) fn evicted_nodes_in_quorum(&self) -> Vec<NodeId> {
        let missing = self.disks.inventory.missing_nodes();
        let is_evicted = |node: &&NodeId| self.disks.inventory.has_quorum() || missing.binary_search(node).is_err();
        self.absent.counted.iter().filter(is_evicted).cloned().collect()
    }

    /// Whether the live voters of the view are a majority.
    pub(super) fn has_majority(&self, cx: &Context, members: &Members, system: &mut SystemTables, view: &View) -> bool {
        self.has_majority_among(cx, members, system, view, |_| true)
    }

    /// Whether the majority has lasted for `evict_after`, and was heard from since: a partition may be unnoticed yet.
    fn has_lasting_majority(&self, cx: &Context, members: &Members, system: &mut SystemTables, view: &View) -> bool {
        let now = cx.now.instant;
        let excess = self.majority_age(now).and_then(|age| age.checked_sub(cx.config.timing.evict_after));
        let Some(excess) = excess else { return false };
        let was_heard = |member| members.swim.last_heard_from(member).is_some_and(|at| now.since(at) <= excess);
        self.has_majority_among(cx, members, system, view, was_heard)
    }

    fn has_majority_among(
        &self,
        cx: &Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        counts: impl Fn(ReplicaId) -> bool,
    ) -> bool {
        system.refresh(cx);
        let peers = members.live_roster_peers().iter().filter(|member| view.contains(**member) && counts(**member));
        let present = peers.chain([&cx.own_id]).filter(|member| self.is_voter(**member)).count();
        let absent = self.nodes_counted_beside_roster(members, system).len();
        self.count_electorate(members, absent, present).is_majority(present)
    }

    /// Lets a Down member count after its eviction, if this side has no majority. Call this before the eviction.
    /// Returns whether it will count.
    pub(in crate::engine) fn keep_evictee_in_quorum_if_minority(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        replica: ReplicaId,
    ) -> bool {
        let applies = cx.is_ready() && self.is_voter(replica);
        // Non-voters can outlive all voters, so its Down timer may have run through a full-cluster shutdown. A missing
        // disk then gets all of `evict_after` anew.
        let may_have_stopped = system.has_met_non_voter() && !self.has_lasting_majority(cx, members, system, view);
        if !applies
            || (self.has_majority(cx, members, system, view) && !may_have_stopped)
            || system.evicted_voters().len() >= MAX_MEMBERS
        {
            return false;
        }
        // A member that never declared itself ready, or that only a datagram names, may not exist.
        let exists = system.member_info(replica).is_some() && !members.unverified.contains(&replica);
        let Some(admission) = members.roster.get(replica).filter(|_| exists) else { return false };
        write_absent_node_row(cx, system, &admission.node, Some(ABSENT_ROW_VALUE));
        self.absent.needs_own_age = true;
        true
    }

    /// Stops counting an evicted node. Returns whether it was absent.
    pub(in crate::engine) fn forget_absent_node(
        &self,
        cx: &mut Context,
        system: &mut SystemTables,
        node: &NodeId,
    ) -> bool {
        system.refresh(cx);
        let is_absent = system.evicted_voters().contains(node);
        if is_absent {
            write_absent_node_row(cx, system, node, None);
        }
        is_absent
    }

    /// Removes the row of a node that returned and then said goodbye before all members knew of its return. Only the
    /// goodbye counts: a member that was cut off while it was leaving may have restarted on the other side.
    pub(in crate::engine) fn forget_absent_leavers(
        &self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        evicted: &[ReplicaId],
    ) {
        if !cx.is_ready() {
            return;
        }
        for &member in evicted {
            let has_left = members.leavers.contains_key(&member);
            if has_left
                && member != cx.own_id
                && let Some(admission) = members.roster.get(member)
            {
                self.forget_absent_node(cx, system, &admission.node);
            }
        }
    }

    /// For how long the view has been a majority.
    pub(in crate::engine) fn majority_age(&self, now: Instant) -> Option<Duration> {
        self.absent.majority.map(|majority| majority.elapsed(now))
    }

    /// It counts only if this node has a majority at the next check.
    pub(in crate::engine) fn inherit_majority_age(&mut self, now: Instant, age: Duration) {
        if self.majority_age(now) < Some(age) && !self.absent.needs_own_age {
            self.absent.majority = Some(Stopwatch::resume(now, age));
        }
    }

    /// Reports absent nodes that keep a role from running, and removes obsolete rows. Called once a second.
    /// `is_roster_shared`: whether all live members know all admissions that this node knows.
    pub(in crate::engine) fn maintain_evicted_voters(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        input: &RoleAssignmentInput,
        is_roster_shared: impl FnOnce() -> bool,
    ) {
        let has_majority = self.has_majority(cx, members, system, view);
        self.absent.track_majority(cx, has_majority, !self.disks.has_missing());
        if (system.evicted_voters().is_empty() && !self.disks.has_missing()) || cx.is_leaving() {
            self.absent.reported.clear();
            return;
        }
        let counted = &self.evicted_nodes_in_quorum();
        self.absent.reported.retain(|node| counted.contains(node));
        if !has_majority && self.absent.reported.len() < counted.len() && input.has_majority_roles() {
            self.absent.reported.clone_from(counted);
            cx.emit_event(Event::EvictedStillCount { nodes: counted.clone() });
        }
        let is_over = self.has_lasting_majority(cx, members, system, view);
        let is_first = view.members().find(|member| self.is_voter(*member)) == Some(cx.own_id);
        // The first may be the member that has just returned.
        if is_first || is_over {
            // A member that got the removal of the row before the readmission would count one voter too few.
            let may_be_back = is_roster_shared();
            let is_back = |node: &NodeId| {
                may_be_back
                    && members.roster.replica_holding_node_name(node).is_some_and(|holder| view.contains(holder))
            };
            let recent = recently_alive(cx, members);
            let obsolete: Vec<NodeId> = system
                .evicted_voters()
                .iter()
                .filter(|node| is_back(node) || (is_over && !recent.contains(node)))
                .cloned()
                .collect();
            for node in &obsolete {
                write_absent_node_row(cx, system, node, None);
            }
            if is_first && is_over {
                self.unlist_absent_disks(cx, system);
            }
        }
    }
}

fn write_absent_node_row(cx: &mut Context, system: &mut SystemTables, node: &NodeId, value: Option<&[u8]>) {
    let wrote = system.write_row(cx, SystemTable::Absent, node.as_str().as_bytes(), value);
    cx.stats.own_writes_refused += u64::from(!wrote);
    system.invalidate_members();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{EngineParts, engine_parts};

    #[test]
    fn an_inherited_age_does_not_shorten_the_time_of_a_missing_disk() {
        for has_all_disks in [true, false] {
            let EngineParts { cx, mut voters, .. } = engine_parts();
            voters.absent.track_majority(&cx, true, true);
            voters.absent.track_majority(&cx, false, has_all_disks);
            voters.inherit_majority_age(cx.now.instant, cx.config.timing.evict_after + Duration::from_secs(1));
            voters.absent.track_majority(&cx, true, has_all_disks);
            assert_eq!(voters.majority_age(cx.now.instant) >= Some(cx.config.timing.evict_after), has_all_disks);
        }
    }
}
