//! Starts the processes of one round, gives them commands, counts what they cost, and ends them.

mod child;
mod counters;
mod fleet;
mod node;
mod server;

pub use child::{check_interruption, prepare, sleep};
pub use counters::{Cost, SystemCalls};
pub use fleet::Fleet;
pub use node::{Node, TimedOut};
pub use server::Server;

/// The conditions of one round.
#[derive(Clone)]
pub struct Lab {
    /// Whether system calls and allocations are counted. That takes time.
    pub is_counting: bool,
    pub is_smoke: bool,
    /// Whether each sync of a file takes 2 ms longer.
    pub has_slow_syncs: bool,
    /// The program of [`Side::Baseline`](crate::sides::Side::Baseline).
    pub baseline: Option<std::path::PathBuf>,
}

impl Lab {
    /// The size to use in place of `size`.
    pub fn size(&self, size: u64) -> u64 {
        if self.is_smoke { size.div_ceil(10).max(size.min(3)) } else { size }
    }
}
