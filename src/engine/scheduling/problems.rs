//! The problems of roles that last, for the doctor. They follow from the present state, and change nothing.

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::scheduling::RoleManager;
use crate::roles::{PartitionPolicy, RoleSpec, ShardName, first_shard_role_name, shard_count_of};

impl RoleManager {
    /// Each problem as the event that reports it.
    pub(in crate::engine) fn problems(&self, cx: &Context) -> Vec<Event> {
        let mut problems: Vec<_> = cx.config.roles.iter().filter_map(|spec| self.spec_not_in_force(spec)).collect();
        problems.extend(self.undeclared_roles_problem());
        problems.extend(self.availability.lasting_gaps_and_overlaps(cx.now.instant));
        problems.extend(self.flapping.unready_wait().map(|wait| Event::Unready { wait }));
        let (standing, declared) = (self.input.balance, cx.config.balance);
        problems.extend((standing != declared).then_some(Event::BalanceDiffers { standing, declared }));
        let lacks_majority = |spec: &RoleSpec| {
            spec.partition == PartitionPolicy::Majority && self.input.is_blocked_by_partition_policy(spec)
        };
        let evicted = self.evicted_nodes_in_quorum();
        if !evicted.is_empty() && self.input.roles.iter().any(lacks_majority) {
            problems.push(Event::EvictedStillCount { nodes: evicted });
        }
        problems.extend(self.disk_wait_problem(cx));
        problems.extend(self.lost_majority_problem());
        problems.extend(self.unwanted_voter_problem(cx));
        problems.extend(self.disks.replaced_disk_problems(cx));
        problems.extend(self.failing_disk_problems());
        problems
    }

    /// Those problems of voters and disks that have no event at their beginning.
    pub(in crate::engine) fn majority_problems(&self, cx: &Context) -> impl Iterator<Item = Event> {
        let wait = self.disk_wait_problem(cx).or_else(|| self.lost_majority_problem());
        wait.into_iter().chain(self.unwanted_voter_problem(cx))
    }

    /// How the cluster departs from a role in the configuration of this node.
    fn spec_not_in_force(&self, configured: &RoleSpec) -> Option<Event> {
        let (rows, role) = (self.system.role_rows(), configured.name.clone());
        if let Some(ShardName { entity, index, .. }) = ShardName::parse(&role)
            && let Some((_, first)) = rows.effective_row(&first_shard_role_name(entity))
            && let Some((standing, declared)) =
                first.spec.as_ref().and_then(shard_count_of).zip(shard_count_of(configured))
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
}
