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

/// What the task of an entity knows and can use. `K` is the type of its key.
///
/// # When an entity fails or hangs
///
/// | The entity | What happens |
/// |---|---|
/// | returns an error or panics | its current call is refused, and the waiting calls go to a new task |
/// | fails before it takes any call | the waiting calls are refused with the reason |
/// | hangs in its start | after 3 s, others start; [`start_deadline`](crate::entity::EntitySpec::start_deadline) aborts it |
/// | hangs in a call | its own calls time out |
/// | hangs after its mailbox has ended | it is aborted after the [stop grace](crate::entity::EntitySpec::stop_grace) |
/// | is in a call of more than a second | its shard does not move for balance; a leave aborts it after the stop grace |
/// | calls itself, directly or through others | the cycle ends in a timeout |
///
/// The doctor names the keys of entities that hang. The log has at most one warning a second for the failures of a
/// type.
///
/// # Leaves, crashes and splits
///
/// While its node leaves, an entity can still call other entities, also from its clean-up. That does not hold for a
/// task that it spawns, or for a role. On the last node, a call to a shard that has ended times out.
///
/// After a crash, the next host fetches the writes that the other members hold, but starts without them after 3 s.
///
/// When a split heals, an entity ends if its shard may have run on the other side. Calls wait until the other instance
/// has ended, and then up to 3 s for its writes. There is one exception: the entity goes on if its shard started here
/// after the other side was evicted, and the instance there ended before the heal.
///
/// # Changing to a saved entity
///
/// 1. Register the saved type **under a new name**, beside the old one, and deploy that. The two kinds do not
///    understand each other's calls.
/// 2. Give the state a field `is_imported`. A call that finds it false first copies the old row, and sets it. An entity
///    that deletes itself must remove the old row too.
/// 3. Switch all callers together, for example by a row of a table. The saved entity does not see what the old one
///    writes after the copy.
#[non_exhaustive]
pub struct EntityContext<K> {
    pub(super) key: K,
    pub(super) token: FencingToken,
    pub(super) cluster: Cluster,
    pub(super) receiver: KeyReceiver,
    pub(super) overdraft: Arc<BudgetOverdraft>,
}

/// The calls to an entity, one after the other; from [`EntityContext::mailbox`].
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
    /// The key of this entity.
    pub fn key(&self) -> &K {
        &self.key
    }

    /// The fencing token of the shard when this entity started. It does not change: if the token of the shard is
    /// raised, its entities end.
    ///
    /// A successor on another node has a higher token. One in the same instance of the shard has the same token, and
    /// starts only after this task has ended.
    #[doc(alias = "fencing_token")]
    pub fn token(&self) -> FencingToken {
        self.token
    }

    /// The node that this entity runs on. This handle and its clones do not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The calls to this entity. Use one mailbox at a time: of several that wait, only the last is woken.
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
    /// The next message; `None` once the entity is asked to end, because it is idle, its shard moves, or its state may
    /// be stale. The task must then return within its stop grace: its successor waits for that. Cancel safe.
    ///
    /// A call that is returned here counts as begun: its caller does not send it again. Calls and casts that still wait
    /// go to the successor. A call with other types than those of `P` is refused.
    pub async fn next(&mut self) -> Option<Message<P>> {
        self.span = MessageSpan::default();
        let next = poll_fn(|context| self.receiver.poll_next_with_overdraft(&self.overdraft, context));
        let (message, receipt) = next.await?;
        self.span = receipt.span;
        Some(message)
    }

    /// The next message if one is queued, otherwise as [`next`](Self::next). It never waits or yields. An entity that
    /// finds its mailbox empty counts as idle until it takes the next message.
    ///
    /// # Errors
    ///
    /// [`TryNextError::Empty`] if no message is queued, and [`TryNextError::Closed`] once the entity is asked to stop.
    #[doc(alias = "try_recv")]
    pub fn try_next(&mut self) -> Result<Message<P>, TryNextError> {
        self.span = MessageSpan::default();
        let Poll::Ready(next) = self.receiver.poll_message(Waker::noop()) else { return Err(TryNextError::Empty) };
        let (message, receipt) = next.ok_or(TryNextError::Closed)?;
        self.span = receipt.span;
        Ok(message)
    }

    /// As [`Mailbox::span`](crate::role::Mailbox::span).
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
