//! [`HostedEntityType`]: what the shards of one entity type share on this node.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::cluster::node::{Extension, Node};

/// The entity types of which a node has run a shard, by name.
#[derive(Default)]
pub(crate) struct HostedEntityTypes(pub(crate) Mutex<BTreeMap<String, Arc<HostedEntityType>>>);

impl Extension for HostedEntityTypes {}

impl HostedEntityTypes {
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_default()
    }
}

/// The bounds and counters of an entity type on this node.
pub(crate) struct HostedEntityType {
    /// One permit for each entity, and the number of all permits.
    pub(crate) active: (Arc<Semaphore>, usize),
    /// One permit for each entity that is starting, and the number of all permits.
    pub(crate) starting: (Arc<Semaphore>, usize),
    pub(crate) starts: AtomicU64,
    pub(crate) failures: AtomicU64,
    /// When a failure was last logged as a warning.
    pub(crate) warned_at: Mutex<Option<Instant>>,
}

impl HostedEntityType {
    pub(crate) fn new(max_active: usize, max_starting: usize) -> Self {
        let permits = |count| (Arc::new(Semaphore::new(count)), count);
        Self {
            active: permits(max_active),
            starting: permits(max_starting),
            starts: AtomicU64::new(0),
            failures: AtomicU64::new(0),
            warned_at: Mutex::new(None),
        }
    }
}
