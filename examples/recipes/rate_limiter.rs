use std::time::Duration;

use unisono::error::{TableError, WriteError};
use unisono::{Cluster, Counter, Table, TableConfig};

pub const LIMIT: i64 = 100;
pub const WINDOW: Duration = Duration::from_secs(20);
/// In bytes of encoded keys and counts.
pub const QUOTA: u64 = 2 << 20;

/// The number of requests of each client in its current window.
pub struct RateLimiter(Table<String, Counter>);

impl RateLimiter {
    pub fn open(cluster: &Cluster) -> Result<Self, TableError> {
        Ok(Self(cluster.table(TableConfig::new("requests").quota(QUOTA))?))
    }

    /// Fails with a quota error while there are too many clients. The caller decides whether to serve them.
    pub fn allow(&self, client: &str) -> Result<bool, WriteError> {
        // A rejected request writes nothing, so a flood causes no replication traffic.
        if self.0.get(client).is_some_and(|count| count >= LIMIT) {
            return Ok(false);
        }
        // The first request starts the window. The counter expires with it.
        Ok(self.0.add_for(client, 1, WINDOW)? <= LIMIT)
    }
}
