//! Fills the [log for the disk](crate::store::state::disk_log), and takes the content of each commit from it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::crdt::{CausalContext, Record, RowKey};
use crate::store::Store;
use crate::store::rows::row::{Row, TableName};
use crate::store::rows::shard::Shard;
use crate::store::state::core::StoreState;
use crate::store::state::disk_log::{Checkpoint, CommitDue, DiskChanges, DiskWaker, RestorePhase};
use crate::store::state::durable::CREATION_RECORDS;
use crate::time::Now;

/// A checkpoint is written at least this often, because its stamp says whether the disk is stale.
const CHECKPOINT_INTERVAL_MS: u64 = 3_600_000;

impl StoreState {
    /// Notes the present record of a key for the disk, if there is one and the row is durable.
    #[inline]
    pub(in crate::store) fn log_for_disk(&mut self, table: &TableName, key: &[u8], record: Option<&Record>) {
        if let Some(log) = self.disk_log.as_mut().filter(|_| self.durability.is_durable(table, key)) {
            let key = record.map_or_else(|| RowKey::from(key), Record::key_handle);
            log.push((table.clone(), key, record.cloned()), &self.stats);
        }
    }
}

impl Store {
    /// Sets the function that says that [`take_disk_changes`](Self::take_disk_changes) has something to return.
    pub fn on_disk_changes(&self, waker: DiskWaker) {
        self.lock().disk_log.get_or_insert_default().waker = Some(waker);
    }

    /// Sets the function that is called instead while all changes may wait for the commit interval.
    pub fn on_deferrable_disk_changes(&self, waker: DiskWaker) {
        self.lock().disk_log.get_or_insert_default().deferred_waker = Some(waker);
    }

    /// Lets the saved versions in this table wait for the commit interval: their type does not wait for the disk.
    /// Call this only for a store with a disk, which may be attached later.
    pub(crate) fn allow_deferred_saves(&self, table: &str) {
        self.lock().disk_log.get_or_insert_default().deferrable_saved_tables.insert(table.as_bytes().into());
    }

    /// Takes what the disk lacks; `None` if that is nothing. Commit all of it or nothing.
    pub fn take_disk_changes(&self, now: Now) -> Option<DiskChanges> {
        let mut core = self.lock();
        let log = core
            .disk_log
            .as_mut()
            .filter(|log| log.phase == RestorePhase::Done && log.due != CommitDue::Never && log.stale_age.is_none())?;
        let (mut rows, new_tables) = (std::mem::take(&mut log.rows), std::mem::take(&mut log.new_tables));
        let (replaces_all, addresses) = (std::mem::take(&mut log.replaces_all), log.addresses.clone());
        log.bytes = 0;
        log.due = CommitDue::Never;
        let has_list = std::mem::take(&mut log.list.is_changed) || replaces_all;
        log.list.is_committing_joiner = std::mem::take(&mut log.list.has_joiner);
        let down_disks = log.list.down.as_ref().filter(|_| has_list).cloned();
        let disk_list = (has_list && core.is_replicated).then(|| self.disk_list_records());
        let mut shards: Vec<(TableName, Arc<Shard>)> = Vec::new();
        for table in if replaces_all || !new_tables.is_empty() { self.all_tables() } else { Vec::new() } {
            let name = table.name();
            let is_new = new_tables.iter().any(|new| name.as_str().split('|').next().map(str::as_bytes) == Some(new));
            if name.is_reserved() && (replaces_all || name.as_str() == CREATION_RECORDS) {
                let records = table.snapshot().into_filter_map(|record| Some(record.clone()));
                let durable = records.filter(|record| core.durability.is_durable(name, record.key()));
                rows.extend(durable.map(|record| (name.clone(), record.key_handle(), Some(record))));
            } else if is_new || (replaces_all && core.durability.is_durable(name, &[])) {
                shards.extend(table.snapshot_shards().map(|shard| (name.clone(), shard)));
            }
        }
        let mut context = core.context.clone();
        context.join(&core.durability.past_context);
        let stamp = core.clock.last_stamp().max(core.clock.estimated_cluster_time(now));
        let checkpoint = Checkpoint { replica: core.replica, context, floor: core.gc_floor, stamp, addresses };
        let types = self.take_types_for_disk(&core, &rows, replaces_all || !new_tables.is_empty());
        drop(core);
        for (table, shard) in shards {
            rows.extend(shard.iter().map(|record| (table.clone(), record.key_handle(), Some(record.clone()))));
        }
        Some(DiskChanges { replaces_all, rows, checkpoint, types, disk_list, down_disks })
    }

    /// Makes the next changes replace everything on the disk: a commit has failed.
    pub fn rewrite_disk(&self) {
        if let Some(log) = &mut self.lock().disk_log {
            log.replace_all();
            log.due = CommitDue::Now;
        }
    }

    /// Asks the writer to set the file aside as stale, or with `None` says that it has done so.
    pub fn set_stale_disk_age(&self, age: Option<Duration>) {
        self.lock().disk_log.get_or_insert_default().stale_age = age;
    }

    /// The age of the file, if it is to be set aside as stale.
    pub fn stale_disk_age(&self) -> Option<Duration> {
        self.lock().disk_log.as_ref()?.stale_age
    }

    /// Whether this row belongs on a disk, and this store has one.
    pub fn is_kept_on_disk(&self, row: &Row) -> bool {
        let core = self.lock();
        core.disk_log.is_some() && core.durability.is_durable(&row.table, &row.key)
    }

    /// Notes that only the disk keeps the durable rows whose dots this context lacks.
    pub(crate) fn rely_on_disk_beyond(&self, context: CausalContext) {
        if let Some(log) = &mut self.lock().disk_log {
            log.writes_needing_no_disk = Some(context);
        }
    }

    /// The context of [`Self::rely_on_disk_beyond`]; `None` if no row depends on the disk.
    pub(crate) fn writes_needing_no_disk(&self) -> Option<CausalContext> {
        self.lock().disk_log.as_ref()?.writes_needing_no_disk.clone()
    }

    /// How many changes wait for the disk. If all rows are to be written, the number of rows in the store.
    pub fn disk_backlog(&self) -> u64 {
        let core = self.lock();
        let all = core.stats.live + core.stats.tombstones;
        core.disk_log.as_ref().map_or(0, |log| if log.replaces_all { all } else { log.rows.len() as u64 })
    }

    /// Asks for a checkpoint if the addresses have changed, or an hour has passed. Call this periodically, and when
    /// members change.
    pub fn refresh_checkpoint(&self, now: Now, addresses: impl FnOnce() -> Vec<SocketAddr>) {
        let mut core = self.lock();
        let time = core.clock.estimated_cluster_time(now);
        let Some(log) = &mut core.disk_log else { return };
        let mut addresses = addresses();
        if addresses.is_empty() {
            // This node may have the address of its only former peer now. A disk without addresses is never stale.
            addresses.clone_from(&log.addresses);
        }
        if addresses != log.addresses || time.as_millis() >= log.last_checkpoint.as_millis() + CHECKPOINT_INTERVAL_MS {
            (log.addresses, log.last_checkpoint) = (addresses, time);
            log.mark_due();
        }
    }
}
