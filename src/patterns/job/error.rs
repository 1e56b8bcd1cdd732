//! [`JobError`].

use super::spec::MAX_QUEUE_NAME_BYTES;
use crate::cluster::messaging::MessageError;
use crate::cluster::table::{TableError, WriteError};
use crate::values::RowError;

/// Why a [job](crate::job) was not enqueued, changed or read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// No queue can have this name.
    #[error("{queue:?} is not a valid queue name; use 1 to {MAX_QUEUE_NAME_BYTES} bytes, without `|` or `/`")]
    Name {
        /// The name.
        queue: String,
    },
    /// The queue holds as many jobs as it may. The job was not enqueued.
    #[error(
        "the queue {queue:?} is full ({capacity} jobs); try again later, discard failed jobs, or raise its `capacity`"
    )]
    Full {
        /// The queue.
        queue: String,
        /// Its [capacity](crate::job::QueueSpec::capacity).
        capacity: usize,
    },
    /// The job is too large. It was not enqueued.
    #[error("the job has {bytes} bytes, which exceeds the limit of {limit}; store its data elsewhere")]
    TooLarge {
        /// Its size with field names, in bytes.
        bytes: usize,
        /// The maximum.
        limit: usize,
    },
    /// The job cannot be encoded, or its key is too long. It was not enqueued.
    #[error(transparent)]
    Encoding(#[from] RowError),
    /// The call to the node that keeps the job has failed. It may have taken effect, unless
    /// [`MessageError::is_safe_to_retry`].
    /// [`MessageError::NoSuchRole`] means that no node has registered the queue.
    #[error(transparent)]
    Message(#[from] MessageError),
    /// The table of the queue cannot be opened.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The queue was not paused or resumed.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// A node of an earlier release has registered the queue, and would go on with its jobs. The queue was not paused.
    #[error(
        "a node that runs an earlier release has registered the queue {queue:?} and cannot pause it; finish the \
         rolling upgrade first"
    )]
    CannotPause {
        /// The queue.
        queue: String,
    },
}

/// Begins the stored error of a job that no worker can decode.
pub(super) const WRONG_TYPE_ERROR: &str = "the job is not of the handler's type";
