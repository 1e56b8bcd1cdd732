//! Servers: actors that keep their state in a replicated table.
//!
//! A [`DistrServer`] handles one call at a time, and keeps its lasting state in a replicated table. After a failure or
//! a move to another node, a new server instance continues from that table. In Elixir terms, a `DistrServer` is a
//! `GenServer` whose state survives node failure.
//!
//! ```
//! # use std::time::Duration;
//! use unisono::{Cluster, DistrServer, Lww, server::{ServerConfig, ServerContext, ServerResult}};
//!
//! /// Counts the cars that passed each gate.
//! struct Passages;
//!
//! impl DistrServer for Passages {
//!     type Call = String; // a gate
//!     type Reply = u64; // how many cars have passed it
//!     type Cast = ();
//!     type Key = String;
//!     type Value = Lww<u64>;
//!
//!     fn config(&self) -> ServerConfig {
//!         ServerConfig::new("passages")
//!     }
//!
//!     async fn handle_call(&mut self, gate: String, context: &ServerContext<Self>) -> ServerResult<u64> {
//!         let passed = context.table().update(&gate, |passed| Some(passed.unwrap_or(0) + 1))?;
//!         Ok(passed.unwrap_or(0))
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let larry = Cluster::builder().name("doc-servers").port(0).node("larry").start().await?;
//! # larry.wait_ready(Duration::from_secs(10)).await?;
//! # let gary = Cluster::builder().name("doc-servers").port(0).peer(larry.address()).node("gary").start().await?;
//! # gary.wait_ready(Duration::from_secs(10)).await?;
//! # larry.wait_until(|_| larry.active_nodes().len() == 2, Duration::from_secs(10)).await?;
//! // `larry` and `gary` are the `Cluster` handles of two ready nodes.
//! let at_larry = larry.serve(|| Passages)?;
//! assert_eq!(at_larry.call("gate-1".into()).await?, 1);
//! larry.converged().await?;
//!
//! let at_gary = gary.serve(|| Passages)?; // the same table, on another node
//! assert_eq!(at_gary.call("gate-1".into()).await?, 2);
//! # Ok(())
//! # }
//! ```
//!
//! The [`DistrServer`] page shows how to initialize a new table, watch it for changes, and run long tasks.
//!
//! # Where a server runs
//!
//! | Start the server with | The server runs | Call the server with |
//! |---|---|---|
//! | [`Cluster::serve`] | on this node | the [`LocalServer`] that `serve` returns |
//! | [`Builder::server_kind`] and a role | on the role's node | [`Cluster::server`], only from the role's node |
//! | [`Builder::reachable_server_kind`] and a role | on the role's node | [`Cluster::role`], from any node |
//!
//! To run a server as a cluster-wide singleton, make it a [role](crate::role):
//!
//! ```
//! # use unisono::{Cluster, DistrServer, Lww, RoleSpec, server::{ServerConfig, ServerContext, ServerResult}};
//! # struct Passages;
//! # impl DistrServer for Passages {
//! #     type Call = String; type Reply = u64; type Cast = (); type Key = String; type Value = Lww<u64>;
//! #     fn config(&self) -> ServerConfig { ServerConfig::new("passages") }
//! #     async fn handle_call(&mut self, gate: String, context: &ServerContext<Self>) -> ServerResult<u64> {
//! #         Ok(context.table().update(&gate, |passed| Some(passed.unwrap_or(0) + 1))?.unwrap_or(0))
//! #     }
//! # }
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = Cluster::builder()
//!     # .name("doc-server-role").port(0)
//!     .reachable_server_kind("passages", |_| Passages)
//!     .role(RoleSpec::new("passages"))
//!     .start()
//!     .await?;
//! cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! assert_eq!(cluster.role::<Passages>("passages").call("gate-1".into()).await?, 1); // on any node
//! # Ok(())
//! # }
//! ```
//!
//! # Fail one call
//!
//! If a server method returns an error or panics, the server restarts with fresh in-memory state and the same table.
//! The server answers no calls during the restart backoff. A bad request should not cause a restart, so reject it with
//! a [`Refusal`]. If callers must distinguish several errors, make `Reply` a `Result` instead.
//!
//! # Caveats
//!
//! - **Two servers that share a table do not coordinate their writes**: each updates its local replica, so one update
//!   can overwrite another. If several nodes increment one number, use a [`Counter`].
//! - **A server can lose acknowledged updates.** After a graceful handover (the role moves, or its node leaves), the
//!   next instance [continues from the last write](crate::guide#role-guarantees). So it does after a
//!   [frozen host](crate::guide#paused-processes) resumes. But a crash, a freeze or a network partition can lose writes
//!   that have reached no other member. In contrast, a [saved entity](crate::entity) replies only after its state is
//!   saved.
//! - **A full-cluster shutdown loses the server's table**, unless the table is [durable](ServerConfig::durable).
//! - **A failed call may still have executed**; [`CallError`] tells you whether that is possible. A call never waits
//!   longer than its timeout.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};

pub use crate::patterns::{
    DistrServer, LocalServer, Refusal, ServerConfig, ServerContext, ServerError, ServerResult, ServerState,
};
