//! The pins that a task holds on its own instance. They set the claim's `pinned` flag, which all releases obey.
//!
//! 1. **A pin is published only while the instance is `Running`.** A pinned claim that is starting counts as a move in
//!    flight, and would hold back the moves of other roles.
//! 2. **The flag outlives the last pin** by [`PIN_LINGER`], since each change of it needs a new agreement.
//! 3. **Pins end with their task.**

use std::time::Duration;

use super::RoleSupervisor;
use super::instance::RoleInstancePhase;
use crate::roles::InstanceId;
use crate::time::Now;

const PIN_LINGER: Duration = Duration::from_secs(5);

impl RoleSupervisor {
    /// Adds a pin, whose number is unique on this node. Returns `false` if the task has ended or is about to.
    pub(crate) fn add_pin(&mut self, role: &str, task: InstanceId, pin: u64) -> bool {
        let Some(instance) = self.instances.get_mut(role).filter(|instance| instance.task == task) else {
            return false;
        };
        if !matches!(instance.phase, RoleInstancePhase::Starting | RoleInstancePhase::Running) {
            return false;
        }
        instance.pins += 1;
        let former = self.pins.insert(pin, (role.to_owned(), task));
        debug_assert!(former.is_none(), "each pin has its own number");
        self.publish_claim(role);
        true
    }

    /// Does nothing if there is no such pin.
    pub(crate) fn remove_pin(&mut self, now: Now, pin: u64) {
        let Some((role, task)) = self.pins.remove(&pin) else { return };
        let Some(instance) = self.instances.get_mut(&role).filter(|instance| instance.task == task) else { return };
        instance.pins -= 1;
        if instance.pins == 0 {
            instance.pin_lingers_until = Some(now.instant + PIN_LINGER);
        }
        self.publish_claim(&role);
    }
}
