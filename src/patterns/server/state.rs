//! [`ServerState`]: the states of a server, from its start to its end.

/// The present state of a server.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ServerState {
    /// It waits until its node is ready or its table is created, or it runs `created` or `init`. Messages wait.
    Starting,
    /// It processes messages, one after the other.
    Running,
    /// It failed, and will be started again: after a pause, or, if it is a role, when and where the role is restarted.
    Restarting {
        /// The failure.
        why: String,
    },
    /// It was asked to end and runs `terminate`.
    Stopping,
    /// It has ended.
    Stopped,
    /// It failed too often and is not started any more.
    GaveUp {
        /// How often it failed.
        failures: usize,
        /// The last failure.
        why: String,
    },
}
