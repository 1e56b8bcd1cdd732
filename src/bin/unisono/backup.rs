//! The commands `export`, `import` and `restore`. The file is on the host of the command, and is streamed.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};

use http_body_util::BodyExt;
use hyper::body::{Body, Bytes, Frame, Incoming};
use serde_json::json;
use tokio::runtime::Handle;
use tokio::time::timeout;
use unisono::error::BackupError;
use unisono::storage::{RestoreReport, check_backup, save_backup};

use super::client::{INSPECTOR_RESPONSE_TIMEOUT, InspectorClient};
use super::output::{CliError, CliOutputPrinter, CliResult, sanitize_for_terminal};
use super::views::{self, TextTable};

const UPLOAD_CHUNK_BYTES: u64 = 64 << 10;

/// The name of a file that stands for standard input or standard output.
const PIPE: &str = "-";

pub(crate) async fn run_export(
    path: PathBuf,
    tables: &[String],
    client: &InspectorClient,
    out: CliOutputPrinter,
) -> CliResult {
    let is_piped = path.as_os_str() == PIPE;
    if is_piped && io::stdout().is_terminal() {
        return Err(
            "a backup is binary and cannot be written to a terminal; specify a file, or pipe the output into a program"
                .into(),
        );
    }
    let query: Vec<_> = tables.iter().map(|table| ("table", table.as_str())).collect();
    let body = client.open_body("export", &query).await?;
    let reader = DownloadReader { body, chunk: Bytes::new(), runtime: Handle::current() };
    if is_piped {
        return export_to_stdout(reader, out).await;
    }
    let name = path.clone();
    let summary = tokio::task::spawn_blocking(move || save_backup(reader, path)).await?.map_err(|why| match why {
        BackupError::Truncated { .. } => {
            format!("{} is unchanged: the download from the node was interrupted; export again", name.display())
        }
        why => format!("{}: {why}", name.display()),
    })?;
    out.print(&json!(summary), |_| format!("{} holds {summary}", name.display()))
}

/// A closed pipe is a failure here, because its reader has no backup.
async fn export_to_stdout(reader: DownloadReader, out: CliOutputPrinter) -> CliResult {
    let checked = tokio::task::spawn_blocking(move || check_backup(CopyToStdout(reader))).await?;
    let summary = checked.map_err(|why| match why {
        BackupError::Truncated { .. } => {
            "the backup is incomplete: the download from the node was interrupted; export again".to_owned()
        }
        BackupError::Io(why) => format!("the backup is incomplete: writing to standard output failed: {why}"),
        why => why.to_string(),
    })?;
    out.print_beside_file(&json!(summary), &format!("wrote {summary}"));
    Ok(())
}

pub(crate) async fn run_import(path: &Path, client: &InspectorClient, out: CliOutputPrinter) -> CliResult {
    let file = open_checked(path)?;
    out.print(&client.upload("import", &[], UploadBody::from_start(&file)?.boxed()).await?, views::json_text_field)
}

pub(crate) async fn run_restore(
    path: &Path,
    tables: &[String],
    is_dry_run: bool,
    client: &InspectorClient,
    out: CliOutputPrinter,
) -> CliResult {
    let file = open_checked(path)?;
    let query: Vec<_> = tables.iter().map(|table| ("table", table.as_str())).collect();
    let preview_query = [&query[..], &[("dry_run", "true")]].concat();
    let preview = client.upload("restore", &preview_query, UploadBody::from_start(&file)?.boxed()).await?;
    let text = format_preview(&serde_json::from_value(preview.clone())?);
    if is_dry_run {
        return out.print(&preview, |_| format!("{text}\nnothing was changed"));
    }
    // A closed pipe must not look like a restore that succeeded.
    out.print(&preview, |_| text)
        .map_err(|why| format!("nothing was restored: writing to standard output failed: {why}"))?;
    out.print(&client.upload("restore", &query, UploadBody::from_start(&file)?.boxed()).await?, views::json_text_field)
}

fn format_preview(report: &RestoreReport) -> String {
    let heading = ["TABLE", "ADD", "CHANGE", "REMOVE", "UNCHANGED", "EXPIRED"].map(str::to_owned).into();
    let mut rows = Vec::new();
    for (name, counts) in &report.tables {
        let mut row = vec![sanitize_for_terminal(name)];
        for count in [counts.added, counts.changed, counts.removed, counts.unchanged, counts.expired] {
            row.push(count.to_string());
        }
        rows.push(row);
    }
    format!("{}\n{}", report.backup, TextTable { heading, rows })
}

/// Opens and checks a backup.
fn open_checked(path: &Path) -> Result<File, CliError> {
    if path.as_os_str() == PIPE {
        if io::stdin().is_terminal() {
            return Err("standard input is a terminal; specify a file, or pipe a backup into this command".into());
        }
        return copy_checked(io::stdin().lock()).map_err(|why| format!("standard input: {why}").into());
    }
    let open = || -> Result<File, CliError> {
        let mut file = File::open(path).map_err(BackupError::Io)?;
        if file.rewind().is_err() {
            return copy_checked(file);
        }
        check_backup(&mut file)?;
        Ok(file)
    };
    open().map_err(|why| format!("{}: {why}", path.display()).into())
}

/// Copies the backup from a pipe to a file without a name, because it is read several times.
fn copy_checked(pipe: impl Read) -> Result<File, CliError> {
    let path = std::env::temp_dir().join(format!("unisono-piped-{}", std::process::id()));
    save_backup(pipe, &path).map_err(|why| match why {
        BackupError::Io(why) => format!("the backup cannot be copied to {}: {why}; check TMPDIR", path.display()),
        why => why.to_string(),
    })?;
    let file = File::open(&path);
    std::fs::remove_file(&path)?;
    Ok(file?)
}

/// Writes all that is read from it to standard output.
struct CopyToStdout(DownloadReader);

impl Read for CopyToStdout {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        let mut stdout = io::stdout().lock();
        stdout.write_all(&buffer[..length])?;
        stdout.flush()?;
        Ok(length)
    }
}

/// Reads the body of a response from a thread outside the runtime. A body that breaks off or stalls just ends: the
/// backup then lacks its end marker.
struct DownloadReader {
    body: Incoming,
    chunk: Bytes,
    runtime: Handle,
}

impl Read for DownloadReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let next = self.runtime.block_on(async { timeout(INSPECTOR_RESPONSE_TIMEOUT, self.body.frame()).await });
            let Ok(Some(Ok(frame))) = next else { return Ok(0) };
            self.chunk = frame.into_data().unwrap_or_default();
        }
        (&self.chunk.split_to(buffer.len().min(self.chunk.len()))[..]).read(buffer)
    }
}

/// A file as the body of a request. Its reads block, which holds up nothing else in this program.
struct UploadBody(File);

impl UploadBody {
    fn from_start(mut file: &File) -> io::Result<Self> {
        file.rewind()?;
        Ok(Self(file.try_clone()?))
    }
}

impl Body for UploadBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut chunk = Vec::new();
        let read = (&self.0).take(UPLOAD_CHUNK_BYTES).read_to_end(&mut chunk);
        Poll::Ready(read.map(|bytes| (bytes > 0).then(|| Frame::data(chunk.into()))).transpose())
    }
}
