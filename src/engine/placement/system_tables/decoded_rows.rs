//! Decodes the rows of the system tables.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::agreement::{Fingerprint, RoleStepsProposal, VotesByProposer};
use crate::engine::placement::system_tables::names::{ROLE_PROPOSAL_ROW_KEY, ROLE_VOTES_ROW_KEY, SystemTableNames};
use crate::engine::placement::system_tables::role_rows::{self, RoleSpecRows};
use crate::engine::protocol::features::{Features, PROTOCOL_FEATURES_ROW_KEY};
use crate::engine::protocol::listed_disk::{ListedDisk, decode_directory_id};
use crate::engine::protocol::message::{DIRECTORY_ROW_KEY, FAILING_DISK_ROW_KEY, MemberInfo};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{AffectedRoles, Claim, FencingToken, InstanceId, IssuedFencingTokens, parse_fencing_token_row_key};
use crate::signals;
use crate::store::{RowKey, Store, TableName, split_owner_key};
use crate::wire;

/// The roles whose rows were read again, and that the caller has not processed yet.
#[derive(Default)]
pub(in crate::engine) struct ChangedRoles {
    /// Roles with new specs.
    pub(in crate::engine) specs: AffectedRoles,
    pub(in crate::engine) claims: AffectedRoles,
    pub(in crate::engine) tokens: AffectedRoles,
}

impl ChangedRoles {
    pub(super) fn all() -> Self {
        Self { specs: AffectedRoles::All, claims: AffectedRoles::All, tokens: AffectedRoles::All }
    }

    pub(super) fn add_role_of_changed_row(&mut self, tables: &SystemTableNames, table: &TableName, key: &RowKey) {
        if *table == tables.tokens {
            parse_fencing_token_row_key(key).into_iter().for_each(|(role, _)| self.tokens.add(role));
        } else if *table == tables.roles {
            role_rows::split_role_row_key(key).into_iter().for_each(|(role, _)| self.specs.add(&role));
        } else if *table == tables.claims
            && let Some((_, name)) = split_owner_key(key)
            && let Ok(role) = std::str::from_utf8(name)
        {
            self.claims.add(role);
        }
    }
}

/// The content of the rows that can be decoded.
#[derive(Default, PartialEq, Debug)]
pub(super) struct DecodedSystemRows {
    pub(super) members: BTreeMap<ReplicaId, MemberInfo>,
    pub(super) features: BTreeMap<ReplicaId, Features>,
    pub(super) reports: BTreeMap<ReplicaId, Fingerprint>,
    pub(super) proposals: BTreeMap<ReplicaId, RoleStepsProposal>,
    pub(super) votes: BTreeMap<ReplicaId, VotesByProposer>,
    pub(super) absent: BTreeSet<NodeId>,
    pub(super) withdrawn: BTreeSet<ReplicaId>,
    pub(super) disks: BTreeMap<u64, ListedDisk>,
    pub(super) directories: BTreeMap<ReplicaId, u64>,
    pub(super) failing_disks: BTreeMap<ReplicaId, BTreeSet<String>>,
    pub(super) claims: BTreeMap<(String, ReplicaId), Claim>,
    pub(super) roles: RoleSpecRows,
    pub(super) tokens: IssuedFencingTokens,
    pub(super) loads: BTreeMap<ReplicaId, u8>,
}

impl DecodedSystemRows {
    pub(super) fn read_all(
        tables: &SystemTableNames,
        store: &Store,
        see: &mut impl FnMut(&str, FencingToken, InstanceId),
    ) -> Self {
        let mut decoded = Self::default();
        for table in tables.all() {
            for (key, value) in store.table(table).snapshot().iter() {
                decoded.apply_row(tables, table, &key, Some(&value), see);
            }
        }
        decoded
    }

    /// Takes over the current content of a row. Nothing remains if the row is gone or cannot be decoded.
    pub(super) fn apply_row(
        &mut self,
        tables: &SystemTableNames,
        table: &TableName,
        key: &RowKey,
        value: Option<&[u8]>,
        see: &mut impl FnMut(&str, FencingToken, InstanceId),
    ) {
        if *table == tables.roles {
            return self.roles.apply_row(key, value);
        }
        if *table == tables.tokens {
            let Some((role, token)) = parse_fencing_token_row_key(key) else { return };
            let started = decode_row_value(value).map(|stamp| InstanceId { stamp, replica: token.replica });
            started.iter().for_each(|started| see(role, token, *started));
            return self.tokens.set_or_remove_token(role, token, started);
        }
        if *table == tables.absent {
            let Some(node) = std::str::from_utf8(key).ok().and_then(|name| NodeId::new(name).ok()) else { return };
            self.absent.remove(&node);
            return self.absent.extend(value.map(|_| node));
        }
        if *table == tables.withdrawn {
            let Ok(member) = key[..].try_into().map(|id| ReplicaId(u64::from_be_bytes(id))) else { return };
            self.withdrawn.remove(&member);
            return self.withdrawn.extend(value.map(|_| member));
        }
        if *table == tables.disks {
            let Some(directory) = decode_directory_id(key) else { return };
            return insert_or_remove(&mut self.disks, directory, decode_row_value(value));
        }
        let Some((owner, name)) = split_owner_key(key) else { return };
        if *table == tables.claims {
            let (Ok(role), claim) = (String::from_utf8(name.to_vec()), decode_row_value::<Claim>(value)) else {
                return;
            };
            if let Some(Claim { token, started, .. }) = &claim {
                see(&role, *token, *started);
            }
            insert_or_remove(&mut self.claims, (role, owner), claim);
        } else if *table == tables.members && name == PROTOCOL_FEATURES_ROW_KEY {
            insert_or_remove(&mut self.features, owner, decode_row_value(value));
        } else if *table == tables.members && name == DIRECTORY_ROW_KEY {
            insert_or_remove(&mut self.directories, owner, value.and_then(decode_directory_id));
        } else if *table == tables.members && name == FAILING_DISK_ROW_KEY {
            insert_or_remove(&mut self.failing_disks, owner, decode_row_value(value));
        } else if *table == tables.agreement && name == ROLE_PROPOSAL_ROW_KEY {
            insert_or_remove(&mut self.proposals, owner, decode_row_value(value));
        } else if *table == tables.agreement && name == ROLE_VOTES_ROW_KEY {
            insert_or_remove(&mut self.votes, owner, decode_row_value(value));
        } else if !name.is_empty() {
            // Rows with other names are those of later releases.
        } else if *table == tables.agreement {
            insert_or_remove(&mut self.reports, owner, decode_row_value(value));
        } else if *table == tables.signals {
            insert_or_remove(&mut self.loads, owner, value.map(signals::load_bucket_of_row));
        } else if *table == tables.members {
            insert_or_remove(&mut self.members, owner, decode_row_value(value));
        }
    }
}

fn decode_row_value<T: Serialize + DeserializeOwned>(value: Option<&[u8]>) -> Option<T> {
    value.and_then(|value| wire::decode(value).ok())
}

fn insert_or_remove<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => drop(map.insert(key, value)),
        None => drop(map.remove(&key)),
    }
}
