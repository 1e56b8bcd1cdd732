//! [`IgnorePoison`]: a panic of the application must not spread through a lock of the library.

use std::sync::{LockResult, PoisonError};

/// For locks under which no change is left half done.
pub(crate) trait IgnorePoison<Guard> {
    /// The guard, also if a thread has panicked while it held the lock.
    fn ignore_poison(self) -> Guard;
}

impl<Guard> IgnorePoison<Guard> for LockResult<Guard> {
    #[inline]
    fn ignore_poison(self) -> Guard {
        self.unwrap_or_else(PoisonError::into_inner)
    }
}
