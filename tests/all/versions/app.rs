//! An application that sends one type in every way. Its versions differ in that type.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use serde::Serialize;
use serde::de::DeserializeOwned;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::error::MessageError;
use unisono::presence::{Presence, Tracked};
use unisono::role::{Message, RoleProtocol, RoleResult};
use unisono::testkit::TestCluster;
use unisono::topic::{Missed, Topic};
use unisono::{Builder, Cluster, NodeId, RoleContext, RoleSpec};

use crate::workloads::LONG;

/// The fault of a message whose node has left before a lost packet was sent again.
pub(super) const INTERRUPTED: &str = "interrupted";

pub(super) trait Version: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {
    const NAMED: bool = false;

    fn new(number: u32) -> Self;
    fn number(&self) -> u32;
}

pub(super) struct Desk<V>(PhantomData<V>);

impl<V: Version> RoleProtocol for Desk<V> {
    const NAMED: bool = V::NAMED;

    type Call = V;
    type Reply = V;
    type Cast = V;
}

/// What the nodes have received, and what went wrong.
#[derive(Default)]
pub(super) struct Log {
    pub(super) casts: Vec<u32>,
    pub(super) published: Vec<u32>,
    /// The states that successors got.
    pub(super) handed_over: Vec<u32>,
    pub(super) faults: Vec<String>,
}

pub(super) type SharedLog = Arc<Mutex<Log>>;

/// Returns what went wrong.
type Round = dyn Fn(u32, Vec<NodeId>) -> Pin<Box<dyn Future<Output = Vec<String>>>>;

/// A running node, without its types.
pub(super) struct App {
    pub(super) cluster: Cluster,
    /// Sends a number in every way. Its handler calls go to the nodes that it is given.
    pub(super) send: Box<Round>,
    pub(super) count_online: Box<dyn Fn() -> usize>,
    _entry: Box<dyn Any>,
}

impl App {
    pub(super) async fn start<V: Version>(cluster: &TestCluster, name: &str, log: &SharedLog) -> Self {
        let of_roles = Arc::clone(log);
        let node = cluster.start(name, move |builder| set_up::<V>(builder, &of_roles)).await.unwrap();
        node.wait_ready(LONG).await.unwrap();
        let mut topic = node.topic::<V>("news").unwrap();
        let mut online = node.presence::<(), V>("online").unwrap();
        if !V::NAMED {
            topic = topic.positional();
            online = online.positional();
        }
        subscribe(&topic, log).await;
        let entry: Tracked<V> = online.track(&(), &V::new(0)).unwrap();
        let sender = node.clone();
        Self {
            cluster: node,
            send: Box::new(move |number, nodes| Box::pin(send(sender.clone(), topic.clone(), number, nodes))),
            count_online: Box::new(move || count_online(&online)),
            _entry: Box::new(entry),
        }
    }
}

fn count_online<V: Version>(online: &Presence<(), V>) -> usize {
    online.list(&()).len()
}

fn set_up<V: Version>(builder: Builder, log: &SharedLog) -> Builder {
    let log = Arc::clone(log);
    builder
        .role_kind("desk", move |context| desk::<V>(context, Arc::clone(&log)))
        .role(RoleSpec::new("desk"))
        .entity_kind(EntitySpec::new("clerk").shards(3), clerk::<V>)
        .handler("echo", |note: V, _| async move { note })
}

async fn desk<V: Version>(context: RoleContext, log: SharedLog) -> RoleResult {
    match context.handed_over_as::<V>() {
        Ok(state) => log.lock().unwrap().handed_over.extend(state.map(|state| state.number())),
        Err(why) => log.lock().unwrap().faults.push(format!("state: {why}")),
    }
    let mut mailbox = context.mailbox::<Desk<V>>();
    while let Some(message) = mailbox.next().await {
        match message {
            Message::Call(note, responder) => responder.reply(note),
            Message::Cast(note) => log.lock().unwrap().casts.push(note.number()),
        }
    }
    if V::NAMED {
        context.hand_over_named(&V::new(7))?;
    } else {
        context.hand_over(unisono::internal::wire::encode(&V::new(7)))?;
    }
    Ok(())
}

async fn clerk<V: Version>(context: EntityContext<u32>) -> RoleResult {
    let mut mailbox = context.mailbox::<Desk<V>>();
    while let Some(message) = mailbox.next().await {
        if let Message::Call(note, responder) = message {
            responder.reply(note);
        }
    }
    Ok(())
}

async fn subscribe<V: Version>(topic: &Topic<V>, log: &SharedLog) {
    let mut news = topic.subscribe().unwrap();
    news.ready(LONG).await.unwrap();
    let log = Arc::clone(log);
    tokio::spawn(async move {
        while let Some(note) = news.next().await {
            match note {
                Ok(note) => log.lock().unwrap().published.push(note.number()),
                Err(Missed::Undecodable) => log.lock().unwrap().faults.push("topic: undecodable".to_owned()),
                Err(_) => {}
            }
        }
    });
}

async fn send<V: Version>(cluster: Cluster, topic: Topic<V>, number: u32, nodes: Vec<NodeId>) -> Vec<String> {
    let note = V::new(number);
    let desk = cluster.role::<Desk<V>>("desk");
    let clerk = cluster.entity::<Desk<V>>("clerk", &number).unwrap();
    let mut replies = vec![
        ("role", desk.call_within(note.clone(), LONG).await),
        ("entity", clerk.call_within(note.clone(), LONG).await),
    ];
    for node in nodes {
        let node = if V::NAMED { cluster.on_node(&node) } else { cluster.on_node(&node).positional() };
        replies.push(("handler", node.call_within("echo", &note, LONG).await));
    }
    topic.publish(&note).unwrap();
    let cast = desk.cast_within(note.clone(), LONG).await;
    replies.push(("cast", cast.map(|()| note)));
    let mut faults = Vec::new();
    for (way, reply) in replies {
        match reply {
            Ok(reply) => assert_eq!(reply.number(), number),
            Err(MessageError::Interrupted { .. }) => faults.push(INTERRUPTED.to_owned()),
            Err(why) => faults.push(format!("{way}: {why}")),
        }
    }
    faults
}
