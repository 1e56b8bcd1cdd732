//! The clock of a real process is set while its nodes run. The test runs again under the library of `faketime`.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use unisono::{Cluster, Event, Lww, Table, TableConfig};

use crate::support::child::{assert_passes, rerun, test_name};
use crate::support::print_uncaptured;
use crate::support::scratch::ScratchDir;

/// In the environment of the child: the file from which the library reads the error of the clock.
const CLOCK_FILE_ENV: &str = "FAKETIME_TIMESTAMP_FILE";

const TIMEOUT: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);

fn set_clock(file: &Path, error: &str) {
    let new = file.with_extension("new");
    std::fs::write(&new, error).unwrap();
    std::fs::rename(new, file).unwrap();
}

async fn start(clock: &Path) -> (Cluster, Table<u8, Lww<u8>>) {
    let builder = Cluster::builder().name("clocks").node("larry").bind("127.0.0.1").port(0);
    let cluster = builder.data_dir(clock.with_file_name("data")).start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let table = cluster.table(TableConfig::new("leases").durable()).unwrap();
    (cluster, table)
}

#[expect(clippy::disallowed_methods, reason = "the node is compared with the host's clock")]
async fn run_child(clock: &Path) {
    set_clock(clock, "-20000d");
    let (mut cluster, mut table) = start(clock).await;
    table.insert_for(&0, &0, DAY).unwrap();
    for error in ["+0d", "+9d", "+0d"] {
        let mut events = cluster.events();
        set_clock(clock, error);
        let corrected = async { while !matches!(events.next().await.unwrap(), Ok(Event::TimeCorrected { .. })) {} };
        tokio::time::timeout(TIMEOUT, corrected).await.unwrap();
        cluster.leave().await.unwrap();
        (cluster, table) = start(clock).await;
        let host = SystemTime::now();
        assert!((host - TIMEOUT..host + TIMEOUT).contains(&SystemTime::from(cluster.now())), "{error}");
        assert!(table.expires_in(&0).unwrap().abs_diff(DAY) < 3 * TIMEOUT, "{error}");
    }
}

#[test]
fn a_node_follows_a_clock_that_is_set_and_keeps_its_ttls_across_restarts() {
    if let Some(clock) = std::env::var_os(CLOCK_FILE_ENV) {
        return tokio::runtime::Runtime::new().unwrap().block_on(run_child(clock.as_ref()));
    }
    let Ok(library) = Command::new("faketime").args(["-m", "now", "printenv", "LD_PRELOAD"]).output() else {
        assert!(!std::env::var("UNISONO_HOSTS").is_ok_and(|value| value == "required"), "install faketime");
        return print_uncaptured("SKIPPED: faketime is not installed");
    };
    let scratch = ScratchDir::new("set-clock");
    let clock = scratch.join("clock");
    set_clock(&clock, "+0d");
    let mut command = rerun(&test_name());
    command.env("LD_PRELOAD", String::from_utf8(library.stdout).unwrap().trim()).env(CLOCK_FILE_ENV, &clock);
    command.env("FAKETIME_NO_CACHE", "1").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    assert_passes(&mut command);
}
