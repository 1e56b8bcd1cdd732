//! Processes that open many streams, or begin long frames, and are not members.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::{Ipv4Addr, TcpStream as BlockingStream};
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use super::traffic::{expect_closed, expect_frame};
use super::*;
use crate::driver::net::frames::FRAME_READ_PROGRESS_TIMEOUT;
use crate::driver::net::stream_slots::MAX_NON_MEMBER_STREAMS;
use crate::engine::StreamId;
use crate::wire::{MAX_CONTROL_FRAME_BYTES, MAX_FRAME_BYTES};

/// A frame with one byte.
const ONE_BYTE_FRAME: [u8; 5] = [0, 0, 0, 1, 7];

/// The beginning of a frame of this length.
fn partial_frame(length: usize, sent: usize) -> Vec<u8> {
    [&u32::try_from(length).unwrap().to_be_bytes()[..], &vec![7; sent]].concat()
}

async fn connect_from(from: Ipv4Addr, to: &Node) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((from, 0).into()).unwrap();
    timeout(TIMEOUT, socket.connect(to.address)).await.expect("no connection").unwrap()
}

/// The number that the node gave to a stream.
async fn expect_stream_id(node: &mut Node, of: &TcpStream) -> StreamId {
    let address = of.local_addr().unwrap();
    let accepted = |input| match input {
        Input::Accepted { stream, from } if from == address => Some(stream),
        _ => None,
    };
    node.expect_input("the stream", accepted).await
}

async fn expect_eof(stream: &mut TcpStream) {
    let read = timeout(TIMEOUT, stream.read(&mut [0])).await.expect("the stream stays open");
    assert!(!matches!(read, Ok(1..)), "{read:?}");
}

fn load_counter(of: &AtomicU64) -> u64 {
    of.load(Ordering::Relaxed)
}

/// Opens 1,024 idle streams from these addresses. A joining node gets a slot then, and keeps it while more are opened.
async fn assert_joiner_survives_flood(addresses: &[Ipv4Addr]) {
    let mut node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let mut sources = addresses.iter().copied().cycle();
    let mut idle = VecDeque::new();
    for _ in 0..1_024 {
        idle.push_back(connect_from(sources.next().unwrap(), &node).await);
        // This process cannot hold all of them, because it has both ends.
        if idle.len() > MAX_NON_MEMBER_STREAMS {
            expect_eof(&mut idle.pop_front().unwrap()).await;
        }
    }
    assert!(load_counter(&node.driver.counters().streams_refused) >= 1_024 - MAX_NON_MEMBER_STREAMS as u64);
    // The joining node may get the port of a stream that has ended.
    while node.inputs.try_recv().is_ok() {}
    let mut joiner = connect_from(Ipv4Addr::LOCALHOST, &node).await;
    joiner.write_all(&ONE_BYTE_FRAME).await.unwrap();
    let stream = expect_stream_id(&mut node, &joiner).await;
    assert_eq!(expect_frame(&mut node, stream).await, [7][..]);
    for _ in 0..MAX_NON_MEMBER_STREAMS / 4 {
        idle.push_back(connect_from(sources.next().unwrap(), &node).await);
    }
    let last = idle.back().unwrap();
    expect_stream_id(&mut node, last).await;
    joiner.write_all(&ONE_BYTE_FRAME).await.unwrap();
    assert_eq!(expect_frame(&mut node, stream).await, [7][..]);
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn idle_streams_of_one_address_or_many_keep_no_joiner_out() {
    assert_joiner_survives_flood(&[Ipv4Addr::LOCALHOST]).await;
    // Only on Linux is all of 127.0.0.0/8 there without further settings.
    if cfg!(target_os = "linux") {
        let addresses: Vec<_> = (2..66).map(|last| Ipv4Addr::new(127, 0, 0, last)).collect();
        assert_joiner_survives_flood(&addresses).await;
    }
}

#[tokio::test]
async fn a_first_frame_must_be_short() {
    let mut node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let mut peer = connect_from(Ipv4Addr::LOCALHOST, &node).await;
    let stream = expect_stream_id(&mut node, &peer).await;
    peer.write_all(&partial_frame(MAX_CONTROL_FRAME_BYTES + 1, 0)).await.unwrap();
    expect_closed(&mut node, stream).await;
    expect_eof(&mut peer).await;
    assert_eq!(load_counter(&node.driver.counters().frames_oversized), 1);
}

/// Without the limit, such streams would cost a node 1 MB each, and most of that would stay after their end.
#[tokio::test]
async fn watch_streams_that_begin_long_frames_cost_no_memory() {
    let mut node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let (mut peers, mut open_streams) = (Vec::new(), BTreeSet::new());
    for _ in 0..MAX_NON_MEMBER_STREAMS {
        let mut peer = connect_from(Ipv4Addr::LOCALHOST, &node).await;
        peer.write_all(&ONE_BYTE_FRAME).await.unwrap();
        let stream = expect_stream_id(&mut node, &peer).await;
        node.push_outputs([Output::Peer { stream, member: None, long_frames: false }]);
        peers.push(peer);
        open_streams.insert(stream);
    }
    for peer in &mut peers {
        // An error means that the node has closed the stream already.
        let _ = timeout(TIMEOUT, peer.write_all(&partial_frame(MAX_FRAME_BYTES, MAX_FRAME_BYTES - 1)))
            .await
            .expect("the stream hangs");
        assert!(load_counter(&node.driver.counters().frame_bytes) <= MAX_CONTROL_FRAME_BYTES as u64);
    }
    while !open_streams.is_empty() {
        let end = |input| if let Input::Closed { stream } = input { Some(stream) } else { None };
        open_streams.remove(&node.expect_input("the end of all streams", end).await);
    }
    assert_eq!(load_counter(&node.driver.counters().frame_bytes), 0);
    assert_eq!(load_counter(&node.driver.counters().frames_oversized), MAX_NON_MEMBER_STREAMS as u64);
}

/// A node with a stream on which long frames are due, and the other end of the stream.
async fn node_expecting_long_frames() -> (Node, StreamId, BlockingStream) {
    let mut node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let mut peer = BlockingStream::connect(node.address).unwrap();
    peer.write_all(&ONE_BYTE_FRAME).unwrap();
    let mut first = None;
    let is_heard = || {
        while let Ok(input) = node.inputs.try_recv() {
            if let Input::Frame { stream, .. } = input {
                first = Some(stream);
            }
        }
        first.is_some()
    };
    wait_until("the first frame is there", is_heard).await;
    let stream = first.unwrap();
    node.push_outputs([Output::Peer { stream, member: None, long_frames: true }]);
    wait_until("long frames are due", || node.shared.outputs.lock().unwrap().is_empty()).await;
    (node, stream, peer)
}

#[tokio::test]
async fn the_memory_of_a_frame_ends_with_its_stream() {
    let (mut node, stream, mut peer) = node_expecting_long_frames().await;
    peer.write_all(&partial_frame(MAX_FRAME_BYTES, 1_000)).unwrap();
    wait_until("the frame has begun", || load_counter(&node.driver.counters().frame_bytes) == MAX_FRAME_BYTES as u64)
        .await;
    drop(peer);
    expect_closed(&mut node, stream).await;
    assert_eq!(load_counter(&node.driver.counters().frame_bytes), 0);
}

/// Tokio's time stands still as long as a task is ready, and so while `until` waits. Then it jumps to the deadline.
#[tokio::test(start_paused = true)]
async fn a_stream_that_does_not_end_its_frame_is_closed() {
    let (mut node, stream, mut peer) = node_expecting_long_frames().await;
    peer.write_all(&partial_frame(MAX_FRAME_BYTES, 1_000)).unwrap();
    wait_until("the frame has begun", || load_counter(&node.driver.counters().frame_bytes) > 0).await;
    let begun = tokio::time::Instant::now();
    expect_closed(&mut node, stream).await;
    assert!(begun.elapsed() >= FRAME_READ_PROGRESS_TIMEOUT);
    assert_eq!(load_counter(&node.driver.counters().frames_late), 1);
    assert_eq!(load_counter(&node.driver.counters().frame_bytes), 0);
}
