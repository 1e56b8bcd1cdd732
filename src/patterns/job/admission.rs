//! Backpressure for `enqueue`: the calls beyond a [`ConcurrencyLimit`] wait on the caller's node.
//!
//! Each job is an entity of its own, so no mailbox fills that could shed. The calls queue up at a link or a disk, where
//! they cost the same whether their callers still wait or not. Here, a caller that gives up costs nothing.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout};

use super::concurrency_limit::{CallerTimeout, ConcurrencyLimit, LatencySample};
use crate::cluster::messaging::{MessageError, is_shedding_enabled};
use crate::cluster::node::Extension;
use crate::util::sync::IgnorePoison as _;

/// As long as the timeout of a call, so that each call is sent that would be answered without the limit.
const MAX_ADMISSION_WAIT: Duration = Duration::from_secs(5);
/// The successor of a cancelled call is delayed by that call's age divided by this. Calls of one batch are cancelled at
/// nearly the same time, and each would otherwise be sent just before its own cancellation.
const SUCCESSOR_DELAY_DIVISOR: u32 = 16;

/// By the name of the queue.
#[derive(Default)]
pub(super) struct EnqueueLimits(Mutex<BTreeMap<String, OpenEnqueues>>);

/// When a call was made, and its number.
type PlaceInLine = (Instant, u64);

#[derive(Default)]
struct OpenEnqueues {
    limit: ConcurrencyLimit,
    in_flight: usize,
    waiting: BTreeMap<PlaceInLine, oneshot::Sender<SendPermit>>,
    last_number: u64,
}

/// Admits a waiting call.
struct SendPermit {
    /// With that call.
    in_flight: usize,
    send_at: Instant,
}

/// A call that waits or is in flight, until this is dropped.
pub(super) struct Ticket<'a> {
    limits: &'a EnqueueLimits,
    queue: &'a str,
    place: PlaceInLine,
    stage: TicketStage,
}

enum TicketStage {
    Waiting(oneshot::Receiver<SendPermit>),
    Sent {
        at: Instant,
        in_flight: usize,
    },
    Answered(LatencySample),
    TimedOut(Duration),
    /// For a reason that says nothing about load.
    Failed,
}

impl Extension for EnqueueLimits {}

impl EnqueueLimits {
    /// Waits for the turn of a call; `None` if that takes too long. Cancel safe.
    pub(super) async fn admit<'a>(&'a self, queue: &'a str, on_overload: impl FnOnce()) -> Option<Ticket<'a>> {
        let mut ticket = self.issue_ticket(queue);
        if let TicketStage::Waiting(turn) = &mut ticket.stage {
            on_overload();
            let SendPermit { in_flight, send_at } = timeout(MAX_ADMISSION_WAIT, turn).await.ok()?.ok()?;
            let now = Instant::now();
            // A cancellation during the delay counts as one in flight, so that the limit learns of outer timeouts.
            ticket.stage = TicketStage::Sent { at: send_at.max(now), in_flight };
            if send_at > now {
                sleep_until(send_at).await;
            }
        }
        Some(ticket)
    }

    fn issue_ticket<'a>(&'a self, queue: &'a str) -> Ticket<'a> {
        let now = Instant::now();
        let mut queues = self.0.lock().ignore_poison();
        let open = queues.entry(queue.to_owned()).or_default();
        open.last_number += 1;
        let place = (now, open.last_number);
        let stage = if open.limit.admits(open.in_flight, now) || !is_shedding_enabled() {
            open.in_flight += 1;
            TicketStage::Sent { at: now, in_flight: open.in_flight }
        } else {
            let (sender, turn) = oneshot::channel();
            open.waiting.insert(place, sender);
            TicketStage::Waiting(turn)
        };
        Ticket { limits: self, queue, place, stage }
    }
}

impl OpenEnqueues {
    fn admit_waiting_calls(&mut self, delay: Duration, now: Instant) {
        while let Some(place) = self.next_in_line(now)
            && self.limit.admits(self.in_flight, now)
            && let Some(turn) = self.waiting.remove(&place)
        {
            self.in_flight += 1;
            let send_at = (now + delay).min(place.0 + MAX_ADMISSION_WAIT);
            let sent = turn.send(SendPermit { in_flight: self.in_flight, send_at });
            debug_assert!(sent.is_ok(), "a ticket leaves the line before its receiver is dropped");
        }
    }

    /// The oldest call. Under an outer timeout, calls that would be cancelled in flight are passed over. They are not
    /// refused: one that outwaits that timeout has none, and goes first again.
    fn next_in_line(&self, now: Instant) -> Option<PlaceInLine> {
        let oldest = *self.waiting.first_key_value()?.0;
        let Some(caller_timeout) = self.limit.outer_timeout() else { return Some(oldest) };
        if now - oldest.0 > caller_timeout * 9 / 8 {
            return Some(oldest);
        }
        let recent = self.waiting.range((now - caller_timeout / 4, 0)..).next();
        recent.or(self.waiting.last_key_value()).map(|(place, _)| *place)
    }
}

impl Ticket<'_> {
    pub(super) fn finish(mut self, error: Option<&MessageError>) {
        let TicketStage::Sent { at, in_flight } = self.stage else { unreachable!("`admit` has awaited the turn") };
        self.stage = match error {
            None => TicketStage::Answered(LatencySample { latency: at.elapsed(), in_flight }),
            Some(MessageError::Timeout { .. } | MessageError::Full { .. }) => TicketStage::TimedOut(at.elapsed()),
            Some(_) => TicketStage::Failed,
        };
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let now = Instant::now();
        let mut queues = self.limits.0.lock().ignore_poison();
        let Some(open) = queues.get_mut(self.queue) else { return };
        if open.waiting.remove(&self.place).is_none() {
            open.in_flight -= 1;
        }
        let age = now - self.place.0;
        match self.stage {
            TicketStage::Answered(sample) => open.limit.on_answer(sample),
            TicketStage::TimedOut(after) => open.limit.on_failure(CallerTimeout::Timeout(after), now),
            TicketStage::Sent { .. } => open.limit.on_failure(CallerTimeout::Cancelled(age), now),
            TicketStage::Waiting(_) | TicketStage::Failed => {}
        }
        let is_cancelled = matches!(self.stage, TicketStage::Waiting(_) | TicketStage::Sent { .. });
        let delay = if is_cancelled { age / SUCCESSOR_DELAY_DIVISOR } else { Duration::ZERO };
        open.admit_waiting_calls(delay, now);
        // The names of queues that do not exist must not pile up.
        if open.in_flight == 0 && !open.limit.has_answers() {
            queues.remove(self.queue);
        }
    }
}

#[cfg(test)]
mod tests;
