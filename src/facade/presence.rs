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
//! A node shows an entry while its guard, a [`Tracked`], exists, and the node that tracks it is in the reader's view. A
//! node always shows its own entries. Reads are local and eventually consistent: a change reaches the other nodes as a
//! write to a table does, and [`wait_replicated`](crate::Cluster::wait_replicated) waits until they hold it. Nothing is
//! renewed, so entries cause no traffic at rest.
//!
//! | The node that tracks an entry | The other nodes |
//! |---|---|
//! | is killed | hide it when the node is Down: within milliseconds, and after [`linger`](PresenceConfig::linger) |
//! | is paused, cut off, or loses power | the same, but the node is Down only after some seconds |
//! | returns, also after its eviction | show it again; the application does nothing |
//! | leaves, is restarted, or is evicted | remove it at once |
//! | takes a [new replica id](crate::Event::ReplicaChanged) | show it under a new [`PresenceId`]: a leave and a join |
//!
//! [`Presence::watch`] returns the entries of a group and each later change of what this node shows, without a gap. A
//! reader that is too slow is told so. Changes that follow each other closely may arrive as one, so a short-lived entry
//! may never appear on another node.
//!
//! # What is not promised
//!
//! - **An entry is no lock.** Each side of a netsplit shows its own entries. Use a [role](crate::role) for work that
//!   runs once.
//! - **A node that returns is shown with the entries that it had**, until repair brings what it changed meanwhile.
//! - **Entries are not stored.** No data directory, export or [snapshot](crate::Cluster::snapshot) holds them.
//!
//! # Costs and limits
//!
//! Every node holds all entries, up to the [quota](PresenceConfig::quota). A node opens at most 64 presences, each with
//! any number of groups. A change costs only the watchers of its group.
//!
//! A removed entry leaves a tombstone, which is kept while a member is Down. At 250,000 tombstones that member is
//! evicted: with 1,000 removals a second, after four minutes. It can still return. When a member leaves or is evicted,
//! writes wait for about as long as it takes to insert one row for each of its entries, and to visit all other entries.
//!
//! Nodes that use other types for a name report [`Event::SchemaDiffers`](crate::Event::SchemaDiffers) for the table
//! `@NAME`, and leave out the entries that they cannot decode. Nodes of a release without presence hold and pass on the
//! entries. Beyond about 450,000 entries in one presence, these nodes get new ones by repair, which is slower.

pub use crate::patterns::{Presence, PresenceConfig, PresenceError, PresenceId, Tracked};
