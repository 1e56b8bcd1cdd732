//! Topics: publish a message under a name, and all subscribers on all nodes get it.
//!
//! ```
//! # use std::time::Duration;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = unisono::Cluster::builder().name("doc-topics").port(0).start().await?;
//! # let timeout = Duration::from_secs(10);
//! cluster.wait_ready(timeout).await?;
//! let room = cluster.topic::<String>("room:7")?.named(); // the type may change in an update: see `versions`
//! let mut lines = room.subscribe()?;
//! lines.ready(timeout).await?; // in force on all nodes
//!
//! room.publish(&"hello".to_owned())?; // never waits
//! room.publish_within(&"world".to_owned(), timeout).await?; // waits until all subscribers have room
//!
//! while let Some(line) = lines.next().await {
//!     match line {
//!         Ok(line) if line == "world" => break,
//!         Ok(line) => println!("{line}"),
//!         Err(missed) => println!("{missed}"), // read the state again, for example from a table
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # The promise
//!
//! - **Messages arrive at most once, and in order for each publishing node.** Messages of different nodes or different
//!   topics have no common order.
//! - **Every loss is reported**, once [`Subscription::ready`] has returned. The subscriber gets [`Missed`] before any
//!   later message of the same node, and also if no message follows.
//! - **A broken connection loses nothing**, as long as neither node considers the other Down.
//! - **Messages that are published before [`Cluster::leave`] arrive.** The node waits up to two seconds for them. If
//!   that is not enough, the subscribers get a report.
//!
//! # Rules that surprise
//!
//! - **There is no history.** A subscriber does not get what was published before it subscribed, or while its node was
//!   Down.
//! - **[`Topic::publish`] does not wait for a slow subscriber.** When the unread messages exceed the subscriber's
//!   [capacity](Subscription::with_capacity), the oldest ones are dropped. [`Topic::publish_within`] waits instead. Its
//!   messages are dropped only if `publish` overflows the same subscriber.
//! - **[`Missed::Unknown`] does not prove a loss.** When a member goes Down, the subscribers of all topics get this
//!   report, because that member may just have published something.
//! - **The promise ends when a node calls `leave`**, for its publishers and its subscribers. What a role publishes
//!   while it ends is still sent, but the last of these messages can be lost without a report.
//! - **A message has at most 64 KiB**, and its type has the same [limits](crate::role::RoleProtocol#limits) as that of
//!   a call.

#[cfg(doc)]
use crate::Cluster;

pub use crate::patterns::{Missed, PublishOutcome as Sent, Subscription, Topic, TopicError};
