//! What a restore has changed, or would change.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::format::BackupSummary;

/// What a [restore](crate::Cluster::restore) has changed, or [would change](crate::Cluster::preview_restore).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestoreReport {
    /// The summary of the whole backup, even if only some of its tables were selected.
    pub backup: BackupSummary,
    /// The changes to each selected table, by table name.
    pub tables: BTreeMap<String, RestoreCounts>,
}

/// How a table differed from its backup at the time of a restore. The fields count keys, or elements for a set or a
/// bag.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestoreCounts {
    /// The number of keys that were only in the backup, which a restore adds.
    pub added: u64,
    /// The number of keys with a different value in the backup. Counters are compared by their totals, other values by
    /// their encoded bytes.
    pub changed: u64,
    /// The number of keys that were missing or expired in the backup, which a restore removes.
    pub removed: u64,
    /// The number of keys with the same value in the backup. A restore rewrites them too, with the backup's expiry
    /// time.
    pub unchanged: u64,
    /// The number of keys in the backup that a restore skips because their TTL has expired.
    pub expired: u64,
}

impl RestoreReport {
    /// Returns the counts summed over all selected tables.
    pub fn total(&self) -> RestoreCounts {
        let mut total = RestoreCounts::default();
        for counts in self.tables.values() {
            total.add_counts(*counts);
        }
        total
    }
}

impl RestoreCounts {
    pub(super) fn add_counts(&mut self, other: Self) {
        self.added += other.added;
        self.changed += other.changed;
        self.removed += other.removed;
        self.unchanged += other.unchanged;
        self.expired += other.expired;
    }

    /// Counts one key, by its value in the table and that in the backup.
    pub(super) fn count<V: PartialEq>(&mut self, held: Option<V>, wanted: Option<V>) {
        match (held, wanted) {
            (None, None) => {}
            (None, Some(_)) => self.added += 1,
            (Some(_), None) => self.removed += 1,
            (Some(held), Some(wanted)) if held == wanted => self.unchanged += 1,
            (Some(_), Some(_)) => self.changed += 1,
        }
    }
}

impl fmt::Display for RestoreCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { added, changed, removed, unchanged, expired } = self;
        write!(f, "added: {added}, changed: {changed}, removed: {removed}, unchanged: {unchanged}, expired: {expired}")
    }
}
