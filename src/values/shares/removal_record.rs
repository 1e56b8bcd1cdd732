//! Removal records: what the removals of a durable counter have replaced, for the [grace](crate::store::GRACE).
//!
//! An old disk that runs apart may fold shares that were removed meanwhile. That fold is a new write, so no causal
//! context shows that its content was removed. A record does: it is a removal marker that expires, instead of going
//! with the rows that it replaces. Each replica has at most one for a key, beside its share.

use std::cmp::Reverse;

use super::fold::MAX_FOLDED_AUTHORS;
use super::lineage::{ReplicaShareLineage, ReplicaSharesOfKey, decode_replica_share_lineage};
use super::share::{REMOVAL_RECORD_NODE_HASH, ReplicaShareAuthor, replica_share_row_key, replica_share_row_value};
use crate::id::ReplicaId;
use crate::store::{StoreTransaction, StoreWriteError, StoredTable};
use crate::values::codec::row_codec::RowError;

/// The author of a record differs from the replica that writes it in this bit.
const RECORD_AUTHOR_BIT: u64 = 1 << 62;

impl ReplicaSharesOfKey {
    /// Records the removal of all live shares of a counter, if its table is durable and a fold can absorb any of them.
    ///
    /// # Errors
    /// Those of encoding and writing a row.
    pub fn record_removal<E: From<RowError> + From<StoreWriteError>>(
        &self,
        key: &[u8],
        (table, writer): (&StoredTable, &mut StoreTransaction<'_>),
    ) -> Result<(), E> {
        if !writer.is_durable_and_replicated(table) {
            return Ok(());
        }
        let lasting =
            self.live.iter().filter(|(row, _)| !self.folds.contains(row) && writer.expiry_of(table, row).is_none());
        let shares = lasting.filter_map(|(row, value)| decode_replica_share_lineage(row, value));
        let mut removed: Vec<_> = shares.map(|(author, lineage)| (author, lineage.version())).collect();
        for row in self.folds.rows() {
            removed.push((row.author, row.version));
            removed.extend(row.fold.absorbed.iter().map(|(author, absorbed)| (*author, absorbed.version)));
        }
        if removed.is_empty() {
            return Ok(());
        }
        let replica = ReplicaId(writer.replica().0 ^ RECORD_AUTHOR_BIT);
        let (row, version) = (replica_share_row_key(key, &[], replica)?, writer.next_stamp());
        let former = self.removal_records.get(&row).and_then(|value| decode_replica_share_lineage(&row, value));
        let mut replaced: Vec<_> = removed.into_iter().map(|(author, up_to)| (author, up_to, version)).collect();
        replaced.extend(former.iter().flat_map(|(_, lineage)| lineage.replacements()));
        replaced.retain(|(.., since)| *since > writer.start_of_grace(version));
        // The record must fit into a row.
        replaced.sort_by_key(|(.., since)| Reverse(*since));
        replaced.truncate(MAX_FOLDED_AUTHORS);
        let lineage =
            ReplicaShareLineage::replacing(version, replaced).into_removal_marker().encode_with_payload(&[])?;
        let value = replica_share_row_value(ReplicaShareAuthor { replica, node: REMOVAL_RECORD_NODE_HASH }, &lineage);
        Ok(writer.put_beyond_quota(table, &row, &value, Some(writer.end_of_grace())).map(drop)?)
    }
}
