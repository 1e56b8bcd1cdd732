//! Calls of handlers, and their answers: what is in an application message. A packet is a tuple: the number of its
//! variant, its fields, and the value of the application.
//!
//! ```text
//!   larry, a complete node ◀── loopback ──▶ gary, an engine whose application messages the test reads and writes
//! ```

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use unisono::internal::driver::{
    BindConfig, Clock, Driver, DriverConfig, IncomingMessageHandler, RoleFuture, RoleRunner, RoleTaskControl,
    bind_node_sockets,
};
use unisono::internal::engine::{AppMessage, Engine, EngineConfig, MessageEvent, Timing};
use unisono::internal::membership::Identity;
use unisono::internal::roles::RoleStart;
use unisono::internal::store::{Store, StoreConfig};
use unisono::topic::Missed;
use unisono::{Cluster, ReplicaId, Status, internal::wire};

use super::Sample;
use super::values::{GARY, node};

const CLUSTER: &str = "test-golden";
const NET: &str = "127.0.0.0/8";
const TIMEOUT: Duration = Duration::from_secs(20);

/// The target of a packet is a handler, not a role.
const HANDLER: u32 = 1;

pub(super) fn samples() -> Vec<Sample> {
    let exchanges = exchanges().into_iter().flatten();
    [call(), forget(), failed()].into_iter().chain(exchanges).collect()
}

/// The first call of a node, of its handler `lamp`.
fn call() -> Sample {
    Sample::new("packet.call", wire::encode(&(0_u32, 1_u64, (HANDLER, "lamp"), 7_u64)))
}

/// The caller does not wait for the answer any more.
fn forget() -> Sample {
    Sample::new("packet.forget", wire::encode(&(2_u32, 1_u64, (HANDLER, "lamp"))))
}

/// The second call of a node may have run.
fn failed() -> Sample {
    Sample::new("packet.failed", [&wire::encode(&(8_u32, 2_u64))[..], b"no power"].concat())
}

/// Calls of handlers of larry, each with its answer: a reply, a refusal, and that the call was not started.
fn exchanges() -> [[Sample; 2]; 3] {
    let refused = [&wire::encode(&(4_u32, 10_u64))[..], b"panicked: no power"].concat();
    [
        [
            Sample::new("packet.call.double", wire::encode(&(0_u32, 9_u64, (HANDLER, "double"), 21_u64))),
            Sample::new("packet.reply", wire::encode(&(3_u32, 9_u64, 42_u64))),
        ],
        [
            Sample::new("packet.call.panic", wire::encode(&(0_u32, 10_u64, (HANDLER, "panic"), "no power"))),
            Sample::new("packet.refused", refused),
        ],
        [
            Sample::new("packet.call.missing", wire::encode(&(0_u32, 11_u64, (HANDLER, "missing"), 1_u64))),
            Sample::new("packet.not_begun", wire::encode(&(5_u32, 11_u64, 0_u32))),
        ],
    ]
}

/// Passes on the application messages that arrive.
struct Inbox(mpsc::UnboundedSender<Bytes>);

impl IncomingMessageHandler for Inbox {
    fn on_message(self: Arc<Self>, event: MessageEvent) {
        if let MessageEvent::Arrived { messages, .. } = event {
            for message in messages {
                // An error means that the test is over.
                let _ = self.0.send(message.bytes);
            }
        }
    }

    fn pull_outgoing(&self, _: &mut Vec<AppMessage>) {}

    fn on_closed(self: Arc<Self>) {}
}

/// A node that runs no roles.
struct NoRoles;

impl RoleRunner for NoRoles {
    fn build(&mut self, _: &RoleStart, _: RoleTaskControl) -> RoleFuture {
        Box::pin(std::future::pending())
    }
}

/// A node without the part that handles calls.
struct RawNode {
    driver: Driver,
    address: String,
    packets: mpsc::UnboundedReceiver<Bytes>,
    _inbox: Arc<Inbox>,
}

impl RawNode {
    async fn start() -> Self {
        let nets = NET.parse().unwrap();
        let any_port = BindConfig { nets, cluster_port: 0, bind: None, port: Some(0), advertise: None };
        let sockets = bind_node_sockets(&any_port).await.unwrap();
        let (address, clock) = (sockets.advertised_address(), Clock::start());
        let identity = Identity { address, node: node("gary"), replica: GARY, boot: clock.now().wall_ms, renewal: 0 };
        let config = EngineConfig::new(CLUSTER, identity, Timing::local(), 1);
        let store = Arc::new(Store::new(StoreConfig::new(GARY, 1)));
        let driver = sockets.start_driver(DriverConfig {
            engine: Engine::new(clock.now(), config, Arc::clone(&store)),
            store,
            clock,
            cluster: CLUSTER.to_owned(),
            keys: tokio::sync::watch::channel(Default::default()).1,
            strategies: Vec::new(),
            replica: GARY,
            os_random: || None,
            seed: 1,
            broadcast: false,
            runner: Box::new(NoRoles),
            stop_grace: TIMEOUT,
            separate_runtime: None,
        });
        let (sender, packets) = mpsc::unbounded_channel();
        let inbox = Arc::new(Inbox(sender));
        let recipient: Weak<Inbox> = Arc::downgrade(&inbox);
        driver.messaging().set_recipient(recipient);
        Self { driver, address: address.to_string(), packets, _inbox: inbox }
    }

    fn send(&self, to: ReplicaId, packet: Vec<u8>) {
        let message = AppMessage { number: 0, to, until: None, bytes: packet.into() };
        self.driver.messaging().send(message).unwrap();
    }

    async fn receive(&mut self) -> Bytes {
        tokio::time::timeout(TIMEOUT, self.packets.recv()).await.expect("a packet arrives").unwrap()
    }
}

#[cfg(feature = "slow-tests")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_send_and_answer_the_pinned_packets() {
    let mut gary = RawNode::start().await;
    let larry = Cluster::builder().name(CLUSTER).node("larry").net(NET).port(0).peer(&gary.address);
    let larry = larry.handler("double", |number: u64, _| async move { number * 2 });
    let larry = larry.handler("panic", |why: String, _| async move { assert!(why.is_empty(), "{why}") });
    let larry = larry.start().await.unwrap();
    let both = |status: &Status| status.members.iter().filter(|member| member.in_view).count() == 2;
    larry.wait_until(both, TIMEOUT).await.unwrap();

    // gary does not answer, so larry gives up.
    let lamp =
        larry.on_node(&node("gary")).positional().call_within::<_, ()>("lamp", &7_u64, Duration::from_secs(1)).await;
    assert!(lamp.is_err());
    for packet in [call(), forget()] {
        assert_eq!(gary.receive().await, packet.bytes, "{}", packet.name);
    }
    for [question, answer] in exchanges() {
        gary.send(larry.replica(), question.bytes);
        assert_eq!(gary.receive().await, answer.bytes, "{}", answer.name);
    }

    let at_gary = larry.on_node(&node("gary")).positional();
    let (lamp, ()) = tokio::join!(at_gary.call::<_, ()>("lamp", &7_u64), async {
        gary.receive().await;
        gary.send(larry.replica(), failed().bytes);
    });
    assert!(matches!(lamp, Err(unisono::error::MessageError::Failed { why, .. }) if why == "no power"));
}

/// gary has no topics, like a node of an earlier version, until the test speaks for it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_topics_is_sent_none_and_packets_of_topics_keep_their_bytes() {
    const TOPIC: u32 = 6;
    let mut gary = RawNode::start().await;
    let larry = Cluster::builder().name(CLUSTER).node("larry").net(NET).port(0).peer(&gary.address);
    let larry = larry.start().await.unwrap();
    let both = |status: &Status| status.members.iter().filter(|member| member.in_view).count() == 2;
    larry.wait_until(both, TIMEOUT).await.unwrap();
    let topic = larry.topic::<u8>("t").unwrap().positional();
    let mut subscription = topic.subscribe().unwrap();
    subscription.ready(TIMEOUT).await.unwrap();
    assert_eq!(topic.publish(&1).unwrap().taken, 1);

    let data = |number: u64| (TOPIC, 0_u32, 0_u64, number, true, "t");
    let ack = |next: u64, gap_in_round: Option<u64>| wire::encode(&(TOPIC, 2_u32, next, gap_in_round));
    let (message, refused, cut_short) = ((0_u32, 1_u64, false, 7_u8), (1_u32, 3_u64), (0_u32, 9_u64, false));
    let exchanges = [
        (wire::encode(&(data(0), message, refused)), ack(1, None)),
        (wire::encode(&(data(0), message)), ack(1, None)),
        (wire::encode(&(data(2), message)), ack(1, None)),
        (wire::encode(&(TOPIC, 1_u32, 0_u64, 3_u64, 5_u64)), ack(1, Some(5))),
        (wire::encode(&(data(1), cut_short)), ack(2, None)),
    ];
    for (packet, answer) in exchanges {
        gary.send(larry.replica(), packet);
        assert_eq!(gary.receive().await, answer);
    }
    for item in [Ok(1), Ok(7), Err(Missed::Count(3)), Err(Missed::Unknown)] {
        assert_eq!(subscription.next().await, Some(item));
    }
}
