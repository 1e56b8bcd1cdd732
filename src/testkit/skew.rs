//! [`Skew`]: the error of a simulated wall clock.

use std::time::Duration;

/// How far the wall clock of a simulated host is from true time, with a resolution of one millisecond. The default is
/// a correct clock.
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
    /// A clock that shows a later time than the true one.
    pub fn ahead(by: Duration) -> Self {
        Self(i64::try_from(by.as_millis()).unwrap_or(i64::MAX))
    }

    /// A clock that shows an earlier time than the true one.
    pub fn behind(by: Duration) -> Self {
        Self(-Self::ahead(by).0)
    }

    /// A clock that is ahead by this number of milliseconds, or behind if the number is negative.
    pub const fn from_millis(millis: i64) -> Self {
        Self(millis)
    }
}
