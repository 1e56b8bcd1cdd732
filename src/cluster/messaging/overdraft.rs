//! [`BudgetOverdraft`]: lets a mailbox return its queued messages after tokio's cooperative budget is spent.
//!
//! A task that drains its mailbox with `next().now_or_never()` takes a yield for an empty mailbox. With the budget
//! alone, it would get 128 messages in each round, however many wait.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::task::coop::has_budget_remaining;

/// The state while there is budget.
const UNUSED: usize = usize::MAX;

/// How many of the messages that were queued when the budget ran out are left. All mailboxes of a queue share it, since
/// a task may make a new mailbox for each message.
pub(crate) struct BudgetOverdraft(AtomicUsize);

impl Default for BudgetOverdraft {
    fn default() -> Self {
        Self(AtomicUsize::new(UNUSED))
    }
}

impl BudgetOverdraft {
    /// Whether the next message is taken without budget. Later arrivals are not covered, so a busy task still yields.
    pub(super) fn covers_next(&self, queued: impl FnOnce() -> usize) -> bool {
        if has_budget_remaining() {
            self.0.store(UNUSED, Ordering::Relaxed);
            return false;
        }
        // It stays at 0 until there is budget again: `now_or_never` swallows the yield that is asked for.
        let left = match self.0.load(Ordering::Relaxed) {
            UNUSED => queued(),
            left => left,
        };
        self.0.store(left.saturating_sub(1), Ordering::Relaxed);
        left > 0
    }
}
