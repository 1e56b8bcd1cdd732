//! Casts that were dropped after they had been accepted: the reasons, and their counters.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Why a cast that had returned `Ok` was not carried out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CastDropReason {
    /// A queue on its way was full.
    Full,
    /// Its instance or server ended before it took the cast, and no successor got it.
    Ended,
    /// It was not sent: the node of the instance was gone, or could not be reached.
    NotReachable,
    /// It was sent, and the connection broke before the other node gave a sign of life. It may have arrived.
    Interrupted,
    /// The receiver expects another type, or takes no casts.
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

/// A clause about the casts, without a period at its end.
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

/// How many casts a node has dropped, by [reason](CastDropReason). The node that drops a cast counts it, so add the
/// counters of all nodes. A cast that returns an error is not counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CastDrops {
    /// For [`CastDropReason::Full`].
    pub full: u64,
    /// For [`CastDropReason::Ended`].
    pub ended: u64,
    /// For [`CastDropReason::NotReachable`].
    pub not_reachable: u64,
    /// For [`CastDropReason::Interrupted`].
    pub interrupted: u64,
    /// For [`CastDropReason::NotUnderstood`].
    pub not_understood: u64,
}

impl CastDrops {
    /// The sum over all reasons.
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
