//! What the kernel counts for other processes: context switches, processor time, memory and system calls.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Error, Read};
use std::os::fd::FromRawFd;

use anyhow::{Context, Result, ensure};

/// What one operation costs, in all processes together.
#[derive(Clone, Copy, Default)]
pub struct Cost {
    /// Context switches. Those by preemption count too: a woken thread may preempt the one that is about to sleep.
    pub wake_ups: f64,
    pub processor_nanoseconds: f64,
    pub system_calls: Option<f64>,
    pub allocations: Option<f64>,
}

/// The sum of the fields of a file `status` whose names end with `name`.
fn sum_fields(status: &str, name: &str) -> u64 {
    let values = status.lines().filter_map(|line| line.split_once(':')).filter(|(field, _)| field.ends_with(name));
    values.filter_map(|(_, value)| value.split_whitespace().next()?.parse::<u64>().ok()).sum()
}

/// The context switches of each thread of these processes.
pub(super) fn context_switches(processes: &[u32]) -> Result<BTreeMap<std::path::PathBuf, u64>> {
    let mut switches = BTreeMap::new();
    for process in processes {
        for thread in std::fs::read_dir(format!("/proc/{process}/task"))? {
            let path = thread?.path();
            // The thread may have ended since it was listed.
            let Ok(status) = std::fs::read_to_string(path.join("status")) else { continue };
            switches.insert(path, sum_fields(&status, "voluntary_ctxt_switches"));
        }
    }
    Ok(switches)
}

pub(super) fn resident_bytes(process: u32) -> Result<u64> {
    memory_bytes(process, "VmRSS")
}

/// A figure of memory in the file `status`.
pub(super) fn memory_bytes(process: u32, name: &str) -> Result<u64> {
    Ok(sum_fields(&std::fs::read_to_string(format!("/proc/{process}/status"))?, name) * 1_024)
}

/// What the process has caused to be written to block devices.
pub(super) fn disk_bytes(process: u32) -> Result<u64> {
    let counts = std::fs::read_to_string(format!("/proc/{process}/io"))?;
    Ok(counts.lines().find_map(|line| line.strip_prefix("write_bytes: ")).context("no count of writes")?.parse()?)
}

pub(super) fn processor_nanoseconds(process: u32) -> Result<u64> {
    let (process, mut clock, mut time) = (process.try_into()?, 0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: both calls get a valid pointer.
    let is_read =
        unsafe { libc::clock_getcpuclockid(process, &mut clock) == 0 && libc::clock_gettime(clock, &mut time) == 0 };
    ensure!(is_read, "process {process} has ended");
    Ok(u64::try_from(time.tv_sec)? * 1_000_000_000 + u64::try_from(time.tv_nsec)?)
}

/// Counts the system calls of the processes that this thread starts from now on, as `perf stat` does.
pub struct SystemCalls {
    with_children: File,
    own: File,
}

impl SystemCalls {
    pub fn open() -> Result<Self> {
        const PATH: &str = "/sys/kernel/tracing/events/raw_syscalls/sys_enter/id";
        let open = || {
            let tracepoint = std::fs::read_to_string(PATH)?.trim().parse()?;
            anyhow::Ok(Self { with_children: open_counter(tracepoint, true)?, own: open_counter(tracepoint, false)? })
        };
        open().context("that needs tracefs at `/sys/kernel/tracing`, and the right to trace, which root has")
    }

    /// Only the difference of two results has a meaning.
    pub(super) fn read(&self) -> Result<u64> {
        let read = |mut counter: &File| {
            let mut count = [0; 8];
            counter.read_exact(&mut count).map(|()| u64::from_ne_bytes(count))
        };
        let own = read(&self.own)?;
        Ok(read(&self.with_children)?.saturating_sub(own))
    }
}

/// The first version of `perf_event_attr`, see perf_event_open(2).
#[repr(C)]
#[derive(Default)]
struct EventAttributes {
    kind: u32,
    size: u32,
    config: u64,
    sampling: [u64; 3],
    flags: u64,
    wakeup_and_breakpoint: [u64; 2],
}

fn open_counter(tracepoint: u64, is_inherited: bool) -> Result<File> {
    const TYPE_TRACEPOINT: u32 = 2;
    const INHERIT: u64 = 1 << 1;
    const CLOSE_ON_EXEC: libc::c_ulong = 1 << 3;
    let (size, flags) = (size_of::<EventAttributes>().try_into()?, if is_inherited { INHERIT } else { 0 });
    let attributes = EventAttributes { kind: TYPE_TRACEPOINT, size, config: tracepoint, flags, ..Default::default() };
    // SAFETY: `attributes` has the size that it states. The other arguments mean this thread, any core, and no group.
    let counter = unsafe { libc::syscall(libc::SYS_perf_event_open, &raw const attributes, 0, -1, -1, CLOSE_ON_EXEC) };
    ensure!(counter >= 0, Error::last_os_error());
    // SAFETY: the descriptor is new, and has no other owner.
    Ok(unsafe { File::from_raw_fd(counter.try_into()?) })
}
