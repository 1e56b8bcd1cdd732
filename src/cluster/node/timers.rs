//! The timers that roles have open on this node.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use super::servers::lock_ignoring_poison;
use crate::time::WallTime;

/// The first two slots of a timer that are not done.
type OwedSlots = [Option<WallTime>; 2];

/// Keeps a timer from being opened twice, and holds what the metrics read.
#[derive(Default)]
pub(in crate::cluster) struct OpenTimers {
    /// By role and name.
    pub(in crate::cluster) owed: Mutex<BTreeMap<(String, String), OwedSlots>>,
    pub(in crate::cluster) ticks: AtomicU64,
    pub(in crate::cluster) missed: AtomicU64,
}

impl OpenTimers {
    /// Returns whether the timer was closed before.
    pub(in crate::cluster) fn open(&self, role: &str, name: &str) -> bool {
        let (mut owed, key) = (lock_ignoring_poison(&self.owed), (role.to_owned(), name.to_owned()));
        !owed.contains_key(&key) && owed.insert(key, [None; 2]).is_none()
    }

    pub(in crate::cluster) fn close(&self, role: &str, name: &str) {
        lock_ignoring_poison(&self.owed).remove(&(role.to_owned(), name.to_owned()));
    }

    pub(in crate::cluster) fn set_owed_slots(&self, role: &str, name: &str, slots: [Option<WallTime>; 2]) {
        lock_ignoring_poison(&self.owed).insert((role.to_owned(), name.to_owned()), slots);
    }

    /// Counts a finished tick, and the slots that it skipped.
    pub(in crate::cluster) fn count_tick(&self, missed: u64) {
        self.ticks.fetch_add(1, Ordering::Relaxed);
        self.missed.fetch_add(missed, Ordering::Relaxed);
    }
}
