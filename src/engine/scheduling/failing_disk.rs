//! A node whose disk fails gives away the shards that wait for it.
//!
//! It names their types in an owner row. It stops declaring the kind of such a type while a member without that row
//! can host it. So the shards stay if all disks are full, and nodes of all releases compute the same assignment.

use std::collections::BTreeSet;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::message::FAILING_DISK_ROW_KEY;
use crate::engine::scheduling::RoleManager;
use crate::id::ReplicaId;
use crate::roles::{Candidate, entity_role_kind, first_shard_role_name, unmet_requirement};
use crate::wire;

#[derive(Debug, Default)]
pub(super) struct FailingDisk {
    /// The entity types that it holds up on this node.
    entities: BTreeSet<String>,
    /// The role kinds that this node does not declare for that reason.
    pub(super) withdrawn_kinds: BTreeSet<String>,
}

impl RoleManager {
    pub(in crate::engine) fn set_disk_health(
        &mut self,
        cx: &mut Context,
        members: &Members,
        entity: String,
        works: bool,
    ) {
        if works {
            self.failing_disk.entities.remove(&entity);
        } else if self.failing_disk.entities.insert(entity.clone()) {
            cx.emit_event(Event::HostDiskFails { node: members.swim.identity().node.clone(), entity });
        }
        self.invalidate_members();
    }

    /// Call this after the candidates were updated.
    pub(super) fn declare_disk_health(&mut self, cx: &mut Context, members: &Members) {
        if cx.is_leaving() {
            return;
        }
        let entities = &self.failing_disk.entities;
        let mut withdrawn_kinds = BTreeSet::new();
        for entity in entities {
            if self.has_healthy_host(cx, entity) {
                withdrawn_kinds.insert(entity_role_kind(entity));
            }
        }
        if self.system.failing_disks().get(&cx.own_id).unwrap_or(&BTreeSet::new()) != entities {
            let value = wire::encode(entities);
            self.write_own_system_row(cx, self.system.tables.members.clone(), FAILING_DISK_ROW_KEY, &value);
        }
        if withdrawn_kinds != self.failing_disk.withdrawn_kinds {
            self.failing_disk.withdrawn_kinds = withdrawn_kinds;
            self.publish_member_info(cx, members);
        }
    }

    fn has_healthy_host(&self, cx: &Context, entity: &str) -> bool {
        let Some(spec) = self.input.placement_input().spec(&first_shard_role_name(entity)) else { return false };
        let is_healthy = |candidate: &Candidate| {
            candidate.replica != cx.own_id
                && !self.lacks_disk_for(candidate.replica, &spec.kind)
                && unmet_requirement(spec, candidate).is_none()
        };
        self.input.candidates.iter().any(is_healthy)
    }

    /// Whether a member says that its disk holds up the roles of this kind.
    pub(super) fn lacks_disk_for(&self, member: ReplicaId, kind: &str) -> bool {
        self.system.failing_disks().get(&member).into_iter().flatten().any(|entity| entity_role_kind(entity) == kind)
    }

    pub(super) fn failing_disk_problems(&self) -> Vec<Event> {
        let mut problems = Vec::new();
        for (member, entities) in self.system.failing_disks() {
            let Some(node) = self.input.node_name_of(*member) else { continue };
            for entity in entities {
                problems.push(Event::HostDiskFails { node: node.clone(), entity: entity.clone() });
            }
        }
        problems
    }
}
