//! The health checks of `converged_state` and their options, on an application that can have many faults.

mod injected_faults;
mod planted_faults;

use serde::{Deserialize, Serialize};
use unisono::entity::{EntityContext, EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, JobOptions, QueueSpec};
use unisono::role::{Balance, PartitionPolicy, RoleProtocol, RoleResult};
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::{StateError, TestCluster};
use unisono::timer::Every;
use unisono::{Builder, Cluster, DistrServer, Lww, RoleContext, RoleSpec};

use crate::workloads::{LONG, SECOND};

#[derive(Default, Serialize, Deserialize)]
struct Printer;

impl DistrServer for Printer {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = u8;
    type Value = Lww<u8>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("printer").restarts(0, LONG)
    }

    async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        Err("no paper".into())
    }
}

/// A call enqueues this job, or else sets the alarm.
impl SavedEntity for Printer {
    type Key = u8;
    type Call = Option<u8>;
    type Reply = ();

    async fn call(&mut self, job: Option<u8>, context: &mut SavedContext<Self>) -> RoleResult {
        match job {
            Some(job) => drop(context.enqueue("mail", &job)?),
            None => context.set_alarm(SECOND / 10),
        }
        Ok(())
    }

    async fn alarm(&mut self, _: &mut SavedContext<Self>) -> RoleResult {
        Err("no ink".into())
    }
}

const BAD_ADDRESS: u8 = 0;
const SERVER_BUSY: u8 = 253;
const SERVER_DOWN: u8 = 254;
const ENDLESS: u8 = 255;

async fn send_mail(number: u8, context: JobContext) -> RoleResult {
    match number {
        BAD_ADDRESS => return Err(context.give_up("bad address")),
        SERVER_BUSY if context.attempt() == 1 => return Err("the server is busy".into()),
        SERVER_DOWN => return Err("the server is down".into()),
        ENDLESS => std::future::pending().await,
        _ => tokio::time::sleep(SECOND / 50).await,
    }
    Ok(context.cluster().table::<u8, Lww<()>>("sent")?.insert(&number, &())?)
}

fn without_barrier() -> RoleResult {
    panic!("no barrier")
}

/// Its arguments say what it does.
async fn gate(context: RoleContext) -> RoleResult {
    match context.arguments() {
        "listens" => drop(tokio::net::TcpListener::bind("127.0.0.1:0").await),
        "fails" => return Err("no power".into()),
        "fails after five minutes" => {
            if tokio::time::timeout(300 * SECOND, context.stopped()).await.is_err() {
                return Err("the token has expired".into());
            }
        }
        "panics" => return without_barrier(),
        "spawns a panic" | "spawns an error" => {
            let panics = context.arguments() == "spawns a panic";
            tokio::spawn(async move { if panics { without_barrier() } else { Err("no power".into()) } });
            context.stopped().await;
        }
        "sweeps" => {
            let mut ticks = context.ticks("sweep", Every::new(SECOND))?;
            while let Some(tick) = ticks.next().await {
                tokio::time::sleep(SECOND / 10).await;
                tick.done()?;
            }
        }
        "hangs" => std::future::pending().await,
        "drops ticks" | "holds a tick" => {
            let mut ticks = context.ticks("sweep", Every::new(SECOND))?;
            while let Some(_tick) = ticks.next().await {
                if context.arguments() == "holds a tick" {
                    context.stopped().await;
                }
            }
        }
        _ => context.stopped().await,
    }
    if context.arguments() == "flushes" { Err("disk full".into()) } else { Ok(()) }
}

enum Door {}

impl RoleProtocol for Door {
    type Call = ();
    type Reply = ();
    type Cast = ();
}

/// The key 0 fails at its first message, and the others in their clean-up.
async fn door(context: EntityContext<u8>) -> RoleResult {
    let mut mailbox = context.mailbox::<Door>();
    while mailbox.next().await.is_some() && *context.key() > 0 {}
    Err("jammed".into())
}

fn set_up(builder: Builder) -> Builder {
    builder
        .role_kind("gate", gate)
        .declarative_roles(true)
        .stop_grace(SECOND / 2)
        .entity_kind(EntitySpec::new("door").shards(1).idle(SECOND), door)
        .saved_entity::<Printer>(EntitySpec::new("printer").shards(2))
        .job_queue(QueueSpec::new("mail").shards(1), send_mail)
}

fn with_node<T>(test: impl AsyncFnOnce(&TestCluster, &Cluster) -> T) -> T {
    TestCluster::run(1, |cluster| async move {
        let node = cluster.start("a", set_up).await.unwrap();
        cluster.assert_converged().await;
        test(&cluster, &node).await
    })
}

#[test]
fn a_test_can_wait_for_the_jobs_that_are_due() {
    with_node(async |cluster, node| {
        let mail = node.jobs::<u8>("mail").unwrap();
        let sent = async || cluster.converged_state().wait_for_jobs().await?.rows::<u8, Lww<()>>("sent");
        mail.enqueue_with(&9, JobOptions::new().delay(LONG)).await.unwrap();
        for number in 1..=5 {
            mail.enqueue(&number).await.unwrap();
        }
        assert_eq!(sent().await.unwrap().len(), 5);
        node.saved_entity::<Printer>("printer", &7).unwrap().call(Some(6)).await.unwrap();
        assert_eq!(sent().await.unwrap().len(), 6);
        mail.pause().unwrap();
        mail.enqueue(&ENDLESS).await.unwrap();
        assert_eq!(sent().await.unwrap().len(), 6);
        mail.resume().unwrap();
        let error = cluster.converged_state().wait_for_jobs().within(SECOND).await.unwrap_err();
        assert!(error.to_string().contains(r#"the queue "mail" has jobs that are due or running"#), "{error}");
        assert!(error.to_string().contains("attempt 1 of a job is still running on a"), "{error}");
    });
}

#[test]
fn a_wait_for_jobs_names_a_queue_without_a_worker() {
    TestCluster::run(1, |cluster| async move {
        let set_up = |builder: Builder| builder.job_queue_without_handler(QueueSpec::new("mail").shards(1));
        cluster.start("a", set_up).await.unwrap().jobs("mail").unwrap().enqueue(&1_u8).await.unwrap();
        let error = cluster.converged_state().wait_for_jobs().within(SECOND).await.unwrap_err();
        assert!(error.to_string().contains("it has no worker"), "{error}");
    });
}

#[test]
fn a_failed_job_in_a_paused_queue_is_not_awaited() {
    with_node(async |cluster, node| {
        let mail = node.jobs("mail").unwrap();
        mail.enqueue(&SERVER_BUSY).await.unwrap();
        cluster.advance(SECOND / 2).await;
        mail.pause().unwrap();
        let error = cluster.converged_state().await.unwrap_err();
        assert!(error.to_string().contains("the queue is paused: the server is busy"), "{error}");
    });
}

#[test]
fn a_crash_is_no_abort_and_its_shortfall_can_be_expected() {
    TestCluster::run(1, |cluster| async move {
        cluster.start_all(["a", "b"], |it| set_up(it).role(RoleSpec::new("gate").count(2))).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.crash("b");
        cluster.converged_state().await.unwrap_err();
        assert_eq!(cluster.converged_state().allow_shortfall("gate").await.unwrap().instances()["gate"], 1);
    });
}

#[test]
fn an_expected_shortfall_hides_no_failure_and_a_socket_gets_its_remedy() {
    for (fault, cause) in [("fails", "it failed on a: no power"), ("listens", "use `LoopbackCluster`")] {
        with_node(async |cluster, node| {
            node.add_role(RoleSpec::new("gate").count(2).arguments(fault)).await.unwrap();
            let error = cluster.converged_state().allow_shortfall("gate").await.unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_check_waits_for_the_rollback_of_a_canary() {
    TestCluster::run(1, |cluster| async move {
        let declaring = |spec: RoleSpec| move |builder: Builder| set_up(builder).role(spec.clone());
        // It does not declare the role, and must not report it.
        cluster.start("a", set_up).await.unwrap();
        cluster.start("b", declaring(RoleSpec::new("gate"))).await.unwrap();
        let before = cluster.converged_state().await.unwrap();
        let canary = cluster.start("canary", declaring(RoleSpec::new("gate").count(2).revision(2))).await.unwrap();
        cluster.settle().await.unwrap();
        canary.leave().await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(cluster.running("gate").len(), 2);
        assert_eq!(cluster.converged_state().await.unwrap(), before);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_role_that_no_member_declares_is_not_awaited() {
    with_node(async |cluster, _| {
        let canary = cluster.start("canary", |it| set_up(it).role(RoleSpec::new("gate"))).await.unwrap();
        cluster.settle().await.unwrap();
        canary.leave().await.unwrap();
        let left = cluster.elapsed();
        cluster.converged_state().await.unwrap_err();
        assert!(cluster.elapsed() - left < 30 * SECOND);
        cluster.advance(300 * SECOND).await;
        assert_eq!(cluster.converged_state().await.unwrap().hosts("gate"), None);
    });
}

#[test]
fn the_short_form_has_one_line_for_all_shards() {
    TestCluster::run(1, |cluster| async move {
        cluster.start("a", |it| set_up(it).balance(Balance::Rendezvous).role(RoleSpec::new("gate"))).await.unwrap();
        let state = cluster.converged_state().await.unwrap();
        assert_eq!(state.to_string().matches("entity:printer/").count(), 2);
        let short = state.collapse_shards().to_string();
        assert!(short.contains("role entity:printer: 2\n") && short.contains("role gate: a"), "{short}");
    });
}
