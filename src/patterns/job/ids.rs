//! Ids that are unique in the cluster: the replica id of this process, and a count.

use std::sync::atomic::{AtomicU64, Ordering};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::cluster::messaging::MessageKey;
use crate::cluster::node::{Extension, Node};
use crate::roles::shard_role_name;

const MAX_ID_DRAWS: usize = 16;

#[derive(Default)]
struct IdCounter(AtomicU64);

impl Extension for IdCounter {}

fn next_count(node: &Node) -> u64 {
    node.extensions.get_or_default::<IdCounter>().0.fetch_add(1, Ordering::Relaxed)
}

/// Prefers an id whose shard runs, on a host that is not stalled.
pub(super) fn new_job_id(node: &Node, entity: &str) -> String {
    let status = node.status();
    let is_shard_running = |id: &str| {
        let shard = MessageKey::encode(id).ok()?.shard(status.shard_count(entity)?);
        Some(status.role(&shard_role_name(entity, shard))?.running().any(|host| !status.is_stalled(host)))
    };
    let draw = || format!("{}-{}", status.replica, next_count(node));
    let running = std::iter::repeat_with(draw).take(MAX_ID_DRAWS).find(|id| is_shard_running(id) != Some(false));
    running.unwrap_or_else(draw)
}

/// A hash, so it is unique only among the few numbers that one job or one outbox compares.
pub(super) fn new_number(node: &Node) -> u64 {
    xxh3_64_with_seed(&next_count(node).to_le_bytes(), node.replica().0)
}
