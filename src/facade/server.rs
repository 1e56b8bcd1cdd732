//! Servers that keep their state in a table.
//!
//! A [`DistrServer`] answers one call at a time, and keeps what it must not forget in a replicated table. After a
//! failure, or on another node, a new server continues with that table. If you know Elixir: it is a `GenServer` whose
//! state survives its node.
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
//! The page of [the trait](DistrServer) shows how to fill a new table, follow its changes, and run long work.
//!
//! # Where it runs
//!
//! | Start it with | It runs | Call it with |
//! |---|---|---|
//! | [`Cluster::serve`] | on this node | the [`LocalServer`] that `serve` returns |
//! | [`Builder::server_kind`] and a role | where the role runs | [`Cluster::server`], on that node |
//! | [`Builder::reachable_server_kind`] and a role | where the role runs | [`Cluster::role`], from any node |
//!
//! For one server in the whole cluster, make it a [role](crate::role):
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
//! If a method returns an error or panics, the server is started again, with new fields and the same table. It answers
//! no call during the pause before that. A bad request should not cause a restart, so answer it with a [`Refusal`]. If
//! callers must tell several errors apart, make `Reply` a `Result` instead.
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
//! # Rules that surprise
//!
//! - **Two servers with the same table do not wait for each other.** Each updates the copy on its own node, so one
//!   update can overwrite another. If several nodes add to one number, use a [`Counter`].
//! - **A server can lose updates that it has answered.** When its role moves or its node leaves, the next server
//!   [continues from the last write](crate::guide). But a crash, a pause of its host or a network split can lose the
//!   last writes. A [saved entity](crate::entity) answers only after its state is saved.
//! - **The table is gone when all nodes have stopped**, unless it is [durable](ServerConfig::durable).
//! - **A failed call may have been carried out.** [`CallError`] says whether that is possible. A call never waits
//!   longer than its timeout.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::patterns::{
    DistrServer, LocalServer, Refusal, ServerConfig, ServerContext, ServerError, ServerResult, ServerState,
};
