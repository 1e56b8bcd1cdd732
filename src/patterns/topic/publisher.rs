//! [`Topic`]: the handle with which an application publishes and subscribes.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::error::TopicError;
use super::hub::TopicHub;
use super::log::PublisherNode;
use super::outbound::PublishOutcome;
use super::record::{MAX_TOPIC_MESSAGE_BYTES, MAX_TOPIC_NAME_BYTES};
use super::state::TopicHubState;
use super::subscription::Subscription;
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{EndpointKind, MessageSpan};
use crate::patterns::presence::OpenPresence;
use crate::values::ValueUsage;
use crate::values::codec::message_encoder::MessageEncoder;

/// A handle for publishing and subscribing to messages of type `T` under one name. See the [`topic`](crate::topic)
/// module.
///
/// Created by [`Cluster::topic`]. Cloning is cheap, and the handle does not keep its node alive.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// let prices = cluster.topic::<u32>("prices")?;
/// let mut subscription = prices.subscribe()?;
/// subscription.ready(std::time::Duration::from_secs(10)).await?;
///
/// prices.publish(&250)?; // on any node
/// assert_eq!(subscription.next().await, Some(Ok(250)));
/// # Ok(()) }).unwrap();
/// ```
///
/// # Traffic
///
/// One copy of a message goes to each node that has subscribers, and none to other nodes. If 4 MiB of the topic's
/// messages are already queued for a node, [`publish`](Self::publish) drops that node's copy, and reports the drop in
/// its result.
///
/// Topics share a connection in round-robin order. A call, or a message on a quiet topic, waits behind about 256 KiB of
/// messages to the same node. If the direct link to that node is broken, another member relays up to 8 MiB per second.
/// If topics need more bandwidth, calls over that relay are delayed too.
#[doc(alias("PubSub", "channel"))]
pub struct Topic<T> {
    name: Arc<str>,
    template: Option<&'static str>,
    cluster: Cluster,
    hub: Arc<TopicHub>,
    interests: Arc<OpenPresence>,
    is_named: bool,
    /// Set if the sender checks that messages decode.
    encode_checked: Option<CheckedEncoder<T>>,
    message: PhantomData<fn(T) -> T>,
}

type CheckedEncoder<T> = fn(MessageEncoder, &T) -> Result<Vec<u8>, String>;

/// # Topics
impl Cluster {
    /// Returns a handle to the publish/subscribe [topic](crate::topic) with the given name.
    ///
    /// The message type `T` can [change in a rolling upgrade](crate::versions). Topics need not be created or declared:
    /// this call is cheap, and sends nothing. [`Topic`] has an example.
    ///
    /// # Errors
    ///
    /// Returns [`TopicError::Name`] unless the name has 1 to 255 bytes, and [`TopicError::Nested`] if the node's first
    /// topic is opened during a table write.
    pub fn topic<T>(&self, name: impl AsRef<str>) -> Result<Topic<T>, TopicError> {
        let name = name.as_ref();
        if !(1..=MAX_TOPIC_NAME_BYTES).contains(&name.len()) {
            return Err(TopicError::Name { bytes: name.len(), limit: MAX_TOPIC_NAME_BYTES });
        }
        let hub = TopicHub::of(self);
        let interests = hub.open(self).ok_or(TopicError::Nested)?;
        Ok(Topic {
            name: name.into(),
            template: None,
            cluster: self.clone_non_owning(),
            hub,
            interests,
            is_named: true,
            encode_checked: None,
            message: PhantomData,
        })
    }
}

impl<T> Topic<T> {
    /// Returns the topic's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Makes this handle publish messages by position, without the names of fields and variants. That is smaller and
    /// faster, but **a subscriber with another version of the type may misread them**. Subscribers need no change.
    #[must_use]
    pub fn positional(self) -> Self {
        Self { is_named: false, encode_checked: None, ..self }
    }

    /// Makes this handle publish messages with names, as by default, and check that they deserialize.
    ///
    /// A message that [does not round-trip](crate::versions#values-that-do-not-round-trip) then fails at the publisher,
    /// instead of at each subscriber.
    #[must_use]
    pub fn named(self) -> Self
    where
        T: Serialize + DeserializeOwned,
    {
        let encode: CheckedEncoder<T> = |encoder, message| Ok(encoder.encode(message, ValueUsage::Message)?.into_vec());
        Self { is_named: true, encode_checked: Some(encode), ..self }
    }

    /// Names the [tracing spans](crate::traces) of this handle and its subscriptions after a template, such as
    /// `room:{id}`, instead of the topic name.
    ///
    /// Use a template if you have many similar topics, because tracing tools group spans by name.
    #[must_use]
    pub fn span_template(self, template: &'static str) -> Self {
        Self { template: Some(template), ..self }
    }

    /// Subscribes to the messages that are published from now on.
    ///
    /// The subscription receives this node's messages immediately, and all nodes' messages once [`Subscription::ready`]
    /// has returned.
    ///
    /// # Errors
    ///
    /// Returns [`TopicError::Interest`] if the node has not joined yet or subscribes to too many topics, and
    /// [`TopicError::Gone`] if the node has stopped.
    pub fn subscribe(&self) -> Result<Subscription<T>, TopicError>
    where
        T: DeserializeOwned,
    {
        self.check_running()?;
        Subscription::start(
            self.cluster.clone(),
            Arc::clone(&self.hub),
            Arc::clone(&self.name),
            self.template,
            &self.interests,
        )
    }

    fn check_running(&self) -> Result<(), TopicError> {
        self.cluster.ended().map_or(Ok(()), |why| Err(TopicError::Gone(why)))
    }

    /// Runs `act` on the state, with one flow for each peer that is interested now.
    fn with_flows<R>(&self, act: impl FnOnce(&mut TopicHubState) -> R) -> Result<R, TopicError> {
        self.check_running()?;
        self.hub.with_state(|state| {
            if state.is_closed {
                return Err(TopicError::Gone(self.hub.context.node_end_reason()));
            }
            self.hub.update_flows(state, &self.interests, &self.name);
            Ok(act(state))
        })
    }

    fn full_error(&self, nodes: &[PublisherNode], after: Duration) -> TopicError {
        let status = self.cluster.status();
        let name = |node: &PublisherNode| match node {
            PublisherNode::Local => status.node.to_string(),
            PublisherNode::Peer(peer) => status.name_of(*peer),
        };
        TopicError::Full { nodes: nodes.iter().map(name).collect(), after }
    }
}

impl<T: Serialize> Topic<T> {
    fn encode(&self, message: &T, span: &MessageSpan) -> Result<Vec<u8>, TopicError> {
        let encoder = MessageEncoder::new(self.is_named, MAX_TOPIC_MESSAGE_BYTES);
        let encoded = self.encode_checked.unwrap_or(MessageEncoder::encode_unchecked)(encoder, message);
        let bytes = encoded.map_err(|why| TopicError::Encode { why })?;
        if bytes.len() > MAX_TOPIC_MESSAGE_BYTES {
            return Err(TopicError::TooLarge { bytes: bytes.len(), limit: MAX_TOPIC_MESSAGE_BYTES });
        }
        Ok(span.inject(bytes, MAX_TOPIC_MESSAGE_BYTES))
    }

    /// Publishes a message without waiting.
    ///
    /// If a buffer is full, messages are dropped, and the affected subscribers get [`Missed`](crate::topic::Missed).
    /// The result type is exported as [`topic::Sent`](crate::topic::Sent).
    ///
    /// # Errors
    ///
    /// Returns [`TopicError::TooLarge`] if the serialized message exceeds 64 KiB, [`TopicError::Encode`] if it fails to
    /// serialize, and [`TopicError::Gone`] if the node has stopped.
    pub fn publish(&self, message: &T) -> Result<PublishOutcome, TopicError> {
        let span = MessageSpan::send(|| EndpointKind::Topic.named(&self.name).with_template(self.template));
        let message = span.finish(self.encode(message, &span))?;
        span.finish(self.with_flows(|state| state.publish(&self.name, message, false)))
    }

    /// Publishes a message with backpressure: first waits up to `timeout` until all subscribers on all nodes have room.
    /// The publisher therefore runs at the pace of the slowest subscriber, and loses no messages.
    ///
    /// Each subscriber buffers 1,024 such messages or 1 MiB per publishing node, in addition to its
    /// [capacity](Subscription::with_capacity). As the subscriber reads, publishers regain room in steps of a quarter
    /// of that buffer. This method does not wait for delivery, or for nodes that are Down:
    /// [`Sent::refused`](PublishOutcome::refused) counts those nodes.
    ///
    /// **A subscriber that never reads** makes every further `publish_within` on this topic time out, until the
    /// subscriber reads or is dropped, or its node is Down. Such a subscriber affects neither [`Topic::publish`] nor
    /// other topics.
    ///
    /// # Errors
    ///
    /// Returns [`TopicError::Full`], which names the nodes that had no room, or an error of [`Topic::publish`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, the message is published to no subscriber.
    pub async fn publish_within(&self, message: &T, timeout: Duration) -> Result<PublishOutcome, TopicError> {
        let span = MessageSpan::send(|| EndpointKind::Topic.named(&self.name).with_template(self.template));
        let message = span.finish(self.encode(message, &span))?;
        span.finish(self.publish_when_room(message, timeout).await)
    }

    async fn publish_when_room(&self, mut message: Vec<u8>, timeout: Duration) -> Result<PublishOutcome, TopicError> {
        let mut began = None;
        // A loop that always finds room must still let other tasks run.
        tokio::task::coop::consume_budget().await;
        loop {
            let attempt = self.with_flows(|state| {
                let nodes = state.nodes_without_room(&self.name, message.len());
                if nodes.is_empty() {
                    return Ok(state.publish(&self.name, std::mem::take(&mut message), true));
                }
                let room = state.topics.entry(Arc::clone(&self.name)).or_default().room.get_or_insert_default();
                Err((nodes, Arc::clone(room).notified_owned()))
            });
            let (nodes, room) = match attempt? {
                Ok(sent) => return Ok(sent),
                Err(full) => full,
            };
            let left = timeout.saturating_sub(began.get_or_insert_with(Instant::now).elapsed());
            if left.is_zero() || tokio::time::timeout(left, room).await.is_err() {
                return Err(self.full_error(&nodes, timeout));
            }
        }
    }
}

impl<T> Clone for Topic<T> {
    fn clone(&self) -> Self {
        Self {
            name: Arc::clone(&self.name),
            template: self.template,
            cluster: self.cluster.clone(),
            hub: Arc::clone(&self.hub),
            interests: Arc::clone(&self.interests),
            is_named: self.is_named,
            encode_checked: self.encode_checked,
            message: PhantomData,
        }
    }
}

impl<T> fmt::Debug for Topic<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topic").field("name", &self.name).finish_non_exhaustive()
    }
}
