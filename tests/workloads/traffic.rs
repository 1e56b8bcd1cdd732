//! Calls as applications make them: in bursts and streams, with timeouts, cancellations and retries.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use unisono::entity::{EntityContext, EntitySpec, SavedContext, SavedEntity};
use unisono::error::{CallError, JobError, MessageError};
use unisono::job::QueueSpec;
use unisono::role::{Message, RoleError, RoleResult};
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::{Delay, NetworkRule, RuleGuard, TestCluster};
use unisono::{Builder, Cluster, DistrServer, Lww, RoleSpec};

pub const MILLISECOND: Duration = Duration::from_millis(1);
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);
/// The bandwidth of the link to [`Target::Queue`], in each direction.
const QUEUE_LINK_BYTES_PER_SECOND: u64 = 100_000;
/// A retry loop makes no attempt after this time.
const MAX_RETRY_TIME: Duration = Duration::from_secs(45);

/// A call says how long it takes. The reply is the number of calls so far.
#[derive(Default, Serialize, Deserialize)]
pub struct Clerk {
    served: u32,
}

impl Clerk {
    async fn serve(&mut self, cost: Duration) -> u32 {
        if !cost.is_zero() {
            sleep(cost).await;
        }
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

async fn run_plain_entity(context: EntityContext<u8>) -> RoleResult {
    let mut clerk = Clerk::default();
    let mut mailbox = context.mailbox::<Clerk>();
    while let Some(Message::Call(cost, responder)) = mailbox.next().await {
        responder.reply(clerk.serve(cost).await);
    }
    Ok(())
}

/// What is called. The caller is on another node, unless the name says otherwise.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Target {
    Role,
    LocalRole,
    LocalServer,
    Entity,
    LocalEntity,
    SavedEntity,
    Handler,
    LocalHandler,
    /// `enqueue` to one shard, with the default timeout. The cost is the time that the job takes on the link.
    Queue,
}

impl Target {
    /// How many calls it executes at a time.
    pub fn concurrency(self) -> u32 {
        if matches!(self, Self::Handler | Self::LocalHandler) { 256 } else { 1 }
    }
}

/// One task that calls.
#[derive(Clone, Copy, Debug)]
pub struct Caller {
    pub start: Duration,
    pub cost: Duration,
    pub timeout: Duration,
    /// After this time the future is dropped, as `tokio::time::timeout` does.
    pub outer_timeout: Option<Duration>,
    /// Whether it repeats a failed call.
    pub retries: bool,
    /// How long it waits before it repeats a refused call. It repeats other calls at once.
    pub backoff: Duration,
    /// How many calls it makes, one after the other.
    pub calls: u32,
}

impl Caller {
    pub fn new(cost: Duration) -> Self {
        Self {
            start: Duration::ZERO,
            cost,
            timeout: DEFAULT_TIMEOUT,
            outer_timeout: None,
            retries: false,
            backoff: Duration::ZERO,
            calls: 1,
        }
    }

    /// Callers like this one, which start at this interval.
    pub fn stream(self, count: u32, interval: Duration) -> Vec<Self> {
        (0..count).map(|number| Self { start: self.start + interval * number, ..self }).collect()
    }
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum CallFailure {
    Full,
    /// By the timeout of the call, or by the outer one.
    Timeout,
    Other,
}

/// How calls have ended. Of a retry loop, only the last attempt counts.
#[derive(Clone, Copy, Default, Debug)]
pub struct Tally {
    pub answered: u32,
    pub refused: u32,
    pub timed_out: u32,
    pub other_errors: u32,
    pub last_answer: Duration,
}

/// A node that hosts all targets, and one that calls them.
#[derive(Clone)]
pub struct Office {
    pub host: Cluster,
    pub client: Cluster,
}

impl Office {
    pub async fn start(cluster: &TestCluster) -> Self {
        let setup = |builder: Builder| {
            builder
                .reachable_server_kind("clerk", |_| Clerk::default())
                .role(RoleSpec::new("clerk"))
                .handler("clerk", |cost: Duration, _| async move { Clerk::default().serve(cost).await })
                .job_queue_without_handler(QueueSpec::new("clerk").shards(1))
                .entity_kind(EntitySpec::new("plain").shards(1), run_plain_entity)
                .saved_entity::<Clerk>(EntitySpec::new("saved").shards(1))
        };
        let host = cluster.start("host", setup).await.unwrap();
        let client = cluster.start("client", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        Self { host, client }
    }

    /// Runs all callers to their end.
    pub async fn offer(&self, target: Target, mut callers: Vec<Caller>) -> Tally {
        let began = Instant::now();
        callers.sort_by_key(|caller| caller.start);
        let mut tasks = JoinSet::new();
        for caller in callers {
            if began.elapsed() < caller.start {
                sleep_until(began + caller.start).await;
            }
            tasks.spawn(self.clone().run_caller(target, caller));
        }
        let mut tally = Tally::default();
        for outcome in tasks.join_all().await.into_iter().flatten() {
            match outcome {
                Ok(answered_at) => {
                    tally.answered += 1;
                    tally.last_answer = tally.last_answer.max(answered_at - began);
                }
                Err(CallFailure::Full) => tally.refused += 1,
                Err(CallFailure::Timeout) => tally.timed_out += 1,
                Err(CallFailure::Other) => tally.other_errors += 1,
            }
        }
        tally
    }

    async fn run_caller(self, target: Target, caller: Caller) -> Vec<Result<Instant, CallFailure>> {
        let began = Instant::now();
        let mut outcomes = Vec::new();
        while outcomes.len() < caller.calls as usize {
            let call = self.call(target, caller.cost, caller.timeout);
            let outcome = match caller.outer_timeout {
                Some(limit) => timeout(limit, call).await.unwrap_or(Err(CallFailure::Timeout)),
                None => call.await,
            };
            if outcome.is_ok() || !caller.retries || began.elapsed() > MAX_RETRY_TIME {
                outcomes.push(outcome.map(|_| Instant::now()));
            } else if outcome == Err(CallFailure::Full) && !caller.backoff.is_zero() {
                sleep(caller.backoff).await;
            }
        }
        outcomes
    }

    pub async fn call(&self, target: Target, cost: Duration, limit: Duration) -> Result<u32, CallFailure> {
        let is_local = matches!(target, Target::LocalRole | Target::LocalEntity | Target::LocalHandler);
        let node = if is_local { &self.host } else { &self.client };
        let reply = match target {
            Target::Role | Target::LocalRole => node.role::<Clerk>("clerk").call_within(cost, limit).await,
            Target::Entity | Target::LocalEntity => {
                node.entity::<Clerk>("plain", &0_u8).unwrap().call_within(cost, limit).await
            }
            Target::SavedEntity => node.saved_entity::<Clerk>("saved", &0).unwrap().call_within(cost, limit).await,
            Target::Handler | Target::LocalHandler => {
                node.on_node(self.host.node()).call_within("clerk", &cost, limit).await
            }
            Target::Queue => {
                let bytes = cost.as_millis() * u128::from(QUEUE_LINK_BYTES_PER_SECOND) / 1_000;
                let job = "x".repeat(bytes.try_into().unwrap());
                match node.jobs::<String>("clerk").unwrap().enqueue(&job).await {
                    Err(JobError::Message(error)) => Err(error),
                    reply => Ok(reply.unwrap().is_duplicate.into()),
                }
            }
            Target::LocalServer => {
                let reply = self.host.server::<Clerk>("clerk").unwrap().call_within(cost, limit).await;
                return reply.map_err(|error| match error {
                    CallError::Full { .. } => CallFailure::Full,
                    CallError::Timeout { .. } => CallFailure::Timeout,
                    _ => CallFailure::Other,
                });
            }
        };
        reply.map_err(|error| match error {
            MessageError::Full { .. } => CallFailure::Full,
            MessageError::Timeout { .. } => CallFailure::Timeout,
            _ => CallFailure::Other,
        })
    }
}

/// Gives the link between the two nodes this one-way delay, and for a queue its bandwidth.
pub fn shape_link(cluster: &TestCluster, target: Target, delay: Duration) -> Vec<RuleGuard> {
    let host = [cluster.index("host")];
    let mut rules = vec![NetworkRule::delay(Delay::Fixed(delay))];
    if target == Target::Queue {
        rules.push(NetworkRule::slow_streams(QUEUE_LINK_BYTES_PER_SECOND));
    }
    let mut guards = Vec::new();
    for rule in rules {
        guards.push(cluster.network().add(rule.clone().to(&host)));
        guards.push(cluster.network().add(rule.from(&host)));
    }
    guards
}

/// Calls to one target of a new cluster.
#[derive(Clone, Debug)]
pub struct Traffic {
    pub target: Target,
    pub link_delay: Duration,
    pub callers: Vec<Caller>,
}

impl Traffic {
    pub fn new(target: Target, callers: Vec<Caller>) -> Self {
        Self { target, link_delay: MILLISECOND, callers }
    }

    /// This percentage of the target's capacity, for this long.
    pub fn steady(target: Target, caller: Caller, percent: u32, span: Duration) -> Self {
        let interval = caller.cost * 100 / percent / target.concurrency();
        Self::new(target, caller.stream((span.as_nanos() / interval.as_nanos()).try_into().unwrap(), interval))
    }

    /// 2,000 tasks repeat a call of 10 ms until it succeeds.
    pub fn retry_loops(target: Target) -> Self {
        Self::new(target, vec![Caller { retries: true, ..Caller::new(10 * MILLISECOND) }; 2_000])
    }

    /// 2,000 calls of 10 ms have 30 s each. One other has the default timeout.
    pub fn patient_burst(target: Target) -> Self {
        let mut callers = vec![Caller { timeout: 6 * DEFAULT_TIMEOUT, ..Caller::new(10 * MILLISECOND) }; 2_000];
        callers.insert(1_000, Caller::new(Duration::ZERO));
        Self::new(target, callers)
    }

    /// A call of 5.1 s, and 100 trivial ones a second.
    pub fn stall(target: Target) -> Self {
        let mut callers = vec![Caller { timeout: 2 * DEFAULT_TIMEOUT, ..Caller::new(5_100 * MILLISECOND) }];
        callers.extend(Caller { start: 5 * MILLISECOND, ..Caller::new(Duration::ZERO) }.stream(800, 10 * MILLISECOND));
        Self::new(target, callers)
    }

    /// 100 enqueues a second cross a long link. One caller gives up just before its answer.
    pub fn impatient_enqueue() -> Self {
        let mut callers = Caller::new(Duration::ZERO).stream(2_000, 10 * MILLISECOND);
        callers[500].outer_timeout = Some(510 * MILLISECOND);
        Self { link_delay: 280 * MILLISECOND, ..Self::new(Target::Queue, callers) }
    }

    /// 840 jobs of 2 kB, 120 at a time.
    pub fn bulk_enqueue() -> Self {
        let callers = vec![Caller { calls: 7, ..Caller::new(20 * MILLISECOND) }; 120];
        Self { link_delay: 40 * MILLISECOND, ..Self::new(Target::Queue, callers) }
    }

    pub fn run(&self, seed: u64) -> Tally {
        TestCluster::run(seed, |cluster| async move {
            let office = Office::start(&cluster).await;
            let _link = shape_link(&cluster, self.target, self.link_delay);
            office.offer(self.target, self.callers.clone()).await
        })
    }
}
