//! [`EntityRef`]: calls to an entity, on whatever node it runs.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{MessageError, MessageKey, RoleProtocol, RoleRef};
use crate::cluster::table::{KeyOwner, ShapeGuard};

/// A handle for calling one plain [entity](crate::entity) from any node. A plain entity is one whose state the library
/// does not save. Created by [`Cluster::entity`].
///
/// Cloning is cheap. The handle keeps neither the entity nor the node alive.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::entity::{EntityContext, EntitySpec};
/// use unisono::role::{Message, RoleProtocol, RoleResult};
///
/// struct Greeter;
/// impl RoleProtocol for Greeter { type Call = (); type Reply = String; type Cast = (); }
///
/// async fn greeter(context: EntityContext<String>) -> RoleResult {
///     let mut mailbox = context.mailbox::<Greeter>();
///     while let Some(Message::Call((), responder)) = mailbox.next().await {
///         responder.reply(format!("hello, {}", context.key()));
///     }
///     Ok(())
/// }
///
/// let cluster = builder.entity_kind(EntitySpec::new("greeter").shards(8), greeter).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// let ada = cluster.entity::<Greeter>("greeter", "ada")?;
/// assert_eq!(ada.call(()).await?, "hello, ada"); // the first call starts the entity
/// assert_eq!(cluster.live_keys::<String>("greeter").await?, ["ada"]);
/// # Ok(()) }).unwrap();
/// ```
#[non_exhaustive]
pub struct EntityRef<P: RoleProtocol> {
    pub(super) shard: RoleRef<P>,
}

/// # Entities
impl Cluster {
    /// Returns a handle for calling the plain [entity](crate::entity) with the given type name and key. A plain entity
    /// is one whose state the library does not save.
    ///
    /// This method does not start the entity, and this node need not have registered the entity type. `P` declares the
    /// call and reply types. [`EntityRef`] has an example.
    ///
    /// Pass the key as the entity's key type, or as a type with the same encoding, such as `str` for `String`. Keys are
    /// compared by their postcard encoding, which has no type information: `7_i32` is read as `14_u64`.
    ///
    /// # Errors
    ///
    /// Returns [`MessageError::NotUnderstood`] if the key fails to serialize, and [`MessageError::TooLarge`] if the
    /// serialized key exceeds 1,024 bytes.
    #[doc(alias("grain", "actor"))]
    pub fn entity<P: RoleProtocol>(
        &self,
        entity: &str,
        key: &(impl Serialize + ?Sized),
    ) -> Result<EntityRef<P>, MessageError> {
        self.guarded_entity(entity, key, self.node.context.tables.find_key_guard(KeyOwner::PlainEntity, entity, None))
    }

    /// A mismatch of `guard` fails each message.
    pub(super) fn guarded_entity<P: RoleProtocol>(
        &self,
        entity: &str,
        key: &(impl Serialize + ?Sized),
        guard: Option<Arc<ShapeGuard>>,
    ) -> Result<EntityRef<P>, MessageError> {
        let key = MessageKey::encode(key)?;
        Ok(EntityRef { shard: RoleRef::for_key(Arc::clone(&self.node.router), entity, key, guard) })
    }
}

impl<P: RoleProtocol> EntityRef<P> {
    /// Calls the entity and waits up to [`RoleRef::CALL_TIMEOUT`] for the reply. Starts the entity if it is not
    /// running.
    ///
    /// As with [`RoleRef::call`], a call that certainly has not started is retried until the timeout, and a call that
    /// may have started is never resent.
    ///
    /// Two calls are ordered only if the first returns before the second is made.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`]; check [`MessageError::is_safe_to_retry`] before you retry. The role named in an
    /// error is the entity's shard.
    ///
    /// [`MessageError::NoSuchRole`] means that no node has registered the entity type. During this node's first 10 s,
    /// and while the members disagree, the call waits for the type to be registered.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the call executes once or not at all. On another node, the call may still start until
    /// its timeout expires.
    pub async fn call(&self, call: P::Call) -> Result<P::Reply, MessageError> {
        self.call_within(call, RoleRef::<P>::CALL_TIMEOUT).await
    }

    /// Calls the entity like [`EntityRef::call`], but waits up to `timeout` for the reply.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`EntityRef::call`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the call executes once or not at all.
    pub async fn call_within(&self, call: P::Call, timeout: Duration) -> Result<P::Reply, MessageError> {
        self.shard.call_within(call, timeout).await
    }

    /// Sends a fire-and-forget message to the entity, without waiting. Starts the entity if it is not running.
    ///
    /// As with [`RoleRef::cast`], delivery is at-most-once, and a node that drops the message reports the drop. While
    /// the entity's shard is moving, casts are buffered, and may then arrive after later casts; outside a tokio
    /// runtime, they fail instead.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the message certainly will not arrive.
    #[doc(alias = "tell")]
    pub fn cast(&self, cast: P::Cast) -> Result<(), MessageError> {
        self.shard.cast(cast)
    }

    /// Sends a fire-and-forget message like [`EntityRef::cast`], but waits up to `timeout` until the message is in the
    /// entity's mailbox. See [`RoleRef::cast_within`].
    ///
    /// # Errors
    ///
    /// Returns [`MessageError::Full`] if the mailbox had no room in time, or another error of [`EntityRef::call`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message arrives once or not at all.
    pub async fn cast_within(&self, cast: P::Cast, timeout: Duration) -> Result<(), MessageError> {
        self.shard.cast_within(cast, timeout).await
    }

    /// Returns the name of the role that runs the entity's shard, such as `entity:cart/7`, for use with
    /// [`Cluster::lookup`] and [`Cluster::explain`].
    ///
    /// Returns `None` if this node did not know the entity type when the handle was created.
    pub fn shard(&self) -> Option<&str> {
        self.shard.is_located().then(|| self.role())
    }

    /// The role that an error names.
    pub(super) fn role(&self) -> &str {
        self.shard.name()
    }
}

impl<P: RoleProtocol> Clone for EntityRef<P> {
    fn clone(&self) -> Self {
        Self { shard: self.shard.clone() }
    }
}

impl<P: RoleProtocol> fmt::Debug for EntityRef<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntityRef").field("shard", &self.shard()).finish_non_exhaustive()
    }
}
