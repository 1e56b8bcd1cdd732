//! Casts that were dropped after they had been accepted: the reasons, and their counters.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Why a cast (a fire-and-forget message) was dropped after sending it had returned `Ok`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CastDropReason {
    /// A queue between the sender and the receiver was full.
    Full,
    /// The receiving role instance or server stopped before it read the cast, and no successor received the cast.
    Ended,
    /// The cast was not sent, because the receiver's node was gone or unreachable.
    NotReachable,
    /// The cast was sent, but the connection broke before the receiver's node was heard from again. The cast may have
    /// arrived.
    Interrupted,
    /// The receiver expects a different message type, or does not accept casts.
    NotUnderstood,
}

impl CastDropReason {
    pub(super) fn remedy(self) -> &'static str {
        match self {
            Self::Full => "use `cast_within` for backpressure",
            Self::Ended | Self::NotReachable | Self::Interrupted => "use calls for messages that must not be lost",
            Self::NotUnderstood => "use the same message types for the sender and the receiver",
        }
    }
}

/// Formats the reason as a clause about the casts, without a final period.
impl fmt::Display for CastDropReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full => "a queue was full",
            Self::Ended => "the receiver had stopped",
            Self::NotReachable => "the receiver's node was unreachable",
            Self::Interrupted => "the connection broke, although some of them may have arrived",
            Self::NotUnderstood => "the receiver does not accept casts of this type",
        })
    }
}

/// The number of casts (fire-and-forget messages) that a node has dropped, by [reason](CastDropReason).
///
/// Only the node that drops a cast counts it, so sum the counters of all nodes for a cluster total. A cast that returns
/// an error is not counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CastDrops {
    /// Casts dropped because a queue was full ([`CastDropReason::Full`]).
    pub full: u64,
    /// Casts dropped because the receiver had stopped ([`CastDropReason::Ended`]).
    pub ended: u64,
    /// Casts dropped because the receiver's node was unreachable ([`CastDropReason::NotReachable`]).
    pub not_reachable: u64,
    /// Casts that may have been lost because the connection broke ([`CastDropReason::Interrupted`]).
    pub interrupted: u64,
    /// Casts dropped because the receiver does not accept their type ([`CastDropReason::NotUnderstood`]).
    pub not_understood: u64,
}

impl CastDrops {
    /// Returns the number of dropped casts, summed over all reasons.
    pub fn total(&self) -> u64 {
        self.named_counters().iter().map(|(_, count)| count).sum()
    }

    /// The counters, with the names that they have in metrics.
    pub(crate) fn named_counters(&self) -> [(&'static str, u64); 5] {
        [
            ("full", self.full),
            ("ended", self.ended),
            ("not_reachable", self.not_reachable),
            ("interrupted", self.interrupted),
            ("not_understood", self.not_understood),
        ]
    }

    pub(crate) fn add(&mut self, why: CastDropReason, count: u64) {
        *match why {
            CastDropReason::Full => &mut self.full,
            CastDropReason::Ended => &mut self.ended,
            CastDropReason::NotReachable => &mut self.not_reachable,
            CastDropReason::Interrupted => &mut self.interrupted,
            CastDropReason::NotUnderstood => &mut self.not_understood,
        } += count;
    }
}
