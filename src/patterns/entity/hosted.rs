//! [`HostedEntityType`]: what the shards of one entity type share on this node.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use super::spec::EntitySpec;
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{KeyActivity, KeyedInbox, MessageKey, ReceiverState};
use crate::cluster::node::{Extension, Node};
use crate::cluster::table::{KeyOwner, ShapeGuard};
use crate::patterns::report_limit::ReportLimit;
use crate::util::sync::IgnorePoison as _;
use crate::values::KeyCodec;

/// A start or an alarm that lasts this long gives up its turn. A call that waits behind it has not timed out yet.
pub(super) const SLOW_START: Duration = Duration::from_secs(3);
/// An entity that has been in one call for this long counts as hung.
const HUNG_CALL: Duration = Duration::from_secs(60);

/// Returns the guard of the keys of a type that this node hosts. Its mismatch withholds readiness.
pub(crate) fn guard_keys<K: DeserializeOwned>(
    cluster: &Cluster,
    owner: KeyOwner,
    spec: &EntitySpec,
) -> Option<Arc<ShapeGuard>> {
    let tables = &cluster.node.context.tables;
    let guard = tables.key_guard::<K>(owner, &spec.name, &spec.accepted_types)?;
    tables.require_key_guard(&spec.name, &guard);
    Some(guard)
}

/// The entity types of which a node has run a shard, by name.
#[derive(Default)]
pub(crate) struct HostedEntityTypes(Mutex<BTreeMap<String, Arc<HostedEntityType>>>);

impl Extension for HostedEntityTypes {}

impl HostedEntityTypes {
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_default()
    }

    pub(super) fn get_or_add<K: Serialize + DeserializeOwned>(&self, spec: &EntitySpec) -> Arc<HostedEntityType> {
        let mut types = self.0.lock().ignore_poison();
        Arc::clone(types.entry(spec.name.clone()).or_insert_with(|| Arc::new(HostedEntityType::new::<K>(spec))))
    }

    pub(super) fn get(&self, entity: &str) -> Option<Arc<HostedEntityType>> {
        self.0.lock().ignore_poison().get(entity).cloned()
    }

    pub(crate) fn all(&self) -> BTreeMap<String, Arc<HostedEntityType>> {
        self.0.lock().ignore_poison().clone()
    }
}

/// The bounds and counters of an entity type on this node.
pub(crate) struct HostedEntityType {
    /// One permit for each entity, and the number of all permits.
    pub(crate) active: (Arc<Semaphore>, usize),
    /// One permit for each entity that is starting, and the number of all permits.
    pub(super) starting: (Arc<Semaphore>, usize),
    pub(super) starts: AtomicU64,
    pub(super) failures: AtomicU64,
    pub(super) failure_reports: ReportLimit,
    pub(super) slow_start_reports: ReportLimit,
    pub(super) abort_reports: ReportLimit,
    /// By their index.
    shards: Mutex<BTreeMap<u32, Weak<KeyedInbox>>>,
    pub(crate) describe_key: fn(&MessageKey) -> String,
    pub(super) keys: KeyCodec,
}

impl HostedEntityType {
    fn new<K: Serialize + DeserializeOwned>(spec: &EntitySpec) -> Self {
        let permits = |count| (Arc::new(Semaphore::new(count)), count);
        Self {
            active: permits(spec.max_active),
            starting: permits(spec.max_starting),
            starts: AtomicU64::new(0),
            failures: AtomicU64::new(0),
            failure_reports: ReportLimit::default(),
            slow_start_reports: ReportLimit::default(),
            abort_reports: ReportLimit::default(),
            shards: Mutex::default(),
            describe_key: MessageKey::describe::<K>,
            keys: KeyCodec::of_entity::<K>(),
        }
    }

    pub(super) fn add_shard(&self, index: u32, inbox: &Arc<KeyedInbox>) {
        self.shards.lock().ignore_poison().insert(index, Arc::downgrade(inbox));
    }

    pub(super) fn shard(&self, index: u32) -> Option<Arc<KeyedInbox>> {
        self.shards.lock().ignore_poison().get(&index)?.upgrade()
    }

    /// The shards on this node, from this index on.
    pub(super) fn shards_from(&self, first: u32) -> Vec<(u32, Arc<KeyedInbox>)> {
        let shards = self.shards.lock().ignore_poison();
        shards.range(first..).filter_map(|(index, inbox)| Some((*index, inbox.upgrade()?))).collect()
    }

    /// The entities that hang in their start or in a call, the longest first. It looks at all entities.
    pub(crate) fn hung_entities(&self) -> Vec<(MessageKey, KeyActivity)> {
        let mut hung = Vec::new();
        for (_, inbox) in self.shards_from(0) {
            inbox.for_each_activity(|key, activity| {
                if activity.is_busy_for(if activity.state == ReceiverState::Starting { SLOW_START } else { HUNG_CALL })
                {
                    hung.push((key.clone(), activity));
                }
            });
        }
        hung.sort_by_key(|(_, activity)| Reverse(activity.busy_ms));
        hung
    }
}
