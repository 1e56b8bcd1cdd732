//! Ids that are unique in the cluster: the replica id of this process, and a count.

use std::sync::atomic::{AtomicU64, Ordering};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::cluster::node::{Extension, Node};

#[derive(Default)]
struct IdCounter(AtomicU64);

impl Extension for IdCounter {}

fn next_count(node: &Node) -> u64 {
    node.extensions.get_or_default::<IdCounter>().0.fetch_add(1, Ordering::Relaxed)
}

pub(super) fn new_job_id(node: &Node) -> String {
    format!("{}-{}", node.replica(), next_count(node))
}

/// A hash, so it is unique only among the few numbers that one job or one outbox compares.
pub(super) fn new_number(node: &Node) -> u64 {
    xxh3_64_with_seed(&next_count(node).to_le_bytes(), node.replica().0)
}
