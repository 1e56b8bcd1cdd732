//! Absent nodes: members that a side without a majority has evicted, and that still count for that majority.
//!
//! Eviction lets stable time go on. It must not turn a minority into a majority, because the evicted members may live
//! and run the same roles. So each of them gets a row in a system table, with its name as the key. Members that join
//! this side later count the same nodes.
//!
//! A row does not count while a member has that name, and is removed when that member is in the view. An operator can
//! remove it with `forget`. A side that has a majority again removes all rows after `evict_after`, as it would evict
//! Down members. No row is written or counted while a member of the view lacks
//! [`Features::ROLE_AGREEMENT`](crate::engine::Features): that member would compute another assignment.
//!
//! A node whose disk is [listed](super::disk_list) counts in the same way while it is not in the roster.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::scheduling::RoleManager;
use crate::id::{NodeId, ReplicaId};
use crate::roles::PartitionPolicy;
use crate::store::RowKey;
use crate::time::{Instant, Stopwatch};
use crate::wire::MAX_MEMBERS;

/// The absent nodes that count.
#[derive(Debug, Default)]
pub(super) struct EvictedNodesInQuorum {
    counted: Vec<NodeId>,
    /// The nodes that the last [`Event::EvictedStillCount`] named.
    reported: Vec<NodeId>,
    /// Runs while the view is a majority, even with the absent nodes counted.
    majority: Option<Stopwatch>,
}

impl EvictedNodesInQuorum {
    pub(super) fn len(&self) -> usize {
        self.counted.len()
    }

    pub(super) fn nodes(&self) -> &[NodeId] {
        &self.counted
    }
}

fn is_name_admitted(members: &Members, node: &NodeId) -> bool {
    members.roster.replica_holding_node_name(node).is_some_and(|holder| members.roster.is_admitted(holder))
}

impl RoleManager {
    /// Updates which absent nodes count. Returns the number of nodes of which a majority needs more than half.
    pub(super) fn update_quorum_denominator(&mut self, members: &Members, view_size: usize) -> usize {
        let mut counted = self.nodes_counted_beside_roster(members, self.input.has_disk_list);
        counted.retain(|_| self.input.has_role_agreement);
        self.absent.counted = counted.into_iter().take(MAX_MEMBERS).cloned().collect();
        let nodes = members.roster.member_count() + self.absent.len();
        // No number of other members makes up for the missing disks.
        if self.lacks_disk_quorum() { nodes.max(2 * view_size) } else { nodes }
    }

    fn nodes_counted_beside_roster(&self, members: &Members, with_disks: bool) -> BTreeSet<&NodeId> {
        let evicted = self.system.absent_nodes().iter().filter(|node| !is_name_admitted(members, node));
        evicted.chain(self.disks.census.nodes_counted_beside_roster().filter(|_| with_disks)).collect()
    }

    /// The absent nodes that count, without those whose disks are missing since a stop of all.
    pub(super) fn evicted_nodes_in_quorum(&self) -> Vec<NodeId> {
        let missing = self.disks.census.missing_nodes();
        let is_evicted = |node: &&NodeId| !self.lacks_disk_quorum() || missing.binary_search(node).is_err();
        self.absent.counted.iter().filter(is_evicted).cloned().collect()
    }

    /// Whether the live members of the view are a majority.
    pub(super) fn has_majority(&mut self, cx: &Context, members: &Members) -> bool {
        self.refresh_system_tables(cx);
        let present = 1 + members.live_roster_peers().iter().filter(|member| self.is_in_view(**member)).count();
        let absent = self.nodes_counted_beside_roster(members, true).len();
        2 * present > members.roster.member_count() + absent && !self.lacks_disk_quorum()
    }

    /// Lets a Down member count after its eviction, if this side has no majority. Call this before the eviction.
    pub(in crate::engine) fn keep_evictee_in_quorum_if_minority(
        &mut self,
        cx: &mut Context,
        members: &Members,
        replica: ReplicaId,
    ) {
        let applies = cx.is_ready() && self.input.has_role_agreement;
        if !applies || self.has_majority(cx, members) || self.system.absent_nodes().len() >= MAX_MEMBERS {
            return;
        }
        // A member that never declared itself ready, or that only a datagram names, may not exist.
        let exists = self.member_info(replica).is_some() && !members.unverified.contains(&replica);
        if let Some(admission) = members.roster.get(replica).filter(|_| exists) {
            self.write_absent_node_row(cx, &admission.node, true);
        }
    }

    /// Stops counting an evicted node. Returns whether it was absent.
    pub(in crate::engine) fn forget_absent_node(&mut self, cx: &mut Context, node: &NodeId) -> bool {
        self.refresh_system_tables(cx);
        let is_absent = self.system.absent_nodes().contains(node);
        if is_absent {
            self.write_absent_node_row(cx, node, false);
        }
        is_absent
    }

    fn write_absent_node_row(&mut self, cx: &mut Context, node: &NodeId, is_absent: bool) {
        let (table, key) = (self.system.tables.absent.clone(), node.as_str().as_bytes());
        let wrote = if is_absent {
            cx.store.put(cx.now, &table, key, &[]).is_ok()
        } else {
            cx.store.remove(cx.now, &table, key).is_ok()
        };
        cx.stats.own_writes_refused += u64::from(!wrote);
        self.system.invalidate_row(&table, &RowKey::from(key));
        self.invalidate_members();
    }

    /// For how long the view has been a majority beside absent nodes.
    pub(in crate::engine) fn majority_age(&self, now: Instant) -> Option<Duration> {
        self.absent.majority.map(|majority| majority.elapsed(now))
    }

    /// It counts only if this node has a majority at the next check.
    pub(in crate::engine) fn inherit_majority_age(&mut self, now: Instant, age: Duration) {
        if self.majority_age(now) < Some(age) {
            self.absent.majority = Some(Stopwatch::resume(now, age));
        }
    }

    /// Reports absent nodes that keep a role from running, and removes obsolete rows. Called once a second.
    pub(in crate::engine) fn maintain_absent_nodes(&mut self, cx: &mut Context, members: &Members) {
        if (self.system.absent_nodes().is_empty() && !self.disks.has_missing()) || cx.is_leaving() {
            self.absent.reported.clear();
            self.absent.majority = None;
            return;
        }
        let (now, has_majority) = (cx.now.instant, self.has_majority(cx, members));
        let counted = &self.evicted_nodes_in_quorum();
        let EvictedNodesInQuorum { reported: told, majority, .. } = &mut self.absent;
        *majority = has_majority.then(|| majority.unwrap_or(Stopwatch::start(now)));
        let is_over = majority.is_some_and(|majority| majority.elapsed(now) >= cx.config.timing.evict_after);
        let needs_majority = || self.input.roles.iter().any(|spec| spec.partition == PartitionPolicy::Majority);
        told.retain(|node| counted.contains(node));
        if !has_majority && told.len() < counted.len() && needs_majority() {
            told.clone_from(counted);
            cx.emit_event(Event::EvictedStillCount { nodes: counted.clone() });
        }
        if self.view().next() == Some(cx.own_id) {
            let is_back = |node: &NodeId| {
                members.roster.replica_holding_node_name(node).is_some_and(|holder| self.is_in_view(holder))
            };
            let obsolete: Vec<NodeId> =
                self.system.absent_nodes().iter().filter(|node| is_over || is_back(node)).cloned().collect();
            obsolete.iter().for_each(|node| self.write_absent_node_row(cx, node, false));
            if is_over {
                self.unlist_absent_disks(cx);
            }
        }
    }
}
