//! Runs one workload of a simulated fleet, and prints its figures.

#[path = "../../../../../tests/workloads/fleet.rs"]
mod workloads;

use anyhow::Result;
use unisono::testkit::TestCluster;

use super::{answer, unknown};

/// The first argument of such a process. The workload and its size follow.
pub const FLAG: &str = "--fleet";
/// The path to which cachegrind writes its count. Without it, the cost is processor time in nanoseconds.
pub const COUNT_VARIABLE: &str = "VERSUS_COUNT_FILE";

/// Cachegrind writes its count only when a process ends, so a copy of this one does that.
fn cost_so_far(_: &TestCluster) -> u64 {
    let Ok(path) = std::env::var(COUNT_VARIABLE) else {
        return cpu_time::ThreadTime::now().as_duration().as_nanos() as u64;
    };
    // SAFETY: the child only exits, and `waitpid` accepts a null pointer.
    unsafe {
        match libc::fork() {
            0 => libc::_exit(0),
            child => assert!(child > 0 && libc::waitpid(child, std::ptr::null_mut(), 0) == child),
        }
    }
    let counts = std::fs::read_to_string(path).expect("cachegrind has written its file");
    counts.rsplit_once("summary:").and_then(|(_, total)| total.trim().parse().ok()).expect("it ends with the total")
}

pub fn run(workload: &str, size: &str) -> Result<()> {
    let size: u64 = size.parse()?;
    TestCluster::run(1, |cluster| async move {
        answer(&match workload {
            "loads" => vec![workloads::uneven_loads(cluster, cost_so_far, size).await],
            "start" => vec![workloads::start_and_balance(cluster, cost_so_far, size).await],
            "loss" => vec![workloads::packet_loss(cluster, cost_so_far, size).await],
            "deployment" => vec![workloads::rolling_deployment(cluster, cost_so_far, size).await],
            "failover" | "handover" => vec![workloads::handover(cluster, size, workload == "failover").await],
            "leaves" => vec![workloads::leaves(cluster, size).await],
            "one-misses" => workloads::lost_last_row(cluster, size, 1).await.into(),
            "half-miss" => workloads::lost_last_row(cluster, size, size as usize / 2).await.into(),
            _ => return Err(unknown(workload)),
        })
    })
}
