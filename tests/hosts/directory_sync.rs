//! A file system that fails the sync of a directory. Each test runs again in a process whose `fsync` does that.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use unisono::error::{StartError, StorageError};
use unisono::storage::check_backup;
use unisono::{Builder, Cluster, Lww, TableConfig};

use crate::support::child::{assert_passes, rerun, test_name};
use crate::support::scratch::ScratchDir;

/// In the environment of the child: its directory.
const CHILD_ENV: &str = "DIRECTORY_SYNC_TEST";

const TIMEOUT: Duration = Duration::from_secs(60);

const FSYNC: &str = "
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

int fsync(int fd) {
    struct stat file;
    if (fstat(fd, &file) == 0 && S_ISDIR(file.st_mode)) {
        errno = ERROR;
        return -1;
    }
    return fdatasync(fd);
}
";

fn with_failing_sync(errno: &str, warnings: usize, test: impl AsyncFnOnce(&Path)) {
    if let Some(directory) = std::env::var_os(CHILD_ENV) {
        tracing_subscriber::fmt().with_writer(std::io::stderr).init();
        return tokio::runtime::Runtime::new().unwrap().block_on(test(directory.as_ref()));
    }
    let directory = ScratchDir::new(&format!("directory-sync-{errno}"));
    fs::write(directory.join("fsync.c"), FSYNC.replace("ERROR", errno)).unwrap();
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o", "fsync.so", "fsync.c"]).current_dir(&*directory);
    assert!(compiler.status().unwrap().success());

    let mut child = rerun(&test_name());
    let output = assert_passes(child.env(CHILD_ENV, &*directory).env("LD_PRELOAD", directory.join("fsync.so")));
    assert_eq!(output.matches("cannot fsync a directory").count(), warnings, "{output}");
}

fn node(directory: &Path) -> Builder {
    Cluster::builder().name("directory-sync").node("larry").bind("127.0.0.1").port(0).data_dir(directory.join("data"))
}

#[test]
fn a_node_and_its_exports_work_where_no_directory_can_be_synced() {
    with_failing_sync("EINVAL", 1, async |directory| {
        for run in 0..2 {
            let larry = node(directory).start().await.unwrap();
            larry.wait_ready(TIMEOUT).await.unwrap();
            let runs = larry.table::<usize, Lww<u8>>(TableConfig::new("runs").durable()).unwrap();
            assert_eq!(runs.len(), run);
            runs.insert(&run, &1).unwrap();
            let backup = directory.join("backup");
            let summary = larry.export_file(&backup, &[]).await.unwrap();
            assert_eq!(check_backup(File::open(backup).unwrap()).unwrap(), summary);
            larry.leave().await.unwrap();
        }
    });
}

#[test]
fn a_disk_that_fails_the_sync_of_a_directory_is_refused() {
    with_failing_sync("EIO", 0, async |directory| {
        assert!(matches!(node(directory).start().await, Err(StartError::Storage(StorageError::Io { .. }))));
    });
}
