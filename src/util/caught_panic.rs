//! Catches a panic that the library deals with, so that a test does not take it for the end of a task.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

thread_local! {
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
}

/// [`catch_unwind`], which a panic hook can detect with `is_catching_panics`.
#[inline]
pub(crate) fn catch_handled_panic<T>(function: impl FnOnce() -> T) -> std::thread::Result<T> {
    if cfg!(not(feature = "testkit")) {
        return catch_unwind(AssertUnwindSafe(function));
    }
    let was_catching = IS_CATCHING.replace(true);
    let result = catch_unwind(AssertUnwindSafe(function));
    IS_CATCHING.set(was_catching);
    result
}

/// Whether this thread is within [`catch_handled_panic`].
#[cfg(feature = "testkit")]
pub(crate) fn is_catching_panics() -> bool {
    IS_CATCHING.get()
}
