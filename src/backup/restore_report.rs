//! What a restore has changed, or would change.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::format::BackupSummary;

/// What a [restore](crate::Cluster::restore) has changed, or [would change](crate::Cluster::preview_restore).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestoreReport {
    /// The whole backup, also if only some of its tables were chosen.
    pub backup: BackupSummary,
    /// The chosen tables, by name.
    pub tables: BTreeMap<String, RestoreCounts>,
}

/// How a table differed from its backup. The numbers count keys; for a set or a bag they count elements.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestoreCounts {
    /// Only the backup had them.
    pub added: u64,
    /// The backup had another value. Counters are compared by their sums, other values by their encoded bytes.
    pub changed: u64,
    /// The backup lacked them, or they have expired there.
    pub removed: u64,
    /// The backup had the same value. A restore writes them too, with the expiry from the backup.
    pub unchanged: u64,
    /// Keys of the backup that are left out, because their time to live is over.
    pub expired: u64,
}

impl RestoreReport {
    /// The sums over all chosen tables.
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
