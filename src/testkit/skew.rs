//! [`Skew`]: the error of a simulated wall clock.

use std::time::Duration;

/// The clock skew of a simulated host: the offset of its wall clock from true time, with millisecond resolution. The
/// default is no skew.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use unisono::testkit::Skew;
///
/// assert_eq!(Skew::behind(Duration::from_secs(2)), Skew::from_millis(-2_000));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Skew(pub(super) i64);

impl Skew {
    /// Creates the skew of a clock that is ahead of true time.
    pub fn ahead(by: Duration) -> Self {
        Self(i64::try_from(by.as_millis()).unwrap_or(i64::MAX))
    }

    /// Creates the skew of a clock that is behind true time.
    pub fn behind(by: Duration) -> Self {
        Self(-Self::ahead(by).0)
    }

    /// Creates a skew from milliseconds: positive for a clock that is ahead, negative for one that is behind.
    pub const fn from_millis(millis: i64) -> Self {
        Self(millis)
    }
}
