//! Export and import of tables.

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Cluster;
use crate::backup::{BackupError, BackupSource, BackupSummary, Export, Import, replace_file};
use crate::cluster::load::free_memory_bytes;
use crate::driver::Ended;
use crate::engine::{Command, Denial, ImportBatch, Reply};
use crate::roles::QUEUE_PREFIX;
use crate::store::{ImportCounts, Record, Row, TableCreationRecord, TableName};
use crate::util::tasks::spawn_blocking;
use crate::values::entity_state::kept_row::{KeptKey, kept_table_name};
use crate::values::shares::backup_shares::SkippedState;
use crate::values::{Encoding as _, Named, TypeMismatch, encode_key};
use crate::wire;

/// The error returned when [`Cluster::export`] fails to write a complete backup.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ExportError {
    /// This node has not finished its initial sync, so the backup would be incomplete.
    #[error("this node is not ready yet; wait for `Cluster::wait_ready` first")]
    NotReady,
    /// This node has no replicated table with this name.
    #[error("this node has no replicated table {0:?}; check the name (local tables are not exported)")]
    UnknownTable(String),
    /// The operating system or the writer reported an error.
    #[error("the backup cannot be written: {0}; check the path, its permissions and the free disk space")]
    Io(#[from] io::Error),
    /// This node has stopped or is shutting down.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// The error returned by [`Cluster::import`] and [`Cluster::restore`]. Both operations are safe to retry.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ImportError {
    /// The backup was rejected. No row was written, unless the reader failed or its data changed after verification.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// This node is not ready, or is leaving the cluster.
    #[error(transparent)]
    Denied(Denial),
    /// This node has stopped or is shutting down.
    #[error("this node has stopped or is shutting down: {0}; try again on another node")]
    Gone(Ended),
    /// The types of a table have changed since the backup, and would misread its rows. Nothing was imported.
    #[error(transparent)]
    TypesDiffer(#[from] Box<TypeMismatch>),
    /// The backup does not contain a requested table. No row was written.
    #[error(
        "the backup has no table {0:?}; check the name (a backup includes an empty table only if the table is durable)"
    )]
    UnknownTable(String),
    /// The rows would not fit into this node's memory. No row was written. Free memory is checked only on Linux.
    #[error(
        "the backup needs about {} MiB of memory, but this node has only {} MiB free, so nothing was changed; give all \
         nodes more memory, or restore fewer tables",
        .needed.div_ceil(1 << 20),
        .free >> 20
    )]
    #[non_exhaustive]
    NotEnoughMemory {
        /// The estimated memory that the rows need, in bytes.
        needed: u64,
        /// The memory available within the host, cgroup and process limits, in bytes.
        free: u64,
    },
}

/// # Export and import
impl Cluster {
    /// Writes a backup of the named replicated tables, or of all replicated tables if `tables` is empty. Returns the
    /// writer and a summary of the backup.
    ///
    /// The backup is a point-in-time snapshot of this node's copy of the tables, whether or not they are durable. Reads
    /// and writes continue during the export. The backup contains neither local tables nor roles, and is not encrypted.
    /// No data directory is needed.
    ///
    /// The writer may block, because it runs on a blocking thread.
    ///
    /// # Errors
    ///
    /// Returns an [`ExportError`] if this node is not ready or has stopped, if a table is unknown, or if writing fails.
    /// An import rejects the partial output.
    ///
    /// # Cancel safety
    ///
    /// Cancelling does not affect the tables. Once writing has started, it continues even if the future is dropped.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let limits = cluster.table::<String, unisono::Lww<u32>>("limits")?;
    /// limits.insert("cars", &100)?;
    /// let (backup, summary) = cluster.export(Vec::new(), &["limits"]).await?;
    /// assert_eq!(summary.rows, 1);
    /// assert!(!backup.is_empty());
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("backup", "dump"))]
    pub async fn export<W: Write + Send + 'static>(
        &self,
        mut writer: W,
        tables: &[&str],
    ) -> Result<(W, BackupSummary), ExportError> {
        let export = self.begin_export(tables).await?;
        let write = move || Ok(export.write(&mut writer).map(|summary| (writer, summary))?);
        // Another thread would make a simulation depend on the machine.
        if self.node.is_simulated.load(Ordering::Relaxed) { write() } else { run_blocking(write).await }
    }

    /// Writes a backup like [`export`](Self::export), to a file that only its owner can read.
    ///
    /// The backup is written to a temporary file next to `path`, synced, and then renamed. So a failed export leaves an
    /// existing file untouched.
    ///
    /// # Errors
    ///
    /// Returns an [`ExportError`] in the same cases as `export`, and if `path` exists but is not a regular file.
    ///
    /// # Cancel safety
    ///
    /// Once writing has started, the export completes and replaces the file even if the future is dropped.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let limits = cluster.table::<String, unisono::Lww<u32>>("limits")?;
    /// limits.insert("cars", &100)?;
    /// let path = std::env::temp_dir().join(format!("limits-{}.backup", std::process::id()));
    /// cluster.export_file(&path, &["limits"]).await?;
    ///
    /// limits.insert("cars", &0)?;
    /// cluster.restore_file(&path, &["limits"]).await?;
    /// assert_eq!(limits.get("cars"), Some(100));
    /// # std::fs::remove_file(path)?;
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn export_file(&self, path: impl AsRef<Path>, tables: &[&str]) -> Result<BackupSummary, ExportError> {
        let path = path.as_ref().to_owned();
        let export = self.begin_export(tables).await?;
        run_blocking(move || Ok(replace_file(&path, |file| export.write(file))?)).await
    }

    /// Merges a backup into the cluster's tables. The backup may come from a cluster with a different name.
    ///
    /// The reader is read twice from its current position, on a blocking thread. The first pass verifies the whole
    /// backup, so nothing is imported from a backup that is corrupt or does not fit into memory. The rows then appear
    /// in batches, as writes of this node. Call [`wait_replicated`](Self::wait_replicated) or
    /// [`wait_durable`](Self::wait_durable) to wait until they are replicated or on disk.
    ///
    /// - A row is imported only if it is newer than this node's row. An import removes no key, and repeating an import
    ///   changes nothing. Rows keep their expiry times.
    /// - **A removed row reappears**, unless this node still holds its tombstone. Tombstones are retained for seconds,
    ///   or while a member is offline. To undo a removal reliably, use [`restore`](Self::restore).
    /// - If a saved entity is newer than its backup, the backup's state becomes a [conflicting
    ///   version](Self::kept_versions), without its alarm and outbox, unless it is known to be an earlier state of the
    ///   same entity. If you dismiss that version, another import adds it again.
    /// - A counter that was removed and recreated before the export loses its counts from before the removal.
    /// - Counter increments are never counted twice. An existing counter is skipped if the backup is at least ten days
    ///   old, or if both the backup and the table may contain counts of stopped processes that were compacted into one
    ///   row more than ten days ago.
    /// - A table that was durable at the export becomes durable. Importing a server's table keeps the server's
    ///   [`created`](crate::DistrServer::created) callback from running, so import before you [serve](Self::serve) it.
    /// - Quotas and the limit on the number of tables do not apply, just as for rows from other members. A row with a
    ///   timestamp far in the future keeps that timestamp, but does not advance this node's clock; a later write still
    ///   replaces the row.
    ///
    /// # Errors
    ///
    /// Returns an [`ImportError`] if the backup is unreadable, invalid or too large for this node's memory, or if this
    /// node is not ready, is leaving or has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, only some rows may have been imported. Import again to
    /// get the rest.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let limits = cluster.table::<String, unisono::Lww<u32>>("limits")?;
    /// limits.insert("cars", &100)?;
    /// let (backup, _) = cluster.export(Vec::new(), &["limits"]).await?;
    ///
    /// limits.insert("cars", &120)?;
    /// let counts = cluster.import(std::io::Cursor::new(backup)).await?;
    /// assert_eq!((counts.not_newer, limits.get("cars")), (1, Some(120))); // the newer row wins
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn import<R: Read + Seek + Send + 'static>(&self, reader: R) -> Result<ImportCounts, ImportError> {
        let source = self.open_backup(reader, &[]).await?;
        for (table, records) in &source.shapes {
            self.node.context.tables.check_import(table, records)?;
        }
        self.check_free_memory(source.memory.bytes()).await?;
        let log = &self.node.event_log;
        log.log_request(&format!("this node was asked to import {}", source.summary), None);
        let import = Import::new(source, Arc::clone(&self.node.context.store), self.node.context.now());
        let result = self.import_batches(import).await;
        match &result {
            Ok(counts) => log.log_request("the import is complete", Some(&counts.to_string())),
            Err(why) => log.log_request("the import failed", Some(&why.to_string())),
        }
        result
    }

    /// Merges a backup file into the cluster's tables, like [`import`](Self::import).
    ///
    /// # Errors
    ///
    /// Returns an [`ImportError`] in the same cases as `import`, and if the file cannot be opened.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, only some rows may have been imported. Import again to
    /// get the rest.
    pub async fn import_file(&self, path: impl AsRef<Path>) -> Result<ImportCounts, ImportError> {
        self.import(open_backup_file(path.as_ref().to_owned()).await?).await
    }

    /// Takes the snapshot of an export.
    pub(crate) async fn begin_export(&self, tables: &[&str]) -> Result<Export, ExportError> {
        let context = &self.node.context;
        let name =
            |reply| if let Reply::EngineMetrics(engine_metrics) = reply { Some(engine_metrics.cluster) } else { None };
        let asked = self.query_engine(Duration::MAX, |request| Command::EngineMetrics { request }, name).await;
        let cluster = asked.map_err(|_| ExportError::Gone(context.node_end_reason()))?;
        if !context.store.is_ready() {
            return Err(ExportError::NotReady);
        }
        Export::new(&context.store, context.now(), cluster, tables)
            .map_err(|name| ExportError::UnknownTable(name.into()))
    }

    async fn import_batches<R>(&self, mut import: Import<R>) -> Result<ImportCounts, ImportError>
    where
        R: Read + Seek + Send + 'static,
    {
        let mut counts = ImportCounts::default();
        loop {
            let batch;
            let now = self.node.context.now();
            (batch, import) = self.run_backup_step(move || Ok((import.next_batch(now)?, import))).await?;
            let Some(batch) = batch else {
                counts += import.skipped;
                return Ok(counts);
            };
            counts += self.import_batch(batch).await?;
            let kept: Vec<_> = import.skipped_states.drain(..).filter_map(|state| self.kept_row(&state)).collect();
            if !kept.is_empty() {
                counts.kept_states += self.import_rows(&kept).await?.imported;
            }
        }
    }

    /// `None` for a job: the one that has its id stays, as after an enqueue.
    fn kept_row(&self, SkippedState { row, key, version }: &SkippedState) -> Option<Row> {
        let entity = row.table.application_name().strip_prefix("entity:").filter(|it| !it.starts_with(QUEUE_PREFIX))?;
        let named_key = self.node.extensions.entity_key_with_names(entity, key);
        let (id, value) =
            named_key.as_deref().map_or(KeptKey::ByPosition(key), KeptKey::WithNames).row(version).ok()?;
        let table = TableName::new(format!("{}|{}", kept_table_name(entity), Named::SUFFIX?)).ok()?;
        Some(Row::from_owned_record(table, Record::new(&encode_key(&id).ok()?, row.entry.meta(), &value)))
    }

    /// Checks a backup, that it has these tables, and that this node is ready.
    pub(super) async fn open_backup<R>(&self, reader: R, tables: &[&str]) -> Result<BackupSource<R>, ImportError>
    where
        R: Read + Seek + Send + 'static,
    {
        let store = Arc::clone(&self.node.context.store);
        let names: Vec<_> = tables.iter().map(|name| (*name).to_owned()).collect();
        let source = self.run_backup_step(move || Ok(BackupSource::open(reader, &names, &store)?)).await?;
        if let Some(unknown) = tables.iter().find(|name| !source.has_table(name)) {
            return Err(ImportError::UnknownTable((*unknown).to_owned()));
        }
        // The rows that the backup is compared with must be those of the cluster.
        self.import_rows(&[]).await?;
        Ok(source)
    }

    /// A simulated host has no limit.
    pub(super) async fn check_free_memory(&self, needed: u64) -> Result<(), ImportError> {
        if self.node.is_simulated.load(Ordering::Relaxed) {
            return Ok(());
        }
        match self.run_backup_step(|| Ok(free_memory_bytes())).await? {
            Some(free) if free < needed => Err(ImportError::NotEnoughMemory { needed, free }),
            _ => Ok(()),
        }
    }

    /// Runs a step that may block. A simulated host uses no other thread, so that a seed always gives the same run.
    pub(super) async fn run_backup_step<T: Send + 'static>(
        &self,
        step: impl FnOnce() -> Result<T, ImportError> + Send + 'static,
    ) -> Result<T, ImportError> {
        if self.node.is_simulated.load(Ordering::Relaxed) {
            return step();
        }
        spawn_blocking(step).await.map_err(|why| BackupError::Io(why.into()))?
    }

    pub(super) async fn import_batch(&self, batch: Vec<Row>) -> Result<ImportCounts, ImportError> {
        let (mut records, rows): (Vec<_>, Vec<_>) = batch.into_iter().partition(Row::is_creation_record);
        let counts = self.import_rows(&rows).await?;
        if !records.is_empty() {
            for record in &mut records {
                self.point_at_own_writes(record);
            }
            self.import_rows(&records).await?;
        }
        Ok(counts)
    }

    async fn import_rows(&self, rows: &[Row]) -> Result<ImportCounts, ImportError> {
        let answer = |reply| match reply {
            Reply::Imported(counts) => Some(Ok(counts)),
            Reply::Denied(why) => Some(Err(ImportError::Denied(why))),
            _ => None,
        };
        let rows = ImportBatch::new(rows);
        let asked = self.query_engine(Duration::MAX, |request| Command::Import { request, rows }, answer).await;
        asked.unwrap_or_else(|_| Err(ImportError::Gone(self.node.context.node_end_reason())))
    }

    /// Lets a creation record name the writes of this replica, so that a server on another member waits for the
    /// imported rows. A record of a later version stays as it is.
    fn point_at_own_writes(&self, row: &mut Row) {
        let store = &self.node.context.store;
        if let Some(Ok(record)) = row.entry.value.as_deref().map(wire::decode::<TableCreationRecord>) {
            let replica = store.replica();
            let record = TableCreationRecord { replica, writes: store.contiguous_seq(replica), ..record };
            row.entry.value = Some(wire::encode(&record)[..].into());
        }
    }
}

pub(super) async fn open_backup_file(path: PathBuf) -> Result<File, BackupError> {
    Ok(run_blocking(move || File::open(path)).await?)
}

async fn run_blocking<T: Send + 'static, E: From<io::Error> + Send + 'static>(
    call: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, E> {
    spawn_blocking(call).await.map_err(io::Error::from)?
}
