//! The names of the system tables, and of some of their rows.

use crate::engine::protocol::message::{
    CLAIMS_TABLE, FENCING_TOKENS_TABLE, MEMBERS_TABLE, PLACEMENT_AGREEMENT_TABLE, ROLES_TABLE,
};
use crate::signals;
use crate::store::{DISK_LIST_TABLE, TableName};

/// The names of the owner rows with a member's proposal and with its votes, in the table [`PLACEMENT_AGREEMENT_TABLE`].
pub(in crate::engine) const ROLE_PROPOSAL_ROW_KEY: &[u8] = b"proposal";
pub(in crate::engine) const ROLE_VOTES_ROW_KEY: &[u8] = b"votes";

/// The name of the table of evicted nodes that still count for a majority. The key is the name.
const EVICTED_VOTERS_TABLE: &str = "_absent";

/// The value of such a row, as all releases write it.
pub(in crate::engine) const ABSENT_ROW_VALUE: &[u8] = &[1];

/// The name of the table of members that have [lost their vote](crate::engine::placement::voters). The key is the
/// replica id.
const WITHDRAWN_VOTES_TABLE: &str = "_withdrawn";

/// The names of the system tables.
pub(in crate::engine) struct SystemTableNames {
    pub(in crate::engine) members: TableName,
    pub(in crate::engine) claims: TableName,
    pub(in crate::engine) agreement: TableName,
    pub(in crate::engine) roles: TableName,
    pub(in crate::engine) tokens: TableName,
    pub(in crate::engine) absent: TableName,
    pub(in crate::engine) withdrawn: TableName,
    pub(in crate::engine) disks: TableName,
    /// How busy each member is.
    pub(in crate::engine) signals: TableName,
}

/// One of the system tables, for a write.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) enum SystemTable {
    Members,
    Claims,
    Agreement,
    Roles,
    Tokens,
    Absent,
    Withdrawn,
    Disks,
    Signals,
}

impl SystemTableNames {
    pub(super) fn new() -> Self {
        let name = |name| TableName::new(name).expect("the names of system tables are well formed");
        Self {
            members: name(MEMBERS_TABLE),
            claims: name(CLAIMS_TABLE),
            agreement: name(PLACEMENT_AGREEMENT_TABLE),
            roles: name(ROLES_TABLE),
            tokens: name(FENCING_TOKENS_TABLE),
            absent: name(EVICTED_VOTERS_TABLE),
            withdrawn: name(WITHDRAWN_VOTES_TABLE),
            disks: name(DISK_LIST_TABLE),
            signals: name(signals::SIGNALS_TABLE),
        }
    }

    pub(super) fn of(&self, table: SystemTable) -> &TableName {
        match table {
            SystemTable::Members => &self.members,
            SystemTable::Claims => &self.claims,
            SystemTable::Agreement => &self.agreement,
            SystemTable::Roles => &self.roles,
            SystemTable::Tokens => &self.tokens,
            SystemTable::Absent => &self.absent,
            SystemTable::Withdrawn => &self.withdrawn,
            SystemTable::Disks => &self.disks,
            SystemTable::Signals => &self.signals,
        }
    }

    pub(super) fn all(&self) -> [&TableName; 9] {
        [
            &self.members,
            &self.claims,
            &self.agreement,
            &self.roles,
            &self.tokens,
            &self.absent,
            &self.withdrawn,
            &self.disks,
            &self.signals,
        ]
    }

    /// Whether the assignment input is built from this table. There are other reserved tables.
    pub(in crate::engine) fn contains(&self, table: &TableName) -> bool {
        self.all().contains(&table)
    }
}
