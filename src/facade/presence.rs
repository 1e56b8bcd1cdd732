//! Presence tracks who is online. An entry belongs to a group, and lasts until you drop its guard or its node stops.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = unisono::Cluster::builder().name("doc-presence").port(0).start().await?;
//! use unisono::presence::Presence;
//!
//! cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! let online: Presence<String, String> = cluster.presence("online")?; // room and user
//! let entry = online.track("lobby", &"ada".to_owned())?; // keep this guard with the connection
//!
//! let (present, mut changes) = online.watch("lobby"); // on any node
//! assert_eq!(present, [(entry.id(), "ada".to_owned())]);
//!
//! drop(entry); // or its node dies
//! let change = changes.next().await.ok_or("the node has stopped")??;
//! assert_eq!((change.old, change.new), (Some("ada".to_owned()), None));
//! # Ok(())
//! # }
//! ```
//!
//! # Guarantees
//!
//! An entry is visible while its guard, a [`Tracked`], exists and the tracking node is in the
//! [membership view](crate::member). A node always sees its own entries. Reads are local, and changes replicate like
//! table writes. Unchanged entries cause no network traffic.
//!
//! | If the node that tracks an entry | The other nodes |
//! |---|---|
//! | is killed | hide the entry, [usually](crate::member) within milliseconds |
//! | freezes, is partitioned, or loses power | hide the entry after a few seconds |
//! | becomes reachable again, even after its eviction | show the entry again automatically |
//! | leaves, is restarted, or is evicted | remove the entry immediately |
//!
//! To keep entries visible during a short outage, set [`linger`](PresenceConfig::linger).
//!
//! # Unique entries
//!
//! [`register`](Presence::register) adds an entry that replaces the earlier one of its key, such as the connection of a
//! device. [`lookup`](Presence::lookup) returns its value and node. The recipes have
//! [a connection registry](crate::recipes#a-connection-registry).
//!
//! - **The latest registration wins on every node.** One that has seen another always beats it, whatever the clocks
//!   say. Concurrent ones are ordered like writes to an [`Lww`](crate::Lww) row.
//! - **An entry has [lost](Registration::lost) once its own node has seen a later one.** It never returns, even if the
//!   winner is dropped. An entry stays if its successor ends before it arrives, as during a partition.
//! - **In a network partition**, each side has its own winner. After the heal there is exactly one, unless all guards
//!   have lost.
//!
//! # Caveats
//!
//! - **A presence entry is not a distributed lock.** Each side of a network partition shows its own entries.
//! - **A node whose application hangs keeps its entries**, and [`Cluster::members`](crate::Cluster::members) may no
//!   longer list the node of a removed entry. The [client pool](crate::recipes#a-client-pool) handles both.
//! - **Rapid changes may be coalesced**, so a short-lived entry may never appear on another node.
//! - **A reconnected node's stale entries are visible** until its newer changes have replicated.
//! - **Entries are only in memory.** Every node holds all entries, up to a [quota](PresenceConfig::quota). No data
//!   directory, export or snapshot contains presence entries.
//! - **A node can open at most 64 `Presence` collections.** Each collection has any number of groups, so model a chat
//!   room as a group.

pub use crate::patterns::{Presence, PresenceConfig, PresenceError, PresenceId, Registered, Registration, Tracked};
