//! The task of a shard: it starts the entities that have calls, ends the idle ones, and awaits them all when it moves.

use std::future::ready;
use std::pin::{Pin, pin};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use super::context::EntityContext;
use super::hosted::{HostedEntityType, HostedEntityTypes, guard_keys};
use super::spec::EntitySpec;
use super::staleness::suspend_while_state_may_be_stale;
use super::watchdog::Watchdog;
use crate::cluster::messaging::{KeyReceiver, KeyedInbox, MessageKey, ReceiverEnd};
use crate::cluster::role::{RoleContext, RoleResult, format_error_chain};
use crate::cluster::table::{KeyOwner, ShapeGuard};
use crate::driver::panic_guard::{CatchPanic, catch_panic};
use crate::roles::ShardName;
use crate::util::log::log;
use crate::util::poll_when_woken::poll_when_woken;
use crate::util::text::{Escaped, log_excerpt};

/// The number of sweeps for idle entities within the idle time.
const SWEEPS_PER_IDLE_TIME: u32 = 4;
/// The shortest and the longest pause between two sweeps. `Instant` cannot count much further.
const SWEEP_INTERVAL_BOUNDS: (Duration, Duration) = (Duration::from_millis(1), Duration::from_secs(30 * 365 * 86_400));

/// What the tasks of a shard share.
pub(super) struct RunningShard {
    spec: Arc<EntitySpec>,
    pub(super) context: RoleContext,
    pub(super) index: u32,
    pub(super) hosted: Arc<HostedEntityType>,
    pub(super) inbox: Arc<KeyedInbox>,
}

/// Builds the future of an entity. It hides the types of the application, so that the shard is compiled once.
pub(super) type EntityFactory =
    Arc<dyn Fn(&RunningShard, KeyReceiver) -> Result<BoxFuture<'static, RoleResult>, ReceiverEnd> + Send + Sync>;

/// Returns the calls that wait, also if the task of the shard is aborted.
struct CloseKeyedInboxOnDrop<'a>(&'a KeyedInbox);

impl Drop for CloseKeyedInboxOnDrop<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Runs a shard of entities that keep their state themselves.
///
/// It does not wait for replication: the next host of a role starts only when it has the writes of this one.
pub(crate) async fn run_plain_shard<K, F, R>(spec: Arc<EntitySpec>, factory: Arc<F>, context: RoleContext) -> RoleResult
where
    K: Serialize + DeserializeOwned + Send + 'static,
    F: Fn(EntityContext<K>) -> R + Send + Sync + 'static,
    R: Future<Output = RoleResult> + Send + 'static,
{
    admit_keys(guard_keys::<K>(context.cluster(), KeyOwner::PlainEntity, &spec), &context)?;
    let shard = RunningShard::attach::<K>(spec, context);
    shard.run_plain(Arc::new(move |shard, receiver| Ok(Box::pin(factory(shard.context_for(receiver)?))))).await
}

fn admit_keys(keys: Option<Arc<ShapeGuard>>, context: &RoleContext) -> RoleResult {
    if let Some(keys) = keys {
        let node = &context.cluster().node.context;
        // Any other error is that of a node which is leaving.
        let _ = keys.admit_write(&node.store, node.now(), &Weak::new());
        keys.check()?;
    }
    Ok(())
}

impl RunningShard {
    pub(super) fn attach<K: Serialize + DeserializeOwned>(spec: Arc<EntitySpec>, context: RoleContext) -> Arc<Self> {
        let hosted = HostedEntityTypes::of(&context.cluster().node).get_or_add::<K>(&spec);
        Self::attach_to(hosted, spec, context)
    }

    fn attach_to(hosted: Arc<HostedEntityType>, spec: Arc<EntitySpec>, context: RoleContext) -> Arc<Self> {
        let inbox = context.keyed_inbox(Arc::clone(&hosted.active.0), spec.mailbox_capacity, !spec.is_saved);
        let index = ShardName::parse(context.role()).map_or(u32::MAX, |name| name.index);
        hosted.add_shard(index, &inbox);
        Arc::new(Self { spec, context, index, hosted, inbox })
    }

    fn run_plain(self: Arc<Self>, factory: EntityFactory) -> BoxFuture<'static, RoleResult> {
        Box::pin(async move {
            let gate = suspend_while_state_may_be_stale(&self.context, &self.spec.name, &self.inbox);
            self.run(factory, Box::pin(gate), Box::pin(ready(()))).await
        })
    }

    /// Runs until the shard is asked to end, and its entities and `own_work` have ended. `gate` resumes and suspends
    /// the inbox, and returns when the node is gone.
    pub(super) async fn run(
        self: &Arc<Self>,
        factory: EntityFactory,
        mut gate: BoxFuture<'_, ()>,
        mut own_work: BoxFuture<'_, ()>,
    ) -> RoleResult {
        let (shortest, longest) = SWEEP_INTERVAL_BOUNDS;
        let mut sweeps = tokio::time::interval((self.spec.idle / SWEEPS_PER_IDLE_TIME).clamp(shortest, longest));
        sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut entities = JoinSet::new();
        let close = CloseKeyedInboxOnDrop(&self.inbox);
        // Each entity that starts or ends wakes this task.
        let stopped = pin!(self.context.stopped());
        let mut stopped = poll_when_woken(stopped);
        let mut gate = poll_when_woken(Pin::new(&mut gate));
        let mut own_work = poll_when_woken(Pin::new(&mut own_work));
        let mut is_stopping = false;
        let mut has_own_work = true;
        while !is_stopping || has_own_work || !entities.is_empty() {
            tokio::select! {
                biased;
                () = &mut stopped, if !is_stopping => {
                    self.inbox.stop();
                    is_stopping = true;
                }
                () = &mut gate => break,
                () = &mut own_work, if has_own_work => has_own_work = false,
                _ = sweeps.tick(), if !entities.is_empty() => self.inbox.sweep(SWEEPS_PER_IDLE_TIME),
                // Each task catches the panics of its entity.
                Some(ended) = entities.join_next() => ended?,
                key = self.inbox.next_due() => {
                    entities.spawn(self.task(Some(key.clone()), Arc::clone(self).serve_key(key, Arc::clone(&factory))));
                }
            }
        }
        drop(close);
        while entities.join_next().await.is_some() {}
        Ok(())
    }

    /// Makes a future a task of this shard: the role has not ended before it is dropped.
    pub(super) fn task<T: Future<Output = R> + Send + 'static, R>(
        &self,
        key: Option<MessageKey>,
        task: T,
    ) -> impl Future<Output = R> + use<T, R> {
        let child_guard = self.context.child_guard();
        // In a box: the future is held across the await, and would count twice.
        let task = Box::pin(self.inbox.scope(key, task));
        self.context.cluster().node.spawner.attach(async move {
            let _child_guard = child_guard;
            task.await
        })
    }

    /// The task of an entity. The key is released only after the future of the application is dropped.
    async fn serve_key(self: Arc<Self>, key: MessageKey, factory: EntityFactory) {
        let permit = tokio::select! {
            biased;
            permit = Arc::clone(&self.hosted.starting.0).acquire_owned() => permit.ok(),
            // A shard that moves does not wait behind the starts of other shards.
            () = self.context.stopped() => {
                self.inbox.stop();
                None
            }
        };
        let Some((receiver, signals)) = self.inbox.begin(&key) else {
            return self.inbox.finish(key, &ReceiverEnd::Returned);
        };
        let watchdog = Watchdog { spec: &self.spec, context: &self.context, hosted: &self.hosted };
        let end = tokio::select! {
            biased;
            end = self.run_entity(&factory, receiver) => end.unwrap_or_else(ReceiverEnd::Failed),
            end = watchdog.watch(signals, permit) => end,
        };
        if let ReceiverEnd::Failed(why) = &end {
            self.report_failure(why);
            if !self.spec.is_saved && self.inbox.has_told_to_end(&key) {
                self.context.cluster().node.router.failures.note_failed_cleanup("entity", &self.spec.name, why);
            }
        }
        self.inbox.finish(key, &end);
    }

    /// The error is the message of a panic.
    async fn run_entity(&self, factory: &EntityFactory, receiver: KeyReceiver) -> Result<ReceiverEnd, String> {
        let owner = self.context.cluster().status().shard_count(&self.spec.name).map(|it| receiver.key().shard(it));
        if owner != Some(self.index) {
            return Ok(ReceiverEnd::Misrouted);
        }
        let entity = match catch_panic(|| factory(self, receiver))? {
            Ok(entity) => entity,
            Err(end) => return Ok(end),
        };
        match CatchPanic::new(entity).await? {
            Ok(()) => Ok(ReceiverEnd::Returned),
            Err(error) => catch_panic(move || ReceiverEnd::Failed(format_error_chain(error.as_ref()))),
        }
    }

    /// Decodes the key of an entity, which then counts as started.
    pub(super) fn context_for<K>(&self, receiver: KeyReceiver) -> Result<EntityContext<K>, ReceiverEnd>
    where
        K: Serialize + DeserializeOwned,
    {
        let key = receiver.key().decode().map_err(ReceiverEnd::KeyNotUnderstood)?;
        self.hosted.starts.fetch_add(1, Ordering::Relaxed);
        let (token, cluster) = (self.context.token(), self.context.cluster().clone());
        Ok(EntityContext { key, token, cluster, receiver, overdraft: Arc::default() })
    }

    /// The line does not name the key, which may be personal data.
    fn report_failure(&self, why: &str) {
        self.hosted.failures.fetch_add(1, Ordering::Relaxed);
        let entity = self.spec.name.as_str();
        let role = self.context.role();
        self.context.cluster().node.router.failures.note_if_panic("entity", entity, why);
        let why = log_excerpt(why);
        if self.hosted.failure_reports.is_due() {
            log!(warn, target: "unisono", role, "an entity of type {} failed: {}", Escaped(entity), Escaped(&why));
        } else {
            log!(debug, target: "unisono", role, "an entity of type {} failed: {}", Escaped(entity), Escaped(&why));
        }
    }
}
