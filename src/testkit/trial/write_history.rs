//! The history of all writes and of the nodes that held them. It shows which rows must exist, without the store's code.
//!
//! A write *survives* as long as a live process knows it. A write that only an ended
//! process knew is lost, and no invariant requires it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::crdt::{Dot, Entry};
use crate::store::{Store, TableName};
use crate::testkit::NodeIndex;

/// One write that a store acknowledged.
#[derive(Clone, Debug)]
pub(crate) struct RecordedWrite {
    pub(crate) key: String,
    pub(crate) entry: Entry,
    /// A live process knows the write.
    pub(crate) survives: bool,
}

/// All writes of a trial.
#[derive(Debug)]
pub(crate) struct WriteHistory {
    table: TableName,
    /// In the order in which they were made.
    writes: Vec<RecordedWrite>,
    /// The indices of the writes of each key.
    by_key: BTreeMap<String, Vec<usize>>,
}

impl WriteHistory {
    pub(super) fn new(table: TableName) -> Self {
        Self { table, writes: Vec::new(), by_key: BTreeMap::new() }
    }

    /// The table of all writes.
    pub(crate) fn table(&self) -> &TableName {
        &self.table
    }

    /// All writes, in the order in which they were made.
    pub(crate) fn writes(&self) -> &[RecordedWrite] {
        &self.writes
    }

    /// All keys that were ever written.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.by_key.keys().map(String::as_str)
    }

    /// All writes of a key, in the order in which they were made.
    pub(crate) fn writes_to_key(&self, key: &str) -> impl Iterator<Item = &RecordedWrite> + Clone {
        let indices = self.by_key.get(key).map(Vec::as_slice).unwrap_or_default();
        indices.iter().map(|index| &self.writes[*index])
    }

    /// Records the write that a store acknowledged last.
    pub(super) fn record_write(
        &mut self,
        node: NodeIndex,
        store: &Arc<Store>,
        key: &str,
    ) -> Result<&RecordedWrite, String> {
        let own = store.replica();
        let seq = store.contiguous_seq(own);
        let mut have = store.context();
        have.remove_replica(own);
        if seq > 1 {
            have.add_range(own, 1, seq - 1);
        }
        let dot = Dot { replica: own, seq };
        let rows = store.snapshot_for_repair(&have).next_rows(usize::MAX).unwrap_or_default();
        let row = rows.into_iter().find(|row| row.entry.dot == dot);
        let Some(row) = row.filter(|row| row.table == self.table && *row.key == *key.as_bytes()) else {
            return Err(format!("{node:?} acknowledged a write to {key:?} and serves no row for it"));
        };
        self.by_key.entry(key.to_owned()).or_default().push(self.writes.len());
        self.writes.push(RecordedWrite { key: key.to_owned(), entry: row.entry, survives: true });
        Ok(&self.writes[self.writes.len() - 1])
    }

    /// Marks the writes that only an ended process knew. Returns the puts among them that nothing
    /// replaced. Removals are not returned: a removal may be lost with a node that knew no other member,
    /// because such a node had nowhere to hand it over.
    pub(super) fn mark_lost_writes(&mut self, others: &[&Arc<Store>]) -> Vec<Dot> {
        let mut gone = Vec::new();
        for written in self.writes.iter_mut().filter(|written| written.survives) {
            let key = written.key.as_bytes();
            written.survives = others.iter().any(|store| {
                // If the row was adopted or replaced, its author may already be forgotten.
                store.knows(written.entry.dot) || store.rank_of(&self.table, key) >= Some(written.entry.rank())
            });
            if !written.survives {
                gone.push((written.key.clone(), written.entry.rank(), written.entry.dot));
            }
        }
        let replaced = |key: &str, rank| {
            let kept = self.writes.iter().filter(|written| written.survives && written.key == key);
            let kept = kept.map(|written| written.entry.rank());
            let removed =
                gone.iter().filter(|(gone, rank, _)| gone == key && rank.is_tombstone).map(|(_, rank, _)| *rank);
            kept.chain(removed).any(|other| other >= rank)
        };
        gone.iter().filter(|(key, rank, _)| !replaced(key, *rank)).map(|(.., dot)| *dot).collect()
    }
}
