//! The grace: ten days in which the cluster ran.

use std::time::Duration;

use crate::sabotage::{Rule, is_broken};
use crate::store::rows::row::Row;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::{Store, StoreWriteError, StoredTable};
use crate::time::{Now, Stamp, is_clock_set};

/// For how long the cluster remembers an ended replica, so that its writes can still come back without harm.
pub const GRACE: Duration = Duration::from_secs(GRACE_SECONDS);

const GRACE_SECONDS: u64 = 10 * 86_400;

/// For how long the removal of a durable counter is remembered if one of its authors was absent. A stale disk is not
/// quarantined if it founds an island, so that author's last share can arrive after the grace.
const ABSENT_AUTHOR_GRACE: Duration = Duration::from_secs(365 * 86_400);

impl StoreState {
    /// The stamp since which the cluster has run for [`GRACE`] at `time`.
    pub(in crate::store) fn start_of_grace(&self, time: Stamp) -> Stamp {
        Stamp::from_millis(self.gaps.timeline.before_running_for(time.as_millis(), GRACE_SECONDS * 1_000))
    }

    /// The expiry of a row that lasts until the cluster has run for [`GRACE`].
    pub(in crate::store) fn end_of_grace(&self, now: Now) -> Stamp {
        self.after_running_for(now, GRACE)
    }

    /// The same for [`ABSENT_AUTHOR_GRACE`].
    pub(in crate::store) fn end_of_absent_author_grace(&self, now: Now) -> Stamp {
        self.after_running_for(now, ABSENT_AUTHOR_GRACE)
    }

    /// The counter of the stamp tells this expiry from that of a ttl.
    fn after_running_for(&self, now: Now, span: Duration) -> Stamp {
        self.expiry_for_ttl(now, span).next().min(Row::MAX_STAMP)
    }

    /// Whether this cluster comes from disks that were off for longer than the grace, less than a grace ago. Another
    /// one may have run on, and would no longer recognize the shares in a fold.
    pub(in crate::store) fn may_be_stale(&self, time_ms: u64) -> bool {
        let since = self.start_of_grace(Stamp::from_millis(time_ms));
        let recent = self.gaps.timeline.gaps_after(since.as_millis());
        recent.iter().any(|gap| gap.length_ms() > GRACE_SECONDS * 1_000 && is_clock_set(gap.start_ms))
            && !is_broken(Rule::StaleDiskFolds)
    }
}

impl Store {
    /// Writes an empty system row that lasts for the grace.
    pub(in crate::store) fn put_for_grace(
        &self,
        now: Now,
        table: &StoredTable,
        key: &[u8],
    ) -> Result<(), StoreWriteError> {
        let slot = HashedTableKey::new(table, key);
        self.run_local_write(now, |core| core.put_with_expiry(now, slot, &[], Some(core.end_of_grace(now)))).map(drop)
    }
}
