//! [`SavedType`]: the tables and counters of a type of saved entities on this node.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::behaviour::SavedEntity;
use super::kept::KeptVersions;
use crate::cluster::handle::{Cluster, SaveBatches};
use crate::cluster::messaging::MessageKey;
use crate::cluster::node::{Extension, Node};
use crate::cluster::role::DiskUse;
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::cluster::table::{KeyOwner, SavedTable, TableConfig, TableError};
use crate::patterns::entity::EntitySpec;
use crate::patterns::entity::hosted::guard_keys;
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;
use crate::values::entity_state::kept_row::KeptKey;
use crate::values::entity_state::saved::{Saved, ranked_versions};
use crate::values::{Encoding, Named, to_json};

/// How many outboxes of a type a node delivers at once, and how many keys it settles.
const MAX_CONCURRENT_WORK: usize = 16;

/// The types that a node has registered, by name.
#[derive(Default)]
pub(crate) struct SavedTypes(Mutex<BTreeMap<String, Arc<SavedType>>>);

impl Extension for SavedTypes {
    fn entity_key_with_names(&self, entity: &str, key: &[u8]) -> Option<Vec<u8>> {
        (self.get(entity)?.key_with_names)(&MessageKey::from_encoded(key.to_vec().into()))
    }
}

impl SavedTypes {
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_default()
    }

    pub(super) fn add(&self, saved: Arc<SavedType>) {
        self.0.lock().ignore_poison().insert(saved.name.to_string(), saved);
    }

    pub(crate) fn get(&self, name: &str) -> Option<Arc<SavedType>> {
        self.0.lock().ignore_poison().get(name).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<SavedType>> {
        self.0.lock().ignore_poison().values().cloned().collect()
    }
}

pub(crate) fn states_table(entity: &str) -> TableConfig {
    TableConfig::new(format!("entity:{entity}"))
}

/// What the shards of one type share.
pub(crate) struct SavedType {
    pub(crate) name: Arc<str>,
    pub(crate) states: SavedTable,
    pub(crate) kept: KeptVersions,
    pub(crate) counters: SavedCounters,
    pub(crate) is_queue: bool,
    /// Whether this node acknowledges a change only after its commit.
    pub(super) waits_for_disk: bool,
    pub(super) batches: SaveBatches,
    /// Whether the disk has failed for so long that any other host would have taken the shards.
    pub(super) is_disk_overdue: AtomicBool,
    pub(crate) describe_key: fn(&MessageKey) -> String,
    key_with_names: fn(&MessageKey) -> Option<Vec<u8>>,
    state_as_json: fn(&[u8]) -> Result<String, String>,
    /// The limits for each kind of work on this node.
    pub(super) alarm_permits: Arc<Semaphore>,
    pub(super) delivery_permits: Arc<Semaphore>,
    pub(super) settle_permits: Arc<Semaphore>,
}

/// The functions of a [`SavedType`] that know the types of the application.
struct SavedCodecs {
    describe_key: fn(&MessageKey) -> String,
    key_with_names: fn(&MessageKey) -> Option<Vec<u8>>,
    state_as_json: fn(&[u8]) -> Result<String, String>,
}

impl SavedType {
    pub(super) fn open<E: SavedEntity>(
        cluster: &Cluster,
        spec: &EntitySpec,
        disk: DiskUse,
    ) -> Result<Self, TableError> {
        guard_keys::<E::Key>(cluster, KeyOwner::SavedEntity, spec);
        Self::open_with(
            cluster,
            spec,
            disk,
            |cluster, config| Ok(cluster.table::<E::Key, Saved<E>>(config)?.readable().into()),
            SavedCodecs {
                describe_key: MessageKey::describe::<E::Key>,
                key_with_names: |key| Some(Named::bytes(&key.decode::<E::Key>().ok()?, false).ok()?.to_vec()),
                state_as_json: |state| {
                    Ok(to_json(&Named::value::<E>(state).map_err(|why| why.to_string())?)?.to_string())
                },
            },
        )
    }

    fn open_with(
        cluster: &Cluster,
        spec: &EntitySpec,
        disk: DiskUse,
        open_states: fn(&Cluster, TableConfig) -> Result<SavedTable, TableError>,
        SavedCodecs { describe_key, key_with_names, state_as_json }: SavedCodecs,
    ) -> Result<Self, TableError> {
        let name = spec.name.as_str();
        let is_durable = disk != DiskUse::NoDataDir;
        // Half of the starts are left for calls.
        let max_alarms = spec.max_starting.div_ceil(2);
        let config = TableConfig { accepted_types: spec.accepted_types.clone(), ..states_table(name) };
        Ok(Self {
            name: name.into(),
            states: open_states(cluster, if is_durable { config.durable() } else { config })?,
            kept: KeptVersions::open(cluster, name, is_durable)?,
            counters: SavedCounters::default(),
            describe_key,
            key_with_names,
            state_as_json,
            is_queue: spec.is_queue,
            waits_for_disk: spec.waits_for_disk.unwrap_or(disk == DiskUse::PromptCommits),
            batches: SaveBatches::default(),
            is_disk_overdue: AtomicBool::new(false),
            alarm_permits: Arc::new(Semaphore::new(max_alarms)),
            delivery_permits: Arc::new(Semaphore::new(MAX_CONCURRENT_WORK)),
            settle_permits: Arc::new(Semaphore::new(MAX_CONCURRENT_WORK)),
        })
    }

    /// The error of a disk for which callers should no longer wait.
    pub(super) fn overdue_disk_error(&self, cluster: &Cluster) -> Option<String> {
        if self.is_disk_overdue.load(Ordering::Relaxed) { cluster.storage()?.error } else { None }
    }

    pub(crate) fn configure_pending_effects(&self, cluster: &Cluster) {
        if let Some(shards) = cluster.status().shard_count(&self.name) {
            self.states.configure_pending_effects(shards);
        }
    }

    /// What this node holds of one entity. This runs code of the application, and looks at all kept versions.
    pub(crate) fn report(&self, cluster: &Cluster, key: &MessageKey, with_state: bool) -> SavedReport {
        let versions = ranked_versions(&self.states.read(key.encoded())).unwrap_or_default();
        let version = versions.first().cloned().unwrap_or_default();
        let timeline = cluster.node.context.store.timeline();
        let mut error = version.pending_effects.failed_work().map(|work| work.error.clone());
        let state = version.state.filter(|_| with_state).map(|state| (self.state_as_json)(&state)).transpose();
        if let Err(why) = &state {
            error = Some(format!("the entity's state cannot be displayed: {why}"));
        }
        let named_key = (self.key_with_names)(key).unwrap_or_default();
        SavedReport {
            state: state.unwrap_or_default(),
            is_hidden: !with_state,
            alarm_at_ms: version.pending_effects.alarm.and_then(|alarm| alarm.due.time(&timeline)),
            outbox: version.outbox.len(),
            error: error.filter(|error| with_state && !error.is_empty()),
            conflicts: versions.len().saturating_sub(1),
            kept: self.kept.ids_of([KeptKey::WithNames(&named_key), KeptKey::ByPosition(key.encoded())]),
        }
    }

    /// The number of entities whose alarm or outbox has failed.
    pub(crate) fn failure_count(&self) -> usize {
        self.states.count_keys_with(WorkKind::Failed)
    }

    /// The keys and errors of the first entities whose alarm or outbox has failed.
    pub(crate) fn failures(&self, most: usize) -> Vec<(MessageKey, String)> {
        let mut failures = Vec::new();
        if self.is_queue {
            return failures;
        }
        for (_, key) in self.states.with_pending_effects(|pending_effects| {
            pending_effects.first_keys(WorkKind::Failed, WallTime::default(), most)
        }) {
            if let Some(failed) = self.states.version(&key).unwrap_or_default().pending_effects.failed_work() {
                failures.push((MessageKey::from_encoded(key.to_vec().into()), failed.error.clone()));
            }
        }
        failures
    }

    /// The first of [`failures`](Self::failures), with the number of its failed attempts.
    #[cfg(feature = "testkit")]
    pub(crate) fn first_failure(&self) -> Option<(MessageKey, u32, String)> {
        let (key, error) = self.failures(1).pop()?;
        let attempts = self.states.version(key.encoded())?.pending_effects.failed_work()?.failures;
        Some((key, attempts, error))
    }
}

/// One saved entity, for an operator. The routes of the inspector, and the nodes of all releases, have these names.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedReport {
    /// JSON within a string, so that no reader rounds a number. `None` if there is no state.
    state: Option<String>,
    /// Whether the state and the error are left out.
    is_hidden: bool,
    alarm_at_ms: Option<WallTime>,
    /// The number of jobs that their queues have not taken yet.
    outbox: usize,
    /// Of the last alarm or delivery, or of the state.
    error: Option<String>,
    /// The number of versions besides the first, which its host will settle.
    conflicts: usize,
    /// The ids of the versions that lost a conflict.
    kept: Vec<String>,
}

/// Counted on this node since its start.
#[derive(Default)]
pub(crate) struct SavedCounters {
    /// The versions that were written.
    pub(crate) saves: AtomicU64,
    /// The repeated calls that were answered from the log.
    pub(crate) repeats: AtomicU64,
    /// The conflicts that the type has resolved.
    pub(crate) resolved: AtomicU64,
    /// The versions that lost a conflict, and were kept.
    pub(crate) kept: AtomicU64,
}
