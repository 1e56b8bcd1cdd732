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
//! A *slot* is a scheduled time, and a *tick* asks the [role](crate::role) to do the work of one slot. The cluster
//! remembers the last slot that was done, and [`Cluster::timers`] shows it. For calendars and cron expressions, see
//! [`Schedule`].
//!
//! # The promise
//!
//! - **The newest due slot runs at least once**, as long as the role runs and a node remembers the timer. It is offered
//!   until you call [`Tick::done`], or until a newer slot is due.
//! - **Older slots are skipped**, for example after an outage. [`Tick::missed`] counts them.
//! - **No tick is early** by the time of the cluster, [`Cluster::now`]. The ticks of one instance never overlap.
//! - **A timer continues when its role [moves](crate::guide).** A tick that is done within the role's stop grace is not
//!   repeated.
//! - **A timer outlasts a stop of all nodes** if the role's nodes have a [data directory](crate::storage). Otherwise it
//!   starts anew with the next slot.
//!
//! # When a slot runs twice
//!
//! - The node crashes or pauses before its `done` has reached another node.
//! - Two instances run at once, during a network split or with [`MakeBeforeBreak`](Handover::MakeBeforeBreak).
//! - All nodes have stopped, and the disk of the first one to start lacks the last `done`.
//! - The time of the cluster is [corrected backwards](crate::Event::TimerRewound).
//!
//! If that would do harm, use [`Tick::slot`] as an idempotency key, for example in a unique column of your database. It
//! is the same on all nodes.
//!
//! # Several instances
//!
//! If a role has several instances, **each of them gets every slot**. Each then has its own timer, which belongs to the
//! name of its node. For work that should run once in the cluster, use a role with one instance.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, patterns::*, roles::*, time::WallTime};

pub use crate::patterns::{Every, Schedule, Tick, Ticks, TimerStatus};
