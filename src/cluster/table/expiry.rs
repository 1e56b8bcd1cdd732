//! [`ExpiryFilter`]: hides the rows that are past their end, also while the engine does not run.

use std::sync::Arc;

use crate::driver::Clock;
use crate::store::{ExpiredRows, Store, StoredTable};
use crate::values::ReplicaShareRows;

#[derive(Clone)]
pub(super) struct ExpiryFilter {
    pub(super) store: Arc<Store>,
    pub(super) table: Arc<StoredTable>,
    pub(super) clock: Clock,
}

impl ExpiryFilter {
    /// `None` if no row must be hidden.
    #[inline]
    pub(super) fn expired_rows(&self) -> Option<ExpiredRows> {
        if self.table.may_have_expiring_rows() { self.read_clock() } else { None }
    }

    fn read_clock(&self) -> Option<ExpiredRows> {
        self.store.expired_rows(self.clock.now_after_any_suspension(), &self.table)
    }

    /// Ask before the row is read: a row that replaces it meanwhile may be hidden, but no expired one is shown.
    #[inline]
    pub(super) fn hides(&self, key: &[u8]) -> bool {
        self.expired_rows().is_some_and(|expired| expired.contains_key(key))
    }
}

pub(super) fn without_expired(mut shares: ReplicaShareRows, expired: Option<&ExpiredRows>) -> ReplicaShareRows {
    if let Some(expired) = expired {
        shares.retain(|row, _| !expired.contains_key(row));
    }
    shares
}
