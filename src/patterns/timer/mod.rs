//! Timers: ticks inside a role. The role supplies the host, the failover and the fencing token.
//!
//! ```text
//!   Schedule ── slots ──▶ Ticks::next ─▶ Tick ── done ──▶ row of the timer ─▶ all members, their disks
//!                              ▲                                │
//!                              └──── the last finished slot ────┘
//! ```
//!
//! No task runs here: the task of the role waits in `Ticks::next`. The rows are in an ordinary table, so nodes of every
//! release replicate them.

mod error;
mod open_timers;
mod rows;
mod schedule;
mod status;
mod ticks;

pub use error::TimerError;
pub(crate) use open_timers::OpenTimers;
pub use schedule::{Every, Schedule};
pub use status::TimerStatus;
pub use ticks::{Tick, Ticks};
