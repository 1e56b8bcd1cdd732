//! The handle that an application holds: [`Cluster`], its tables, its messages and the tasks of its roles.
//!
//! ```text
//!   Cluster ─┬─ status, members, roles, events       what this node sees
//!            ├─ Table<K, T> ─ Watch, Index           reads and writes, on the store
//!            ├─ signals, allocate                    how busy the nodes are
//!            ├─ wait_ready, wait_until               waits for a status
//!            ├─ converged, wait_replicated,          commands to the engine
//!            │  stats, leave
//!            └─ snapshot ─▶ ClusterSnapshot          all of it, as plain data
//!   RoleFactories ─▶ FactoryRoleRunner ─▶ RoleContext ─▶ tasks of the application
//!   RoleRef, NodeRef ─▶ calls, casts ─▶ Mailbox of a role, handlers     on any node
//! ```
//!
//! Calls of the application come in, typed answers go out. Lower modules decide what is agreed, which node hosts which
//! role, and which write wins. Only the retries of messages are decided here, by each node alone.
//!
//! The parts, from the ground up; each imports only those before it: `pause_gate`, `table`, `messaging`, `load`, `node`
//! (what all handles to one node share), `handle` (`Cluster`), `role`.

pub(crate) mod handle;
pub(crate) mod load;
pub(crate) mod messaging;
pub(crate) mod node;
pub(crate) mod pause_gate;
pub(crate) mod role;
pub(crate) mod table;

pub use handle::{
    AddRoleError, Cluster, ClusterSnapshot, Digests, Events, ExplainError, Keyring, KeyringError, LeaveError,
    OperateError, RemoveRoleError, RoundTripError, StatusWatch, StoreCounters, TableSummary,
};
pub use handle::{ExportError, ImportError};
pub use load::{Allocation, Usage};
pub use messaging::{
    AllNodes, HandlerConfig, HandlerError, Mailbox, Message, MessageError, NodeRef, Responder, RoleProtocol, RoleRef,
    TryNextError,
};
#[cfg(feature = "internals")]
pub use messaging::{recode_offer, recode_packet};
pub use node::Aborted;
pub use role::{
    ArgumentsError, HandOverError, HandlerContext, PinError, PinGuard, ReadinessGuard, RoleContext, RoleError,
    RoleResult,
};
#[cfg(feature = "testkit")]
pub(crate) use table::JsonTable;
pub use table::{
    Change, Conflict, Conflicts, Index, Lagged, Ordered, ReadableRow, Rows, Scope, Table, TableConfig, TableError,
    TableSnapshot, WaitError, Watch, WriteError,
};
