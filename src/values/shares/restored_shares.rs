//! Gives a key of a `Counter`, `MultiValue` or `Merge` its value from a backup, without knowing its type.
//!
//! Each share is written under its former author with a new version, which no earlier removal names. Under another
//! author, a counter would count a share twice if its author adds to it meanwhile, or if two nodes restore at once.
//! One of the new shares replaces those of all other authors, also within folds that this node has not seen.
//!
//! A counter's authors that may still add keep their rows for that. Their amounts in the backup go to a fixed author,
//! and a removal record subtracts what was present.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::backup_shares::{holds, merged};
use super::fold::MAX_FOLDED_AUTHORS;
use super::folds_of_key::ReplacedVersions;
use super::lineage::{ReplicaShareLineage, ReplicaSharesOfKey};
use super::runs::Removed;
use super::share::{
    RESTORED_NODE_HASH, ReplicaShareAuthor, ReplicaShareRows, decode_replica_share, replica_share_row_key,
    replica_share_row_value, user_key_of_row_key,
};
use super::share_index::{decode_replica_shares, merge_replica_shares};
use crate::id::ReplicaId;
use crate::store::{MAX_VALUE, Row, StoreTransaction, StoreWriteError, StoredTable};
use crate::time::Stamp;
use crate::values::codec::row_codec::{RowError, decode_value, encode_value};
use crate::values::entity_state::saved::{Saved, SavedVersion, ranked_versions};
use crate::values::value::{Counter, MultiValue};

/// The author of the one share that stands for the folds of a backup. A fold cannot be written anew: removals and other
/// folds apply to its parts by their versions.
const RESTORED_FOLDS_AUTHOR: ReplicaId = ReplicaId(u64::from_be_bytes(*b"restored"));

/// Why a row of a restore was not written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RestoreWriteError {
    #[error(transparent)]
    Store(#[from] StoreWriteError),
    #[error(transparent)]
    Row(#[from] RowError),
}

/// The value of a key, as far as it can be compared without its type.
#[derive(PartialEq, Eq)]
pub(crate) enum ComparableValue {
    Sum(i64),
    Payloads(BTreeSet<Vec<u8>>),
}

/// A share of a backup, without its lineage.
struct RestoredShare {
    node: u64,
    payload: Vec<u8>,
    expires: Option<Stamp>,
}

/// The value that the rows of one key make up, if any.
pub(crate) fn comparable_value(rows: &[Row]) -> Option<ComparableValue> {
    let live = merged(rows).live;
    if live.is_empty() {
        return None;
    }
    if holds::<Counter>(&rows[0].table)
        && let Ok(Some(sum)) = merge_replica_shares::<Counter>(&live)
    {
        return Some(ComparableValue::Sum(sum));
    }
    if holds::<Saved<()>>(&rows[0].table) {
        let SavedVersion { state, pending_effects, outbox, .. } = winning_version(&live);
        if state.is_none() && outbox.is_empty() {
            return None;
        }
        return Some(ComparableValue::Payloads([encode_value(&(state, pending_effects, outbox)).ok()?].into()));
    }
    let shares = decode_replica_shares::<MultiValue<()>>(&live).unwrap_or_default();
    Some(ComparableValue::Payloads(shares.iter().map(|share| share.payload.to_vec()).collect()))
}

/// Replaces the `held` rows of one key by the value of the `wanted` ones, which may be none. The held rows may be
/// outdated.
pub(crate) fn restore_shares(
    table: &StoredTable,
    writer: &mut StoreTransaction<'_>,
    mut held: Vec<Row>,
    wanted: &[Row],
) -> Result<(), RestoreWriteError> {
    for row in &mut held {
        if let Some(value) = writer.get(table, &row.key) {
            row.entry.value = Some(value);
        }
    }
    let Some(key) = held.iter().chain(wanted).find_map(|row| user_key_of_row_key(&row.key)) else { return Ok(()) };
    let present = merged(&held);
    let backup = merged(wanted);
    let may_add = |author| {
        let has_share = replica_share_row_key(key, &[], author).is_ok_and(|row| present.live.contains_key(&row));
        holds::<Counter>(table.name()) && (has_share || writer.is_member(author))
    };
    let mut shares = shares_by_author(&backup, wanted, &may_add)?;
    if shares.is_empty() && present.live.is_empty() {
        return Ok(());
    }
    if holds::<Saved<()>>(table.name()) {
        // Under its former author, the version would lose against the next save of a running entity.
        let payload = SavedVersion::restored(&present.live, winning_version(&backup.live)).encode()?;
        shares = [(writer.replica(), RestoredShare { node: 0, payload, expires: None })].into();
    }
    let mut kept = BTreeSet::new();
    for author in shares.keys() {
        kept.insert(replica_share_row_key(key, &[], *author)?);
    }
    if holds::<Counter>(table.name()) && present.live.keys().any(|row| !kept.contains(&**row)) {
        present.record_removal::<RestoreWriteError>(key, (table, &mut *writer))?;
    }
    let mut known = ReplacedVersions::new();
    present.add_named_versions(&mut known);
    backup.add_named_versions(&mut known);
    if shares.is_empty() {
        kept.insert(put_removal_marker(table, writer, key, &known)?);
    } else {
        put_shares(table, writer, key, &shares, &known)?;
    }
    // No member may have the table open, and remove them later. They would also count again after an expiry.
    for row in &held {
        if !kept.contains(&*row.key) && !present.removal_records.contains_key(&row.key) {
            writer.remove(table, &row.key)?;
        }
    }
    Ok(())
}

/// The winning version of a saved entity; a deleted one if there is none.
fn winning_version(live: &ReplicaShareRows) -> SavedVersion {
    ranked_versions(live).unwrap_or_default().into_iter().next().unwrap_or_default()
}

/// The shares that make up the value of a backup. Leaves out rows that are no shares.
fn shares_by_author(
    backup: &ReplicaSharesOfKey,
    rows: &[Row],
    may_add: &dyn Fn(ReplicaId) -> bool,
) -> Result<BTreeMap<ReplicaId, RestoredShare>, RowError> {
    let mut shares = BTreeMap::<ReplicaId, RestoredShare>::new();
    for row in rows {
        let Some(value) = backup.live.get(&row.key) else { continue };
        let Ok(share) = decode_replica_share(&row.key, value) else { continue };
        let Ok((_, payload)) = ReplicaShareLineage::split_from_payload(share.payload) else { continue };
        let mut author = share.author.replica;
        if backup.folds.contains(&row.key) || may_add(author) {
            author = ReplicaId(RESTORED_FOLDS_AUTHOR.0 ^ row.entry.expires.unwrap_or_default().0);
        }
        let mut payload = payload.to_vec();
        // Several shares go to one author.
        if let Some(other) = shares.get(&author) {
            let sum = decode_value::<i64>(&other.payload)?.saturating_add(decode_value(&payload)?);
            payload = encode_value(&sum)?;
        }
        let node = if holds::<Counter>(&row.table) { RESTORED_NODE_HASH } else { share.author.node };
        shares.insert(author, RestoredShare { node, payload, expires: row.entry.expires });
    }
    Ok(shares)
}

fn put_shares(
    table: &StoredTable,
    writer: &mut StoreTransaction<'_>,
    key: &[u8],
    shares: &BTreeMap<ReplicaId, RestoredShare>,
    known: &ReplacedVersions,
) -> Result<(), RestoreWriteError> {
    // The share that lasts longest names the other authors.
    let mut ordered: Vec<_> = shares.iter().collect();
    ordered.sort_by_key(|(author, share)| (**author != RESTORED_FOLDS_AUTHOR, share.expires.map(Reverse)));
    let mut others = known.clone();
    others.retain(|author, _| !shares.contains_key(author));
    for (&replica, share) in ordered {
        let version = next_version(writer, known, replica);
        let encode = |replaced: &ReplacedVersions| -> Result<Vec<u8>, RowError> {
            let mut lineage = lineage_replacing(version, replaced);
            if share.node == RESTORED_NODE_HASH {
                lineage.removed = Removed::before(version);
            }
            let payload = lineage.encode_with_payload(&share.payload)?;
            Ok(replica_share_row_value(ReplicaShareAuthor { replica, node: share.node }, &payload))
        };
        let mut value = encode(&others)?;
        if value.len() > MAX_VALUE {
            value = encode(&ReplacedVersions::new())?;
        } else {
            others.clear();
        }
        writer.put_beyond_quota(table, &replica_share_row_key(key, &[], replica)?, &value, share.expires)?;
    }
    Ok(())
}

/// Returns the key of the marker's row.
fn put_removal_marker(
    table: &StoredTable,
    writer: &mut StoreTransaction<'_>,
    key: &[u8],
    known: &ReplacedVersions,
) -> Result<Vec<u8>, RestoreWriteError> {
    let replica = writer.replica();
    let mut others = known.clone();
    others.remove(&replica);
    let lineage = lineage_replacing(next_version(writer, known, replica), &others).into_removal_marker();
    let value = replica_share_row_value(ReplicaShareAuthor { replica, node: 0 }, &lineage.encode_with_payload(&[])?);
    let row = replica_share_row_key(key, &[], replica)?;
    writer.put_removal_marker(table, &row, &value)?;
    Ok(row)
}

/// A version above all known ones of this author, also if its clock was ahead.
fn next_version(writer: &mut StoreTransaction<'_>, known: &ReplacedVersions, author: ReplicaId) -> Stamp {
    writer.next_stamp().max(known.get(&author).copied().unwrap_or_default().next())
}

/// Names as many of the latest shares as fit into a row.
fn lineage_replacing(version: Stamp, replaced: &ReplacedVersions) -> ReplicaShareLineage {
    let mut replacements: Vec<_> = replaced.iter().map(|(author, up_to)| (*author, *up_to, version)).collect();
    replacements.sort_by_key(|(_, up_to, _)| Reverse(*up_to));
    replacements.truncate(MAX_FOLDED_AUTHORS);
    ReplicaShareLineage::replacing(version, replacements)
}
