//! A data directory on a small tmpfs, which is full or cannot be written. Each test runs again in a mount namespace.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use unisono::error::{LeaveError, StartError, StorageError, WaitError};
use unisono::{Cluster, Event, Lww, Table, TableConfig};

use crate::support::child::{assert_passes, rerun_within, test_name};
use crate::support::print_uncaptured;
use crate::support::scratch::ScratchDir;

/// In the environment of the child: the mount point.
const CHILD_ENV: &str = "DISK_TEST_MOUNT";

const TIMEOUT: Duration = Duration::from_secs(60);

/// The keys are big-endian numbers, so that new rows leave the pages of the others as they are.
type Texts = Table<[u8; 4], Lww<String>>;

/// Runs a test with the mount point of a tmpfs of 4 MiB, which no other process sees.
fn with_small_disk(test: impl AsyncFnOnce(&Path)) {
    with_disk("size=4m", test);
}

fn with_disk(options: &str, test: impl AsyncFnOnce(&Path)) {
    if let Some(disk) = std::env::var_os(CHILD_ENV) {
        mount(&["-t", "tmpfs", "-o", options, "tmpfs"], disk.as_ref());
        return tokio::runtime::Runtime::new().unwrap().block_on(test(disk.as_ref()));
    }
    if !Command::new("unshare").args(["--mount", "true"]).status().is_ok_and(|status| status.success()) {
        let required = std::env::var("UNISONO_HOSTS").is_ok_and(|value| value == "required");
        assert!(!required, "UNISONO_HOSTS=required, and there can be no mount namespace");
        return print_uncaptured("SKIPPED: no mount namespaces here; run it as root");
    }
    let disk = ScratchDir::new(&test_name().replace("::", "-"));
    assert_passes(rerun_within(Command::new("unshare").arg("--mount")).env(CHILD_ENV, &*disk));
}

fn mount(options: &[&str], disk: &Path) {
    assert!(Command::new("mount").args(options).arg(disk).status().unwrap().success());
}

/// Takes all free space with a file.
fn fill(disk: &Path) {
    assert_eq!(fs::write(disk.join("ballast"), vec![1; 33 << 20]).unwrap_err().kind(), ErrorKind::StorageFull);
}

async fn start(disk: &Path) -> Result<(Cluster, Texts), StartError> {
    let builder = Cluster::builder().name("disks").node("larry").bind("127.0.0.1").port(0);
    let cluster = builder.data_dir(disk.join("data")).start().await?;
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let table = cluster.table(TableConfig::new("texts").durable()).unwrap();
    Ok((cluster, table))
}

/// Writes rows of 900 bytes.
fn write(table: &Texts, keys: std::ops::Range<u32>) {
    table.insert_many(keys.map(|key| (key.to_be_bytes(), format!("{key:900}")))).unwrap();
}

fn has_rows(table: &Texts, rows: u32) -> bool {
    table.len() == rows as usize && (0..rows).all(|key| table.get(&key.to_be_bytes()) == Some(format!("{key:900}")))
}

async fn next_storage_event(events: &mut unisono::member::Events) -> Event {
    loop {
        let event = tokio::time::timeout(TIMEOUT, events.next()).await.unwrap().unwrap().unwrap();
        if matches!(event, Event::StorageFailed { .. } | Event::StorageResumed | Event::DataSetAside { .. }) {
            return event;
        }
    }
}

fn file_names(directory: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        directory.read_dir().unwrap().map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// The rows take more than half of the disk, so there is no room for a second copy of them.
#[test]
fn a_full_disk_is_reported_and_storage_resumes_when_there_is_room() {
    with_small_disk(async |disk| {
        let (larry, table) = start(disk).await.unwrap();
        write(&table, 0..1_700);
        larry.wait_durable(TIMEOUT).await.unwrap();
        let mut events = larry.events();
        fill(disk);
        write(&table, 1_700..2_000);
        let error = larry.wait_durable(TIMEOUT).await.unwrap_err();
        assert!(matches!(&error, WaitError::Storage { why, .. } if why.contains("No space left")), "{error}");
        assert!(matches!(next_storage_event(&mut events).await, Event::StorageFailed { .. }));

        write(&table, 2_000..2_200);
        table.remove_many(&Vec::from_iter((2_100..2_200).map(u32::to_be_bytes))).unwrap();
        assert!(has_rows(&table, 2_100), "memory serves on");
        let status = larry.storage().unwrap();
        assert!(status.error.is_some() && status.failures > 0 && !status.lag.is_zero(), "{status:?}");

        fs::remove_file(disk.join("ballast")).unwrap();
        assert_eq!(next_storage_event(&mut events).await, Event::StorageResumed);
        larry.wait_durable(TIMEOUT).await.unwrap();
        larry.leave().await.unwrap();
        assert!(has_rows(&start(disk).await.unwrap().1, 2_100));
    });
}

/// Appends rows from this key on, until a commit fails. Returns the next key.
async fn write_until_full(node: &Cluster, table: &Texts, mut key: u32) -> u32 {
    while node.wait_durable(TIMEOUT).await.is_ok() {
        write(table, key..key + 20);
        key += 20;
    }
    key
}

async fn wait_resumed(node: &Cluster) {
    let mut events = node.events();
    while node.wait_durable(TIMEOUT).await.is_err() {
        next_storage_event(&mut events).await;
    }
}

/// Fills the disk with rows three times, and each time removes those that `is_removed` selects by their position.
fn resumes_after_removal(is_removed: fn(usize) -> bool) {
    with_small_disk(async |disk| {
        let (mut larry, mut table) = start(disk).await.unwrap();
        let mut next_key = 0;
        for round in 0..3 {
            next_key = write_until_full(&larry, &table, next_key).await;
            assert!(table.len() > 1_500, "only {} rows fit in round {round}", table.len());
            if round == 1 {
                // Its last commit may fail.
                let _ = larry.leave().await;
                (larry, table) = start(disk).await.unwrap();
            }
            let mut removed = Vec::new();
            for (position, (key, _)) in table.select(|_, _| true).into_iter().enumerate() {
                if is_removed(position) {
                    removed.push(key);
                }
            }
            table.remove_many(&removed).unwrap();
            wait_resumed(&larry).await;
        }
        let rows = table.select(|_, _| true);
        larry.leave().await.unwrap();
        assert!(start(disk).await.unwrap().1.select(|_, _| true) == rows);
    });
}

#[test]
fn a_full_disk_resumes_when_all_rows_are_removed() {
    resumes_after_removal(|_| true);
}

#[test]
fn a_full_disk_resumes_when_the_oldest_rows_are_removed() {
    resumes_after_removal(|position| position < 1_000);
}

#[test]
fn a_full_disk_resumes_when_most_rows_of_each_page_are_removed() {
    resumes_after_removal(|position| position % 10 != 0);
}

#[test]
fn a_removal_that_exceeds_the_reserve_leaves_room_for_a_larger_one() {
    with_small_disk(async |disk| {
        let (larry, table) = start(disk).await.unwrap();
        let end = write_until_full(&larry, &table, 0).await;
        table.remove_many(&Vec::from_iter((0..end).step_by(2).map(u32::to_be_bytes))).unwrap();
        assert!(matches!(larry.leave().await, Err(LeaveError::Storage { .. })));
        let (larry, table) = start(disk).await.unwrap();
        assert!(has_rows(&table, end - 20));
        table.clear().unwrap();
        wait_resumed(&larry).await;
    });
}

/// The tombstones of these rows are as large as the rows, so the commit fits only when they are collected.
#[test]
fn a_full_disk_resumes_when_small_rows_are_removed() {
    with_small_disk(async |disk| {
        let (larry, _) = start(disk).await.unwrap();
        let table = larry.table::<usize, Lww<u8>>(TableConfig::new("numbers").durable()).unwrap();
        while larry.wait_durable(TIMEOUT).await.is_ok() {
            table.insert_many((table.len()..).take(2_000).map(|key| (key, 1))).unwrap();
        }
        table.clear().unwrap();
        wait_resumed(&larry).await;
    });
}

#[test]
fn a_disk_that_another_file_has_filled_resumes_when_rows_are_removed() {
    with_small_disk(async |disk| {
        let (larry, table) = start(disk).await.unwrap();
        write(&table, 0..1_000);
        larry.wait_durable(TIMEOUT).await.unwrap();
        fill(disk);
        let end = write_until_full(&larry, &table, 1_000).await;
        table.remove_many(&Vec::from_iter((200..end).map(u32::to_be_bytes))).unwrap();
        wait_resumed(&larry).await;
        larry.leave().await.unwrap();
        assert!(has_rows(&start(disk).await.unwrap().1, 200));
    });
}

#[test]
fn leave_reports_a_full_disk_and_the_node_starts_on_it_again() {
    with_small_disk(async |disk| {
        let (larry, table) = start(disk).await.unwrap();
        write(&table, 0..100);
        larry.wait_durable(TIMEOUT).await.unwrap();
        fill(disk);
        write(&table, 100..1_000);
        assert!(matches!(larry.leave().await, Err(LeaveError::Storage { .. })));
        let (larry, table) = start(disk).await.unwrap();
        assert!(has_rows(&table, 100) && larry.storage().unwrap().set_aside.is_none());
    });
}

#[test]
fn first_starts_on_a_full_disk_leave_no_damaged_file() {
    with_small_disk(async |disk| {
        fill(disk);
        for _ in 0..3 {
            let error = start(disk).await.unwrap_err();
            assert!(error.to_string().contains("No space left"), "{error}");
        }
        fs::remove_file(disk.join("ballast")).unwrap();
        let (larry, _) = start(disk).await.unwrap();
        larry.wait_durable(TIMEOUT).await.unwrap();
        assert_eq!(larry.storage().unwrap().set_aside, None);
        // A running node may have a log too.
        larry.leave().await.unwrap();
        assert_eq!(file_names(&disk.join("data")), ["lock", "reserve", "rows.redb", "unisono.json"]);
    });
}

#[test]
fn a_directory_that_cannot_be_written_is_refused() {
    with_small_disk(async |disk| {
        let (larry, table) = start(disk).await.unwrap();
        write(&table, 0..100);
        larry.leave().await.unwrap();
        mount(&["-o", "remount,ro"], disk);
        let Err(StartError::Storage(error)) = start(disk).await else { panic!("the directory is not refused") };
        assert!(matches!(&error, StorageError::Io { why, .. } if why.kind() == ErrorKind::ReadOnlyFilesystem));
        assert!(error.to_string().contains("a directory that this process can write to"), "{error}");
        mount(&["-o", "remount,rw"], disk);
        assert!(has_rows(&start(disk).await.unwrap().1, 100));
    });
}

/// The disk has room for a log, which takes commits after the disk has become full.
#[test]
fn rows_in_the_log_have_room_in_the_data_file_of_a_full_disk() {
    with_disk("size=32m", async |disk| {
        let (larry, table) = start(disk).await.unwrap();
        let mut rows = 0;
        while !disk.join("data/rows.log").exists() {
            write(&table, rows..rows + 20);
            larry.wait_durable(TIMEOUT).await.unwrap();
            rows += 20;
        }
        fill(disk);
        write_until_full(&larry, &table, rows).await;
        assert!(!disk.join("data/rows.log").exists(), "a rollback is possible");
        table.remove_many(&Vec::from_iter((0..200).map(u32::to_be_bytes))).unwrap();
        wait_resumed(&larry).await;
        larry.leave().await.unwrap();
    });
}
