//! [`HostedEntityType`]: what the shards of one entity type share on this node.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;
use tokio::time::Instant;

/// The bounds and counters of an entity type on this node.
pub(in crate::cluster) struct HostedEntityType {
    /// One permit for each entity, and the number of all permits.
    pub(in crate::cluster) active: (Arc<Semaphore>, usize),
    /// One permit for each entity that is starting, and the number of all permits.
    pub(in crate::cluster) starting: (Arc<Semaphore>, usize),
    pub(in crate::cluster) starts: AtomicU64,
    pub(in crate::cluster) failures: AtomicU64,
    /// When a failure was last logged as a warning.
    pub(in crate::cluster) warned_at: Mutex<Option<Instant>>,
}

impl HostedEntityType {
    pub(in crate::cluster) fn new(max_active: usize, max_starting: usize) -> Self {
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
