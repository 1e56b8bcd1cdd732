//! [`LeaveTask`]: a leave that survives its caller, and keeps its result for the next one.
//!
//! A spawned task and the caller poll the same future. The task finishes the leave if the caller is dropped. The caller
//! finishes it if the task cannot run, as under `block_on` in a destructor on a single-threaded runtime.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, WeakShared};
use tokio::task::JoinHandle;
use tokio::task::coop::unconstrained;

use super::error::LeaveError;
use crate::cluster::node::{Extension, Node};
use crate::driver::Ended;
use crate::engine::Unsaved;
use crate::util::sync::IgnorePoison as _;

type LeaveResult = Result<Unsaved, LeaveError>;

struct SpawnedLeave {
    task: JoinHandle<LeaveResult>,
    /// Weak, because the future holds the node, which holds [`UnclaimedLeaves`].
    future: WeakShared<BoxFuture<'static, LeaveResult>>,
}

/// The leaves whose callers were dropped.
#[derive(Default)]
struct UnclaimedLeaves(Mutex<VecDeque<SpawnedLeave>>);

impl Extension for UnclaimedLeaves {}

pub(super) struct LeaveTask {
    /// `None` once the result is taken.
    leave: Option<SpawnedLeave>,
    unclaimed: Arc<UnclaimedLeaves>,
}

impl LeaveTask {
    /// The task runs on the caller's runtime, because that of the node ends before the leave does.
    pub(super) async fn run(node: &Node, leave: BoxFuture<'static, LeaveResult>) -> LeaveResult {
        let shared = leave.shared();
        let future = shared.downgrade().expect("the future has not been polled");
        let leave = SpawnedLeave { task: tokio::spawn(shared), future };
        Self { leave: Some(leave), unclaimed: node.extensions.get_or_default() }.join().await
    }

    async fn join(mut self) -> LeaveResult {
        let SpawnedLeave { task, future } = self.leave.as_mut().expect("only this method takes the result");
        let joined = async {
            let Some(future) = future.upgrade() else { return task.await };
            // A runtime that shuts down cancels the task. Its timers and other tasks would never wake the future.
            tokio::select! {
                biased;
                joined = task => joined,
                result = future => Ok(result),
            }
        };
        // Under a foreign `block_on`, nothing refills the cooperative budget of the blocked task.
        let joined = unconstrained(joined).await;
        self.leave = None;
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
            let leave = unclaimed.0.lock().ignore_poison().pop_front()?;
            let result = Self { leave: Some(leave), unclaimed }.join().await;
            if !matches!(result, Err(LeaveError::Gone(_))) {
                return Some(result);
            }
        }
    }
}

impl Drop for LeaveTask {
    fn drop(&mut self) {
        self.unclaimed.0.lock().ignore_poison().extend(self.leave.take());
    }
}
