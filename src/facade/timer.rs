//! Timers: work that a role does at scheduled times, once for the whole cluster.
//!
//! ```
//! # use std::time::Duration;
//! use unisono::{Cluster, RoleContext, RoleSpec, timer::Every};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let reporter = |context: RoleContext| async move {
//!     let mut ticks = context.ticks("report", Every::new(Duration::from_secs(3_600)))?;
//!     while let Some(tick) = ticks.next().await { // `None` once the role is asked to end
//!         println!("the report of {}; {} were missed", tick.slot(), tick.missed());
//!         tick.done()?;
//!     }
//!     Ok(())
//! };
//! let builder = Cluster::builder().role_kind("reporter", reporter).role(RoleSpec::new("reporter"));
//! # let cluster = builder.name("doc-timer").port(0).start().await?;
//! # cluster.wait_ready(Duration::from_secs(10)).await?;
//! # cluster.converged().await?;
//! # assert_eq!(cluster.timers()[0].name, "report");
//! # Ok(())
//! # }
//! ```
//!
//! A *slot* is a time of the [`Schedule`]. The [role](crate::role) supplies the node, the failover and the fencing
//! token. The cluster remembers the last slot that was done.
//!
//! # What is promised
//!
//! - **The newest due slot runs at least once**, as long as the role runs somewhere and any node remembers the timer.
//!   It is offered until [`Tick::done`] is called, or until a newer slot is due. A late tick is never too late.
//! - **Older slots are skipped and counted** in [`Tick::missed`]: after an outage, or after work that took longer than
//!   the period. There is no burst to catch up.
//! - **No tick is early**, by [`Cluster::now`]. That time follows the clocks of most members, so one
//!   wrong clock among three does no harm.
//! - **The ticks of one instance never overlap**, and it gets no slot at or before one that it knows as done.
//! - **[`Tick::slot`] is the same on all nodes.** Use it as the idempotency key of the work.
//! - **The last slot outlasts a failover.** When the role moves or its node leaves, a tick that is done within the stop
//!   grace is not repeated, within the limits of [any handover](crate::guide#what-is-promised-of-roles).
//! - **It outlasts a stop of all nodes if the nodes that run the role have a [data directory](crate::storage).** `done`
//!   reaches the disk within about 10 ms, and [`Tick::done_durable`] waits for that. Without a directory, the timer is
//!   a new one after such a stop: it begins with the next slot, and counts nothing as missed.
//!
//! # When a slot runs twice
//!
//! - The node crashes or pauses during the work, or before its `done` has reached another node.
//! - Two instances run: on both sides of a split, or in a handover with
//!   [`MakeBeforeBreak`](Handover::MakeBeforeBreak). [`PartitionPolicy::Majority`] stops the smaller side of a split
//!   once it has noticed.
//! - After a stop of all, the first node to start has a disk that lacks the last `done`.
//! - The time of the cluster is corrected back: see [`Event::TimerRewound`](crate::Event::TimerRewound).
//!
//! If that would do harm, let the resource refuse slots that it knows, for example with a unique column, and pass it
//! [`RoleContext::token`].
//!
//! # Several instances
//!
//! In a role with a count above 1, or [on every node](crate::role#a-role-on-every-node), **each instance gets every
//! slot**. Its timer belongs to the name of its node: it continues when the role starts again under that name, and is a
//! new one on any other node. For work that is to run once for the cluster, use a role with one instance.
//!
//! # Calendars
//!
//! A closure from a time to the first slot after it is a schedule too. For cron expressions and time zones, call a
//! crate such as `croner` or `jiff-cron` in it: convert [`WallTime::as_millis`] to the time type of that crate, ask for
//! the next occurrence *after* that time, and convert the answer with [`WallTime::from_millis`].
//!
//! ```
//! use unisono::{member::WallTime, timer::Schedule};
//!
//! const HOUR: u64 = 3_600_000;
//! let weekdays_at_six = |after: WallTime| {
//!     let days = (after.as_millis() / (24 * HOUR)..).filter(|day| (day + 3) % 7 < 5); // day 0 was a Thursday
//!     days.map(|day| WallTime::from_millis((24 * day + 6) * HOUR)).find(|slot| *slot > after)
//! };
//! let friday_noon = WallTime::from_millis(1_700_222_400_000);
//! assert_eq!(weekdays_at_six.next_after(friday_noon).unwrap().to_string(), "2023-11-20T06:00:00Z");
//! ```
//!
//! `None` ends the schedule. A slot that is not later than the given time is an error:
//! [`TimerError::NotAdvancing`].
//!
//! # Limits
//!
//! - **A cluster remembers 20,000 timers**, in the table `unisono.timers`; do not use that name. [`Cluster::timers`]
//!   lists them. A removed role keeps its timers, and continues them if it is added again. When the table is full, a
//!   new timer removes those of roles and nodes that no longer exist; if there are none, it fails with
//!   [`TimerError::TooMany`]. [`Ticks::remove`] removes one at once.
//! - Each tick is one write to that table, and a waiting timer wakes once a second.
//!
//! Nodes of release 0.1.0 can be members. They hold the table in memory.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, patterns::*, roles::*, time::WallTime};

pub use crate::patterns::{Every, Schedule, Tick, Ticks, TimerStatus};
