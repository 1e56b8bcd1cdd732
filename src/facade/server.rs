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
//! # Replies
//!
//! **A reply waits until the server's writes so far are on another member**, and on the host's disk if the table is
//! [durable](ServerConfig::durable). The server handles further messages meanwhile. A caller's node holds the call's
//! writes when the call returns. So on three or more members, no single crash or freeze loses an acknowledged update.
//!
//! A node that sees no other member replies without a copy. At the start of a partition, replies therefore stall until
//! the unreachable members are Down. While the disk fails, calls behind an uncommitted write fail, and a server role
//! moves to a host whose disk works. [`ServerConfig`] can switch off either wait.
//!
//! If another instance of a singleton has written during a partition, the surviving instance is rebuilt from the table,
//! without `terminate`.
//!
//! # Fail one call
//!
//! If a server method returns an error or panics, the server restarts with fresh in-memory state and the same table.
//! It answers no calls during the restart backoff. So reject a bad request with a [`Refusal`], or make `Reply` a
//! `Result`. A write that exceeds a size limit or the quota also fails only its message, if you return its error.
//!
//! # Caveats
//!
//! - **Two servers that share a table do not coordinate their writes**, nor do the instances on two sides of a
//!   partition. One update can overwrite another, unless the table merges them, as a [`Counter`] does.
//! - **A full-cluster shutdown loses the server's table**, unless the table is durable.
//! - **A failed call may still have changed the table**; [`CallError`] tells you whether that is possible.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};

pub use crate::patterns::{
    DistrServer, LocalServer, Refusal, ServerConfig, ServerContext, ServerError, ServerResult, ServerState,
};
