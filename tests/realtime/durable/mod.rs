//! Durable tables on real directories and sockets. A full disk needs root: see the suite `hosts`.

mod copies;
mod damage;
mod processes;
mod refusals;
mod write_ahead_log;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use unisono::config::Settings;
use unisono::error::WriteError;
use unisono::internal::persistence::{DataFile, Directory};
use unisono::{Builder, Cluster, Counter, Event, Lww, Table, TableConfig};

use crate::support::ports::reserved_port;
use crate::support::scratch::ScratchDir;

const TIMEOUT: Duration = Duration::from_secs(60);

const DATA_FILE: &str = "rows.redb";
const LOG_FILE: &str = "rows.log";
const LABEL_FILE: &str = "unisono.json";

/// A node without discovery, whose data directory has its name.
fn node(cluster: &str, directory: &Path, name: &str) -> Builder {
    Cluster::builder().name(cluster).node(name).bind("127.0.0.1").port(0).data_dir(directory.join(name))
}

async fn ready(builder: Builder) -> Cluster {
    let cluster = builder.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    cluster
}

fn settings(cluster: &Cluster) -> Table<String, Lww<u32>> {
    cluster.table(TableConfig::new("settings").durable()).unwrap()
}

/// Runs a lone node that writes the row `limit` and leaves.
async fn write_limit(builder: Builder, limit: u32) {
    let cluster = ready(builder).await;
    settings(&cluster).insert("limit", &limit).unwrap();
    cluster.leave().await.unwrap();
}

/// The content of each file of a directory, by its name. Leaves out a file that a running node renames or deletes
/// between the listing and the read, such as a new label.
fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let read = |entry: fs::DirEntry| match fs::read(entry.path()) {
        Err(why) if why.kind() == std::io::ErrorKind::NotFound => None,
        bytes => Some((entry.file_name().into_string().unwrap(), bytes.unwrap())),
    };
    directory.read_dir().unwrap().map(Result::unwrap).filter_map(read).collect()
}

#[tokio::test]
async fn a_lone_node_finds_its_durable_rows_again_and_no_others() {
    let directory = ScratchDir::new("durable-alone");
    for run in 0..3 {
        let larry = ready(node("durable-alone", &directory, "larry")).await;
        let cache = larry.table::<u8, Lww<u8>>("cache").unwrap();
        let starts = larry.table::<u8, Counter>(TableConfig::new("starts").local().durable()).unwrap();
        assert_eq!((settings(&larry).get("runs").unwrap_or(0), cache.len()), (run, 0));
        assert_eq!(starts.add(&0, 1), Ok(i64::from(run) + 1));
        settings(&larry).insert("runs", &(run + 1)).unwrap();
        cache.insert(&1, &1).unwrap();
        larry.wait_durable(TIMEOUT).await.unwrap();
        assert_eq!(larry.leave().await.unwrap().rows, 1, "only the row of the cache is lost");
    }
}

#[tokio::test]
async fn a_durable_table_takes_no_write_until_a_member_has_had_a_disk() {
    let directory = ScratchDir::new("durable-diskless");
    let web = ready(Cluster::builder().name("durable-diskless").node("web").bind("127.0.0.1").port(0)).await;
    let error = settings(&web).insert("limit", &1).unwrap_err();
    assert_eq!(error, WriteError::NoDisk { table: "settings".into() });
    assert!(error.to_string().contains("set `data_dir`"), "{error}");

    let larry = ready(node("durable-diskless", &directory, "larry").peer(web.address())).await;
    larry.wait_tables(TIMEOUT).await.unwrap();
    web.wait_until(|_| web.active_nodes().len() == 2, TIMEOUT).await.unwrap();
    settings(&web).insert("limit", &2).unwrap();
    larry.leave().await.unwrap();
    settings(&web).insert("limit", &3).expect("the disk may return");

    web.wait_converged(TIMEOUT).await.unwrap();
    let builder = Cluster::builder().name("durable-diskless").node("later").bind("127.0.0.1").port(0);
    let later = ready(builder.peer(web.address())).await;
    later.wait_converged(TIMEOUT).await.unwrap();
    web.leave().await.unwrap();
    settings(&later).insert("limit", &4).expect("a member has told it of the disk");
}

#[tokio::test]
async fn leave_writes_all_rows_and_frees_the_directory() {
    let directory = ScratchDir::new("durable-leave");
    let larry = ready(node("durable-leave", &directory, "larry")).await;
    settings(&larry).insert_many((0..5_000).map(|number| (number.to_string(), number))).unwrap();
    assert!(larry.leave().await.unwrap().is_empty());
    // The handle still exists.
    fs::File::open(directory.join("larry/lock")).unwrap().try_lock().unwrap();
    let again = ready(node("durable-leave", &directory, "larry")).await;
    assert!((0..5_000).all(|number| settings(&again).get(&number.to_string()) == Some(number)));
    assert_eq!(larry.storage().unwrap().backlog, 0);
}

#[tokio::test]
async fn a_node_starts_at_once_after_its_handle_was_dropped() {
    let directory = ScratchDir::new("durable-drop");
    let mut expected = 0;
    // The last commit of the second run is long.
    for rows in [1, 100_000, 1, 0] {
        let larry = ready(node("durable-drop", &directory, "larry")).await;
        assert_eq!(settings(&larry).len(), expected as usize);
        settings(&larry).insert_many((expected..expected + rows).map(|number| (number.to_string(), number))).unwrap();
        expected += rows;
    }
}

#[test]
fn a_node_that_ends_with_its_runtime_frees_the_directory() {
    let directory = ScratchDir::new("durable-runtime");
    let start = || ready(node("durable-runtime", &directory, "larry").own_thread(false));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let ended = runtime.block_on(start());
    settings(&ended).insert("limit", &7).unwrap();
    drop(runtime);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        assert_eq!(settings(&start().await).get("limit"), Some(7));
    });
    drop(ended);
}

#[cfg(unix)]
#[tokio::test]
async fn only_the_owner_can_read_the_files() {
    use std::os::unix::fs::PermissionsExt;

    let directory = ScratchDir::new("durable-modes");
    let mode = |name: &str| fs::metadata(directory.join("larry").join(name)).unwrap().permissions().mode() & 0o777;
    write_limit(node("durable-modes", &directory, "larry"), 1).await;
    assert_eq!(
        files(&directory.join("larry")).into_keys().collect::<Vec<_>>(),
        ["lock", "reserve", DATA_FILE, LABEL_FILE]
    );
    assert_eq!([".", "lock", DATA_FILE, LABEL_FILE].map(mode), [0o700, 0o600, 0o600, 0o600]);

    // As after a copy from a backup.
    fs::set_permissions(directory.join("larry").join(DATA_FILE), fs::Permissions::from_mode(0o644)).unwrap();
    write_limit(node("durable-modes", &directory, "larry"), 2).await;
    assert_eq!(mode(DATA_FILE), 0o600);
}

/// Opens a copy of the data file of a running node; `None` if a commit has torn the copy.
fn open_copy(directory: &Path, name: &str) -> Option<DataFile> {
    let copy = Directory::lock(&directory.join("copy"), "copy").unwrap();
    fs::copy(directory.join(name).join(DATA_FILE), directory.join("copy").join(DATA_FILE)).unwrap();
    // There is none at first.
    let _ = fs::copy(directory.join(name).join(LOG_FILE), directory.join("copy").join(LOG_FILE));
    DataFile::open(&copy).ok()
}

fn has_stored_an_address(directory: &Path, name: &str) -> bool {
    open_copy(directory, name)
        .is_some_and(|file| file.checkpoints().iter().flatten().any(|it| !it.addresses.is_empty()))
}

#[tokio::test]
async fn former_members_find_each_other_without_discovery() {
    let directory = ScratchDir::new("durable-addresses");
    let at = |name, number| node("durable-addresses", &directory, name).own_port(reserved_port(number));
    let larry = ready(at("larry", 180)).await;
    let gary = ready(at("gary", 181).peer(larry.address())).await;
    let have_addresses = || ["larry", "gary"].iter().all(|name| has_stored_an_address(&directory, name));
    directory.poll_until("both have stored an address", have_addresses).await;
    gary.leave().await.unwrap();
    settings(&larry).insert("limit", &7).unwrap();
    larry.leave().await.unwrap();

    let gary = at("gary", 181).start().await.unwrap();
    let larry = ready(at("larry", 180)).await;
    larry.wait_until(|_| larry.active_nodes().len() == 2, TIMEOUT).await.unwrap();
    assert_eq!(settings(&gary).wait_exists("limit", TIMEOUT).await, Ok(7));
}

#[tokio::test]
async fn the_file_does_not_grow_under_overwrites_and_removals() {
    let directory = ScratchDir::new("durable-growth");
    let larry = ready(node("durable-growth", &directory, "larry")).await;
    let table = larry.table::<u32, Lww<String>>(TableConfig::new("texts").durable()).unwrap();
    let text = |round: u32| format!("{round:1000}");
    let mut largest = 0;
    // 40 MB are written, and at most 200 kB are live.
    for round in 0..200 {
        let fresh = 100 * (round + 1)..100 * (round + 2);
        table.insert_many((0..100).chain(fresh.clone()).map(|key| (key, text(round)))).unwrap();
        larry.wait_durable(TIMEOUT).await.unwrap();
        table.remove_many(&fresh.collect::<Vec<_>>()).unwrap();
        largest = largest.max(larry.storage().unwrap().file_bytes);
    }
    assert!(largest < 8 << 20, "{largest} bytes");

    // The tombstones leave the file too.
    let stored_rows = || {
        let [rows, _] = open_copy(&directory, "larry")?.read_rows().ok()?;
        Some(rows.into_rows().filter(|row| row.table.as_str() == "texts").count())
    };
    directory.poll_until("the file has only live rows", || stored_rows() == Some(100)).await;
}

#[tokio::test]
async fn more_changes_than_rows_leave_the_last_value_of_each_key() {
    let directory = ScratchDir::new("durable-overflow");
    let larry = ready(node("durable-overflow", &directory, "larry")).await;
    settings(&larry).insert_many((0..300).map(|key| (key.to_string(), 0))).unwrap();
    larry.wait_durable(TIMEOUT).await.unwrap();
    // One call, so that the changes exceed the log and the commit replaces all rows.
    settings(&larry).insert_many((0..20_000).map(|value| ((200 + value % 200).to_string(), value))).unwrap();
    let expected: BTreeMap<_, _> = settings(&larry).iter().collect();
    larry.leave().await.unwrap();
    let larry = ready(node("durable-overflow", &directory, "larry")).await;
    assert_eq!((settings(&larry).iter().collect::<BTreeMap<_, _>>(), expected.len()), (expected, 400));
}

#[tokio::test]
async fn a_file_that_is_deleted_under_a_running_node_is_written_again() {
    let directory = ScratchDir::new("durable-deleted");
    let larry = ready(node("durable-deleted", &directory, "larry")).await;
    settings(&larry).insert("before", &1).unwrap();
    larry.wait_durable(TIMEOUT).await.unwrap();
    let mut events = larry.events();
    fs::remove_file(directory.join("larry").join(DATA_FILE)).unwrap();
    settings(&larry).insert("after", &2).unwrap();
    let mut told = Vec::new();
    while told.last() != Some(&Event::StorageResumed) {
        told.push(tokio::time::timeout(TIMEOUT, events.next()).await.unwrap().unwrap().unwrap());
    }
    assert!(told.iter().any(|it| matches!(it, Event::StorageFailed { why } if why.contains("deleted"))), "{told:?}");
    larry.leave().await.unwrap();
    let larry = ready(node("durable-deleted", &directory, "larry")).await;
    assert_eq!(["before", "after"].map(|key| settings(&larry).get(key)), [Some(1), Some(2)]);
}

#[tokio::test]
async fn a_file_and_a_variable_name_the_same_directory() {
    let directory = ScratchDir::new("durable-settings");
    let (file, data) = (directory.join("unisono.toml"), directory.join("two words/and more"));
    let common = "cluster = 'durable-settings'\nport = 0\nbind = '127.0.0.1'\n";
    fs::write(&file, format!("{common}[storage]\ndata_dir = '{}'\n", data.display())).unwrap();
    write_limit(Cluster::builder().settings(Settings::from_toml_file(file).unwrap()), 7).await;
    let from_env = Settings::from_toml_str(common).unwrap().with_env([("UNISONO_STORAGE_DATA_DIR", &data)]).unwrap();
    let again = ready(Cluster::builder().settings(from_env)).await;
    assert_eq!((settings(&again).get("limit"), again.storage().unwrap().data_dir), (Some(7), data));
}

#[tokio::test]
async fn the_file_shrinks_after_a_clear_and_the_remains_of_a_compaction_are_deleted() {
    let directory = ScratchDir::new("durable-shrink");
    let larry = ready(node("durable-shrink", &directory, "larry")).await;
    let table = larry.table::<u32, Lww<String>>(TableConfig::new("texts").durable()).unwrap();
    table.insert_many((0..1_000).map(|key| (key, format!("{key:10000}")))).unwrap();
    larry.wait_durable(TIMEOUT).await.unwrap();
    // This row is at the end of the file.
    settings(&larry).insert("limit", &7).unwrap();
    larry.wait_durable(TIMEOUT).await.unwrap();
    table.clear().unwrap();
    let file_bytes = || fs::metadata(directory.join("larry").join(DATA_FILE)).unwrap().len();
    directory.poll_until("the file shrinks", || file_bytes() < 1 << 20).await;
    settings(&larry).insert("later", &8).unwrap();
    larry.leave().await.unwrap();

    fs::write(directory.join("larry/rows.new"), "half a copy").unwrap();
    let larry = ready(node("durable-shrink", &directory, "larry")).await;
    assert_eq!([settings(&larry).get("limit"), settings(&larry).get("later")], [Some(7), Some(8)]);
    assert!(!directory.join("larry/rows.new").exists());
}

#[tokio::test]
async fn a_start_succeeds_at_once_after_one_that_was_dropped() {
    let directory = ScratchDir::new("dropped-start");
    let builder = || node("dropped-start", &directory, "larry");
    let larry = ready(builder()).await;
    for number in 0..5_000 {
        settings(&larry).insert(&number.to_string(), &number).unwrap();
    }
    larry.leave().await.unwrap();
    for millis in 0..15 {
        drop(tokio::time::timeout(Duration::from_millis(millis), builder().start()).await);
        assert_eq!(settings(&ready(builder()).await).len(), 5_000);
    }
}

#[cfg(unix)]
#[tokio::test]
async fn a_data_file_that_a_tool_replaces_gets_all_rows_again() {
    for writes_first in [true, false] {
        let directory = ScratchDir::new("durable-replaced");
        let (file, copy) = (directory.join("larry").join(DATA_FILE), directory.join("copy"));
        write_limit(node("durable-replaced", &directory, "larry"), 1).await;
        fs::copy(&file, &copy).unwrap();
        let larry = ready(node("durable-replaced", &directory, "larry")).await;
        let mut events = larry.events();
        settings(&larry).insert("limit", &2).unwrap();
        larry.wait_durable(TIMEOUT).await.unwrap();
        let backup = fs::read(&copy).unwrap();
        // As `rsync` does.
        fs::rename(copy, file).unwrap();
        if writes_first {
            settings(&larry).insert("later", &3).unwrap();
        }
        let error = larry.wait_durable(TIMEOUT).await.unwrap_err().to_string();
        assert!(error.contains("replaced the data file"), "{error}");
        while events.next().await.unwrap() != Ok(Event::StorageResumed) {}
        assert!(fs::read(directory.join("larry/stale-1.redb")).unwrap() == backup);
        larry.leave().await.unwrap();
        let again =
            settings(&ready(node("durable-replaced", &directory, "larry")).await).iter().collect::<BTreeMap<_, _>>();
        assert_eq!((again["limit"], again.contains_key("later")), (2, writes_first));
    }
}
