//! Makes tables equal to a backup.

use std::io::{self, Read, Seek};
use std::path::Path;
use std::sync::Arc;

use super::Cluster;
use super::backup::{ImportError, open_backup_file};
use crate::backup::{BackupRestore, RestoreReport};
use crate::engine::Denial;
use crate::store::StoreWriteError;
use crate::values::shares::restored_shares::RestoreWriteError;

impl Cluster {
    /// Makes the tables with these names equal to a backup, or all tables of the backup if `tables` is empty.
    ///
    /// **What was written to these tables since the export is lost.** [`preview_restore`](Self::preview_restore) says
    /// how much that is, and [`import`](Self::import) merges instead.
    ///
    /// Each row of the backup is written anew, with its former expiry. So it wins over every earlier write and removal,
    /// also one on a node that is away. Then the other rows of the tables are removed. Keys, elements and shares that
    /// this node has not seen at the beginning stay, as with [`Table::clear`](crate::Table::clear). Readers see the
    /// tables change key by key. Call [`wait_replicated`](Self::wait_replicated) or
    /// [`wait_durable`](Self::wait_durable) to know that the result is safe.
    ///
    /// The reader, the checks, quotas, durable tables and the tables of servers are treated as by an import.
    ///
    /// # Errors
    ///
    /// [`ImportError`]. Not cancel safe: a part of the rows may be restored. Restore again for the rest.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-restore").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let limits = cluster.table::<String, unisono::Lww<u32>>("limits")?;
    /// limits.insert("cars", &100)?;
    /// let (backup, _) = cluster.export(Vec::new(), &[]).await?;
    ///
    /// limits.clear()?;
    /// let report = cluster.restore(std::io::Cursor::new(backup), &["limits"]).await?;
    /// assert_eq!((report.total().added, limits.get("cars")), (1, Some(100)));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn restore<R>(&self, reader: R, tables: &[&str]) -> Result<RestoreReport, ImportError>
    where
        R: Read + Seek + Send + 'static,
    {
        let restore = self.begin_restore(reader, tables, false).await?;
        let log = &self.node.event_log;
        log.push_entry(&format!("this node was asked to restore {}", restore.source.summary), None);
        let result = self.run_restore(restore).await;
        match &result {
            Ok(report) => log.push_entry("the restore is complete", Some(&report.total().to_string())),
            Err(why) => log.push_entry("the restore failed", Some(&why.to_string())),
        }
        result
    }

    /// As [`restore`](Self::restore), from a file.
    ///
    /// # Errors
    ///
    /// [`ImportError`].
    pub async fn restore_file(&self, path: impl AsRef<Path>, tables: &[&str]) -> Result<RestoreReport, ImportError> {
        self.restore(open_backup_file(path.as_ref().to_owned()).await?, tables).await
    }

    /// Says what [`restore`](Self::restore) would add, change and remove now. It changes nothing, and is cancel safe.
    ///
    /// # Errors
    ///
    /// The [`ImportError`] with which a restore would be refused.
    #[doc(alias = "dry_run")]
    pub async fn preview_restore<R>(&self, reader: R, tables: &[&str]) -> Result<RestoreReport, ImportError>
    where
        R: Read + Seek + Send + 'static,
    {
        let preview = self.begin_restore(reader, tables, true).await?;
        self.run_restore(preview).await
    }

    async fn begin_restore<R>(
        &self,
        reader: R,
        tables: &[&str],
        is_preview: bool,
    ) -> Result<BackupRestore<R>, ImportError>
    where
        R: Read + Seek + Send + 'static,
    {
        let source = self.open_backup(reader, tables).await?;
        let store = Arc::clone(&self.node.context.store);
        let restore = self.run_backup_step(move || Ok(BackupRestore::new(source, store, is_preview))).await?;
        self.check_free_memory(restore.source.memory.bytes()).await?;
        Ok(restore)
    }

    async fn run_restore<R>(&self, mut restore: BackupRestore<R>) -> Result<RestoreReport, ImportError>
    where
        R: Read + Seek + Send + 'static,
    {
        loop {
            let system_rows;
            let now = self.node.context.now();
            let step = move || Ok((restore.step(now, from_write_error)?, restore));
            (system_rows, restore) = self.run_backup_step(step).await?;
            let Some(system_rows) = system_rows else { return Ok(restore.into_report()) };
            if !restore.is_preview {
                // Also without rows: the answer shows that the engine runs, and keeps up with the writes.
                self.import_batch(system_rows).await?;
            }
        }
    }
}

fn from_write_error(why: RestoreWriteError) -> ImportError {
    match why {
        RestoreWriteError::Store(StoreWriteError::NotReady) => ImportError::Denied(Denial::NotReady),
        RestoreWriteError::Store(StoreWriteError::Closed) => ImportError::Denied(Denial::Leaving),
        why => ImportError::Backup(io::Error::new(io::ErrorKind::InvalidData, why).into()),
    }
}
