//! Who is online: entries in groups, each of which lives as long as its guard and its node.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = unisono::Cluster::builder().name("doc-presence").port(0).start().await?;
//! use unisono::presence::Presence;
//!
//! cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! let online: Presence<String, String> = cluster.presence("online")?.named(); // room and user
//! let entry = online.track("lobby", &"ada".to_owned())?; // keep it with the connection
//!
//! let (present, mut changes) = online.watch("lobby"); // on any node
//! assert_eq!(present, [(entry.id(), "ada".to_owned())]);
//!
//! drop(entry); // or its node dies
//! let change = changes.next().await.ok_or("the node has ended")??;
//! assert_eq!((change.old, change.new), (Some("ada".to_owned()), None));
//! # Ok(())
//! # }
//! ```
//!
//! # The promise
//!
//! A node shows an entry while its guard, a [`Tracked`], exists and the node that tracks it is in the
//! [view](crate::member). A node always shows its own entries. Reads are local, and a change reaches the other nodes as
//! a write to a table does. Entries that do not change cause no traffic.
//!
//! | If the node that tracks an entry | The other nodes |
//! |---|---|
//! | is killed | hide the entry [usually](crate::member) within milliseconds |
//! | is paused, is cut off, or loses power | hide it after some seconds |
//! | becomes reachable again, even after its eviction | show it again by themselves |
//! | leaves, is restarted, or is evicted | remove it at once |
//!
//! To keep entries visible during a short outage, set [`linger`](PresenceConfig::linger).
//!
//! # Rules that surprise
//!
//! - **An entry is not a lock.** Each side of a network split shows its own entries.
//! - **Quick changes may arrive as one**, so a short-lived entry may never appear on another node.
//! - **A node that returns is first shown with its old entries**, until its later changes have arrived.
//! - **Entries are only in memory.** Every node holds all of them, up to a [quota](PresenceConfig::quota). No data
//!   directory, export or snapshot contains them.
//! - **A node can open 64 presences.** Each has any number of groups, so make a chat room a group.

pub use crate::patterns::{Presence, PresenceConfig, PresenceError, PresenceId, Tracked};
