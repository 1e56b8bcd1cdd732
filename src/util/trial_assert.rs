//! [`trial_assert!`]: an assertion that is too slow for the debug builds of applications.

/// A `debug_assert!` that only this crate's unit tests and trials check. Use it if the condition costs more than the
/// code around it, as when it recomputes a cache.
macro_rules! trial_assert {
    ($($assertion:tt)*) => {
        if cfg!(any(test, feature = "sabotage")) {
            debug_assert!($($assertion)*);
        }
    };
}
pub(crate) use trial_assert;
