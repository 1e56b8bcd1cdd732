//! The settings of a [`Builder`] for durable tables.

use std::path::PathBuf;
use std::time::Duration;

use super::Builder;

/// # Durable storage
impl Builder {
    /// Sets the directory in which this node stores its [durable](crate::TableConfig::durable) tables. Requires the
    /// `storage` feature.
    ///
    /// The directory is created if it is missing, and each node needs its own. Without a data directory, the node holds
    /// durable tables only in memory. See [`storage`](crate::storage).
    #[doc(alias("persistence", "storage_dir"))]
    pub fn data_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.storage.data_dir = Some(path.into());
        self
    }

    /// Sets the minimum interval between disk commits of application writes, 0 to 1 s. Default: 0.
    ///
    /// A longer interval writes fewer bytes, but the last interval's writes are lost if all processes are killed. See
    /// [`StorageConfig::commit_interval`](crate::storage::StorageConfig::commit_interval).
    #[doc(alias("everysec", "group_commit", "fsync_interval"))]
    pub fn commit_interval(mut self, interval: Duration) -> Self {
        self.settings.storage.commit_interval = interval;
        self
    }

    /// Sets whether to use the data directory even if it is [stale](crate::storage#stale-disks): the cluster ran for
    /// ten days without it. Default: false, so the node quarantines the data file and resyncs from the other members.
    ///
    /// With a stale directory, removed rows may reappear and counters may double-count. See
    /// [`StorageConfig::adopt_stale`](crate::storage::StorageConfig::adopt_stale).
    pub fn adopt_stale(mut self, adopt: bool) -> Self {
        self.settings.storage.adopt_stale = adopt;
        self
    }

    /// Sets whether to discard the data directory's record of the other members, so that a copy of the directory can
    /// run in isolation. Default: false.
    ///
    /// For isolation, also configure no peers, disable broadcast, and use an address that no member has had. See
    /// [`StorageConfig::detach`](crate::storage::StorageConfig::detach).
    pub fn detach(mut self, detach: bool) -> Self {
        self.settings.storage.detach = detach;
        self
    }
}
