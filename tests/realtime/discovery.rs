//! Discovery on the loopback network: what holds for every strategy.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use unisono::Builder;
use unisono::discovery::{File, Local, Lookup, LookupError, Multicast, MulticastConfig, StaticList, ask};
use unisono::{
    Cluster, Event, Lww, RoleSpec, Status,
    config::{Plumbing, keep_connected},
    member::Events,
};

use crate::support::ports::reserved_port;
use crate::support::views::{TIMEOUT, start_five_sequentially, wait_for_full_view};
use crate::workloads::idle;

/// A node without broadcast.
fn without_broadcast(cluster: &str, node: &str, own_port: u16) -> Builder {
    Cluster::builder().name(cluster).port(reserved_port(0)).own_port(own_port).node(node).broadcast(false)
}

/// For a node that listens on all addresses.
fn trusting(builder: Builder) -> Builder {
    builder.key_mode(unisono::security::Mode::Off).min_nodes(1)
}

async fn start(builder: Builder) -> Cluster {
    let cluster = builder.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    cluster
}

async fn wait_for_event(events: &mut Events, mut found: impl FnMut(&Event) -> bool) -> Event {
    let wait = async {
        loop {
            match events.next().await {
                Some(Ok(event)) if found(&event) => return event,
                Some(_) => {}
                None => panic!("the node is gone"),
            }
        }
    };
    tokio::time::timeout(TIMEOUT, wait).await.expect("the event comes")
}

fn own(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_name_of_a_host_is_enough() {
    let larry = start(without_broadcast("find-names", "larry", reserved_port(1))).await;
    let names = [format!("localhost:{}", reserved_port(1)), "nowhere.invalid:1".to_owned()];
    let moe = start(
        without_broadcast("find-names", "moe", reserved_port(2))
            .discovery(StaticList::new(names.map(|name| name.parse().unwrap()))),
    )
    .await;
    wait_for_full_view(&[&larry, &moe]).await;
    let [status] = &moe.discovery()[..] else { panic!("one strategy") };
    assert_eq!((status.name.as_str(), &status.error), ("static", &None));
    assert!(status.found.contains(&own(reserved_port(1))), "{status:?}");
}

/// As in a container: the node listens on all addresses, and the orchestrator says which one others reach.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_may_listen_everywhere_and_advertise_a_bare_address() {
    let node = |name, port| trusting(without_broadcast("find-bare", name, port)).bind("0.0.0.0").advertise("127.0.0.1");
    let larry = start(node("larry", reserved_port(7))).await;
    assert_eq!(larry.address(), own(reserved_port(7)));
    let moe = start(node("moe", reserved_port(8)).peer(own(reserved_port(7)))).await;
    wait_for_full_view(&[&larry, &moe]).await;
    larry.converged().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_may_bind_the_wildcard_of_ipv6_and_advertise_a_host_name_of_ipv4() {
    let node =
        |name| trusting(Cluster::builder().name("find-wildcard").port(0)).node(name).bind("::").advertise("localhost");
    let larry = start(node("larry")).await;
    assert_eq!(larry.address(), own(larry.address().port()));
    let moe = start(node("moe").peer(larry.address())).await;
    wait_for_full_view(&[&larry, &moe]).await;
}

/// All nodes start before the file lists any of them. Elsewhere, they then stayed alone permanently
/// (hazelcast-kubernetes 200 and 56, hazelcast 26528).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_form_one_cluster_once_a_file_lists_them() {
    let path = std::env::temp_dir().join(format!("unisono-finding-{}", std::process::id()));
    std::fs::write(&path, "# nothing yet\n").unwrap();
    let node = |name, port| {
        without_broadcast("find-file", name, port).discovery(File::new(&path).every(Duration::from_millis(50)))
    };
    let (larry, moe) = (start(node("larry", reserved_port(3))).await, start(node("moe", reserved_port(4))).await);
    for cluster in [&larry, &moe] {
        cluster.table::<String, Lww<u32>>("cars").unwrap().insert(&cluster.node().to_string(), &1).unwrap();
    }
    let mut events = moe.events();
    std::fs::write(&path, format!("{}\n{}\n", own(reserved_port(3)), own(reserved_port(4)))).unwrap();
    wait_for_full_view(&[&larry, &moe]).await;
    wait_for_event(&mut events, |event| matches!(event, Event::IslandsMerged { .. })).await;
    larry.converged().await.unwrap();
    for cluster in [&larry, &moe] {
        assert_eq!(cluster.table::<String, Lww<u32>>("cars").unwrap().len(), 2, "nothing is lost");
    }
    // The other node may have read the list first and found this one.
    wait_for_event(&mut moe.events(), |event| matches!(event, Event::LookedUp { found: 1, .. })).await;
    std::fs::remove_file(&path).unwrap();
    let failed = |event: &Event| matches!(event, Event::LookedUp { error: Some(_), .. });
    let Event::LookedUp { strategy, error: Some(why), .. } = wait_for_event(&mut events, failed).await else {
        unreachable!()
    };
    assert!(strategy == "file" && why.contains("specify the path"), "{strategy}: {why}");
    assert_eq!(moe.discovery()[0].found, [own(reserved_port(3))], "the last good list stays");
}

/// A member that is not listed, or no longer listed, stays. A failed lookup is no empty list (libcluster 190 and pull
/// request 82).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_member_leaves_because_a_lookup_fails_or_lists_others() {
    let larry = start(without_broadcast("find-own", "larry", reserved_port(5))).await;
    let turn = Arc::new(AtomicU32::new(0));
    let asked = Arc::clone(&turn);
    let inventory = ask("inventory", move || {
        let turn = asked.fetch_add(1, Ordering::SeqCst);
        async move {
            match turn % 3 {
                0 => Ok(vec![own(reserved_port(5))]),
                1 => Ok(vec![]),
                _ => Err::<_, LookupError>("403: the service account may not list pods; bind a role to it".into()),
            }
        }
    });
    let moe = start(
        without_broadcast("find-own", "moe", reserved_port(6)).discovery(inventory.every(Duration::from_millis(20))),
    )
    .await;
    wait_for_full_view(&[&larry, &moe]).await;
    let (mut events, before) = (moe.events(), turn.load(Ordering::SeqCst));
    wait_for_event(&mut events, |event| {
        assert!(matches!(event, Event::LookedUp { .. } | Event::Converged { .. }), "{event:?}");
        turn.load(Ordering::SeqCst) > before + 6
    })
    .await;
    // New strategies replace the old ones. A node that leaves looks for no others.
    moe.set_discovery([Box::new(ask("other", || async { Ok::<_, LookupError>(vec![]) })) as _]);
    wait_for_event(&mut events, |event| matches!(event, Event::LookedUp { strategy, .. } if strategy == "other")).await;
    assert_eq!(moe.discovery().len(), 1);
    moe.leave().await.unwrap();
    assert!(moe.discovery().is_empty());
}

/// A node that returns at its old address joins again, although the list did not change. Elsewhere, nodes reconnected
/// only when the list changed (libcluster 148).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_node_joins_again_at_its_old_address() {
    let larry = start(without_broadcast("find-again", "larry", reserved_port(10)).peer(own(reserved_port(11)))).await;
    for _ in 0..3 {
        let moe = start(without_broadcast("find-again", "moe", reserved_port(11)).peer(own(reserved_port(10)))).await;
        wait_for_full_view(&[&larry, &moe]).await;
        // Like a crash: the node sends nothing.
        drop(moe);
        larry
            .wait_until(|status| status.members.iter().filter(|member| member.in_view).count() == 1, TIMEOUT)
            .await
            .unwrap();
    }
}

/// A missing interface is reported and does no harm. Elsewhere, it ended the process (libcluster 189).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_interface_is_reported_and_does_no_harm() {
    let calls = Multicast::new(MulticastConfig { interfaces: vec!["wire9".to_owned()], ..MulticastConfig::default() });
    let larry = start(without_broadcast("find-wire", "larry", reserved_port(12)).discovery(calls)).await;
    let failed = |event: &Event| matches!(event, Event::LookedUp { error: Some(_), .. });
    let Event::LookedUp { strategy, error: Some(why), .. } = wait_for_event(&mut larry.events(), failed).await else {
        unreachable!()
    };
    assert!(strategy == "multicast" && why.contains("wire9") && why.contains("`interfaces`"), "{strategy}: {why}");
    larry.converged().await.unwrap();
}

/// A listed address may by now belong to a node of another cluster (akka-management 520).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_cluster_at_a_listed_address_is_not_joined() {
    let other = start(without_broadcast("find-theirs", "other", reserved_port(13))).await;
    let larry = start(without_broadcast("find-ours", "larry", reserved_port(14))).await;
    let (mut theirs, mut ours) = (other.events(), larry.events());
    let found = ask("stale", || async { Ok::<_, LookupError>(vec![own(reserved_port(13))]) });
    larry.set_discovery([Box::new(found) as _]);
    for (events, port) in [(&mut theirs, reserved_port(14)), (&mut ours, reserved_port(13))] {
        wait_for_event(events, |event| matches!(event, Event::OtherCluster { address, .. } if *address == own(port)))
            .await;
    }
    assert_eq!((larry.members().len(), other.members().len()), (1, 1));
}

/// All five nodes are replaced one after the other, under their names and at new addresses, and the list lags behind.
/// DNS shows a rolling update of a StatefulSet like this. No row is lost, and each role keeps running.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_replacement_of_all_nodes_loses_no_row_and_no_role() {
    let listed = Arc::new(Mutex::new(Vec::<SocketAddr>::new()));
    let node = |name: usize, port: u16| {
        let listed = Arc::clone(&listed);
        let dns = ask("dns", move || std::future::ready(Ok::<_, LookupError>(listed.lock().unwrap().clone())));
        let builder = without_broadcast("find-roll", &format!("app-{name}"), port)
            .discovery(dns.every(Duration::from_millis(200)));
        builder.role_kind("work", idle).role(RoleSpec::new("work").count(3))
    };
    let mut nodes = Vec::new();
    for number in 0..5_u16 {
        listed.lock().unwrap().push(own(reserved_port(60) + number));
        nodes.push(start(node(number.into(), reserved_port(60) + number)).await);
    }
    wait_for_full_view(&nodes.iter().collect::<Vec<_>>()).await;
    nodes[0].table::<u32, Lww<u32>>("rows").unwrap().insert_many((0..100).map(|row| (row, row))).unwrap();
    let mut longest = Duration::ZERO;
    for number in 0..5_u16 {
        nodes[usize::from(number)].leave().await.unwrap();
        let began = Instant::now();
        let replaced = start(node(number.into(), reserved_port(70) + number)).await;
        nodes[usize::from(number)] = replaced;
        wait_for_full_view(&nodes.iter().collect::<Vec<_>>()).await;
        longest = longest.max(began.elapsed());
        // The list shows the new address a while later.
        listed.lock().unwrap()[usize::from(number)] = own(reserved_port(70) + number);
        let runs = |status: &Status| status.roles.iter().all(|role| role.running().count() == 3);
        nodes[usize::from(number)].wait_until(runs, TIMEOUT).await.unwrap();
    }
    println!("a node that was replaced was in every view within {longest:?} at the latest");
    for node in &nodes {
        assert_eq!(node.table::<u32, Lww<u32>>("rows").unwrap().len(), 100);
    }
}

/// Another networking layer can use the same strategies, as with the connect hooks of libcluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strategies_serve_another_network_layer_and_survive_failures() {
    #[derive(Default)]
    struct Mesh {
        connected: Mutex<Vec<SocketAddr>>,
        tried: Arc<Mutex<Vec<(u16, bool)>>>,
    }
    impl Plumbing for Mesh {
        async fn connected(&self) -> Vec<SocketAddr> {
            self.connected.lock().unwrap().clone()
        }
        async fn connect(&self, address: SocketAddr) -> Result<(), LookupError> {
            match address.port() {
                1 => return Err("refused".into()),
                2 => std::future::pending::<()>().await,
                _ => self.connected.lock().unwrap().push(address),
            }
            Ok(())
        }
        fn tried(&self, address: SocketAddr, _: Duration, outcome: Result<(), LookupError>) {
            self.tried.lock().unwrap().push((address.port(), outcome.is_ok()));
        }
    }
    let mesh = Mesh::default();
    let tried = Arc::clone(&mesh.tried);
    let list = ask("list", || async { Ok::<_, LookupError>([9, 1, 2, 3, 4].map(own).to_vec()) });
    let strategy = Box::new(list.every(Duration::from_millis(10))) as _;
    let run = tokio::spawn(async move { keep_connected("mesh", own(9), [strategy], mesh).await });
    let again = async {
        while tried.lock().unwrap().iter().filter(|(port, _)| *port == 1).count() < 2 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, again).await.unwrap();
    run.abort();
    let mut tried = tried.lock().unwrap().clone();
    tried.sort_unstable();
    tried.dedup();
    assert_eq!(tried, [(1, false), (3, true), (4, true)], "neither itself nor one that is connected");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_strategy_connects_five_nodes() {
    let builder = |way: &str, port: u16, number: u16| {
        let name = format!("find-five-{way}");
        Cluster::builder().name(name).port(port).own_port(port + 1 + number).node(format!("n{number}"))
    };
    start_five_sequentially("broadcast", |number| builder("broadcast", reserved_port(100), number)).await;
    start_five_sequentially("local", |number| {
        builder("local", reserved_port(110), number).broadcast(false).discovery(Local::new(reserved_port(110)))
    })
    .await;
    start_five_sequentially("static", |number| {
        builder("static", reserved_port(120), number).broadcast(false).peer(own(reserved_port(121)))
    })
    .await;
    let path = std::env::temp_dir().join(format!("unisono-five-{}", std::process::id()));
    std::fs::write(&path, own(reserved_port(131)).to_string()).unwrap();
    start_five_sequentially("file", |number| {
        builder("file", reserved_port(130), number).broadcast(false).discovery(File::new(&path))
    })
    .await;
    std::fs::remove_file(&path).unwrap();
    let calls = || Multicast::new(MulticastConfig { port: reserved_port(149), ..MulticastConfig::default() });
    start_five_sequentially("multicast", |number| {
        builder("multicast", reserved_port(140), number).broadcast(false).discovery(calls())
    })
    .await;
}
