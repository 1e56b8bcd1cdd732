//! The common error types. Each kind of operation has its own, and each message states the problem and the remedy.
//!
//! Other errors are in their subject's module, such as [`discovery`] or [`recorder`](crate::recorder).
//!
//! # Caveats
//!
//! - **A failed call may still have executed.** Check [`MessageError::is_safe_to_retry`] before you retry a call.
//! - **Calls are at-most-once, except calls to [saved entities](crate::entity).** A call to a saved entity is retried
//!   after a failover: the state changes once, but the call's code may run twice, so make its side effects idempotent.
//! - **[`WaitError::Timeout`] says what the node was still waiting for**, such as a member, a table or a role. Log the
//!   error, or match on its [`Blocker`], the unmet condition.
//! - **A node that has left the cluster cannot rejoin**; start a new node instead. After `leave`, the node's handles
//!   return errors that say it has left, and `leave` returns the same result again.
//!
//! # Overload
//!
//! **Load shedding.** The mailbox of a role, server, entity or handler sheds load once callers keep timing out on calls
//! that it is already processing. While shedding, the mailbox returns a `Full` error for calls that would miss their
//! deadline. A transient traffic burst or stall alone causes no load shedding. Casts are never shed, and shedding never
//! reorders messages. Under overload, if processing a call takes at most 10 % of its timeout, goodput stays at 90 % of
//! capacity or more. The doctor reports sustained overload.
//!
//! **Outer timeouts.** If callers wrap their calls in `tokio::time::timeout` with the same duration, the mailbox infers
//! that deadline from their cancellations, and sheds calls that would miss it. Callers without a `tokio::time::timeout`
//! wrapper may then have calls shed too, if they use the same call timeout as the callers with one. **To protect
//! background calls, give them a longer timeout with `call_within`.** Prefer `call_within` to a wrapper too, because it
//! sends each call's deadline to the mailbox. Load shedding for handlers (`Cluster::add_handler`) ignores a caller's
//! `tokio::time::timeout`, and stops while such calls exceed twice the handler's capacity.
//!
//! **Backpressure.** [`Jobs::enqueue`](crate::job::Jobs::enqueue) limits how many calls are in flight.
//!
//! **Retries.** A retry loop without a delay cannot starve other tasks: an overloaded server or handler delays `Full`
//! by 10 ms, and other call errors periodically yield to tokio's scheduler. Retry with a backoff anyway: it saves CPU,
//! and in tests, virtual time advances only while all tasks sleep.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};

pub use crate::cluster::{
    AddRoleError, ArgumentsError, ExplainError, HandOverError, HandlerError, KeyringError, LeaveError, MessageError,
    OperateError, PinError, RemoveRoleError, RoundTripError, TableError, TryNextError, WaitError, WriteError,
};
pub use crate::configuration::ConfigError;
pub use crate::encryption::KeyError;
pub use crate::engine::{Blocker, Denial, MemberLag, NotReady, RoleLag};
pub use crate::id::NodeIdError;
pub use crate::patterns::{AppStateError, JobError, SavedStateError, TimerError};
pub use crate::patterns::{CallError, CastError, PresenceError, ServeError, ServerLookupError, StopError, TopicError};
pub use crate::persistence::StorageError;
pub use crate::roles::{RoleSpecError, WhatIfError};
pub use crate::signals::{SampleError, SignalsError};
pub use crate::start::{EntropyError, StartError, StartupProblem, StartupProblems};
pub use crate::store::StoreWriteError;
pub use crate::values::{RowError, TypeMismatch};
pub use crate::{backup::BackupError, cluster::ExportError, cluster::ImportError};
