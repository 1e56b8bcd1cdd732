//! All errors. Each message says what is wrong and what to do.
//!
//! There is one type for each kind of operation. The most common ones:
//!
//! | Operation | Error |
//! |---|---|
//! | start a node, read settings | [`StartError`], [`ConfigError`] |
//! | `converged`, and the `wait_` methods of nodes and tables | [`WaitError`] |
//! | open a table, write to it | [`TableError`], [`WriteError`] |
//! | call a role or a handler | [`MessageError`] |
//! | enqueue a job | [`JobError`] |
//! | call a server on this node | [`CallError`], [`CastError`] |
//! | leave the cluster | [`LeaveError`] |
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
//! - **[`WaitError::Timeout`] names what was missing** in `blocker`: a member, a table, a role, a link. Log it, or
//!   match on the [`Blocker`].
//! - **A node that has left stays gone.** Its handles return errors that say so. Start a new node.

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
