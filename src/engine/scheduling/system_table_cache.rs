//! The decoded rows of the system tables. Only rows that changed are decoded again.

use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::convergence::{Fingerprint, RoleStepsProposal, VotesByProposer};
use crate::engine::context::Context;
use crate::engine::protocol::features::{Features, PROTOCOL_FEATURES_ROW_KEY};
use crate::engine::protocol::listed_disk::{ListedDisk, decode_directory_id};
use crate::engine::protocol::message::{
    CLAIMS_TABLE, DIRECTORY_ROW_KEY, FAILING_DISK_ROW_KEY, FENCING_TOKENS_TABLE, MEMBERS_TABLE, MemberInfo,
    PLACEMENT_AGREEMENT_TABLE, ROLES_TABLE,
};
use crate::engine::scheduling::role_rows::{self, RoleSpecRows};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{
    AffectedRoles, Claim, FencingToken, InstanceId, IssuedFencingTokens, is_plausible_fencing_token,
    parse_fencing_token_row_key,
};
use crate::signals;
use crate::store::{DISK_LIST_TABLE, RowKey, Store, TableName, encode_owner_row_key, split_owner_key};
use crate::util::sorted_map::SortedMap;
use crate::wire;

/// The names of the owner rows with a member's proposal and with its votes, in the table [`PLACEMENT_AGREEMENT_TABLE`].
pub(in crate::engine) const ROLE_PROPOSAL_ROW_KEY: &[u8] = b"proposal";
pub(in crate::engine) const ROLE_VOTES_ROW_KEY: &[u8] = b"votes";

/// The name of the table of evicted nodes that still count for a majority. The key is the name.
const ABSENT_NODES_TABLE: &str = "_absent";

/// The value of such a row if the node has [`Features::NON_VOTERS`]. Otherwise it is empty.
pub(super) const KNOWS_NON_VOTERS: &[u8] = &[1];

/// The name of the table of members that have [lost their vote](super::moved_directories). The key is the replica id.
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

impl SystemTableNames {
    fn all(&self) -> [&TableName; 9] {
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

/// The decoded rows of the system tables, as they were when they were last read.
pub(in crate::engine) struct SystemTableCache {
    pub(in crate::engine) tables: SystemTableNames,
    decoded: DecodedSystemRows,
    /// All tokens that this node ever read in a row or a claim, as far as they still matter. A claim may arrive
    /// without the row of its token. A row may be removed because of another one that has not arrived here.
    seen_tokens: IssuedFencingTokens,
    /// The members whose declaration is not in `decoded`, because their features may be late. They count as still
    /// joining. Taken for release 0.1.0, they would give non-voters a vote, and end the wait for disks.
    deferred_members: BTreeSet<ReplicaId>,
    stale: StaleSystemTables,
    changed_roles: ChangedRoles,
}

/// The roles whose rows were read again, and that the caller has not processed yet.
#[derive(Default)]
pub(in crate::engine) struct ChangedRoles {
    /// Roles with new specs.
    pub(in crate::engine) specs: AffectedRoles,
    pub(in crate::engine) claims: AffectedRoles,
    pub(in crate::engine) tokens: AffectedRoles,
}

/// The content of the rows that can be decoded.
#[derive(Default, PartialEq, Debug)]
struct DecodedSystemRows {
    members: SortedMap<ReplicaId, MemberInfo>,
    features: SortedMap<ReplicaId, Features>,
    reports: SortedMap<ReplicaId, Fingerprint>,
    proposals: SortedMap<ReplicaId, RoleStepsProposal>,
    votes: SortedMap<ReplicaId, VotesByProposer>,
    absent: BTreeSet<NodeId>,
    absent_that_count_all: BTreeSet<NodeId>,
    withdrawn: BTreeSet<ReplicaId>,
    disks: SortedMap<u64, ListedDisk>,
    directories: SortedMap<ReplicaId, u64>,
    failing_disks: SortedMap<ReplicaId, BTreeSet<String>>,
    claims: SortedMap<(String, ReplicaId), Claim>,
    roles: RoleSpecRows,
    tokens: IssuedFencingTokens,
    loads: SortedMap<ReplicaId, u8>,
}

/// What has to be read again.
enum StaleSystemTables {
    Rows(BTreeSet<(TableName, RowKey)>),
    All,
}

impl SystemTableCache {
    pub(in crate::engine) fn new() -> Self {
        let name = |name| TableName::new(name).expect("the names of system tables are well formed");
        let tables = SystemTableNames {
            members: name(MEMBERS_TABLE),
            claims: name(CLAIMS_TABLE),
            agreement: name(PLACEMENT_AGREEMENT_TABLE),
            roles: name(ROLES_TABLE),
            tokens: name(FENCING_TOKENS_TABLE),
            absent: name(ABSENT_NODES_TABLE),
            withdrawn: name(WITHDRAWN_VOTES_TABLE),
            disks: name(DISK_LIST_TABLE),
            signals: name(signals::SIGNALS_TABLE),
        };
        Self {
            tables,
            decoded: DecodedSystemRows::default(),
            seen_tokens: IssuedFencingTokens::default(),
            deferred_members: BTreeSet::new(),
            stale: StaleSystemTables::All,
            changed_roles: ChangedRoles::default(),
        }
    }

    /// This row may have changed.
    pub(in crate::engine) fn invalidate_row(&mut self, table: &TableName, key: &RowKey) {
        if let StaleSystemTables::Rows(rows) = &mut self.stale {
            rows.insert((table.clone(), key.clone()));
        }
    }

    /// Any row may have changed.
    pub(in crate::engine) fn invalidate_all(&mut self) {
        self.stale = StaleSystemTables::All;
    }

    /// Lets the next refresh read the deferred declarations that no longer wait. Returns whether there are any.
    pub(super) fn release_deferred_members(&mut self, cx: &Context) -> bool {
        let released: Vec<_> =
            self.deferred_members.iter().copied().filter(|it| !cx.may_features_be_late(*it)).collect();
        for member in &released {
            self.deferred_members.remove(member);
            self.invalidate_row(&self.tables.members.clone(), &RowKey::from(encode_owner_row_key(*member, b"")));
        }
        !released.is_empty()
    }

    /// Reads the rows that may have changed. Calls `see` for every plausible token, in a claim or in its own row.
    pub(in crate::engine) fn refresh(&mut self, cx: &Context, mut see: impl FnMut(&str, FencingToken, InstanceId)) {
        let store = &cx.store;
        let mut declaring = Vec::new();
        let known = &mut self.seen_tokens;
        let mut see = |role: &str, token: FencingToken, started: InstanceId| {
            if is_plausible_fencing_token(cx.now, token, started) {
                known.record_token(role, token, started);
                see(role, token, started);
            }
        };
        match std::mem::replace(&mut self.stale, StaleSystemTables::Rows(BTreeSet::new())) {
            StaleSystemTables::Rows(rows) => {
                let has_specs = rows.iter().any(|(table, _)| *table == self.tables.roles);
                let were_too_many = has_specs && self.decoded.roles.exceeds_role_limit();
                for (table, key) in rows {
                    if table == self.tables.members
                        && let Some((member, b"")) = split_owner_key(&key)
                        && !self.decoded.is_of_first_release(member)
                    {
                        declaring.push(member);
                    }
                    let value = store.get(&table, &key);
                    self.decoded.apply_row(&self.tables, &table, &key, value.as_deref(), &mut see);
                    self.changed_roles.add_role_of_changed_row(&self.tables, &table, &key);
                }
                // Then one row can decide whether another role counts.
                if were_too_many || (has_specs && self.decoded.roles.exceeds_role_limit()) {
                    self.changed_roles = ChangedRoles::all();
                }
            }
            StaleSystemTables::All => {
                let all = DecodedSystemRows::read_all(&self.tables, store, &mut see);
                declaring.extend(all.members.keys().filter(|member| !self.decoded.is_of_first_release(**member)));
                self.decoded = all;
                self.changed_roles = ChangedRoles::all();
            }
        }
        for member in declaring {
            if cx.may_features_be_late(member) {
                self.decoded.members.remove(&member);
                self.deferred_members.insert(member);
            }
        }
        if !cx.has_joined_or_founded_cluster() {
            // `Store::start_over` drops the rows of an interrupted join without notice.
            self.invalidate_all();
        }
    }

    /// Whether the decoded rows still match the store, in the tables that only engines write. Reads all their rows.
    pub(in crate::engine) fn matches_store(&self, store: &Store) -> bool {
        if !matches!(&self.stale, StaleSystemTables::Rows(rows) if rows.is_empty()) {
            return true;
        }
        let DecodedSystemRows { mut members, reports, claims, tokens: given, loads, .. } =
            DecodedSystemRows::read_all(&self.tables, store, &mut |_, _, _| {});
        members.retain(|member, _| !self.deferred_members.contains(member));
        let own = &self.decoded;
        (&members, &reports, &claims) == (&own.members, &own.reports, &own.claims)
            && (&given, &loads) == (&own.tokens, &own.loads)
    }

    /// What each member declares about itself.
    pub(in crate::engine) fn members(&self) -> &SortedMap<ReplicaId, MemberInfo> {
        &self.decoded.members
    }

    /// The protocol features that a member announces.
    pub(in crate::engine) fn protocol_features_of(&self, member: ReplicaId) -> Features {
        self.decoded.features.get(&member).copied().unwrap_or_default()
    }

    /// `None` without the member's row of features.
    pub(super) fn is_non_voting(&self, member: ReplicaId) -> Option<bool> {
        Some(self.decoded.features.get(&member)?.contains(Features::IS_NON_VOTER))
    }

    /// The protocol features that all of these members announce.
    pub(in crate::engine) fn common_protocol_features<'a>(
        &self,
        members: impl IntoIterator<Item = &'a ReplicaId>,
    ) -> Features {
        let features = members.into_iter().map(|member| self.protocol_features_of(*member));
        features.fold(Features::OURS, Features::intersection)
    }

    /// The members of the roster that announce a feature.
    pub(super) fn members_with(&self, feature: Features) -> impl Iterator<Item = ReplicaId> {
        self.decoded.features.iter().filter(move |(_, features)| features.contains(feature)).map(|(member, _)| *member)
    }

    /// Those of these members that do not announce a feature.
    pub(in crate::engine) fn members_without(&self, feature: Features, among: &BTreeSet<ReplicaId>) -> Vec<ReplicaId> {
        among.iter().copied().filter(|member| !self.protocol_features_of(*member).contains(feature)).collect()
    }

    /// The fingerprint that each node reports.
    pub(in crate::engine) fn reported_fingerprints(&self) -> &SortedMap<ReplicaId, Fingerprint> {
        &self.decoded.reports
    }

    /// The last proposal of each node.
    pub(in crate::engine) fn proposals(&self) -> &SortedMap<ReplicaId, RoleStepsProposal> {
        &self.decoded.proposals
    }

    /// The votes of each node.
    pub(in crate::engine) fn votes(&self) -> &SortedMap<ReplicaId, VotesByProposer> {
        &self.decoded.votes
    }

    /// The nodes that a side without a majority has evicted.
    pub(in crate::engine) fn absent_nodes(&self) -> &BTreeSet<NodeId> {
        &self.decoded.absent
    }

    /// Those of them that may lack [`Features::NON_VOTERS`].
    pub(super) fn absent_nodes_that_count_all(&self) -> &BTreeSet<NodeId> {
        &self.decoded.absent_that_count_all
    }

    pub(super) fn withdrawn_votes(&self) -> &BTreeSet<ReplicaId> {
        &self.decoded.withdrawn
    }

    /// The list of disks, by the id of the directory.
    pub(in crate::engine) fn listed_disks(&self) -> &SortedMap<u64, ListedDisk> {
        &self.decoded.disks
    }

    /// The id of the data directory of each member that has one.
    pub(in crate::engine) fn directories(&self) -> &SortedMap<ReplicaId, u64> {
        &self.decoded.directories
    }

    /// The entity types that the disk of each member holds up.
    pub(in crate::engine) fn failing_disks(&self) -> &SortedMap<ReplicaId, BTreeSet<String>> {
        &self.decoded.failing_disks
    }

    /// All claims, by role and holder.
    pub(in crate::engine) fn claims(&self) -> &SortedMap<(String, ReplicaId), Claim> {
        &self.decoded.claims
    }

    /// The roles of which rows were read and not processed yet. The caller takes out what it processes.
    pub(in crate::engine) fn changed_roles_mut(&mut self) -> &mut ChangedRoles {
        &mut self.changed_roles
    }

    /// The claims on a role, by holder.
    pub(in crate::engine) fn claims_on_role(&self, role: &str) -> impl Iterator<Item = (&(String, ReplicaId), &Claim)> {
        let first = (role.to_owned(), ReplicaId(0));
        self.claims().iter_from(&first).take_while(move |((of, _), _)| of == role)
    }

    /// Whether a member claims a role, in the view or not.
    pub(in crate::engine) fn has_claim(&self, role: &str, holder: ReplicaId) -> bool {
        self.claims().contains_key(&(role.to_owned(), holder))
    }

    /// The fencing tokens that have a row.
    pub(in crate::engine) fn stored_fencing_tokens(&self) -> &IssuedFencingTokens {
        &self.decoded.tokens
    }

    /// All issued fencing tokens that this node has ever read.
    pub(in crate::engine) fn seen_fencing_tokens(&self) -> &IssuedFencingTokens {
        &self.seen_tokens
    }

    /// Forgets the seen tokens below `ended`, the token of an ended instance, which represents them from now on.
    pub(in crate::engine) fn drop_tokens_below(&mut self, role: &str, ended: FencingToken) {
        self.seen_tokens.prune_below(role, ended);
    }

    /// Forgets a token that no longer matters.
    pub(in crate::engine) fn forget_fencing_token(&mut self, role: &str, token: FencingToken) {
        self.seen_tokens.set_or_remove_token(role, token, None);
    }

    /// The bucket of the load that a member published last; 0 if
    /// it published none. A stalled member has the highest load.
    pub(in crate::engine) fn member_load_bucket(&self, member: ReplicaId) -> u8 {
        if self.is_member_app_stalled(member) {
            u8::MAX
        } else {
            self.decoded.loads.get(&member).copied().unwrap_or_default()
        }
    }

    /// Whether a member declares that its application is stalled.
    pub(in crate::engine) fn is_member_app_stalled(&self, member: ReplicaId) -> bool {
        self.decoded.members.get(&member).is_some_and(|info| info.stalled)
    }

    pub(in crate::engine) fn is_member_app_hung(&self, member: ReplicaId) -> bool {
        self.decoded.members.get(&member).is_some_and(|info| info.stalled && info.late)
    }

    pub(in crate::engine) fn is_member_leaving(&self, member: ReplicaId) -> bool {
        self.decoded.members.get(&member).is_some_and(|info| info.is_leaving)
    }

    /// The rows of the table of roles.
    pub(in crate::engine) fn role_rows(&self) -> &RoleSpecRows {
        &self.decoded.roles
    }
}

impl ChangedRoles {
    fn all() -> Self {
        Self { specs: AffectedRoles::All, claims: AffectedRoles::All, tokens: AffectedRoles::All }
    }

    fn add_role_of_changed_row(&mut self, tables: &SystemTableNames, table: &TableName, key: &RowKey) {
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

impl DecodedSystemRows {
    /// Whether a member was accepted without features. Later gaps in its writes must not take it out of the view.
    fn is_of_first_release(&self, member: ReplicaId) -> bool {
        self.members.contains_key(&member) && !self.features.contains_key(&member)
    }

    fn read_all(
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
    fn apply_row(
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
            self.absent_that_count_all.remove(&node);
            if value.is_some_and(<[u8]>::is_empty) {
                self.absent_that_count_all.insert(node.clone());
            }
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

fn insert_or_remove<K: Ord, V>(map: &mut SortedMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => drop(map.insert(key, value)),
        None => drop(map.remove(&key)),
    }
}
