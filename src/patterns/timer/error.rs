//! The errors of timers, and the limits that they name.

use crate::cluster::table::{TableError, WaitError, WriteError};
use crate::roles::RoleSpec;
use crate::time::WallTime;

/// Maximum number of timers that a cluster remembers. Those of removed roles and former members make room.
pub(super) const MAX_TIMERS: usize = 20_000;

/// Why a timer cannot be opened, or a tick cannot be recorded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TimerError {
    /// The name is empty or too long.
    #[error("the timer name has {bytes} bytes; use 1 to {} bytes", RoleSpec::MAX_NAME)]
    #[non_exhaustive]
    Name {
        /// Its length.
        bytes: usize,
    },
    /// The role has opened this timer on this node already.
    #[error("the timer {name:?} of the role {role:?} is already open; drop its `Ticks` first, or use another name")]
    #[non_exhaustive]
    InUse {
        /// The role.
        role: String,
        /// The timer.
        name: String,
    },
    /// The cluster has 20,000 timers of existing roles and nodes.
    #[error("a cluster can have at most {MAX_TIMERS} timers; remove unused timers with `Ticks::remove`")]
    TooMany,
    /// The schedule returned a slot that is not later than the time that it was given.
    #[error(
        "the schedule of the timer {name:?} does not advance after {after}; return a later time, or use a period of \
         at least 1 ms"
    )]
    #[non_exhaustive]
    NotAdvancing {
        /// The timer.
        name: String,
        /// The time that the schedule was given.
        after: WallTime,
    },
    /// The table of the timers cannot be opened.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The row of the timer cannot be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The tick is recorded in memory, but not yet on the disk.
    #[error(transparent)]
    Disk(#[from] WaitError),
}
