//! [`LeaveTask`]: a leave that survives its caller, and keeps its result for the next one.
//!
//! A spawned task and the caller poll the same future. The task finishes the leave if the caller is dropped. The caller
//! finishes it if the task cannot run, as under `block_on` in a destructor on a single-threaded runtime.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use tokio::runtime::Handle;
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
    /// Locked during each poll of `future`: see [`poll_exclusively`].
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
    /// The leave runs on the caller's runtime, because that of the node ends before the leave does. It keeps to that
    /// runtime's timers if the caller moves to another executor.
    fn spawn(mut leave: BoxFuture<'static, LeaveResult>) -> Self {
        let runtime = Handle::current();
        let leave = poll_fn(move |context| {
            let _entered = runtime.enter();
            leave.poll_unpin(context)
        });
        let shared = leave.boxed().shared();
        let future = shared.downgrade().expect("the future has not been polled");
        let is_task_alive = Arc::new(Mutex::new(true));
        let guard = TaskGuard(Arc::clone(&is_task_alive));
        let task = tokio::spawn(async move {
            let guard = guard;
            poll_exclusively(shared, &guard.0).await
        });
        Self { task, future, is_task_alive }
    }
}

/// Awaits `future`, and never returns once the task has ended.
///
/// [`Shared`] ignores a poll that overlaps another. Without the lock, the task would lose a wakeup that arrives during
/// the caller's last poll.
async fn poll_exclusively(
    mut future: Shared<BoxFuture<'static, LeaveResult>>,
    is_task_alive: &Mutex<bool>,
) -> LeaveResult {
    poll_fn(|context| {
        let is_task_alive = is_task_alive.lock().ignore_poison();
        if *is_task_alive { future.poll_unpin(context) } else { Poll::Pending }
    })
    .await
}

/// Unlike [`tokio::task::yield_now`], this also returns under a foreign `block_on` that blocks the runtime.
async fn yield_on_any_executor() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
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
            let Some(future) = future.upgrade() else { return task.await };
            // A runtime that shuts down cancels the task. Its timers and other tasks would never wake the future.
            tokio::select! {
                biased;
                joined = task => joined,
                result = poll_exclusively(future, is_task_alive) => {
                    // A single-threaded runtime now drops the tasks that the leave has aborted, and their sockets.
                    yield_on_any_executor().await;
                    Ok(result)
                }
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
    use tokio::sync::oneshot;

    use super::*;

    fn spawn(leave: impl Future<Output = LeaveResult> + Send + 'static) -> LeaveTask {
        LeaveTask { leave: Some(SpawnedLeave::spawn(leave.boxed())), unclaimed: Arc::default() }
    }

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
        let result = handle.block_on(async { spawn(leave).join().await });
        assert_eq!(result, Err(LeaveError::Gone(Ended::Runtime)));
    }

    #[test]
    fn a_wakeup_during_the_last_poll_of_the_caller_is_not_lost() {
        let runtime = Builder::new_current_thread().enable_time().build().unwrap();
        let (start_runtime, may_start) = mpsc::channel();
        let (task_was_polled, was_polled) = mpsc::channel();
        let (finish, has_finished) = oneshot::channel();
        let leave = async move {
            let mut is_first_poll = true;
            poll_fn(move |context| {
                if !std::mem::take(&mut is_first_poll) {
                    return Poll::Ready(());
                }
                context.waker().wake_by_ref();
                start_runtime.send(()).unwrap();
                // The task must wait for this poll, so only a fault ends this wait early.
                let _ = was_polled.recv_timeout(Duration::from_millis(100));
                Poll::Pending
            })
            .await;
            finish.send(()).unwrap();
            Ok(Unsaved::default())
        };
        let handle = runtime.handle().clone();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let _context = handle.enter();
                assert_eq!(spawn(leave).join().now_or_never(), None);
            });
            may_start.recv().unwrap();
            runtime.block_on(async {
                tokio::task::yield_now().await;
                let _ = task_was_polled.send(());
                tokio::time::timeout(Duration::from_secs(10), has_finished).await.unwrap().unwrap();
            });
        });
    }

    #[test]
    fn a_leave_uses_the_timers_of_its_own_runtime_wherever_it_is_polled() {
        let runtime = Builder::new_current_thread().enable_time().build().unwrap();
        let task = {
            let _context = runtime.enter();
            spawn(async {
                tokio::time::timeout(Duration::from_secs(60), async { Ok(Unsaved::default()) }).await.unwrap()
            })
        };
        let without_timers = Builder::new_current_thread().build().unwrap();
        assert_eq!(without_timers.block_on(task.join()), Ok(Unsaved::default()));
    }

    #[tokio::test]
    async fn on_one_thread_the_tasks_that_a_leave_aborts_are_dropped_before_it_returns() {
        let resource = Arc::new(());
        let in_use = Arc::clone(&resource);
        let leave = async move {
            tokio::spawn(async move { drop(in_use) }).abort();
            Ok(Unsaved::default())
        };
        spawn(leave).join().await.unwrap();
        assert_eq!(Arc::strong_count(&resource), 1);
    }
}
