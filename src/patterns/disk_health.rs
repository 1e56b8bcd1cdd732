//! [`DiskHealth`]: tells the engine when the disk holds up saved entities or servers, so that they move.

use std::time::Duration;

use crate::cluster::handle::Cluster;

/// The time between two checks.
pub(super) const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A disk that is this far behind counts as failing.
const MAX_DISK_LAG: Duration = Duration::from_secs(4);

/// After how many checks in a row a disk counts as failing, and as working again.
const CHECKS_UNTIL_DISK_FAILS: u32 = 2;
const CHECKS_UNTIL_DISK_WORKS: u32 = 10;

/// What the engine knows of the disk, and how many checks in a row have found the opposite.
#[derive(Default)]
pub(super) struct DiskHealth {
    is_failing: bool,
    contrary_checks: u32,
}

impl DiskHealth {
    /// Returns whether the disk fails, and the engine has known that since an earlier check. `waiter` is a name from
    /// `roles/disk_waiters.rs`.
    pub(super) async fn check(&mut self, cluster: &Cluster, waiter: &str) -> bool {
        // Without its instances, a host waits for one commit at a time. A call may wait for two.
        let max_lag = if self.is_failing { MAX_DISK_LAG / 2 } else { MAX_DISK_LAG };
        let fails = cluster.storage().is_some_and(|disk| disk.error.is_some() || disk.lag >= max_lag);
        let is_overdue = self.is_failing && fails;
        self.contrary_checks = if fails == self.is_failing { 0 } else { self.contrary_checks + 1 };
        if self.contrary_checks >= if fails { CHECKS_UNTIL_DISK_FAILS } else { CHECKS_UNTIL_DISK_WORKS } {
            *self = Self { is_failing: fails, contrary_checks: 0 };
            cluster.set_disk_health(waiter, !fails).await;
        }
        is_overdue
    }
}
