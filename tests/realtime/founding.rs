//! Deployments on the loopback network: a node takes no silence for "no cluster", and no rollout loses rows.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use unisono::config::{DiscoveryConfig, DiscoveryKind, FoundingConfig, Settings};
use unisono::discovery::{Lookup, LookupError, ask};
use unisono::error::{Blocker, NotReady, WaitError};
use unisono::member::Events;
use unisono::role::PartitionPolicy;
use unisono::{Builder, Cluster, Config, Event, Lww, RoleSpec, Table};

use crate::support::ports::reserved_port;
use crate::workloads::idle;

const TIMEOUT: Duration = Duration::from_secs(30);
const CARS: usize = 1_000;

/// A node without broadcast at the port of this number, with a role that needs a majority.
fn node(cluster: &str, number: u16) -> Builder {
    let builder = Cluster::builder().name(cluster).node(format!("n{number}")).broadcast(false);
    let builder = builder.role_kind("till", idle).role(RoleSpec::new("till").partition(PartitionPolicy::Majority));
    builder.port(reserved_port(0)).own_port(reserved_port(number))
}

fn address(number: u16) -> SocketAddr {
    ([127, 0, 0, 1], reserved_port(number)).into()
}

fn founding(change: impl FnOnce(&mut FoundingConfig)) -> FoundingConfig {
    let mut founding = FoundingConfig::default();
    change(&mut founding);
    founding
}

fn short_founding_wait() -> FoundingConfig {
    founding(|founding| founding.wait = Duration::ZERO)
}

fn cars(cluster: &Cluster) -> Table<usize, Lww<u32>> {
    cluster.table("cars").unwrap()
}

/// Starts a node, and waits until it passes its readiness probe.
async fn start_and_wait_ready(builder: Builder) -> Cluster {
    let cluster = builder.start().await.unwrap();
    cluster.wait_until(|_| cluster.is_ready(), TIMEOUT).await.unwrap();
    cluster
}

/// Starts a cluster of one node with all cars.
async fn car_park(builder: Builder) -> Cluster {
    let cluster = start_and_wait_ready(builder).await;
    (0..CARS).for_each(|car| cars(&cluster).insert(&car, &1).unwrap());
    cluster
}

/// A lookup that fails until the switch is on, and then names this address.
fn switchable_lookup(on: &Arc<AtomicBool>, address: SocketAddr) -> impl Lookup + use<> {
    let on = Arc::clone(on);
    let answer = move || std::future::ready(on.load(Ordering::SeqCst).then(|| vec![address]).ok_or("no access"));
    ask("inventory", answer).every(Duration::from_millis(100))
}

/// The events so far that pass the filter.
async fn events_matching(cluster: &Cluster, mut events: Events, filter: impl Fn(&Event) -> bool) -> Vec<Event> {
    drop(cluster.leave().await);
    let mut found = Vec::new();
    while let Some(event) = events.next().await {
        found.extend(event.ok().filter(&filter));
    }
    found
}

async fn not_ready_reason(cluster: &Cluster) -> NotReady {
    for wait in [700].into_iter().chain([0; 50]) {
        match cluster.wait_ready(Duration::from_millis(wait)).await {
            Err(WaitError::Timeout { blocker: Blocker::NotReady { why }, .. }) => return why,
            // The host is busy.
            Err(WaitError::Timeout { blocker: Blocker::NoAnswer { .. }, .. }) => {}
            other => panic!("{other:?}"),
        }
    }
    panic!("the node does not answer")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_with_one_seed_keeps_all_rows() {
    let node = |number| node("rolling", number).peer(address(200));
    let mut nodes =
        [car_park(node(200)).await, start_and_wait_ready(node(201)).await, start_and_wait_ready(node(202)).await];
    for (at, number) in (200..=202).enumerate() {
        assert!(nodes[at].leave().await.unwrap().is_empty());
        nodes[at] = start_and_wait_ready(node(number)).await;
        assert_eq!(cars(&nodes[at]).len(), CARS, "n{number} has founded a cluster");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_joiner_waits_for_a_slow_lookup() {
    let old = car_park(node("slow", 203).founding(short_founding_wait())).await;
    let answer = Arc::new(tokio::sync::Semaphore::new(0));
    let awaited = Arc::clone(&answer);
    let slow = move || {
        let awaited = Arc::clone(&awaited);
        async move { awaited.acquire().await.map(|_| vec![address(203)]) }
    };
    let patient = founding(|founding| founding.wait = TIMEOUT);
    let new = node("slow", 204).founding(patient).discovery(ask("dns", slow)).start().await.unwrap();
    assert_eq!(not_ready_reason(&new).await, NotReady::Lookup { strategy: "dns".to_owned(), error: None });
    answer.add_permits(1);
    new.wait_ready(TIMEOUT).await.unwrap();
    assert!(new.is_ready() && old.leave().await.unwrap().is_empty());
    assert_eq!(cars(&new).len(), CARS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_lookup_fails_is_unconfirmed_until_it_has_pulled() {
    let old = car_park(node("failing", 205).founding(short_founding_wait())).await;
    let access = Arc::default();
    let short = founding(|founding| founding.wait = Duration::from_secs(1));
    let new =
        node("failing", 206).founding(short).discovery(switchable_lookup(&access, address(205))).start().await.unwrap();
    let events = new.events();
    new.wait_ready(TIMEOUT).await.unwrap();
    cars(&new).insert(&CARS, &1).unwrap();
    let Err(WaitError::Timeout { blocker, .. }) = new.wait_converged(Duration::from_secs(1)).await else {
        panic!("the role has started")
    };
    assert!(blocker.to_string().contains("inventory is failing: no access"), "{blocker}");
    assert!(!new.is_ready() && new.status().unconfirmed && new.status().role("till").unwrap().hosts.is_empty());
    access.store(true, Ordering::SeqCst);
    new.wait_until(|status| !status.unconfirmed, TIMEOUT).await.unwrap();
    assert!(new.is_ready() && cars(&new).len() == CARS + 1);
    old.converged().await.unwrap();
    let (strategy, error) = (Some("inventory".to_owned()), Some("no access".to_owned()));
    let is_wanted = |event: &Event| matches!(event, Event::Unconfirmed { .. } | Event::Confirmed);
    assert_eq!(
        events_matching(&new, events, is_wanted).await,
        [Event::Unconfirmed { strategy, error }, Event::Confirmed]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_node_is_confirmed_when_its_lookup_answers_and_the_addresses_were_tried() {
    let access = Arc::default();
    let lone = node("lone", 207)
        .founding(short_founding_wait())
        .discovery(switchable_lookup(&access, address(208)))
        .start()
        .await
        .unwrap();
    lone.wait_ready(TIMEOUT).await.unwrap();
    assert!(!lone.is_ready());
    access.store(true, Ordering::SeqCst);
    let runs = |status: &unisono::Status| status.role("till").is_some_and(|role| role.running().count() == 1);
    lone.wait_until(runs, TIMEOUT).await.unwrap();
    assert!(lone.is_ready());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_answer_takes_the_whole_wait_and_is_reported() {
    let wait = Duration::from_millis(3_500);
    let nothing = ask("pods", || async { Ok::<_, LookupError>(Vec::new()) });
    let began = Instant::now();
    let lone = node("empty", 209).founding(founding(|founding| founding.wait = wait)).discovery(nothing);
    let lone = lone.start().await.unwrap();
    let events = lone.events();
    assert_eq!(not_ready_reason(&lone).await, NotReady::AwaitsMembers { empty_strategy: Some("pods".to_owned()) });
    lone.wait_ready(TIMEOUT).await.unwrap();
    assert!(lone.is_ready() && began.elapsed() >= wait);
    let found = events_matching(&lone, events, |event| matches!(event, Event::FoundedAfterEmptyLookup { .. })).await;
    assert_eq!(found, [Event::FoundedAfterEmptyLookup { strategy: "pods".to_owned() }]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broadcast_alone_self_and_port_zero_do_not_wait() {
    let alone = Config { discovery: vec![DiscoveryConfig::new(DiscoveryKind::Itself {})], ..Config::default() };
    // With an empty answer, a node that waited would do so for longer than the test.
    let patient = || Cluster::builder().name("test").founding(founding(|founding| founding.wait = TIMEOUT * 2));
    let itself = patient().config(alone).broadcast(false).port(reserved_port(0)).own_port(reserved_port(210));
    for builder in [patient().port(reserved_port(211)).own_port(reserved_port(212)), itself, patient().port(0)] {
        let cluster = builder.name("at-once").start().await.unwrap();
        if let Err(WaitError::Timeout { blocker, .. }) = cluster.wait_ready(Duration::from_millis(1)).await {
            let is_held_back = matches!(blocker, Blocker::NotReady { why: NotReady::AwaitsMembers { .. } });
            assert!(!is_held_back, "{blocker}");
        }
        cluster.wait_ready(TIMEOUT).await.unwrap();
        assert!(cluster.is_ready());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strict_nodes_only_join_or_found_together() {
    let start = async |number, text: &str| {
        let founding = Settings::from_toml_str(&format!("[founding]\nwait = 0\n{text}")).unwrap().founding;
        node("strict", number).founding(founding).peer(address(213)).start().await.unwrap()
    };
    let first = start(213, "min_nodes = 2").await;
    assert_eq!(not_ready_reason(&first).await, NotReady::TooFewNodes { known: 1, needed: 2 });
    let apart = node("apart", 214).founding(founding(|founding| founding.join_only = true)).start().await.unwrap();
    assert_eq!(not_ready_reason(&apart).await, NotReady::JoinOnly);
    let second = start(215, "join_only = true").await;
    for cluster in [&first, &second] {
        cluster.wait_until(|_| cluster.active_nodes().len() == 2, TIMEOUT).await.unwrap();
    }
}

/// The seed founds at once, as one of an earlier release does. The last old node leaves before it has found the seed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_holder_hands_its_rows_to_a_cluster_at_a_former_address() {
    let seed = car_park(node("last", 216).founding(short_founding_wait())).await;
    let last = start_and_wait_ready(node("last", 217).peer(address(216))).await;
    last.set_discovery([]);
    seed.leave().await.unwrap();
    let seed = start_and_wait_ready(node("last", 216).founding(short_founding_wait())).await;
    assert!(last.leave().await.unwrap().is_empty());
    assert_eq!(cars(&seed).len(), CARS);
    let events = seed.events();
    let lost = events_matching(&seed, events, |event| matches!(event, Event::RowsLost { .. })).await;
    assert_eq!(lost, [Event::RowsLost { rows: CARS as u64 }]);
}
