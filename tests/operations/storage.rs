//! What the metrics, the snapshot and the doctor say about a data directory.

use std::io::Read as _;

use unisono::TableConfig;
use unisono::doctor::{Check, Finding};

use super::routes::http_request;
use super::scratch::ScratchDir;
use super::*;

async fn ready(builder: Builder) -> Cluster {
    let node = builder.port(0).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    node
}

fn durable_cars(node: &Cluster) -> Table<String, Lww<u32>> {
    node.table(TableConfig::new("cars").durable()).unwrap()
}

async fn metric(node: &Cluster, name: &str) -> Option<f64> {
    node.metrics().await.unwrap().get(&format!("unisono_storage_{name}"), &[])
}

async fn finding(node: &Cluster, check: Check) -> Option<Finding> {
    node.doctor().await.unwrap().into_iter().find(|finding| finding.check == check)
}

#[tokio::test]
async fn the_command_merges_only_the_log_of_a_directory_that_is_free() {
    let directory = ScratchDir::new("operations-merge-log");
    let words = format!("merge-log {}", directory.display());
    super::command::assert_output("", &words, 1, "it lacks unisono.json or rows.redb").await;
    let larry = ready(Cluster::builder().name("test").data_dir(&*directory)).await;
    super::command::assert_output("", &words, 1, "in use by another node").await;
    larry.leave().await.unwrap();
    super::command::assert_output("", &words, 0, "has format 1").await;
}

#[tokio::test]
async fn metrics_and_snapshot_follow_the_disk() {
    let directory = ScratchDir::new("operations-disk");
    let larry = ready(Cluster::builder().name("test").data_dir(&*directory)).await;
    larry.wait_durable(TIMEOUT).await.unwrap();
    let commits = metric(&larry, "commits_total").await.unwrap();
    durable_cars(&larry).insert("ABC 123", &1).unwrap();
    larry.table::<u8, Lww<u8>>("cache").unwrap().insert(&1, &1).unwrap();
    larry.wait_durable(TIMEOUT).await.unwrap();
    assert!(metric(&larry, "commits_total").await.unwrap() > commits);
    assert!(metric(&larry, "file_bytes").await.unwrap() > 0.0);
    for name in ["backlog_rows", "failures_total", "set_aside"] {
        assert_eq!(metric(&larry, name).await, Some(0.0), "{name}");
    }
    assert_eq!(finding(&larry, Check::NoDataDir).await, None);

    let snapshot = larry.snapshot();
    assert_eq!(["cars", "cache"].map(|name| snapshot.table(name).unwrap().durable), [true, false]);
    assert!(snapshot.to_string().contains("lww, durable") && snapshot.to_string().contains("storage: "), "{snapshot}");
    let mut json = serde_json::to_value(&snapshot).unwrap();
    assert_eq!(json["storage"]["data_dir"], directory.to_str().unwrap());
    assert_eq!(snapshot, serde_json::from_value(json.clone()).unwrap());
    // As the first release prints it.
    json.as_object_mut().unwrap().remove("storage");
    json["tables"][0].as_object_mut().unwrap().remove("durable");
    assert_ne!(snapshot, serde_json::from_value(json).unwrap());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_damaged_file_is_reported_also_if_its_path_is_not_utf_8() {
    use std::os::unix::ffi::OsStrExt as _;

    let scratch = ScratchDir::new("operations-damaged");
    let directory = scratch.join(std::ffi::OsStr::from_bytes(b"caf\xe9"));
    std::fs::create_dir(&directory).unwrap();
    std::fs::write(directory.join("rows.redb"), [7; 8_192]).unwrap();
    let gary = ready(Cluster::builder().name("test")).await;
    let builder = Cluster::builder().name("test").node("resynced").port(0).peer(gary.address());
    let larry = builder.data_dir(directory).start().await.unwrap();
    let _inspector = serve(Inspector::new(&larry));
    larry.wait_ready(TIMEOUT).await.unwrap();
    assert_eq!(metric(&larry, "set_aside").await, Some(1.0));
    assert!(finding(&larry, Check::DataSetAside).await.unwrap().problem.contains("damaged-1.redb"));
    assert!(serde_json::to_string(&larry.snapshot()).unwrap().contains("caf\u{fffd}/damaged-1.redb"));
}

#[tokio::test]
async fn the_doctor_names_the_durable_tables_of_a_node_without_a_directory() {
    let larry = ready(Cluster::builder().name("test")).await;
    cars(&larry).insert("ABC 123", &1).unwrap();
    assert_eq!((finding(&larry, Check::NoDataDir).await, metric(&larry, "file_bytes").await), (None, None));
    durable_cars(&larry);
    let local = |name| larry.table::<u8, Lww<u8>>(TableConfig::new(name).local().durable()).unwrap();
    let _tables = ["a", "x", "y", "z"].map(local);
    let problem = finding(&larry, Check::NoDataDir).await.unwrap().problem;
    assert!(problem.ends_with(r#": "a", "cars", "x", and 2 more"#), "{problem}");
}

#[tokio::test]
async fn the_readiness_probe_names_the_host_that_a_restart_waits_for() {
    let directory = ScratchDir::new("operations-restart");
    let builder = |name: &str| Cluster::builder().name("test").node(name).port(0).data_dir(directory.join(name));
    let first = ready(builder("first")).await;
    let last = ready(builder("last").peer(first.address())).await;
    last.converged().await.unwrap();
    first.leave().await.unwrap();
    last.leave().await.unwrap();

    let first = builder("first").start().await.unwrap();
    let server = serve(Inspector::new(&first).token(TOKEN));
    let (status, mut connection) = http_request(&server, "GET /ready", &["Host: 10.0.0.5", "Connection: close"]);
    let mut answer = String::new();
    connection.read_to_string(&mut answer).unwrap();
    assert!(status == 503 && answer.contains("waits for the disks of last,"), "{status} {answer}");
}
