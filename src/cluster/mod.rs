//! The public API: what an application holds.
//!
//! ```text
//!   Config ─▶ Builder ── start ──▶ Cluster ─┬─ status, members, roles, events       what this node sees
//!                                           ├─ Table<K, T> ─ Watch, Index           reads and writes, on the store
//!                                           ├─ signals, allocate                    how busy the nodes are
//!                                           ├─ wait_ready, wait_until               waits for a status
//!                                           ├─ converged, wait_replicated,          commands to the engine
//!                                           │  stats, leave
//!                                           └─ snapshot ─▶ ClusterSnapshot          all of it, as plain data
//!   RoleFactories ─▶ FactoryRoleRunner ─▶ RoleContext ─▶ tasks of the application
//!   RoleRef, NodeRef ─▶ calls, casts ─▶ Mailbox of a role, handlers     on any node
//!   DistrServer ─▶ LocalServer ─▶ calls, casts, answers
//! ```
//!
//! Calls of the application come in, typed answers go out. Lower modules decide what is agreed, which node hosts which
//! role, and which write wins. One distributed protocol runs here: `server::table_creation` chooses the node that
//! creates the table of a server, by Lamport's mutual exclusion over replicated rows. Retries of messages and restarts
//! of servers that are not roles are also decided here, by each node alone.
//!
//! The parts, from the ground up; each imports only those before it: `config`, `table`, `messaging`, `load`, `node`
//! (what all handles to one node share), `handle` (`Cluster`), `presence`, `topic`, `role`, `timer`, `entity`,
//! `server`, `start` (`Builder`), `metrics`, `inspector`. `plumbing` and `doctor` stand alone.

mod config;
mod doctor;
mod entity;
mod handle;
#[cfg(feature = "inspector")]
pub(crate) mod inspector;
mod load;
mod messaging;
#[cfg(feature = "metrics-data")]
pub(crate) mod metrics;
mod node;
mod plumbing;
mod presence;
mod role;
mod server;
pub(crate) mod start;
mod table;
#[cfg(test)]
mod tests;
mod timer;
mod topic;

pub use config::{
    Config, ConfigError, DiscoveryConfig, DiscoveryKind, MonitorConfig, Preset, SecurityConfig, Settings, TimingConfig,
};
pub use doctor::{Check, Finding, Severity};
pub use entity::{EntityContext, EntityMailbox, EntityRef, EntitySpec};
pub use handle::{
    AddRoleError, Cluster, ClusterSnapshot, Digests, Events, ExplainError, Keyring, KeyringError, LeaveError,
    OperateError, RemoveRoleError, RoundTripError, StatusWatch, StoreCounters, TableSummary,
};
pub use handle::{ExportError, ImportError};
pub use load::Usage;
pub use messaging::{
    AllNodes, HandlerError, Mailbox, Message, MessageError, NodeRef, Responder, RoleProtocol, RoleRef,
};
pub use node::Aborted;
pub use plumbing::{Plumbing, keep_connected};
pub use presence::{Presence, PresenceConfig, PresenceError, PresenceId, Tracked};
pub use role::{ArgumentsError, HandOverError, HandlerContext, ReadinessGuard, RoleContext, RoleError, RoleResult};
pub use server::{
    CallError, CastError, DistrServer, LocalServer, Refusal, ServeError, ServerConfig, ServerContext, ServerError,
    ServerLookupError, ServerResult, ServerState, StopError,
};
pub use start::{Builder, EntropyError, StartError};
#[cfg(feature = "testkit")]
pub(crate) use table::JsonTable;
pub use table::{
    Change, Conflict, Conflicts, Index, Lagged, Ordered, ReadableRow, Rows, Scope, Table, TableConfig, TableError,
    TableSnapshot, WaitError, Watch, WriteError,
};
pub use timer::{Every, Schedule, Tick, Ticks, TimerError, TimerStatus};
pub use topic::{Missed, PublishOutcome, Subscription, Topic, TopicError};
#[cfg(feature = "testkit")]
#[doc(hidden)]
pub use {messaging::recode_offer, messaging::recode_packet, server::read_creations, topic::recode_topic_packet};
