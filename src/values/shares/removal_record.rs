//! Removal records: what the removals of a counter have seen. Each replica has at most one for a key, beside its share.
//!
//! A record is a removal marker that expires, instead of going with the rows that it replaces. It has two uses:
//!
//! - It has the totals that readers subtract from a [concurrent addition](super::runs).
//! - In a durable table it stays for the [grace](crate::store::GRACE). An old disk that runs apart may fold shares that
//!   were removed meanwhile. That fold is a new write, so no causal context shows that its content was removed.
//!   It stays for a year if an author is absent, whose disk may hold a later share.

use std::cmp::Reverse;

use super::fold::{Fold, MAX_FOLDED_AUTHORS};
use super::lineage::{
    ReplicaShareLineage, ReplicaSharesOfKey, decode_replica_share_lineage, decode_seen_shares, without_seen,
};
use super::runs::{FOLDED_RUN, Removed, RunStart, SeenShare, SeenShares, run_of};
use super::share::{
    REMOVAL_RECORD_NODE_HASH, ReplicaShareAuthor, decode_replica_share, replica_share_row_key, replica_share_row_value,
};
use crate::id::ReplicaId;
use crate::store::{StoreTransaction, StoreWriteError, StoredTable};
use crate::time::Stamp;
use crate::values::codec::row_codec::{RowError, decode_value, encode_value};

/// The author of a record differs from the replica that writes it in this bit.
const RECORD_AUTHOR_BIT: u64 = 1 << 62;

/// So many authors' totals fit into a row, beside the lineage.
const MAX_SEEN_SHARES: usize = 400;

struct NewRecord {
    row: Vec<u8>,
    value: Vec<u8>,
    expires: Option<Stamp>,
}

/// What must still happen to a record.
#[derive(PartialEq, Eq)]
enum RecordUpkeep {
    Nothing,
    Wait,
    Remove,
    /// With `None`, it must not expire: a share needs it, and has no author that could write it again.
    SetExpiry(Option<Stamp>),
}

impl ReplicaSharesOfKey {
    /// Records the removal of all live shares of a counter, unless no later share and no fold can bring any back.
    ///
    /// # Errors
    /// Those of encoding and writing a row.
    pub fn record_removal<E: From<RowError> + From<StoreWriteError>>(
        &self,
        key: &[u8],
        (table, writer): (&StoredTable, &mut StoreTransaction<'_>),
    ) -> Result<(), E> {
        if let Some(NewRecord { row, value, expires }) = self.next_removal_record(key, (table, &mut *writer))? {
            writer.put_beyond_quota(table, &row, &value, expires)?;
        }
        Ok(())
    }

    fn next_removal_record(
        &self,
        key: &[u8],
        (table, writer): (&StoredTable, &mut StoreTransaction<'_>),
    ) -> Result<Option<NewRecord>, RowError> {
        // No share of a local table can arrive later.
        if writer.is_local() {
            return Ok(None);
        }
        let is_durable = writer.is_durable_and_replicated(table);
        let mut removed = Vec::new();
        let mut seen = SeenShares::new();
        let mut expires = None;
        for (row, value) in self.live.iter().filter(|(row, _)| !self.folds.contains(row)) {
            let Some((author, lineage)) = decode_replica_share_lineage(row, value) else { continue };
            let end = writer.expiry_of(table, row);
            let is_gone = !writer.is_member(author) && writer.has_ended(author) && writer.has_departed(author);
            // The disk of an ended author may hold a later share.
            let is_final = author == writer.replica() || (is_gone && !is_durable);
            let total = seen_share(row, value, end.is_some()).filter(|_| !is_final);
            if total.is_some() || (is_durable && end.is_none()) {
                removed.push((author, lineage.version()));
                seen.extend(total.map(|total| (author, total)));
                expires = expires.max(Some(end.unwrap_or_else(|| writer.end_of_grace())));
            }
        }
        for row in self.folds.rows().filter(|_| is_durable) {
            removed.push((row.author, row.version));
            removed.extend(row.fold.absorbed.iter().map(|(author, absorbed)| (*author, absorbed.version)));
            add_later_shares(&mut seen, seen_in_fold(&row.fold));
            expires = expires.max(Some(writer.end_of_grace()));
        }
        if removed.is_empty() {
            return Ok(None);
        }
        if is_durable && outlasts_grace(&seen, table, writer) {
            expires = expires.max(Some(writer.end_of_absent_author_grace()));
        }
        let replica = ReplicaId(writer.replica().0 ^ RECORD_AUTHOR_BIT);
        let (row, version) = (replica_share_row_key(key, &[], replica)?, writer.next_stamp());
        let mut replaced: Vec<_> = removed.into_iter().map(|(author, up_to)| (author, up_to, version)).collect();
        if let Some(former) = self.removal_records.get(&row) {
            replaced.extend(decode_replica_share_lineage(&row, former).iter().flat_map(|(_, it)| it.replacements()));
            add_later_shares(&mut seen, decode_seen_shares(&row, former));
            expires = expires.max(writer.expiry_of(table, &row));
        }
        let is_prolonged = expires > Some(writer.end_of_grace());
        replaced.retain(|(author, _, since)| {
            *since > writer.start_of_grace(version) || (is_prolonged && seen.contains_key(author))
        });
        let value = encode_record(replica, version, replaced, &seen)?;
        Ok(Some(NewRecord { row, value, expires }))
    }

    /// The value of the next share of this replica in a counter, at `row`.
    ///
    /// # Errors
    /// Those of encoding a row.
    pub fn next_counter_share(
        &self,
        (row, replica): (&[u8], ReplicaId),
        mut lineage: ReplicaShareLineage,
        amount: i64,
        start: RunStart,
    ) -> Result<Vec<u8>, RowError> {
        let mut run = lineage.version.0;
        let former = self.live.get(row).filter(|_| start == RunStart::Continued);
        if let Some((id, (_, former))) =
            former.and_then(|it| run_of(row, it).zip(decode_replica_share_lineage(row, it)))
        {
            run = id;
            lineage.removed = former.removed;
        } else if start != RunStart::First {
            lineage.removed = Removed::before(lineage.version);
        }
        let payload = lineage.encode_with_payload(&encode_value(&amount)?)?;
        Ok(replica_share_row_value(ReplicaShareAuthor { replica, node: run }, &payload))
    }

    pub(super) fn removal_record_bytes(&self) -> usize {
        self.removal_records.iter().map(|(row, value)| row.len() + value.len()).sum()
    }

    /// Whether a removal record names this author.
    pub fn is_in_removal_record(&self, author: ReplicaId) -> bool {
        !self.removal_records.is_empty() && self.seen_shares().iter().any(|(seen, _)| *seen == author)
    }

    /// Writes the subtractions into the own share, and ends the records that nothing needs any more. All shares that
    /// were concurrent with a removal up to `settled` have arrived. Returns whether there is more to do later.
    pub(super) fn tend_removal_records(
        &self,
        key: &[u8],
        (table, writer): (&StoredTable, &mut StoreTransaction<'_>),
        settled: Stamp,
    ) -> Result<bool, StoreWriteError> {
        if let Ok(row) = replica_share_row_key(key, &[], writer.replica())
            && let Some(share) = self.live.get(&row).filter(|share| writer.get(table, &row).as_ref() != Some(share))
        {
            // It keeps its version, so a removal that has seen it still replaces it.
            writer.put_beyond_quota(table, &row, share, writer.expiry_of(table, &row))?;
        }
        let mut is_waiting = false;
        for (row, record) in &self.removal_records {
            let Some((author, lineage)) = decode_replica_share_lineage(row, record) else { continue };
            let remover = ReplicaId(author.0 ^ RECORD_AUTHOR_BIT);
            let upkeep = self.record_upkeep(key, (row, record), (table, writer), remover, lineage.version <= settled);
            is_waiting |= upkeep != RecordUpkeep::Nothing;
            match upkeep {
                _ if remover != writer.replica() && !writer.has_departed(remover) => {}
                RecordUpkeep::Remove => drop(writer.remove(table, row)?),
                RecordUpkeep::SetExpiry(end) => writer.put_beyond_quota(table, row, record, end)?,
                RecordUpkeep::Nothing | RecordUpkeep::Wait => {}
            }
        }
        Ok(is_waiting)
    }

    fn record_upkeep(
        &self,
        key: &[u8],
        (row, record): (&[u8], &[u8]),
        (table, writer): (&StoredTable, &StoreTransaction<'_>),
        remover: ReplicaId,
        is_settled: bool,
    ) -> RecordUpkeep {
        let seen = decode_seen_shares(row, record);
        let expiry = writer.expiry_of(table, row);
        let is_durable = writer.is_durable_and_replicated(table);
        let mut is_needed = false;
        let mut is_needed_for_ever = self.folds.rows().any(|fold| fold.has_unwritten_removal);
        for (author, seen) in &seen {
            let Ok(row) = replica_share_row_key(key, &[], *author) else { continue };
            let stored = writer.get(table, &row).filter(|_| self.live.contains_key(&row));
            if stored.is_some_and(|share| without_seen(&row, &share, *author, *seen).is_some()) {
                if writer.is_member(*author) {
                    return RecordUpkeep::Wait;
                }
                is_needed = true;
                is_needed_for_ever |= writer.expiry_of(table, &row).is_none();
            }
        }
        // The disk of an ended author may hold a later share.
        let may_return = |author: &ReplicaId| !writer.is_member(*author) && (is_durable || !writer.has_ended(*author));
        let is_foldable = |author| seen.get(&author).is_none_or(|seen| !seen.expires);
        let names_foldable =
            || decode_replica_share_lineage(row, record).is_some_and(|(_, it)| it.replaced_authors().any(is_foldable));
        // A record is larger than the share that it replaces, so these could fill an empty table.
        let awaits_return = || table.is_within_quota() && seen.keys().any(may_return);
        let lasts = || awaits_return() || (is_durable && names_foldable());
        // An author that failed just before the removal is found absent only afterwards.
        let awaits_authors =
            is_durable && remover == writer.replica() && !is_settled && lasting_authors(&seen).next().is_some();
        match expiry {
            Some(_) if is_needed_for_ever => RecordUpkeep::SetExpiry(None),
            Some(end) if awaits_authors && end <= writer.end_of_grace() => {
                if outlasts_grace(&seen, table, writer) {
                    RecordUpkeep::SetExpiry(Some(writer.end_of_absent_author_grace()))
                } else {
                    RecordUpkeep::Wait
                }
            }
            _ if is_needed_for_ever || is_needed => RecordUpkeep::Nothing,
            None if lasts() => RecordUpkeep::SetExpiry(Some(writer.end_of_grace())),
            _ if seen.is_empty() || lasts() => RecordUpkeep::Nothing,
            _ if is_settled && self.obsolete.is_empty() => RecordUpkeep::Remove,
            _ => RecordUpkeep::Wait,
        }
    }
}

/// The authors that may go on with a share without a ttl. A folded author has ended.
fn lasting_authors(seen: &SeenShares) -> impl Iterator<Item = ReplicaId> {
    seen.iter().filter(|(_, seen)| !seen.expires && seen.run != FOLDED_RUN).map(|(author, _)| *author)
}

/// Whether a record of a durable table stays for a year. Records have as much room again as the quota, so those that
/// were written within the quota never keep a counter out.
fn outlasts_grace(seen: &SeenShares, table: &StoredTable, writer: &StoreTransaction<'_>) -> bool {
    lasting_authors(seen).any(|author| writer.is_absent(author)) && table.is_within_quota()
}

/// Keeps the latest share of each author.
fn add_later_shares(seen: &mut SeenShares, others: SeenShares) {
    for (author, other) in others {
        let latest = seen.entry(author).or_insert(other);
        *latest = other.max(*latest);
    }
}

fn seen_in_fold(fold: &Fold) -> SeenShares {
    let mut seen = SeenShares::new();
    for (author, absorbed) in &fold.absorbed {
        let Some(amount) = absorbed.amount else { continue };
        let total = amount.wrapping_add(absorbed.removed.amount);
        seen.insert(*author, SeenShare { version: absorbed.version, run: FOLDED_RUN, total, expires: false });
    }
    seen
}

fn seen_share(row: &[u8], value: &[u8], expires: bool) -> Option<SeenShare> {
    let (lineage, amount) =
        ReplicaShareLineage::split_from_payload(decode_replica_share(row, value).ok()?.payload).ok()?;
    let total = decode_value::<i64>(amount).ok()?.wrapping_add(lineage.removed.amount);
    Some(SeenShare { version: lineage.version, run: run_of(row, value)?, total, expires })
}

/// Keeps the latest entries that fit into a row.
fn encode_record(
    replica: ReplicaId,
    version: Stamp,
    mut replaced: Vec<(ReplicaId, Stamp, Stamp)>,
    seen: &SeenShares,
) -> Result<Vec<u8>, RowError> {
    replaced.sort_by_key(|(.., since)| Reverse(*since));
    replaced.truncate(MAX_FOLDED_AUTHORS);
    let mut totals = SeenShares::new();
    totals.extend(replaced.iter().filter_map(|(author, ..)| Some((*author, *seen.get(author)?))).take(MAX_SEEN_SHARES));
    let payload = if totals.is_empty() { Vec::new() } else { encode_value(&totals)? };
    let lineage =
        ReplicaShareLineage::replacing(version, replaced).into_removal_marker().encode_with_payload(&payload)?;
    Ok(replica_share_row_value(ReplicaShareAuthor { replica, node: REMOVAL_RECORD_NODE_HASH }, &lineage))
}
