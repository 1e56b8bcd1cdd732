//! Lookups that follow `/etc/resolv.conf`: the order of its servers, and its search list.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use unisono::Cluster;
use unisono::discovery::{AddressRecords, Dns, Srv};

use crate::namespace::Namespace;
use crate::servers::Server;
use crate::{TIMEOUT, addresses, look_up, wait_for_addresses, wait_for_server};

const BOTH_SERVERS: &str = "nameserver 127.0.0.1\nnameserver 127.0.0.2\n";

fn port_53(host: u8) -> SocketAddr {
    ([127, 0, 0, host], 53).into()
}

fn dns(name: &str) -> Dns {
    Dns::new(name).port(7)
}

async fn start_named(host: u8, records: &str) -> Option<Server> {
    let server = Server::named_at(port_53(host), &format!("host-{host}"), records)?;
    wait_for_server(&server).await;
    Some(server)
}

#[tokio::test]
async fn the_first_server_decides_even_if_the_second_is_faster() {
    let Some(namespace) = Namespace::enter() else { return };
    let Some(first) = start_named(1, "app A 10.0.0.1\n_app._udp SRV 0 0 9 app").await else { return };
    let Some(_second) = start_named(2, "").await else { return };
    namespace.set_resolv_conf(BOTH_SERVERS);
    first.signal("STOP");
    let answer_late = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        first.signal("CONT");
    };
    let srv = Srv::new("_app._udp.example").timeout(TIMEOUT);
    let (by_name, by_srv, ()) = tokio::join!(look_up(dns("app.example")), look_up(srv), answer_late);
    assert_eq!((by_name, by_srv), (Ok(addresses(&["10.0.0.1:7"])), Ok(addresses(&["10.0.0.1:9"]))));
    namespace.set_resolv_conf("nameserver 127.0.0.2\nnameserver 127.0.0.1\n");
    let why = look_up(dns("app.example")).await.unwrap_err();
    assert!(why.contains("NXDOMAIN"), "{why}");
}

#[tokio::test]
async fn the_next_server_is_asked_if_one_fails_refuses_or_is_gone() {
    let Some(namespace) = Namespace::enter() else { return };
    let Some(first) = start_named(1, "").await else { return };
    let Some(second) = Server::dnsmasq_at(port_53(2), "second") else { return };
    std::fs::write(second.directory.join("hosts/app"), "10.0.0.2 app.broken app.other app.example\n").unwrap();
    wait_for_addresses(|| Dns::new("app.example").port(7).server(second.address), &["10.0.0.2:7"]).await;
    namespace.set_resolv_conf(BOTH_SERVERS);
    let found = Ok(addresses(&["10.0.0.2:7"]));
    assert_eq!(look_up(dns("app.broken")).await, found, "SERVFAIL");
    assert_eq!(look_up(dns("app.other")).await, found, "REFUSED");
    let why = look_up(Srv::new("_app._udp.broken")).await.unwrap_err();
    assert!(why.contains("SERVFAIL from 127.0.0.1, REFUSED from 127.0.0.2"), "{why}");
    drop(first);
    assert_eq!(look_up(dns("app.example")).await, found, "a closed port");
}

#[tokio::test]
async fn a_silent_server_does_not_cost_an_srv_lookup_its_timeout_for_each_search_domain() {
    let Some(namespace) = Namespace::enter() else { return };
    let _silent = UdpSocket::bind(port_53(1)).unwrap();
    let records = "app A 10.0.0.1\n_app._udp.d19 SRV 0 0 19 app\n_app._udp.d20 SRV 0 0 20 app";
    let Some(_second) = start_named(2, records).await else { return };
    let domains: Vec<String> = (1..=20).map(|number| format!("d{number}.example")).collect();
    namespace.set_resolv_conf(&format!("{BOTH_SERVERS}options timeout:1\nsearch {}\n", domains.join(" ")));
    let found = tokio::time::timeout(TIMEOUT, look_up(Srv::new("_app._udp"))).await;
    assert_eq!(found, Ok(Ok(addresses(&["10.0.0.1:19"]))));
}

#[tokio::test]
async fn the_search_list_is_used_as_ndots_says() {
    let Some(namespace) = Namespace::enter() else { return };
    let records = "app A 10.0.0.1\napp.example A 10.0.0.2\ntext TXT x";
    let Some(_server) = start_named(1, records).await else { return };
    for (options, name, found) in [
        ("search example", "app", "10.0.0.1:7"),
        ("domain example", "app", "10.0.0.1:7"),
        ("search broken none.example example", "app", "10.0.0.1:7"),
        ("search example", "app.example", "10.0.0.1:7"),
        ("search example\noptions ndots:2", "app.example", "10.0.0.2:7"),
        ("search example\noptions ndots:2", "app.example.", "10.0.0.1:7"),
        ("search example\noptions ndots:5", "10.0.0.9", "10.0.0.9:7"),
    ] {
        namespace.set_resolv_conf(&format!("nameserver 127.0.0.1\n{options}\n"));
        assert_eq!(look_up(dns(name)).await, Ok(addresses(&[found])), "{name} with {options}");
    }
    namespace.set_resolv_conf("nameserver 127.0.0.1\nsearch example\n");
    let why = look_up(dns("text.example")).await.unwrap_err();
    assert!(why.contains("has no A or AAAA records"), "a name that exists outweighs one that does not: {why}");
}

#[tokio::test]
async fn servfail_for_one_search_domain_is_no_proof_that_the_name_does_not_exist() {
    let Some(namespace) = Namespace::enter() else { return };
    let Some(_server) = start_named(1, "").await else { return };
    for (search, said, is_ready) in [("broken example", "the DNS server failed", false), ("example", "NXDOMAIN", true)]
    {
        // As in a pod, the search domains come first. Otherwise glibc reports only the result for the name itself.
        namespace.set_resolv_conf(&format!("nameserver 127.0.0.1\nsearch {search}\noptions ndots:5\n"));
        for why in [look_up(dns("app.example")).await, look_up(Srv::new("_app._udp.example")).await] {
            assert!(why.as_ref().is_err_and(|why| why.contains(said)), "{search}: {why:?}");
        }
        let builder = Cluster::builder().name("dns-servfail").port(0).discovery(dns("app.example"));
        let cluster = builder.start().await.unwrap();
        cluster.wait_ready(TIMEOUT).await.unwrap();
        assert_eq!(cluster.is_ready(), is_ready, "{search}");
    }
}

#[tokio::test]
async fn a_name_has_the_address_that_the_c_library_finds() {
    let Some(namespace) = Namespace::enter() else { return };
    let Some(_server) = start_named(1, "app A 10.0.0.1\nlisted A 10.0.0.2").await else { return };
    namespace.set_hosts(b"# caf\xe9\n10.0.0.9 listed\n");
    // Only this relay answers at 127.0.0.2, and only over TCP.
    let relay = tokio::net::TcpListener::bind(port_53(2)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = relay.accept().await {
            let mut server = tokio::net::TcpStream::connect(port_53(1)).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
        }
    });
    for (resolv_conf, name, ip) in [
        ("nameserver 127.0.0.1\nsearch example\n", "listed", "10.0.0.9"),
        ("search example\n", "app", "10.0.0.1"),
        ("nameserver 127.0.0.2\noptions use-vc\n", "app.example", "10.0.0.1"),
        ("nameserver fe80::53%lo\nnameserver 127.0.0.1\noptions timeout:1\n", "app.example", "10.0.0.1"),
    ] {
        namespace.set_resolv_conf(resolv_conf);
        let getent = tokio::process::Command::new("getent").args(["ahosts", name]).output().await.unwrap();
        assert!(getent.stdout.starts_with(ip.as_bytes()), "{resolv_conf}: {getent:?}");
        assert_eq!(look_up(dns(name)).await, Ok(addresses(&[&format!("{ip}:7")])), "{resolv_conf}");
    }
    let why = look_up(dns("app.example").records(AddressRecords::Aaaa)).await.unwrap_err();
    assert!(why.contains("has no A or AAAA records"), "{why}");
}

#[tokio::test]
async fn only_the_wanted_record_type_ends_the_search() {
    let Some(namespace) = Namespace::enter() else { return };
    let Some(_server) = start_named(1, "app.first AAAA fd00::1\napp A 10.0.0.1").await else { return };
    namespace.set_resolv_conf("nameserver 127.0.0.1\nsearch first.example example\n");
    namespace.set_hosts(b"fd00::9 app\n");
    assert_eq!(look_up(dns("app").records(AddressRecords::A)).await, Ok(addresses(&["10.0.0.1:7"])));
}

#[tokio::test]
async fn internationalized_names_resolve_and_srv_targets_are_found_in_the_hosts_file() {
    let Some(namespace) = Namespace::enter() else { return };
    let records = "xn--bcher-kva A 10.0.0.1\n_app._udp SRV 0 0 8 xn--bcher-kva\n_app._udp SRV 0 0 9 listed.corp.";
    let Some(_server) = start_named(1, records).await else { return };
    namespace.set_resolv_conf("nameserver 127.0.0.1\n");
    namespace.set_hosts(b"10.0.0.2 listed.corp\n");
    assert_eq!(look_up(dns("bücher.example")).await, Ok(addresses(&["10.0.0.1:7"])));
    assert_eq!(look_up(Srv::new("_app._udp.example")).await, Ok(addresses(&["10.0.0.1:8", "10.0.0.2:9"])));
}

#[tokio::test]
async fn the_system_resolver_has_time_to_pass_a_silent_server_in_each_search_domain() {
    let Some(namespace) = Namespace::enter() else { return };
    let _silent = UdpSocket::bind(port_53(1)).unwrap();
    let Some(_second) = start_named(2, "app A 10.0.0.1").await else { return };
    namespace.set_resolv_conf(&format!("{BOTH_SERVERS}search a.example b.example c.example example\n"));
    let builder = Cluster::builder().name("dns-silent").port(0).discovery(dns("app"));
    let cluster = builder.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    // The four names take 20 s.
    while cluster.discovery()[0].found.is_empty() {
        assert_eq!(cluster.discovery()[0].error, None);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
