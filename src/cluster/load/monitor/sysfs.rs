//! The usage of a host whose `/proc` shows only processes, as under `ProcSubset=pid` of systemd.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::cgroup::{Cgroups, percent};
use crate::time::Instant;

/// These fields of a NUMA node come close to `MemAvailable`.
const AVAILABLE_MEMORY: [&str; 4] = ["MemFree:", "Active(file):", "Inactive(file):", "SReclaimable:"];

#[derive(Default)]
pub(super) struct CpuTimeSampler {
    last: Option<(Instant, Duration)>,
}

impl CpuTimeSampler {
    /// The usage of all cores since the previous call.
    pub(super) fn percent(&mut self, now: Instant, root: &Path, cgroups: &Cgroups) -> Option<f64> {
        let used = cgroups.outermost_cpu_time()?;
        let (then, before) = self.last.replace((now, used))?;
        // Only a core that is online has a topology.
        let cores = devices(root, "cpu").filter(|core| core.join("topology").exists()).count();
        let capacity = now.since(then) * u32::try_from(cores).ok()?;
        (!capacity.is_zero()).then(|| 100.0 * used.saturating_sub(before).div_duration_f64(capacity))
    }
}

pub(super) fn memory_percent(root: &Path) -> Option<f64> {
    let mut total = 0;
    let mut available = 0;
    for text in devices(root, "node").filter_map(|node| fs::read_to_string(node.join("meminfo")).ok()) {
        let field = |name| text.split_once(name)?.1.split_whitespace().next()?.parse::<u64>().ok();
        total += field("MemTotal:")?;
        available += AVAILABLE_MEMORY.into_iter().filter_map(field).sum::<u64>();
    }
    (total > 0).then(|| percent(total.saturating_sub(available), total))
}

fn devices(root: &Path, kind: &str) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(root.join("sys/devices/system").join(kind));
    entries.into_iter().flatten().flatten().map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::super::cgroup::tests::FakeRootDir;
    use super::*;

    #[test]
    fn the_whole_host_is_measured() {
        let files = FakeRootDir::new("sysfs");
        files.write("proc/self/cgroup", "0::/service\n");
        files.write("proc/self/mountinfo", "1 1 0:1 / /cgroup rw - cgroup2 cgroup2 rw\n");
        files.write("cgroup/service/cpu.stat", "usage_usec 0\n");
        for (number, free) in [(0, 10), (1, 30)] {
            files.write(&format!("sys/devices/system/cpu/cpu{number}/topology/core_id"), "0");
            let memory = format!("Node 0 MemTotal: 100 kB\nNode 0 MemFree: {free} kB\nNode 0 Inactive(file): 5 kB\n");
            files.write(&format!("sys/devices/system/node/node{number}/meminfo"), &memory);
        }
        assert_eq!(memory_percent(files.root()), Some(75.0));
        let mut sampler = CpuTimeSampler::default();
        for (seconds, expected) in [(1, None), (5, Some(50.0))] {
            files.write("cgroup/cpu.stat", &format!("usage_usec {seconds}000000\n"));
            let now = Instant::ZERO + Duration::from_secs(seconds);
            assert_eq!(sampler.percent(now, files.root(), &Cgroups::find(files.root())), expected);
        }
    }
}
