//! Writes the initial rows and the record of a server's table, and removes the initial rows of a late creation: rule 33
//! of `DESIGN.md`.

use std::sync::Arc;

use super::write_error::StoreWriteError;
use crate::crdt::{CreationTime, EntryMeta, INITIAL_RANK_TIME, Record, SHARED_RANK_TIME};
use crate::id::{NodeId, ReplicaId};
use crate::sabotage::{Rule, is_broken};
use crate::store::Store;
use crate::store::rows::changes::Origin;
use crate::store::rows::row::{Row, TableName};
use crate::store::rows::table::StoredTable;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::creations::{LoneCreation, TableCreationRecord};
use crate::store::state::durable::{CREATION_RECORDS, application_table};
use crate::store::state::journal_edit::JournalEdit;
use crate::time::{Now, Stamp};

impl Store {
    /// `None` if the initial rows need ordinary ranks: another member may hold a tombstone that was collected here.
    pub(crate) fn begin_creation(&self, now: Now) -> Option<LoneCreation> {
        let core = self.lock();
        let ranks_lowest = core.is_replicated && core.roster.len() == 1 && !is_broken(Rule::InitialRowsWin);
        ranks_lowest
            .then(|| LoneCreation { time: CreationTime::from_wall_ms(now.wall_ms), context: core.context.clone() })
    }

    /// Records that a table is created, by the writes of this replica until now.
    pub(crate) fn finish_creation(&self, now: Now, name: &[u8], node: NodeId) -> Result<(), StoreWriteError> {
        // No row that is here may count as late, also if the clock was set meanwhile.
        let mut time = CreationTime::from_wall_ms(now.wall_ms);
        for table in self.tables_named(name) {
            time = table.snapshot().into_filter_map(|row| row.meta().creation_time()).fold(time, Ord::max);
        }
        let replica = self.replica();
        let record =
            TableCreationRecord { node, replica, writes: self.contiguous_seq(replica), wall_ms: time.as_wall_ms() };
        let value = postcard::to_stdvec(&record).unwrap_or_default();
        let records = self.table(&TableName::system(CREATION_RECORDS));
        let slot = HashedTableKey::new(&records, name);
        self.run_local_write(now, |core| ((), core.put_initial(now, slot, &value, None, time)))
    }

    /// Ranks the creation records above those of lone nodes. Call this only after a sync with a live member.
    pub(crate) fn promote_creation_records(&self, now: Now) {
        let names = self.lock().creations.unshared.clone();
        for name in names {
            let records = self.table(&TableName::system(CREATION_RECORDS));
            // It fails if this node is leaving. The other members promote the record too.
            let _ = self.run_local_write(now, |core| ((), core.promote(now, HashedTableKey::new(&records, &name))));
        }
    }

    /// Returns the names of the tables of which two creations have met since the last call.
    pub(crate) fn remove_late_initial_rows(&self, now: Now) -> Vec<String> {
        let names = self.lock().creations.take_decided_duplicates();
        for table in names.iter().flat_map(|name| self.tables_named(name)) {
            let initial = table.snapshot().into_filter_map(|row| row.meta().creation_time().map(|_| row.key_handle()));
            let mut keys: Vec<_> = initial.collect();
            keys.sort_unstable();
            // It fails if this node is leaving. Each member that gets such a row removes it too.
            let _ = self.run_local_write(now, |core| {
                let mut tombstones = Vec::new();
                for key in &keys {
                    let slot = HashedTableKey::new(&table, key);
                    if let Some(held) = slot.meta().filter(|held| core.creations.is_late_row(table.name(), *held)) {
                        tombstones.push(core.write_tombstone(now, slot, held));
                    }
                }
                ((), tombstones)
            });
        }
        names.iter().map(|name| String::from_utf8_lossy(name).into_owned()).collect()
    }

    /// The forms of one table of the application.
    fn tables_named(&self, name: &[u8]) -> Vec<Arc<StoredTable>> {
        let mut tables = self.all_tables();
        tables.retain(|table| application_table(table.name(), &[]) == Some(name));
        tables
    }
}

impl StoreState {
    /// Whether a creation must leave a key alone, because the record or a write of other nodes has arrived meanwhile.
    pub(super) fn is_overtaken(&self, creation: &LoneCreation, slot: HashedTableKey<'_>) -> bool {
        let has_arrived = |held: EntryMeta| held.dot.replica != self.replica && !creation.context.contains(held.dot);
        self.creations.time_of_record(slot.table.name()).is_some() || slot.meta().is_some_and(has_arrived)
    }

    /// Writes a creation record again. It keeps its inverted time, so the older of two shared records wins.
    fn promote(&mut self, now: Now, slot: HashedTableKey<'_>) -> Option<Row> {
        let held = slot.entry().filter(|held| held.meta().creation_time().is_some())?;
        let value = held.value.as_ref()?;
        let meta =
            EntryMeta { stamp: self.next_stamp(now), dot: self.next_dot(), rank_time: SHARED_RANK_TIME, ..held.meta() };
        let record = Record::new(slot.key, meta, value);
        self.set_record(slot, Some(record.clone()), Origin::Local);
        Some(Row::from_owned_record(slot.table.name().clone(), record))
    }

    /// Puts an initial row, or a creation record if there is none. Returns the row to queue.
    pub(in crate::store) fn put_initial(
        &mut self,
        now: Now,
        slot: HashedTableKey<'_>,
        value: &[u8],
        expires: Option<Stamp>,
        time: CreationTime,
    ) -> Option<Row> {
        let table = slot.table.name();
        let held = slot.meta();
        let is_second_record = table.as_str() == CREATION_RECORDS && held.is_some_and(|held| !held.is_tombstone);
        if !is_second_record && held.is_some_and(|held| held.creation_time().is_none()) {
            return self.put_with_expiry(now, slot, value, expires).1;
        }
        self.append_edit_to_journal(|| JournalEdit::InitialPut {
            table: table.clone(),
            key: slot.key.to_vec().into(),
            value: value.to_vec().into(),
            expires,
            time,
        });
        if is_second_record {
            self.creations.note_duplicate(table, slot.key);
            return None;
        }
        let above_held = ReplicaId(held.map_or(0, |held| held.rank_author.0.saturating_add(1)));
        let meta = EntryMeta {
            stamp: self.next_stamp(now),
            dot: self.next_dot(),
            rank_time: INITIAL_RANK_TIME,
            rank_author: time.rank_author().max(above_held),
            expires,
            is_tombstone: false,
        };
        let record = Record::new(slot.key, meta, value);
        self.set_record(slot, Some(record.clone()), Origin::Local);
        Some(Row::from_owned_record(table.clone(), record))
    }
}
