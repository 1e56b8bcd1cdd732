//! What a release stored of a cluster at work opens: the list of disks, a paused queue, and jobs that are snoozed or
//! have a worker. Never change the files in `queue_fixtures`. With `UNISONO_RELEASE=VERSION`, the first test also writes
//! those of this release.

use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use unisono::config::Settings;
use unisono::job::{JobContext, JobOptions, JobState, QueueSpec};
use unisono::role::RoleError;
use unisono::{Builder, Cluster, NodeId};
use uuid::Uuid;

use crate::data_dirs::{copy_fixture, save_fixture};
use crate::support::scratch::ScratchDir;
use crate::workloads::LONG;
use crate::workloads::jobs::holds_within;

const RELEASES: [&str; 5] = ["0.1.3", "0.1.4", "0.1.5", "0.1.6", "0.2.0"];
const CENTURY: Duration = Duration::from_secs(100 * 365 * 86_400);
/// The fixture names gary's address. No test listens at this port.
const PORT_OF_GARY: u16 = 13_999;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Print {
    Invoice { id: Uuid, printer: IpAddr },
}

type FinishedJobs = mpsc::UnboundedReceiver<(String, Print)>;

fn invoice() -> Print {
    Print::Invoice { id: Uuid::from_u64_pair(417, 7), printer: IpAddr::from([192, 0, 2, 9]) }
}

fn fixture(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("all/queue_fixtures").join(release)
}

fn builder(node: &str, mut settings: Settings) -> Builder {
    settings.founding.wait = Duration::ZERO;
    settings.founding.wait_for_disks = 10 * LONG;
    Cluster::builder().settings(settings).name("queue-fixture").node(node).bind("127.0.0.1").port(0)
}

fn queue_spec() -> QueueSpec {
    QueueSpec::new("prints").shards(2)
}

async fn snooze_or_hang(_: Print, context: JobContext) -> Result<(), RoleError> {
    if context.id() == "snoozed" {
        return Err(context.snooze(CENTURY));
    }
    std::future::pending().await
}

/// Copies larry's directory while both nodes run, as a power cut leaves it.
async fn write_fixtures(release: &str) {
    let garys_directory = ScratchDir::new("queue-fixture-gary");
    let mut settings = Settings::default();
    settings.config.own_port = Some(PORT_OF_GARY);
    let gary = builder("gary", settings).data_dir(&*garys_directory).start().await.unwrap();
    gary.wait_ready(LONG).await.unwrap();

    let directory = ScratchDir::new("queue-fixture-larry");
    let mut settings = Settings::default();
    settings.config.peers = vec![gary.members()[0].address.to_string()];
    settings.founding.join_only = true;
    let larry = builder("larry", settings).data_dir(&*directory).job_queue(queue_spec(), snooze_or_hang);
    let larry = larry.start().await.unwrap();
    larry.wait_ready(LONG).await.unwrap();

    let prints = larry.jobs::<Print>("prints").unwrap();
    for key in ["snoozed", "running"] {
        prints.enqueue_with(&invoice(), JobOptions::new().key(key)).await.unwrap();
    }
    while !is_snoozed(&larry).await {}
    assert!(holds_within(LONG, || prints.status().unwrap().running == 1).await);
    prints.pause().unwrap();
    prints.enqueue_with(&invoice(), JobOptions::new().key("waiting")).await.unwrap();
    larry.wait_tables(LONG).await.unwrap();
    larry.wait_durable(LONG).await.unwrap();

    assert!(!fixture(release).exists(), "release {release} has its files");
    save_fixture(&directory, &fixture(release));
    let (backup, _) = larry.export(Vec::new(), &[]).await.unwrap();
    fs::write(fixture(release).join("export.backup"), backup).unwrap();
}

async fn is_snoozed(node: &Cluster) -> bool {
    let state = node.jobs::<Print>("prints").unwrap().state("snoozed").await.unwrap();
    matches!(state, JobState::Waiting { due, attempts: 0, .. } if due > node.now() + CENTURY / 2)
}

async fn start_reader(builder: Builder) -> (Cluster, FinishedJobs) {
    let (sender, finished) = mpsc::unbounded_channel();
    let work = move |job: Print, context: JobContext| {
        std::future::ready(sender.send((context.id().to_owned(), job)).map_err(RoleError::from))
    };
    (builder.job_queue(queue_spec(), work).start().await.unwrap(), finished)
}

async fn check_queue(node: &Cluster, mut finished: FinishedJobs) {
    let prints = node.jobs::<Print>("prints").unwrap();
    assert!(is_snoozed(node).await);
    assert!(prints.status().unwrap().is_paused);
    prints.resume().unwrap();
    let mut jobs = BTreeMap::new();
    while jobs.len() < 2 {
        let (id, job) = tokio::time::timeout(LONG, finished.recv()).await.unwrap().unwrap();
        jobs.insert(id, job);
    }
    assert_eq!(jobs, BTreeMap::from(["running", "waiting"].map(|id| (id.to_owned(), invoice()))));
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn the_data_directory_of_each_release_has_its_list_of_disks_and_its_queue() {
    if let Ok(release) = std::env::var("UNISONO_RELEASE") {
        write_fixtures(&release).await;
    }
    for release in RELEASES {
        let copy = ScratchDir::new("queue-fixture");
        copy_fixture(&fixture(release), &copy);
        let (larry, finished) = start_reader(builder("larry", Settings::default()).data_dir(&*copy)).await;
        let refusal = larry.wait_ready(Duration::from_millis(200)).await.unwrap_err();
        assert!(refusal.to_string().contains("waits for the disks of gary,"), "{refusal}");
        larry.forget(&NodeId::new("gary").unwrap()).await.unwrap();
        larry.wait_ready(LONG).await.unwrap();
        check_queue(&larry, finished).await;
        larry.leave().await.unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn the_export_of_each_release_has_its_queue() {
    for release in RELEASES {
        let backup = fixture(release).join("export.backup");
        let (larry, finished) = start_reader(builder("larry", Settings::default())).await;
        larry.wait_ready(LONG).await.unwrap();
        larry.import_file(&backup).await.unwrap();
        check_queue(&larry, finished).await;
        let (larry, finished) = start_reader(builder("larry", Settings::default())).await;
        larry.wait_ready(LONG).await.unwrap();
        larry.restore_file(&backup, &[]).await.unwrap();
        check_queue(&larry, finished).await;
    }
}
