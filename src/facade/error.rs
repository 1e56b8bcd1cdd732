//! All errors. Each kind of operation has its own type, and each message says what is wrong and what to do.
//!
//! ```
//! # use std::time::Duration;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let patient = unisono::config::Preset::Wan;
//! # let cluster = unisono::Cluster::builder().name("doc-errors").port(0).preset(patient).start().await?;
//! use unisono::{Lww, error::WriteError};
//!
//! let cars = cluster.table::<String, Lww<u32>>("cars")?;
//! let error = cars.insert("ABC 123", &1).unwrap_err();
//! assert_eq!(error, WriteError::NotReady);
//! assert!(error.to_string().contains("wait_ready")); // what to do about it
//!
//! cluster.wait_ready(Duration::from_secs(10)).await?;
//! cars.insert("ABC 123", &1)?;
//! # Ok(())
//! # }
//! ```
//!
//! # Rules that surprise
//!
//! - **A call that failed may have been carried out**, but never twice. Ask [`MessageError::is_safe_to_retry`] before
//!   you send it again.
//! - **[`WaitError::Timeout`] says what the node was still waiting for**, such as a member, a table or a role. Log the
//!   error, or match on its [`Blocker`].
//! - **A node that has left cannot join again.** Its handles return errors that say so. Start a new node instead.
//!
//! # Overload
//!
//! **Load shedding.** The mailbox of a role, server, entity or handler sheds load once its callers keep giving up on
//! calls that it has already started. It then refuses, as `Full`, the calls that it would answer too late. A burst or a
//! stall alone causes no refusal, casts are never shed, and messages keep their order. For calls that take up to a
//! tenth of their timeout, at least 90 % of the capacity goes into timely answers. The doctor reports a lasting
//! overload.
//!
//! **Outer timeouts.** If callers wrap their calls in `tokio::time::timeout`, the mailbox infers that limit from their
//! cancellations. That needs callers with equal timeouts, and other callers with the same inner timeout may be refused
//! too. So prefer `call_within`, which tells the mailbox each deadline. Handlers infer no such limit.
//!
//! **Backpressure.** Once calls of `enqueue` keep timing out, their node limits how many are in flight to that queue.
//! The others wait up to 5 s before their own timeout starts, and otherwise fail as `Full`. Under an outer timeout,
//! recent calls go first. The limit ends when no call has reached it for 10 s.
//!
//! **Retries.** A retry loop without a delay does not block its thread: a full server or handler reports `Full` after
//! 10 ms, and other errors of calls spend tokio's cooperative budget. Still use a backoff: it saves CPU time, and the
//! virtual time of a test passes only while all tasks sleep.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::cluster::{
    AddRoleError, ArgumentsError, ExplainError, HandOverError, HandlerError, KeyringError, LeaveError, MessageError,
    OperateError, RemoveRoleError, RoundTripError, TableError, WaitError, WriteError,
};
pub use crate::configuration::ConfigError;
pub use crate::engine::{Blocker, Denial, MemberLag, NotReady, RoleLag};
pub use crate::id::NodeIdError;
pub use crate::patterns::{AppStateError, JobError, SavedStateError, TimerError};
pub use crate::patterns::{CallError, CastError, PresenceError, ServeError, ServerLookupError, StopError, TopicError};
pub use crate::persistence::StorageError;
pub use crate::roles::{RoleSpecError, WhatIfError};
pub use crate::seal::KeyError;
pub use crate::signals::{SampleError, SignalsError};
pub use crate::start::{EntropyError, StartError};
pub use crate::store::StoreWriteError;
pub use crate::typed::RowError;
pub use crate::{backup::BackupError, cluster::ExportError, cluster::ImportError};
