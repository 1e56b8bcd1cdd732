//! The table `_clock`, decoded: one durable row for each gap of the [`Timeline`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::time::{TimeGap, Timeline};
use crate::util::sync::IgnorePoison as _;

/// The key of a row is the hash of its value. Sessions and disks merge this table before the rows that it keeps alive.
pub(in crate::store) const TIME_GAPS: &str = "_clock";

/// Beyond this number, the shortest gap of the older half is removed.
const MAX_KEPT_GAPS: usize = 256;

/// Further rows are ignored, since each costs a pass over all.
const MAX_DECODED_GAPS: usize = 4 * MAX_KEPT_GAPS;

/// The present timeline, for readers that must not take the store's lock.
pub(in crate::store) type SharedTimeline = Arc<Mutex<Arc<Timeline>>>;

#[derive(Debug, Default)]
pub(in crate::store) struct ClockJumpTable {
    by_key: BTreeMap<Box<[u8]>, TimeGap>,
    pub(in crate::store) timeline: Arc<Timeline>,
    pub(in crate::store) shared: SharedTimeline,
    /// The timeline by which the index of expiring rows is ordered.
    pub(in crate::store) indexed: Arc<Timeline>,
}

impl ClockJumpTable {
    pub(in crate::store) fn on_row(&mut self, key: &[u8], value: Option<&[u8]>) {
        if self.by_key.remove(key).is_none() && self.by_key.len() >= MAX_DECODED_GAPS {
            return;
        }
        if let Some(gap) = value.and_then(|value| postcard::from_bytes(value).ok()) {
            self.by_key.insert(key.into(), gap);
        }
        self.timeline = Arc::new(Timeline::new(self.by_key.values().copied().collect()));
        *self.shared.lock().ignore_poison() = Arc::clone(&self.timeline);
    }

    /// The key of a row to remove, if there are too many. The row with the latest lead stays.
    pub(in crate::store) fn surplus_key(&self) -> Option<Box<[u8]>> {
        if self.by_key.len() <= MAX_KEPT_GAPS {
            return None;
        }
        let latest = self.by_key.values().filter(|gap| gap.lead_ms.is_some()).max();
        let middle = self.timeline.gaps_after(0).iter().nth_back(MAX_KEPT_GAPS / 2)?;
        let older = self.by_key.iter().filter(|(_, gap)| *gap <= middle && Some(*gap) != latest);
        older.min_by_key(|(_, gap)| gap.length_ms()).map(|(key, _)| key.clone())
    }
}
