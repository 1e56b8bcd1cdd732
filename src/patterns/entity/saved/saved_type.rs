//! [`SavedType`]: the tables and counters of a type of saved entities on this node.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use super::behaviour::SavedEntity;
use super::kept::{AnyValue, KeptVersions};
use crate::cluster::handle::Cluster;
use crate::cluster::node::{Extension, Node};
use crate::cluster::table::{SavedTable, TableConfig, TableError};
use crate::sync::IgnorePoison as _;
use crate::typed::saved::Saved;

/// The types that a node has registered, by name.
#[derive(Default)]
pub(crate) struct SavedTypes(Mutex<BTreeMap<String, Arc<SavedType>>>);

impl Extension for SavedTypes {}

impl SavedTypes {
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_default()
    }

    pub(super) fn add(&self, saved: Arc<SavedType>) {
        self.0.lock().ignore_poison().insert(saved.name.clone(), saved);
    }

    pub(crate) fn get(&self, name: &str) -> Option<Arc<SavedType>> {
        self.0.lock().ignore_poison().get(name).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<SavedType>> {
        self.0.lock().ignore_poison().values().cloned().collect()
    }
}

impl Cluster {
    /// The keys of this type of [saved entities](crate::entity) that have a state, as far as this node knows, in no
    /// order. It starts no entity, and takes time in proportion to all states.
    ///
    /// # Errors
    ///
    /// [`TableError`] if their table, `entity:NAME`, cannot be opened.
    pub fn saved_keys<E: SavedEntity>(&self, entity: &str) -> Result<Vec<E::Key>, TableError> {
        let states = self.table::<E::Key, Saved<AnyValue>>(states_table(entity))?;
        Ok(states.iter().filter_map(|(key, state)| state.and(Some(key))).collect())
    }
}

pub(super) fn states_table(entity: &str) -> TableConfig {
    TableConfig::new(format!("entity:{entity}"))
}

/// What the shards of one type share.
pub(crate) struct SavedType {
    pub(crate) name: String,
    pub(crate) states: SavedTable,
    pub(crate) kept: KeptVersions,
    pub(crate) counters: SavedCounters,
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
