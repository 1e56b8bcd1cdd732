//! [`EntityRef`]: calls to an entity, on whatever node it runs.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{MessageError, MessageKey, RoleProtocol, RoleRef};

/// A handle that calls one entity from any node; from [`Cluster::entity`]. Cloning is cheap. It keeps neither the
/// entity nor the node alive.
#[non_exhaustive]
pub struct EntityRef<P: RoleProtocol> {
    pub(super) shard: RoleRef<P>,
}

impl Cluster {
    /// The [entity](crate::entity) of this type with this key, to call it. This starts nothing, and this node need not
    /// have registered the type. `P` declares the types of the calls and their answers.
    ///
    /// Give the key the type that the entities have, or a form with the same encoding, such as `str` for `String`. Keys
    /// are compared as postcard encodes them, without their types: `7_i32` is read as `14_u64`.
    ///
    /// # Errors
    ///
    /// [`MessageError::NotUnderstood`] if the key cannot be encoded, and [`MessageError::TooLarge`] if it has more than
    /// 1,024 bytes then.
    #[doc(alias("grain", "actor"))]
    pub fn entity<P: RoleProtocol>(
        &self,
        entity: &str,
        key: &(impl Serialize + ?Sized),
    ) -> Result<EntityRef<P>, MessageError> {
        Ok(EntityRef { shard: RoleRef::for_key(Arc::clone(&self.node.router), entity, MessageKey::encode(key)?) })
    }
}

impl<P: RoleProtocol> EntityRef<P> {
    /// Calls the entity and waits for the answer, for at most [`RoleRef::CALL_TIMEOUT`]. If the entity does not run,
    /// the call starts it.
    ///
    /// As with [`RoleRef::call`], a call that was certainly not begun is sent again until the timeout, and a call that
    /// may have been begun is never sent again.
    ///
    /// Two calls have an order only if the first has returned before the second is made.
    ///
    /// # Errors
    ///
    /// [`MessageError`]; [`MessageError::is_safe_to_retry`] says whether it may be sent again without harm. The role
    /// that an error names is the shard. [`MessageError::NoSuchRole`] means that no node has declared the type. In the
    /// first 10 s of this node, and while the members do not agree, the call waits for that.
    ///
    /// Cancel safe: the call is carried out once or not at all. On another node, it may still be begun until its
    /// timeout.
    pub async fn call(&self, call: P::Call) -> Result<P::Reply, MessageError> {
        self.call_within(call, RoleRef::<P>::CALL_TIMEOUT).await
    }

    /// [`EntityRef::call`] with this timeout.
    pub async fn call_within(&self, call: P::Call, timeout: Duration) -> Result<P::Reply, MessageError> {
        self.shard.call_within(call, timeout).await
    }

    /// Sends a message without an answer, and does not wait. If the entity does not run, the cast starts it.
    ///
    /// As with [`RoleRef::cast`], it arrives once or not at all, and a node that drops it reports that. While the shard
    /// moves, casts wait for it, and may then arrive after later ones; outside a tokio runtime, they fail instead.
    ///
    /// # Errors
    ///
    /// [`MessageError`] if the message certainly does not arrive.
    #[doc(alias = "tell")]
    pub fn cast(&self, cast: P::Cast) -> Result<(), MessageError> {
        self.shard.cast(cast)
    }

    /// As [`EntityRef::cast`], but waits until the mailbox of the entity has it, as [`RoleRef::cast_within`] does.
    pub async fn cast_within(&self, cast: P::Cast, timeout: Duration) -> Result<(), MessageError> {
        self.shard.cast_within(cast, timeout).await
    }

    /// The role of the entity's shard, for [`Cluster::lookup`] and [`Cluster::explain`]. `None` if this node did not
    /// know the type when it made this handle.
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
