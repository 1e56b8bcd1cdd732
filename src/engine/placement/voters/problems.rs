//! The lasting problems of voters and disks, each as the event that reports it.

use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::voters::Voters;
use crate::engine::{AwaitedDisks, Event};
use crate::roles::{PartitionPolicy, RoleSpec, first_shard_role_name, has_shards};

impl Voters {
    /// For the doctor.
    pub(in crate::engine) fn voter_problems(
        &self,
        cx: &Context,
        system: &SystemTables,
        input: &RoleAssignmentInput,
    ) -> Vec<Event> {
        let mut problems = Vec::new();
        let lacks_majority =
            |spec: &RoleSpec| spec.partition == PartitionPolicy::Majority && input.is_blocked_by_partition_policy(spec);
        let evicted = self.evicted_nodes_in_quorum();
        if !evicted.is_empty() && input.roles.iter().any(lacks_majority) {
            problems.push(Event::EvictedStillCount { nodes: evicted });
        }
        problems.extend(self.disk_wait_problem(cx, input));
        problems.extend(self.lost_majority_problem(input));
        problems.extend(unwanted_voter_problem(cx, system, input));
        problems.extend(self.disks.replaced_disk_problems(cx));
        problems
    }

    /// Those problems of voters and disks that have no event at their beginning.
    pub(in crate::engine) fn majority_problems(
        &self,
        cx: &Context,
        system: &SystemTables,
        input: &RoleAssignmentInput,
    ) -> impl Iterator<Item = Event> {
        let wait = self.disk_wait_problem(cx, input).or_else(|| self.lost_majority_problem(input));
        wait.into_iter().chain(unwanted_voter_problem(cx, system, input))
    }

    /// The wait as an event, if it holds anything up.
    fn disk_wait_problem(&self, cx: &Context, input: &RoleAssignmentInput) -> Option<Event> {
        let AwaitedDisks { nodes, holds_saved, holds_majority } = self.awaited_disks();
        let is_takeover_held = || match self.disks.wait.progress() {
            Some(progress) => progress.has_held_takeover,
            None => has_shards(&input.roles),
        };
        if nodes.is_empty() {
            None
        } else if holds_majority && input.has_majority_roles() {
            Some(Event::DisksAwaited { nodes, within: None })
        } else if holds_saved && is_takeover_held() {
            Some(Event::DisksAwaited { nodes, within: Some(cx.config.founding.takeover_timeout()) })
        } else {
            None
        }
    }

    /// Once evicted nodes count, [`Event::EvictedStillCount`] says the same.
    fn lost_majority_problem(&self, input: &RoleAssignmentInput) -> Option<Event> {
        let nodes = &self.missing;
        let is_problem = !nodes.is_empty() && self.evicted_nodes_in_quorum().is_empty() && input.has_majority_roles();
        is_problem.then(|| Event::MajorityLost { nodes: nodes.clone() })
    }
}

/// Members that vote, and should not.
fn unwanted_voter_problem(cx: &Context, system: &SystemTables, input: &RoleAssignmentInput) -> Option<Event> {
    let entity = cx.config.disk_types.iter().find(|entity| input.needs_majority(&first_shard_role_name(entity)))?;
    let mut nodes = Vec::new();
    for candidate in &input.candidates {
        if candidate.is_voter && !system.directories().contains_key(&candidate.replica) {
            nodes.push(candidate.node.clone());
        }
    }
    (!nodes.is_empty()).then(|| Event::VotersWithoutDisk { nodes, entity: entity.clone() })
}
