//! How busy the nodes are: the measurements of this node's host, and the members ordered by the loads that they
//! published.

mod allocation;
mod monitor;

pub(super) use allocation::LoadTracker;
pub use monitor::Usage;
pub(super) use monitor::free_memory::free_memory_bytes;
pub(super) use monitor::{HardwareMonitor, task};
