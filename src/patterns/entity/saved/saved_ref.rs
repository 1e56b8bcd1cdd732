//! [`SavedRef`]: calls to a saved entity, repeated until they have an answer.

use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use tokio::time::{Instant, timeout_at};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::behaviour::SavedEntity;
use super::draft::MAX_STATE_BYTES;
use super::protocol::{Answer, CallId, Request, SavedProtocol};
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{MessageError, MessageSpan, RoleRef};
use crate::cluster::node::Extension;
use crate::cluster::table::{KeyOwner, ShapeGuard, TableContext};
use crate::driver::WatchReceiver;
use crate::engine::{Phase, Status};
use crate::id::ReplicaId;
use crate::patterns::entity::EntityRef;
use crate::roles::PartitionPolicy;
use crate::sabotage::{Rule, is_broken};
use crate::time::Stamp;
use crate::time::span::saturating_millis;
use crate::util::sync::IgnorePoison as _;
use crate::values::ValueUsage;
use crate::values::codec::message::decode_by_name;
use crate::values::codec::message_encoder::MessageEncoder;
use crate::values::entity_state::pending_effects::OutboxEntry;
use crate::values::entity_state::saved::SAVED_LAYOUT;
use crate::values::{BorrowKey, RowError, encode_key_for_layout};

/// A call is repeated for at most this long, whatever its timeout. So long its entity may have to remember it.
const MAX_REPEAT_TIME: Duration = Duration::from_secs(3_600);
/// The pause before a call is repeated.
const REPEAT_PAUSE: Duration = Duration::from_millis(5);

/// A handle for calling one [saved entity](crate::entity) from any node. Created by [`Cluster::saved_entity`].
///
/// Cloning is cheap. The handle keeps neither the entity nor the node alive.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
/// use unisono::{error::MessageError, role::RoleError};
///
/// #[derive(Default, serde::Serialize, serde::Deserialize)]
/// struct Account {
///     balance: i64,
/// }
///
/// impl SavedEntity for Account {
///     type Key = String;
///     type Call = i64;
///     type Reply = i64;
///
///     async fn call(&mut self, amount: i64, _: &mut SavedContext<Self>) -> Result<i64, RoleError> {
///         self.balance += amount;
///         if self.balance < 0 { Err("insufficient funds".into()) } else { Ok(self.balance) }
///     }
/// }
///
/// let cluster = builder.saved_entity::<Account>(EntitySpec::new("account").shards(8)).start().await?;
/// let ada = cluster.saved_entity::<Account>("account", "ada")?;
/// assert_eq!(ada.call(100).await?, 100);
/// assert!(matches!(ada.call(-500).await, Err(MessageError::Refused { .. })));
/// assert_eq!(ada.call(-30).await?, 70); // the failed call was rolled back
/// # Ok(()) }).unwrap();
/// ```
#[non_exhaustive]
pub struct SavedRef<E> {
    target: UntypedRef,
    entity: PhantomData<fn() -> E>,
}

/// A [`SavedRef`] without its types.
#[derive(Clone)]
struct UntypedRef {
    entity: EntityRef<SavedProtocol>,
    /// A hash of the type and the key.
    hash: u64,
    open_calls: Arc<OpenCalls>,
    context: Arc<TableContext>,
    statuses: WatchReceiver<Arc<Status>>,
}

/// The calls of this node that may still be repeated.
#[derive(Default)]
struct OpenCalls(Mutex<OpenCallNumbers>);

#[derive(Default)]
struct OpenCallNumbers {
    last: u64,
    /// By the hash of the target.
    open: BTreeSet<(u64, u64)>,
}

impl Extension for OpenCalls {}

/// The call is open until this is dropped.
struct OpenCall<'a> {
    target: &'a UntypedRef,
    number: u64,
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        self.target.open_calls.0.lock().ignore_poison().open.remove(&(self.target.hash, self.number));
    }
}

/// # Saved entities
impl Cluster {
    /// Returns a handle for calling the [saved entity](crate::entity) with the given type name and key.
    ///
    /// This method does not start the entity, and this node need not have registered the entity type. [`SavedRef`] has
    /// an example.
    ///
    /// # Errors
    ///
    /// Returns [`MessageError::NotUnderstood`] if the key fails to serialize, and [`MessageError::TooLarge`] if the
    /// serialized key exceeds [`TableConfig::MAX_SHARED_KEY`](crate::TableConfig::MAX_SHARED_KEY) bytes.
    pub fn saved_entity<E: SavedEntity>(
        &self,
        entity: &str,
        key: &(impl EntityKey<E::Key> + ?Sized),
    ) -> Result<SavedRef<E>, MessageError> {
        let guard = self.node.context.tables.key_guard::<E::Key>(KeyOwner::SavedEntity, entity, &[]);
        Ok(SavedRef { target: self.untyped_ref(entity, key, guard)?, entity: PhantomData })
    }

    fn untyped_ref(
        &self,
        entity: &str,
        key: &(impl Serialize + ?Sized),
        guard: Option<Arc<ShapeGuard>>,
    ) -> Result<UntypedRef, MessageError> {
        let encoded = encode_key_for_layout(key, Some(SAVED_LAYOUT)).map_err(|why| match why {
            RowError::KeyTooLong { bytes, most } => MessageError::TooLarge { bytes, limit: most },
            why => MessageError::NotUnderstood { why: why.to_string() },
        })?;
        Ok(UntypedRef {
            entity: self.guarded_entity(entity, key, guard)?,
            hash: xxh3_64_with_seed(&encoded, xxh3_64(entity.as_bytes())),
            open_calls: self.node.extensions.get_or_default(),
            context: Arc::clone(&self.node.context),
            statuses: self.node.status_receiver(),
        })
    }

    /// Makes the call in an entry of an outbox. It is its own caller, so the callee recognizes it from any node.
    pub(super) async fn deliver(&self, entry: &OutboxEntry) -> Result<(), MessageError> {
        let timeout = RoleRef::<SavedProtocol>::CALL_TIMEOUT;
        let target = self.untyped_ref(&entry.entity, &entry.key, None)?;
        let caller = if is_broken(Rule::OutboxEntryNotRecognized) { self.replica() } else { ReplicaId(entry.id) };
        let id = CallId { caller, ..target.call_id(0, 0, timeout) };
        let until = Instant::now() + timeout;
        match target.repeat_until_answered(id, &entry.call, until, timeout, &MessageSpan::default()).await? {
            Some(_) => Ok(()),
            None => Err(MessageError::Timeout { after: timeout }),
        }
    }
}

/// A type that can be passed as an entity key of type `K`: either `K` itself, or a borrowed form such as `str` for
/// `String`. See [`BorrowKey`].
pub trait EntityKey<K>: Serialize {}

impl<K: BorrowKey<Q>, Q: Serialize + ?Sized> EntityKey<K> for Q {}

impl<E: SavedEntity> SavedRef<E> {
    /// Calls the entity, and returns its reply once the new state is safely replicated. Waits up to
    /// [`RoleRef::CALL_TIMEOUT`].
    ///
    /// If the host fails during the call, the call is retried on the next host, and changes the state only once.
    ///
    /// To deduplicate retries, an entity stores replies of up to 4 KiB each, and up to 16 KiB for all in-flight calls.
    /// A call that changes nothing writes nothing, unless it was retried.
    ///
    /// # Errors
    ///
    /// - After [`Timeout`](MessageError::Timeout), [`Interrupted`](MessageError::Interrupted) or
    ///   [`Gone`](MessageError::Gone), the call has changed the state once or not at all. `Interrupted` means that the
    ///   call was retried and its reply had not been stored. [`AwaitsDisks`](MessageError::AwaitsDisks) is a timeout
    ///   while the cluster waits for missing nodes after a full-cluster restart.
    /// - After [`Refused`](MessageError::Refused) due to an error of the entity, and after all other errors, the state
    ///   is unchanged.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the call changes the state once or not at all.
    pub async fn call(&self, call: E::Call) -> Result<E::Reply, MessageError> {
        self.call_within(call, RoleRef::<SavedProtocol>::CALL_TIMEOUT).await
    }

    /// Calls the entity like [`SavedRef::call`], but waits up to `timeout`, which is capped at one hour.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`SavedRef::call`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the call changes the state once or not at all.
    pub async fn call_within(&self, call: E::Call, timeout: Duration) -> Result<E::Reply, MessageError> {
        let shard = &self.target.entity.shard;
        let call = Self::encode(&call, ValueUsage::Message)?;
        let span = MessageSpan::call(|| shard.endpoint());
        let answer = self.target.call(call, timeout.min(MAX_REPEAT_TIME), &span).await;
        let (reply, host) = span.finish(answer.map_err(|error| self.target.explain(error)))?;
        span.finish(shard.receive_reply(host, |dropped| decode_by_name(&reply, dropped)))
    }

    /// Makes a call that may be carried out several times, so the entity does not remember it. Its reply is current.
    pub(crate) async fn call_idempotent(&self, call: &E::Call) -> Result<E::Reply, MessageError> {
        let call = Self::encode(call, ValueUsage::Message)?;
        let shard = &self.target.entity.shard;
        let timeout = RoleRef::<SavedProtocol>::CALL_TIMEOUT;
        let until = Instant::now() + timeout;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match shard.call_in_span(Request::Idempotent(call.clone()), left, &MessageSpan::default()).await {
                Ok((Answer::Reply(reply), host)) => {
                    return shard.receive_reply(host, |dropped| decode_by_name(&reply, dropped));
                }
                Ok((Answer::Repeat, _)) | Err(MessageError::Interrupted { .. }) => {}
                Ok((Answer::CallNotUnderstood(why), _)) => return Err(MessageError::NotUnderstood { why }),
                Ok((answer, _)) => {
                    return Err(MessageError::Refused { why: answer.describe_failure().unwrap_or_default() });
                }
                Err(error) => return Err(self.target.explain(error)),
            }
            pause_before_repeat(until, timeout).await?;
        }
    }

    /// Sends a call as a fire-and-forget message, like [`EntityRef::cast`]. The call executes at most once.
    ///
    /// The state change is saved as usual, but the sender does not learn when it is replicated, or whether the call
    /// failed.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the message certainly will not arrive.
    pub fn cast(&self, call: E::Call) -> Result<(), MessageError> {
        self.target.entity.cast(Self::encode(&call, ValueUsage::DecodedMessage)?)
    }

    fn encode(call: &E::Call, usage: ValueUsage) -> Result<Bytes, MessageError> {
        let encoded = MessageEncoder::encode_unmarked(call, usage);
        encoded.map(Bytes::from).map_err(|why| MessageError::NotUnderstood { why })
    }

    /// Returns the name of the role that runs the entity's shard, or `None` if this node did not know the entity type
    /// when the handle was created. See [`EntityRef::shard`].
    pub fn shard(&self) -> Option<&str> {
        self.target.entity.shard()
    }
}

impl UntypedRef {
    /// Returns the reply, and the member that gave it.
    async fn call(
        &self,
        call: Bytes,
        timeout: Duration,
        span: &MessageSpan,
    ) -> Result<(Bytes, ReplicaId), MessageError> {
        let until = Instant::now() + timeout;
        // Until then, this node does not know the time of the cluster.
        let is_ready = |status: &Arc<Status>| status.phase != Phase::Joining;
        if !self.context.store.is_ready() && timeout_at(until, self.statuses.wait_for(is_ready)).await.is_err() {
            return Err(MessageError::NoInstance { role: self.entity.role().to_owned(), after: timeout });
        }
        loop {
            let (open, id) = self.open_call(until.saturating_duration_since(Instant::now()));
            if let Some(reply) = self.repeat_until_answered(id, &call, until, timeout, span).await? {
                return Ok(reply);
            }
            drop(open);
            pause_before_repeat(until, timeout).await?;
        }
    }

    /// `None` if the call was not carried out, because the entity has forgotten the calls around its number.
    async fn repeat_until_answered(
        &self,
        mut id: CallId,
        call: &Bytes,
        until: Instant,
        timeout: Duration,
        span: &MessageSpan,
    ) -> Result<Option<(Bytes, ReplicaId)>, MessageError> {
        let mut host = None;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match self.entity.shard.call_in_span(Request::Call(id, call.clone()), left, span).await {
                Ok((Answer::Reply(reply), host)) => return Ok(Some((reply, host))),
                Ok((Answer::Forgotten, _)) if !id.is_repeat => return Ok(None),
                Ok((Answer::Repeat, _)) => {}
                Ok((Answer::Forgotten, _)) => {
                    return Err(MessageError::Interrupted { node: host.unwrap_or_else(|| "the host".to_owned()) });
                }
                Err(MessageError::Interrupted { node }) => host = Some(node),
                Ok((Answer::Failed(why), _)) => return Err(MessageError::Refused { why }),
                Ok((Answer::CallNotUnderstood(why), _)) => return Err(MessageError::NotUnderstood { why }),
                Ok((Answer::StateNotUnderstood(why), _)) => return Err(MessageError::StateNotUnderstood { why }),
                Ok((Answer::StateTooLarge(bytes), _)) => {
                    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
                    return Err(MessageError::StateTooLarge { bytes, limit: MAX_STATE_BYTES });
                }
                Err(MessageError::Timeout { .. }) => return Err(MessageError::Timeout { after: timeout }),
                // An earlier attempt may have been carried out.
                Err(why) if id.is_repeat && why.is_safe_to_retry() => {}
                Err(why) => return Err(why),
            }
            id.is_repeat = true;
            pause_before_repeat(until, timeout).await?;
        }
    }

    fn explain(&self, error: MessageError) -> MessageError {
        let status = self.statuses.get();
        let awaited = &status.awaited_disks.0;
        let missing = &status.missing_voters.0;
        let policy = status.role(self.entity.role()).map(|shard| shard.spec.partition);
        match error {
            _ if awaited.holds_saved => error.blaming_disks(awaited),
            MessageError::NoInstance { after, .. }
                if policy == Some(PartitionPolicy::Majority) && !missing.is_empty() =>
            {
                MessageError::NoMajority { nodes: missing.clone(), after }
            }
            other => other,
        }
    }

    fn open_call(&self, timeout: Duration) -> (OpenCall<'_>, CallId) {
        let mut numbers = self.open_calls.0.lock().ignore_poison();
        numbers.last += 1;
        let number = numbers.last;
        numbers.open.insert((self.hash, number));
        let oldest_open = numbers.open.range((self.hash, 0)..).next().map_or(number, |(_, oldest)| *oldest);
        drop(numbers);
        (OpenCall { target: self, number }, self.call_id(number, oldest_open, timeout))
    }

    fn call_id(&self, number: u64, oldest_open: u64, timeout: Duration) -> CallId {
        let store = &self.context.store;
        let issued = store.estimated(self.context.now());
        let deadline = Stamp::from_millis(issued.as_millis().saturating_add(saturating_millis(timeout)));
        CallId { caller: store.replica(), number, oldest_open, issued, deadline, is_repeat: false }
    }
}

async fn pause_before_repeat(until: Instant, timeout: Duration) -> Result<(), MessageError> {
    if Instant::now() + REPEAT_PAUSE >= until {
        return Err(MessageError::Timeout { after: timeout });
    }
    tokio::time::sleep(REPEAT_PAUSE).await;
    Ok(())
}

impl<E> Clone for SavedRef<E> {
    fn clone(&self) -> Self {
        Self { target: self.target.clone(), entity: PhantomData }
    }
}

impl<E> fmt::Debug for SavedRef<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SavedRef").field("shard", &self.target.entity.shard()).finish_non_exhaustive()
    }
}
