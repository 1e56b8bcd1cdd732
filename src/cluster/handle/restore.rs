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

/// # Restoring a backup
impl Cluster {
    /// Resets the named tables to their contents in a backup. If `tables` is empty, restores all tables in the backup.
    ///
    /// **All writes to these tables since the export are lost.** [`preview_restore`](Self::preview_restore) counts the
    /// affected rows, and [`import`](Self::import) merges a backup instead.
    ///
    /// Each row of the backup is written as a new write, with its original expiry time. So it overrides every earlier
    /// write and removal, even one on an offline node. Then the tables' other rows are removed. As with
    /// [`Table::clear`](crate::Table::clear), keys, elements and other nodes' contributions to a value that this node
    /// had not seen when the restore started are not removed. Readers see the tables change key by key. Call
    /// [`wait_replicated`](Self::wait_replicated) or [`wait_durable`](Self::wait_durable) to wait until the result is
    /// replicated or on disk.
    ///
    /// The reader, verification, quotas, durable tables and servers' tables are handled as in `import`.
    ///
    /// # Errors
    ///
    /// Returns an [`ImportError`] if the backup is unreadable, invalid, too large for this node's memory or lacks a
    /// named table, or if this node is not ready, is leaving or has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, only some rows may have been restored. Restore again
    /// to finish.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let limits = cluster.table::<String, unisono::Lww<u32>>("limits")?;
    /// limits.insert("cars", &100)?;
    /// let (backup, _) = cluster.export(Vec::new(), &[]).await?;
    ///
    /// limits.clear()?;
    /// let report = cluster.restore(std::io::Cursor::new(backup), &["limits"]).await?;
    /// assert_eq!((report.total().added, limits.get("cars")), (1, Some(100)));
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn restore<R>(&self, reader: R, tables: &[&str]) -> Result<RestoreReport, ImportError>
    where
        R: Read + Seek + Send + 'static,
    {
        let restore = self.begin_restore(reader, tables, false).await?;
        let log = &self.node.event_log;
        log.log_request(&format!("this node was asked to restore {}", restore.source.summary), None);
        let result = self.run_restore(restore).await;
        match &result {
            Ok(report) => log.log_request("the restore is complete", Some(&report.total().to_string())),
            Err(why) => log.log_request("the restore failed", Some(&why.to_string())),
        }
        result
    }

    /// Resets the named tables to their contents in a backup file, like [`restore`](Self::restore).
    ///
    /// # Errors
    ///
    /// Returns an [`ImportError`] in the same cases as `restore`, and if the file cannot be opened.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, only some rows may have been restored. Restore again
    /// to finish.
    pub async fn restore_file(&self, path: impl AsRef<Path>, tables: &[&str]) -> Result<RestoreReport, ImportError> {
        self.restore(open_backup_file(path.as_ref().to_owned()).await?, tables).await
    }

    /// Reports what [`restore`](Self::restore) would add, change and remove now, without changing anything.
    ///
    /// # Errors
    ///
    /// Returns the [`ImportError`] with which `restore` would reject the backup.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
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
    /// let report = cluster.preview_restore(std::io::Cursor::new(backup), &["limits"]).await?;
    /// assert_eq!((report.total().changed, limits.get("cars")), (1, Some(120)));
    /// # Ok(()) }).unwrap();
    /// ```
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
