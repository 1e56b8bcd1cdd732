//! The creations of servers' tables that this replica knows of: rule 33 of `DESIGN.md`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::durable::application_table;
use crate::crdt::{CausalContext, CreationTime, EntryMeta, Record};
use crate::id::{NodeId, ReplicaId};
use crate::sabotage::{Rule, is_broken};
use crate::store::rows::row::TableName;

/// The value of a row of `_tables`. Servers write it, and an import brings it along.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct TableCreationRecord {
    /// The node that created it.
    pub(crate) node: NodeId,
    /// The replica id of the process that created or imported it.
    pub(crate) replica: ReplicaId,
    /// The number of writes of that replica until the record. All rows that `DistrServer::created` wrote are among
    /// them.
    pub(crate) writes: u64,
    /// When it was created, in milliseconds since the Unix epoch by the clock of that node.
    pub(crate) wall_ms: u64,
}

/// A creation that runs on this node, and began without other members.
pub(crate) struct LoneCreation {
    pub(in crate::store) time: CreationTime,
    /// The writes that were known at its beginning.
    pub(in crate::store) context: CausalContext,
}

/// By the name that the application gave the table.
#[derive(Debug, Default)]
pub(in crate::store) struct Creations {
    /// From the values of the records: those of imports and of earlier releases have ordinary ranks.
    recorded_at: BTreeMap<Box<[u8]>, CreationTime>,
    /// The tables of which a second creation has shown, until the next housekeeping with a shared record.
    duplicates: BTreeSet<Box<[u8]>>,
    /// The tables whose record is not promoted yet. It may still lose to a later, shared one, so it removes no row.
    pub(in crate::store) unshared: BTreeSet<Box<[u8]>>,
}

impl Creations {
    pub(super) fn on_record_changed(&mut self, name: &[u8], former: Option<&[u8]>, record: Option<&Record>) {
        if record.is_some_and(|it| !it.is_tombstone() && it.meta().creation_time().is_some()) {
            self.unshared.insert(name.into());
        } else {
            self.unshared.remove(name);
        }
        let record = record.and_then(Record::value);
        if former.is_some() && record.is_some() && former != record {
            self.duplicates.insert(name.into());
        }
        match record.and_then(|record| postcard::from_bytes::<TableCreationRecord>(record).ok()) {
            Some(record) => self.recorded_at.insert(name.into(), CreationTime::from_wall_ms(record.wall_ms)),
            None => self.recorded_at.remove(name),
        };
    }

    pub(in crate::store) fn time_of_record(&self, table: &TableName) -> Option<CreationTime> {
        self.recorded_at.get(application_table(table, &[])?).copied()
    }

    /// Whether this is a live initial row of a creation that began when the table had been created already.
    #[inline]
    pub(in crate::store) fn is_late_row(&self, table: &TableName, entry: EntryMeta) -> bool {
        let Some(time) = entry.creation_time().filter(|_| !entry.is_tombstone) else { return false };
        self.time_of_record(table).is_some_and(|recorded| recorded < time) && !is_broken(Rule::LateInitialRowsStay)
    }

    pub(in crate::store) fn is_shared(&self, table: &TableName) -> bool {
        application_table(table, &[]).is_some_and(|name| !self.unshared.contains(name))
    }

    pub(in crate::store) fn take_decided_duplicates(&mut self) -> Vec<Box<[u8]>> {
        let decided = self.duplicates.difference(&self.unshared).cloned().collect();
        self.duplicates.retain(|name| self.unshared.contains(name));
        decided
    }

    /// Takes a row or a record of a second creation.
    pub(in crate::store) fn note_duplicate(&mut self, table: &TableName, key: &[u8]) {
        self.duplicates.extend(application_table(table, key).map(Box::from));
    }
}
