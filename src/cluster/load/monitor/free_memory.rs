//! How much more memory this process can take, as Linux reports it.

use std::fs;
use std::path::Path;

use super::cgroup::Cgroups;

/// The least that the host, the cgroups and the limits of the process leave, in bytes. Swap does not count. `None` if
/// the system reports none of them. This blocks.
pub(crate) fn free_memory_bytes() -> Option<u64> {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let limits = read("/proc/self/limits");
    let status = read("/proc/self/status");
    let left = |limit, used| Some(number_after(&limits, limit)?.saturating_sub(number_after(&status, used)? << 10));
    let free = [
        number_after(&read("/proc/meminfo"), "MemAvailable:").map(|kibibytes| kibibytes << 10),
        free_cgroup_memory_bytes(),
        left("Max address space", "VmSize:"),
        left("Max data size", "VmData:"),
    ];
    free.into_iter().flatten().min()
}

/// The least that the limits of the cgroups leave besides the file cache, in bytes. `None` without a limit.
/// This blocks.
pub(crate) fn free_cgroup_memory_bytes() -> Option<u64> {
    Cgroups::find(Path::new("/")).free_memory_bytes()
}

fn number_after(text: &str, label: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(label))?;
    rest.split_whitespace().next()?.parse().ok()
}
