//! What each release stored of saved entities and jobs opens, from its data directory and from its export. Never change
//! the files in `saved_fixtures`. With `UNISONO_RELEASE=VERSION`, the first test also writes those of this release.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use unisono::config::Settings;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, JobOptions, QueueSpec};
use unisono::member::WallTime;
use unisono::role::RoleError;
use unisono::storage::StorageConfig;
use unisono::{Builder, Cluster};

use crate::data_dirs::{copy_fixture, save_fixture};
use crate::support::scratch::ScratchDir;
use crate::workloads::LONG;
use crate::workloads::jobs::holds_within;

const RELEASES: [&str; 6] = ["0.1.2", "0.1.3", "0.1.4", "0.1.5", "0.1.6", "0.2.0"];
/// The beginning of the year 2200.
const FAR_FUTURE: WallTime = WallTime::from_millis(7_258_118_400_000);

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Account {
    balance: u64,
}

#[derive(Serialize, Deserialize)]
enum Order {
    Deposit(u64),
    Remind,
    Mail(String),
}

impl SavedEntity for Account {
    type Key = String;
    type Call = Order;
    type Reply = (u64, Option<WallTime>);

    async fn call(&mut self, order: Order, context: &mut SavedContext<Self>) -> Result<Self::Reply, RoleError> {
        match order {
            Order::Deposit(amount) => self.balance += amount,
            Order::Remind => context.set_alarm_at(FAR_FUTURE),
            Order::Mail(text) => drop(context.enqueue("mails", &text)?),
        }
        Ok((self.balance, context.alarm()))
    }
}

fn fixture(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("all/saved_fixtures").join(release)
}

fn builder(node: &str, storage: StorageConfig) -> Builder {
    let mut settings = Settings::default();
    settings.storage = storage;
    let builder = Cluster::builder().settings(settings).name("fixture").node(node).bind("127.0.0.1").port(0);
    builder.saved_entity::<Account>(account_spec())
}

fn account_spec() -> EntitySpec {
    EntitySpec::new("account").shards(2)
}

pub(crate) fn in_directory(directory: &Path) -> StorageConfig {
    let mut storage = StorageConfig::default();
    storage.data_dir = Some(directory.to_owned());
    storage
}

fn queue_spec(name: &str) -> QueueSpec {
    QueueSpec::new(name).shards(2).max_attempts(1)
}

async fn call(node: &Cluster, key: &str, order: Order) -> (u64, Option<WallTime>) {
    node.saved_entity::<Account>("account", key).unwrap().call_within(order, LONG).await.unwrap()
}

/// Two nodes that began apart give ann a kept version.
async fn write_conflict(directory: &Path) {
    let gary = builder("gary", StorageConfig::default()).start().await.unwrap();
    call(&gary, "ann", Order::Deposit(7)).await;
    let larry = builder("larry", in_directory(directory)).start().await.unwrap();
    call(&larry, "ann", Order::Deposit(100)).await;
    let config = unisono::Config { peers: vec![gary.members()[0].address.to_string()], ..Default::default() };
    larry.set_discovery(config.strategies().unwrap());
    assert!(holds_within(LONG, || larry.kept_versions::<Account>("account").unwrap().len() == 1).await);
    gary.leave().await.unwrap();
    larry.leave().await.unwrap();
}

/// The queue `mails` does not exist here, so its job stays in the outbox. The returned node is still running.
pub(crate) async fn write_directory(directory: &Path) -> Cluster {
    write_conflict(directory).await;
    let mut storage = in_directory(directory);
    // The fixture must not name the port that gary had.
    storage.detach = true;
    let refuse = |_: String, _: JobContext| async { Err("out of paper".into()) };
    let larry = builder("larry", storage).job_queue(queue_spec("prints"), refuse).start().await.unwrap();
    call(&larry, "bob", Order::Deposit(42)).await;
    call(&larry, "bob", Order::Remind).await;
    call(&larry, "cleo", Order::Mail("welcome".to_owned())).await;
    let prints = larry.jobs::<String>("prints").unwrap();
    prints.enqueue_with(&"calendar".to_owned(), JobOptions::new().key("later").at(FAR_FUTURE)).await.unwrap();
    prints.enqueue_with(&"invoice".to_owned(), JobOptions::new().key("jammed")).await.unwrap();
    assert!(holds_within(LONG, || prints.status().unwrap().failed == 1).await);
    larry.wait_durable(LONG).await.unwrap();
    larry
}

async fn write_fixtures(release: &str) {
    let directory = ScratchDir::new("saved-fixture-writer");
    let larry = write_directory(&directory).await;
    let (backup, _) = larry.export(Vec::new(), &[]).await.unwrap();
    larry.leave().await.unwrap();
    assert!(!fixture(release).exists(), "release {release} has its files");
    save_fixture(&directory, &fixture(release));
    fs::write(fixture(release).join("export.backup"), backup).unwrap();
}

/// Starts a node whose queues send each job to the result.
pub(crate) async fn start_reader(storage: StorageConfig) -> (Cluster, mpsc::UnboundedReceiver<String>) {
    let (sender, done) = mpsc::unbounded_channel();
    let work = move |job: String, _: JobContext| std::future::ready(sender.send(job).map_err(RoleError::from));
    let builder = builder("larry", storage).job_queue(queue_spec("prints"), work.clone());
    let larry = builder.job_queue(queue_spec("mails"), work).start().await.unwrap();
    larry.wait_ready(LONG).await.unwrap();
    (larry, done)
}

async fn check(node: &Cluster, done: &mut mpsc::UnboundedReceiver<String>) {
    assert_eq!(call(node, "bob", Order::Deposit(1)).await, (43, Some(FAR_FUTURE)));
    let (balance, _) = call(node, "ann", Order::Deposit(0)).await;
    let [kept] = &node.kept_versions::<Account>("account").unwrap()[..] else { panic!("not one kept version") };
    let loser = kept.state.as_ref().unwrap().as_ref().unwrap();
    assert_eq!((kept.key.as_str(), balance.min(loser.balance), balance.max(loser.balance)), ("ann", 7, 100));
    assert_eq!(tokio::time::timeout(LONG, done.recv()).await.unwrap().unwrap(), "welcome");

    let prints = node.jobs::<String>("prints").unwrap();
    assert_eq!((prints.status().unwrap().waiting, prints.status().unwrap().failed), (1, 1));
    assert!(prints.enqueue_with(&String::new(), JobOptions::new().key("later")).await.unwrap().is_duplicate);
    assert_eq!(prints.failed(1).unwrap()[0].error, "out of paper");
    assert!(prints.retry("jammed").await.unwrap());
    assert_eq!(tokio::time::timeout(LONG, done.recv()).await.unwrap().unwrap(), "invoice");
}

pub(crate) async fn check_directory(directory: &Path) {
    let (larry, mut done) = start_reader(in_directory(directory)).await;
    check(&larry, &mut done).await;
    larry.leave().await.unwrap();
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn the_data_directory_of_each_release_has_its_entities_and_jobs() {
    if let Ok(release) = std::env::var("UNISONO_RELEASE") {
        write_fixtures(&release).await;
    }
    for release in RELEASES {
        let copy = ScratchDir::new("saved-fixture");
        copy_fixture(&fixture(release), &copy);
        check_directory(&copy).await;
    }
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn the_export_of_each_release_has_its_entities_and_jobs() {
    for release in RELEASES {
        let backup = fixture(release).join("export.backup");
        let (larry, mut done) = start_reader(StorageConfig::default()).await;
        larry.import_file(&backup).await.unwrap();
        check(&larry, &mut done).await;
        let (larry, mut done) = start_reader(StorageConfig::default()).await;
        larry.restore_file(&backup, &[]).await.unwrap();
        check(&larry, &mut done).await;
    }
}
