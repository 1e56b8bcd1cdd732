//! What threads of the application do for a node that has a thread of its own.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread::{ThreadId, current};

use bytes::Bytes;

use super::*;
use crate::driver::{AppRuntime, Guest, NodeThread, run_woken_tasks};
use crate::engine::{AppMessage, Event, StreamId};

impl Node {
    async fn with_own_thread() -> Self {
        let thread = NodeThread::start().unwrap();
        let runtime = thread.runtime().clone();
        let bound = runtime.spawn(async { bind_node_sockets(&loopback_config(free_cluster_port())).await });
        let bound = bound.await.unwrap().unwrap();
        let application = AppRuntime { runtime: tokio::runtime::Handle::current(), timeout: TIMEOUT };
        let _entered = runtime.enter();
        Self::start_on(bound, NodeSettings { separate_runtime: Some((application, thread)), ..Default::default() })
    }

    /// The thread that has handled the next input that `wanted` accepts.
    async fn thread_of(&mut self, wanted: fn(&Input) -> bool) -> ThreadId {
        let shared = Arc::clone(&self.shared);
        let next = |input: Input| Some(shared.threads.lock().unwrap().pop_front().unwrap()).filter(|_| wanted(&input));
        self.expect_input("an input", next).await
    }

    /// Repeats an operation until this thread handles its input.
    async fn repeat_until_handled_here(&mut self, wanted: fn(&Input) -> bool, mut operation: impl FnMut(&Self)) {
        let repeated = async {
            operation(self);
            while self.thread_of(wanted).await != current().id() {
                operation(self);
            }
        };
        timeout(TIMEOUT, repeated).await.expect("the node's thread has handled all");
    }

    /// Blocks the application's only thread until the next input that `wanted` accepts.
    fn block_until(&mut self, wanted: fn(&Input) -> bool) -> Input {
        let began = tokio::time::Instant::now();
        loop {
            if let Some(input) = self.inputs.try_recv().ok().filter(wanted) {
                return input;
            }
            assert!(began.elapsed() < TIMEOUT, "the node waits for the application");
            std::thread::yield_now();
        }
    }

    async fn accept(&mut self) -> (TcpStream, StreamId) {
        let peer = TcpStream::connect(self.address).unwrap();
        peer.set_nodelay(true).unwrap();
        peer.set_read_timeout(Some(TIMEOUT)).unwrap();
        self.thread_of(|input| matches!(input, Input::Accepted { .. })).await;
        (peer, StreamId(1))
    }

    fn send_message(&self) {
        self.driver
            .messaging()
            .send(AppMessage { number: 0, to: ReplicaId(1), until: None, bytes: Bytes::new() })
            .unwrap();
    }
}

fn is_write(input: &Input) -> bool {
    matches!(input, Input::StoreChanged)
}

fn is_message(input: &Input) -> bool {
    matches!(input, Input::Messaging(_))
}

fn is_frame(input: &Input) -> bool {
    matches!(input, Input::Frame { .. })
}

fn is_datagram(input: &Input) -> bool {
    matches!(input, Input::Datagram { .. })
}

#[tokio::test]
async fn a_caller_sends_its_own_rows_and_messages() {
    let mut node = Node::with_own_thread().await;
    node.repeat_until_handled_here(is_write, |node| run_woken_tasks(Guest::Writer, || node.push_outputs([]))).await;
    node.repeat_until_handled_here(is_message, |node| run_woken_tasks(Guest::Sender, || node.send_message())).await;
}

#[tokio::test]
async fn a_sender_leaves_the_store_alone() {
    let mut node = Node::with_own_thread().await;
    for _ in 0..100 {
        run_woken_tasks(Guest::Sender, || node.push_outputs([]));
        assert_ne!(node.thread_of(is_write).await, current().id());
    }
    node.shared.needs_store.store(true, Ordering::Relaxed);
    for _ in 0..100 {
        run_woken_tasks(Guest::Sender, || node.send_message());
        assert_ne!(node.thread_of(is_message).await, current().id());
    }
}

#[tokio::test]
async fn a_caller_leaves_events_to_the_nodes_thread() {
    let mut node = Node::with_own_thread().await;
    let (mut events, shared) = (node.driver.events(), Arc::clone(&node.shared));
    let write = |node: &Node| {
        run_woken_tasks(Guest::Writer, || {
            node.push_outputs([Output::Event(Event::Ready), Output::RequestRandomNumber]);
        });
    };
    node.repeat_until_handled_here(is_write, write).await;
    assert_eq!(events.recv().await.unwrap(), Event::Ready);
    wait_until("all outputs are taken", || shared.outputs.lock().unwrap().is_empty()).await;
    assert!(!ASKED_FOR_RANDOM_NUMBER.get(), "this thread went on behind the event");
}

#[cfg(unix)]
#[tokio::test]
async fn datagrams_go_before_frames_also_while_their_socket_is_lent() {
    let mut node = Node::with_own_thread().await;
    let (peer, (mut stream, _)) = (UdpSocket::bind("127.0.0.1:0").unwrap(), node.accept().await);
    node.shared.needs_store.store(true, Ordering::Relaxed);
    node.repeat_until_handled_here(is_datagram, |node| drop(peer.send_to(WATCHED_DATAGRAM, node.address))).await;
    peer.send_to(b"admitted", node.address).unwrap();
    stream.write_all(&[0, 0, 0, 1, 7]).unwrap();
    assert!(is_datagram(&node.block_until(|input| is_datagram(input) || is_frame(input))));
}

#[cfg(unix)]
#[tokio::test]
async fn a_runtime_that_hangs_gets_one_offer() {
    let mut node = Node::with_own_thread().await;
    let (mut peer, _) = node.accept().await;
    let runtime = tokio::runtime::Handle::current().metrics();
    let (before, began) = (runtime.num_alive_tasks(), tokio::time::Instant::now());
    while runtime.num_alive_tasks() == before || began.elapsed() < Duration::from_millis(100) {
        assert!(began.elapsed() < TIMEOUT, "no socket is offered");
        peer.write_all(&[0, 0, 0, 1, 7]).unwrap();
        node.block_until(is_frame);
    }
    assert_eq!(runtime.num_alive_tasks(), before + 1);
}

#[tokio::test]
async fn a_writer_merges_nothing() {
    let mut node = Node::with_own_thread().await;
    let (peer, (mut stream, _)) = (UdpSocket::bind("127.0.0.1:0").unwrap(), node.accept().await);
    node.shared.needs_store.store(true, Ordering::Relaxed);
    for _ in 0..100 {
        run_woken_tasks(Guest::Writer, || {
            node.push_outputs([]);
            peer.send_to(b"rows", node.address).unwrap();
            stream.write_all(&[0, 0, 0, 1, 7]).unwrap();
            std::thread::yield_now();
        });
        for _ in 0..2 {
            assert_ne!(node.thread_of(|input| is_datagram(input) || is_frame(input)).await, current().id());
        }
    }
}

#[cfg(unix)]
#[tokio::test]
async fn a_stream_of_messages_is_lent_until_the_application_blocks() {
    let mut node = Node::with_own_thread().await;
    let (mut peer, _) = node.accept().await;
    node.repeat_until_handled_here(is_frame, |_| peer.write_all(&[0, 0, 0, 1, 7]).unwrap()).await;
    peer.write_all(&[0, 0, 0, 1, 8]).unwrap();
    node.block_until(is_frame);
}

#[cfg(unix)]
#[tokio::test]
async fn a_lent_stream_is_written_to_its_end_while_the_application_blocks() {
    const FRAMES: usize = 32;
    let mut node = Node::with_own_thread().await;
    let (mut peer, stream) = node.accept().await;
    node.repeat_until_handled_here(is_frame, |_| peer.write_all(&[0, 0, 0, 1, 7]).unwrap()).await;
    let bytes = Bytes::from(vec![7; 1 << 20]);
    node.push_outputs(
        (0..FRAMES).map(|_| Output::Frame { stream, bytes: bytes.clone() }).chain([Output::Close { stream }]),
    );
    assert_eq!(peer.read_to_end(&mut Vec::new()).unwrap(), FRAMES * (4 + bytes.len()));
}

#[cfg(unix)]
#[tokio::test]
async fn the_datagram_socket_is_lent_for_watchers_until_the_application_blocks() {
    let mut node = Node::with_own_thread().await;
    let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
    for _ in 0..100 {
        peer.send_to(b"probe", node.address).unwrap();
        assert_ne!(node.thread_of(is_datagram).await, current().id());
    }
    node.repeat_until_handled_here(is_datagram, |node| drop(peer.send_to(WATCHED_DATAGRAM, node.address))).await;
    peer.send_to(b"probe", node.address).unwrap();
    node.block_until(is_datagram);
}
