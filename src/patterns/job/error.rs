//! [`JobError`].

use super::spec::MAX_QUEUE_NAME_BYTES;
use crate::cluster::messaging::MessageError;
use crate::cluster::table::{TableError, WriteError};
use crate::values::RowError;

/// An error from enqueueing, changing or reading a [job](crate::job).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The queue name is invalid: it must have 1 to 95 bytes, and contain neither `|` nor `/`.
    #[error("{queue:?} is not a valid queue name; use 1 to {MAX_QUEUE_NAME_BYTES} bytes, without `|` or `/`")]
    Name {
        /// The invalid name.
        queue: String,
    },
    /// The queue is at capacity. The job was not enqueued.
    #[error(
        "the queue {queue:?} is full ({capacity} jobs); try again later, discard failed jobs, or raise its `capacity`"
    )]
    Full {
        /// The queue's name.
        queue: String,
        /// The queue's [capacity](crate::job::QueueSpec::capacity), in jobs.
        capacity: usize,
    },
    /// The job is too large. It was not enqueued.
    #[error("the job has {bytes} bytes, which exceeds the limit of {limit}; store its data elsewhere")]
    TooLarge {
        /// The job's serialized size in bytes, including field names.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The job failed to serialize, or its key is too long. The job was not enqueued.
    #[error(transparent)]
    Encoding(#[from] RowError),
    /// The call to the node that manages the job (its shard owner) failed. The operation may still have taken effect,
    /// unless [`MessageError::is_safe_to_retry`] returns `true`.
    ///
    /// [`MessageError::NoSuchRole`] means that no node has registered the queue.
    #[error(transparent)]
    Message(#[from] MessageError),
    /// The table of the queue cannot be opened.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The table write that pauses or resumes the queue failed, so the queue is unchanged.
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// Begins the stored error of a job that no worker can decode.
pub(super) const WRONG_TYPE_ERROR: &str = "the job is not of the handler's type";
