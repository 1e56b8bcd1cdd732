//! Which shares of a key go into a backup, and which of them an import or a restart takes.
//!
//! A share names the shares that it replaces only for a while, and a backup lasts longer. So a backup holds no replaced
//! share, and an import compares the shares of a key with those that the node holds.

use super::lineage::{ReplicaSharesOfKey, decode_replica_share_lineage};
use super::share::{RESTORED_NODE_HASH, decode_replica_share, row_key_without_replica, user_key_of_row_key};
use crate::store::{ImportCounts, LoadedRows, Row, TableName};
use crate::time::Stamp;
use crate::values::entity_state::saved::{Saved, SavedVersion, ranked_versions};
use crate::values::value::{Bag, Counter, MultiValue, Set, TableValue};

/// The suffixes of the tables whose shares replace each other.
const SUFFIXES_WITH_LINEAGE: [&str; 4] = ["counter", "multi", "merge", "saved"];

fn suffix(table: &TableName) -> Option<&str> {
    table.as_str().split_once('|').map(|(_, suffix)| suffix)
}

pub(super) fn holds<T: TableValue>(table: &TableName) -> bool {
    suffix(table) == T::SHARES.map(|layout| layout.table_suffix)
}

/// Whether the shares of this table replace each other.
pub(crate) fn has_lineage(table: &TableName) -> bool {
    suffix(table).is_some_and(|suffix| SUFFIXES_WITH_LINEAGE.contains(&suffix))
}

/// Whether this table holds sets or bags.
pub(crate) fn has_elements(table: &TableName) -> bool {
    holds::<Set<()>>(table) || holds::<Bag<()>>(table)
}

/// Whether two rows are shares of one key that may replace each other. Such rows are imported together.
pub(crate) fn are_shares_of_one_key(one: &Row, other: &Row) -> bool {
    has_lineage(&one.table)
        && one.table == other.table
        && user_key_of_row_key(&one.key).is_some_and(|key| Some(key) == user_key_of_row_key(&other.key))
}

/// What the rows of one entry have in common. An entry is an element in a set or a bag, and a key in other tables.
pub(crate) fn entry_key<'a>(table: &TableName, row_key: &'a [u8]) -> &'a [u8] {
    if has_lineage(table) || has_elements(table) { row_key_without_replica(row_key) } else { row_key }
}

fn written_at(row: &Row) -> Stamp {
    row.entry.meta().written_at()
}

/// The shares that these rows of one key merge to.
pub(super) fn merged<'a>(rows: impl IntoIterator<Item = &'a Row>) -> ReplicaSharesOfKey {
    merge_in_order_of_writing(rows.into_iter().collect())
}

fn merge_in_order_of_writing(mut rows: Vec<&Row>) -> ReplicaSharesOfKey {
    rows.sort_by_key(|row| written_at(row));
    let mut shares = ReplicaSharesOfKey::default();
    for row in rows {
        shares.set_row(&row.key, row.entry.value.as_ref());
    }
    shares.partition_live_and_obsolete();
    shares
}

/// The rows of one key without those that are obsolete beside `held`, unless the value depends on them: a removal may
/// apply to a part of a fold.
pub(crate) fn without_obsolete_shares(held: &[Row], rows: &[Row]) -> Vec<Row> {
    let all = merged(held.iter().chain(rows));
    let needed: Vec<_> = rows.iter().filter(|row| !all.obsolete.contains_key(&row.key)).cloned().collect();
    if needed.len() == rows.len() || merged(held.iter().chain(&needed)).live == all.live {
        needed
    } else {
        rows.to_vec()
    }
}

/// The shares among the ordered rows of a disk that others of these rows replace.
///
/// The cluster may have dropped the replacing share without ever having seen the replaced one, which would then count
/// again. Counters have [removal records](super::removal_record) for that.
pub(crate) fn replaced_shares(rows: &LoadedRows) -> Vec<Row> {
    let mut replaced = Vec::new();
    let mut rows_of_key = Vec::new();
    for (table, records) in rows.runs().filter(|(table, _)| has_lineage(table) && !holds::<Counter>(table)) {
        for record in records {
            let row = Row::from_record(table.clone(), record);
            if rows_of_key.last().is_some_and(|last| !are_shares_of_one_key(last, &row)) {
                take_replaced_shares(&mut rows_of_key, &mut replaced);
            }
            rows_of_key.push(row);
        }
    }
    take_replaced_shares(&mut rows_of_key, &mut replaced);
    replaced
}

/// Empties the rows of one key.
fn take_replaced_shares(rows_of_key: &mut Vec<Row>, replaced: &mut Vec<Row>) {
    if rows_of_key.len() > 1 {
        let shares = merged(&*rows_of_key);
        let is_replaced = |row: &Row| {
            let lineage = shares.obsolete.get(&row.key).and_then(|value| decode_replica_share_lineage(&row.key, value));
            lineage.is_some_and(|(_, lineage)| !lineage.is_removal_marker())
        };
        replaced.extend(rows_of_key.drain(..).filter(is_replaced));
    }
    rows_of_key.clear();
}

/// Takes the removal records out of the held rows of a counter that has no value. They would hide the imported shares.
pub(crate) fn take_removal_records(held: &mut Vec<Row>) -> Vec<Row> {
    let shares = merged(&*held);
    held.extract_if(.., |row| shares.live.is_empty() && shares.removal_records.contains_key(&row.key)).collect()
}

/// The rows of one key of a backup that may be imported beside the `held` ones. Counts the others. `is_old`: whether
/// the backup is older than the [grace](crate::store::GRACE).
pub(crate) fn shares_to_import(held: &[Row], rows: &[Row], is_old: bool, counts: &mut ImportCounts) -> Vec<Row> {
    let present = merged(held);
    let backup = merged(rows);
    let mut news = without_obsolete_shares(held, rows);
    news.retain(|row| !held.iter().any(|held| held.key == row.key && written_at(held) >= written_at(row)));
    // A backup also holds the records of removals, but an import removes no key.
    let removes_key = backup.live.is_empty() || merged(held.iter().chain(&news)).live.is_empty();
    if removes_key {
        news.clear();
    }
    if let Some(table) = news.first().map(|row| row.table.clone()).filter(|_| !present.live.is_empty()) {
        if holds::<MultiValue<()>>(&table) || holds::<Saved<()>>(&table) {
            // A newer value may have replaced an older one, and no longer say so.
            let newest = held.iter().filter(|row| present.live.contains_key(&row.key)).map(written_at).max();
            news.retain(|row| Some(written_at(row)) > newest);
        } else if holds::<Counter>(&table) {
            let may_count_twice = is_old || base_may_contain(&present, &backup) || base_may_contain(&backup, &present);
            if may_count_twice {
                counts.skipped_counters += 1;
                return Vec::new();
            }
        }
    }
    counts.not_newer += (rows.len() - news.len()) as u64;
    news
}

/// A state in a backup that an import does not take, and whose changes the present state may lack.
pub(crate) struct SkippedState {
    /// A row of its key in the backup.
    pub(crate) row: Row,
    pub(crate) key: Vec<u8>,
    pub(crate) version: SavedVersion,
}

/// The skipped states among the rows of one key of a backup.
pub(crate) fn skipped_states(held: &[Row], rows: &[Row], taken: &[Row]) -> Vec<SkippedState> {
    let Some(row) = rows.first().filter(|row| holds::<Saved<()>>(&row.table) && !held.is_empty()) else {
        return Vec::new();
    };
    let key = user_key_of_row_key(&row.key).unwrap_or_default();
    let present = ranked_versions(&merged(held.iter().chain(taken)).live).unwrap_or_default();
    let mut skipped = Vec::new();
    for version in ranked_versions(&merged(rows).live).unwrap_or_default() {
        let is_present =
            |other: &SavedVersion| other.includes(&version) || (other.writer.is_none() && other.state == version.state);
        if version.state.is_some() && !present.is_empty() && !present.iter().any(is_present) {
            skipped.push(SkippedState { row: row.clone(), key: key.to_vec(), version });
        }
    }
    skipped
}

/// Whether the base of a fold in `folded`, which names no authors, may contain something that `other` counts. A base
/// contains only shares that were written before its horizon.
fn base_may_contain(folded: &ReplicaSharesOfKey, other: &ReplicaSharesOfKey) -> bool {
    let is_set = |horizon: &Stamp| *horizon != Stamp::default();
    let Some(horizon) = folded.folds.rows().map(|row| row.fold.horizon).max().filter(is_set) else { return false };
    // A share that both sides hold is not in the base.
    let own = other.live.iter().filter(|(key, _)| !other.folds.contains(key) && !folded.live.contains_key(key));
    for (key, value) in own.clone() {
        if decode_replica_share(key, value).is_ok_and(|share| share.author.node == RESTORED_NODE_HASH) {
            return true;
        }
    }
    let mut shares = own.filter_map(|(key, value)| decode_replica_share_lineage(key, value));
    shares.any(|(author, lineage)| lineage.version <= horizon && !folded.folds.replace(author, lineage.version))
        || other.folds.rows().any(|row| is_set(&row.fold.horizon) && row.fold.horizon != horizon)
        || other.folds.rows().flat_map(|row| &row.fold.absorbed).any(|(author, absorbed)| {
            absorbed.amount.is_some() && absorbed.version <= horizon && !folded.folds.replace(*author, absorbed.version)
        })
}
