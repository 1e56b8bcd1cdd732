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
//! - **At most once, and in order for each publishing node.** Messages of different nodes, and of different topics,
//!   have no common order. There is no history: a subscriber does not get what was published before it came, or while
//!   its node was Down.
//! - **Every loss is reported.** A message that is published after [`Subscription::ready`] has returned arrives, or the
//!   subscriber gets [`Missed`], before any later message of that node. The report comes even if no message follows.
//! - **A broken connection loses nothing**, as long as neither node takes the other for Down.
//! - **[`Topic::publish_within`] loses nothing to slow subscribers**: it waits for them. Only a subscriber that
//!   [`Topic::publish`] overflows at the same time drops its oldest messages of both kinds.
//! - **One copy goes to each node that has subscribers**, and none to other nodes.
//! - **Topics take turns.** A call, or a message of a quiet topic, waits behind about 256 KiB of messages that are
//!   under way to the same node. A slow subscriber holds up only `publish_within` on its own topic.
//! - **Messages that are published before [`Cluster::leave`] arrive.** Leaving waits up to two seconds for them, and
//!   the subscribers get a report if that is not enough.
//!
//! | What happens | What the subscriber gets |
//! |---|---|
//! | it has more unread messages than its [capacity](Subscription::with_capacity) | [`Missed::Count`], for the oldest |
//! | 4 MiB of the topic wait for its node; [`Sent::refused`] tells the publisher | [`Missed::Count`] |
//! | a member goes Down | [`Missed::Unknown`], on every topic |
//! | that member returns, and has published on the topic meanwhile | another report |
//! | a message has another type | [`Missed::Undecodable`], if the bytes do not fit |
//!
//! # Rules that surprise
//!
//! - **[`Missed::Unknown`] does not prove a loss.** A member that crashes may have published its first message just
//!   before, so all subscribers are told. A member that leaves cleanly causes a report only on nodes that had no
//!   subscriber when it began to leave, or if its version has no topics. Such members neither publish nor subscribe,
//!   but they relay. A member that has published on tens of thousands of topics may, after it was Down, also cause
//!   reports on others.
//! - **A member that is Down reports its losses when it returns.** If it never returns, the report of its going Down is
//!   the only one, and later subscribers get none.
//! - **The promise ends when `leave` is called**, for publishers and subscribers on that node. What a role publishes
//!   while it ends is still sent, but the loss of the last of these messages is not reported.
//! - **A relay passes on 8 MiB a second.** If a link is broken and topics need more, calls over that relay wait too.
//! - **Messages have the [limits](crate::role::RoleProtocol#limits) of calls**, and at most 64 KiB.

#[cfg(doc)]
use crate::Cluster;

pub use crate::patterns::{Missed, PublishOutcome as Sent, Subscription, Topic, TopicError};
