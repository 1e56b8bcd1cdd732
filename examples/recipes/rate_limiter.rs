use std::time::Duration;

use unisono::error::{TableError, WriteError};
use unisono::{Cluster, Counter, Table};

pub const LIMIT: i64 = 100;
pub const WINDOW: Duration = Duration::from_secs(20);

/// The number of requests of each client in its current window.
pub struct RateLimiter(Table<String, Counter>);

impl RateLimiter {
    pub fn open(cluster: &Cluster) -> Result<Self, TableError> {
        Ok(Self(cluster.table("requests")?))
    }

    pub fn allow(&self, client: &str) -> Result<bool, WriteError> {
        // A rejected request writes nothing, so a flood causes no replication traffic.
        if self.0.get(client).is_some_and(|count| count >= LIMIT) {
            return Ok(false);
        }
        // The first request starts the window. The counter expires with it.
        Ok(self.0.add_for(client, 1, WINDOW)? <= LIMIT)
    }
}
