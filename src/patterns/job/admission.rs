//! Admission control for `enqueue`: under overload, a node limits its open calls to a queue, and refuses the others.
//!
//! Each job is an entity of its own, so no mailbox fills that could shed. The calls wait for a link, a disk or a
//! processor instead. The limit begins when a call times out after another one was answered late, so neither a burst
//! that fits nor an outage sets it. It ends when no call is open.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::messaging::NodeRef;
use crate::cluster::node::Extension;
use crate::sync::IgnorePoison as _;

const TIMEOUT: Duration = NodeRef::CALL_TIMEOUT;

/// The queues to which this node has open calls.
#[derive(Default)]
pub(super) struct EnqueueLimits(Mutex<BTreeMap<String, OpenEnqueues>>);

#[derive(Default)]
struct OpenEnqueues {
    count: usize,
    /// How many were open when a call began that was answered late. Half as many are answered in half the time.
    too_many: Option<usize>,
    limit: Option<usize>,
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
        } else if !self.is_answered {
            if let Some(too_many) = open.too_many.take_if(|_| took >= TIMEOUT) {
                open.limit = Some(too_many.div_ceil(2));
            }
        } else if took > TIMEOUT * 3 / 4 {
            open.too_many = Some(self.open_at_start);
        } else if took < TIMEOUT / 4 {
            open.too_many = None;
            open.limit = open.limit.map(|limit| limit.saturating_add(1));
        }
    }
}
