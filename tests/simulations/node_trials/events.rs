//! Each node's events agree with its status, whatever the faults. These checks have no known anomaly.

use unisono::member::Liveness;

use super::hosts::{Process, World};

impl World {
    pub(super) fn check_order_of_events(&self) {
        for Process { node, mirror, .. } in self.processes() {
            assert_eq!(mirror.early_events(), [], "{} reports events before its status shows them", node.node());
        }
    }

    /// Call this while the cluster is settled. A node is calm once its failure detector agrees with its view.
    pub(super) fn check_members_from_events(&self) {
        for Process { node, mirror, .. } in self.processes().filter(|process| process.is_ready()) {
            let is_calm = node.members().iter().all(|member| member.in_view || member.liveness == Liveness::Down);
            if !is_calm {
                continue;
            }
            assert_eq!(mirror.wrong_members(node), [], "the events of {} do not give its view", node.node());
        }
    }
}
