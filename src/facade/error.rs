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
