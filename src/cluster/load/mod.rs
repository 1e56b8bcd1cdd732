//! How busy the nodes are: the measurements of this node's host, and the members ordered by the loads that they
//! published.

mod allocation;
mod least_requests;
mod monitor;

pub(crate) use allocation::LoadTracker;
pub use least_requests::Allocation;
pub use monitor::Usage;
pub(crate) use monitor::free_memory::{free_cgroup_memory_bytes, free_memory_bytes};
pub(crate) use monitor::{HardwareMonitor, task};
