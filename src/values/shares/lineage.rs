//! Which shares of a key are live and which are obsolete, if each replica has one share per key.
//!
//! ```text
//!   share of larry   version 7                                 ─ replaced ◀─┐
//!   share of gary    version 4                                 ─ live       │
//!   share of harry   version 9, replaces larry's up to 7       ─ live ──────┘
//! ```
//!
//! A write that replaces other shares says so in the single row that it puts. A member that has this row has the whole
//! write, even if other rows are lost or arrive in another order. So no value is ever read from half of a write. The
//! replaced rows are removed later, when every member has the share that replaced them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::fold::{NO_REPLICA, fold_author};
use super::folds_of_key::{FoldRow, FoldsOfKey, ReplacedVersions};
use super::runs::{Removed, SeenShare, SeenShares, run_of};
use super::share::{
    self, DecodedReplicaShare, ReplicaShareAuthor, ReplicaShareRows, replica_share_row_key, replica_share_row_value,
};
use crate::crdt::Value;
use crate::id::ReplicaId;
use crate::store::{RowKey, StoreTransaction, StoredTable};
use crate::time::Stamp;
use crate::values::codec::row_codec::{RowError, decode_value, encode_value};
use crate::wire;

/// The header of a share, in front of its payload: its version, and which shares of the same key it replaces.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ReplicaShareLineage {
    /// Above the version of every share that its author had seen.
    pub(in crate::values) version: Stamp,
    /// Whether it has no value, and only replaces others.
    gone: bool,
    /// The shares that it replaces, by author.
    replaced: BTreeMap<ReplicaId, ReplacedReplicaShares>,
    /// Only in a counter. It is encoded as a replaced share of [`NO_REPLICA`]: the stored form has no field for it.
    #[serde(skip)]
    pub(super) removed: Removed,
}

/// The shares of one author that were replaced.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct ReplacedReplicaShares {
    /// All shares up to this version are replaced.
    up_to: Stamp,
    /// The version of the first share that replaced them. Later shares of the same author repeat this. So a member that
    /// has this version or a later one knows that they are replaced.
    since: Stamp,
}

impl ReplacedReplicaShares {
    /// Adds what another share says about the same author.
    fn join(&mut self, other: Self) {
        if other.up_to > self.up_to {
            *self = other;
        }
    }
}

/// All rows of one key.
#[derive(Clone, Default, Debug)]
pub struct ReplicaSharesOfKey {
    /// The shares that make up its value. One small share stands for all folds, under the row key of one of them.
    pub live: ReplicaShareRows,
    /// The obsolete shares: others replaced them, or they only replace others.
    pub obsolete: ReplicaShareRows,
    pub(super) folds: FoldsOfKey,
    /// The removal markers that stay until they expire.
    pub(in crate::values) removal_records: ReplicaShareRows,
}

/// The key of a row, its author, and its lineage.
type ReplicaShareLineageRow<'a> = (&'a RowKey, ReplicaId, ReplicaShareLineage);

impl ReplicaShareLineage {
    /// Takes the lineage off the payload of a share, and keeps its version.
    pub(in crate::values) fn strip_from(share: DecodedReplicaShare<'_>) -> Result<DecodedReplicaShare<'_>, RowError> {
        let (lineage, payload) = Self::split_from_payload(share.payload)?;
        Ok(DecodedReplicaShare { version: lineage.version(), payload, ..share })
    }

    /// Splits a share into its lineage and its payload.
    pub(in crate::values) fn split_from_payload(bytes: &[u8]) -> Result<(Self, &[u8]), RowError> {
        let (mut lineage, payload) = postcard::take_from_bytes::<Self>(bytes).map_err(|error| RowError::Decode {
            what: "value",
            why: format!("the row is not a valid CRDT share: {error}"),
        })?;
        if let Some(ReplacedReplicaShares { up_to, since }) = lineage.replaced.remove(&NO_REPLICA) {
            lineage.removed = Removed { up_to, amount: since.0.cast_signed() };
        }
        Ok((lineage, payload))
    }

    /// The bytes of a share: this lineage, then the payload.
    pub fn encode_with_payload(&self, payload: &[u8]) -> Result<Vec<u8>, RowError> {
        if self.removed != Removed::default() {
            let mut plain = Self { removed: Removed::default(), ..self.clone() };
            let since = Stamp(self.removed.amount.cast_unsigned());
            plain.replaced.insert(NO_REPLICA, ReplacedReplicaShares { up_to: self.removed.up_to, since });
            return plain.encode_with_payload(payload);
        }
        let bytes = Vec::with_capacity(wire::encoded_len(self) + payload.len());
        let mut bytes = postcard::to_extend(self, bytes)
            .map_err(|error| RowError::Encode { what: "value", why: error.to_string() })?;
        bytes.extend_from_slice(payload);
        Ok(bytes)
    }

    /// The authors of the shares that it replaces.
    pub fn replaced_authors(&self) -> impl Iterator<Item = ReplicaId> {
        self.replaced.keys().copied()
    }

    /// The lineage of a removal marker: it replaces the same shares, and has no value.
    #[must_use]
    pub fn into_removal_marker(self) -> Self {
        Self { gone: true, ..self }
    }

    /// The lineage of a share that replaces these shares: author, up to which version, and since which.
    pub(in crate::values) fn replacing(version: Stamp, replacements: Vec<(ReplicaId, Stamp, Stamp)>) -> Self {
        let mut replaced = BTreeMap::<_, ReplacedReplicaShares>::new();
        for (author, up_to, since) in replacements {
            replaced.entry(author).or_default().join(ReplacedReplicaShares { up_to, since });
        }
        Self { version, gone: false, replaced, removed: Removed::default() }
    }

    /// What it replaces, as [`replacing`](Self::replacing) takes it.
    pub(in crate::values) fn replacements(&self) -> impl Iterator<Item = (ReplicaId, Stamp, Stamp)> {
        self.replaced.iter().map(|(author, said)| (*author, said.up_to, said.since))
    }

    pub(in crate::values) fn is_removal_marker(&self) -> bool {
        self.gone
    }

    pub(in crate::values) fn version(&self) -> Stamp {
        self.version
    }

    /// The version of the first share that replaced the share of `author` at `version`; `None` if
    /// that share is not replaced.
    fn replaced_since(&self, author: ReplicaId, version: Stamp) -> Option<Stamp> {
        self.replaced.get(&author).filter(|replaced| version <= replaced.up_to).map(|replaced| replaced.since)
    }
}

/// Whether every member has the share of this version, or a later share of its author. The stamp of the share's row
/// comes right after the version.
fn is_version_seen_by_all(version: Stamp, writer: &StoreTransaction<'_>) -> bool {
    writer.is_stable(version.next())
}

impl ReplicaSharesOfKey {
    /// Takes the change of a row, and returns whether the row is or was a fold. Call
    /// [`partition_live_and_obsolete`](Self::partition_live_and_obsolete) after the last change.
    pub(in crate::values) fn set_row(&mut self, key: &RowKey, value: Option<&Value>) -> bool {
        // Also removes the old key, which would keep the old row in memory.
        self.live.remove(key);
        self.obsolete.remove(key);
        let was_fold = self.folds.contains(key);
        let is_fold = self.folds.set_row(key, value);
        self.removal_records.remove(key);
        let share = value.and_then(|value| share::decode_replica_share(key, value).ok());
        let is_record = share.is_some_and(|share| share.author.node == share::REMOVAL_RECORD_NODE_HASH);
        let rows = if is_record { &mut self.removal_records } else { &mut self.live };
        rows.extend(value.filter(|_| !is_fold).map(|value| (key.clone(), value.clone())));
        was_fold || is_fold
    }

    /// Separates live rows from obsolete ones. Rows that are not valid shares are treated as live, so that reading them
    /// is an error.
    pub(in crate::values) fn partition_live_and_obsolete(&mut self) {
        if self.sole_plain_share().is_some() {
            return;
        }
        self.subtract_removals();
        let lineages: Vec<_> =
            self.ordinary_rows().map(|(key, value)| decode_replica_share_lineage(key, value)).collect();
        let records: Vec<_> = self.recorded_lineages().collect();
        let replaced = replaced_versions(lineages.iter().flatten().chain(&records));
        let counts = |(author, lineage): &(ReplicaId, ReplicaShareLineage)| {
            let is_replaced = replaced.get(author).is_some_and(|up_to| lineage.version <= *up_to);
            !lineage.gone && !is_replaced && !self.folds.replace(*author, lineage.version)
        };
        let (mut live, mut obsolete) = (ReplicaShareRows::new(), ReplicaShareRows::new());
        for ((key, value), lineage) in self.ordinary_rows().zip(&lineages) {
            let counts = lineage.as_ref().is_none_or(counts);
            if counts { &mut live } else { &mut obsolete }.insert(key.clone(), value.clone());
        }
        let total = self.folds.content(&replaced).map(|(_, total)| total);
        let counts = |row: &&FoldRow| total.is_some() && self.folds.is_live(row, &replaced);
        obsolete.extend(self.folds.rows().filter(|row| !counts(row)).map(|row| (row.key.clone(), row.value.clone())));
        live.extend(self.folds.rows().find(counts).and_then(|row| Some((row.key.clone(), share_for_folds(total?)?))));
        (self.live, self.obsolete) = (live, obsolete);
    }

    /// What the removal records have seen of each author, the oldest first.
    pub(super) fn seen_shares(&self) -> Vec<(ReplicaId, SeenShare)> {
        let records = self.removal_records.iter().map(|(row, value)| decode_seen_shares(row, value));
        let mut seen: Vec<_> = records.flatten().collect();
        seen.sort_unstable();
        seen
    }

    /// Gives each share that has survived a removal the form that its author will write.
    fn subtract_removals(&mut self) {
        for (author, seen) in self.seen_shares() {
            self.folds.subtract(author, seen);
            let subtract =
                |(row, value): (&RowKey, &Value)| Some((row.clone(), without_seen(row, value, author, seen)?));
            let survivor = self.live.iter().find_map(subtract);
            self.live.extend(survivor);
        }
    }

    /// The author of the only row, if that is live and replaces nothing. Most keys are like this.
    fn sole_plain_share(&self) -> Option<ReplicaId> {
        let other_rows = self.obsolete.len() + self.removal_records.len() + self.folds.rows().count();
        let (key, value) = self.live.first_key_value().filter(|_| self.live.len() == 1 && other_rows == 0)?;
        let (author, lineage) = decode_replica_share_lineage(key, value)?;
        (!lineage.gone && lineage.replaced.is_empty()).then_some(author)
    }

    /// For each author, the version up to which ordinary shares replace its rows, or what folds hold of it.
    pub(in crate::values) fn replaced_versions(&self) -> ReplacedVersions {
        let lineages = self.ordinary_rows().filter_map(|(key, value)| decode_replica_share_lineage(key, value));
        replaced_versions(&lineages.chain(self.recorded_lineages()).collect::<Vec<_>>())
    }

    /// Raises `versions` to the highest version of each author that these rows have, replace or have absorbed.
    pub(in crate::values) fn add_named_versions(&self, versions: &mut ReplacedVersions) {
        let mut add = |author, version: Stamp| {
            let highest = versions.entry(author).or_default();
            *highest = version.max(*highest);
        };
        for (_, author, lineage) in self.lineage_rows() {
            add(author, lineage.version);
            for (author, up_to, _) in lineage.replacements() {
                add(author, up_to);
            }
        }
        for (_, record) in self.recorded_lineages() {
            for (author, up_to, _) in record.replacements() {
                add(author, up_to);
            }
        }
        for (author, absorbed) in self.folds.rows().flat_map(|row| &row.fold.absorbed) {
            add(*author, absorbed.version);
        }
    }

    /// The amount that folds count for an author.
    pub fn folded_amount_of(&self, author: ReplicaId) -> Option<i64> {
        self.folds.rows().find(|row| row.fold.absorbed.contains_key(&author))?;
        self.folds.content(&self.replaced_versions())?.0.absorbed.get(&author)?.amount
    }

    /// The author, version, amount and removed part of each share of a counter that a fold can absorb: its replica has
    /// ended, it does not expire, and no row that it replaces is left.
    pub(in crate::values) fn foldable_shares(
        &self,
        key: &[u8],
        (table, writer): (&StoredTable, &StoreTransaction<'_>),
        ended: &BTreeSet<ReplicaId>,
    ) -> Vec<(ReplicaId, Stamp, i64, Removed)> {
        let foldable = |(row, value): (&RowKey, &Value)| {
            let share = share::decode_replica_share(row, value).ok()?;
            let author = Some(share.author.replica).filter(|it| ended.contains(it) && writer.has_departed(*it))?;
            let (lineage, amount) = ReplicaShareLineage::split_from_payload(share.payload).ok()?;
            let mut replaced = lineage.replaced.iter();
            let is_plain = replaced.all(|(other, said)| self.is_gone_on_all(key, (table, writer), *other, said.up_to));
            (is_plain && writer.expiry_of(table, row).is_none()).then_some((
                author,
                lineage.version,
                decode_value(amount).ok()?,
                lineage.removed,
            ))
        };
        self.live.iter().filter_map(foldable).collect()
    }

    /// The rows that a share with this lineage replaces.
    pub fn rows_replaced_by(&self, lineage: &ReplicaShareLineage) -> Vec<RowKey> {
        if lineage.replaced.is_empty() {
            return Vec::new();
        }
        let replaced =
            self.lineage_rows().filter(|(_, author, of)| lineage.replaced_since(*author, of.version).is_some());
        replaced.map(|(row, ..)| row.clone()).collect()
    }

    /// The lineage of a new share of this replica. The new share replaces the former share of this replica, and the
    /// live shares that `replaces` selects.
    ///
    /// It also replaces what these shares had replaced, as long as any member may still receive such a row.
    pub fn lineage_for_new_share(
        &self,
        key: &[u8],
        (table, writer): (&StoredTable, &mut StoreTransaction<'_>),
        replaces: &dyn Fn(ReplicaId) -> bool,
    ) -> ReplicaShareLineage {
        let (own, version) = (writer.replica(), writer.next_stamp());
        let mut replaced = BTreeMap::new();
        if self.sole_plain_share() == Some(own) {
            return ReplicaShareLineage { version, gone: false, replaced, removed: Removed::default() };
        }
        let mut add = |author: ReplicaId, said: ReplacedReplicaShares| {
            if author != own {
                replaced.entry(author).or_insert_with(ReplacedReplicaShares::default).join(said);
            }
        };
        let members: Vec<_> = self.lineage_rows().collect();
        let (former, others): (Vec<_>, Vec<_>) = members.iter().partition(|(_, author, _)| *author == own);
        // What the own former share replaced keeps its `since`. The other replacements are new with this share.
        former.iter().flat_map(|(.., lineage)| &lineage.replaced).for_each(|(author, said)| add(*author, *said));
        let mut add_new = |author, up_to| add(author, ReplacedReplicaShares { up_to, since: version });
        for (row, author, lineage) in others {
            if (self.live.contains_key(row) || self.folds.contains(row)) && replaces(*author) {
                add_new(*author, lineage.version);
                lineage.replaced.iter().for_each(|(author, said)| add_new(*author, said.up_to));
            }
        }
        for row in self.folds.rows().filter(|row| replaces(row.author)) {
            let is_left = |author, version| !self.is_row_gone_on_all(key, (table, writer), author, version);
            let left = row.fold.absorbed.iter().filter(|(author, absorbed)| is_left(**author, absorbed.version));
            left.for_each(|(author, absorbed)| add_new(*author, absorbed.version));
        }
        replaced.retain(|author, said| !self.is_gone_on_all(key, (table, writer), *author, said.up_to));
        ReplicaShareLineage { version, gone: false, replaced, removed: Removed::default() }
    }

    /// Whether these shares replace a share of this replica that some member may still have.
    pub fn hide_own_share(&self, key: &[u8], (table, writer): (&StoredTable, &StoreTransaction<'_>)) -> bool {
        let own = writer.replica();
        self.replaced_versions().get(&own).is_some_and(|up_to| !self.is_gone_on_all(key, (table, writer), own, *up_to))
    }

    /// The rows that this replica has to remove, because every member knows that they are obsolete.
    pub(in crate::values) fn removable_rows(
        &self,
        key: &[u8],
        table: &StoredTable,
        writer: &StoreTransaction<'_>,
    ) -> Vec<RowKey> {
        let members: Vec<_> = self.lineage_rows().collect();
        // The author of the replacing share removes the row. After it has departed, any member does.
        let is_ours = |author: ReplicaId| author == writer.replica() || writer.has_departed(author);
        let records: Vec<_> = self.recorded_lineages().collect();
        let is_useless = |(row, author, lineage): &&ReplicaShareLineageRow<'_>| {
            // The row that hides an imported share may be removed already, and its tombstone on the way.
            if writer.entry_meta(table, row).is_some_and(|meta| meta.is_imported() && !writer.is_stable(meta.stamp)) {
                return false;
            }
            let all = members.iter().map(|(_, other, of)| (other, of));
            let is_replaced = all.chain(records.iter().map(|(other, of)| (other, of))).any(|(other, of)| {
                is_ours(*other)
                    && of
                        .replaced_since(*author, lineage.version)
                        .is_some_and(|since| is_version_seen_by_all(since, writer))
            });
            let mut own_folds = self.folds.rows().filter(|row| is_ours(fold_author(row.author)));
            let is_folded = own_folds.any(|row| {
                row.replaces(*author, lineage.version).is_some_and(|it| is_version_seen_by_all(it.since, writer))
            });
            let is_over = |(author, said): (&ReplicaId, &ReplacedReplicaShares)| {
                self.is_gone_on_all(key, (table, writer), *author, said.up_to)
            };
            let says_nothing = lineage.gone && is_ours(*author) && is_version_seen_by_all(lineage.version, writer);
            is_replaced || is_folded || says_nothing && lineage.replaced.iter().all(is_over)
        };
        members.iter().filter(is_useless).map(|(row, ..)| (*row).clone()).collect()
    }

    /// Whether no member can count a share of this author up to this version any more, by itself or within a fold.
    pub(in crate::values) fn is_gone_on_all(
        &self,
        key: &[u8],
        (table, writer): (&StoredTable, &StoreTransaction<'_>),
        author: ReplicaId,
        up_to: Stamp,
    ) -> bool {
        self.is_row_gone_on_all(key, (table, writer), author, up_to) && !self.folds.hold(author, up_to)
    }

    /// Whether no member can receive a row of this author up to this version any more: every member has a later share
    /// in its place, or has forgotten its removal.
    pub(in crate::values) fn is_row_gone_on_all(
        &self,
        key: &[u8],
        (table, writer): (&StoredTable, &StoreTransaction<'_>),
        author: ReplicaId,
        up_to: Stamp,
    ) -> bool {
        let Ok(row) = replica_share_row_key(key, &[], author) else { return true };
        let ordinary = || decode_replica_share_lineage(&row, self.live.get(&row).or(self.obsolete.get(&row))?);
        let fold = self.folds.rows().find(|fold| fold.author == author);
        match fold.map(|fold| fold.version).or_else(|| Some(ordinary()?.1.version)) {
            Some(version) => version > up_to && is_version_seen_by_all(version, writer),
            None if writer.has_value_or_tombstone(table, &row) => false,
            None => {
                is_version_seen_by_all(up_to, writer) || (writer.is_collected_past(up_to) && !writer.is_member(author))
            }
        }
    }

    fn recorded_lineages(&self) -> impl Iterator<Item = (ReplicaId, ReplicaShareLineage)> {
        self.removal_records.iter().filter_map(|(key, value)| decode_replica_share_lineage(key, value))
    }

    fn ordinary_rows(&self) -> impl Iterator<Item = (&RowKey, &Value)> {
        self.live.iter().chain(&self.obsolete).filter(|(key, _)| !self.folds.contains(key))
    }

    /// All rows with their lineages. That of a fold has only its version.
    fn lineage_rows(&self) -> impl Iterator<Item = ReplicaShareLineageRow<'_>> {
        let ordinary = self.ordinary_rows().filter_map(|(key, value)| {
            decode_replica_share_lineage(key, value).map(|(author, lineage)| (key, author, lineage))
        });
        let lineage = |version| ReplicaShareLineage { version, ..ReplicaShareLineage::default() };
        ordinary.chain(self.folds.rows().map(move |row| (&row.key, row.author, lineage(row.version))))
    }
}

/// For each author, the version up to which these shares replace its rows. A share also replaces the earlier shares of
/// its own author.
fn replaced_versions<'a>(shares: impl IntoIterator<Item = &'a (ReplicaId, ReplicaShareLineage)>) -> ReplacedVersions {
    let mut versions = ReplacedVersions::new();
    for (author, lineage) in shares {
        let earlier = lineage.version.0.checked_sub(1).map(|earlier| (*author, Stamp(earlier)));
        for (author, up_to) in lineage.replaced.iter().map(|(author, said)| (*author, said.up_to)).chain(earlier) {
            versions.entry(author).and_modify(|highest| *highest = up_to.max(*highest)).or_insert(up_to);
        }
    }
    versions
}

/// What a removal record has seen. It is empty if release 0.1.6 wrote the record, or was a member.
pub(super) fn decode_seen_shares(row: &[u8], record: &[u8]) -> SeenShares {
    let share = share::decode_replica_share(row, record).and_then(ReplicaShareLineage::strip_from);
    share.and_then(|share| decode_value(share.payload)).unwrap_or_default()
}

/// The share after this removal; `None` if the removal does not change it.
pub(super) fn without_seen(row: &[u8], value: &[u8], author: ReplicaId, seen: SeenShare) -> Option<Value> {
    let share = share::decode_replica_share(row, value).ok().filter(|share| share.author.replica == author)?;
    let (mut lineage, amount) = ReplicaShareLineage::split_from_payload(share.payload).ok()?;
    let amount = decode_value(amount).ok().filter(|_| run_of(row, value).is_some_and(|run| seen.is_of_run(run)))?;
    let (left, removed) = seen.subtract_from(lineage.version, amount, lineage.removed)?;
    lineage.removed = removed;
    let payload = lineage.encode_with_payload(&encode_value(&left).ok()?).ok()?;
    Some(replica_share_row_value(share.author, &payload)[..].into())
}

/// The value of an ordinary share with the total of all folds.
fn share_for_folds(total: i128) -> Option<Value> {
    let total = i64::try_from(total).unwrap_or(if total < 0 { i64::MIN } else { i64::MAX });
    let payload = ReplicaShareLineage::default().encode_with_payload(&encode_value(&total).ok()?).ok()?;
    Some(replica_share_row_value(ReplicaShareAuthor { replica: ReplicaId(0), node: 0 }, &payload)[..].into())
}

pub(in crate::values) fn decode_replica_share_lineage(
    key: &[u8],
    value: &[u8],
) -> Option<(ReplicaId, ReplicaShareLineage)> {
    let share = share::decode_replica_share(key, value).ok()?;
    Some((share.author.replica, ReplicaShareLineage::split_from_payload(share.payload).ok()?.0))
}
