//! Timers: scheduled work that a role runs once for the whole cluster, like a cron job.
//!
//! ```
//! # use std::time::Duration;
//! use unisono::{Cluster, RoleContext, RoleSpec, timer::Every};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let reporter = |context: RoleContext| async move {
//!     let mut ticks = context.ticks("report", Every::new(Duration::from_secs(3_600)))?;
//!     while let Some(tick) = ticks.next().await { // `None` once the role is asked to stop
//!         println!("the report of {}; {} were missed", tick.slot(), tick.missed());
//!         tick.done()?;
//!     }
//!     Ok(())
//! };
//! let builder = Cluster::builder().name("parking").role_kind("reporter", reporter).role(RoleSpec::new("reporter"));
//! # let cluster = builder.name("doc-timer").port(0).start().await?;
//! # cluster.wait_ready(Duration::from_secs(10)).await?;
//! # cluster.converged().await?;
//! # assert_eq!(cluster.timers()[0].name, "report");
//! # Ok(())
//! # }
//! ```
//!
//! A *slot* is a scheduled time, and a *tick* tells the [role](crate::role) to do one slot's work. The cluster records
//! each timer's last completed slot, which [`Cluster::timers`] shows. For calendars and cron expressions, see
//! [`Schedule`]. The [leader election](crate::recipes#leader-election) recipe runs a cron task with a fencing token.
//!
//! # Guarantees
//!
//! - **The latest due slot runs at least once**, as long as the role runs and some node still holds the timer's state.
//!   A slot's tick is redelivered until you call [`Tick::done`], or until a newer slot is due.
//! - **Missed slots are skipped**, for example after an outage. [`Tick::missed`] counts the skipped slots.
//! - **No tick fires early**, measured in cluster time ([`Cluster::now`]). The ticks of one role instance never
//!   overlap.
//! - **A timer continues when its role [moves](crate::guide#role-guarantees) to another node.** A tick that completes
//!   within the role's shutdown grace period is not repeated.
//! - **A timer survives a full-cluster restart** if the role's nodes have a [data directory](crate::storage). Without
//!   data directories, a restarted cluster forgets the timer's progress, and waits for the next scheduled time.
//!
//! # When a slot runs twice
//!
//! - The node crashes or freezes before its `Tick::done` has replicated to another node.
//! - Two instances run at once, during a network partition or with [`MakeBeforeBreak`](Handover::MakeBeforeBreak).
//! - The whole cluster restarts, and the first node to start lacks the last `Tick::done` on its disk.
//! - Cluster time is [corrected backwards](crate::Event::TimerRewound).
//!
//! If a duplicate run is harmful, use [`Tick::slot`] as an idempotency key, for example in a unique database column; it
//! is identical on all nodes.
//!
//! # Several instances
//!
//! If a role has several instances, **each instance gets every slot**. Each role instance has its own timer, keyed by
//! its node's name. For work that should run once per cluster, use a singleton role.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, patterns::*, roles::*, time::WallTime};

pub use crate::patterns::{Every, Schedule, Tick, Ticks, TimerStatus};
