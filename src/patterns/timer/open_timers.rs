//! The timers that roles have open on this node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crate::cluster::node::{Extension, Node};
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;

/// The first two slots of a timer that are not done.
type OwedSlots = [Option<WallTime>; 2];

/// Keeps a timer from being opened twice, and holds what the metrics read.
#[derive(Default)]
pub(crate) struct OpenTimers {
    /// By role and name.
    pub(crate) owed: Mutex<BTreeMap<(String, String), OwedSlots>>,
    /// The timers whose last tick was dropped before it was done.
    pub(crate) abandoned: Mutex<BTreeSet<(String, String)>>,
    pub(crate) ticks: AtomicU64,
    pub(crate) missed: AtomicU64,
}

impl Extension for OpenTimers {}

impl OpenTimers {
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_default()
    }

    /// Returns whether the timer was closed before.
    pub(crate) fn open(&self, role: &str, name: &str) -> bool {
        let (mut owed, key) = (self.owed.lock().ignore_poison(), (role.to_owned(), name.to_owned()));
        !owed.contains_key(&key) && owed.insert(key, [None; 2]).is_none()
    }

    pub(crate) fn close(&self, role: &str, name: &str) {
        self.set_abandoned(role, name, false);
        self.owed.lock().ignore_poison().remove(&(role.to_owned(), name.to_owned()));
    }

    pub(crate) fn set_owed_slots(&self, role: &str, name: &str, slots: [Option<WallTime>; 2]) {
        self.owed.lock().ignore_poison().insert((role.to_owned(), name.to_owned()), slots);
    }

    pub(crate) fn set_abandoned(&self, role: &str, name: &str, is_abandoned: bool) {
        let mut abandoned = self.abandoned.lock().ignore_poison();
        if is_abandoned {
            abandoned.insert((role.to_owned(), name.to_owned()));
        } else if !abandoned.is_empty() {
            abandoned.remove(&(role.to_owned(), name.to_owned()));
        }
    }

    /// Counts a finished tick, and the slots that it skipped.
    pub(crate) fn count_tick(&self, missed: u64) {
        self.ticks.fetch_add(1, Ordering::Relaxed);
        self.missed.fetch_add(missed, Ordering::Relaxed);
    }
}
