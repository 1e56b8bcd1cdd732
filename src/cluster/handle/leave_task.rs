//! [`LeaveTask`]: a leave that survives its caller, and keeps its result for the next one.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use tokio::task::JoinHandle;

use super::error::LeaveError;
use crate::cluster::node::{Extension, Node};
use crate::driver::Ended;
use crate::engine::Unsaved;
use crate::util::sync::IgnorePoison as _;

type LeaveResult = Result<Unsaved, LeaveError>;

/// The leaves whose callers were dropped.
#[derive(Default)]
struct UnclaimedLeaves(Mutex<VecDeque<JoinHandle<LeaveResult>>>);

impl Extension for UnclaimedLeaves {}

pub(super) struct LeaveTask {
    /// `None` once the result is taken.
    task: Option<JoinHandle<LeaveResult>>,
    unclaimed: Arc<UnclaimedLeaves>,
}

impl LeaveTask {
    /// It runs on the caller's runtime, because that of the node ends before the leave does.
    pub(super) fn spawn(node: &Node, leave: impl Future<Output = LeaveResult> + Send + 'static) -> Self {
        Self { task: Some(tokio::spawn(leave)), unclaimed: node.extensions.get_or_default() }
    }

    pub(super) async fn join(mut self) -> LeaveResult {
        let joined = self.task.as_mut().expect("only this method takes the result").await;
        self.task = None;
        match joined {
            Ok(result) => result,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Err(LeaveError::Gone(Ended::Runtime)),
        }
    }

    /// Of concurrent leaves, one has the result, and the others fail with `Gone`. Cancel safe.
    pub(super) async fn unclaimed_result(node: &Node) -> Option<LeaveResult> {
        loop {
            let unclaimed = node.extensions.get_or_default::<UnclaimedLeaves>();
            let task = unclaimed.0.lock().ignore_poison().pop_front()?;
            let result = Self { task: Some(task), unclaimed }.join().await;
            if !matches!(result, Err(LeaveError::Gone(_))) {
                return Some(result);
            }
        }
    }
}

impl Drop for LeaveTask {
    fn drop(&mut self) {
        self.unclaimed.0.lock().ignore_poison().extend(self.task.take());
    }
}
