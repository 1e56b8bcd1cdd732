//! What a member announces beyond [`MemberInfo`](super::message::MemberInfo), whose layout is fixed.
//!
//! The announcement is a second owner row in the table of members, which each member writes before its `MemberInfo`.
//! It holds the protocol that the member knows, and some of its settings and states.

use serde::{Deserialize, Serialize};

/// The name of the owner row, in the table [`MEMBERS_TABLE`](super::message::MEMBERS_TABLE).
pub(in crate::engine) const PROTOCOL_FEATURES_ROW_KEY: &[u8] = b"features";

/// A set of protocol features. Unknown bits are those of later releases, and are ignored.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Features(u64);

impl Features {
    /// Stands for a missing row.
    pub const NONE: Self = Self(0);

    /// The protocol of release 0.2.0, which every member must know. Keep announcing all of these bits: that release
    /// refuses a member without the low ones, and silently falls back to older rules beside a member without bit 33.
    pub const BASELINE: Self = Self(0x2_f8cf_ffff);

    /// All protocol behaviour that release 0.3 adds. Each release takes one bit; the next free one is 36.
    pub(in crate::engine) const RELEASE_0_3: Self = Self(1 << 35);

    /// The features of this build.
    pub const OURS: Self = Self::BASELINE.union(Self::RELEASE_0_3);

    /// A state of the member: it is set not to vote.
    pub(in crate::engine) const IS_NON_VOTER: Self = Self(1 << 20);

    /// A state of the member: it does not vote, or has met a member with this flag before its wait for disks was over.
    /// So its roster may have outlived all voters.
    pub(in crate::engine) const HAS_MET_NON_VOTER: Self = Self(1 << 21);

    /// A setting of the member: its configuration has roles, so a row with their hashes follows.
    pub(in crate::engine) const HAS_CONFIGURED_ROLES: Self = Self(1 << 24);

    /// A setting of the member: `declarative_roles`.
    pub(in crate::engine) const HAS_DECLARATIVE_ROLES: Self = Self(1 << 25);

    /// A setting of the member: `Balance::Rendezvous`. Its `MemberInfo` says `Even`.
    pub(in crate::engine) const PLACES_BY_HASH: Self = Self(1 << 26);

    /// A state of the member: it is cordoned.
    pub(in crate::engine) const IS_CORDONED: Self = Self(1 << 32);

    /// A state of the member: it has known a member with a data directory, and no disk is left in the list.
    pub(in crate::engine) const HAS_MET_DISK: Self = Self(1 << 34);

    /// Whether this set has all features of the other one.
    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    pub(in crate::engine) const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(in crate::engine) fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}
