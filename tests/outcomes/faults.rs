//! Workloads of an ordinary service on three hosts, while these crash, leave, freeze or are replaced.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use unisono::entity::EntitySpec;
use unisono::job::{JobContext, QueueSpec};
use unisono::role::RoleResult;
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Lww, RoleSpec, Table};

use crate::outcome::{Metric, Outcome, Workload};
use crate::traffic::{Clerk, MILLISECOND};

const SECOND: Duration = Duration::from_secs(1);
const HOSTS: [&str; 3] = ["a", "b", "c"];
const REQUESTS: u32 = 300;
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
enum Fault {
    None,
    Crash,
    PowerCut,
    Leave,
    CancelledLeave,
    Freeze,
    Partition,
    RollingRestart,
    ScaleOut,
}

fn rows(node: &Cluster) -> Table<String, Lww<()>> {
    node.table("rows").unwrap()
}

async fn run_job(number: u32, context: JobContext) -> RoleResult {
    sleep(SECOND / 2).await;
    Ok(rows(context.cluster()).insert(&format!("job {number}"), &())?)
}

fn set_up(builder: Builder) -> Builder {
    builder
        .reachable_server_kind("clerk", |_| Clerk::default())
        .role(RoleSpec::new("clerk"))
        .saved_entity::<Clerk>(EntitySpec::new("saved").shards(4))
        .job_queue(QueueSpec::new("jobs").shards(4), run_job)
}

/// Writes a row and makes three calls. Returns the number of answers.
async fn handle_request(node: Cluster, number: u32) -> u32 {
    rows(&node).insert(&format!("request {number}"), &()).unwrap();
    let role = node.role::<Clerk>("clerk");
    let entity = node.saved_entity::<Clerk>("saved", &u8::try_from(number % 16).unwrap()).unwrap();
    let jobs = node.jobs::<u32>("jobs").unwrap();
    let answers = tokio::join!(role.call(MILLISECOND), entity.call(MILLISECOND), jobs.enqueue(&number));
    u32::from(answers.0.is_ok()) + u32::from(answers.1.is_ok()) + u32::from(answers.2.is_ok())
}

/// The fault hits the host of the role.
async fn inject(cluster: &TestCluster, fault: Fault) {
    sleep(5 * SECOND).await;
    let victim = cluster.running("clerk")[0].to_string();
    match fault {
        Fault::None => {}
        Fault::Crash => cluster.crash(&victim),
        Fault::PowerCut => cluster.unplug(&victim),
        Fault::Leave => drop(cluster.node(&victim).leave().await),
        Fault::CancelledLeave => drop(timeout(10 * MILLISECOND, cluster.node(&victim).leave()).await),
        Fault::Freeze => {
            cluster.freeze(&victim);
            sleep(10 * SECOND).await;
            cluster.resume(&victim);
        }
        Fault::Partition => {
            let others: Vec<_> = HOSTS.into_iter().filter(|host| *host != victim).chain(["web"]).collect();
            let partition = cluster.partition(&[&[&victim], &others]);
            sleep(10 * SECOND).await;
            partition.heal();
        }
        Fault::RollingRestart => {
            for host in HOSTS {
                cluster.node(host).leave().await.unwrap();
                cluster.restart(host).await.unwrap().wait_ready(10 * SECOND).await.unwrap();
            }
        }
        Fault::ScaleOut => drop(cluster.start_all(["d", "e", "f"], set_up).await.unwrap()),
    }
}

async fn run(cluster: TestCluster, fault: Fault) -> Outcome {
    cluster.start_all(HOSTS, set_up).await.unwrap();
    let web = cluster.start("web", |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    let began = Instant::now();
    let mut requests = JoinSet::new();
    let mut without_instance = Duration::ZERO;
    let mut with_surplus = Duration::ZERO;
    tokio::join!(inject(&cluster, fault), async {
        for number in 0..REQUESTS {
            requests.spawn(handle_request(web.clone(), number));
            match cluster.running("clerk").len() {
                0 => without_instance += REQUEST_INTERVAL,
                1 => {}
                _ => with_surplus += REQUEST_INTERVAL,
            }
            sleep(REQUEST_INTERVAL).await;
        }
    });
    let answered: u32 = requests.join_all().await.into_iter().sum();
    let rows_kept = || u32::try_from(rows(&web).len()).unwrap();
    while rows_kept() < 2 * REQUESTS && began.elapsed() < 90 * SECOND {
        sleep(REQUEST_INTERVAL).await;
    }
    Outcome::from([
        (Metric::Answered, answered.into()),
        (Metric::RowsKept, rows_kept().into()),
        (Metric::SecondsWithoutInstance, without_instance.as_secs_f64()),
        (Metric::SecondsWithSurplus, with_surplus.as_secs_f64()),
        (Metric::SecondsTaken, began.elapsed().as_secs_f64()),
    ])
}

pub(crate) fn workloads() -> Vec<Workload> {
    use Fault::*;
    let mut all = Vec::new();
    for fault in [None, Crash, PowerCut, Leave, CancelledLeave, Freeze, Partition, RollingRestart, ScaleOut] {
        let run = Box::new(move |seed| TestCluster::run(seed, |cluster| run(cluster, fault)));
        all.push(Workload { name: format!("Fault/{fault:?}"), run });
    }
    all
}
