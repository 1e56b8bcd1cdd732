//! The configuration of a presence.

use std::time::Duration;

use super::row::{MAX_GROUP_BYTES, MAX_PRESENCE_NAME_BYTES};

const DEFAULT_PRESENCE_QUOTA_BYTES: u64 = 64 << 20;

/// The name and settings of a [`Presence`](super::Presence) collection.
///
/// For the default settings, pass just the name. The first call that opens a collection on a node fixes its settings on
/// that node; later calls can omit them.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "a configuration has no effect until it is used"]
#[non_exhaustive]
pub struct PresenceConfig {
    pub(super) name: String,
    pub(super) linger: Option<Duration>,
    pub(super) quota: Option<u64>,
}

impl PresenceConfig {
    /// The maximum length of a presence collection's name: 120 bytes.
    pub const MAX_NAME: usize = MAX_PRESENCE_NAME_BYTES;

    /// The maximum length of a serialized group key, in bytes.
    pub const MAX_GROUP: usize = MAX_GROUP_BYTES;

    /// Creates a configuration with the given name and default settings.
    ///
    /// The name must have 1 to [`MAX_NAME`](Self::MAX_NAME) bytes, must not start with `_` or `@`, and must not contain
    /// `|`. A table may have the same name.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), linger: None, quota: None }
    }

    /// Sets how long this node keeps showing the entries of a member that is Down. Default: 0.
    ///
    /// If the member rejoins within this time, watchers see no change. The delay also applies to a killed member,
    /// because only some members learn why another is Down. The entries of a member that has left, restarted or been
    /// removed from the cluster disappear immediately.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.linger = Some(linger);
        self
    }

    /// Sets the maximum total size of all entries, in bytes. Default: 64 MiB.
    ///
    /// An entry's size is its serialized group and value, plus 16 bytes. The entries of all nodes count, including
    /// those that are hidden because their node is unreachable. The quota limits only this node's writes: a write over
    /// the quota fails with [`StoreWriteError::Quota`](crate::error::StoreWriteError::Quota). Concurrent writes can
    /// together exceed the quota.
    pub fn quota(mut self, bytes: u64) -> Self {
        self.quota = Some(bytes);
        self
    }

    pub(super) fn linger_or_default(&self) -> Duration {
        self.linger.unwrap_or_default()
    }

    pub(super) fn quota_or_default(&self) -> u64 {
        self.quota.unwrap_or(DEFAULT_PRESENCE_QUOTA_BYTES)
    }
}

impl<S: Into<String>> From<S> for PresenceConfig {
    fn from(name: S) -> Self {
        Self::new(name)
    }
}
