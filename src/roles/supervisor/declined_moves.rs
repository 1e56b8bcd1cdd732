//! A busy shard may decline a move. It is then pinned, so balance chooses another role, and a move that is needed for
//! any other reason is asked for again, and cannot be declined.

use super::instance::{MOVED_INSTANCE_PIN_DURATION, RoleInstancePhase};
use super::{RoleSupervisor, SupervisorOutput};
use crate::roles::ShardName;
use crate::time::Now;

impl RoleSupervisor {
    /// Whether the stop that was just requested is one of a shard that has a successor.
    pub(crate) fn is_shard_move(&self, role: &str) -> bool {
        let Some(instance) = self.instances.get(role) else { return false };
        matches!(instance.phase, RoleInstancePhase::Draining { to: Some(_) }) && ShardName::parse(role).is_some()
    }

    pub(super) fn on_move_declined(&mut self, now: Now, role: &str) {
        let Some(instance) = self.instances.get_mut(role) else { return };
        if !matches!(instance.phase, RoleInstancePhase::Draining { .. }) {
            return;
        }
        instance.pinned_until = Some(now.instant + MOVED_INSTANCE_PIN_DURATION);
        if self.leaving {
            let started = instance.task;
            self.outputs.push_back(SupervisorOutput::Stop { role: role.to_owned(), started });
        } else {
            instance.phase = RoleInstancePhase::Running;
        }
        self.publish_claim(role);
    }
}
