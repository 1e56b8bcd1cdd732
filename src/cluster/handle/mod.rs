//! [`Cluster`], the handle to a running node: status, events, roles, load, waiting, leaving.
//!
//! Each file except `cluster` has the methods for one purpose. Reads are answered from the store and from the last
//! status that the engine published. Everything else goes to the engine as a command, see `engine_request`.

mod admin;
mod backup;
mod cluster;
mod engine_request;
mod error;
mod events;
mod explain;
mod health_probes;
mod keyring;
mod leave;
mod leave_task;
mod messages;
#[cfg(feature = "clouds")]
mod preemption;
mod recorder;
mod restore;
mod roles;
mod round_trip;
mod signals;
mod snapshot;
mod status_watch;
mod storage;
mod wait_replicated;
mod waiting;
mod witnesses;

pub use backup::{ExportError, ImportError};
pub use cluster::Cluster;
pub use error::{LeaveError, OperateError};
pub use events::Events;
pub use explain::ExplainError;
#[cfg(feature = "testkit")]
pub(crate) use explain::run_prediction;
pub use keyring::{Keyring, KeyringError};
pub use roles::{AddRoleError, RemoveRoleError};
pub(crate) use round_trip::PROBE_REPLY_TIMEOUT;
pub use round_trip::RoundTripError;
pub use snapshot::{ClusterSnapshot, Digests, StoreCounters, TableSummary};
pub use status_watch::StatusWatch;
