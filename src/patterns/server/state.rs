//! [`ServerState`]: the states of a server, from its start to its end.

/// The lifecycle state of a server. Returned by [`LocalServer::state`](super::LocalServer::state).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ServerState {
    /// The server is waiting for its node to be ready or its table to be created, or is running `created` or `init`.
    /// Messages are queued.
    Starting,
    /// The server is handling messages, one at a time.
    Running,
    /// The server failed, and will restart after a backoff. A server that runs as a role restarts when and where its
    /// role does.
    Restarting {
        /// A description of the failure.
        why: String,
    },
    /// The server was asked to stop, and is running `terminate`.
    Stopping,
    /// The server has stopped.
    Stopped,
    /// The server exceeded its restart limit, and will not be restarted.
    GaveUp {
        /// The number of failures.
        failures: usize,
        /// A description of the last failure.
        why: String,
    },
}
