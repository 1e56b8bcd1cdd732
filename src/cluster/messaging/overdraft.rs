//! [`BudgetOverdraft`]: lets a mailbox return its queued messages after tokio's cooperative budget is spent.
//!
//! A task that drains its mailbox with `next().now_or_never()` takes a yield for an empty mailbox. With the budget
//! alone, it would get 128 messages in each round, however many wait.

use tokio::task::coop::has_budget_remaining;

/// How many of the messages that were queued when the budget ran out are left. `None` while there is budget.
#[derive(Default)]
pub(crate) struct BudgetOverdraft(Option<usize>);

impl BudgetOverdraft {
    /// Whether the next message is taken without budget. Later arrivals are not covered, so a busy task still yields.
    pub(super) fn covers_next(&mut self, queued: impl FnOnce() -> usize) -> bool {
        if has_budget_remaining() {
            self.0 = None;
            return false;
        }
        // It stays at 0 until there is budget again: `now_or_never` swallows the yield that is asked for.
        let left = self.0.unwrap_or_else(queued);
        self.0 = Some(left.saturating_sub(1));
        left > 0
    }
}
