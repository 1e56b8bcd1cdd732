//! The host of a server, a role or a plain entity freezes while all nodes call it. Each call raises a count in a table.
//!
//! No count may be acknowledged twice. The exception is a count that the host has acknowledged just before its freeze,
//! because its row may not have left.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use unisono::entity::{EntityContext, EntitySpec};
use unisono::internal::testkit::Rng;
use unisono::role::{Message, RoleResult};
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::{Delay, NetworkRule, TestCluster};
use unisono::{Builder, Cluster, DistrServer, Lww, RoleContext, RoleSpec, Table};

use super::hosts::{MS, NAMES};
use crate::seeds::{Seeds, run_all};
use crate::workloads::{LONG, SECOND};

/// Within this time, a written row leaves its node.
const UNTIL_SENT: Duration = Duration::from_millis(100);

/// A call takes this long between its read and its write. Its reply is the new count.
struct Turnstile;

impl DistrServer for Turnstile {
    type Call = Duration;
    type Reply = u32;
    type Cast = ();
    type Key = u8;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("passages")
    }

    async fn handle_call(&mut self, takes: Duration, context: &ServerContext<Self>) -> ServerResult<u32> {
        let count = context.table().get(&0).unwrap_or(0) + 1;
        if !takes.is_zero() {
            sleep(takes).await;
        }
        context.table().insert(&0, &count)?;
        Ok(count)
    }
}

fn passages(node: &Cluster) -> Table<u8, Lww<u32>> {
    node.table("passages").unwrap()
}

/// `cache` has the last count, if the task keeps it in memory.
fn count_passage(table: &Table<u8, Lww<u32>>, message: Message<Turnstile>, cache: &mut Option<u32>) -> RoleResult {
    if let Message::Call(_, caller) = message {
        let count = cache.or_else(|| table.get(&0)).unwrap_or(0) + 1;
        table.insert(&0, &count)?;
        *cache = cache.and(Some(count));
        caller.reply(count);
    }
    Ok(())
}

async fn run_role(context: RoleContext, has_cache: bool) -> RoleResult {
    let table = passages(context.cluster());
    let mut cache = has_cache.then(|| table.get(&0).unwrap_or(0));
    let mut mailbox = context.mailbox();
    while let Some(message) = mailbox.next().await {
        count_passage(&table, message, &mut cache)?;
    }
    Ok(())
}

async fn run_entity(context: EntityContext<u8>) -> RoleResult {
    let table = passages(context.cluster());
    let mut mailbox = context.mailbox();
    while let Some(message) = mailbox.next().await {
        count_passage(&table, message, &mut None)?;
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Counter {
    Server,
    Role,
    CachingRole,
    Entity,
}

impl Counter {
    fn add_to(self, builder: Builder) -> Builder {
        match self {
            Self::Server => builder.reachable_server_kind("gate", |_| Turnstile).role(RoleSpec::new("gate")),
            Self::Role | Self::CachingRole => builder
                .role_kind("gate", move |role| run_role(role, self == Self::CachingRole))
                .role(RoleSpec::new("gate")),
            Self::Entity => builder.entity_kind(EntitySpec::new("gate").shards(1), run_entity),
        }
    }

    fn role(self) -> &'static str {
        if self == Self::Entity { "entity:gate/0" } else { "gate" }
    }

    async fn call(self, node: &Cluster, takes: Duration) -> Option<u32> {
        if self == Self::Entity {
            node.entity::<Turnstile>("gate", &0_u8).unwrap().call_within(takes, LONG).await.ok()
        } else {
            node.role::<Turnstile>("gate").call_within(takes, LONG).await.ok()
        }
    }
}

/// When each count was acknowledged.
type Acknowledgements = Arc<Mutex<BTreeMap<u32, Vec<Instant>>>>;

/// The calls do not wait for each other, so they pile up at a frozen host.
async fn call_for_ever(counter: Counter, node: Cluster, takes: Duration, acknowledgements: Acknowledgements) {
    loop {
        let node = node.clone();
        let acknowledgements = Arc::clone(&acknowledgements);
        tokio::spawn(async move {
            if let Some(count) = counter.call(&node, takes).await {
                acknowledgements.lock().unwrap().entry(count).or_default().push(Instant::now());
            }
        });
        sleep((150 * MS).max(5 * takes)).await;
    }
}

async fn run(cluster: TestCluster) {
    let mut rng = Rng::new(cluster.seed());
    let names = &NAMES[..rng.between(2, 4)];
    let counter = *rng.pick(&[Counter::Server, Counter::Server, Counter::Role, Counter::CachingRole, Counter::Entity]);
    let takes = if counter == Counter::Server { *rng.pick(&[Duration::ZERO, 25 * MS, SECOND]) } else { Duration::ZERO };
    let latency = *rng.pick(&[Duration::ZERO, 20 * MS]);
    let _latency = cluster.network().add(NetworkRule::delay(Delay::Fixed(latency)));
    for name in names {
        cluster.start(name, move |builder| counter.add_to(builder)).await.unwrap();
    }
    cluster.settle().await.unwrap();
    let acknowledgements = Acknowledgements::default();
    let mut callers = tokio::task::JoinSet::new();
    for name in names {
        callers.spawn(call_for_ever(counter, cluster.node(name), takes, Arc::clone(&acknowledgements)));
    }
    cluster.advance(SECOND + MS * u32::try_from(rng.below(1_000)).unwrap()).await;
    let host = cluster.running(counter.role())[0].to_string();
    let frozen_at = Instant::now();
    cluster.freeze(&host);
    // Most freezes end near the moment at which the others take over.
    let span = if rng.percent(30) { 20 * SECOND } else { MS * u32::try_from(rng.between(500, 6_000)).unwrap() };
    cluster.advance(span).await;
    cluster.resume(&host);
    let resumed_at = Instant::now();
    cluster.advance(12 * SECOND).await;
    callers.shutdown().await;
    cluster.settle().await.unwrap();

    let setup =
        format!("{counter:?} on {} nodes, {latency:?} apart, {takes:?} for a call, frozen for {span:?}", names.len());
    let last_count = counter.call(&cluster.node(&host), Duration::ZERO).await.expect("the role stays held");
    let unsent = frozen_at - UNTIL_SENT..=frozen_at + UNTIL_SENT;
    for (count, times) in acknowledgements.lock().unwrap().iter() {
        let times: Vec<_> = times.iter().filter(|at| !unsent.contains(at)).map(|at| *at - frozen_at).collect();
        assert!(times.len() <= 1, "{setup}: a passage is lost: {count} was acknowledged {times:?} after the freeze");
    }
    let acknowledgements = acknowledgements.lock().unwrap();
    let served_later = acknowledgements.iter().filter(|(_, times)| times[0] > resumed_at);
    assert!(served_later.count() > 0, "{setup}: no call is served after the freeze");
    let highest = acknowledgements.keys().next_back().unwrap();
    assert!(last_count >= *highest, "{setup}: a passage is lost: the count fell from {highest} to {last_count}");
}

pub(crate) fn run_trial(seed: u64) {
    TestCluster::run(seed, run);
}

#[test]
fn a_frozen_host_overwrites_no_count_of_its_successor() {
    run_all(Seeds { quick: 60, long: 2_000 }, run_trial);
}
