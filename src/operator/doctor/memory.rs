//! The finding about rows that come near the memory limit of a container.

use std::sync::atomic::Ordering;

use super::finding::{Check, Finding, Severity};
use crate::backup::memory_of_rows;
use crate::cluster::handle::Cluster;
use crate::cluster::load::free_cgroup_memory_bytes;
use crate::util::tasks::spawn_blocking;

const MIB: u64 = 1 << 20;

/// A simulated host has no limit.
pub(crate) async fn diagnose_memory(cluster: &Cluster) -> Option<Finding> {
    if cluster.node.is_simulated.load(Ordering::Relaxed) {
        return None;
    }
    let store = &cluster.node.context.store;
    let rows = memory_of_rows(store) + memory_of_rows(store.unsent());
    let free = spawn_blocking(free_cgroup_memory_bytes).await.ok()??;
    memory_finding(rows, free)
}

/// For a moment, a start needs up to twice the memory of its rows.
fn memory_finding(rows: u64, free: u64) -> Option<Finding> {
    if rows < MIB || rows <= free {
        return None;
    }
    let problem = format!(
        "the rows take about {} MiB, and the memory limit leaves {} MiB free, but a restart briefly needs up to twice \
         the rows' memory",
        rows / MIB,
        free / MIB
    );
    let remedy = format!(
        "before this node restarts, raise its memory limit by at least {} MiB, or remove rows",
        (rows - free).div_ceil(MIB)
    );
    Some(Check::MemoryLimit.finding(Severity::Warning, problem, remedy))
}
