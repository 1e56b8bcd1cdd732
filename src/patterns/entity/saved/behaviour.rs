//! [`SavedEntity`] and [`SavedContext`]: what the application writes, and what it can use.

use std::any::{Any, type_name};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crdts::CvRDT;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cluster::handle::Cluster;
use crate::cluster::role::{RoleError, RoleResult};
use crate::roles::FencingToken;
use crate::time::WallTime;
use crate::values::entity_state::pending_effects::{Due, OutboxEntry, RetryState};

/// An [entity](crate::entity) whose state the library saves and replicates. The implementing type is the state.
///
/// A key that has no saved state starts with `Default`. [`SavedRef`](crate::entity::SavedRef) has an example.
///
/// # Schema evolution
///
/// The state is stored in a self-describing encoding, so you can evolve it with serde's `#[serde(default)]`, `alias`
/// and new variants. A save preserves fields that this program does not know, except those inside a list that the call
/// changed, or inside a field in which an alias was read. Calls and replies are [self-describing](crate::versions) too,
/// but keys use a positional encoding: see its [limits](crate::role::RoleProtocol#limits).
#[doc(alias("durable_object", "persistent_actor"))]
pub trait SavedEntity: Default + Serialize + DeserializeOwned + Send + 'static {
    /// The key that identifies an entity. Equal keys must have equal encodings, so the key must not contain a `HashMap`
    /// or a `HashSet`.
    type Key: Serialize + DeserializeOwned + Send + Sync + 'static;
    /// The request type. Use an enum for several kinds of calls.
    type Call: Serialize + DeserializeOwned + Send + 'static;
    /// The reply to a call.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// Handles one call. The caller gets the reply once the changed state is safely replicated.
    ///
    /// If the host fails before the state is replicated, the call runs again on the next host. The state changes only
    /// once, but side effects may happen twice, including
    /// [calls to other entities](crate::entity#transactions-across-two-entities).
    ///
    /// # Errors
    ///
    /// If this method returns an error or panics, the call's changes are rolled back, and the caller gets
    /// [`MessageError::Refused`](crate::error::MessageError::Refused).
    fn call(
        &mut self,
        call: Self::Call,
        context: &mut SavedContext<Self>,
    ) -> impl Future<Output = Result<Self::Reply, RoleError>> + Send;

    /// Handles the entity's [alarm](crate::entity#alarms) (its saved timer) when it is due, between two calls. The
    /// alarm is then cleared, unless this method sets it again.
    ///
    /// A cleared alarm does not fire, except on a host that froze just after it had started to handle the alarm.
    ///
    /// # Errors
    ///
    /// If this method returns an error or panics, its changes are rolled back, and the alarm is retried later. The
    /// default implementation always fails, so a program that lacks this method loses no alarm.
    fn alarm(&mut self, context: &mut SavedContext<Self>) -> impl Future<Output = RoleResult> + Send {
        let _ = context;
        async { Err("this entity type does not implement `alarm`".into()) }
    }

    /// Merges [conflicting versions](crate::entity#conflicts) of the state into one, for example after a network
    /// partition.
    ///
    /// The version with the highest fencing token comes first in `versions`. A deleted version is passed as `Default`.
    ///
    /// If this method returns `None`, as it does by default, the first version wins, and the others are
    /// [stored](Cluster::kept_versions) for an operator to review. For a CRDT, return [`merge_versions`]. The merged
    /// state gets the earliest alarm of all versions, unless you implement [`resolve_with_alarms`] instead. If the
    /// merged state is `Default` and one version was deleted, the entity stays deleted.
    ///
    /// The host resolves a conflict within seconds, even without a call, and reports stored losing versions with
    /// [`Event::EntityConflicts`](crate::Event::EntityConflicts).
    ///
    /// [`resolve_with_alarms`]: Self::resolve_with_alarms
    fn resolve(versions: Vec<Self>) -> Option<Self> {
        drop(versions);
        None
    }

    /// Like [`resolve`](Self::resolve), but also sees when each version's [alarm](SavedContext::alarm) is due, and
    /// chooses the alarm of the merged state: one of these, another [cluster time](Cluster::now), or none.
    ///
    /// The default implementation calls `resolve`, and chooses the earliest alarm.
    fn resolve_with_alarms(versions: Vec<(Self, Option<WallTime>)>) -> Option<(Self, Option<WallTime>)> {
        let (states, alarms): (Vec<_>, Vec<_>) = versions.into_iter().unzip();
        Some((Self::resolve(states)?, alarms.into_iter().flatten().min()))
    }
}

/// Merges all versions of a CRDT into one. Returns `None` if `versions` is empty.
///
/// Use this function to implement [`SavedEntity::resolve`] for a state that is a CRDT.
pub fn merge_versions<C: CvRDT>(versions: Vec<C>) -> Option<C> {
    let mut versions = versions.into_iter();
    let mut merged = versions.next()?;
    for version in versions {
        merged.merge(version);
    }
    Some(merged)
}

/// The context passed to a [`SavedEntity`]'s `call` and `alarm` methods. It provides the entity's key and node, sets
/// its alarm (timer), and enqueues jobs.
///
/// Changes made through the context are saved atomically with the state, and are rolled back if the call fails.
#[non_exhaustive]
pub struct SavedContext<E: SavedEntity> {
    pub(super) key: E::Key,
    pub(super) token: FencingToken,
    pub(super) cluster: Cluster,
    /// The name of its type.
    pub(crate) entity: Arc<str>,
    pub(super) app_state: Option<AppState>,
    pub(crate) changes: TurnChanges,
}

/// The value that the application has registered with a type.
pub(crate) type AppState = Arc<dyn Any + Send + Sync>;

/// The error of [`SavedContext::app_state`] when this node has registered no application state of the requested type
/// for the entity type.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "this entity type has no application state of type {type_name}; pass a value of exactly that type to \
     `Builder::saved_entity_with`"
)]
#[non_exhaustive]
pub struct AppStateError {
    /// The name of the requested type.
    pub type_name: &'static str,
}

/// What one call or alarm asks for.
#[derive(Default)]
pub(crate) struct TurnChanges {
    /// The alarm after this turn.
    pub(crate) alarm: Option<RetryState>,
    pub(crate) outbox: Vec<OutboxEntry>,
    pub(super) is_deleted: bool,
    pub(super) is_alarm_turn: bool,
    /// A version is written also if the state is the same. So the answer cannot come from a replaced host.
    pub(crate) must_save: bool,
    /// The answer relies on the state staying as it is, so the version yields to no other.
    pub(crate) confirms_state: bool,
    /// The version would do harm even if it is refused, so a host that may have been paused asks before it writes.
    pub(crate) needs_recent_grant: bool,
    pub(crate) save_waiter: Option<SaveWaiter>,
}

/// Gets a value when the changes of a turn are safe, and is dropped if that is not known.
pub(crate) type SaveWaiter = tokio::sync::oneshot::Sender<()>;

impl<E: SavedEntity> SavedContext<E> {
    /// Returns this entity's key.
    pub fn key(&self) -> &E::Key {
        &self.key
    }

    /// Returns the fencing token of this entity's shard, for guarding resources outside the cluster.
    #[doc(alias = "fencing_token")]
    pub fn token(&self) -> FencingToken {
        self.token
    }

    /// Returns a handle to the node that runs this entity. The handle and its clones do not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the application state that this node passed to [`saved_entity_with`](crate::Builder::saved_entity_with),
    /// such as a connection pool. Application state is not saved, and does not move with the entity.
    ///
    /// # Errors
    ///
    /// Returns [`AppStateError`] if there is no application state, or if its type is not `T`.
    #[doc(alias("resource", "dependency", "extension"))]
    pub fn app_state<T: Send + Sync + 'static>(&self) -> Result<Arc<T>, AppStateError> {
        let state = self.app_state.clone().and_then(|state| state.downcast().ok());
        state.ok_or(AppStateError { type_name: type_name::<T>() })
    }

    /// Deletes the entity's state and alarm when this call succeeds. The next call starts with `Default`.
    ///
    /// **Later changes that the same call makes to the state or the alarm are discarded too.** The call's jobs are
    /// still enqueued. To reset the state and continue within one call, assign `Default` to the entity instead.
    pub fn delete(&mut self) {
        self.changes.is_deleted = true;
    }

    /// Returns when the [alarm](crate::entity#alarms) is due, in [cluster time](Cluster::now), or `None` if no alarm is
    /// set.
    pub fn alarm(&self) -> Option<WallTime> {
        self.changes.alarm.as_ref()?.due.time(&self.cluster.node.context.store.timeline())
    }

    /// Schedules [`SavedEntity::alarm`] to run after `delay`, replacing any previous alarm.
    ///
    /// Time during a full-cluster shutdown counts towards the delay; clock corrections do not.
    ///
    /// # Panics
    ///
    /// Panics if called in a table's `update` closure or an index function.
    #[doc(alias("reminder", "timer"))]
    pub fn set_alarm(&mut self, delay: Duration) {
        let node = &self.cluster.node;
        let delay = if delay.is_zero() { delay } else { delay.saturating_add(node.context.store.time_lag()) };
        self.replace_alarm(Some(RetryState::new(Due::after(node.stamp_time(), delay))));
    }

    /// Schedules [`SavedEntity::alarm`] to run at the given [cluster time](Cluster::now), replacing any previous alarm.
    /// See also [`set_alarm`](Self::set_alarm).
    pub fn set_alarm_at(&mut self, time: WallTime) {
        self.replace_alarm(Some(RetryState::new(Due::At(time))));
    }

    /// Cancels the alarm: the scheduled run of [`SavedEntity::alarm`].
    ///
    /// This always saves the entity, even if no alarm is set, so that a former host cannot acknowledge the call after a
    /// failover.
    pub fn clear_alarm(&mut self) {
        self.replace_alarm(None);
    }

    pub(crate) fn is_alarm_due(&self) -> bool {
        let node = &self.cluster.node;
        let timeline = node.context.store.timeline();
        self.changes.alarm.as_ref().is_some_and(|alarm| alarm.due.has_come(&timeline, node.stamp_time()))
    }

    pub(crate) fn replace_alarm(&mut self, alarm: Option<RetryState>) {
        self.changes.alarm = alarm;
        self.changes.must_save = true;
    }
}

impl<E: SavedEntity> fmt::Debug for SavedContext<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SavedContext").field("token", &self.token).finish_non_exhaustive()
    }
}
