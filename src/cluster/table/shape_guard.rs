//! [`ShapeGuard`]: keeps one pair of types from misreading the rows of a table, and records its shapes there.
//!
//! The guard follows the records by their digest, so a read or a write only compares two numbers.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, RwLock, Weak};

use super::error::WriteError;
use super::shape_source::{DefaultsCheck, GuardedTypes};
use crate::driver::panic_guard::catch_panic;
use crate::store::{
    Compactor, LoneCreation, Record, Store, StoreTransaction, StoreWriteError, StoredTable, TableName,
    encode_owner_row_key,
};
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;
use crate::values::shape::{AppendedFields, ShapeRecord, find_conflicts};
use crate::values::{RowError, TypeMismatch};

/// How many rows show whether the appended fields have defaults.
const SAMPLE_ROWS: usize = 32;

/// No records are known to have this digest.
const NO_DIGEST: u64 = u64::MAX;

pub(crate) struct ShapeGuard {
    pub(super) types: GuardedTypes,
    row_key: [u8; 8],
    store: Weak<Store>,
    records: Arc<StoredTable>,
    /// `None` if only keys are guarded. A handle would be a cycle: the sinks of the table hold this guard.
    rows: Option<(TableName, DefaultsCheck)>,
    /// The digests of `records` at which reads, and writes, were last found to be safe.
    readable_at: AtomicU64,
    writable_at: AtomicU64,
    has_written_record: AtomicBool,
    verdict: RwLock<ShapeVerdict>,
}

#[derive(Default)]
struct ShapeVerdict {
    /// Of the records that it is about.
    digest: u64,
    appended: AppendedFields,
    mismatch: Option<Box<TypeMismatch>>,
}

/// What the guard has to write without a write of the application.
enum Upkeep {
    Record,
    /// The records describe no row, and no other member uses them.
    RemoveRecords,
}

impl ShapeGuard {
    pub(super) fn new(
        types: GuardedTypes,
        store: &Arc<Store>,
        records: &TableName,
        rows: Option<(TableName, DefaultsCheck)>,
    ) -> Self {
        Self {
            row_key: types.record.row_key(),
            types,
            store: Arc::downgrade(store),
            records: store.table(records),
            rows,
            readable_at: AtomicU64::new(NO_DIGEST),
            writable_at: AtomicU64::new(NO_DIGEST),
            has_written_record: AtomicBool::new(false),
            verdict: RwLock::default(),
        }
    }

    /// Whether rows can be read. Call this after a row was fetched: its record is merged before it.
    #[inline]
    pub(crate) fn check(&self) -> Result<(), Box<TypeMismatch>> {
        if self.records.digest() == self.readable_at.load(Ordering::Relaxed) { Ok(()) } else { self.check_anew() }
    }

    #[cold]
    fn check_anew(&self) -> Result<(), Box<TypeMismatch>> {
        self.with_verdict(|verdict| {
            if let Some(mismatch) = &verdict.mismatch {
                return Err(mismatch.clone());
            }
            self.readable_at.store(verdict.digest, Ordering::Relaxed);
            Ok(())
        })
    }

    pub(super) fn appended_fields(&self) -> AppendedFields {
        self.with_verdict(|verdict| verdict.appended)
    }

    fn with_verdict<R>(&self, read: impl FnOnce(&ShapeVerdict) -> R) -> R {
        let digest = self.records.digest();
        let known = self.verdict.read().ignore_poison();
        if known.digest == digest {
            return read(&known);
        }
        drop(known);
        let records = ShapeRecord::all_in(&self.records, &self.types.record.shape.form);
        let conflicts = find_conflicts(&self.types.record, &records);
        let mut mismatch = conflicts
            .first()
            .map(|(_, difference)| TypeMismatch::new(&self.types.subject, difference.clone(), self.types.remedy));
        if let Some(mismatch) = mismatch.as_mut().filter(|_| self.types.has_override) {
            mismatch.offer_override(conflicts.iter().map(|(record, _)| record.stored_types()).collect());
        }
        let verdict = ShapeVerdict { digest, appended: self.types.record.shape.appended_fields(&records), mismatch };
        let result = read(&verdict);
        *self.verdict.write().ignore_poison() = verdict;
        result
    }

    /// Compares two pairs of types of one program, which a table without records cannot do.
    pub(super) fn check_beside(&self, other: &Self) -> Result<(), Box<TypeMismatch>> {
        let records = if self.records.is_empty() { std::slice::from_ref(&other.types.record) } else { &[] };
        let conflict = find_conflicts(&self.types.record, records).pop();
        conflict.map_or(Ok(()), |(_, difference)| {
            Err(TypeMismatch::new(&self.types.subject, difference, self.types.remedy))
        })
    }

    /// As [`check`](Self::check), and that appended fields have defaults. Only rows can show that.
    pub(crate) fn check_with_defaults(&self) -> Result<(), Box<TypeMismatch>> {
        self.check()?;
        let appended = self.appended_fields();
        let Some((rows, check_defaults)) = self.rows.as_ref().filter(|_| appended.fewest.is_some()) else {
            return Ok(());
        };
        let Some(store) = self.store.upgrade() else { return Ok(()) };
        let sample = store.table(rows).snapshot().into_filter_map(Record::value_handle).take(SAMPLE_ROWS);
        let mut missing = sample.filter_map(|row| catch_panic(|| check_defaults(&row, appended)).ok()?);
        missing.next().map_or(Ok(()), |index| {
            Err(self.refuse_new_field(index, "has no default", "give it `#[serde(default)]`, or make it an `Option`"))
        })
    }

    fn refuse_new_field(&self, index: usize, problem: &str, remedy: &str) -> Box<TypeMismatch> {
        let difference = format!("the appended field `{}` {problem}", self.types.record.shape.field_name(index));
        TypeMismatch::new(&self.types.subject, difference, remedy)
    }

    /// A mismatch for which this node should get no traffic. Of two recorded shapes, the later one is at fault.
    pub(super) fn refusal(&self, store: &Store) -> Option<Box<TypeMismatch>> {
        let mismatch = self.check_with_defaults().err()?;
        let Some(own) = self.own_record(store).filter(|_| self.check().is_err()) else { return Some(mismatch) };
        let records = self.records.snapshot().into_filter_map(|row| {
            let record = ShapeRecord::decode(row.value()?)?;
            (row.meta().written_at() < own.meta().written_at()).then_some(record)
        });
        let older: Vec<_> = records.collect();
        (!find_conflicts(&self.types.record, &older).is_empty()).then_some(mismatch)
    }

    fn own_record(&self, store: &Store) -> Option<Record> {
        if self.records.name().is_owner() {
            return self.records.record(&encode_owner_row_key(store.replica(), &self.row_key));
        }
        self.records.record(&self.row_key)
    }

    /// Refuses a write that others would misread, and records the shape before the first one.
    #[inline]
    pub(crate) fn admit_write(&self, store: &Store, now: Now, creation: &Weak<LoneCreation>) -> Result<(), WriteError> {
        if self.records.digest() == self.writable_at.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.admit_write_after_change(store, now, creation)
    }

    #[inline(never)]
    fn admit_write_after_change(
        &self,
        store: &Store,
        now: Now,
        creation: &Weak<LoneCreation>,
    ) -> Result<(), WriteError> {
        if self.records.is_empty() && !self.may_record(store) {
            if store.is_local() {
                self.writable_at.store(0, Ordering::Relaxed);
            }
            return Ok(());
        }
        self.record_before_write(store, now, creation.upgrade())
    }

    /// Only a disk can bring rows of other types to a local table. A node that has not joined can write no row.
    #[inline]
    fn may_record(&self, store: &Store) -> bool {
        if store.is_local() {
            return store.is_durable(self.records.name().application_name());
        }
        store.is_open() || self.records.name().is_owner()
    }

    #[cold]
    fn record_before_write(
        &self,
        store: &Store,
        now: Now,
        creation: Option<Arc<LoneCreation>>,
    ) -> Result<(), WriteError> {
        if self.check().is_err() {
            self.tend(store, now);
        }
        let digest = self.records.digest();
        self.check().map_err(RowError::from)?;
        // The record of initial rows is removed with them if their creation loses, so ordinary rows need their own.
        let own = self.own_record(store);
        if own.as_ref().is_some_and(|own| own.meta().creation_time().is_none() && !self.must_repeat(own, store, now)) {
            self.writable_at.store(digest, Ordering::Relaxed);
            return Ok(());
        } else if own.is_some() && creation.is_some() {
            return Ok(());
        }
        self.check_with_defaults().map_err(RowError::from)?;
        if self.records.name().is_owner() {
            store.put_own(now, self.records.name(), &self.row_key, &self.types.record.encode())?;
            return Ok(());
        }
        store.transact(now, |writer| {
            writer.creation = creation;
            // A record may have arrived since the check.
            self.check().map_err(RowError::from)?;
            Ok(self.put_record(writer)?)
        })
    }

    /// Whether a row of this node could overtake the record. A receiver looks only at the gaps of the row's author.
    fn must_repeat(&self, record: &Record, store: &Store, now: Now) -> bool {
        !self.has_written_record.load(Ordering::Acquire) && store.is_new_record_of_peer(record, now)
    }

    fn put_record(&self, writer: &mut StoreTransaction<'_>) -> Result<(), StoreWriteError> {
        writer.put(&self.records, &self.row_key, &self.types.record.encode(), None)?;
        self.has_written_record.store(true, Ordering::Release);
        Ok(())
    }

    fn upkeep(&self, store: &Store) -> Option<Upkeep> {
        let (rows, _) = self.rows.as_ref()?;
        if !store.table(rows).is_empty() {
            let is_due = self.own_record(store).is_none() && self.may_record(store);
            return (is_due && self.check_with_defaults().is_ok()).then_some(Upkeep::Record);
        }
        let name = self.records.name().application_name();
        let is_used_elsewhere =
            || store.declared_tables().any(|(member, table)| member != store.replica() && table == name);
        // The disk of another node may still bring rows.
        let is_drained = store.is_local() || !store.is_durable(name);
        (self.check().is_err() && is_drained && !is_used_elsewhere()).then_some(Upkeep::RemoveRecords)
    }

    /// Does now what the engine would do within a second.
    pub(super) fn tend(&self, store: &Store, now: Now) {
        // A local table may have become durable.
        self.writable_at.store(NO_DIGEST, Ordering::Relaxed);
        if self.upkeep(store).is_some() {
            // It fails if the node is not ready, or is leaving.
            let _ = store.transact(now, |writer| self.compact(&self.records, writer));
        }
    }
}

impl Compactor for ShapeGuard {
    fn has_work(&self) -> bool {
        self.store.upgrade().is_some_and(|store| store.is_ready() && self.upkeep(&store).is_some())
    }

    fn compact(&self, _: &StoredTable, writer: &mut StoreTransaction<'_>) -> Result<(), StoreWriteError> {
        match self.store.upgrade().and_then(|store| self.upkeep(&store)) {
            Some(Upkeep::Record) => self.put_record(writer)?,
            Some(Upkeep::RemoveRecords) => {
                let form = &self.types.record.shape.form;
                for (key, row) in self.records.snapshot().iter() {
                    if ShapeRecord::decode(&row).is_some_and(|record| record.shape.form == *form) {
                        writer.remove(&self.records, &key)?;
                    }
                }
            }
            None => {}
        }
        Ok(())
    }
}

impl std::fmt::Debug for ShapeGuard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ShapeGuard").field(&self.types.subject).finish()
    }
}
