//! The settings of a [`Builder`] for durable tables.

use std::path::PathBuf;
use std::time::Duration;

use super::Builder;

impl Builder {
    /// The directory in which this node keeps the [durable](crate::TableConfig::durable) tables; see
    /// [`storage`](crate::storage). Needs the feature `storage`.
    #[doc(alias("persistence", "storage_dir"))]
    pub fn data_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.storage.data_dir = Some(path.into());
        self
    }

    /// For how long after a commit the application's rows wait for the next one, see
    /// [`StorageConfig::commit_interval`](crate::storage::StorageConfig::commit_interval).
    #[doc(alias("everysec", "group_commit", "fsync_interval"))]
    pub fn commit_interval(mut self, interval: Duration) -> Self {
        self.settings.storage.commit_interval = interval;
        self
    }

    /// Whether to use a stale data directory, see
    /// [`StorageConfig::adopt_stale`](crate::storage::StorageConfig::adopt_stale).
    pub fn adopt_stale(mut self, adopt: bool) -> Self {
        self.settings.storage.adopt_stale = adopt;
        self
    }

    /// Whether to start a copy of a data directory apart from its cluster, see
    /// [`StorageConfig::detach`](crate::storage::StorageConfig::detach).
    pub fn detach(mut self, detach: bool) -> Self {
        self.settings.storage.detach = detach;
        self
    }
}
