//! [`ShapeWait`]: deltas that may have overtaken the record of their shape, and what tells which ones those are.

use std::collections::{BTreeMap, BTreeSet};

use crate::crdt::CausalContext;
use crate::id::ReplicaId;
use crate::store::rows::row::{Row, TableName};
use crate::time::Stamp;

/// For how long a record may still be missing on a member that has lost its datagram or was Down, in milliseconds.
const RECORD_REPAIR_TIME_MS: u64 = 10_000;

/// Further rows of an author are left to repair.
const MAX_BYTES_PER_AUTHOR: usize = 1 << 20;

#[derive(Debug, Default)]
pub(in crate::store) struct ShapeWait {
    /// The tables of the application, each with every author of a merged row. Their shapes have arrived.
    authors_of_tables: BTreeSet<(TableName, ReplicaId)>,
    /// The members that are Down, or were so recently that records of shapes may not have reached them.
    last_seen_down: BTreeMap<ReplicaId, Stamp>,
    early_rows: BTreeMap<ReplicaId, EarlyRows>,
}

/// The rows of one author that wait for a missing write.
#[derive(Debug, Default)]
struct EarlyRows {
    rows: Vec<Row>,
    bytes: usize,
}

/// Whether repair may not yet have made up for this event on every member.
pub(in crate::store) fn is_within_repair_time(event: Stamp, time: Stamp) -> bool {
    time.as_millis() < event.as_millis() + RECORD_REPAIR_TIME_MS
}

/// Whether a write of the row's author that came before the row is unknown.
pub(in crate::store) fn follows_gap(row: &Row, context: &CausalContext) -> bool {
    let first_seq = row.replaced_seqs.iter().copied().fold(row.entry.dot.seq, u64::min);
    first_seq > context.contiguous_seq(row.entry.dot.replica) + 1
}

impl ShapeWait {
    /// Notes that a row is merged, and so all records that its author wrote before.
    pub(in crate::store) fn note_author_of(&mut self, row: &Row) {
        if row.table.has_application_rows() {
            self.authors_of_tables.insert((row.table.clone(), row.entry.dot.replica));
        }
    }

    pub(in crate::store) fn knows_author_of(&self, row: &Row) -> bool {
        self.authors_of_tables.contains(&(row.table.clone(), row.entry.dot.replica))
    }

    pub(in crate::store) fn forget_authors(&mut self) {
        self.authors_of_tables.clear();
    }

    pub(in crate::store) fn note_down_members(&mut self, time: Stamp, down: impl Iterator<Item = ReplicaId>) {
        self.last_seen_down.retain(|_, down| is_within_repair_time(*down, time));
        self.last_seen_down.extend(down.map(|member| (member, time)));
    }

    pub(in crate::store) fn was_just_down(&self, member: ReplicaId, time: Stamp) -> bool {
        self.last_seen_down.get(&member).is_some_and(|down| is_within_repair_time(*down, time))
    }

    pub(in crate::store) fn hold_back(&mut self, row: &Row) {
        let waiting = self.early_rows.entry(row.entry.dot.replica).or_default();
        if waiting.bytes < MAX_BYTES_PER_AUTHOR {
            waiting.bytes += row.max_encoded_bytes();
            waiting.rows.push(row.clone());
        }
    }

    /// Takes the rows of each author whose gap one of these deltas may close, in the order of their writes.
    pub(in crate::store) fn take_unblocked_by(&mut self, deltas: &[Row], context: &CausalContext) -> Vec<Row> {
        let mut unblocked = Vec::new();
        if self.early_rows.is_empty() {
            return unblocked;
        }
        for delta in deltas.iter().filter(|delta| !follows_gap(delta, context)) {
            unblocked.append(&mut self.early_rows.remove(&delta.entry.dot.replica).unwrap_or_default().rows);
        }
        unblocked.sort_unstable_by_key(|row| row.entry.dot);
        unblocked
    }

    /// Drops the early rows, which repair has brought by now, and the notes that `keep` does not select.
    pub(in crate::store) fn sweep(&mut self, keep: impl Fn(&TableName, ReplicaId) -> bool) {
        self.early_rows.clear();
        self.authors_of_tables.retain(|(table, author)| keep(table, *author));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::tests::{cars_table, entry, row};

    #[test]
    fn each_author_has_its_own_limit_of_waiting_bytes() {
        let value = "x".repeat(MAX_BYTES_PER_AUTHOR / 32);
        let delta = |author, seq| row(&cars_table(), b"key", entry(author, seq, 1, Some(&value)));
        let mut wait = ShapeWait::default();
        for seq in (2..=100).rev() {
            wait.hold_back(&delta(1, seq));
        }
        wait.hold_back(&delta(2, 2));
        let mut unblocked_by = |delta| wait.take_unblocked_by(&[delta], &CausalContext::new());

        assert_eq!(unblocked_by(delta(1, 101)), []);
        assert_eq!(unblocked_by(delta(1, 1)), Vec::from_iter((69..=100).map(|seq| delta(1, seq))));
        assert_eq!(unblocked_by(delta(2, 1)), [delta(2, 2)]);
    }
}
