//! The task of a shard: it starts the entities that have calls, ends the idle ones, and awaits them all when it moves.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use super::context::EntityContext;
use super::hosted::{HostedEntityType, HostedEntityTypes};
use super::spec::EntitySpec;
use super::staleness::suspend_while_state_may_be_stale;
use crate::cluster::messaging::{KeyReceiver, KeyedInbox, MessageKey, ReceiverEnd};
use crate::cluster::role::{RoleContext, RoleResult, format_error_chain};
use crate::driver::panic_guard::catch_future_panic;
use crate::roles::ShardName;
use crate::sync::IgnorePoison as _;
use crate::text::Escaped;

/// The number of sweeps for idle entities within the idle time.
const SWEEPS_PER_IDLE_TIME: u32 = 4;
/// The shortest and the longest pause between two sweeps. `Instant` cannot count much further.
const SWEEP_INTERVAL_BOUNDS: (Duration, Duration) = (Duration::from_millis(1), Duration::from_secs(30 * 365 * 86_400));
/// Failures of one type are logged as a warning at most this often.
const FAILURE_WARNING_INTERVAL: Duration = Duration::from_secs(1);

/// What the tasks of a shard's entities share.
struct RunningShard<F> {
    spec: Arc<EntitySpec>,
    factory: Arc<F>,
    context: RoleContext,
    hosted: Arc<HostedEntityType>,
    inbox: Arc<KeyedInbox>,
}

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
    let watched = context.clone();
    let name = spec.name.clone();
    let gate = |inbox: Arc<KeyedInbox>| async move { suspend_while_state_may_be_stale(&watched, &name, &inbox).await };
    run_shard(spec, factory, context, gate).await
}

/// Runs a shard until it is asked to end and all its entities have ended. `gate` resumes and suspends the inbox, and
/// returns when the node is gone.
pub(super) async fn run_shard<K, F, R, G>(
    spec: Arc<EntitySpec>,
    factory: Arc<F>,
    context: RoleContext,
    gate: impl FnOnce(Arc<KeyedInbox>) -> G,
) -> RoleResult
where
    K: Serialize + DeserializeOwned + Send + 'static,
    F: Fn(EntityContext<K>) -> R + Send + Sync + 'static,
    R: Future<Output = RoleResult> + Send + 'static,
    G: Future<Output = ()>,
{
    let hosted = Arc::clone(
        HostedEntityTypes::of(&context.cluster().node)
            .0
            .lock()
            .ignore_poison()
            .entry(spec.name.clone())
            .or_insert_with(|| Arc::new(HostedEntityType::new(spec.max_active, spec.max_starting))),
    );
    let inbox = KeyedInbox::attach(context.inbox(), Arc::clone(&hosted.active.0), spec.mailbox_capacity);
    let (shortest, longest) = SWEEP_INTERVAL_BOUNDS;
    let mut sweeps = tokio::time::interval((spec.idle / SWEEPS_PER_IDLE_TIME).clamp(shortest, longest));
    sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let shard = Arc::new(RunningShard { spec, factory, context, hosted, inbox });
    let mut entities = JoinSet::new();
    let close = CloseKeyedInboxOnDrop(&shard.inbox);
    let mut gate = pin!(gate(Arc::clone(&shard.inbox)));
    loop {
        tokio::select! {
            biased;
            () = shard.context.stopped() => break,
            () = &mut gate => break,
            _ = sweeps.tick(), if !entities.is_empty() => shard.inbox.sweep(SWEEPS_PER_IDLE_TIME),
            // Each task catches the panics of its entity.
            Some(ended) = entities.join_next() => ended?,
            key = shard.inbox.next_due() => {
                let entity = Arc::clone(&shard).serve_key(key, shard.context.child_guard());
                entities.spawn(shard.context.cluster().node.spawner.attach(entity));
            }
        }
    }
    drop(close);
    while entities.join_next().await.is_some() {}
    Ok(())
}

impl<F> RunningShard<F> {
    /// The task of an entity. The key is released only after the future of the application is dropped.
    async fn serve_key<K, R>(self: Arc<Self>, key: MessageKey, _child_guard: impl Sized)
    where
        K: Serialize + DeserializeOwned,
        F: Fn(EntityContext<K>) -> R,
        R: Future<Output = RoleResult>,
    {
        let entity = {
            let permit = tokio::select! {
                biased;
                permit = Arc::clone(&self.hosted.starting.0).acquire_owned() => permit.ok(),
                // A shard that moves does not wait behind the starts of other shards.
                () = self.context.stopped() => return self.inbox.close(),
            };
            let receiver = permit.and_then(|permit| self.inbox.begin(&key, permit));
            receiver.map(|receiver| catch_future_panic(self.run_entity(receiver)))
        };
        let end = match entity {
            Some(entity) => entity.await.unwrap_or_else(ReceiverEnd::Failed),
            None => ReceiverEnd::Returned,
        };
        if let ReceiverEnd::Failed(why) = &end {
            self.report_failure(why);
        }
        self.inbox.finish(key, &end);
    }

    async fn run_entity<K, R>(&self, receiver: KeyReceiver) -> ReceiverEnd
    where
        K: Serialize + DeserializeOwned,
        F: Fn(EntityContext<K>) -> R,
        R: Future<Output = RoleResult>,
    {
        let context = match self.context_for(receiver) {
            Ok(context) => context,
            Err(end) => return end,
        };
        self.hosted.starts.fetch_add(1, Ordering::Relaxed);
        match (self.factory)(context).await {
            Ok(()) => ReceiverEnd::Returned,
            Err(error) => ReceiverEnd::Failed(format_error_chain(error.as_ref())),
        }
    }

    fn context_for<K>(&self, receiver: KeyReceiver) -> Result<EntityContext<K>, ReceiverEnd>
    where
        K: Serialize + DeserializeOwned,
    {
        let cluster = self.context.cluster();
        let owner = cluster.status().shard_count(&self.spec.name).map(|shards| receiver.key().shard(shards));
        if owner != ShardName::parse(self.context.role()).map(|name| name.index) {
            return Err(ReceiverEnd::Misrouted);
        }
        let key = receiver.key().decode().map_err(ReceiverEnd::KeyNotUnderstood)?;
        Ok(EntityContext { key, token: self.context.token(), cluster: cluster.clone(), receiver })
    }

    /// The line does not name the key, which may be personal data.
    fn report_failure(&self, why: &str) {
        self.hosted.failures.fetch_add(1, Ordering::Relaxed);
        let (entity, role, now) = (self.spec.name.as_str(), self.context.role(), Instant::now());
        let mut warned_at = self.hosted.warned_at.lock().ignore_poison();
        let is_due = warned_at.is_none_or(|at| now >= at + FAILURE_WARNING_INTERVAL);
        if is_due {
            *warned_at = Some(now);
        }
        drop(warned_at);
        if is_due {
            tracing::warn!(target: "unisono", role, "an entity of type {} failed: {}", Escaped(entity), Escaped(why));
        } else {
            tracing::debug!(target: "unisono", role, "an entity of type {} failed: {}", Escaped(entity), Escaped(why));
        }
    }
}
