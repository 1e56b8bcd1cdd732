//! The problems of roles that last, for the doctor. They follow from the present state, and change nothing.

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::local_member::LocalMember;
use crate::engine::placement::registry::RoleRegistry;
use crate::engine::placement::reporter::RoleReporter;
use crate::engine::placement::system_tables::SystemTables;
use crate::roles::{RoleSpec, ShardName, first_shard_role_name, shard_count_of};

impl RoleReporter {
    /// Each problem of roles as the event that reports it.
    pub(in crate::engine) fn role_problems(
        &self,
        cx: &Context,
        system: &SystemTables,
        local: &LocalMember,
        registry: &RoleRegistry,
        input: &RoleAssignmentInput,
    ) -> Vec<Event> {
        let mut problems: Vec<_> = cx.config.roles.iter().filter_map(|spec| spec_not_in_force(system, spec)).collect();
        problems.extend(registry.undeclared_roles_problem(cx, system));
        problems.extend(self.availability.lasting_gaps_and_overlaps(cx.now.instant));
        problems.extend(local.unready_problem());
        let (standing, declared) = (input.balance, cx.config.balance);
        problems.extend((standing != declared).then_some(Event::BalanceDiffers { standing, declared }));
        problems
    }

    pub(in crate::engine) fn failing_disk_problems(
        &self,
        system: &SystemTables,
        input: &RoleAssignmentInput,
    ) -> Vec<Event> {
        let mut problems = Vec::new();
        for (member, entities) in system.failing_disks() {
            let Some(node) = input.node_name_of(*member) else { continue };
            for entity in entities {
                problems.push(Event::HostDiskFails {
                    node: node.clone(),
                    entity: crate::roles::disk_waiter_for_users(entity).to_owned(),
                });
            }
        }
        problems
    }
}

/// How the cluster departs from a role in the configuration of this node.
fn spec_not_in_force(system: &SystemTables, configured: &RoleSpec) -> Option<Event> {
    let (rows, role) = (system.role_rows(), configured.name.clone());
    if let Some(ShardName { entity, index, .. }) = ShardName::parse(&role)
        && let Some((_, first)) = rows.effective_row(&first_shard_role_name(entity))
        && let Some((standing, declared)) = first.spec.as_ref().and_then(shard_count_of).zip(shard_count_of(configured))
        && standing != declared
    {
        return (index == 0).then(|| Event::EntityShardsDiffer { entity: entity.to_owned(), standing, declared });
    }
    let ((revision, origin), row) = rows.effective_row(&role)?;
    let declared = Box::new(configured.clone().truncate_durations_to_millis());
    let Some(standing) = &row.spec else { return Some(Event::RoleRemoved { role, revision, declared }) };
    (*standing != *declared).then(|| Event::RoleSpecDiffers {
        role,
        standing: Box::new(standing.clone()),
        origin,
        declared,
    })
}
