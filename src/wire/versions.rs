//! The versions of the protocol that a node speaks.

use serde::{Deserialize, Serialize};

/// The lowest protocol version that this build speaks. Release 0.2.0 writes datagrams and beacons in version 1.
pub const MIN_PROTOCOL_VERSION: u8 = 1;

/// The highest protocol version that this build speaks. Both versions have the same messages. Version 2 lets a later
/// release refuse the 0.1 releases in the handshake.
pub const MAX_PROTOCOL_VERSION: u8 = 2;

/// A range of protocol versions, both ends included.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Versions {
    /// The lowest.
    pub low: u8,
    /// The highest.
    pub high: u8,
}

impl Versions {
    /// The versions that this build speaks.
    pub const OURS: Self = Self { low: MIN_PROTOCOL_VERSION, high: MAX_PROTOCOL_VERSION };

    /// Whether the range contains this version.
    pub fn has(self, version: u8) -> bool {
        (self.low..=self.high).contains(&version)
    }

    /// The versions that are in both ranges; `None` if there are none.
    ///
    /// If any two of several ranges have a version in common, then all of them have one in common. So a joining node
    /// can speak with each member if it shares a version with the range that is common to all members.
    #[must_use]
    pub fn shared(self, other: Self) -> Option<Self> {
        let shared = Self { low: self.low.max(other.low), high: self.high.min(other.high) };
        (shared.low <= shared.high).then_some(shared)
    }
}

impl Default for Versions {
    fn default() -> Self {
        Self::OURS
    }
}

impl std::fmt::Display for Versions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.low == self.high { self.low.fmt(f) } else { write!(f, "{} to {}", self.low, self.high) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_versions_are_in_both_ranges() {
        let range = |low, high| Versions { low, high };
        assert_eq!(range(1, 3).shared(range(2, 5)), Some(range(2, 3)));
        assert_eq!(range(1, 1).shared(range(1, 2)), Some(range(1, 1)));
        assert_eq!(range(1, 1).shared(range(2, 2)), None);
        assert!(range(2, 3).has(2) && range(2, 3).has(3) && !range(2, 3).has(1) && !range(2, 3).has(4));
        assert_eq!((range(2, 2).to_string(), range(1, 2).to_string()), ("2".to_owned(), "1 to 2".to_owned()));
    }
}
