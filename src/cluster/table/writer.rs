//! [`TableWriter`]: admits and executes the writes of a table handle. It knows no types, so it is compiled once.

use std::sync::Weak;
use std::time::Duration;

use super::context::TableContext;
use super::error::WriteError;
use super::open_tables::OpenTable;
use super::row_reader::RowReader;
use super::write_tracker::WriteTracker;
use crate::cluster::pause_gate::WriteFence;
use crate::crdt::Value;
use crate::store::{EngineWake, LoneCreation, RowUpdate, StoreTransaction};
use crate::time::Now;
use crate::values::{EncodedBytes, RowError};

/// Gets the live value of a row, and decides what replaces it.
type UpdateFunction<'a> = dyn FnMut(Option<&[u8]>) -> Result<RowUpdate, RowError> + 'a;

/// The parts of a [`Table`](super::Table) that a write needs.
#[derive(Clone, Copy)]
pub(super) struct TableWriter<'a> {
    pub(super) context: &'a TableContext,
    pub(super) table: &'a OpenTable,
    pub(super) reader: &'a RowReader,
    /// Only a handle with a tracker has one.
    pub(super) creation: &'a Weak<LoneCreation>,
    pub(super) tracker: Option<&'a WriteTracker>,
}

impl TableWriter<'_> {
    /// The time for a write, unless the write must be refused.
    #[expect(clippy::inline_always, reason = "a call would cost a hundredth of a put")]
    #[inline(always)]
    fn admitted_time(self) -> Result<Now, WriteError> {
        let now = self.context.now_if_running()?;
        if self.table.config.is_durable || self.tracker.is_some() {
            self.check_disk_and_fence()?;
        }
        self.check_shapes(now)?;
        Ok(now)
    }

    #[inline(never)]
    fn check_disk_and_fence(self) -> Result<(), WriteError> {
        let store = &self.context.store;
        if self.table.config.is_durable && !store.has_known_disk() && store.is_ready() {
            return Err(WriteError::NoDisk { table: self.table.name.to_string() });
        }
        if self.tracker.and_then(|tracker| tracker.fence.as_ref()).is_some_and(WriteFence::refuses_write) {
            return Err(WriteError::Paused);
        }
        Ok(())
    }

    /// Fails if the table has rows of other types. Otherwise it records the types of this handle.
    #[inline]
    pub(super) fn check_shapes(self, now: Now) -> Result<(), WriteError> {
        self.reader.shapes.as_ref().map_or(Ok(()), |guard| guard.admit_write(&self.table.store, now, self.creation))
    }

    /// The time for a write that the caller passes to the store itself.
    pub(super) fn admit(self) -> Result<Now, WriteError> {
        self.admitted_time()
    }

    /// Calls `write` once under the store's lock, unless the write is refused.
    fn run_transaction(self, write: &mut dyn FnMut(&mut StoreTransaction<'_>)) -> Result<(), WriteError> {
        // The time of the write must include a suspension that has ended rows.
        self.table.expiry.expired_rows();
        self.table.store.run_transaction(self.admitted_time()?, EngineWake::Immediate, &mut |writer| {
            writer.creation = self.creation.upgrade();
            write(writer);
            self.tracker.inspect(|tracker| tracker.note(writer));
        })?;
        Ok(())
    }

    pub(super) fn transact<R>(
        self,
        write: impl FnOnce(&mut StoreTransaction<'_>) -> Result<R, WriteError>,
    ) -> Result<R, WriteError> {
        let (mut write, mut result) = (Some(write), None);
        self.run_transaction(&mut |writer| {
            if let Some(write) = write.take() {
                result = Some(write(writer));
            }
        })?;
        result.expect("a transaction that is not refused has run")
    }

    /// Writes a last-writer-wins row.
    #[expect(clippy::inline_always, reason = "a call would cost two hundredths of a put")]
    #[inline(always)]
    pub(super) fn put(self, key: &[u8], value: &[u8], ttl: Option<Duration>) -> Result<(), WriteError> {
        let OpenTable { store, stored, .. } = self.table;
        if ttl.is_none() {
            self.table.check_permanent_row()?;
        }
        if self.tracker.is_some() {
            return self.transact(|writer| Ok(writer.put(stored, key, value, ttl)?));
        }
        store.put_in_table(self.admitted_time()?, stored, key, value, ttl)?;
        Ok(())
    }

    /// Writes last-writer-wins rows in one transaction, and returns their number.
    pub(super) fn put_many(self, rows: &[(Vec<u8>, Vec<u8>)]) -> Result<usize, WriteError> {
        self.table.check_permanent_row()?;
        self.transact(|writer| {
            for (key, value) in rows {
                writer.put(&self.table.stored, key, value, self.table.config.ttl)?;
            }
            Ok(rows.len())
        })
    }

    /// Removes a last-writer-wins row, and returns its value unless that had expired.
    pub(super) fn remove(self, key: &[u8]) -> Result<Option<Value>, WriteError> {
        if self.tracker.is_some() || self.table.expiry.expired_rows().is_some() {
            return self.transact(|writer| self.remove_unexpired(writer, key));
        }
        Ok(self.table.store.remove_from_table(self.admitted_time()?, &self.table.stored, key)?)
    }

    /// Removes last-writer-wins rows in one transaction, and returns how many of them were live.
    pub(super) fn remove_many(self, keys: &[EncodedBytes]) -> Result<usize, WriteError> {
        self.transact(|writer| {
            keys.iter()
                .try_fold(0, |removed, key| Ok(removed + usize::from(self.remove_unexpired(writer, key)?.is_some())))
        })
    }

    fn remove_unexpired(self, writer: &mut StoreTransaction<'_>, key: &[u8]) -> Result<Option<Value>, WriteError> {
        let is_expired = writer.is_expired(&self.table.stored, key);
        Ok(writer.remove(&self.table.stored, key)?.filter(|_| !is_expired))
    }

    /// Replaces a last-writer-wins row by what `decide` makes of its live value. If `renews`, an unchanged row is
    /// written too, and so gets a new expiry time.
    pub(super) fn update(
        self,
        key: &[u8],
        ttl: Option<Duration>,
        renews: bool,
        decide: &mut UpdateFunction<'_>,
    ) -> Result<(), WriteError> {
        let stored = &self.table.stored;
        let permanent_row = self.table.check_permanent_row();
        self.transact(|writer| {
            let old = writer.get(stored, key).filter(|_| !writer.is_expired(stored, key));
            // A record may have arrived since the write was admitted.
            self.reader.check_types()?;
            let mut update = decide(old.as_deref())?;
            if let (true, RowUpdate::Keep, Some(old)) = (renews, &update, &old) {
                update = RowUpdate::Put(old.to_vec());
            }
            if permanent_row.is_err() && ttl.is_none() && update.is_permanent_put(writer, stored, key) {
                permanent_row?;
            }
            Ok(writer.apply_update(stored, key, update, ttl)?)
        })
    }
}
