use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use unisono::error::{TableError, WriteError};
use unisono::{Cluster, Lww, ReplicaId, Table, TableConfig};

pub const TTL: Duration = Duration::from_secs(30);
pub const MAX_BYTES: u64 = 64 << 20;

/// Each invalidation has its own.
type Version = (ReplicaId, u64);

pub struct Cache {
    replica: ReplicaId,
    invalidations: Table<String, Lww<Version>>,
    values: moka::future::Cache<(String, Option<Version>), Arc<str>>,
}

impl Cache {
    pub fn open(cluster: &Cluster) -> Result<Self, TableError> {
        // A row must outlive the values that it hides: by the longest load, plus their TTL.
        let invalidations = cluster.table(TableConfig::new("invalidations").ttl(10 * TTL))?;
        let bytes = |(key, _): &(String, _), value: &Arc<str>| 400 + key.len() + value.len();
        let values = moka::future::Cache::builder().time_to_live(TTL).max_capacity(MAX_BYTES);
        let values = values.weigher(move |key, value| bytes(key, value).try_into().unwrap_or(u32::MAX)).build();
        Ok(Self { replica: cluster.replica(), invalidations, values })
    }

    /// Concurrent callers on this node share one load. An error is not cached.
    pub async fn get_or_load<E: Send + Sync + 'static>(
        &self,
        key: &str,
        load: impl Future<Output = Result<Arc<str>, E>>,
    ) -> Result<Arc<str>, Arc<E>> {
        self.values.try_get_with((key.to_owned(), self.invalidations.get(key)), load).await
    }

    /// Call this after you have changed the value in your database.
    pub fn invalidate(&self, key: &str) -> Result<(), WriteError> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        self.invalidations.insert(key, &(self.replica, COUNT.fetch_add(1, Ordering::Relaxed)))
    }
}
