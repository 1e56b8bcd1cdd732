//! The setting of a [`Builder`] for the starts of roles.

use std::time::Duration;

use super::Builder;

/// # Role startup deadline
impl Builder {
    /// Sets how long a role instance may take to [start up](crate::RoleContext::starting) on this node before it counts
    /// as failed: 1 ms to 1 day.
    ///
    /// By default there is no deadline, and a startup that takes 30 s is only [reported](crate::Event::RoleStartSlow).
    /// A server's startup includes its `created` and `init` callbacks.
    ///
    /// At the deadline, the task is dropped at its current `await` and counts as failed, so the role's [restart
    /// policy](crate::role#failures) applies:
    ///
    /// - With the default [`Restarts`](crate::role::Restarts) and a deadline below 150 s, the role fails over after six
    ///   missed deadlines in a row, if another node can host it. With a longer deadline, the role keeps restarting on
    ///   this node.
    /// - With a custom policy, the role fails over only after more than `max_failures` failures within `window`. So
    ///   `window` must be longer than `max_failures` deadlines plus their backoff delays.
    #[doc(alias("start_timeout", "startup_probe"))]
    pub fn role_start_deadline(mut self, deadline: Duration) -> Self {
        self.factories.start_deadline = Some(deadline);
        self
    }
}
