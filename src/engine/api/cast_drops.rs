//! Why casts were dropped after they had been accepted.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Why a cast that had returned `Ok` was not carried out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CastDropReason {
    /// A queue on its way was full.
    Full,
}

/// A clause about the casts, without a period at its end.
impl fmt::Display for CastDropReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full => "a queue was full",
        })
    }
}
