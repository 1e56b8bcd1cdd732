//! [`Subscription`]: one reader of a topic.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::error::{Missed, TopicError};
use super::hub::TopicHub;
use super::local::{LocalTopic, SharedTopicLog};
use super::log::{PublisherNode, TopicCursor, TopicMessage};
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{EndpointKind, MessageSpan};
use crate::cluster::table::WaitError;
use crate::engine::ReplicateTo;
use crate::patterns::presence::OpenPresence;
use crate::values::codec::message::MessageParts;

const DEFAULT_SUBSCRIPTION_CAPACITY: usize = 1_024;

/// A subscription to a topic's messages. Created by [`Topic::subscribe`](crate::topic::Topic::subscribe). Dropping it
/// unsubscribes.
///
/// A subscription is a [`Stream`] of `Result<T, Missed>`, which finishes after the node has stopped. It does not keep
/// its node alive.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::topic::Missed;
///
/// let prices = cluster.topic::<u32>("prices")?;
/// let mut slow = prices.subscribe()?.with_capacity(2);
/// for cents in [100, 200, 300] {
///     prices.publish(&cents)?;
/// }
/// assert_eq!(slow.next().await, Some(Err(Missed::Count(1)))); // the oldest message was dropped
/// assert_eq!(slow.next().await, Some(Ok(200)));
/// # Ok(()) }).unwrap();
/// ```
#[must_use = "the subscription is cancelled when it is dropped"]
pub struct Subscription<T> {
    topic: Arc<str>,
    template: Option<&'static str>,
    cluster: Cluster,
    hub: Arc<TopicHub>,
    log: SharedTopicLog,
    cursor: TopicCursor,
    /// The place of the interest among the declarations of this node.
    declaration: u64,
    /// Of the last message.
    span: MessageSpan,
    message: PhantomData<fn() -> T>,
}

impl<T> Subscription<T> {
    pub(super) fn start(
        cluster: Cluster,
        hub: Arc<TopicHub>,
        topic: Arc<str>,
        template: Option<&'static str>,
        interests: &Arc<OpenPresence>,
    ) -> Result<Self, TopicError> {
        let joined = hub.with_state(|state| {
            let entry = (!state.is_closed).then(|| state.topics.entry(Arc::clone(&topic)).or_default())?;
            let local = entry.local.get_or_insert_with(|| LocalTopic::new(&hub.statuses.get()));
            let cursor = local.log.lock().subscribe(DEFAULT_SUBSCRIPTION_CAPACITY);
            Some((local.log.clone(), cursor, local.interest.as_ref().map(|(_, declaration)| *declaration)))
        });
        let (log, cursor, declared) = joined.ok_or_else(|| TopicError::Gone(hub.context.node_end_reason()))?;
        let (declaration, message) = (declared.unwrap_or_default(), PhantomData);
        let mut this =
            Self { topic, template, cluster, hub, log, cursor, declaration, span: MessageSpan::default(), message };
        if declared.is_none() {
            // If another subscriber has declared the interest meanwhile, this entry is dropped, outside the lock.
            let mut entry = Some(interests.track(this.topic.as_bytes(), &[]).map_err(TopicError::Interest)?);
            this.declaration = this.hub.with_state(|state| {
                state.declarations += 1;
                let local = state.topics.get_mut(&this.topic).and_then(|entry| entry.local.as_mut());
                if let Some(local) = local.filter(|local| local.interest.is_none()) {
                    local.interest = entry.take().map(|entry| (entry, state.declarations));
                }
                state.declarations
            });
        }
        Ok(this)
    }

    /// Returns the tracing span of the last received message, or a disabled span if the message was not published
    /// within a [trace](crate::traces).
    ///
    /// The span links to the publisher's span, and closes when you request the next message.
    pub fn span(&self) -> tracing::Span {
        self.span.to_span()
    }

    /// Sets how many unread messages from [`Topic::publish`](crate::topic::Topic::publish) the subscription buffers.
    /// Default: 1,024; minimum: 1.
    ///
    /// When the buffer overflows, the oldest unread messages are dropped, and the subscriber gets [`Missed::Count`].
    pub fn with_capacity(mut self, capacity: usize) -> Self {
        self.log.lock().set_capacity(&mut self.cursor, capacity);
        self
    }

    /// Waits until all members know of the subscription. Every message that is published after this method returns is
    /// either delivered or reported as [`Missed`].
    ///
    /// The wait takes about one round trip to all members of the view, and no time if the topic was already ready on
    /// this node. Concurrent calls share one wait. The method does not wait for a member that goes Down in the
    /// meantime.
    ///
    /// # Errors
    ///
    /// Returns [`WaitError::Timeout`], which names the members that have not confirmed; the subscription stays active,
    /// so you can call again. Returns [`WaitError::Stopped`] if the node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: the subscription stays active if the future is dropped.
    pub async fn ready(&self, timeout: Duration) -> Result<(), WaitError> {
        if let Some(why) = self.cluster.ended() {
            return Err(WaitError::Stopped { why });
        }
        let (began, confirmed) = (Instant::now(), &self.hub.confirmed_declarations);
        let is_confirmed = || confirmed.load(Ordering::Acquire) >= self.declaration;
        if is_confirmed() {
            return Ok(());
        }
        // After half of its time a caller waits by itself, so that its error can name the members.
        let _turn = tokio::time::timeout(timeout / 2, self.hub.confirmation_turn.lock()).await;
        if is_confirmed() {
            return Ok(());
        }
        let declarations = self.hub.with_state(|state| state.declarations);
        match self.cluster.wait_replicated(ReplicateTo::All, timeout.saturating_sub(began.elapsed())).await {
            Ok(()) | Err(WaitError::Down { .. }) => {
                confirmed.fetch_max(declarations, Ordering::AcqRel);
                Ok(())
            }
            Err(WaitError::Timeout { blocker, .. }) => Err(WaitError::Timeout { after: timeout, blocker }),
            Err(error) => Err(error),
        }
    }
}

impl<T: DeserializeOwned> Subscription<T> {
    /// Waits for the next message, or for a notification of missed messages. Returns `None` after the node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no message.
    pub async fn next(&mut self) -> Option<Result<T, Missed>> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }

    fn decode(&mut self, message: &TopicMessage) -> Result<T, Missed> {
        let parts = MessageParts::split(&message.bytes);
        let endpoint = EndpointKind::Topic.named(&self.topic);
        if !parts.trace_context.is_empty() {
            self.span = MessageSpan::process(parts.trace_context, endpoint.with_template(self.template));
        }
        let publisher = || match message.publisher {
            PublisherNode::Local => self.cluster.replica(),
            PublisherNode::Peer(peer) => peer,
        };
        let router = &self.cluster.node.router;
        router.receive("messages on", || (endpoint, publisher()), |dropped| parts.decode(dropped)).map_err(|_| {
            self.span.fail("NotUnderstood");
            Missed::Undecodable
        })
    }
}

impl<T: DeserializeOwned> Stream for Subscription<T> {
    type Item = Result<T, Missed>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // A busy topic must still let other tasks run.
        let budget = ready!(tokio::task::coop::poll_proceed(context));
        let this = self.get_mut();
        this.span = MessageSpan::default();
        let mut log = this.log.lock();
        let (next, due) = (log.poll_next(&mut this.cursor, context.waker()), std::mem::take(&mut log.due));
        drop(log);
        if !due.is_empty() {
            this.hub.with_state(|state| state.return_credit(&this.topic, due));
        }
        let Some(next) = ready!(next) else { return Poll::Ready(None) };
        budget.made_progress();
        let next = next.and_then(|message| this.decode(&message));
        if next.is_err() {
            this.hub.with_state(|state| state.counters.missed += 1);
        }
        Poll::Ready(Some(next))
    }
}

impl<T> Drop for Subscription<T> {
    fn drop(&mut self) {
        self.hub.with_state(|state| {
            let mut log = self.log.lock();
            state.wakeups.subscribers.extend(log.unsubscribe(&mut self.cursor));
            let (due, was_last) = (std::mem::take(&mut log.due), log.subscribers() == 0);
            drop(log);
            state.return_credit(&self.topic, due);
            if was_last && let Some(local) = state.topics.get_mut(&self.topic).and_then(|entry| entry.local.as_mut()) {
                local.last_unsubscribed_at = Instant::now();
                state.lingering.push_back((local.last_unsubscribed_at, Arc::clone(&self.topic)));
                state.start_ticking();
            }
        });
    }
}

impl<T> fmt::Debug for Subscription<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").field("topic", &self.topic).finish_non_exhaustive()
    }
}
