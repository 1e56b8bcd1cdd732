//! [`KeyQueue`]: the messages for one key, and the state of their receiver.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::task::Waker;

use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::Instant;

use super::recent_calls::RecentCalls;
use crate::cluster::messaging::inbox::InboxItem;
use crate::cluster::messaging::packet::UndeliveredReason;
use crate::cluster::messaging::shedding::Shedder;
use crate::driver::panic_guard::catch_panic;
use crate::util::log::log;

pub(super) struct KeyQueue {
    pub(super) calls: VecDeque<InboxItem>,
    pub(super) phase: KeyQueuePhase,
    /// Identifies the present receiver; zero if there is none.
    pub(super) generation: u64,
    /// Whether the present receiver has taken a call.
    pub(super) has_served: bool,
    /// Set while the receiver waits for a call.
    pub(super) waker: Option<Waker>,
    /// Set from the start, and from each call, until the receiver asks for the next.
    pub(super) busy_since: Option<Instant>,
    pub(super) idle_sweeps: u32,
    /// Held until the receiver asks for its first call.
    pub(super) until_started: Option<oneshot::Sender<Infallible>>,
    /// Held until the receiver is told that no call follows.
    pub(super) until_ended: Option<oneshot::Sender<bool>>,
    /// Whether an operator has ended the receiver.
    pub(super) is_aborted: bool,
    pub(super) recent_calls: RecentCalls,
    pub(super) shedder: Shedder,
    pub(super) room: OwnedSemaphorePermit,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyQueuePhase {
    Due,
    Taken,
    Running,
    Ending,
}

impl KeyQueue {
    pub(super) fn new(room: OwnedSemaphorePermit) -> Self {
        Self {
            calls: VecDeque::new(),
            phase: KeyQueuePhase::Due,
            generation: 0,
            has_served: false,
            waker: None,
            busy_since: None,
            idle_sweeps: 0,
            until_started: None,
            until_ended: None,
            is_aborted: false,
            recent_calls: RecentCalls::default(),
            shedder: Shedder::default(),
            room,
        }
    }

    pub(super) fn ask_to_end(&mut self) {
        if self.phase == KeyQueuePhase::Due {
            return;
        }
        self.phase = KeyQueuePhase::Ending;
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Moves the first calls to `abandoned`, as long as their callers no longer wait. Returns their size.
    pub(super) fn take_abandoned_calls(&mut self, now: Instant, abandoned: &mut AbandonedCalls) -> usize {
        let mut bytes = 0;
        while self.calls.front().is_some_and(|call| !call.should_process(now)) {
            let Some(call) = self.calls.pop_front() else { break };
            bytes += call.body.encoded_len();
            abandoned.expired.push(call);
        }
        bytes
    }

    /// The same, also for the first calls that an overloaded receiver refuses.
    pub(super) fn take_hopeless_calls(&mut self, now: Instant, abandoned: &mut AbandonedCalls) -> usize {
        let mut bytes = self.take_abandoned_calls(now, abandoned);
        while self.calls.front().is_some_and(|call| self.shedder.refuses(call.time, now)) {
            let Some(call) = self.calls.pop_front() else { break };
            bytes += call.body.encoded_len() + self.take_abandoned_calls(now, abandoned);
            abandoned.shed.push(call);
        }
        bytes
    }

    /// As [`take_abandoned_calls`](Self::take_abandoned_calls), also behind a message that waits for ever.
    pub(super) fn take_all_abandoned_calls(&mut self, now: Instant, abandoned: &mut AbandonedCalls) -> usize {
        let mut bytes = 0;
        for call in std::mem::take(&mut self.calls) {
            if call.should_process(now) {
                self.calls.push_back(call);
            } else {
                bytes += call.body.encoded_len();
                abandoned.expired.push(call);
            }
        }
        bytes
    }
}

/// Calls that will not be begun. Declare this before the lock is taken, so that it is dropped after the lock is
/// released: the `Drop` of a value may call an entity.
#[derive(Default)]
pub(super) struct AbandonedCalls {
    expired: Vec<InboxItem>,
    pub(super) shed: Vec<InboxItem>,
}

impl Drop for AbandonedCalls {
    #[inline]
    fn drop(&mut self) {
        if !self.shed.is_empty() || !self.expired.is_empty() {
            self.reject();
        }
    }
}

impl AbandonedCalls {
    #[cold]
    fn reject(&mut self) {
        for call in self.shed.drain(..) {
            run_catching_drop_panic(|| call.reject_as_undelivered(UndeliveredReason::Overloaded));
        }
        for call in self.expired.drain(..) {
            run_catching_drop_panic(|| call.drop_without_reply());
        }
    }
}

/// Runs a function that may drop a value of the application.
pub(super) fn run_catching_drop_panic(function: impl FnOnce()) {
    if let Err(why) = catch_panic(function) {
        log!(error, why, "a message's `Drop` implementation panicked");
    }
}
