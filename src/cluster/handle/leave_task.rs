//! [`LeaveTask`]: a leave that survives its caller, and keeps its result for the next one.
//!
//! A spawned task and the caller poll the same future. The task finishes the leave if the caller is dropped. The caller
//! finishes it if the task cannot run, as under `block_on` in a destructor on a single-threaded runtime.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::Poll;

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
    is_task_alive: Arc<Mutex<bool>>,
}

/// Marks the end of the spawned task, and delays it while the caller polls the future.
///
/// A runtime drops its tasks before it shuts down its timers, which panic if they are polled afterwards.
struct TaskGuard(Arc<Mutex<bool>>);

impl Drop for TaskGuard {
    fn drop(&mut self) {
        *self.0.lock().ignore_poison() = false;
    }
}

impl SpawnedLeave {
    /// The task runs on the caller's runtime, because that of the node ends before the leave does.
    fn spawn(leave: BoxFuture<'static, LeaveResult>) -> Self {
        let shared = leave.shared();
        let future = shared.downgrade().expect("the future has not been polled");
        let is_task_alive = Arc::new(Mutex::new(true));
        let guard = TaskGuard(Arc::clone(&is_task_alive));
        let task = tokio::spawn(async move {
            let _guard = guard;
            shared.await
        });
        Self { task, future, is_task_alive }
    }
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
    pub(super) async fn run(node: &Node, leave: BoxFuture<'static, LeaveResult>) -> LeaveResult {
        Self { leave: Some(SpawnedLeave::spawn(leave)), unclaimed: node.extensions.get_or_default() }.join().await
    }

    async fn join(mut self) -> LeaveResult {
        let SpawnedLeave { task, future, is_task_alive } =
            self.leave.as_mut().expect("only this method takes the result");
        let joined = async {
            let Some(mut future) = future.upgrade() else { return task.await };
            let future = poll_fn(|context| {
                let is_task_alive = is_task_alive.lock().ignore_poison();
                if *is_task_alive { future.poll_unpin(context) } else { Poll::Pending }
            });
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

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use tokio::runtime::Builder;

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "another thread must drop the runtime")]
    fn a_runtime_that_shuts_down_while_the_caller_polls_the_leave_causes_no_panic() {
        let runtime = Builder::new_current_thread().enable_time().build().unwrap();
        let handle = runtime.handle().clone();
        let leave = async move {
            let (sender, has_shut_down) = mpsc::channel();
            std::thread::spawn(move || {
                drop(runtime);
                sender.send(())
            });
            // The shutdown must wait for this poll, so only a fault ends this wait early.
            assert!(has_shut_down.recv_timeout(Duration::from_millis(100)).is_err());
            tokio::time::sleep(Duration::from_secs(60)).await;
            Ok(Unsaved::default())
        };
        let result = handle.block_on(async {
            LeaveTask { leave: Some(SpawnedLeave::spawn(leave.boxed())), unclaimed: Arc::default() }.join().await
        });
        assert_eq!(result, Err(LeaveError::Gone(Ended::Runtime)));
    }
}
