//! Servers that keep their state in a table.
//!
//! A [`DistrServer`] answers calls one after the other. Calls, answers and rows have the types that it declares. What
//! it must not forget is in a replicated table: after a failure, or on another node, it goes on from there. If you know
//! Elixir: it is a `GenServer` whose state survives its node.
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
//! # Fail one call
//!
//! An error restarts the server. A bad request must not do that, so answer it with a [`Refusal`]. If callers have to
//! tell several errors apart, let `Reply` be a `Result` instead.
//!
//! ```
//! use unisono::server::{Refusal, ServerConfig, ServerContext, ServerResult};
//! use unisono::{Cluster, DistrServer, Lww, error::CallError};
//!
//! struct Prices;
//!
//! impl DistrServer for Prices {
//!     const NAMED: bool = true; // the types may change in an update: see `versions`
//! #   type Call = String; type Reply = (); type Cast = (); type Key = String; type Value = Lww<u32>;
//! #   fn config(&self) -> ServerConfig { ServerConfig::new("prices") }
//!     async fn handle_call(&mut self, cents: String, context: &ServerContext<Self>) -> ServerResult {
//!         let cents: u32 = cents.parse().map_err(Refusal::new)?; // fails this call
//!         context.table().insert("hour", &cents)?; // an error here restarts the server
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = Cluster::builder().name("doc-refusal").port(0).start().await?;
//! # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! let prices = cluster.serve(|| Prices)?;
//! assert!(matches!(prices.call("free".into()).await, Err(CallError::Refused { .. })));
//! prices.call("250".into()).await?;
//! assert_eq!(prices.starts(), 1);
//! # Ok(())
//! # }
//! ```
//!
//! # Where it runs
//!
//! | Start it with | It runs | Call it with |
//! |---|---|---|
//! | [`Cluster::serve`] | on this node | the [`LocalServer`] that `serve` returns |
//! | [`Builder::server_kind`] and a role | where the role runs | [`Cluster::server`], on that node |
//! | [`Builder::reachable_server_kind`] and a role | where the role runs | [`Cluster::role`], from any node |
//!
//! # Rules that surprise
//!
//! - **If a method returns an error, the server is started again** after a pause, with new fields and the same table.
//!   The pause grows with each failure, and no call is answered in it. To fail one call only, return a [`Refusal`].
//! - **Two servers with one table do not wait for each other.** Each node updates its own copy. For a number to which
//!   several nodes add, use a [`Counter`]; for one server in the whole cluster, use a role.
//! - **A server that is a role goes on from its last row after a move or a leave**, but perhaps not after a crash: the
//!   last writes may be lost with the node. See [`guide`](crate::guide#what-is-promised-of-roles). A pause of its host
//!   or a split can lose answered updates too, [as for an entity](crate::entity#what-state-in-a-table-risks).
//! - **`created` fills a new table on one node of the cluster**, not on each. After a network split, both sides may
//!   have done it: see [When the table is new](DistrServer#when-the-table-is-new). After a stop of all nodes it runs
//!   again, unless the table is [durable](ServerConfig::durable).
//! - **A call never waits longer than its timeout.** [`CallError`] says whether it may have been carried out.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::patterns::{
    DistrServer, LocalServer, Refusal, ServerConfig, ServerContext, ServerError, ServerResult, ServerState,
};
