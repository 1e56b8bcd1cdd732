//! A node with a thread of its own, beside the threads of an application.

use std::io::Write as _;
use std::net::TcpStream;
use std::thread::{ThreadId, current};

use bytes::Bytes;

use super::*;
use crate::driver::{AppRuntime, NodeThread};
use crate::engine::AppMessage;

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

    async fn accept(&mut self) -> TcpStream {
        let peer = TcpStream::connect(self.address).unwrap();
        peer.set_nodelay(true).unwrap();
        self.thread_of(|input| matches!(input, Input::Accepted { .. })).await;
        peer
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
async fn no_thread_of_the_application_handles_an_input() {
    let mut node = Node::with_own_thread().await;
    let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut stream = node.accept().await;
    for _ in 0..100 {
        node.push_outputs([]);
        assert_ne!(node.thread_of(is_write).await, current().id());
        node.send_message();
        assert_ne!(node.thread_of(is_message).await, current().id());
        peer.send_to(b"rows", node.address).unwrap();
        assert_ne!(node.thread_of(is_datagram).await, current().id());
        stream.write_all(&[0, 0, 0, 1, 7]).unwrap();
        assert_ne!(node.thread_of(is_frame).await, current().id());
    }
}

#[tokio::test]
async fn datagrams_go_before_later_frames() {
    let mut node = Node::with_own_thread().await;
    let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut stream = node.accept().await;
    for _ in 0..100 {
        peer.send_to(b"admitted", node.address).unwrap();
        stream.write_all(&[0, 0, 0, 1, 7]).unwrap();
        for expected in [is_datagram, is_frame] {
            let next = node.expect_input("an input", |input| Some(input).filter(|it| is_datagram(it) || is_frame(it)));
            assert!(expected(&next.await));
        }
    }
}
