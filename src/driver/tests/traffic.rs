//! Datagrams, streams, deadlines.

use std::io::Write;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::driver::BindError;
use crate::engine::StreamId;
use crate::wire::{MAX_DATAGRAM_BYTES, MAX_FRAME_BYTES};

async fn start_two_nodes() -> (Node, Node) {
    let port = free_cluster_port();
    (Node::start(port, NodeSettings::default()).await, Node::start(port, NodeSettings::default()).await)
}

async fn expect_accepted(node: &mut Node) -> StreamId {
    let accepted = |input| if let Input::Accepted { stream, from } = input { Some((stream, from)) } else { None };
    let (stream, from) = node.expect_input("a stream", accepted).await;
    assert_eq!((stream.0 % 2, from.ip()), (1, node.address.ip()));
    stream
}

pub(super) async fn expect_frame(node: &mut Node, wanted: StreamId) -> Bytes {
    let frame = |input| match input {
        Input::Frame { stream, bytes } if stream == wanted => Some(bytes),
        Input::Closed { stream } if stream == wanted => panic!("closed instead of a frame"),
        _ => None,
    };
    node.expect_input("a frame", frame).await
}

pub(super) async fn expect_closed(node: &mut Node, wanted: StreamId) {
    node.expect_input("the end", |input| matches!(input, Input::Closed { stream } if stream == wanted).then_some(()))
        .await;
}

#[tokio::test]
async fn nodes_take_the_first_free_ports_and_exchange_datagrams() {
    let (one, mut other) = start_two_nodes().await;
    assert_ne!(one.address, other.address);
    let bytes = Bytes::from(vec![7; MAX_DATAGRAM_BYTES]);
    let over = Bytes::from(vec![8; MAX_DATAGRAM_BYTES + 1]);
    one.push_outputs([
        Output::Datagram { to: other.address, bytes: over.clone() },
        Output::Datagram { to: other.address, bytes: bytes.clone() },
    ]);
    let datagram = |input| if let Input::Datagram { from, bytes } = input { Some((from, bytes)) } else { None };
    assert_eq!(other.expect_input("a datagram", datagram).await, (one.address, bytes.clone()));
    assert_eq!(one.driver.counters().datagrams_oversized.load(Ordering::Relaxed), 1);

    // An incoming datagram that is too long is dropped as well.
    let outsider = UdpSocket::bind("127.0.0.1:0").unwrap();
    outsider.send_to(&over, other.address).unwrap();
    outsider.send_to(&bytes, other.address).unwrap();
    assert_eq!(other.expect_input("a datagram", datagram).await.1, bytes);
    assert_eq!(other.driver.counters().datagrams_oversized.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn frames_of_full_length_cross_both_ways_and_are_flushed() {
    let (mut one, mut other) = start_two_nodes().await;
    let stream = StreamId(2);
    let big = Bytes::from((0..MAX_FRAME_BYTES).map(|byte| byte.to_le_bytes()[0]).collect::<Vec<_>>());
    // The engine may send before the stream is open.
    one.push_outputs([Output::Connect { stream, to: other.address }, Output::Frame { stream, bytes: Bytes::new() }]);
    let theirs = expect_accepted(&mut other).await;
    assert_eq!(expect_frame(&mut other, theirs).await, Bytes::new());
    one.expect_input("Connected", |input| matches!(input, Input::Connected { stream: StreamId(2) }).then_some(()))
        .await;
    let flushed = |input| matches!(input, Input::Flushed { stream: StreamId(2) }).then_some(());
    one.expect_input("Flushed", flushed).await;
    // Each side may send long frames when the other one expects them.
    let expects = |stream| Output::Peer { stream, member: None, long_frames: true };
    other.push_outputs([expects(theirs), Output::Frame { stream: theirs, bytes: Bytes::new() }]);
    assert_eq!(expect_frame(&mut one, stream).await, Bytes::new());
    one.push_outputs([expects(stream), Output::Frame { stream, bytes: big.clone() }]);
    assert_eq!(expect_frame(&mut other, theirs).await, big);
    one.expect_input("Flushed", flushed).await;
    other.push_outputs([Output::Frame { stream: theirs, bytes: big.clone() }, Output::Close { stream: theirs }]);
    assert_eq!(expect_frame(&mut one, stream).await, big, "a closed stream still writes what was sent");
    expect_closed(&mut one, stream).await;
}

#[tokio::test]
async fn a_frame_over_the_limit_closes_its_stream_only() {
    let (mut one, mut other) = start_two_nodes().await;
    one.push_outputs([Output::Connect { stream: StreamId(2), to: other.address }]);
    let good = expect_accepted(&mut other).await;
    one.push_outputs([Output::Frame { stream: StreamId(2), bytes: Bytes::from_static(b"first") }]);
    assert_eq!(expect_frame(&mut other, good).await, "first");

    let mut hostile = TcpStream::connect(other.address).await.unwrap();
    let bad = expect_accepted(&mut other).await;
    let over = u32::try_from(MAX_FRAME_BYTES).unwrap() + 1;
    hostile.write_all(&over.to_be_bytes()).await.unwrap();
    expect_closed(&mut other, bad).await;
    assert_eq!(timeout(TIMEOUT, hostile.read(&mut [0])).await.unwrap().unwrap(), 0);
    assert_eq!(other.driver.counters().frames_oversized.load(Ordering::Relaxed), 1);

    one.push_outputs([Output::Frame { stream: StreamId(2), bytes: Bytes::from_static(b"second") }]);
    assert_eq!(expect_frame(&mut other, good).await, "second");
    // A frame of the engine that is too long closes its stream, too.
    one.push_outputs([Output::Frame { stream: StreamId(2), bytes: Bytes::from(vec![0; MAX_FRAME_BYTES + 1]) }]);
    expect_closed(&mut one, StreamId(2)).await;
    expect_closed(&mut other, good).await;
}

#[tokio::test]
async fn a_refused_connect_differs_from_a_failed_one() {
    let (mut one, other) = start_two_nodes().await;
    let unused = other.address;
    drop(other);
    wait_until("the port is free", || std::net::TcpStream::connect(unused).is_err()).await;
    one.push_outputs([
        Output::Connect { stream: StreamId(2), to: unused },
        Output::Connect { stream: StreamId(4), to: "[::1]:9".parse().unwrap() },
    ]);
    let mut failed = std::collections::BTreeMap::new();
    while failed.len() < 2 {
        let fail =
            |input| if let Input::ConnectFailed { stream, refused } = input { Some((stream, refused)) } else { None };
        failed.extend([one.expect_input("ConnectFailed", fail).await]);
    }
    assert_eq!(failed.into_iter().collect::<Vec<_>>(), [(StreamId(2), true), (StreamId(4), false)]);
}

#[tokio::test]
async fn a_stream_that_the_engine_closed_is_not_reported() {
    let (mut one, mut other) = start_two_nodes().await;
    one.push_outputs([Output::Connect { stream: StreamId(2), to: other.address }]);
    let theirs = expect_accepted(&mut other).await;
    one.expect_input("Connected", |input| matches!(input, Input::Connected { .. }).then_some(())).await;
    one.push_outputs([Output::Close { stream: StreamId(2) }]);
    expect_closed(&mut other, theirs).await;
    other.push_outputs([Output::Datagram { to: one.address, bytes: Bytes::from_static(b"sentinel") }]);
    one.expect_input("the sentinel", |input| match input {
        Input::Datagram { .. } => Some(()),
        Input::Closed { .. } => panic!("told of the end that it asked for"),
        _ => None,
    })
    .await;
}

#[tokio::test]
async fn no_frame_is_lost_while_the_engine_is_busy() {
    let (one, mut other) = start_two_nodes().await;
    // Sends many times the capacity of the inbox, from a thread that may block.
    let address = one.address;
    drop(one);
    let to = other.address;
    let writer = tokio::task::spawn_blocking(move || {
        let mut tcp = std::net::TcpStream::connect(to).unwrap();
        for number in 0..2_000_u32 {
            tcp.write_all(&4_u32.to_be_bytes()).unwrap();
            tcp.write_all(&number.to_be_bytes()).unwrap();
        }
        tcp
    });
    let stream = expect_accepted(&mut other).await;
    for number in 0..2_000_u32 {
        assert_eq!(expect_frame(&mut other, stream).await, number.to_be_bytes()[..]);
    }
    drop(writer.await.unwrap());
    expect_closed(&mut other, stream).await;
    assert_ne!(address, to);
}

#[tokio::test]
async fn a_deadline_is_reported_when_it_has_passed() {
    let (mut one, _other) = start_two_nodes().await;
    *one.shared.timeout.lock().unwrap() = Some(one.clock.now().instant + Duration::from_millis(30));
    one.push_outputs([]);
    one.expect_input("the deadline", |input| matches!(input, Input::Deadline).then_some(())).await;
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn dropping_the_driver_frees_the_port_and_closes_streams() {
    let (mut one, mut other) = start_two_nodes().await;
    one.push_outputs([Output::Connect { stream: StreamId(2), to: other.address }]);
    let theirs = expect_accepted(&mut other).await;
    one.expect_input("Connected", |input| matches!(input, Input::Connected { .. }).then_some(())).await;
    let config = BindConfig { port: Some(one.address.port()), ..loopback_config(one.address.port() - 1) };
    assert!(matches!(bind_node_sockets(&config).await, Err(BindError::Occupied { .. })));
    drop(one);
    expect_closed(&mut other, theirs).await;
    let freed = async {
        loop {
            match bind_node_sockets(&config).await {
                Ok(bound) => return bound,
                Err(_) => tokio::task::yield_now().await,
            }
        }
    };
    let bound = timeout(TIMEOUT, freed).await.expect("the port stays taken");
    assert_eq!(bound.advertised_address().port(), config.port.unwrap());
}

#[tokio::test]
async fn addresses_that_others_would_ignore_are_refused() {
    let config = loopback_config(free_cluster_port());
    let advertise = Some((LocalAddress::Address([10, 0, 0, 1].into()), 4_871));
    let refused = bind_node_sockets(&BindConfig { advertise, ..config.clone() }).await;
    assert!(matches!(refused, Err(BindError::AdvertiseOutside { .. })), "{refused:?}");
    let refused =
        bind_node_sockets(&BindConfig { bind: Some(LocalAddress::Address([10, 0, 0, 1].into())), ..config.clone() })
            .await;
    assert!(matches!(refused, Err(BindError::BindOutside { .. })), "{refused:?}");
    let refused = bind_node_sockets(&BindConfig { nets: "203.0.113.0/29".parse().unwrap(), ..config.clone() }).await;
    assert!(matches!(refused, Err(BindError::NoInterface(_))), "{refused:?}");
    let refused = bind_node_sockets(&BindConfig { port: Some(config.cluster_port), ..config.clone() }).await;
    assert!(matches!(refused, Err(BindError::ClusterPort { .. })), "{refused:?}");
    let other = std::net::IpAddr::from([127, 9, 9, 9]);
    let advertise = Some((LocalAddress::Address(other), 4_871));
    let bound = bind_node_sockets(&BindConfig { advertise, ..config.clone() }).await.unwrap();
    assert_eq!(bound.advertised_address(), (other, 4_871).into());
    // Listens at all addresses, as in a container, and advertises without a port.
    let (everywhere, advertise) =
        (Some(LocalAddress::Address([0, 0, 0, 0].into())), Some((LocalAddress::Address(other), 0)));
    let refused = bind_node_sockets(&BindConfig { bind: everywhere.clone(), ..config.clone() }).await;
    assert!(matches!(refused, Err(BindError::BindOutside { .. })), "{refused:?}");
    let bound = bind_node_sockets(&BindConfig { bind: everywhere, advertise, ..config.clone() }).await.unwrap();
    assert_eq!(bound.advertised_address(), (other, bound.bound.port()).into());
    // The name of an interface stands for its address.
    let named = |name: &str| Some(LocalAddress::Interface(name.to_owned()));
    if cfg!(target_os = "linux") {
        let on_lo = BindConfig { bind: named("lo"), advertise: Some((named("lo").unwrap(), 0)), ..config.clone() };
        assert_eq!(
            bind_node_sockets(&on_lo).await.unwrap().advertised_address().ip(),
            std::net::IpAddr::from([127, 0, 0, 1])
        );
    }
    let refused = bind_node_sockets(&BindConfig { bind: named("wire9"), ..config }).await;
    assert!(matches!(refused, Err(BindError::NoInterface(_))), "{refused:?}");
}

#[tokio::test]
async fn late_bytes_of_the_peer_do_not_reset_the_last_frame() {
    let one = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (stream, to) = (StreamId(2), listener.local_addr().unwrap());
    let bytes = Bytes::from(vec![1; MAX_FRAME_BYTES]);
    one.push_outputs([Output::Connect { stream, to }, Output::Frame { stream, bytes }, Output::Close { stream }]);
    let talk = async {
        let mut peer = listener.accept().await.unwrap().0;
        let mut left = MAX_FRAME_BYTES + 4;
        // Large enough for a slow machine to finish while the closed stream lingers.
        let mut buffer = vec![0; 32 << 10];
        while left > 0 {
            peer.write_all(&[0, 0, 0, 1, 7]).await.expect("the stream was reset");
            left -= peer.read(&mut buffer).await.expect("the stream was reset");
        }
        assert_eq!(peer.read(&mut buffer).await.unwrap(), 0);
    };
    timeout(TIMEOUT, talk).await.expect("the last frame never came");
}
