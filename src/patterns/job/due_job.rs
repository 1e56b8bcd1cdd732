//! [`DueJob`]: what a worker knows of a job when it begins an attempt.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::calls::JobReply;
use crate::time::WallTime;

pub(super) struct DueJob {
    pub(super) shard: u32,
    /// As the rows of this node show it.
    pub(super) due: WallTime,
    pub(super) key: Arc<[u8]>,
    pub(super) direct_start: Option<DirectStart>,
}

pub(super) type PermittedJob = (DueJob, OwnedSemaphorePermit);

/// What the shard owner gives to the worker on its own node, in place of an answer to `Take`.
pub(super) struct DirectStart {
    pub(super) run: u64,
    pub(super) reply: JobReply,
    /// The reply counts when this has a value.
    pub(super) saved: oneshot::Receiver<()>,
}
