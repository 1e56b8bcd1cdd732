//! Admission control for `enqueue`: under overload, a node limits its open calls to a queue, and refuses the others.
//!
//! Each job is an entity of its own, so no mailbox fills that could shed. The calls wait for a link, a disk or a
//! processor instead. The limit begins when a call times out after another one was answered late, so neither a burst
//! that fits nor an outage sets it. It ends when no call is open.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::node::Extension;
use crate::util::sync::IgnorePoison as _;

/// A call that ends without an answer after this long has timed out, by its own limit or by that of its caller.
const MIN_TIMEOUT: Duration = Duration::from_millis(500);

/// The queues to which this node has open calls.
#[derive(Default)]
pub(super) struct EnqueueLimits(Mutex<BTreeMap<String, OpenEnqueues>>);

#[derive(Default)]
struct OpenEnqueues {
    count: usize,
    /// How long the last answer took, and how many calls were open when it began.
    last_answer: Option<(Duration, usize)>,
    limit: Option<usize>,
    /// That of the call which has set the limit.
    timeout: Duration,
}

/// An open call.
pub(super) struct Ticket<'a> {
    admission: &'a EnqueueLimits,
    queue: &'a str,
    began: Instant,
    open_at_start: usize,
    is_answered: bool,
}

impl Extension for EnqueueLimits {}

impl EnqueueLimits {
    pub(super) fn admit<'a>(&'a self, queue: &'a str) -> Option<Ticket<'a>> {
        let mut queues = self.0.lock().ignore_poison();
        let open = queues.entry(queue.to_owned()).or_default();
        if open.limit.is_some_and(|limit| open.count >= limit) {
            return None;
        }
        open.count += 1;
        Some(Ticket { admission: self, queue, began: Instant::now(), open_at_start: open.count, is_answered: false })
    }
}

impl Ticket<'_> {
    pub(super) fn finish(mut self) {
        self.is_answered = true;
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        let mut queues = self.admission.0.lock().ignore_poison();
        let Some(open) = queues.get_mut(self.queue) else { return };
        open.count -= 1;
        if open.count == 0 {
            queues.remove(self.queue);
        } else if self.is_answered {
            open.last_answer = Some((took, self.open_at_start));
            if took < open.timeout / 4 {
                open.limit = open.limit.map(|limit| limit.saturating_add(1));
            }
        } else if took >= MIN_TIMEOUT
            && let Some((_, too_many)) = open.last_answer.take_if(|(late, _)| late.abs_diff(took) < took / 4)
        {
            // Half as many are answered in half the time.
            open.limit = Some(too_many.div_ceil(2));
            open.timeout = took;
        }
    }
}
