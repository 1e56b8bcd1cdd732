//! The casts that a node has dropped: their counters, and the events that report them.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use crate::engine::{CastDropReason, CastDrops, Event};
use crate::util::sync::{AtomicBool, IgnorePoison as _, Mutex, MutexGuard};

/// Counts dropped casts, from any thread.
#[derive(Debug, Default)]
pub(in crate::driver) struct DroppedCasts {
    state: Mutex<DroppedCastCounts>,
    /// Whether an event is due. The event loop reads this in each turn, without the lock.
    has_unreported: AtomicBool,
}

#[derive(Debug, Default)]
struct DroppedCastCounts {
    total: CastDrops,
    /// The receiver of the last cast and the number of casts, since the last event of each reason.
    unreported: BTreeMap<CastDropReason, (String, u64)>,
}

impl DroppedCasts {
    /// Counts casts for this receiver. Returns whether all earlier ones were reported.
    pub(in crate::driver) fn add(&self, to: &str, why: CastDropReason, count: u64) -> bool {
        let mut state = self.lock();
        state.total.add(why, count);
        let (last, pending_changes) = state.unreported.entry(why).or_default();
        to.clone_into(last);
        *pending_changes += count;
        !self.has_unreported.swap(true, Ordering::AcqRel)
    }

    pub(in crate::driver) fn total(&self) -> CastDrops {
        self.lock().total
    }

    pub(in crate::driver) fn has_unreported(&self) -> bool {
        self.has_unreported.load(Ordering::Acquire)
    }

    /// One event for each reason for which casts were dropped since the last call.
    pub(in crate::driver) fn take_events(&self) -> impl Iterator<Item = Event> + use<> {
        let mut state = self.lock();
        self.has_unreported.store(false, Ordering::Release);
        std::mem::take(&mut state.unreported).into_iter().map(|(why, (to, count))| Event::CastsDropped {
            to,
            why,
            count,
        })
    }

    fn lock(&self) -> MutexGuard<'_, DroppedCastCounts> {
        self.state.lock().ignore_poison()
    }
}
