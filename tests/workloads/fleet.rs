//! An ordinary application on many simulated nodes. Tests count its work, and the benchmark `versus` its instructions.
//! It compiles with release 0.1.4 too.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::role::RoleError;
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::{Builder, Cluster, Lww, RoleContext, RoleSpec, Table};

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(50);
const TIMEOUT: Duration = Duration::from_secs(600);

/// Reads a counter, before and after the measured part.
pub type Meter = fn(&TestCluster) -> u64;

unisono::signals! {
    struct Load {
        percent queue: 20.0,
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Cart(u64);

impl SavedEntity for Cart {
    type Key = u64;
    type Call = ();
    type Reply = ();

    async fn call(&mut self, (): (), _: &mut SavedContext<Self>) -> Result<(), RoleError> {
        self.0 += 1;
        Ok(())
    }
}

fn with_carts(builder: Builder) -> Builder {
    builder.saved_entity::<Cart>(EntitySpec::new("cart"))
}

fn with_roles(builder: Builder, roles: u64) -> Builder {
    let builder = builder.role_kind("idle", |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    });
    (0..roles).fold(builder, |builder, number| builder.role(RoleSpec::new(format!("role-{number}")).kind("idle")))
}

fn rows(node: &Cluster) -> Table<u64, Lww<u64>> {
    node.table("rows").unwrap()
}

async fn start_fleet(cluster: &TestCluster, count: u64, set_up: impl Fn(Builder) -> Builder) -> Vec<Cluster> {
    let mut nodes = Vec::new();
    for number in 0..count {
        nodes.push(set_up(cluster.builder(&format!("n{number}"))).start().await.unwrap());
    }
    cluster.advance(20 * SECOND).await;
    cluster.settle_within(TIMEOUT).await.unwrap();
    nodes
}

/// Each node writes one row, in turn.
async fn write_step(nodes: &[Cluster], step: u64) {
    let began = tokio::time::Instant::now();
    for (place, node) in (1..).zip(nodes) {
        rows(node).insert(&(100 * u64::from(place) + step % 100), &step).unwrap();
        tokio::time::sleep_until(began + STEP * place / u32::try_from(nodes.len()).unwrap()).await;
    }
}

/// The repair sessions of all nodes. Each may scan all rows of its responder.
pub fn repair_sessions(cluster: &TestCluster) -> u64 {
    cluster.with_simulation(|all| all.alive().into_iter().map(|node| all.engine(node).unwrap().stats().pulls).sum())
}

/// Half a minute of 17 nodes whose loads waver. The first is `factor` times as busy, and so hosts fewer roles.
pub async fn uneven_loads(cluster: TestCluster, meter: Meter, factor: u64) -> u64 {
    let nodes = start_fleet(&cluster, 17, |builder| with_roles(with_carts(builder), 0)).await;
    let signals: Vec<_> = nodes.iter().map(|node| node.signals::<Load>().unwrap()).collect();
    let waver = async |seconds: u64| {
        for second in 0..seconds {
            for (place, load) in (0..).zip(&signals) {
                let level = (15 + (second + place) / 2 % 2 * 8) * if place == 0 { factor } else { 1 };
                load.percent_queue(level as f64).unwrap();
            }
            cluster.advance(SECOND).await;
        }
    };
    waver(5).await;
    // Only roles that are placed avoid a busy node.
    for number in 0..64 {
        nodes[1].add_role(RoleSpec::new(format!("role-{number}")).kind("idle")).await.unwrap();
    }
    waver(90).await;
    let before = meter(&cluster);
    waver(30).await;
    meter(&cluster) - before
}

/// One node starts all roles, and nine more take their shares.
pub async fn start_and_balance(cluster: TestCluster, meter: Meter, roles: u64) -> u64 {
    let before = meter(&cluster);
    let set_up = move |builder: Builder| match u32::try_from(roles) {
        Ok(shards @ ..=1_024) => builder.saved_entity::<Cart>(EntitySpec::new("cart").shards(shards)),
        _ => with_roles(builder, roles),
    };
    cluster.start("first", set_up).await.unwrap();
    cluster.advance(SECOND).await;
    start_fleet(&cluster, 9, set_up).await;
    meter(&cluster) - before
}

/// The microseconds from the crash or the leave of one of three nodes until all roles run again.
pub async fn handover(cluster: TestCluster, roles: u64, is_crash: bool) -> u64 {
    start_fleet(&cluster, 3, |builder| with_roles(builder, roles)).await;
    let host = cluster.node(cluster.running("role-0")[0].as_str());
    let began = cluster.elapsed();
    if is_crash {
        cluster.crash(host.node().as_str());
    } else {
        let host = host.clone();
        tokio::spawn(async move { host.leave().await });
    }
    while !(0..roles).all(|role| cluster.running(&format!("role-{role}")).iter().any(|node| node != host.node())) {
        cluster.advance(SECOND / 1_000).await;
    }
    (cluster.elapsed() - began).as_micros().try_into().unwrap()
}

/// 20 s of 20 nodes with 20 writes a second each, while one datagram in a thousand is lost.
pub async fn packet_loss(cluster: TestCluster, meter: Meter, resting_rows: u64) -> u64 {
    let nodes = start_fleet(&cluster, 20, |builder| builder).await;
    let resting = nodes[0].table::<u64, Lww<u64>>("resting").unwrap();
    for key in 0..resting_rows {
        resting.insert(&key, &key).unwrap();
    }
    cluster.advance(30 * SECOND).await;
    cluster.settle_within(TIMEOUT).await.unwrap();
    let _loss = cluster.network().add(NetworkRule::loss(0.001));
    let before = meter(&cluster);
    for step in 0..400 {
        write_step(&nodes, step).await;
    }
    let cost = meter(&cluster) - before;
    cluster.settle().await.unwrap();
    cost
}

/// The datagrams with parts of the roster, while a quarter of the nodes leave at once.
pub async fn leaves(cluster: TestCluster, count: u64) -> u64 {
    let nodes = start_fleet(&cluster, count, |builder| with_roles(builder, count)).await;
    cluster.with_simulation(|all| all.account());
    let leaves = nodes.into_iter().step_by(4).map(|node| async move { node.leave().await.unwrap() });
    tokio::task::JoinSet::from_iter(leaves).join_all().await;
    cluster.settle().await.unwrap();
    cluster.with_simulation(|all| all.take_account())["roster"].0
}

/// So many busy nodes miss the only write of a quiet one. Returns the longest of five repairs in microseconds, and the
/// number of sessions.
pub async fn lost_last_row(cluster: TestCluster, count: u64, missing: usize) -> [u64; 2] {
    let mut nodes = start_fleet(&cluster, count, |builder| builder).await;
    let quiet = nodes.remove(0);
    let index = |node: &Cluster| cluster.index(node.node().as_str());
    let deaf: Vec<_> = nodes.iter().take(missing).map(index).collect();
    let before = repair_sessions(&cluster);
    let mut longest = Duration::ZERO;
    for key in u64::MAX - 5..u64::MAX {
        for step in 0..40 {
            write_step(&nodes, step).await;
        }
        let began = cluster.elapsed();
        let loss = cluster.network().add(NetworkRule::no_datagrams().from(&[index(&quiet)]).to(&deaf));
        rows(&quiet).insert(&key, &0).unwrap();
        cluster.advance(SECOND / 200).await;
        drop(loss);
        assert_eq!(rows(&nodes[0]).get(&key), None);
        for step in (0..).take_while(|_| nodes.iter().any(|node| rows(node).get(&key).is_none())) {
            write_step(&nodes, step).await;
        }
        longest = longest.max(cluster.elapsed() - began);
    }
    [longest.as_micros().try_into().unwrap(), repair_sessions(&cluster) - before]
}

/// Every two seconds a node starts and the oldest leaves, until all are replaced. Each makes a call and a write a second.
pub async fn rolling_deployment(cluster: TestCluster, meter: Meter, count: u64) -> u64 {
    let mut nodes = VecDeque::from(start_fleet(&cluster, count, with_carts).await);
    let before = meter(&cluster);
    for second in 0..2 * count {
        if second % 2 == 0 {
            let node = cluster.start(&format!("new{second}"), with_carts).await.unwrap();
            node.wait_ready(TIMEOUT).await.unwrap();
            nodes.push_back(node);
        } else if let Some(oldest) = nodes.pop_front() {
            tokio::spawn(async move { oldest.leave().await });
        }
        let mut calls = tokio::task::JoinSet::new();
        for (place, node) in (0..).zip(&nodes) {
            let cart = node.saved_entity::<Cart>("cart", &(100 * place + second % 10)).unwrap();
            calls.spawn(async move { cart.call(()).await.unwrap() });
        }
        write_step(nodes.make_contiguous(), second).await;
        cluster.advance(SECOND - STEP).await;
        calls.join_all().await;
    }
    cluster.advance(10 * SECOND).await;
    meter(&cluster) - before
}
