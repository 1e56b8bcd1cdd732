//! The limits of the cgroups of this process, and how much of them is used.
//!
//! ```text
//!   /proc/self/cgroup ── path ──┐
//!   /proc/self/mountinfo ───────┴─▶ /sys/fs/cgroup/kubepods/pod7/larry ─▶ cpu.max, cpu.stat, memory.max, …
//!                                   /sys/fs/cgroup/kubepods/pod7       ─▶ …      a limit of any of them binds
//!                                   /sys/fs/cgroup/kubepods            ─▶ …
//! ```
//!
//! sysinfo does not read CPU quotas, and reads only some memory limits. Version 2 is read as the kernel documents it
//! (`admin-guide/cgroup-v2`). Of version 1, memory is read, and CPU if the process has the same path in `cpu` and
//! `cpuacct`. A file that cannot be read sets no limit. Limits are read again each time, since they can change while a
//! process runs.

use std::fs;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use crate::time::Instant;

/// The cgroups of this process, those of each hierarchy from the innermost to the outermost.
#[derive(Debug, Default)]
pub(super) struct Cgroups {
    cpu: Vec<Cgroup>,
    memory: Vec<Cgroup>,
}

#[derive(Clone, Debug)]
struct Cgroup {
    directory: PathBuf,
    /// Where its CPU time is. Version 1 may mount that apart from the quota.
    accounting: PathBuf,
    version: CgroupVersion,
    /// When the CPU time was last read, and how much had been used.
    used: Option<(Instant, Duration)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum CgroupVersion {
    One,
    Two,
}

/// Maximum depth of a hierarchy. A deeper one is not made on purpose. Further levels are ignored.
const MAX_CGROUP_DEPTH: usize = 64;

/// From this value on, in bytes, there is no limit: version 1 shows the largest possible number of pages instead.
const CGROUP_NO_MEMORY_LIMIT_BYTES: u64 = 1 << 60;

/// The percentage of a whole; 0 if the whole is 0.
#[expect(clippy::cast_precision_loss, reason = "no percentage needs more than 52 bits")]
pub(super) fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 / whole as f64 * 100.0 }
}

impl Cgroups {
    /// The cgroups of this process, on a host whose files are below `root`.
    pub(super) fn find(root: &Path) -> Self {
        let mut found = Self::default();
        let read = |path: &str| fs::read_to_string(root.join(path)).unwrap_or_default();
        let mounts = read("proc/self/mountinfo");
        let memberships = read("proc/self/cgroup");
        let memberships = memberships.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        for (controllers, path) in memberships.clone() {
            // The time of another cgroup would say nothing about this quota.
            let is_accounted_here =
                memberships.clone().any(|(other, at)| at == path && other.split(',').any(|it| it == "cpuacct"));
            let groups = |version, controllers: &[&str]| {
                let mount = mounts.lines().find_map(|line| parse_mountinfo_line(line, version, controllers));
                mount.map_or_else(Vec::new, |(top, point)| cgroup_ancestors(root, top, point, path, version))
            };
            let controllers: Vec<&str> = controllers.split(',').collect();
            match controllers.as_slice() {
                [""] => {
                    let groups = groups(CgroupVersion::Two, &[]);
                    found.cpu.extend(groups.clone());
                    found.memory.extend(groups);
                }
                some if some.contains(&"memory") => found.memory.extend(groups(CgroupVersion::One, &["memory"])),
                some if some.contains(&"cpu") && is_accounted_here => {
                    let pairs =
                        groups(CgroupVersion::One, &["cpu"]).into_iter().zip(groups(CgroupVersion::One, &["cpuacct"]));
                    found.cpu.extend(pairs.map(|(quota, time)| Cgroup { accounting: time.directory, ..quota }));
                }
                _ => {}
            }
        }
        found
    }

    /// How much of the tightest CPU quota was used since the previous call, in percent. `None` without a quota, and at
    /// the first call.
    pub(super) fn cpu_percent(&mut self, now: Instant) -> Option<f64> {
        self.cpu.iter_mut().filter_map(|group| group.cpu_percent(now)).reduce(f64::max)
    }

    /// The CPU time of the outermost cgroup. Outside a container, that is the whole host.
    pub(super) fn outermost_cpu_time(&self) -> Option<Duration> {
        self.cpu.iter().rev().find_map(Cgroup::cpu_time_used)
    }

    /// How much of the tightest memory limit is used, in percent. `None` without a limit.
    pub(super) fn memory_percent(&self) -> Option<f64> {
        self.memory
            .iter()
            .filter_map(Cgroup::memory_used_and_limit)
            .map(|(used, limit)| percent(used, limit))
            .reduce(f64::max)
    }

    /// The least memory that a limit leaves. All of the file cache counts as free, since the kernel gives it up before
    /// it ends a process. `None` without a limit.
    pub(super) fn free_memory_bytes(&self) -> Option<u64> {
        let free = |group: &Cgroup| {
            let (used, limit) = group.memory_used_and_limit()?;
            let field = if group.version == CgroupVersion::Two { "active_file" } else { "total_active_file" };
            let cached = group.read_stat_field("memory.stat", field).unwrap_or_default();
            Some(limit.saturating_sub(used.saturating_sub(cached)))
        };
        self.memory.iter().filter_map(free).min()
    }
}

impl Cgroup {
    fn cpu_percent(&mut self, now: Instant) -> Option<f64> {
        let (cores, used) = self.cpu_quota_cores().zip(self.cpu_time_used())?;
        let (last, before) = self.used.replace((now, used))?;
        let could = now.since(last).as_secs_f64() * cores;
        (could > 0.0).then(|| used.saturating_sub(before).as_secs_f64() / could * 100.0)
    }

    /// How many cores the cgroup may use; `None` without a quota.
    fn cpu_quota_cores(&self) -> Option<f64> {
        let (quota, period) = match self.version {
            CgroupVersion::Two => {
                let text = self.read("cpu.max")?;
                let mut words = text.split_whitespace();
                (words.next()?.parse::<f64>().ok()?, words.next()?.parse::<f64>().ok()?)
            }
            CgroupVersion::One => {
                let number = |file| self.read(file)?.trim().parse::<f64>().ok();
                (number("cpu.cfs_quota_us")?, number("cpu.cfs_period_us")?)
            }
        };
        (quota > 0.0 && period > 0.0).then_some(quota / period)
    }

    /// The CPU time that the cgroup has used.
    fn cpu_time_used(&self) -> Option<Duration> {
        match self.version {
            CgroupVersion::Two => self.read_stat_field("cpu.stat", "usage_usec").map(Duration::from_micros),
            CgroupVersion::One => {
                let nanos = fs::read_to_string(self.accounting.join("cpuacct.usage")).ok()?;
                nanos.trim().parse().ok().map(Duration::from_nanos)
            }
        }
    }

    /// Memory that can be freed at once does not count. The kubelet computes it in the same way when it evicts pods.
    fn memory_used_and_limit(&self) -> Option<(u64, u64)> {
        let (limit, used, cached) = match self.version {
            CgroupVersion::Two => ("memory.max", "memory.current", "inactive_file"),
            CgroupVersion::One => ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"),
        };
        // Above `memory.high`, which only version 2 has, the kernel slows the process down until it is of no use.
        let limits = [limit, "memory.high"].into_iter().filter_map(|file| self.read_number(file));
        // In version 1, this shows the limit of a parent that a container cannot see.
        let limits = limits.chain(self.read_stat_field("memory.stat", "hierarchical_memory_limit"));
        let limit = limits.min().filter(|limit| *limit < CGROUP_NO_MEMORY_LIMIT_BYTES)?;
        let cached = self.read_stat_field("memory.stat", cached).unwrap_or_default();
        Some((self.read_number(used)?.saturating_sub(cached), limit))
    }

    fn read_number(&self, file: &str) -> Option<u64> {
        self.read(file)?.trim().parse().ok()
    }

    fn read_stat_field(&self, file: &str, name: &str) -> Option<u64> {
        let text = self.read(file)?;
        let value =
            |line: &str| line.split_once(' ').filter(|(field, _)| *field == name).map(|(_, value)| value.to_owned());
        text.lines().find_map(value)?.trim().parse().ok()
    }

    fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.directory.join(file)).ok()
    }
}

/// The part of a hierarchy that a line of `mountinfo` mounts, and its mount point. `None` for another hierarchy. See
/// proc(5).
fn parse_mountinfo_line<'a>(line: &'a str, version: CgroupVersion, controllers: &[&str]) -> Option<(&'a str, &'a str)> {
    let (place, kind) = line.split_once(" - ")?;
    let mut place = place.split(' ').skip(3);
    let top = place.next()?;
    let point = place.next()?;
    let mut kind = kind.split(' ');
    let name = kind.next()?;
    let options = kind.nth(1).unwrap_or_default();
    let fits = match version {
        CgroupVersion::Two => name == "cgroup2",
        CgroupVersion::One => {
            name == "cgroup" && controllers.iter().all(|one| options.split(',').any(|option| option == *one))
        }
    };
    fits.then_some((top, point))
}

/// The cgroups from that of a process up to the mounted one. In a container, the path of the process may lie outside of
/// the mounted part. Then only the mounted cgroup is returned.
fn cgroup_ancestors(root: &Path, top: &str, point: &str, path: &str, version: CgroupVersion) -> Vec<Cgroup> {
    let within = |path: &'_ Path| path.components().all(|part| matches!(part, Component::Normal(_)));
    let below = Path::new(path).strip_prefix(top).ok().filter(|below| within(below)).unwrap_or(Path::new(""));
    let point = root.join(point.trim_start_matches('/'));
    let group =
        |below: &Path| Cgroup { directory: point.join(below), accounting: point.join(below), version, used: None };
    // The last of the ancestors is the empty path.
    below.ancestors().take(MAX_CGROUP_DEPTH).map(group).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A directory that stands for the root of a host. It is deleted when this is dropped.
    pub(in super::super) struct FakeRootDir(PathBuf);

    impl FakeRootDir {
        pub(in super::super) fn new(name: &str) -> Self {
            let root = std::env::temp_dir().join(format!("unisono-{name}-{}", std::process::id()));
            fs::create_dir_all(&root).unwrap();
            Self(root)
        }

        pub(in super::super) fn root(&self) -> &Path {
            &self.0
        }

        pub(in super::super) fn write(&self, path: &str, text: &str) {
            let path = self.0.join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        fn write_files(&self, below: &str, files: &[(&str, &str)]) {
            files.iter().for_each(|(file, text)| self.write(&format!("{below}/{file}"), text));
        }
    }

    impl Drop for FakeRootDir {
        fn drop(&mut self) {
            fs::remove_dir_all(&self.0).unwrap();
        }
    }

    fn at_second(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    fn is_close(found: Option<f64>, expected: f64) -> bool {
        found.is_some_and(|found| (found - expected).abs() < 1e-6)
    }

    const CGROUP2_MOUNTINFO: &str = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";

    #[test]
    fn the_tightest_limit_of_any_level_counts() {
        let files = FakeRootDir::new("tightest");
        files.write("proc/self/cgroup", "0::/pods/larry\n");
        files.write("proc/self/mountinfo", &["22 1 8:1 / / rw - ext4 /dev/sda1 rw\n", CGROUP2_MOUNTINFO].concat());
        files.write_files(
            "sys/fs/cgroup/pods/larry",
            &[
                ("cpu.max", "200000 100000\n"),
                ("cpu.stat", "usage_usec 1000000\nuser_usec 1\n"),
                ("memory.max", "max\n"),
                ("memory.current", "900\n"),
            ],
        );
        files.write_files(
            "sys/fs/cgroup/pods",
            &[
                ("cpu.max", "max 100000\n"),
                ("cpu.stat", "usage_usec 9000000\n"),
                ("memory.max", "2000\n"),
                ("memory.current", "1500\n"),
                ("memory.stat", "anon 400\ninactive_file 500\n"),
            ],
        );
        let mut cgroups = Cgroups::find(files.root());
        assert!(is_close(cgroups.memory_percent(), 50.0), "without what is cached: {:?}", cgroups.memory_percent());
        assert_eq!(cgroups.cpu_percent(at_second(0)), None, "there is nothing yet to reckon from");
        files.write("sys/fs/cgroup/pods/larry/cpu.stat", "usage_usec 6000000\n");
        assert!(is_close(cgroups.cpu_percent(at_second(10)), 25.0), "5 s of 10 s on 2 cores");
        assert!(is_close(cgroups.cpu_percent(at_second(20)), 0.0));
        // Limits may change while a process runs.
        files.write("sys/fs/cgroup/pods/larry/cpu.stat", "usage_usec 7000000\n");
        files.write("sys/fs/cgroup/pods/larry/cpu.max", "50000 100000\n");
        files.write("sys/fs/cgroup/pods/larry/memory.max", "1000\n");
        assert!(is_close(cgroups.cpu_percent(at_second(24)), 50.0));
        assert!(is_close(cgroups.memory_percent(), 90.0));
    }

    #[test]
    fn the_file_cache_is_free_and_the_throttle_is_a_limit() {
        let files = FakeRootDir::new("throttle");
        files.write("proc/self/cgroup", "0::/\n");
        files.write("proc/self/mountinfo", CGROUP2_MOUNTINFO);
        let usage = [("memory.current", "900\n"), ("memory.stat", "inactive_file 100\nactive_file 500\n")];
        files.write_files("sys/fs/cgroup", &usage);
        let free = |(max, high)| {
            files.write_files("sys/fs/cgroup", &[("memory.max", max), ("memory.high", high)]);
            Cgroups::find(files.root()).free_memory_bytes()
        };
        let limits = [("1000", "max"), ("2000", "1000"), ("max", "1000"), ("max", "max")];
        assert_eq!(limits.map(free), [Some(700), Some(700), Some(700), None]);
    }

    #[test]
    fn a_path_outside_of_the_mount_means_the_mounted_cgroup() {
        let files = FakeRootDir::new("container");
        files.write("proc/self/mountinfo", "30 23 0:26 /docker/7 /sys/fs/cgroup ro - cgroup2 cgroup rw\n");
        files.write_files("sys/fs/cgroup", &[("memory.max", "1000\n"), ("memory.current", "100\n")]);
        for path in ["/docker/7", "/../../other", "/elsewhere", "/"] {
            files.write("proc/self/cgroup", &format!("0::{path}\n"));
            assert!(is_close(Cgroups::find(files.root()).memory_percent(), 10.0), "{path}");
        }
        files.write_files("sys/fs/cgroup/inner", &[("memory.max", "100\n"), ("memory.current", "20\n")]);
        files.write("proc/self/cgroup", "0::/docker/7/inner\n");
        assert!(is_close(Cgroups::find(files.root()).memory_percent(), 20.0));
    }

    #[test]
    fn cgroups_of_version_1_are_read() {
        let files = FakeRootDir::new("first");
        files.write("proc/self/cgroup", "4:memory:/larry\n2:cpu,cpuacct:/larry\n1:name=systemd:/\n0::/\n");
        let mounts = "40 30 0:30 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n\
                      41 30 0:31 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n\
                      42 30 0:32 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n";
        files.write("proc/self/mountinfo", mounts);
        let memory =
            |limit: &str| [("memory.limit_in_bytes", limit.to_owned()), ("memory.usage_in_bytes", "800\n".into())];
        for (file, text) in memory("1000\n") {
            files.write(&format!("sys/fs/cgroup/memory/larry/{file}"), &text);
        }
        files.write("sys/fs/cgroup/memory/larry/memory.stat", "cache 9\ninactive_file 1\ntotal_inactive_file 300\n");
        for (file, text) in memory("9223372036854771712\n") {
            files.write(&format!("sys/fs/cgroup/memory/{file}"), &text);
        }
        let cpu = "sys/fs/cgroup/cpu,cpuacct/larry";
        files.write_files(
            cpu,
            &[("cpu.cfs_quota_us", "50000\n"), ("cpu.cfs_period_us", "100000\n"), ("cpuacct.usage", "0\n")],
        );
        let mut cgroups = Cgroups::find(files.root());
        assert!(is_close(cgroups.memory_percent(), 50.0), "{:?}", cgroups.memory_percent());
        cgroups.cpu_percent(at_second(0));
        files.write(&format!("{cpu}/cpuacct.usage"), "1000000000\n");
        assert!(is_close(cgroups.cpu_percent(at_second(4)), 50.0), "1 s of 4 s on half a core");
        files.write(&format!("{cpu}/cpu.cfs_quota_us"), "-1\n");
        assert_eq!(cgroups.cpu_percent(at_second(8)), None, "no quota any more");
        files.write("sys/fs/cgroup/memory/larry/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(cgroups.memory_percent(), None, "no limit any more");
    }

    /// As on Fargate.
    #[test]
    fn the_limit_of_a_hidden_parent_binds() {
        let files = FakeRootDir::new("parent");
        files.write("proc/self/cgroup", "4:memory:/ecs/task/app\n");
        files.write("proc/self/mountinfo", "40 30 0:30 /ecs/task/app /memory ro - cgroup cgroup rw,memory\n");
        files.write("memory/memory.stat", "hierarchical_memory_limit 1000\ntotal_inactive_file 30\n");
        files.write("memory/memory.limit_in_bytes", "9223372036854771712\n");
        files.write("memory/memory.usage_in_bytes", "980\n");
        let cgroups = Cgroups::find(files.root());
        assert!(is_close(cgroups.memory_percent(), 95.0), "{:?}", cgroups.memory_percent());
        assert_eq!(cgroups.free_memory_bytes(), Some(50));
    }

    #[test]
    fn the_quota_and_the_time_may_be_mounted_apart() {
        let files = FakeRootDir::new("apart");
        let mounts =
            "40 30 0:30 / /cpuacct rw - cgroup cgroup rw,cpuacct\n41 30 0:31 / /cpu rw - cgroup cgroup rw,cpu\n";
        files.write("proc/self/mountinfo", mounts);
        files.write_files("cpu/app", &[("cpu.cfs_quota_us", "50000\n"), ("cpu.cfs_period_us", "100000\n")]);
        for (accounted_at, expected) in [("/app", Some(100.0)), ("/", None)] {
            files.write("proc/self/cgroup", &format!("3:cpuacct:{accounted_at}\n2:cpu:/app\n"));
            let mut cgroups = Cgroups::find(files.root());
            let readings = [0, 4].map(|second| {
                files.write(&format!("cpuacct{accounted_at}/cpuacct.usage"), &(second * 500_000_000).to_string());
                cgroups.cpu_percent(at_second(second))
            });
            assert_eq!(readings, [None, expected]);
        }
    }

    #[test]
    fn missing_files_set_no_limit() {
        let files = FakeRootDir::new("nothing");
        let mut cgroups = Cgroups::find(files.root());
        assert_eq!((cgroups.cpu_percent(at_second(0)), cgroups.memory_percent()), (None, None));
        files.write("proc/self/cgroup", "0::/larry\nnonsense\n7\n");
        files.write("proc/self/mountinfo", &["nonsense - \n - cgroup2\n", CGROUP2_MOUNTINFO].concat());
        files.write_files(
            "sys/fs/cgroup/larry",
            &[("cpu.max", "1\n"), ("memory.max", "-5\n"), ("memory.current", "x\n")],
        );
        let mut cgroups = Cgroups::find(files.root());
        assert_eq!(cgroups.cpu.len(), 2);
        assert_eq!((cgroups.cpu_percent(at_second(0)), cgroups.memory_percent()), (None, None));
    }
}
