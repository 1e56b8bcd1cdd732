use std::time::Duration;

use unisono::error::{TableError, WriteError};
use unisono::{Cluster, Lww, Table, TableConfig};

/// One TTL for values and invalidations, so that an invalidation expires after the value that it hides.
pub const TTL: Duration = Duration::from_secs(30);

/// An entry of `None` is an invalidation.
pub struct Cache(Table<String, Lww<Option<String>>>);

impl Cache {
    pub fn open(cluster: &Cluster) -> Result<Self, TableError> {
        Ok(Self(cluster.table(TableConfig::new("cache").ttl(TTL))?))
    }

    pub async fn get_or_load(&self, key: &str, load: impl Future<Output = String>) -> String {
        if let Some(Some(value)) = self.0.get(key) {
            return value;
        }
        let value = load.await;
        let _ = self.0.insert(key, &Some(value.clone())); // a failed fill only costs another miss
        value
    }

    /// Call this after you have changed the value in your database.
    pub fn invalidate(&self, key: &str) -> Result<(), WriteError> {
        self.0.insert(key, &None)
    }
}
