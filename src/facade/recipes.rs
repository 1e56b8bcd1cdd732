//! Everyday programs: leader election, a cache, a rate limiter, sessions, a client pool and a connection registry.
//!
//! Each recipe is a file in `examples/recipes`, which the tests run through a network partition and a crash.
//!
//! # Leader election
//!
//! A [role](crate::role) with one instance is a cluster singleton, and its node is the leader. This leader runs a cron
//! [timer](crate::timer). Run `cargo add jiff tracing` and `cargo add croner --no-default-features -F jiff`.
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
//! - **If the database holds a token that this cluster never issued**, as after a blue-green rollback, the leader logs
//!   an error and fails after five minutes. Its restart gets a higher token. Two live clusters on one database
//!   therefore take turns, and each is fenced for five minutes at a time.
//! - **Killed voters that never return still count.** If half of them are replaced under new names, there is no leader
//!   until you run `unisono forget` for them. Keep node names stable, or shut nodes down gracefully.
//! - **A slot within a full-cluster restart is skipped**, unless the nodes have [data directories](crate::storage).
//!
//! In SQL, store `token.to_string()`: its 32 hexadecimal digits sort like the token. Begin the transaction with this
//! statement, and roll back if it changes no row:
//!
//! ```sql
//! UPDATE fences SET token = $1 WHERE name = 'report' AND token <= $1; -- token CHAR(32) COLLATE "C"
//! ```
//!
//! # A cache
//!
//! Each node keeps its values in [`moka`](https://docs.rs/moka), and only the invalidations replicate. A value is
//! cached under the key's latest invalidation, so no watcher is needed, and none can lag. Run
//! `cargo add moka -F future`.
//!
//! ```rust,ignore
#![doc = include_str!("../../examples/recipes/cache.rs")]
//! ```
//!
//! - **Each node loads each key itself.** If loads are expensive and the values are few and below 64 KiB, share them in
//!   a table with a [TTL](crate::TableConfig::ttl) instead. Invalidate such an entry by inserting `None`:
//!   [`Table::remove`] misses a write that is still replicating.
//! - **An invalidation during a load** hides the loaded value from later callers.
//! - **In a network partition**, each side misses the other side's invalidations until the partition heals.
//! - **If a node crashes**, an invalidation that it has not yet replicated is lost. To prevent that, await
//!   [`Cluster::wait_replicated`] after `invalidate`.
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
//! - **A window's edge lets twice the limit through**: the rest of one window's requests, and all of the next one's.
//! - **Each client costs about 360 bytes on every node.** With IPv4 addresses as keys, the quota holds about 45,000
//!   clients.
//! - **In a network partition**, each side enforces the limit separately, so two sides allow up to twice the limit.
//!   When the partition heals, both sides' counts are summed.
//! - **If a node crashes**, the requests that it has replicated still count until their window expires.
//!
//! # Sessions
//!
//! A session ends 20 minutes after its last visit, and 12 hours after the login. Each write to a row overwrites
//! concurrent ones, so the renewals have a table of their own.
//!
//! ```
#![doc = include_str!("../../examples/recipes/sessions.rs")]
//! ```
//!
//! - **A renewal undoes neither a logout nor an edit**, even across a partition.
//! - **In a network partition**, the other side accepts a session until the logout reaches it.
//! - **An edit that is concurrent with a logout** restores the data, so with a concurrent visit it restores the
//!   session. If that matters, keep what users edit in another table, and never write `data` after the login.
//!
//! # A client pool
//!
//! Each server publishes its address and readiness through [presence](crate::presence), and a
//! [`tower`](https://docs.rs/tower) balancer follows them. Run `cargo add futures-util tower -F tower/balance`.
//!
//! ```rust,ignore
#![doc = include_str!("../../examples/recipes/client_pool.rs")]
//! ```
//!
//! A server calls `endpoints.track("api", &(address, true))`. A client passes the boxed stream to
//! `Balance::new(PendingRequestsDiscover::new(stream, CompleteOnResponse::default()))`.
//!
//! - **A hung or leaving node keeps its entry**, so `usable` checks the member too. To prefer a zone, read
//!   [`Member::labels`](crate::Member::labels) there.
//! - **To route by key**, pass the nodes of `usable` to [`rendezvous_ranking`](crate::role::rendezvous_ranking).
//!   [`Cluster::rendezvous_ranking`] still includes a leaving node.
//! - **Requests to a crashed server fail** until its node is Down, so retry those that are idempotent.
//!
//! # A connection registry
//!
//! Devices connect to any node. A [unique entry](crate::presence#unique-entries) says where each one is, and a
//! [saved entity](crate::entity) whether it counts as online. Your listener calls `serve` for each socket.
//!
//! ```
#![doc = include_str!("../../examples/recipes/connection_registry.rs")]
//! ```
//!
//! - **A device is offline after a minute without a connection**, and has that minute again after a failover or a
//!   full-cluster restart. An alarm in the shadow would be overdue after the restart, and fire at once.
//! - **In a network partition**, each side marks the other side's devices as offline, until the partition heals.
//! - **A command runs at most once.** One that fails may have reached the device.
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
