//! Data directories of each format and each release open, with every value. Never change the files in `data_dirs`.
//!
//! After a change of the format, raise `FORMAT` in `src/persistence/data_file.rs`. Then write the fixture of the new
//! format, and keep the others:
//!
//! ```text
//! UNISONO_ACCEPT=1 cargo test-long --test all data_dirs::the_present_format
//! ```
//!
//! With `UNISONO_RELEASE=VERSION`, that test writes the fixture of this release.
//!
//! A fixture has the label, and the data file and any log in run-length encoding: pairs of a count and a byte. A count
//! of 0 is followed by a length and that many bytes as they are.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crdts::GSet;
use serde::{Deserialize, Serialize};
use unisono::role::FencingToken;
use unisono::table::{Bag, Merge, MultiValue, Named, Set, TableValue};
use unisono::{Cluster, Counter, Lww, RoleSpec, Table, TableConfig};

use crate::support::scratch::ScratchDir;
use crate::workloads::idle;

const TIMEOUT: Duration = Duration::from_secs(30);
const YEAR: Duration = Duration::from_secs(365 * 86_400);

const LABEL_FILE: &str = "unisono.json";
const DATA_FILE: &str = "rows.redb";
pub(crate) const LOG_FILE: &str = "rows.log";

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Car {
    plate: String,
    space: u32,
}

fn car() -> Car {
    Car { plate: "ABC 123".into(), space: 417 }
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("all/data_dirs")
}

fn fixture(format: u64) -> PathBuf {
    fixtures().join(format!("format_{format}"))
}

fn encode_runs(mut bytes: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::new();
    while let Some(&first) = bytes.first() {
        let run = bytes.iter().take(255).take_while(|byte| **byte == first).count();
        let length = if run >= 4 {
            encoded.extend([u8::try_from(run).unwrap(), first]);
            run
        } else {
            let next_run = bytes.windows(4).take(255).position(|four| four == [four[0]; 4]);
            let length = next_run.unwrap_or_else(|| bytes.len().min(255));
            encoded.extend([0, u8::try_from(length).unwrap()].iter().chain(&bytes[..length]));
            length
        };
        bytes = &bytes[length..];
    }
    encoded
}

fn decode_runs(mut encoded: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let [count, next, rest @ ..] = encoded {
        let (plain, rest) = rest.split_at(if *count == 0 { usize::from(*next) } else { 0 });
        bytes.extend(std::iter::repeat_n(next, usize::from(*count)).chain(plain));
        encoded = rest;
    }
    bytes
}

/// Leaves a fixture that exists as it is.
pub(crate) fn save_fixture(directory: &Path, fixture: &Path) {
    if fixture.exists() {
        return;
    }
    fs::create_dir_all(fixture).unwrap();
    fs::copy(directory.join(LABEL_FILE), fixture.join(LABEL_FILE)).unwrap();
    for name in [DATA_FILE, LOG_FILE].into_iter().filter(|name| directory.join(name).exists()) {
        fs::write(fixture.join(format!("{name}.rle")), encode_runs(&fs::read(directory.join(name)).unwrap())).unwrap();
    }
}

pub(crate) fn copy_fixture(fixture: &Path, directory: &Path) {
    fs::copy(fixture.join(LABEL_FILE), directory.join(LABEL_FILE)).unwrap();
    for name in [DATA_FILE, LOG_FILE] {
        if let Ok(encoded) = fs::read(fixture.join(format!("{name}.rle"))) {
            fs::write(directory.join(name), decode_runs(&encoded)).unwrap();
        }
    }
}

pub(crate) async fn start(directory: &Path) -> Cluster {
    let builder = Cluster::builder().name("fixture").node("larry").bind("127.0.0.1").port(0).role_kind("gate", idle);
    let cluster = builder.data_dir(directory).start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    cluster
}

pub(crate) fn durable<T: TableValue>(cluster: &Cluster, name: &str) -> Table<u8, T> {
    cluster.table(TableConfig::new(name).durable()).unwrap()
}

fn local<T: TableValue>(cluster: &Cluster, name: &str) -> Table<u8, T> {
    cluster.table(TableConfig::new(name).local().durable()).unwrap()
}

fn gate_spec() -> RoleSpec {
    RoleSpec::new("north").kind("gate").arguments("wide")
}

async fn token_of_gate(cluster: &Cluster) -> FencingToken {
    let runs = |status: &unisono::Status| status.roles.iter().any(|role| role.running().next().is_some());
    cluster.wait_until(runs, TIMEOUT).await.unwrap();
    cluster.lookup("north")[0].token
}

/// Writes every kind of table. There are two runs of the node, so that values have the shares of two replicas. The
/// last one is still running.
pub(crate) async fn write_directory(directory: &Path) -> Cluster {
    let mut run = 0;
    loop {
        run += 1;
        let larry = start(directory).await;
        // The later commits go to the log.
        larry.wait_durable(TIMEOUT).await.unwrap();
        durable::<Lww<String>>(&larry, "lww").insert(&run, &format!("run {run}")).unwrap();
        durable::<Lww<Car, Named>>(&larry, "named").insert(&1, &car()).unwrap();
        durable::<Counter>(&larry, "counter").add(&1, 20 + i64::from(run)).unwrap();
        durable::<Set<u8>>(&larry, "set").insert(&1, &run).unwrap();
        durable::<Bag<u8>>(&larry, "bag").insert(&1, &(6 + run)).unwrap();
        durable::<MultiValue<u8>>(&larry, "multi").insert(&1, &run).unwrap();
        durable::<Merge<GSet<u8>>>(&larry, "merge").update(&1, |votes| votes.insert(run)).unwrap();
        local::<Lww<u8>>(&larry, "local").insert(&run, &run).unwrap();
        local::<Counter>(&larry, "starts").add(&1, 1).unwrap();
        larry.table::<u8, Lww<u8>>("memory").unwrap().insert(&1, &1).unwrap();
        if run == 2 {
            durable::<Lww<String>>(&larry, "lww").remove(&1).unwrap();
            let tickets = durable::<Lww<u8>>(&larry, "ttl");
            tickets.insert_for(&1, &1, 100 * YEAR).unwrap();
            tickets.insert_for(&2, &2, Duration::from_secs(1)).unwrap();
            larry.add_role(gate_spec()).await.unwrap();
            durable::<Lww<FencingToken>>(&larry, "token").insert(&1, &token_of_gate(&larry).await).unwrap();
            larry.wait_durable(TIMEOUT).await.unwrap();
            return larry;
        }
        larry.leave().await.unwrap();
    }
}

pub(crate) async fn check_directory(directory: &Path) {
    let larry = start(directory).await;
    assert_eq!(larry.storage().unwrap().set_aside, None);
    assert!(larry.table::<u8, Lww<String>>("lww").unwrap().is_durable());
    assert_eq!(Vec::from_iter(durable::<Lww<String>>(&larry, "lww").iter()), [(2, "run 2".to_owned())]);
    assert_eq!(durable::<Lww<Car, Named>>(&larry, "named").get(&1), Some(car()));
    assert_eq!(durable::<Counter>(&larry, "counter").get(&1), Some(43));
    assert_eq!(durable::<Set<u8>>(&larry, "set").get(&1), Some(BTreeSet::from([1, 2])));
    assert_eq!(durable::<Bag<u8>>(&larry, "bag").get(&1).map(BTreeSet::from_iter), Some(BTreeSet::from([7, 8])));
    assert_eq!(durable::<MultiValue<u8>>(&larry, "multi").get(&1), Some(vec![2]));
    assert_eq!(durable::<Merge<GSet<u8>>>(&larry, "merge").get(&1).unwrap().read(), BTreeSet::from([1, 2]));
    assert_eq!([1, 2].map(|key| local::<Lww<u8>>(&larry, "local").get(&key)), [Some(1), Some(2)]);
    assert_eq!(local::<Counter>(&larry, "starts").add(&1, 1), Ok(3));
    assert!(larry.table::<u8, Lww<u8>>("memory").unwrap().is_empty());

    let tickets = durable::<Lww<u8>>(&larry, "ttl");
    let expiry = tickets.expires_at(&1).unwrap();
    assert!((SystemTime::now() + 50 * YEAR..SystemTime::now() + 150 * YEAR).contains(&expiry), "{expiry:?}");
    tickets.wait_until(|rows| rows.iter().eq([(1, 1)]), TIMEOUT).await.unwrap();

    let former_token = durable::<Lww<FencingToken>>(&larry, "token").get(&1).unwrap();
    assert!(token_of_gate(&larry).await > former_token);
    assert_eq!(Vec::from_iter(larry.roles().iter().map(|role| role.spec.clone())), [gate_spec()]);
    larry.wait_durable(TIMEOUT).await.unwrap();
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn directories_of_all_formats_and_releases_open_with_every_value() {
    assert!(fixture(1).exists() && ["0.1.1", "0.1.2"].iter().all(|release| fixtures().join(release).exists()));
    for entry in fs::read_dir(fixtures()).unwrap() {
        let fixture = entry.unwrap().path();
        println!("{}", fixture.display());
        let copy = ScratchDir::new("data-dir-fixture");
        copy_fixture(&fixture, &copy);
        check_directory(&copy).await;
    }
}

/// Release 0.1.1 wrote the files in `unset_clock` while its clock showed 1970: the row 1 of a replicated and of a local
/// table, with a ttl of ten years. The directory `set_before` had run with a right clock before that.
#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn what_a_release_stored_without_a_clock_keeps_its_ttls() {
    let fixtures = fixtures().with_file_name("unset_clock");
    let assert_row_is_kept = |table: Table<u8, Lww<u8>>| {
        let left = table.expires_in(&1);
        assert!(left.is_some_and(|left| left.abs_diff(10 * YEAR) < YEAR / 100), "{left:?}");
    };
    for fixture in ["never_set", "set_before"] {
        let copy = ScratchDir::new("data-dir-unset-clock");
        copy_fixture(&fixtures.join(fixture), &copy);
        for _ in 0..2 {
            let larry = start(&copy).await;
            assert_row_is_kept(durable(&larry, "ttl"));
            assert_row_is_kept(local(&larry, "local-ttl"));
            larry.leave().await.unwrap();
        }
        let larry = start(&copy).await;
        let backup = fixtures.join(fixture).with_extension("backup");
        assert_eq!(larry.restore_file(backup, &[]).await.unwrap().total().expired, 0);
        assert_row_is_kept(durable(&larry, "ttl"));
        larry.leave().await.unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn the_present_format_has_a_fixture() {
    let directory = ScratchDir::new("data-dir-present");
    let larry = write_directory(&directory).await;
    if std::env::var_os("UNISONO_ACCEPT").is_some() {
        save_fixture(&directory, &fixture(2));
    }
    assert_eq!(fs::read(fixture(2).join(LABEL_FILE)).ok(), fs::read(directory.join(LABEL_FILE)).ok(), "with a log");
    larry.leave().await.unwrap();
    let label = fs::read_to_string(directory.join(LABEL_FILE)).unwrap();
    let fixture = fixture(serde_json::from_str::<serde_json::Value>(&label).unwrap()["format"].as_u64().unwrap());
    if std::env::var_os("UNISONO_ACCEPT").is_some() {
        save_fixture(&directory, &fixture);
    }
    if let Some(version) = std::env::var_os("UNISONO_RELEASE") {
        save_fixture(&directory, &fixtures().join(version));
    }
    assert_eq!(fs::read_to_string(fixture.join(LABEL_FILE)).ok(), Some(label), "see the top of this file");
    check_directory(&directory).await;
}
