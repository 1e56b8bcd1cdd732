//! Workloads of three hosts with disks and a `Majority` entity, while further processes start.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;
use unisono::config::FoundingConfig;
use unisono::entity::EntitySpec;
use unisono::role::PartitionPolicy;
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::{NetworkRule, Skew, TestCluster};
use unisono::{Builder, DistrServer, Lww};

use crate::outcome::{Metric, Outcome, Workload};
use crate::traffic::{Clerk, MILLISECOND};

const SECOND: Duration = Duration::from_secs(1);
const HOSTS: [&str; 3] = ["a", "b", "c"];
const NEW_NAMES: [&str; 3] = ["x", "y", "z"];

#[derive(Clone, Copy, Debug)]
enum Start {
    SameNames,
    NewNames,
    CopyOfPartitionedHost,
    BadRollout,
    Alone,
    AloneWithSlowClock,
}

/// Creates this many rows.
struct Catalogue(u32);

impl DistrServer for Catalogue {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = u32;
    type Value = Lww<()>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("catalogue").durable()
    }

    async fn created(&mut self, context: &ServerContext<Self>) -> ServerResult {
        context.table().insert_many((0..self.0).map(|key| (key, ())))?;
        Ok(())
    }

    async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        Ok(())
    }
}

fn host(builder: Builder) -> Builder {
    let spec = EntitySpec::new("saved").shards(4).partition(PartitionPolicy::Majority);
    builder.data_dir("/data").saved_entity::<Clerk>(spec)
}

fn non_voter(builder: Builder) -> Builder {
    let mut founding = FoundingConfig::default();
    founding.non_voting = true;
    builder.founding(founding)
}

async fn inject(cluster: &TestCluster, start: Start) {
    match start {
        Start::SameNames | Start::NewNames => {
            let names = if matches!(start, Start::NewNames) { NEW_NAMES } else { HOSTS };
            for (former, name) in HOSTS.into_iter().zip(names) {
                cluster.crash(former);
                cluster.disk(name).put_back(&cluster.disk(former).copy());
                cluster.start(name, host).await.unwrap();
                sleep(6 * SECOND).await;
            }
        }
        Start::CopyOfPartitionedHost => {
            cluster.disk("x").put_back(&cluster.disk("a").copy());
            let copy = host(cluster.builder("x")).start().await.unwrap();
            let _partition = cluster.partition(&[&["a"], &["b", "c", "x", "web"]]);
            sleep(15 * SECOND).await;
            copy.leave().await.unwrap();
        }
        Start::BadRollout => {
            cluster.node("a").table::<u8, Lww<String>>("bulk").unwrap().insert(&0, &"x".repeat(50_000)).unwrap();
            sleep(SECOND).await;
            for name in NEW_NAMES {
                let _node = non_voter(cluster.builder(name)).start().await.unwrap();
                let _slow = cluster.network().add(NetworkRule::slow_streams(5_000).to(&[cluster.index(name)]));
                sleep(2 * SECOND).await;
                cluster.crash(name);
            }
        }
        Start::Alone | Start::AloneWithSlowClock => {
            if matches!(start, Start::AloneWithSlowClock) {
                cluster.set_skew("x", Skew::behind(600 * SECOND));
            }
            let node = cluster.builder("x").start().await.unwrap();
            let partition = cluster.partition(&[&["x"], &["a", "b", "c", "web"]]);
            node.serve(|| Catalogue(10)).unwrap().call(()).await.unwrap();
            sleep(3 * SECOND).await;
            partition.heal();
            sleep(20 * SECOND).await;
        }
    }
}

async fn run(cluster: TestCluster, start: Start) -> Outcome {
    let founder = cluster.start("a", host).await.unwrap();
    founder.serve(|| Catalogue(100)).unwrap().call(()).await.unwrap();
    cluster.start_all(["b", "c"], host).await.unwrap();
    let web = cluster.start("web", non_voter).await.unwrap();
    sleep(15 * SECOND).await;
    let mut calls = JoinSet::new();
    tokio::join!(inject(&cluster, start), async {
        for number in 0..200_u8 {
            let entity = web.saved_entity::<Clerk>("saved", &(number % 16)).unwrap();
            calls.spawn(async move { u32::from(entity.call(MILLISECOND).await.is_ok()) });
            sleep(SECOND / 5).await;
        }
    });
    let answered: u32 = calls.join_all().await.into_iter().sum();
    let rows = u32::try_from(web.table::<u32, Lww<()>>("catalogue").unwrap().len()).unwrap();
    Outcome::from([(Metric::Answered, answered.into()), (Metric::RowsKept, rows.into())])
}

pub(crate) fn workloads() -> Vec<Workload> {
    use Start::*;
    let mut all = Vec::new();
    for start in [SameNames, NewNames, CopyOfPartitionedHost, BadRollout, Alone, AloneWithSlowClock] {
        let run = Box::new(move |seed| TestCluster::run(seed, |cluster| run(cluster, start)));
        all.push(Workload { name: format!("Start/{start:?}"), run });
    }
    all
}
