//! Three everyday programs: leader election, a distributed cache and a rate limiter.
//!
//! Each recipe is a file in `examples/recipes`, which the tests run through a network partition and a crash.
//!
//! # Leader election
//!
//! A [role](crate::role) with one instance is a cluster singleton, and its node is the leader. This leader runs a cron
//! task on a [timer](crate::timer). Add the dependencies with `cargo add croner chrono`.
//!
//! ```
#![doc = include_str!("../../examples/recipes/leader_election.rs")]
//! ```
//!
//! - **If the leader crashes**, another node takes over, and runs the latest due *slot* (scheduled time), unless that
//!   slot is marked as done. A slot can therefore run twice, so the database uses the slot as an idempotency key.
//! - **In a network partition**, only the side with a majority of the voters has a leader. Without
//!   [`PartitionPolicy::Majority`], each side has its own leader (split brain).
//! - **A deposed leader may still write**, because it was frozen or its request was delayed. Once the new leader has
//!   written, the database rejects the deposed leader's requests, which carry a lower [`FencingToken`].
//!
//! # A cache
//!
//! Every node holds every entry, so a hit is a local read.
//!
//! ```
#![doc = include_str!("../../examples/recipes/cache.rs")]
//! ```
//!
//! **Do not invalidate with [`Table::remove`]**, which only removes the writes that its node has already received: a
//! write that is still replicating can survive on all nodes. Inserting `None` is an ordinary write, so last-writer-wins
//! lets it replace every earlier value.
//!
//! - **In a network partition**, each side serves its own entries, and misses the other side's invalidations. When the
//!   partition heals, the write with the later timestamp wins.
//! - **If a node crashes**, the other nodes keep its entries. An invalidation that the node has not yet replicated is
//!   lost; to prevent that, await [`Cluster::wait_replicated`] after `invalidate`.
//! - **A cache fill that races with an invalidation leaves a stale value until the TTL expires**: a node loads the old
//!   value before the invalidation, and caches it afterwards. Choose a TTL for which you can tolerate a stale value.
//!
//! # A rate limiter
//!
//! This fixed-window limiter allows each client 100 requests in 20 seconds, across all nodes. Each node decides
//! locally, without a network round trip.
//!
//! ```
#![doc = include_str!("../../examples/recipes/rate_limiter.rs")]
//! ```
//!
//! - **The limit is approximate.** A client can exceed the limit, because other nodes' counts arrive with replication
//!   lag. For an exact limit, count in a [saved entity](crate::entity) with `Majority`, which costs a call per request.
//! - **In a network partition**, each side enforces the limit separately, so two sides allow up to twice the limit.
//!   When the partition heals, both sides' counts are summed.
//! - **If a node crashes**, the requests that it has replicated still count until their window expires.
//!
//! # Table idioms
//!
//! Tables have no methods for retain, insert-if-absent or a prefix scan, because each takes one line. None of these
//! idioms is atomic across nodes: if two nodes insert an absent key concurrently, both succeed and the later write
//! wins.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = unisono::Cluster::builder().name("doc-idioms").port(0).start().await?;
//! # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! let cars = cluster.table::<String, unisono::Lww<u32>>("cars")?; // the level of each car
//! # cars.insert_many([("A-1", 1), ("B-1", 0), ("B-2", 2), ("C-1", 3)].map(|(key, level)| (key.to_owned(), level)))?;
//!
//! // Retain the cars above level 0.
//! cars.remove_many(cars.select(|_, level| *level == 0).iter().map(|(plate, _)| plate))?;
//!
//! // Insert if absent.
//! cars.update("B-3", |level| level.or(Some(4)))?;
//! # assert_eq!(cars.update("B-2", |level| level.or(Some(4)))?, Some(2));
//!
//! // Scan by prefix. Keep `ordered` for later scans: creating it reads all rows.
//! let ordered = cars.ordered();
//! let found = ordered.range("B-".to_owned()..).take_while(|(plate, _)| plate.starts_with("B-"));
//! # assert_eq!(found.collect::<Vec<_>>(), [("B-2".to_owned(), 2), ("B-3".to_owned(), 4)]);
//! # Ok(())
//! # }
//! ```

#[cfg(doc)]
use crate::{Cluster, Table, role::FencingToken, role::PartitionPolicy};
