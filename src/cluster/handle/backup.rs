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
use crate::values::entity_state::kept_row::{KeptKey, kept_table_name};
use crate::values::shares::backup_shares::{SkippedState, application_name};
use crate::values::{Encoding as _, Named, encode_key};
use crate::wire;

/// Why [`Cluster::export`] wrote no complete backup.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ExportError {
    /// The node has not got the rows of its cluster yet, so the backup would lack them.
    #[error("this node is not ready yet; wait for `Cluster::wait_ready` first")]
    NotReady,
    /// The node knows no replicated table of this name.
    #[error("this node has no replicated table {0:?}; check the name (local tables are not exported)")]
    UnknownTable(String),
    /// The operating system or the writer reported an error.
    #[error("the backup cannot be written: {0}; check the path, its permissions and the free disk space")]
    Io(#[from] io::Error),
    /// The node does not run any more.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// Why [`Cluster::import`] or [`Cluster::restore`] did not finish. Both can be repeated without harm.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ImportError {
    /// The backup was refused. No row was written, unless the reader failed or changed after the check.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The node is not ready, or is leaving.
    #[error(transparent)]
    Denied(Denial),
    /// The node does not run any more.
    #[error("this node has stopped or is shutting down: {0}; try again on another node")]
    Gone(Ended),
    /// A table was chosen that the backup does not hold. No row was written.
    #[error(
        "the backup has no table {0:?}; check the name (a backup includes an empty table only if the table is durable)"
    )]
    UnknownTable(String),
    /// The rows would not fit into the memory of this node. No row was written. Only Linux reports the free memory.
    #[error(
        "the backup needs about {} MiB of memory, but this node has only {} MiB free, so nothing was changed; give all \
         nodes more memory, or restore fewer tables",
        .needed.div_ceil(1 << 20),
        .free >> 20
    )]
    #[non_exhaustive]
    NotEnoughMemory {
        /// An estimate, in bytes.
        needed: u64,
        /// What the host, the cgroups and the limits of the process leave, in bytes.
        free: u64,
    },
}

impl Cluster {
    /// Writes a backup of the replicated tables with these names, or of all if `tables` is empty. Returns the writer.
    ///
    /// The backup shows all tables at one instant, as this node holds them, durable or not. Reads and writes go on
    /// meanwhile. It holds neither local tables nor roles, and it is not encrypted. This needs no data directory.
    ///
    /// The writer may block: it is used on a thread for that. Once that has begun, it goes on if the call is cancelled.
    ///
    /// # Errors
    ///
    /// [`ExportError`]. An import refuses what was written until then.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-export").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let limits = cluster.table::<String, unisono::Lww<u32>>("limits")?;
    /// limits.insert("cars", &100)?;
    /// let (backup, summary) = cluster.export(Vec::new(), &["limits"]).await?;
    /// assert_eq!(summary.rows, 1);
    ///
    /// limits.insert("cars", &120)?;
    /// let counts = cluster.import(std::io::Cursor::new(backup)).await?;
    /// assert_eq!((counts.not_newer, limits.get("cars")), (1, Some(120)));
    /// # Ok(())
    /// # }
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

    /// As [`export`](Self::export), to a file that only its owner can read.
    ///
    /// The backup is written beside `path`, synced, and then renamed. So a failed export leaves a former file as it is.
    ///
    /// # Errors
    ///
    /// [`ExportError`], also if `path` exists and is no regular file.
    pub async fn export_file(&self, path: impl AsRef<Path>, tables: &[&str]) -> Result<BackupSummary, ExportError> {
        let path = path.as_ref().to_owned();
        let export = self.begin_export(tables).await?;
        run_blocking(move || Ok(replace_file(&path, |file| export.write(file))?)).await
    }

    /// Merges a backup into the tables of the cluster. It may come from a cluster of another name.
    ///
    /// The reader is read twice from its position, on a thread that may block. The first pass checks the whole backup,
    /// so nothing is imported from one that is damaged or does not fit into memory. The rows then appear in batches, as
    /// writes of this node. Call [`wait_replicated`](Self::wait_replicated) or [`wait_durable`](Self::wait_durable) to
    /// know that they are safe.
    ///
    /// - A row is taken only if it was written later than the one that the node holds. An import removes no key, and
    ///   a second import changes nothing. Rows keep their expiry.
    /// - **A removed row comes back**, unless this node still holds its tombstone. That is for seconds, or while a
    ///   member is away. To undo a removal, use [`restore`](Self::restore).
    /// - If a saved entity was written later, the state in the backup becomes a [kept version](Self::kept_versions),
    ///   without its alarm and its outbox. That is left out if it is known to be an earlier state of this very entity.
    ///   After you dismiss it, a second import keeps it again.
    /// - A counter that was removed and begun again before the export loses the counts from before that removal.
    /// - A counter never counts twice. A key that has a value is skipped if the backup is ten days old, or if shares
    ///   that were folded longer ago may be on both sides.
    /// - A table that was durable becomes durable. The table of a server counts as created, so import before you
    ///   [serve](Self::serve) it.
    /// - Quotas and the limit of tables do not apply, as for rows of other members. A row that was written with a clock
    ///   far ahead keeps its time, and does not move the clock; a later write still replaces it.
    ///
    /// # Errors
    ///
    /// [`ImportError`]. Not cancel safe: a part of the rows may be imported. Import again for the rest.
    pub async fn import<R: Read + Seek + Send + 'static>(&self, reader: R) -> Result<ImportCounts, ImportError> {
        let source = self.open_backup(reader, &[]).await?;
        self.check_free_memory(source.memory.bytes()).await?;
        let log = &self.node.event_log;
        log.push_entry(&format!("this node was asked to import {}", source.summary), None);
        let import = Import::new(source, Arc::clone(&self.node.context.store), self.node.context.now());
        let result = self.import_batches(import).await;
        match &result {
            Ok(counts) => log.push_entry("the import is complete", Some(&counts.to_string())),
            Err(why) => log.push_entry("the import failed", Some(&why.to_string())),
        }
        result
    }

    /// As [`import`](Self::import), from a file.
    ///
    /// # Errors
    ///
    /// [`ImportError`].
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
        let entity = application_name(&row.table).strip_prefix("entity:").filter(|it| !it.starts_with(QUEUE_PREFIX))?;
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
        tokio::task::spawn_blocking(step).await.map_err(|why| BackupError::Io(why.into()))?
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
    tokio::task::spawn_blocking(call).await.map_err(io::Error::from)?
}
