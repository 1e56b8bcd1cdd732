//! [`HostUsageSampler`]: reads the CPU and memory usage of this host.
//!
//! The highest usage counts, of the host and of each cgroup limit. A process in a container can be out of memory on a
//! host that has plenty, and other processes can take the CPU before its own quota is used up.

use std::collections::BTreeSet;
use std::path::Path;

use sysinfo::System;

use super::cgroup::{Cgroups, percent};
use super::sysfs::{self, CpuTimeSampler};
use super::usage_source::CpuAndMemoryUsageSource;
use crate::time::Instant;

/// This host as sysinfo sees it, and the cgroups that this process lives in.
pub(super) struct HostUsageSampler {
    system: System,
    cgroups: Cgroups,
    /// The cores that this process may run on, by number, if that is known.
    cores: Option<BTreeSet<usize>>,
    cpu_time: CpuTimeSampler,
    has_baseline: bool,
}

/// Maximum core number that is read. No host has more cores.
const MAX_CPU_CORES: usize = 65_536;

impl HostUsageSampler {
    pub(super) fn for_this_host() -> Self {
        let root = Path::new("/");
        Self {
            system: System::new(),
            cgroups: Cgroups::find(root),
            cores: allowed_cores(root),
            cpu_time: CpuTimeSampler::default(),
            has_baseline: false,
        }
    }

    /// The mean usage of the cores that this process may run on.
    fn cpu_percent(&mut self, now: Instant) -> f64 {
        if self.system.cpus().is_empty() {
            return self.cpu_time.percent(now, Path::new("/"), &self.cgroups).unwrap_or_default();
        }
        let cores: Vec<_> = self.system.cpus().iter().map(|core| (core.name(), core.cpu_usage())).collect();
        mean_usage(&cores, self.cores.as_ref())
    }

    fn memory_percent(&self) -> f64 {
        let total = self.system.total_memory();
        if total == 0 {
            return sysfs::memory_percent(Path::new("/")).unwrap_or_default();
        }
        let available = self.system.available_memory();
        percent(total.saturating_sub(available), total)
    }
}

impl CpuAndMemoryUsageSource for HostUsageSampler {
    fn sample_usage(&mut self, now: Instant) -> Option<(f64, f64)> {
        self.system.refresh_cpu_usage();
        let of_host = self.cpu_percent(now);
        let of_quota = self.cgroups.cpu_percent(now);
        if !std::mem::replace(&mut self.has_baseline, true) {
            return None;
        }
        self.system.refresh_memory();
        let most = |host: f64, limited: Option<f64>| host.max(limited.unwrap_or_default()).clamp(0.0, 100.0);
        Some((most(of_host, of_quota), most(self.memory_percent(), self.cgroups.memory_percent())))
    }
}

/// The mean usage of the allowed ones among the cores that `/proc/stat` shows.
fn mean_usage(cores: &[(&str, f32)], allowed: Option<&BTreeSet<usize>>) -> f64 {
    let mean = |allowed: Option<&BTreeSet<usize>>| {
        let number = |name: &str| name.strip_prefix("cpu")?.parse::<usize>().ok();
        let counts = |name| allowed.zip(number(name)).is_none_or(|(allowed, number)| allowed.contains(&number));
        let usages = cores.iter().filter(|(name, _)| counts(name)).map(|(_, usage)| f64::from(*usage));
        let (sum, count) = usages.fold((0.0, 0_u32), |(sum, count), usage| (sum + usage, count + 1));
        (count > 0).then(|| sum / f64::from(count))
    };
    // lxcfs shows only a container's cores, and numbers them from 0. The allowed ones keep the numbers of the host.
    mean(allowed.filter(|allowed| allowed.len() != cores.len())).or_else(|| mean(None)).unwrap_or_default()
}

/// The cores that this process may run on. A cpuset or an affinity can restrict them; the usage of the other cores does
/// not count.
fn allowed_cores(root: &Path) -> Option<BTreeSet<usize>> {
    let status = std::fs::read_to_string(root.join("proc/self/status")).ok()?;
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"))?;
    let mut cores = BTreeSet::new();
    for range in list.trim().split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (first, last): (usize, usize) = (first.parse().ok()?, last.parse().ok()?);
        cores.extend(first..=last.min(MAX_CPU_CORES));
    }
    Some(cores)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::cgroup::tests::FakeRootDir;
    use super::*;

    #[test]
    fn the_cores_of_a_cpuset_are_read() {
        let files = FakeRootDir::new("cores");
        assert_eq!(allowed_cores(files.root()), None);
        files.write("proc/self/status", "Name:\tlarry\nCpus_allowed:\tff\nCpus_allowed_list:\t0-2,7\nX:\t1\n");
        assert_eq!(allowed_cores(files.root()), Some(BTreeSet::from([0, 1, 2, 7])));
        files.write("proc/self/status", "Cpus_allowed_list:\t0-18446744073709551615\n");
        assert_eq!(allowed_cores(files.root()).map(|cores| cores.len()), Some(MAX_CPU_CORES + 1));
        files.write("proc/self/status", "Cpus_allowed_list:\tall\n");
        assert_eq!(allowed_cores(files.root()), None);
    }

    #[test]
    fn renumbered_cores_all_count() {
        let usage = |allowed: &[usize]| {
            mean_usage(&[("cpu0", 100.0), ("cpu1", 80.0)], Some(&allowed.iter().copied().collect()))
        };
        assert_eq!([usage(&[4, 5]), usage(&[1, 5]), usage(&[5]), usage(&[0, 1])], [90.0; 4]);
        assert_eq!(usage(&[1]), 80.0);
        assert_eq!(usage(&[1, 2, 3]), 80.0, "cores that could be plugged in are allowed too");
    }

    #[test]
    fn this_host_uses_some_of_its_memory() {
        let mut probe = HostUsageSampler::for_this_host();
        assert_eq!(probe.sample_usage(Instant::ZERO), None, "the first is what the second is reckoned from");
        let (cpu, memory) = probe.sample_usage(Instant::ZERO + Duration::from_secs(1)).unwrap();
        assert!((0.0..=100.0).contains(&cpu), "{cpu}");
        assert!(memory > 0.0 && memory <= 100.0, "{memory}");
    }

    #[test]
    fn a_percentage_of_zero_is_zero() {
        assert_eq!((percent(1, 4), percent(0, 0)), (25.0, 0.0));
    }
}
