//! [`ServerConfig`]: the table of a server, its mailbox and its restarts.

use std::time::Duration;

use super::ServeError;
use crate::cluster::TableConfig;

/// The configuration of a [`DistrServer`](super::DistrServer): its table, mailbox and restart policy.
///
/// # Examples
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
    pub(super) changes: Option<ChangeDetail>,
    mailbox: usize,
    pub(super) waits_for_copy: bool,
    pub(super) waits_for_disk: bool,
    pub(super) limits: RestartLimits,
}

/// What one change of a set or a bag describes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ChangeDetail {
    Values,
    Elements,
}

/// How failures are treated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct RestartLimits {
    pub(super) restarts: Option<usize>,
    pub(super) window: Duration,
    pub(super) initial_delay: Duration,
    pub(super) max_delay: Duration,
}

impl ServerConfig {
    /// Creates a configuration with default settings, from a table name or a [`TableConfig`].
    pub fn new(table: impl Into<TableConfig>) -> Self {
        let limits = RestartLimits {
            restarts: None,
            window: Duration::from_secs(60),
            initial_delay: Duration::from_millis(100),
            max_delay: Duration::from_secs(10),
        };
        Self { table: table.into(), changes: None, mailbox: 1_024, waits_for_copy: true, waits_for_disk: true, limits }
    }

    /// Makes the server's table [durable](TableConfig::durable). The fact that the table was initialized is stored with
    /// its rows, so [`created`](super::DistrServer::created) does not run again after a full-cluster restart.
    #[must_use]
    pub fn durable(mut self) -> Self {
        self.table = self.table.durable();
        self
    }

    /// Subscribes the server to its table's changes. [`handle_change`](super::DistrServer::handle_change) is then
    /// called for every change since `init` started, made by any node, including this server's own writes. Read the
    /// table with [`load_rows`](super::ServerContext::load_rows), so that no change is counted twice.
    #[must_use]
    pub fn changes(mut self) -> Self {
        self.changes = Some(ChangeDetail::Values);
        self
    }

    /// Subscribes the server like [`changes`](Self::changes), but to single elements of a [`Set`](crate::Set) or a
    /// [`Bag`](crate::table::Bag). `new` then holds one added element, or `old` holds one removed element, so the cost
    /// of a change does not grow with its key's value. For other tables, this is the same as `changes`.
    #[must_use]
    pub fn element_changes(mut self) -> Self {
        self.changes = Some(ChangeDetail::Elements);
        self
    }

    /// Lets the server reply before another member holds its writes. A crash or a network partition can then lose
    /// acknowledged updates, and a caller's node may lack the rows when the call returns.
    #[must_use]
    pub fn reply_before_copy(mut self) -> Self {
        self.waits_for_copy = false;
        self
    }

    /// Lets the server reply before its node's disk has its writes to a durable table. Acknowledged updates can then be
    /// lost if all nodes crash at once. A [`commit_interval`](crate::storage::StorageConfig::commit_interval) has the
    /// same effect.
    #[must_use]
    pub fn reply_before_disk(mut self) -> Self {
        self.waits_for_disk = false;
        self
    }

    /// Sets how many calls and casts (fire-and-forget messages) can be queued; further messages are rejected. Default:
    /// 1,024. The server also takes no message while this many replies wait for their writes.
    ///
    /// If the mailbox is too large, callers time out before the server reaches their calls. If it is too small, short
    /// bursts are rejected.
    #[must_use]
    pub fn mailbox(mut self, messages: usize) -> Self {
        self.mailbox = messages;
        self
    }

    /// Sets the maximum number of restarts within `window`. By default, there is no limit, and the window is a minute.
    ///
    /// After one more failure, the server gives up and is not restarted. If the window is shorter than the total
    /// backoff, the server never gives up. Ignored for a server that runs as a role, because the role has its own
    /// restart limits.
    #[must_use]
    pub fn restarts(mut self, restarts: usize, window: Duration) -> Self {
        (self.limits.restarts, self.limits.window) = (Some(restarts), window);
        self
    }

    /// Sets the restart backoff: `first` before the first restart, doubling with each further failure within the
    /// restart window, up to `most`. Default: 100 ms and 10 s.
    ///
    /// Random jitter shortens each backoff by up to half, so that servers that failed together do not restart together.
    /// Ignored for a server that runs as a role, because the role has its own restart limits.
    #[must_use]
    pub fn backoff(mut self, first: Duration, most: Duration) -> Self {
        (self.limits.initial_delay, self.limits.max_delay) = (first, most);
        self
    }

    /// Returns the configuration of the server's table.
    pub fn table(&self) -> &TableConfig {
        &self.table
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
