//! Load shedding: an overloaded mailbox refuses the calls that would be answered too late.
//!
//! Otherwise it always starts a call whose caller is about to give up, and works at full speed for no caller.
//!
//! The only evidence of overload is a *wasted call*: one whose caller gave up after it was started. A call that expires
//! in the queue has cost nothing, and is common in bursts and stalls that pass by themselves.
//!
//! ```text
//!   arrived                       started     cancelled    next dequeue          deadline
//!      ├─────────── waited ──────────┼────────────┼─────────────┤                    │
//!                                    ├───────── wasted ─────────┤                    │
//!                                                 ├────────────── unused ────────────┤
//! ```
//!
//! Wasted time fills a leaky bucket, the *margin*. A call is refused if its caller is expected to give up within the
//! margin. `unused` is zero unless callers wrap their calls in a shorter timeout, of which the mailbox is not told. The
//! order of calls stays, and an empty mailbox forgets everything.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::timed_call::{CallTag, TimedCall};
use crate::sabotage::{Rule, is_broken};

/// This many samples in a row must agree on `unused`. Clients that disconnect at random do not.
const AGREEING_SAMPLES: usize = 3;
/// Samples agree within the wait of a call divided by this.
const TOLERANCE_DIVISOR: u32 = 16;
/// The margin drains at real time divided by this. That is also the share of time that an overloaded mailbox wastes.
const LEAK_DIVISOR: u32 = 32;
/// A shorter wait is no backlog, so ordinary calls cost nothing here.
const MIN_BACKLOG_WAIT: Duration = Duration::from_millis(2);
/// More than a handler runs at a time, unless its calls wait for something other than the processor.
const MAX_STARTED_CALLS: usize = 512;
/// Beside patient callers, an outer timeout must have wasted this much. A shorter overload gains too little.
const MAX_TOLERATED_WASTE: Duration = Duration::from_secs(30);
/// Calls with ignored outer timeouts swamp a mailbox if they exceed its capacity by this factor. Nearer to the capacity,
/// refusing the other calls still saves many of them.
const SWAMPING_FACTOR: u64 = 2;
const DELAY_BEFORE_FULL: Duration = Duration::from_millis(10);

/// Tests switch shedding off, to measure what it costs.
pub(crate) fn is_shedding_enabled() -> bool {
    !is_broken(Rule::NoShedding)
}

/// Precedes a `Full` that needed no await. A retry loop would otherwise starve the receiver that it waits for. Yielding
/// is not enough: virtual time passes only while all tasks sleep.
pub(crate) async fn delay_before_full(timeout: Duration) {
    // The box keeps this rare wait out of the future of each call.
    Box::pin(tokio::time::sleep(DELAY_BEFORE_FULL.min(timeout))).await;
}

/// The state of one mailbox.
#[derive(Default)]
pub(crate) struct Shedder {
    /// Boxed because each entity has one, and few have a backlog.
    tracker: Option<Box<WasteTracker>>,
    pub(super) ignores_outer_timeouts: bool,
}

struct WasteTracker {
    /// Oldest first. A call stays after its reply, because a cancellation may cross that on the network.
    started: VecDeque<StartedCall>,
    /// The call to sample at the next dequeue, with its `unused`.
    next_sample: Option<(StartedCall, Duration)>,
    /// Calls that were started earlier are not sampled.
    sample_from: Instant,
    started_since_sample: u64,
    wasted_since_sample: u64,
    /// Calls that outer timeouts have ended, started or not, in a mailbox that sheds none of those.
    ignored_since_sample: u64,
    /// The `unused` of the last samples.
    samples: VecDeque<Duration>,
    /// What is left of their timeout when callers give up.
    unused: Duration,
    margin_empty_at: Instant,
    longest_wait: Duration,
    /// The time wasted on impatient callers while more patient ones were among them.
    tolerated_waste: Duration,
}

#[derive(Clone, Copy)]
struct StartedCall {
    call: TimedCall,
    at: Instant,
}

impl Shedder {
    /// The caller has timed out or was dropped.
    pub(crate) fn on_cancel(&mut self, tag: CallTag, now: Instant) {
        let Some(tracker) = &mut self.tracker else { return };
        let Some(started) = tracker.started.iter().rfind(|started| started.call.tag == tag) else { return };
        let unused = started.call.left(now);
        if self.ignores_outer_timeouts && is_outer_timeout(started.call, now) {
            tracker.ignored_since_sample += 1;
            return;
        }
        tracker.wasted_since_sample += 1;
        // Concurrent calls waste the same span of time, and a batch that is cancelled together is one event.
        if started.at >= tracker.sample_from {
            tracker.next_sample.get_or_insert((*started, unused));
        }
    }

    /// As [`on_cancel`](Self::on_cancel), for a call that still waits.
    pub(super) fn on_cancel_in_queue(&mut self, call: TimedCall, now: Instant) {
        if let Some(tracker) = self.tracker.as_mut().filter(|_| is_outer_timeout(call, now)) {
            tracker.ignored_since_sample += 1;
        }
    }

    pub(crate) fn on_empty(&mut self) {
        self.tracker = None;
    }

    /// Whether to refuse the first message; otherwise it is started now. Casts are never refused.
    pub(crate) fn refuses(&mut self, call: Option<TimedCall>, now: Instant) -> bool {
        if let Some(tracker) = &mut self.tracker {
            tracker.take_sample(now);
        }
        let Some(call) = call.filter(|call| call.waited(now) >= MIN_BACKLOG_WAIT) else { return false };
        let tracker = self.tracker.get_or_insert_with(|| Box::new(WasteTracker::new(now)));
        tracker.longest_wait = tracker.longest_wait.max(call.waited(now));
        if tracker.is_too_late(call, now) && is_shedding_enabled() {
            return true;
        }
        if tracker.started.len() == MAX_STARTED_CALLS {
            tracker.started.pop_front();
        }
        tracker.started.push_back(StartedCall { call, at: now });
        tracker.started_since_sample += 1;
        false
    }
}

fn is_outer_timeout(cancelled: TimedCall, now: Instant) -> bool {
    cancelled.left(now) > cancelled.timeout / TOLERANCE_DIVISOR
}

impl WasteTracker {
    fn new(now: Instant) -> Self {
        Self {
            started: VecDeque::new(),
            next_sample: None,
            sample_from: now,
            started_since_sample: 0,
            wasted_since_sample: 0,
            ignored_since_sample: 0,
            samples: VecDeque::new(),
            unused: Duration::ZERO,
            margin_empty_at: now,
            longest_wait: Duration::ZERO,
            tolerated_waste: Duration::ZERO,
        }
    }

    fn take_sample(&mut self, now: Instant) {
        let Some((started, unused)) = self.next_sample.take() else { return };
        let waited = started.call.waited(started.at);
        let wasted = now.saturating_duration_since(started.at);
        let tolerance = waited / TOLERANCE_DIVISOR;
        let are_many_wasted = 4 * self.wasted_since_sample >= self.started_since_sample;
        // The call was slow, and not the queue.
        if wasted >= waited {
            let is_futile = are_many_wasted && self.wasted_since_sample >= AGREEING_SAMPLES as u64;
            if is_futile && self.unused > tolerance && self.margin_empty_at > now {
                // No refusal helps callers whose outer timeout is too short for their calls, and it hits the others.
                *self = Self { sample_from: now + wasted * LEAK_DIVISOR, ..Self::new(now) };
            }
            return;
        }
        // A new value of `unused` counts only while many calls are wasted.
        let is_new = unused.abs_diff(self.unused) > tolerance;
        if is_new && !are_many_wasted {
            self.samples.clear();
        }
        self.samples.push_front(unused);
        self.samples.truncate(AGREEING_SAMPLES);
        let is_swamped = self.ignored_since_sample > SWAMPING_FACTOR * self.started_since_sample;
        self.sample_from = now;
        self.started_since_sample = 0;
        self.wasted_since_sample = 0;
        self.ignored_since_sample = 0;
        // Refusals cannot shorten this queue, and a refused call might have been quick.
        if is_swamped {
            return;
        }
        // Refusals would hit patient callers too, and cost up to `unused` of the backlog that these can wait for.
        let has_patient_callers = self.longest_wait > started.call.timeout - unused + tolerance;
        if is_new && has_patient_callers && unused > tolerance && self.tolerated_waste < MAX_TOLERATED_WASTE {
            self.tolerated_waste += wasted;
            return;
        }
        let least = self.samples.iter().copied().fold(unused, Duration::min);
        if self.samples.len() == AGREEING_SAMPLES && self.samples.iter().all(|sample| *sample - least <= tolerance) {
            self.unused = least;
            self.margin_empty_at = self.margin_empty_at.max(now) + wasted * LEAK_DIVISOR;
        }
    }

    fn is_too_late(&self, call: TimedCall, now: Instant) -> bool {
        let margin = self.margin_empty_at.saturating_duration_since(now) / LEAK_DIVISOR;
        // A caller that has outwaited the others has no outer timeout.
        let patience_left = call.left(now).checked_sub(self.unused).unwrap_or(call.left(now));
        // A call with half its time left is always started, so a retry cannot be refused in a tight loop.
        patience_left < margin.min(call.waited(now))
    }
}

#[cfg(test)]
mod tests;
