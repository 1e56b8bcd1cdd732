//! Finds nodes by name, with real name servers: `named` (package bind9), `dnsmasq` and `unbound`.
//!
//! The tests with their own `resolv.conf` also need root and iproute2. If something is missing, the tests print that
//! and pass. With `UNISONO_DNS=required` they fail, so that CI cannot skip them unnoticed.
//!
//! ```text
//! UNISONO_DNS=required cargo test-long --test name_servers
//! ```

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod namespace;
#[path = "../../examples/support/process.rs"]
mod process;
mod resolv_conf;
mod servers;
mod shutdown;

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, watch};
use unisono::Cluster;
use unisono::discovery::{AddressRecords, Dns, Lookup, Srv, StrategyContext};
use unisono_tests::support;

use crate::servers::Server;
use crate::support::ports::reserved_port;
use crate::support::views::start_five_sequentially;

const TIMEOUT: Duration = Duration::from_secs(20);

async fn look_up(lookup: impl Lookup) -> Result<Vec<SocketAddr>, String> {
    let (found, _found) = mpsc::channel(1);
    let (_alone, is_alone) = watch::channel(true);
    let context = StrategyContext::new(([127, 0, 0, 1], 1).into(), found, is_alone);
    let mut found = lookup.look_up(&context).await.map_err(|why| why.to_string())?;
    found.sort_unstable();
    Ok(found)
}

/// Waits until the server answers.
async fn wait_for_server(server: &Server) {
    wait_for_addresses(|| Dns::new("ns.example").server(server.address).port(1), &["127.0.0.1:1"]).await;
}

fn addresses(texts: &[&str]) -> Vec<SocketAddr> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_that_does_not_exist_is_an_answer_and_a_silent_server_is_none() {
    let Some(server) = Server::named("founding", "") else { return };
    wait_for_server(&server).await;
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let is_ready = async |server| {
        let lookup = Dns::new("app.example").server(server).port(7);
        let cluster = Cluster::builder().name("dns-founding").port(0).discovery(lookup).start().await.unwrap();
        cluster.wait_ready(TIMEOUT).await.unwrap();
        cluster.is_ready()
    };
    assert_eq!(tokio::join!(is_ready(server.address), is_ready(silent.local_addr().unwrap())), (true, false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_record_type_is_found_and_each_failure_has_its_own_error() {
    let mut records = "app A 10.0.0.1\napp A 10.0.0.2\napp AAAA fd00::1\nsix AAAA fd00::6\n\
                       _peers._udp SRV 0 0 4871 one\n_peers._udp SRV 0 0 4872 two\n_peers._udp SRV 0 0 4873 gone\n\
                       one A 10.0.0.1\ntwo AAAA fd00::2\n"
        .to_owned();
    (1..=95).for_each(|host| writeln!(records, "many A 10.1.0.{host}").unwrap());
    let Some(server) = Server::named("records", &records) else { return };
    wait_for_server(&server).await;
    let dns = |name: &str| Dns::new(name).server(server.address).port(7);
    let both = addresses(&["10.0.0.1:7", "10.0.0.2:7", "[fd00::1]:7"]);
    assert_eq!(look_up(dns("app.example")).await, Ok(both.clone()));
    assert_eq!(look_up(dns("app.example.")).await, Ok(both.clone()), "haproxy 1528: a trailing dot");
    assert_eq!(look_up(dns("app.example").records(AddressRecords::A)).await.as_deref(), Ok(&both[..2]));
    assert_eq!(look_up(dns("app.example").records(AddressRecords::Aaaa)).await.as_deref(), Ok(&both[2..]));
    assert_eq!(look_up(dns("six.example")).await, Ok(addresses(&["[fd00::6]:7"])), "emqx 12448: IPv6 only");
    assert_eq!(
        look_up(dns("many.example")).await.map(|found| found.len()),
        Ok(95),
        "haproxy 1421: truncated, then TCP"
    );
    let srv = Srv::new("_peers._udp.example").server(server.address);
    assert_eq!(look_up(srv).await, Ok(addresses(&["10.0.0.1:4871", "[fd00::2]:4872"])), "one host has no address");
    for (lookup, said) in [
        (dns("unknown.example"), "\"unknown.example\" does not exist (NXDOMAIN)"),
        (dns("six.example").records(AddressRecords::A), "has no A or AAAA records"),
        (dns("app.broken"), "failed to resolve \"app.broken\""),
    ] {
        let why = look_up(lookup).await.unwrap_err();
        assert!(why.contains(said), "{why}");
    }
}

/// The name server does not answer while all nodes start, and then lists no node (loki 7907, hazelcast-kubernetes 200,
/// hazelcast 26528).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_meet_after_a_name_server_that_was_late() {
    let Some(mut server) = Server::named("late", "") else { return };
    wait_for_server(&server).await;
    server.signal("STOP");
    let mut nodes = Vec::new();
    for (node, host) in [("larry", 1_u8), ("moe", 2), ("gary", 3)] {
        let dns = Dns::new("app.example").server(server.address).timeout(Duration::from_millis(500));
        let builder = Cluster::builder()
            .name("find-dns")
            .node(node)
            .port(reserved_port(30))
            .own_port(reserved_port(31))
            .broadcast(false);
        let builder = builder.bind(format!("127.0.0.{host}")).discovery(dns);
        let cluster = builder.start().await.unwrap();
        cluster.wait_ready(TIMEOUT).await.unwrap();
        nodes.push(cluster);
    }
    let failed = |cluster: &Cluster| cluster.discovery()[0].failures > 1;
    let all_fail = async {
        while !nodes.iter().all(failed) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, all_fail).await.expect("each lookup fails");
    server.signal("CONT");
    server.set("app A 127.0.0.1\napp A 127.0.0.2\napp A 127.0.0.3");
    for cluster in &nodes {
        let all = |status: &unisono::Status| status.members.iter().filter(|member| member.in_view).count() == 3;
        cluster.wait_until(all, TIMEOUT).await.unwrap();
    }
    // Some nodes may be found by others before their own lookups work again.
    assert!(nodes.iter().any(|cluster| cluster.discovery()[0].error.is_none()));
}

/// Asks until the answer has these addresses. Returns how long that took.
async fn wait_for_addresses(lookup: impl Fn() -> Dns, wanted: &[&str]) -> Duration {
    let began = Instant::now();
    let wanted = addresses(wanted);
    // Each lookup binds a random port. Without a pause, these would collide with the reserved ports of other tests.
    let mut pace = tokio::time::interval(Duration::from_millis(50));
    let found = async {
        while look_up(lookup()).await.unwrap_or_default() != wanted {
            pace.tick().await;
        }
    };
    tokio::time::timeout(TIMEOUT, found).await.unwrap_or_else(|_| panic!("{wanted:?} are not found"));
    began.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_that_come_and_go_are_seen_at_once() {
    let Some(server) = Server::dnsmasq("hosts") else { return };
    let hosts = |text: &str| std::fs::write(server.directory.join("hosts/app"), text).unwrap();
    let app = || Dns::new("app.example").server(server.address).port(7).records(AddressRecords::A);
    hosts("10.0.0.1 app.example\n10.0.0.1 one.example\n");
    wait_for_addresses(app, &["10.0.0.1:7"]).await;
    let srv = Srv::new("_peers._udp.example").server(server.address);
    assert_eq!(look_up(srv).await, Ok(addresses(&["10.0.0.1:4871"])));
    hosts("10.0.0.1 app.example\n10.0.0.2 app.example\n");
    wait_for_addresses(app, &["10.0.0.1:7", "10.0.0.2:7"]).await;
}

/// A cache between client and server is out of date for at most the time to live of its records, and the client itself
/// caches nothing (coredns 3432, kubernetes 74092).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dns_cache_delays_changes_by_at_most_its_time_to_live() {
    let Some(mut server) = Server::named("behind", "app A 10.0.0.1") else { return };
    wait_for_server(&server).await;
    let Some(cache) = Server::unbound("cache", server.address) else { return };
    let app = || Dns::new("app.example").server(cache.address).port(7).records(AddressRecords::A);
    wait_for_addresses(app, &["10.0.0.1:7"]).await;
    server.set("app A 10.0.0.2");
    let late = wait_for_addresses(app, &["10.0.0.2:7"]).await;
    // The time to live of the records is two seconds.
    assert!(late < Duration::from_secs(4), "{late:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_name_connects_five_nodes() {
    let records = format!("app A 127.0.0.1\n_app._udp SRV 0 0 {} app", reserved_port(151));
    let Some(server) = Server::named("five", &records) else { return };
    wait_for_server(&server).await;
    let builder = |way: &str, port: u16, number: u16| {
        let name = format!("dns-five-{way}");
        let builder = Cluster::builder().name(name).port(port).own_port(port + 1 + number).node(format!("n{number}"));
        builder.broadcast(false)
    };
    let dns = || Dns::new("app.example").server(server.address).port(reserved_port(161));
    start_five_sequentially("dns", |number| builder("a", reserved_port(160), number).discovery(dns())).await;
    let srv = || Srv::new("_app._udp.example").server(server.address);
    start_five_sequentially("srv", |number| builder("srv", reserved_port(150), number).discovery(srv())).await;
}
