//! Mailboxes that get more calls than they can answer.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use unisono::doctor::Check;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::error::{CallError, JobError, MessageError};
use unisono::job::QueueSpec;
use unisono::role::RoleError;
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, DistrServer, Lww, RoleSpec};

use crate::workloads::SECOND;
use crate::workloads::sickness::ThinLink;

/// A message says how long it takes. The answer is the number of the messages so far.
#[derive(Default, Serialize, Deserialize)]
struct Clerk {
    served: u32,
}

impl Clerk {
    async fn serve(&mut self, cost: Duration) -> u32 {
        sleep(cost).await;
        self.served += 1;
        self.served
    }
}

impl SavedEntity for Clerk {
    type Key = u8;
    type Call = Duration;
    type Reply = u32;

    async fn call(&mut self, cost: Duration, _: &mut SavedContext<Self>) -> Result<u32, RoleError> {
        Ok(self.serve(cost).await)
    }
}

impl DistrServer for Clerk {
    type Call = Duration;
    type Reply = u32;
    type Cast = ();
    type Key = u8;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("casts")
    }

    async fn handle_call(&mut self, cost: Duration, _: &ServerContext<Self>) -> ServerResult<u32> {
        Ok(self.serve(cost).await)
    }

    async fn handle_cast(&mut self, (): (), context: &ServerContext<Self>) -> ServerResult {
        context.table().update(&0, |casts| Some(casts.unwrap_or(0) + 1))?;
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
enum Target {
    Entity,
    Role,
    LocalServer,
    Handler,
    /// The cost is the time that the job takes on a link of 250 kB a second.
    Queue,
}

const TARGETS: [Target; 3] = [Target::Entity, Target::Role, Target::LocalServer];

#[derive(Clone, Copy, PartialEq, Debug)]
enum Failure {
    NotBegun,
    Timeout,
}

/// Returns the host and another node.
async fn open_office(cluster: &TestCluster) -> [Cluster; 2] {
    let setup = |builder: Builder| {
        let builder = builder.reachable_server_kind("clerk", |_| Clerk::default()).role(RoleSpec::new("clerk"));
        let builder = builder.handler("clerk", |cost: Duration, _| async move { Clerk::default().serve(cost).await });
        let builder = builder.job_queue_without_handler(QueueSpec::new("clerk").shards(2));
        builder.saved_entity::<Clerk>(EntitySpec::new("clerk").shards(1))
    };
    let nodes = [cluster.start("host", setup).await.unwrap(), cluster.start("caller", |it| it).await.unwrap()];
    cluster.settle().await.unwrap();
    nodes
}

async fn call([host, caller]: [Cluster; 2], target: Target, cost: Duration) -> Result<u32, Failure> {
    let failure = |is_full| if is_full { Failure::NotBegun } else { Failure::Timeout };
    let reply = match target {
        Target::Entity => caller.saved_entity::<Clerk>("clerk", &0).unwrap().call(cost).await,
        Target::Role => caller.role::<Clerk>("clerk").call(cost).await,
        Target::Handler => caller.on_node(host.node()).call("clerk", &cost).await,
        Target::Queue => {
            let job = "x".repeat((cost.as_micros() / 4).try_into().unwrap());
            match caller.jobs::<String>("clerk").unwrap().enqueue(&job).await {
                Err(JobError::Message(error)) => Err(error),
                reply => Ok(reply.unwrap().is_duplicate.into()),
            }
        }
        Target::LocalServer => {
            let reply = host.server::<Clerk>("clerk").unwrap().call(cost).await;
            return reply.map_err(|error| failure(matches!(error, CallError::Full { .. })));
        }
    };
    reply.map_err(|error| failure(matches!(error, MessageError::Full { .. })))
}

async fn offer(
    nodes: &[Cluster; 2],
    target: Target,
    cost: Duration,
    pause: Duration,
    count: u32,
) -> Vec<Result<u32, Failure>> {
    let began = Instant::now();
    let mut calls = JoinSet::new();
    for number in 0..count {
        sleep_until(began + pause * number).await;
        calls.spawn(call(nodes.clone(), target, cost));
    }
    calls.join_all().await
}

fn holds_up(target: Target, cost_ms: u32, percent: u32) -> bool {
    TestCluster::run(1, |cluster| async move {
        let nodes = open_office(&cluster).await;
        let cost = SECOND / 1_000 * cost_ms;
        let link = ThinLink { bytes_per_second: 250_000, round_trip: SECOND / 500 };
        let _link = matches!(target, Target::Queue).then(|| link.attach(&cluster, "host"));
        let (turn, capacity) = match target {
            // It runs 256 calls at a time.
            Target::Handler => (cost / 256, 12_000),
            _ => (cost, (120_000 / cost_ms).min(5_000)),
        };
        let began = Instant::now();
        let outcomes = offer(&nodes, target, cost, turn * 100 / percent, capacity * percent / 100).await;
        let count = |wanted| u32::try_from(outcomes.iter().filter(|it| it.err() == wanted).count()).unwrap();
        let [answered, refused, late] = [None, Some(Failure::NotBegun), Some(Failure::Timeout)].map(count);
        let share = (turn * answered).div_duration_f64(began.elapsed());
        println!("{target:?}, {cost_ms} ms, {percent} %: {share:.3} of the capacity; {refused} not begun, {late} late");
        let begun = call(nodes, target, Duration::ZERO).await.unwrap().saturating_sub(1);
        assert!(begun <= answered + late, "a refused call has taken effect");
        share >= 0.9 && refused > late
    })
}

#[test]
fn an_overloaded_mailbox_answers_nine_tenths_of_its_capacity_in_time() {
    let loads = [(500, 110), (500, 150), (500, 500), (100, 110), (20, 150), (4, 200)];
    let results = TARGETS.map(|target| loads.map(|(cost_ms, percent)| holds_up(target, cost_ms, percent)));
    assert!(!results.as_flattened().contains(&false), "{results:?}");
}

#[test]
fn so_does_a_handler() {
    assert_eq!([110, 500].map(|percent| holds_up(Target::Handler, 500, percent)), [true; 2]);
}

#[test]
fn so_does_enqueue_behind_a_thin_link() {
    assert_eq!([110, 500].map(|percent| holds_up(Target::Queue, 100, percent)), [true; 2]);
}

#[test]
fn a_burst_that_fits_is_served_whole_also_just_after_an_overload() {
    for target in TARGETS {
        TestCluster::run(1, |cluster| async move {
            let nodes = open_office(&cluster).await;
            assert!(offer(&nodes, target, SECOND / 10, SECOND / 50, 300).await.contains(&Err(Failure::NotBegun)));
            cluster.advance(SECOND).await;
            assert!(offer(&nodes, target, SECOND / 10, Duration::ZERO, 49).await.iter().all(Result::is_ok));
        });
    }
}

#[test]
fn a_lasting_overload_is_a_finding_and_sheds_no_cast() {
    for target in TARGETS {
        TestCluster::run(1, |cluster| async move {
            let nodes = open_office(&cluster).await;
            let server = nodes[0].server::<Clerk>("clerk").unwrap();
            let is_found =
                async || nodes[0].doctor().await.unwrap().iter().any(|it| it.check == Check::MailboxOverload);
            tokio::join!(offer(&nodes, target, SECOND / 5, SECOND / 10, 600), async {
                for _ in 0..30 {
                    nodes[1].role::<Clerk>("clerk").cast(()).unwrap();
                    server.cast(()).unwrap();
                    sleep(SECOND).await;
                }
                assert!(!is_found().await);
            });
            assert!(is_found().await);
            assert_eq!(server.table().get(&0), Some(60));
            cluster.advance(31 * SECOND).await;
            assert!(!is_found().await);
        });
    }
}
