//! A node whose disk fails gives away the shards and servers that wait for it.
//!
//! It names their types in an owner row. It stops declaring the kind of such a type while a member with a data
//! directory and without that row can host it. So the shards stay if all disks are full, and nodes of all releases
//! compute the same assignment.

use std::collections::BTreeSet;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::local_member::LocalMember;
use crate::engine::placement::system_tables::{SystemTable, SystemTables};
use crate::engine::protocol::message::FAILING_DISK_ROW_KEY;
use crate::roles::{Candidate, RoleSpec, disk_waiter_for_users, role_kind_of_disk_waiter, unmet_requirement};
use crate::wire;

#[derive(Debug, Default)]
pub(super) struct FailingDisk {
    /// The entity types and the kinds of servers that it holds up on this node.
    entities: BTreeSet<String>,
    /// The role kinds that this node does not declare for that reason.
    pub(super) withdrawn_kinds: BTreeSet<String>,
}

impl LocalMember {
    pub(in crate::engine) fn set_disk_health(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        entity: String,
        works: bool,
    ) {
        if works {
            self.failing_disk.entities.remove(&entity);
        } else if self.failing_disk.entities.insert(entity.clone()) {
            let entity = disk_waiter_for_users(&entity).to_owned();
            cx.emit_event(Event::HostDiskFails { node: members.swim.identity().node.clone(), entity });
        }
        system.invalidate_members();
    }

    /// Call this after the candidates were updated.
    pub(in crate::engine) fn declare_disk_health(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        input: &RoleAssignmentInput,
    ) {
        if cx.is_leaving() {
            return;
        }
        let entities = &self.failing_disk.entities;
        let kinds = entities.iter().map(|waiter| role_kind_of_disk_waiter(waiter));
        let withdrawn_kinds = kinds.filter(|kind| has_healthy_hosts(cx, system, input, kind)).collect();
        if system.failing_disks().get(&cx.own_id).unwrap_or(&BTreeSet::new()) != entities {
            let value = wire::encode(entities);
            system.write_own_row(cx, SystemTable::Members, FAILING_DISK_ROW_KEY, Some(&value));
        }
        if withdrawn_kinds != self.failing_disk.withdrawn_kinds {
            self.failing_disk.withdrawn_kinds = withdrawn_kinds;
            self.publish_member_info(cx, members, system);
        }
    }

    /// Whether this node does not declare a kind because its disk fails.
    pub(in crate::engine) fn has_withdrawn_kind(&self, kind: &str) -> bool {
        self.failing_disk.withdrawn_kinds.contains(kind)
    }
}

/// Whether each role of this kind can move to a member whose disk works.
fn has_healthy_hosts(cx: &Context, system: &SystemTables, input: &RoleAssignmentInput, kind: &str) -> bool {
    let has_disk = |candidate: &&Candidate| {
        candidate.replica != cx.own_id
            && system.directories().contains_key(&candidate.replica)
            && !system.lacks_disk_for(candidate.replica, kind)
    };
    let healthy: Vec<_> = input.candidates.iter().filter(has_disk).collect();
    let can_move = |spec: &RoleSpec| {
        !spec.is_on_every_node() && healthy.iter().any(|candidate| unmet_requirement(spec, candidate).is_none())
    };
    let mut specs = input.roles.iter().filter(|spec| spec.kind == kind).peekable();
    specs.peek().is_some() && specs.all(can_move)
}
