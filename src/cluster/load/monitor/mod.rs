//! The hardware monitor: measures at intervals how much of the host's CPU and memory is in use, keeps the measurements,
//! and adds them to the load of the node.
//!
//! ```text
//!   timer ─▶ a blocking thread: HostUsageSampler ─▶ Usage ─┬─▶ HardwareMonitor ─▶ Cluster::usage, usage_history
//!             (/proc, cgroups)                             └─▶ GaugeBoard, as `cpu` and `memory`
//! ```
//!
//! Without the feature `monitor` nothing is measured. All else is there, so that an application builds either way.
//! Simulated hosts are not measured either.

#[cfg_attr(not(feature = "monitor"), allow(dead_code, reason = "only the free memory is read"))]
mod cgroup;
pub(super) mod free_memory;
#[cfg(feature = "monitor")]
mod host_sampler;
#[cfg(feature = "monitor")]
mod sysfs;
pub(crate) mod task;
#[cfg(any(test, feature = "monitor"))]
mod usage_source;

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

use serde::{Deserialize, Serialize};

use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;

/// One measurement of a host's CPU and memory usage, in percent of the resources available to this process. Returned by
/// [`Cluster::usage`](crate::Cluster::usage).
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Usage {
    /// The time of the measurement, by this host's wall clock.
    #[serde(rename = "at_ms")]
    pub at: WallTime,
    /// CPU usage since the previous measurement. This is the higher of two percentages: the utilization of the cores
    /// that this process may run on, and the process's use of its cgroup CPU quota.
    pub cpu_percent: f32,
    /// Memory usage, in percent of the host's memory or of the cgroup limit, whichever percentage is higher.
    /// Immediately reclaimable memory, such as the page cache, does not count.
    pub memory_percent: f32,
}

/// The measurements of this host.
#[derive(Debug)]
pub(crate) struct HardwareMonitor {
    #[cfg_attr(not(feature = "monitor"), allow(dead_code, reason = "nothing is measured"))]
    capacity: usize,
    samples: Mutex<CpuAndMemorySamples>,
}

#[derive(Debug, Default)]
pub(crate) struct CpuAndMemorySamples {
    pub(crate) last: Option<Usage>,
    pub(crate) history: VecDeque<Usage>,
}

impl HardwareMonitor {
    /// An empty monitor that keeps at most `most` measurements.
    pub(crate) fn new(most: usize) -> Self {
        Self { capacity: most, samples: Mutex::default() }
    }

    #[cfg(any(test, feature = "monitor"))]
    fn record(&self, usage: Usage) {
        let mut measured = self.lock();
        measured.last = Some(usage);
        measured.history.push_back(usage);
        if measured.history.len() > self.capacity {
            measured.history.pop_front();
        }
    }

    /// A poisoned lock is safe to use: only whole samples are put in.
    pub(crate) fn lock(&self) -> MutexGuard<'_, CpuAndMemorySamples> {
        self.samples.lock().ignore_poison()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(wall_ms: u64) -> Usage {
        Usage { at: WallTime::from_millis(wall_ms), cpu_percent: 1.0, memory_percent: 2.0 }
    }

    #[test]
    fn the_oldest_samples_are_dropped_and_memory_grows_on_demand() {
        let monitor = HardwareMonitor::new(3);
        assert_eq!(monitor.lock().history.capacity(), 0);
        (0..5).for_each(|at| monitor.record(usage(at)));
        let measured = monitor.lock();
        assert_eq!(measured.history.iter().map(|usage| usage.at.as_millis()).collect::<Vec<_>>(), [2, 3, 4]);
        assert_eq!(measured.last, Some(usage(4)));
        assert!(HardwareMonitor::new(100_000).lock().history.capacity() == 0);
    }

    #[test]
    fn without_a_history_the_last_one_is_still_known() {
        let monitor = HardwareMonitor::new(0);
        monitor.record(usage(1));
        let measured = monitor.lock();
        assert_eq!((measured.last, measured.history.len()), (Some(usage(1)), 0));
    }

    #[cfg(feature = "monitor")]
    #[cfg(feature = "slow-tests")]
    #[tokio::test]
    async fn a_node_measures_its_host_unless_the_monitor_is_off() {
        use std::time::Duration;

        use crate::cluster::Cluster;
        use crate::configuration::MonitorConfig;

        const TIMEOUT: Duration = Duration::from_secs(20);
        let start = async |node: &str, monitor, peer: Option<&Cluster>| {
            let builder = Cluster::builder().name("monitor-unit").port(0).node(node).monitor(monitor);
            let builder = peer.into_iter().fold(builder, |builder, peer| builder.peer(peer.address()));
            let cluster = builder.start().await.unwrap();
            cluster.wait_ready(TIMEOUT).await.unwrap();
            cluster
        };
        let larry = start("larry", MonitorConfig { cpu_weight: 3.0, ..MonitorConfig::default() }, None).await;
        let moe = start("moe", MonitorConfig::OFF, Some(&larry)).await;
        let known = async {
            while moe.allocation_list().last().is_none_or(|load| load.score == 0.0) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, known).await.unwrap();
        let list = moe.allocation_list();
        assert_eq!((list[0].node.as_str(), list[0].parts.len()), ("moe", 0), "{list}");
        let (cpu, memory) = (list[1].part("cpu").unwrap(), list[1].part("memory").unwrap());
        assert!(cpu.weight == 3.0 && memory.weight == 1.0 && memory.value > 0.0, "{list}");
        assert_eq!(larry.usage().map(|usage| usage.memory_percent > 0.0), Some(true));
        assert!(!larry.usage_history().is_empty());
        assert_eq!((moe.usage(), moe.usage_history().len()), (None, 0));
    }
}
