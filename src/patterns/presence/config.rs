//! The configuration of a presence.

use std::time::Duration;

use super::row::{MAX_GROUP_BYTES, MAX_PRESENCE_NAME_BYTES};

const DEFAULT_PRESENCE_QUOTA_BYTES: u64 = 64 << 20;

/// The name and the settings of a [`Presence`](super::Presence).
///
/// If you need only the defaults, pass the name alone. The first call that opens a presence on a node decides its
/// settings there. Later calls can omit them.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "a configuration has no effect until it is used"]
#[non_exhaustive]
pub struct PresenceConfig {
    pub(super) name: String,
    pub(super) linger: Option<Duration>,
    pub(super) quota: Option<u64>,
}

impl PresenceConfig {
    /// Maximum length of a name, in bytes.
    pub const MAX_NAME: usize = MAX_PRESENCE_NAME_BYTES;

    /// Maximum length of an encoded group, in bytes.
    pub const MAX_GROUP: usize = MAX_GROUP_BYTES;

    /// A presence with the default settings.
    ///
    /// The name has 1 to [`MAX_NAME`](Self::MAX_NAME) bytes, does not begin with `_` or `@`, and does not contain `|`.
    /// A table may have the same name.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), linger: None, quota: None }
    }

    /// Sets how long this node still shows the entries of a member that is Down. Default: 0.
    ///
    /// If the member returns within this time, watchers see nothing. The time also applies to a member that was killed,
    /// because only some members learn why another one is Down. The entries of a member that has left, was restarted or
    /// was evicted are removed at once.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.linger = Some(linger);
        self
    }

    /// Sets the maximum size of all entries, in bytes. Default: 64 MiB.
    ///
    /// An entry takes its encoded group and value, and 16 bytes. The entries of all nodes count, also hidden ones. The
    /// quota limits only the writes of this node: a write beyond it fails with
    /// [`StoreWriteError::Quota`](crate::error::StoreWriteError::Quota). Concurrent writes can exceed it together.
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
