//! The setting of a [`Builder`] for the starts of roles.

use std::time::Duration;

use super::Builder;

impl Builder {
    /// How long a role may be [starting](crate::RoleContext::starting) on this node: 1 ms to 1 day. By default there is
    /// no deadline, and a start that takes 30 s is only [reported](crate::Event::RoleStartSlow).
    ///
    /// At the deadline, the task is dropped at its `await` and counts as failed. So it is started again, and at last
    /// given up, as its [`Restarts`](crate::role::Restarts) say. The role moves to another node only if their `window`
    /// is longer than `max_failures` deadlines with their pauses. The start of a server includes `created` and `init`.
    #[doc(alias("start_timeout", "startup_probe"))]
    pub fn role_start_deadline(mut self, deadline: Duration) -> Self {
        self.factories.start_deadline = Some(deadline);
        self
    }
}
