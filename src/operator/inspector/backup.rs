//! The routes that stream a backup out of the node and into it.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::time::Duration;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::Query;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use super::access::BACKUP_CONTENT_TYPE;
use super::state::{InspectorApiError, InspectorStateExtractor};
use crate::backup::{BackupError, create_unnamed_file};
use crate::cluster::handle::{ExportError, ImportError};
use crate::cluster::table::WaitError;

/// How many blocks of an export wait for the client.
const MAX_WAITING_BLOCKS: usize = 4;

/// How long an import or a restore waits for the disk of the node after its last row.
const IMPORT_FLUSH_TIMEOUT: Duration = Duration::from_secs(120);

/// Passes each write on to the body of a response. It blocks while the client is slow.
struct ResponseBodyWriter(mpsc::Sender<io::Result<Bytes>>);

impl Write for ResponseBodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes))).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) async fn get_export(
    shared: InspectorStateExtractor,
    parameters: Query<Vec<(String, String)>>,
) -> Result<impl IntoResponse, InspectorApiError> {
    shared.check_shows_rows()?;
    if let Some((name, _)) = parameters.iter().find(|(name, _)| name != "table") {
        return Err(InspectorApiError::bad_request(format!("unknown parameter `{name}`; use `table=NAME`")));
    }
    let tables: Vec<_> = parameters.iter().map(|(_, table)| table.as_str()).collect();
    // An export holds a thread and a snapshot for as long as its client takes.
    let slot = shared.stream_slots.clone().try_acquire_owned();
    let slot =
        slot.map_err(|_| InspectorApiError::unavailable("too many exports and live views are open; close some"))?;
    let export = shared.cluster.begin_export(&tables).await.map_err(|why| match why {
        ExportError::UnknownTable(_) => InspectorApiError::bad_request(why),
        _ => InspectorApiError::unavailable(why),
    })?;
    let (blocks, body) = mpsc::channel(MAX_WAITING_BLOCKS);
    spawn_blocking(move || {
        // This fails only if the client has hung up.
        let _ = export.write(ResponseBodyWriter(blocks));
        drop(slot);
    });
    Ok(([(header::CONTENT_TYPE, BACKUP_CONTENT_TYPE)], Body::from_stream(ReceiverStream::new(body))))
}

pub(super) async fn post_import(shared: InspectorStateExtractor, body: Body) -> Result<Json<Value>, InspectorApiError> {
    let file = spool(body).await.map_err(spool_error)?;
    let cluster = shared.cluster.clone();
    let counts = run_to_end(async move { cluster.import(file).await }).await?;
    let text = counts.to_string();
    wait_for_disk(&shared, &text).await?;
    let mut answer = json!(counts);
    answer["text"] = text.into();
    Ok(Json(answer))
}

pub(super) async fn post_restore(
    shared: InspectorStateExtractor,
    Query(parameters): Query<Vec<(String, String)>>,
    body: Body,
) -> Result<Json<Value>, InspectorApiError> {
    let file = spool(body).await.map_err(spool_error)?;
    let mut tables = Vec::new();
    let mut is_dry_run = false;
    for (name, value) in parameters {
        match (name.as_str(), value.as_str()) {
            ("table", _) => tables.push(value),
            ("dry_run", "true") => is_dry_run = true,
            ("dry_run", "false") => {}
            _ => {
                let text = format!("invalid parameter `{name}={value}`; use `table=NAME` or `dry_run=true`");
                return Err(InspectorApiError::bad_request(text));
            }
        }
    }
    let cluster = shared.cluster.clone();
    let restore = async move {
        let tables: Vec<_> = tables.iter().map(String::as_str).collect();
        if is_dry_run { cluster.preview_restore(file, &tables).await } else { cluster.restore(file, &tables).await }
    };
    let report = run_to_end(restore).await?;
    let total = report.total();
    let text =
        if is_dry_run { format!("dry run, a restore would result in: {total}") } else { format!("restored; {total}") };
    if !is_dry_run {
        wait_for_disk(&shared, &text).await?;
    }
    let mut answer = json!(report);
    answer["total"] = json!(total);
    answer["dry_run"] = is_dry_run.into();
    answer["text"] = text.into();
    Ok(Json(answer))
}

/// Runs an import or a restore, which goes on if the caller hangs up.
async fn run_to_end<T: Send + 'static>(
    task: impl Future<Output = Result<T, ImportError>> + Send + 'static,
) -> Result<T, InspectorApiError> {
    tokio::spawn(task).await.map_err(InspectorApiError::unavailable)?.map_err(|why| match why {
        ImportError::Backup(BackupError::Io(_)) => InspectorApiError::unavailable(why),
        ImportError::Backup(_) | ImportError::UnknownTable(_) | ImportError::TypesDiffer(_) => {
            InspectorApiError::bad_request(why)
        }
        ImportError::NotEnoughMemory { .. } => InspectorApiError(StatusCode::INSUFFICIENT_STORAGE, why.to_string()),
        _ => InspectorApiError::unavailable(why),
    })
}

async fn wait_for_disk(shared: &InspectorStateExtractor, counts: &str) -> Result<(), InspectorApiError> {
    match shared.cluster.wait_durable(IMPORT_FLUSH_TIMEOUT).await {
        Ok(()) | Err(WaitError::NoDataDir) => Ok(()),
        Err(why) => {
            Err(InspectorApiError::unavailable(format!("{counts}; but the changes are not on disk yet: {why}")))
        }
    }
}

fn spool_error(why: io::Error) -> InspectorApiError {
    let directory = std::env::temp_dir();
    let text = format!(
        "the node cannot store the uploaded backup in {}: {why}; check TMPDIR on that node",
        directory.display()
    );
    InspectorApiError(StatusCode::INSUFFICIENT_STORAGE, text)
}

/// Stores a body in a temporary file, because an import reads it twice. After a failure the rest of the body is still
/// read, so that the client gets the answer. A body that breaks off gives a file that the import refuses.
async fn spool(body: Body) -> io::Result<File> {
    let (mut chunks, mut file) = (body.into_data_stream(), spawn_blocking(create_unnamed_file).await?);
    while let Some(Ok(chunk)) = chunks.next().await {
        file = spawn_blocking(move || file.and_then(|mut file| file.write_all(&chunk).map(|()| file))).await?;
    }
    file.and_then(|mut file| file.rewind().map(|()| file))
}
