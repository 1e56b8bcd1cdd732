use std::time::Duration;

use unisono::error::{TableError, WriteError};
use unisono::{Cluster, Lww, Table, TableConfig};

pub const IDLE_TIMEOUT: Duration = Duration::from_secs(20 * 60);
pub const LIFETIME: Duration = Duration::from_secs(12 * 3_600);

/// A session is valid while it has a row in both tables.
pub struct Sessions {
    data: Table<String, Lww<String>>,
    activity: Table<String, Lww<()>>,
}

impl Sessions {
    pub fn open(cluster: &Cluster) -> Result<Self, TableError> {
        let activity = cluster.table(TableConfig::new("session-activity").ttl(IDLE_TIMEOUT))?;
        Ok(Self { data: cluster.table("sessions")?, activity })
    }

    /// `id` must be new, and unguessable.
    pub fn log_in(&self, id: &str, data: String) -> Result<(), WriteError> {
        self.activity.insert(id, &())?;
        self.data.insert_for(id, &data, LIFETIME)
    }

    /// Returns the data of a valid session, and renews it. The renewal does not write the data.
    pub fn visit(&self, id: &str) -> Result<Option<String>, WriteError> {
        let Some(data) = self.data.get(id) else { return Ok(None) };
        Ok(self.activity.update_for(id, IDLE_TIMEOUT, |active| active)?.map(|()| data))
    }

    pub fn edit(&self, id: &str, data: String) -> Result<(), WriteError> {
        self.data.update(id, |former| former.and(Some(data))).map(drop)
    }

    pub fn log_out(&self, id: &str) -> Result<(), WriteError> {
        self.data.remove(id)?;
        self.activity.remove(id).map(drop)
    }
}
