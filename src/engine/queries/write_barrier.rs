//! The second way to end a wait for the tables: under steady writes they are never equal, so it is enough that all
//! members hold the writes from before the call.
//!
//! Each member is asked for a promise, which is above the stamps of its earlier writes. The highest one is the barrier.
//! When the stable time of the present members is past it, each of them holds all those writes.

use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::placement::View;
use crate::engine::replication::Replication;
use crate::id::ReplicaId;
use crate::time::{Instant, Stamp};

/// For how long a caller waits only for equal tables. The cluster also counts as quiet after this time without a write.
pub(super) const EQUALITY_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct WriteBarrier {
    /// The hash of the causal context, and when it last changed.
    context: u64,
    written_at: Instant,
    /// When a member last knew the same writes and had other rows. A bucket repair ends that.
    rows_differed_at: Instant,
    /// When the first of the promises was asked for, and the highest of them.
    pending: Option<(Instant, Stamp)>,
}

impl WriteBarrier {
    /// Call this with each round of questions. Returns whether a caller that waits `since` then needs promises.
    pub(super) fn is_needed(&mut self, cx: &Context, view: &View, replication: &Replication, since: Instant) -> bool {
        let now = cx.now.instant;
        let own = cx.store.digest();
        if std::mem::replace(&mut self.context, own.context) != own.context {
            self.written_at = now;
        }
        for member in other_members(cx, view) {
            let answer = replication.peers.get(member).and_then(|peer| peer.last_answer.as_ref());
            if answer.is_some_and(|(_, last)| last.digest.context == own.context && last.digest != own) {
                self.rows_differed_at = now;
            }
        }
        let is_needed = now.since(since.max(self.rows_differed_at)) >= EQUALITY_TIMEOUT
            && now.since(self.written_at) < EQUALITY_TIMEOUT;
        if !is_needed {
            self.pending = None;
        } else if self.pending.is_none() {
            self.pending = highest_promise(cx, view, replication).filter(|(asked, _)| *asked >= since);
        }
        is_needed
    }

    /// If the barrier is passed: the time before which all writes have reached all members.
    pub(super) fn take_passed(&mut self, cx: &Context, view: &View, replication: &Replication) -> Option<Instant> {
        let (asked, barrier) = self.pending?;
        // Equality is not enough: a member whose promises are frozen repeats an old one.
        let is_passed = cx.store.stable_time_of_present() > Some(barrier);
        if !is_passed || other_members(cx, view).any(|member| replication.awaits_bucket_repair(member)) {
            return None;
        }
        self.pending = None;
        Some(asked)
    }
}

fn other_members(cx: &Context, view: &View) -> impl Iterator<Item = ReplicaId> {
    view.members().filter(|member| *member != cx.own_id)
}

fn highest_promise(cx: &Context, view: &View, replication: &Replication) -> Option<(Instant, Stamp)> {
    let mut first_asked = cx.now.instant;
    let mut highest = cx.store.report(cx.now).clock;
    for member in other_members(cx, view) {
        let (asked, promise) = replication.peers.get(member)?.last_promise?;
        first_asked = first_asked.min(asked);
        highest = highest.max(promise);
    }
    Some((first_asked, highest))
}
