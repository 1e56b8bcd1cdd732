//! [`EarlyRows`]: deltas that may have overtaken the record of their shape, until the missing write arrives.

use std::collections::BTreeMap;

use crate::crdt::CausalContext;
use crate::id::ReplicaId;
use crate::store::rows::row::Row;

/// Further rows of an author are left to repair.
const MAX_BYTES_PER_AUTHOR: usize = 1 << 20;

#[derive(Debug, Default)]
pub(in crate::store) struct EarlyRows(BTreeMap<ReplicaId, RowsOfAuthor>);

#[derive(Debug, Default)]
struct RowsOfAuthor {
    rows: Vec<Row>,
    bytes: usize,
}

/// Whether a write of the row's author that came before the row is unknown.
pub(in crate::store) fn follows_gap(row: &Row, context: &CausalContext) -> bool {
    let first_seq = row.replaced_seqs.iter().copied().fold(row.entry.dot.seq, u64::min);
    first_seq > context.contiguous_seq(row.entry.dot.replica) + 1
}

impl EarlyRows {
    pub(in crate::store) fn push(&mut self, row: &Row) {
        let waiting = self.0.entry(row.entry.dot.replica).or_default();
        if waiting.bytes < MAX_BYTES_PER_AUTHOR {
            waiting.bytes += row.max_encoded_bytes();
            waiting.rows.push(row.clone());
        }
    }

    /// Takes the rows of each author whose gap one of these deltas may close, in the order of their writes.
    pub(in crate::store) fn take_unblocked_by(&mut self, deltas: &[Row], context: &CausalContext) -> Vec<Row> {
        let mut unblocked = Vec::new();
        if self.0.is_empty() {
            return unblocked;
        }
        for delta in deltas.iter().filter(|delta| !follows_gap(delta, context)) {
            unblocked.append(&mut self.0.remove(&delta.entry.dot.replica).unwrap_or_default().rows);
        }
        unblocked.sort_unstable_by_key(|row| row.entry.dot);
        unblocked
    }
}
