//! The doctor on loopback, where a probe report takes seconds.

use unisono::config::{DiscoveryConfig, DiscoveryKind};
use unisono::doctor::Check;
use unisono::{Cluster, Config, Event};

use crate::workloads::doctor::assert_finds;

#[tokio::test]
async fn the_doctor_before_the_start_changes_nothing_in_the_cluster() {
    let node = Cluster::builder().name("parking").node("larry").port(0).start().await.unwrap();
    node.converged().await.unwrap();
    let mut events = node.events();
    let alone = Config { cluster: "parking".to_owned(), port: 0, ..Config::default() };
    let same = Config { peers: vec![node.address().to_string()], ..alone.clone() };
    let other = Config { cluster: "garage".to_owned(), ..same.clone() };
    let file = DiscoveryConfig::new(DiscoveryKind::File { path: "/no/such/peers".into() });
    let failing = Config { discovery: vec![file], ..same.clone() };
    let [alone, same, other, failing] =
        [alone, same, other, failing].map(|it| tokio::spawn(async move { it.doctor().await }));
    assert_finds(&alone.await.unwrap(), &[(Check::Incomplete, "no other node")]);
    assert_finds(&same.await.unwrap(), &[]);
    assert_finds(&other.await.unwrap(), &[(Check::OtherCluster, r#""parking", but this node belongs to "garage""#)]);
    assert_finds(&failing.await.unwrap(), &[(Check::DiscoveryStale, "/no/such/peers")]);
    assert_eq!((node.members().len(), node.stats().await.unwrap().swim_bytes), (1, 0));
    drop(node);
    while let Some(event) = events.next().await {
        assert!(matches!(event, Ok(Event::Converged { .. } | Event::Ready)), "{event:?}");
    }
}

#[tokio::test]
async fn both_nodes_of_one_name_find_the_other() {
    let config = Config { cluster: "test".into(), node: Some("larry".to_owned()), port: 0, ..Config::default() };
    let first = Cluster::builder().config(config.clone()).start().await.unwrap();
    first.converged().await.unwrap();
    let mut events = first.events();
    let second = Cluster::builder().config(Config { peers: vec![first.address().to_string()], ..config });
    let second = second.start().await.unwrap();
    while !matches!(events.next().await.unwrap(), Ok(Event::NameTaken { .. })) {}
    for (node, other) in [(&first, &second), (&second, &first)] {
        let mut findings = node.doctor().await.unwrap();
        findings.retain(|it| it.check != Check::Incomplete);
        assert_finds(&findings, &[(Check::DuplicateName, &other.address().to_string())]);
    }
}

/// The findings of a node whose metadata service answers only requests with these methods.
#[cfg(feature = "clouds")]
async fn with_metadata(methods: &[&str]) -> Vec<unisono::doctor::Finding> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let provider = unisono::clouds::Preemption::aws().at(format!("http://{}", listener.local_addr().unwrap()));
    let serve = async {
        let (mut open, mut request) = (Vec::new(), [0; 1_024]);
        while let Ok((mut stream, _)) = listener.accept().await {
            let length = stream.read(&mut request).await.unwrap();
            if methods.iter().any(|method| request[..length].starts_with(method.as_bytes())) {
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
            }
            open.push(stream);
        }
    };
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    tokio::select! {
        biased;
        _ = node.leave_when_taken(&provider) => panic!("there is no notice"),
        () = serve => panic!("the service has ended"),
        findings = node.doctor() => findings.unwrap(),
    }
}

#[cfg(feature = "clouds")]
#[tokio::test]
async fn the_hop_limit_is_found_if_only_tokens_are_lost() {
    let (limited, sound, silent) =
        tokio::join!(with_metadata(&["GET"]), with_metadata(&["GET", "PUT"]), with_metadata(&[]));
    assert_finds(&limited, &[(Check::HopLimit, "hop limit to 2")]);
    assert_finds(&[sound, silent].concat(), &[]);
}
