//! [`Cluster`], the handle to a running node: status, events, roles, load, waiting, leaving.
//!
//! Each file except `cluster` has the methods for one purpose. Reads are answered from the store and from the last
//! status that the engine published. Everything else goes to the engine as a command, see `engine_request`.

// rustdoc lists the methods of `Cluster` in this order: everyday use first, administration last.
mod waiting;

mod cluster;
mod status_watch;
mod wait_replicated;

mod stop_on_drop;
mod storage;

mod roles;

mod messages;
mod signals;

mod leave;
#[cfg(feature = "clouds")]
mod preemption;

mod health_probes;
mod snapshot;

mod explain;
mod recorder;
mod round_trip;

mod backup;
mod restore;

mod keyring;

mod admin;

mod engine_request;
mod error;
mod events;
mod leave_task;
mod reply_hold;
mod save_batches;
mod witnesses;

pub use backup::{ExportError, ImportError};
pub use cluster::Cluster;
pub use error::{LeaveError, OperateError};
pub use events::Events;
pub use explain::ExplainError;
#[cfg(feature = "testkit")]
pub(crate) use explain::run_prediction;
pub use keyring::{Keyring, KeyringError};
pub(crate) use reply_hold::{PendingWrites, ReplyHold};
pub use roles::{AddRoleError, RemoveRoleError};
pub(crate) use round_trip::PROBE_REPLY_TIMEOUT;
pub use round_trip::RoundTripError;
pub(crate) use save_batches::SaveBatches;
pub use snapshot::{ClusterSnapshot, Digests, StoreCounters, TableSummary};
pub use status_watch::StatusWatch;
pub(crate) use witnesses::{QueryTiming, WitnessRequest};

pub(crate) use crate::persistence::DiskRound;
