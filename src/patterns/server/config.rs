//! [`ServerConfig`]: the table of a server, its mailbox and its restarts.

use std::time::Duration;

use super::ServeError;
use crate::cluster::TableConfig;

/// The table of a [`DistrServer`](super::DistrServer), and how the server is run.
///
/// ```
/// use std::time::Duration;
/// use unisono::{TableConfig, server::ServerConfig};
///
/// let simple = ServerConfig::new("visits");
/// let patient = ServerConfig::new(TableConfig::new("visits"))
///     .changes()
///     .mailbox(64)
///     .restarts(100, Duration::from_secs(600))
///     .backoff(Duration::from_millis(10), Duration::from_secs(60));
/// assert_eq!(simple.table().name(), patient.table().name());
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServerConfig {
    table: TableConfig,
    changes: bool,
    mailbox: usize,
    pub(super) limits: RestartLimits,
}

/// How failures are treated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct RestartLimits {
    pub(super) restarts: usize,
    pub(super) window: Duration,
    pub(super) initial_delay: Duration,
    pub(super) max_delay: Duration,
}

impl ServerConfig {
    /// A configuration with this table and the defaults. The name of the table is enough.
    pub fn new(table: impl Into<TableConfig>) -> Self {
        let limits = RestartLimits {
            restarts: 5,
            window: Duration::from_secs(60),
            initial_delay: Duration::from_millis(100),
            max_delay: Duration::from_secs(10),
        };
        Self { table: table.into(), changes: false, mailbox: 1_024, limits }
    }

    /// Makes the table [durable](TableConfig::durable). The record of its creation is stored with its rows, so
    /// [`created`](super::DistrServer::created) does not run again after a stop of all nodes.
    #[must_use]
    pub fn durable(mut self) -> Self {
        self.table = self.table.durable();
        self
    }

    /// Subscribes to the changes of the table. [`handle_change`](super::DistrServer::handle_change) is then called for
    /// each change since the beginning of `init`, made by any node, including this server's own writes.
    #[must_use]
    pub fn changes(mut self) -> Self {
        self.changes = true;
        self
    }

    /// Sets how many calls and casts may wait. Default: 1,024. Further ones are refused. With too many, callers time
    /// out before the server takes their calls; with too few, a short burst is refused.
    #[must_use]
    pub fn mailbox(mut self, messages: usize) -> Self {
        self.mailbox = messages;
        self
    }

    /// Sets the maximum number of restarts within `window`. Default: 5 within a minute. With one more
    /// failure, the server gives up. If the window is shorter than the total pause, it never gives up. Not used for
    /// a server that is a role: the role has restart limits of its own.
    #[must_use]
    pub fn restarts(mut self, restarts: usize, window: Duration) -> Self {
        (self.limits.restarts, self.limits.window) = (restarts, window);
        self
    }

    /// Sets the pause before the first restart, which doubles with each further failure within the window, and the
    /// longest pause. Default: 100 ms and 10 s. The actual pause is random, between half of that and all of it, so that
    /// servers that failed together do not restart together. Not used for a server that is a role: the role has restart
    /// limits of its own.
    #[must_use]
    pub fn backoff(mut self, first: Duration, most: Duration) -> Self {
        (self.limits.initial_delay, self.limits.max_delay) = (first, most);
        self
    }

    /// The table.
    pub fn table(&self) -> &TableConfig {
        &self.table
    }

    pub(super) fn wants_table_changes(&self) -> bool {
        self.changes
    }

    pub(super) fn mailbox_capacity(&self) -> usize {
        self.mailbox
    }

    /// Checks everything except the table.
    pub(super) fn check(&self) -> Result<(), ServeError> {
        /// Maximum capacity of tokio's channels.
        const MAX_MAILBOX_CAPACITY: usize = usize::MAX >> 3;
        if (1..=MAX_MAILBOX_CAPACITY).contains(&self.mailbox) {
            Ok(())
        } else {
            Err(ServeError::Mailbox { messages: self.mailbox })
        }
    }
}
