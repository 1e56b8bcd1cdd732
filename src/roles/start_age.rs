//! [`StartAge`]: for how long an instance has been starting, and for how long rebalancing waits for it.
//!
//! A standby may hold `RoleContext::starting` for as long as it lives, so the wait must end. The owner of the claim
//! measures the time, because members that joined at different times must compute the same assignment.

use std::time::Duration;

use bytes::Bytes;

use super::{Claim, ClaimState};

/// The age of a start, as far as rebalancing distinguishes it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StartAge {
    /// No other instance of the role may move.
    Recent,
    /// Another instance may move if it is starting too, since that stops no work.
    Slow,
    /// Any other instance may move.
    Overdue,
}

impl StartAge {
    pub(super) fn threshold(self) -> Duration {
        match self {
            Self::Recent => Duration::ZERO,
            Self::Slow => Duration::from_secs(60),
            Self::Overdue => Duration::from_secs(300),
        }
    }

    pub(super) fn next(self) -> Option<Self> {
        match self {
            Self::Recent => Some(Self::Slow),
            Self::Slow => Some(Self::Overdue),
            Self::Overdue => None,
        }
    }

    /// The value of [`Claim::handed`]. A claim cannot grow, and all releases ignore that field without a successor.
    pub(super) fn encode(self) -> Option<Bytes> {
        match self {
            Self::Recent => None,
            Self::Slow => Some(Bytes::from_static(&[1])),
            Self::Overdue => Some(Bytes::from_static(&[2])),
        }
    }

    /// `None` unless the instance is starting, or waits for a restart.
    pub(super) fn of(claim: &Claim) -> Option<Self> {
        if !matches!(claim.state, ClaimState::Starting | ClaimState::Backoff) {
            return None;
        }
        Some(match claim.handed.as_deref() {
            Some([1]) => Self::Slow,
            Some([2]) => Self::Overdue,
            _ => Self::Recent,
        })
    }
}
