//! [`DeliveryBackoff`]: exponential backoff between attempts to find an instance of a role that takes a message.

use std::time::Duration;

use super::router::LocalNodeView;
use crate::engine::{RoleHost, Status};
use crate::time::ExponentialBackoff;

/// The delay before the next attempt. It doubles each time that it runs out.
pub(super) struct DeliveryBackoff(ExponentialBackoff);

impl Default for DeliveryBackoff {
    fn default() -> Self {
        Self(ExponentialBackoff::new(Duration::from_millis(2), Duration::from_millis(100)))
    }
}

impl DeliveryBackoff {
    /// Waits for the next attempt. The pause ends early if the hosts of the role are not those in `seen` any more.
    /// Returns `None` if the node is gone.
    pub(super) async fn wait_before_retry(&mut self, here: &LocalNodeView, seen: &Status, role: &str) -> Option<()> {
        let seen = role_hosts(seen, role);
        let mut doubled = self.0;
        tokio::select! {
            biased;
            changed = here.statuses.wait_for(|status| role_hosts(status, role) != seen) => changed.map(drop),
            () = tokio::time::sleep(doubled.next_pause()) => {
                self.0 = doubled;
                Some(())
            }
        }
    }
}

/// An error may need no await, as for an unknown role. It spends tokio's cooperative budget, so that a retry loop lets
/// other tasks run.
pub(crate) async fn yield_on_error<T, E>(result: Result<T, E>) -> Result<T, E> {
    if result.is_err() {
        tokio::task::coop::consume_budget().await;
    }
    result
}

/// The hosts of a role, if it is known.
pub(super) fn role_hosts<'a>(status: &'a Status, role: &str) -> Option<&'a [RoleHost]> {
    status.role(role).map(|role| role.hosts.as_slice())
}
