//! Streams of nodes with keys.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::super::net::handshake::with_length_prefix;
use super::*;
use crate::driver::net::stream_slots::MAX_NON_MEMBER_STREAMS;
use crate::encryption::{HandshakeInitiator, Key, KeySet, Mode};
use crate::engine::StreamId;
use crate::wire::{self, Envelope, MAX_FRAME_BYTES};

const OUTGOING_STREAM: StreamId = StreamId(2);

fn key_set(keys: &[&Key]) -> KeySet {
    KeySet::empty("test").with_keys(keys.iter().copied().cloned().collect()).unwrap()
}

async fn start_with_keys(keys: KeySet) -> (Node, watch::Sender<KeySet>) {
    let (sender, keys) = watch::channel(keys);
    (Node::start(free_cluster_port(), NodeSettings { keys, ..NodeSettings::default() }).await, sender)
}

/// Sends a frame. Returns the number that the receiver has for the stream.
async fn transfer_frame(from: &Node, stream: StreamId, to: &mut Node, frame: Vec<u8>) -> StreamId {
    from.push_outputs([Output::Frame { stream, bytes: frame.clone().into() }]);
    to.expect_input("a frame", |input| match input {
        Input::Frame { stream, bytes } => (bytes == frame).then_some(stream),
        Input::Closed { .. } => panic!("the stream was closed"),
        _ => None,
    })
    .await
}

async fn connect(from: &Node, to: &mut Node) -> StreamId {
    from.push_outputs([Output::Connect { stream: OUTGOING_STREAM, to: to.address }]);
    transfer_frame(from, OUTGOING_STREAM, to, b"hello".to_vec()).await
}

async fn expect_closed_without_frame(node: &mut Node) {
    node.expect_input("the end of the stream", |input| match input {
        Input::Frame { .. } => panic!("a frame passed"),
        other => matches!(other, Input::Closed { .. }).then_some(()),
    })
    .await;
}

/// Sends an offer, and returns the choice.
async fn send_handshake_offer(to: SocketAddr, offer: &Bytes) -> (TcpStream, Vec<u8>) {
    let mut tcp = TcpStream::connect(to).await.unwrap();
    tcp.write_all_buf(&mut with_length_prefix(offer.clone())).await.unwrap();
    let mut choice = vec![0; tcp.read_u32().await.unwrap() as usize];
    tcp.read_exact(&mut choice).await.unwrap();
    (tcp, choice)
}

fn has_stream_inputs(node: &mut Node) -> bool {
    let mut inputs = std::iter::from_fn(|| node.inputs.try_recv().ok());
    inputs.any(|input| matches!(input, Input::Accepted { .. } | Input::Frame { .. } | Input::Closed { .. }))
}

#[tokio::test]
async fn the_engine_hears_nothing_of_a_replayed_handshake() {
    let keys = key_set(&[&Key::generate().unwrap()]);
    let (mut larry, _keys) = start_with_keys(keys.clone()).await;
    let (offered, first) = HandshakeInitiator::new(&keys).unwrap();
    let (mut genuine, choice) = send_handshake_offer(larry.address, &first).await;
    let (_, answer) = offered.finish(&choice).unwrap().unwrap();
    genuine.write_all_buf(&mut with_length_prefix(answer.clone())).await.unwrap();
    larry.expect_input("the genuine stream", |input| matches!(input, Input::Accepted { .. }).then_some(())).await;
    let (mut replayed, _) = send_handshake_offer(larry.address, &first).await;
    replayed.write_all_buf(&mut with_length_prefix(answer)).await.unwrap();
    assert!(replayed.read_u8().await.is_err());
    assert_eq!(larry.driver.counters().streams_not_authentic.load(Ordering::Relaxed), 1);
    assert!(!has_stream_inputs(&mut larry));
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn members_connect_beside_ten_thousand_half_open_streams() {
    let keys = key_set(&[&Key::generate().unwrap()]);
    let ((mut larry, _larrys), (gary, _garys)) = (start_with_keys(keys.clone()).await, start_with_keys(keys).await);
    let mut open = VecDeque::new();
    for _ in 0..10_000 {
        open.push_back(TcpStream::connect(larry.address).await.unwrap());
        // The node closes the oldest. This process may not have enough descriptors to keep those.
        if open.len() > MAX_NON_MEMBER_STREAMS {
            assert!(open.pop_front().unwrap().read_u8().await.is_err());
        }
    }
    assert!(!has_stream_inputs(&mut larry));
    connect(&gary, &mut larry).await;
}

#[tokio::test]
async fn a_stream_outlasts_a_rotation() {
    let [old, new] = [(); 2].map(|()| Key::generate().unwrap());
    let ((mut larry, larrys), (mut gary, garys)) =
        (start_with_keys(key_set(&[&old])).await, start_with_keys(key_set(&[&old])).await);
    let accepted = connect(&gary, &mut larry).await;
    larry.push_outputs([Output::Peer { stream: accepted, member: None, long_frames: true }]);
    for (node, keys) in [(&larrys, &[&new, &old][..]), (&garys, &[&old, &new]), (&larrys, &[&new]), (&garys, &[&new])] {
        node.send_replace(key_set(keys));
        transfer_frame(&larry, accepted, &mut gary, b"short".to_vec()).await;
        transfer_frame(&gary, OUTGOING_STREAM, &mut larry, (0..251).cycle().take(MAX_FRAME_BYTES).collect()).await;
    }
}

#[tokio::test]
async fn nats_8270_a_removed_key_does_not_stay_connected() {
    let [old, new] = [(); 2].map(|()| Key::generate().unwrap());
    let ((mut larry, larrys), (mut gary, _garys)) =
        (start_with_keys(key_set(&[&old, &new])).await, start_with_keys(key_set(&[&old])).await);
    connect(&gary, &mut larry).await;
    larrys.send_replace(key_set(&[&new]));
    expect_closed_without_frame(&mut larry).await;
    expect_closed_without_frame(&mut gary).await;
}

#[tokio::test]
async fn plain_streams_work_in_prefer_and_end_with_require() {
    let keys = key_set(&[&Key::generate().unwrap()]);
    let ((mut larry, larrys), (mut gary, _)) =
        (start_with_keys(keys.with_mode(Mode::Prefer)).await, start_with_keys(KeySet::default()).await);
    connect(&gary, &mut larry).await;
    connect(&larry, &mut gary).await;
    larrys.send_replace(keys);
    expect_closed_without_frame(&mut gary).await;
    expect_closed_without_frame(&mut gary).await;
}

#[tokio::test]
async fn a_plain_stream_in_the_name_of_a_sealed_member_gets_no_answer() {
    let keys = key_set(&[&Key::generate().unwrap()]);
    let ((mut larry, _larrys), (gary, _garys)) =
        (start_with_keys(keys.with_mode(Mode::Prefer)).await, start_with_keys(keys).await);
    let (mut impostor, _) = start_with_keys(KeySet::default()).await;
    let bytes = wire::finish_datagram(Envelope { kind: 3, cluster: 0, sender: ReplicaId(7) }.begin_datagram());
    gary.push_outputs([Output::Datagram { to: larry.address, bytes: bytes.clone() }]);
    larry.expect_input("a datagram", |input| matches!(input, Input::Datagram { .. }).then_some(())).await;
    let stream = connect(&impostor, &mut larry).await;
    larry.push_outputs([
        Output::Peer { stream, member: Some(ReplicaId(7)), long_frames: false },
        Output::Frame { stream, bytes },
    ]);
    expect_closed_without_frame(&mut impostor).await;
}
