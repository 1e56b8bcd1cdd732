//! Topics: cluster-wide publish/subscribe. A message published to a topic goes to its subscribers on all nodes.
//!
//! ```
//! # use std::time::Duration;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = unisono::Cluster::builder().name("doc-topics").port(0).start().await?;
//! # let timeout = Duration::from_secs(10);
//! cluster.wait_ready(timeout).await?;
//! let room = cluster.topic::<String>("room:7")?;
//! let mut lines = room.subscribe()?;
//! lines.ready(timeout).await?; // all nodes know the subscription
//!
//! room.publish(&"hello".to_owned())?; // never waits
//! room.publish_within(&"world".to_owned(), timeout).await?; // backpressure: waits for slow subscribers
//!
//! while let Some(line) = lines.next().await {
//!     match line {
//!         Ok(line) if line == "world" => break,
//!         Ok(line) => println!("{line}"),
//!         Err(missed) => println!("{missed}"), // messages were missed: resync, for example from a table
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Guarantees
//!
//! - **Delivery is at-most-once, and ordered per publishing node.** There is no ordering across nodes or across topics.
//! - **Every lost message is reported**, once [`Subscription::ready`] has returned. After a loss, the subscriber
//!   receives a [`Missed`] notification before that publishing node's next message, even if none follows.
//! - **A broken TCP connection loses no messages**, as long as neither node considers the other Down.
//! - **Messages published before [`Cluster::leave`] are delivered.** A leaving node waits up to two seconds for
//!   delivery; after that, subscribers receive a `Missed` notification.
//!
//! # Caveats
//!
//! - **A topic keeps no history.** A subscriber does not receive messages published before it subscribed, or while its
//!   node was Down.
//! - **[`Topic::publish`] does not wait for a slow subscriber.** When the unread messages exceed the subscriber's
//!   [capacity](Subscription::with_capacity), the oldest are dropped. [`Topic::publish_within`] applies backpressure:
//!   it waits for slow subscribers. Messages sent with `publish_within` are dropped only if plain `publish` calls
//!   overflow the subscriber's buffer.
//! - **[`Missed::Unknown`] does not prove that messages were lost.** When a member goes Down, the subscribers of all
//!   topics receive `Missed::Unknown`, because that member may just have published something.
//! - **Once a node calls `leave`, the delivery guarantees no longer cover its publishers and subscribers.** Messages
//!   that a role publishes while stopping are still sent, but the last ones can be lost silently.
//! - **A message is limited to 64 KiB**, and message types have the same restrictions as call types; see
//!   [`RoleProtocol`](crate::role::RoleProtocol#limits).

#[cfg(doc)]
use crate::Cluster;

pub use crate::patterns::{Missed, PublishOutcome as Sent, Subscription, Topic, TopicError};
