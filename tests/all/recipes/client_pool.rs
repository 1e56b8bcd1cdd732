#![cfg(feature = "slow-tests")]

#[allow(unreachable_pub, reason = "it is written for a library")]
#[path = "../../../examples/recipes/client_pool.rs"]
mod recipe;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::pin;

use futures_util::{FutureExt, Stream, StreamExt};
use recipe::{Endpoints, discover, usable};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tower::balance::p2c::Balance;
use tower::discover::Change;
use tower::load::{CompleteOnResponse, PendingRequestsDiscover};
use tower::{Service, ServiceExt};
use unisono::role::rendezvous_ranking;
use unisono::testkit::LoopbackCluster;
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use super::run_on_all_hosts;
use crate::workloads::{LONG, SECOND};

fn endpoints(node: &Cluster) -> Endpoints {
    node.presence("endpoints").unwrap()
}

/// Serves the node's name.
async fn start_http_server(node: &Cluster) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, name) = (listener.local_addr().unwrap(), node.node().to_string());
    let app = axum::Router::new().route("/", axum::routing::get(async move || name));
    tokio::spawn(axum::serve(listener, app).into_future());
    address
}

async fn http_get(address: SocketAddr) -> std::io::Result<String> {
    let mut connection = TcpStream::connect(address).await?;
    connection.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    let mut response = String::new();
    connection.read_to_string(&mut response).await?;
    Ok(response.rsplit('\n').next().unwrap().to_owned())
}

/// Sends requests until 100 in a row are answered by exactly these servers.
async fn await_servers(pool: &mut impl Service<(), Response = String, Error = tower::BoxError>, wanted: &[&str]) {
    let wait = async {
        loop {
            let mut answered = BTreeSet::new();
            for _ in 0..100 {
                answered.insert(pool.ready().await.unwrap().call(()).await.unwrap());
            }
            if answered.iter().eq(wanted) {
                return;
            }
        }
    };
    tokio::time::timeout(LONG, wait).await.unwrap_or_else(|_| panic!("the pool never had just {wanted:?}"));
}

#[tokio::test]
async fn a_balancer_follows_real_http_servers() {
    let [a, b, c, client] = LoopbackCluster::new().start_all(["a", "b", "c", "client"], |it| it).await.unwrap();
    unisono::testkit::converged_state([&a, &b, &c, &client]).await.unwrap();
    let mut servers = Vec::new();
    for (node, is_ready) in [(&a, true), (&b, true), (&c, false)] {
        let address = start_http_server(node).await;
        servers.push((address, endpoints(node).track("api", &(address, is_ready)).unwrap()));
    }
    let connect = |address| tower::service_fn(move |()| http_get(address));
    let stream = Box::pin(discover(client.clone(), endpoints(&client), connect));
    let mut pool = Balance::new(PendingRequestsDiscover::new(stream, CompleteOnResponse::default()));
    await_servers(&mut pool, &["a", "b"]).await;
    let (address, entry) = &servers[2];
    entry.update(&(*address, true)).unwrap();
    await_servers(&mut pool, &["a", "b", "c"]).await;
    a.leave().await.unwrap();
    await_servers(&mut pool, &["b", "c"]).await;
    drop(b);
    await_servers(&mut pool, &["c"]).await;
}

/// Applies the changes that have arrived to a set of ports, and returns it.
fn follow<E>(
    changes: &mut (impl Stream<Item = Result<Change<SocketAddr, ()>, E>> + Unpin),
    ports: &mut BTreeSet<u16>,
) -> Vec<u16> {
    while let Some(Some(Ok(change))) = changes.next().now_or_never() {
        match change {
            Change::Insert(address, ()) => assert!(ports.insert(address.port())),
            Change::Remove(address) => assert!(ports.remove(&address.port())),
        }
    }
    ports.iter().copied().collect()
}

#[test]
fn a_hung_a_leaving_and_a_partitioned_node_get_no_requests() {
    run_on_all_hosts(async |cluster, hosts| {
        let slow_stop = |context: RoleContext| async move {
            context.stopped().await;
            tokio::time::sleep(3 * SECOND).await;
            Ok(())
        };
        let set_up = move |it: Builder| it.role_kind("slow", slow_stop).role(RoleSpec::new("slow").on_every_node());
        let nodes = hosts.start_with(&cluster, set_up).await;
        let track = |(port, node)| endpoints(node).track("api", &(SocketAddr::from(([10, 0, 0, 1], port)), true));
        let _entries: Vec<_> = (1..).zip(&nodes).map(|it| track(it).unwrap()).collect();
        let ([a, _, c], seen) = (&nodes, endpoints(&nodes[0]));
        let (mut changes, mut ports) = (pin!(discover(a.clone(), seen.clone(), drop)), BTreeSet::new());
        cluster.advance(SECOND).await;
        assert_eq!(follow(&mut changes, &mut ports), [1, 2, 3]);

        cluster.hang("b");
        cluster.advance(8 * SECOND).await;
        assert_eq!((follow(&mut changes, &mut ports), seen.count("api")), (vec![1, 3], 3));
        cluster.resume("b");
        let partition = cluster.partition(&[&["a", "b"], &["c"]]);
        cluster.advance(8 * SECOND).await;
        assert_eq!(follow(&mut changes, &mut ports), [1, 2]);
        partition.heal();
        cluster.settle().await.unwrap();
        assert_eq!(follow(&mut changes, &mut ports), [1, 2, 3]);

        let watch_leave = async {
            cluster.advance(SECOND).await;
            assert_eq!(follow(&mut changes, &mut ports), [1, 2]);
            assert!(a.rendezvous_ranking("key").contains(c.node()));
            assert!(!rendezvous_ranking("key", usable(a, &seen).into_keys()).contains(c.node()));
        };
        tokio::join!(c.leave(), watch_leave).0.unwrap();
        cluster.advance(SECOND).await;
        assert!(a.members().iter().all(|member| member.node != *c.node()));
        assert_eq!(follow(&mut changes, &mut ports), [1, 2]);
    });
}
