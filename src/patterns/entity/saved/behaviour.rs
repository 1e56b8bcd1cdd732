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

/// The state of an [entity](crate::entity) that the library saves, and how a call changes it.
///
/// A key without a state begins with `Default`. The state is stored with field names, so serde's rules for changes
/// apply: `#[serde(default)]`, `alias`, new variants. A save keeps the fields that this program does not know. It drops
/// only those within a list that the call has changed, or within a field in which it has read an alias. Calls and
/// replies [have names](crate::versions) too, and keys have none: see the [limits](crate::role::RoleProtocol#limits).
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
    /// whatever else it does may happen twice. That includes [calls to other
    /// entities](crate::entity#transactions-across-two-entities).
    fn call(
        &mut self,
        call: Self::Call,
        context: &mut SavedContext<Self>,
    ) -> impl Future<Output = Result<Self::Reply, RoleError>> + Send;

    /// Runs when the [alarm](crate::entity#alarms) is due, between two calls. It is cleared, unless this sets it.
    ///
    /// After an error or a panic, its changes are dropped, and it runs again later. The default fails, so a program
    /// without this method loses no alarm.
    ///
    /// After a call has cleared the alarm, this runs only on a paused host that had just begun it.
    fn alarm(&mut self, context: &mut SavedContext<Self>) -> impl Future<Output = RoleResult> + Send {
        let _ = context;
        async { Err("this entity type does not implement `alarm`".into()) }
    }

    /// Makes one state of several [versions](crate::entity#conflicts), as after a netsplit. The version with the
    /// highest token is the first. A deleted one is `Default`.
    ///
    /// With `None`, which is the default, the first version stays, and the others are
    /// [kept](Cluster::kept_versions) for an operator. For a CRDT, return [`merge_versions`]. The new state gets
    /// the earliest alarm of all versions. If it is `Default` and a version was deleted, the entity stays deleted.
    ///
    /// The host settles a conflict within seconds, also without a call. It reports kept versions with
    /// [`Event::EntityConflicts`](crate::Event::EntityConflicts).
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

/// What a call of a [`SavedEntity`] knows and can use. All changes are saved together with the state, and are dropped
/// if the call fails.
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

/// [`SavedContext::app_state`] was asked for a type that this node has not registered with the entity.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "this entity type has no application state of type {type_name}; pass a value of exactly that type to \
     `Builder::saved_entity_with`"
)]
#[non_exhaustive]
pub struct AppStateError {
    /// The type that was asked for.
    pub type_name: &'static str,
}

/// What one call or alarm asks for.
#[derive(Default)]
pub(crate) struct TurnChanges {
    /// The alarm after this turn.
    pub(crate) alarm: Option<RetryState>,
    pub(crate) outbox: Vec<OutboxEntry>,
    pub(super) is_deleted: bool,
    /// A version is written also if the state is the same. So the answer cannot come from a replaced host.
    pub(crate) must_save: bool,
    /// The version would do harm even if it is refused, so a host that may have been paused asks before it writes.
    pub(crate) needs_recent_grant: bool,
    pub(crate) save_waiter: Option<SaveWaiter>,
}

/// Gets a value when the changes of a turn are safe, and is dropped if that is not known.
pub(crate) type SaveWaiter = tokio::sync::oneshot::Sender<()>;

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

    /// The value that this node gave to [`saved_entity_with`](crate::Builder::saved_entity_with), such as a pool of
    /// connections. It is not saved, and does not move with the entity.
    ///
    /// # Errors
    ///
    /// [`AppStateError`] if there is none, or if its type is not `T`.
    #[doc(alias("resource", "dependency", "extension"))]
    pub fn app_state<T: Send + Sync + 'static>(&self) -> Result<Arc<T>, AppStateError> {
        let state = self.app_state.clone().and_then(|state| state.downcast().ok());
        state.ok_or(AppStateError { type_name: type_name::<T>() })
    }

    /// Deletes the state and the alarm when this call succeeds. The next call begins with `Default`.
    ///
    /// **This also drops what the same call writes to the state or the alarm afterwards.** Its jobs are still enqueued.
    /// To begin anew within one call, assign `Default` to `self` instead.
    pub fn delete(&mut self) {
        self.changes.is_deleted = true;
    }

    /// When the [alarm](crate::entity#alarms) is due, by the [time of the cluster](Cluster::now).
    pub fn alarm(&self) -> Option<WallTime> {
        self.changes.alarm.as_ref()?.due.time(&self.cluster.node.context.store.timeline())
    }

    /// Lets [`SavedEntity::alarm`] run after this time, in place of any earlier alarm. A stop of all nodes counts as
    /// time, and a correction of the clocks does not.
    ///
    /// # Panics
    /// If called in a table's `update` closure or an index function.
    #[doc(alias("reminder", "timer"))]
    pub fn set_alarm(&mut self, delay: Duration) {
        let node = &self.cluster.node;
        let delay = if delay.is_zero() { delay } else { delay.saturating_add(node.context.store.time_lag()) };
        self.replace_alarm(Some(RetryState::new(Due::after(node.stamp_time(), delay))));
    }

    /// As [`set_alarm`](Self::set_alarm), at a [time of the cluster](Cluster::now).
    pub fn set_alarm_at(&mut self, time: WallTime) {
        self.replace_alarm(Some(RetryState::new(Due::At(time))));
    }

    /// Cancels the alarm. This always saves, so that a host that was replaced cannot answer it.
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
