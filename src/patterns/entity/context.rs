//! [`EntityContext`] and [`EntityMailbox`]: what the task of an entity knows and can use.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::{Poll, Waker};

use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{
    BudgetOverdraft, KeyReceiver, Message, MessageSpan, Receipt, RoleProtocol, TryNextError,
};
use crate::roles::FencingToken;

/// The context passed to the task of a plain [entity](crate::entity) (one whose state the library does not save): its
/// key, its mailbox and its node. `K` is the key type.
///
/// [`EntityRef`](crate::entity::EntityRef) has an example.
///
/// # When an entity fails or hangs
///
/// | The entity | What happens |
/// |---|---|
/// | returns an error or panics | its current call is rejected, and its queued calls go to a new task |
/// | fails before it receives any call | its queued calls are rejected with the error |
/// | hangs while starting | after 3 s, it stops delaying other entities' starts; [`start_deadline`](crate::entity::EntitySpec::start_deadline) aborts it |
/// | hangs in a call | calls to that entity time out |
/// | hangs after its mailbox has closed | it is aborted after the [shutdown grace period](crate::entity::EntitySpec::stop_grace) |
/// | spends more than a second in a call | its shard is not rebalanced; a leaving node aborts it after the shutdown grace period |
/// | calls itself, directly or indirectly | the calls deadlock and time out |
///
/// The doctor reports the keys of hung entities. Failures are logged at most once per second for each entity type.
///
/// # Shutdowns, crashes and network partitions
///
/// While its node is leaving, an entity can still call other entities, even from its clean-up code. This guarantee does
/// not cover roles, or tasks that the entity spawns. On the cluster's last node, a call to a stopped shard times out.
///
/// After a crash, the next host fetches the table writes that the other members hold, but starts without them after 3
/// s.
///
/// When a network partition heals, an entity stops if its shard may have run on the other side. Calls wait until the
/// other instance has stopped, and then up to 3 s for that instance's writes. There is one exception: the entity keeps
/// running if its shard started here after the other side was evicted, and the other instance stopped before the
/// partition healed.
///
/// # Changing to a saved entity
///
/// 1. Register the saved entity type **under a new name**, alongside the old type, and deploy. Plain and saved entities
///    cannot deserialize each other's calls.
/// 2. Add an `is_imported` field to the state. If the field is false, a call first copies the old row and sets the
///    field. An entity that deletes itself must remove the old row too.
/// 3. Switch all callers at once, for example with a flag in a table. The saved entity does not see what the old entity
///    writes after the copy.
#[non_exhaustive]
pub struct EntityContext<K> {
    pub(super) key: K,
    pub(super) token: FencingToken,
    pub(super) cluster: Cluster,
    pub(super) receiver: KeyReceiver,
    pub(super) overdraft: Arc<BudgetOverdraft>,
}

/// The queue of one entity's incoming calls and casts (fire-and-forget messages). Created by
/// [`EntityContext::mailbox`].
#[non_exhaustive]
pub struct EntityMailbox<P: RoleProtocol> {
    /// A mailbox is unwind safe. The router behind this is not, but a mailbox only counts dropped casts there.
    receiver: AssertUnwindSafe<KeyReceiver>,
    /// Of the last message.
    span: MessageSpan,
    overdraft: Arc<BudgetOverdraft>,
    protocol: PhantomData<fn() -> P>,
}

impl<K> EntityContext<K> {
    /// Returns this entity's key.
    pub fn key(&self) -> &K {
        &self.key
    }

    /// Returns the fencing token that the entity's shard had when this entity started. The value never changes: if the
    /// shard gets a higher token, the shard's entities stop.
    ///
    /// A later task for the same key on another node has a higher token. A later task in the same shard instance has
    /// the same token, and starts only after this task has exited.
    #[doc(alias = "fencing_token")]
    pub fn token(&self) -> FencingToken {
        self.token
    }

    /// Returns a handle to the node that runs this entity. The handle and its clones do not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the mailbox that receives this entity's calls and casts (fire-and-forget messages).
    ///
    /// Use one mailbox at a time: if several are waiting for a message, only the last one is woken.
    pub fn mailbox<P: RoleProtocol>(&self) -> EntityMailbox<P> {
        EntityMailbox {
            receiver: AssertUnwindSafe(self.receiver.clone()),
            span: MessageSpan::default(),
            overdraft: Arc::clone(&self.overdraft),
            protocol: PhantomData,
        }
    }
}

impl<P: RoleProtocol> EntityMailbox<P> {
    /// Waits for the next message.
    ///
    /// Returns `None` once the entity is asked to stop, because it is idle, its shard is moving, or its state may be
    /// stale. The task must then return within its shutdown grace period; the next task for this key waits until it
    /// does.
    ///
    /// A call that this method returns counts as started, so its caller does not resend it. Calls and casts that are
    /// still queued go to the entity's next task. A call whose types do not match `P` is rejected.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no message.
    pub async fn next(&mut self) -> Option<Message<P>> {
        self.span = MessageSpan::default();
        let next = poll_fn(|context| self.receiver.poll_next_with_overdraft(&self.overdraft, context));
        let (message, receipt) = next.await?;
        self.span = receipt.span;
        Some(message)
    }

    /// Returns the next message if one is queued. Unlike [`next`](Self::next), this method never waits or yields.
    ///
    /// An entity that finds its mailbox empty counts as idle until it receives the next message.
    ///
    /// # Errors
    ///
    /// Returns [`TryNextError::Empty`] if no message is queued, and [`TryNextError::Closed`] once the entity is asked
    /// to stop.
    #[doc(alias = "try_recv")]
    pub fn try_next(&mut self) -> Result<Message<P>, TryNextError> {
        self.span = MessageSpan::default();
        let Poll::Ready(next) = self.receiver.poll_message(Waker::noop()) else { return Err(TryNextError::Empty) };
        let (message, receipt) = next.ok_or(TryNextError::Closed)?;
        self.span = receipt.span;
        Ok(message)
    }

    /// Returns the tracing span of the last received message, or a disabled span if the message is not part of a
    /// [trace](crate::traces). See [`Mailbox::span`](crate::role::Mailbox::span) for how to use the span.
    pub fn span(&self) -> tracing::Span {
        self.span.to_span()
    }

    pub(super) fn next_with_receipt(&mut self) -> impl Future<Output = Option<(Message<P>, Receipt)>> {
        poll_fn(|context| self.receiver.poll_next(context))
    }
}

impl<K: fmt::Debug> fmt::Debug for EntityContext<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntityContext").field("key", &self.key).field("token", &self.token).finish_non_exhaustive()
    }
}

impl<P: RoleProtocol> fmt::Debug for EntityMailbox<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntityMailbox").finish_non_exhaustive()
    }
}
