//! What a member announces beyond [`MemberInfo`](super::message::MemberInfo), whose layout is fixed.
//!
//! The announcement is a second owner row in the table of members. Nodes of every release replicate that row, and those
//! that do not know it ignore it. A member without the row has no features.

use serde::{Deserialize, Serialize};

/// The name of the owner row, in the table [`MEMBERS_TABLE`](super::message::MEMBERS_TABLE).
pub(in crate::engine) const PROTOCOL_FEATURES_ROW_KEY: &[u8] = b"features";

/// A set of protocol features. Unknown bits are those of later releases, and are ignored.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Features(u64);

impl Features {
    /// The features of a node of release 0.1.0.
    pub const NONE: Self = Self(0);

    /// The member votes on the steps of single roles, and counts the nodes that a side without a majority has evicted.
    pub const ROLE_AGREEMENT: Self = Self(1);

    /// The member counts a share of a counter once, however many folds name it.
    pub const FOLDS: Self = Self(2);

    /// The member leaves members that are Down out of its reports for stable time, and collects by confirmations.
    pub const CONFIRMATIONS: Self = Self(4);

    /// The member declares durable tables, and does not take their removed rows back.
    pub const DURABLE_TABLES: Self = Self(8);

    /// In a cluster of any size, the member sends its admissions to all members itself, and its declarations, schemas
    /// and loads itself or through hubs. It reads admissions in batches.
    pub const DIRECT_JOINS: Self = Self(16);

    /// The member expands pings and acks in which a hash stands for the identities.
    pub const COMPACT_PROBES: Self = Self(32);

    /// The member follows skips of stamp time, and leaves gaps out of ttls and graces.
    pub const TIMELINE: Self = Self(64);

    /// The member announces the id of its data directory, if it has one.
    pub const DIRECTORY_IDS: Self = Self(128);

    /// The member answers as a witness: it confirms writes, and refuses those of an instance that was replaced.
    pub const WITNESS: Self = Self(256);

    /// The member reads messages and presence entries that have field names or a trace context.
    pub const MARKED_MESSAGES: Self = Self(512);

    /// The member lists a joining node without a ping, if the announcement has a token that it has got from a member.
    pub const ADMISSION_TOKENS: Self = Self(1_024);

    /// The member keeps the list of disks, waits for them after a stop of all, and counts them for a majority.
    pub const DISK_LIST: Self = Self(2_048);

    /// The member reads calls and answers of handlers that have the readable forms of addresses and times.
    pub const READABLE_FORMS: Self = Self(4_096);

    /// The member lets workers on other nodes take the jobs of its shards, and leaves them those that they run.
    pub const JOB_WORKERS: Self = Self(8_192);

    /// The member takes replies to its calls together with a query, and releases them when it confirms that.
    pub const GUARDED_REPLIES: Self = Self(16_384);

    /// The member audits the buckets of members whose digests never match, and answers such audits.
    pub const AUDITS: Self = Self(32_768);

    /// The member tells a joining node how long others have been away, and notes removals for those that were evicted.
    pub const AGES: Self = Self(65_536);

    /// The member reads calls and answers of handlers that have both the readable and the compact forms.
    pub const BOTH_FORMS: Self = Self(131_072);

    /// As a shard owner, the member clears the deaths of a job whose worker reports that it has survived it.
    pub const JOB_SURVIVAL: Self = Self(262_144);

    /// The member leaves non-voting members out of each majority.
    pub const NON_VOTERS: Self = Self(524_288);

    /// A state of the member: it is set not to vote.
    pub(in crate::engine) const IS_NON_VOTER: Self = Self(1 << 20);

    /// A state of the member: it does not vote, or has met a member with this flag before its wait for disks was over.
    /// So its roster may have outlived all voters.
    pub(in crate::engine) const HAS_MET_NON_VOTER: Self = Self(1 << 21);

    /// The member publishes which specs its configuration has, and declares them again if their rows are deleted.
    pub const CONFIGURED_ROLES: Self = Self(1 << 22);

    /// The load of the member counts CPU and memory only above 80 %, while all members of the view have this feature.
    pub const HEADROOM: Self = Self(1 << 23);

    /// A setting of the member: its configuration has roles, so a row with their hashes follows.
    pub(in crate::engine) const HAS_CONFIGURED_ROLES: Self = Self(1 << 24);

    /// A setting of the member: `declarative_roles`.
    pub(in crate::engine) const HAS_DECLARATIVE_ROLES: Self = Self(1 << 25);

    /// A setting of the member: `Balance::Rendezvous`. Earlier releases cannot decode that, so it declares `Even`.
    pub(in crate::engine) const PLACES_BY_HASH: Self = Self(1 << 26);

    /// The member counts a move for balance until the new instance is up, while all members of the view do.
    pub const AWAITS_STARTS: Self = Self(1 << 27);

    /// The member knows a non-voter by its replica id, while all declared members do.
    pub const NON_VOTER_IDS: Self = Self(1 << 28);

    /// The member stops counting a Down member whose data directory has returned under another name.
    pub const MOVED_DIRECTORIES: Self = Self(1 << 29);

    /// The member promotes the creation records that it shares with another, and drops initial rows only for those.
    pub const SHARED_CREATIONS: Self = Self(1 << 30);

    /// The protocol of release 0.1.6. The member stops waiting for an overdue start, and withdraws the vote of a member
    /// whose data directory has moved instead of evicting it. It publishes each status before the events that it shows.
    pub const REVISION_0_1_6: Self = Self(1 << 31);

    /// A state of the member: it is cordoned. Placement obeys that while the view has [`Self::REVISION_0_1_6`].
    pub(in crate::engine) const IS_CORDONED: Self = Self(1 << 32);

    /// The features of a node of release 0.1.1.
    pub const RELEASE_0_1_1: Self = Self(63);

    /// The features of a node of release 0.1.2.
    pub const RELEASE_0_1_2: Self = Self(2_047);

    /// The features of a node of release 0.1.3.
    pub const RELEASE_0_1_3: Self = Self(32_767);

    /// The features of a node of release 0.1.4.
    pub const RELEASE_0_1_4: Self = Self(0xcf_ffff);

    /// The features of a node of release 0.1.5.
    pub const RELEASE_0_1_5: Self = Self(0x78cf_ffff);

    /// The features of this build.
    pub const OURS: Self = Self(
        Self::ROLE_AGREEMENT.0
            | Self::FOLDS.0
            | Self::CONFIRMATIONS.0
            | Self::DURABLE_TABLES.0
            | Self::DIRECT_JOINS.0
            | Self::COMPACT_PROBES.0
            | Self::TIMELINE.0
            | Self::DIRECTORY_IDS.0
            | Self::WITNESS.0
            | Self::MARKED_MESSAGES.0
            | Self::ADMISSION_TOKENS.0
            | Self::DISK_LIST.0
            | Self::READABLE_FORMS.0
            | Self::JOB_WORKERS.0
            | Self::GUARDED_REPLIES.0
            | Self::AUDITS.0
            | Self::AGES.0
            | Self::BOTH_FORMS.0
            | Self::JOB_SURVIVAL.0
            | Self::NON_VOTERS.0
            | Self::CONFIGURED_ROLES.0
            | Self::HEADROOM.0
            | Self::AWAITS_STARTS.0
            | Self::NON_VOTER_IDS.0
            | Self::MOVED_DIRECTORIES.0
            | Self::SHARED_CREATIONS.0
            | Self::REVISION_0_1_6.0,
    );

    /// Whether this set has all features of the other one.
    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    pub(in crate::engine) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(in crate::engine) fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// The features that both sets have.
    pub(in crate::engine) fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}
