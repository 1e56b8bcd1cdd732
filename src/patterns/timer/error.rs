//! The errors of timers, and the limits that they name.

use crate::cluster::table::{TableError, WaitError, WriteError};
use crate::roles::RoleSpec;
use crate::time::WallTime;

/// Maximum number of timers that a cluster remembers. Those of removed roles and former members make room.
pub(super) const MAX_TIMERS: usize = 20_000;

/// An error from opening a [timer](crate::timer), or from recording a tick as done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TimerError {
    /// The timer's name is empty or too long.
    #[error("the timer name has {bytes} bytes; use 1 to {} bytes", RoleSpec::MAX_NAME)]
    #[non_exhaustive]
    Name {
        /// The name's length in bytes.
        bytes: usize,
    },
    /// The role already has this timer open on this node.
    #[error("the timer {name:?} of the role {role:?} is already open; drop its `Ticks` first, or use another name")]
    #[non_exhaustive]
    InUse {
        /// The role's name.
        role: String,
        /// The timer's name.
        name: String,
    },
    /// The cluster already has the maximum of 20,000 timers, all of which belong to existing roles and nodes.
    #[error("a cluster can have at most {MAX_TIMERS} timers; remove unused timers with `Ticks::remove`")]
    TooMany,
    /// The schedule returned a next time that is not later than its input.
    #[error(
        "the schedule of the timer {name:?} does not advance after {after}; return a later time, or use a period of \
         at least 1 ms"
    )]
    #[non_exhaustive]
    NotAdvancing {
        /// The timer's name.
        name: String,
        /// The time that was passed to the schedule.
        after: WallTime,
    },
    /// The table that stores the timers' progress cannot be opened.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The timer's progress cannot be written to its table.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The tick is recorded as done in memory, but is not yet on disk.
    #[error(transparent)]
    Disk(#[from] WaitError),
}
