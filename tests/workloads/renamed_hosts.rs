//! Containers that get new host names, and reuse the volumes of the former ones.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::time::{Duration, SystemTime};

use unisono::testkit::{Delay, NetworkRule, Skew, TestCluster};
use unisono::{Builder, RoleContext, RoleSpec};

const SECOND: Duration = Duration::from_secs(1);
const GENERATIONS: [[&str; 3]; 3] = [["a1", "b1", "c1"], ["a2", "b2", "c2"], ["a3", "b3", "c3"]];

fn program(specs: &[RoleSpec]) -> impl Fn(Builder) -> Builder + Clone + 'static {
    let specs = specs.to_vec();
    move |builder: Builder| {
        let idle = |context: RoleContext| async move {
            context.stopped().await;
            Ok(())
        };
        let builder = builder.data_dir("/data").declarative_roles(true).role_kind("idle", idle);
        specs.iter().fold(builder, |builder, spec| builder.role(spec.clone().kind("idle")))
    }
}

/// Starts a program, and then replaces its hosts in turn for each further one. Returns the names of the last hosts.
async fn deploy(cluster: &TestCluster, programs: &[&[RoleSpec]]) -> [&'static str; 3] {
    cluster.start_all(GENERATIONS[0], program(programs[0])).await.unwrap();
    cluster.settle().await.unwrap();
    for (names, specs) in GENERATIONS.windows(2).zip(&programs[1..]) {
        for (former, name) in names[0].into_iter().zip(names[1]) {
            cluster.unplug(former);
            cluster.disk(name).put_back(&cluster.disk(former).copy());
            cluster.start(name, program(specs)).await.unwrap();
            cluster.advance(15 * SECOND).await;
        }
    }
    GENERATIONS[programs.len() - 1]
}

/// For how many seconds of the next ten minutes a condition holds.
async fn seconds_while(cluster: &TestCluster, holds: impl Fn() -> bool) -> u32 {
    let mut seconds = 0;
    for _ in 0..600 {
        cluster.advance(SECOND).await;
        seconds += u32::from(holds());
    }
    seconds
}

pub async fn seconds_of_dropped_role(cluster: &TestCluster) -> u32 {
    deploy(cluster, &[&[RoleSpec::new("biller")], &[]]).await;
    seconds_while(cluster, || !cluster.running("biller").is_empty()).await
}

pub async fn seconds_until_rollback(cluster: &TestCluster) -> u32 {
    let [old, new] = [1, 2].map(|count| [RoleSpec::new("biller").revision(count.into()).count(count)]);
    deploy(cluster, &[&old, &new, &old]).await;
    seconds_while(cluster, || cluster.running("biller").len() != 1).await
}

/// All clocks are set forward by an hour.
pub async fn seconds_until_time_follows(cluster: &TestCluster) -> u32 {
    let names = deploy(cluster, &[&[], &[]]).await;
    let node = cluster.node(names[0]);
    let began = SystemTime::from(node.now());
    for name in names {
        cluster.set_skew(name, Skew::ahead(3_600 * SECOND));
    }
    seconds_while(cluster, || SystemTime::from(node.now()) < began + 3_600 * SECOND).await
}

/// The packets of one node take seconds, so that it is found Down again and again.
pub async fn seconds_with_two_instances_beside_slow_node(cluster: &TestCluster) -> u32 {
    let specs = [RoleSpec::new("biller")];
    let names = deploy(cluster, &[&specs, &specs]).await;
    let slow = [cluster.index(names[2])];
    let delay = NetworkRule::delay(Delay::Fixed(3 * SECOND));
    let _rules = [delay.clone().to(&slow), delay.from(&slow)].map(|rule| cluster.network().add(rule));
    seconds_while(cluster, || cluster.running("biller").len() > 1).await
}
