//! The data directories that killed processes of each release left open, with the commits that only their logs hold.
//! Never change the files in `killed_fixtures`. With `UNISONO_RELEASE=VERSION`, the first two tests also write those of
//! this release.
//!
//! `tables` has the rows of [`data_dirs`], and `saved` the entities and jobs of [`saved_fixtures`].

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use unisono::{Cluster, Counter};

use crate::data_dirs::{self, LOG_FILE, copy_fixture, save_fixture};
use crate::saved_fixtures;
use crate::support::scratch::ScratchDir;

const RELEASES: [&str; 1] = ["0.2.0"];

/// Makes a test the child process, and names its data directory.
const CHILD_DIRECTORY: &str = "UNISONO_KILLED_DIRECTORY";
const COMMITTED: &str = "all rows are committed";

fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("all/killed_fixtures").join(release).join(name)
}

/// The tests run in parallel, so each copy has its own number.
fn copy_of(release: &str, name: &str) -> ScratchDir {
    static COPIES: AtomicUsize = AtomicUsize::new(0);
    let copy = ScratchDir::new(&format!("killed-fixture-{}", COPIES.fetch_add(1, Ordering::Relaxed)));
    copy_fixture(&fixture(release, name), &copy);
    copy
}

/// Runs the calling test again in a child process, and sends that SIGKILL as soon as `write` has returned there.
async fn write_fixture_if_asked(name: &str, write: impl AsyncFnOnce(&Path) -> Cluster) {
    if let Some(directory) = std::env::var_os(CHILD_DIRECTORY) {
        let _node = write(directory.as_ref()).await;
        println!("{COMMITTED}");
        let _ = std::io::stdin().read(&mut [0]);
        panic!("the parent process has exited");
    }
    let Ok(release) = std::env::var("UNISONO_RELEASE") else { return };
    assert!(!fixture(&release, name).exists(), "release {release} has its files");
    let directory = ScratchDir::new(&format!("killed-fixture-writer-{name}"));
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", std::thread::current().name().unwrap(), "--nocapture"]).env(CHILD_DIRECTORY, &*directory);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let has_committed = lines.any(|line| line.unwrap().ends_with(COMMITTED));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(has_committed, "the child process has failed");
    save_fixture(&directory, &fixture(&release, name));
}

#[tokio::test]
async fn the_killed_directory_of_each_release_has_every_value() {
    write_fixture_if_asked("tables", data_dirs::write_directory).await;
    for release in RELEASES {
        data_dirs::check_directory(&copy_of(release, "tables")).await;
    }
}

#[tokio::test]
async fn the_killed_directory_of_each_release_has_its_entities_and_jobs() {
    write_fixture_if_asked("saved", saved_fixtures::write_directory).await;
    for release in RELEASES {
        saved_fixtures::check_directory(&copy_of(release, "saved")).await;
    }
}

/// A node merges its log after 5 s. If this fails for new files, the writer was too slow: delete and write them again.
#[tokio::test]
async fn only_the_logs_have_the_last_commits() {
    for release in RELEASES {
        let [tables, saved] = ["tables", "saved"].map(|name| copy_of(release, name));
        for directory in [&tables, &saved] {
            fs::remove_file(directory.join(LOG_FILE)).unwrap();
        }
        let larry = data_dirs::start(&tables).await;
        assert_eq!(data_dirs::durable::<Counter>(&larry, "counter").get(&1), Some(21), "that of the first run");
        larry.leave().await.unwrap();
        let (larry, _) = saved_fixtures::start_reader(saved_fixtures::in_directory(&saved)).await;
        let prints = larry.jobs::<String>("prints").unwrap().status().unwrap();
        assert_eq!((prints.waiting, prints.failed), (0, 0));
        larry.leave().await.unwrap();
    }
}
