//! Watches the start of a role: reports one that is slow, and fails one that misses its deadline.

use std::future::pending;
use std::time::Duration;

use tokio::time::timeout;

use crate::cluster::node::Node;
use crate::driver::RoleTaskControl;
use crate::engine::Event;

/// A role that has been starting for this time is reported.
pub(crate) const SLOW_ROLE_START: Duration = Duration::from_secs(30);

/// Returns the failure of a role that is still starting at its deadline. Otherwise it never returns.
pub(super) async fn watch_role_start(
    node: &Node,
    role: &str,
    control: &RoleTaskControl,
    deadline: Option<Duration>,
) -> String {
    // The stop grace limits a role that is asked to end.
    let is_starting_after =
        async |span: Duration| timeout(span, control.wait_until_ready()).await.is_err() && !control.is_stop_requested();
    let first = deadline.map_or(SLOW_ROLE_START, |deadline| deadline.min(SLOW_ROLE_START));
    if is_starting_after(first).await {
        if first == SLOW_ROLE_START {
            node.emit_event(Event::RoleStartSlow { role: role.to_owned(), lasted: first });
        }
        if let Some(deadline) = deadline
            && (deadline == first || is_starting_after(deadline.saturating_sub(first)).await)
        {
            return format!("the role did not finish starting within {deadline:?}");
        }
    }
    pending().await
}
