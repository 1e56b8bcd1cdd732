//! [`SavedEntity`] and [`SavedContext`]: what the application writes, and what it can use.

use std::fmt;

use crdts::CvRDT;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cluster::handle::Cluster;
use crate::cluster::role::RoleError;
use crate::roles::FencingToken;

/// The state of an [entity](crate::entity) that the library saves, and how a call changes it.
///
/// A key without a state begins with `Default`. The state is stored with field names, so serde's rules for changes
/// apply: `#[serde(default)]`, `alias`, new variants. A save keeps the fields that this program does not know. It drops
/// them if one is in a list that the call has changed, or if a nested field was read by an alias. Keys, calls and
/// replies have the [limits of messages](crate::role::RoleProtocol#limits).
#[doc(alias("durable_object", "persistent_actor"))]
pub trait SavedEntity: Default + Serialize + DeserializeOwned + Send + 'static {
    /// The key. Equal keys must have equal encodings, so it must not contain a `HashMap` or a `HashSet`.
    type Key: Serialize + DeserializeOwned + Send + Sync + 'static;
    /// A call; an enum, if there are several kinds of calls.
    type Call: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a call.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// Carries out one call. The caller gets the reply when the changed state is safe.
    ///
    /// After an error or a panic, the changes of this call are dropped, and the caller gets
    /// [`MessageError::Refused`](crate::error::MessageError::Refused).
    ///
    /// If the host fails before the state is safe, the call runs again on its successor. It changes the state once, but
    /// whatever else it does may happen twice.
    fn call(
        &mut self,
        call: Self::Call,
        context: &mut SavedContext<Self>,
    ) -> impl Future<Output = Result<Self::Reply, RoleError>> + Send;

    /// Makes one state of several [versions](crate::entity#conflicts), as after a netsplit. The version with the
    /// highest token is the first. A deleted one is `Default`.
    ///
    /// With `None`, which is the default, the first version stays, and the others are
    /// [kept](Cluster::kept_versions) for an operator. For a CRDT, return [`merge_versions`].
    fn resolve(versions: Vec<Self>) -> Option<Self> {
        drop(versions);
        None
    }
}

/// The [`SavedEntity::resolve`] of a state that is a CRDT.
pub fn merge_versions<C: CvRDT>(versions: Vec<C>) -> Option<C> {
    let mut versions = versions.into_iter();
    let mut merged = versions.next()?;
    for version in versions {
        merged.merge(version);
    }
    Some(merged)
}

/// What a call of a [`SavedEntity`] knows and can use.
#[non_exhaustive]
pub struct SavedContext<E: SavedEntity> {
    pub(super) key: E::Key,
    pub(super) token: FencingToken,
    pub(super) cluster: Cluster,
    pub(super) is_deleted: bool,
}

impl<E: SavedEntity> SavedContext<E> {
    /// The key of this entity.
    pub fn key(&self) -> &E::Key {
        &self.key
    }

    /// The fencing token of its shard, for resources outside the cluster.
    #[doc(alias = "fencing_token")]
    pub fn token(&self) -> FencingToken {
        self.token
    }

    /// The node that this entity runs on. This handle and its clones do not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Deletes the state when this call succeeds. The next call begins with `Default`.
    pub fn delete(&mut self) {
        self.is_deleted = true;
    }
}

impl<E: SavedEntity> fmt::Debug for SavedContext<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SavedContext").field("token", &self.token).finish_non_exhaustive()
    }
}
