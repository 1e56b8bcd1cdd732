//! Servers that keep their state in a table: [`DistrServer`].
//!
//! ```text
//!   Cluster::serve ──▶ supervise ──┐ restarts after a pause       Builder::server_kind ──▶ role ──┐ the role restarts
//!                                  ├──────────────────────────────────────────────────────────────┘
//!                                  ▼
//!   run_distr_server_without_restart: ready ─▶ created? ─▶ init ─▶ one message or change at a time ─▶ terminate
//!                    ▲                             │                    ▲
//!     DistrServerStateAndMailbox            table_creation              └── Table, Watch
//!                    ▲                     _tables, @creating
//!               LocalServer
//! ```
//!
//! Calls and casts of the application and changes of the table come in. Answers go out. Each has the type that the
//! server declares. A [`LocalServer`] shares a `DistrServerStateAndMailbox` with the server: its state, and the mailbox
//! of its current start. Each start has its own mailbox. When a start ends, the calls in its mailbox are answered with
//! an error. `table_creation` decides on which node a table is created, only by the rows of two system tables.
//!
//! `replies` holds each answer until the writes before it are safe, and `duplicates` decides when a singleton is
//! rebuilt. `DESIGN.md` has their rules.

mod behaviour;
mod config;
mod context;
mod creation_records;
mod down;
mod duplicates;
mod endpoint;
mod error;
mod handle;
mod message_loop;
mod node_servers;
mod receiver;
mod registry;
mod replies;
mod restarts;
mod role;
mod run;
mod state;
mod supervise;
mod table_creation;
mod weak_map;

pub use behaviour::{DistrServer, ServerError, ServerResult};
pub use config::ServerConfig;
pub use context::ServerContext;
#[cfg(feature = "internals")]
pub use creation_records::read_creations;
pub(crate) use down::{DownServer, DownServers};
pub use error::{CallError, CastError, Refusal, ServeError, ServerLookupError, StopError};
pub use handle::LocalServer;
pub(crate) use role::{role_message_source_factory, run_server_as_role};
pub use state::ServerState;
