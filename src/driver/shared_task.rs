//! Tasks of the node's own thread that the thread which wakes them may poll in its place.
//!
//! ```text
//!   wake ─┬─ within `run_woken_tasks` ─▶ this thread polls the task ─▶ and the tasks that it wakes, within a budget
//!         │                                └ in a burst, or over the budget ─┐
//!         └─ anywhere else ──────────────────────────────────────────────────┴─▶ the node's thread polls it
//! ```
//!
//! Waking a thread takes longer than all else in a call. So the event loop and the tasks of streams are shared: a
//! caller that finds them idle does their work, and its bytes have left when it returns. Whoever polls such a task, its
//! timers and sockets belong to the node's runtime. No task waits for a thread of the application: it is either being
//! polled by one, or left to the node's thread.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use super::panic_guard::catch_panic;

/// Maximum number of polls and reads that a thread does for the node at a time.
const MAX_GUEST_STEPS: u32 = 32;

/// An operation that follows another one sooner begins a burst. The node's thread sends the operations of a burst
/// together, while the caller goes on.
const BURST_BEGIN_GAP: Duration = Duration::from_micros(10);
/// A burst lasts while several operations share each wake-up, and these are less than this apart.
const BURST_END_GAP: Duration = Duration::from_millis(1);

/// Why a thread other than the node's own polls its tasks. That limits what it may do there: a caller may hold locks
/// which the application's indexes and watches need.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Guest {
    /// It has queued a message, perhaps within a write to a table. It sends messages, and leaves the store alone.
    Sender,
    /// It has written rows. It sends them, and merges none.
    Writer,
    /// It is a task that waits for a socket, and holds no lock. It does everything.
    Reader,
}

/// What a thread does for nodes.
struct GuestState {
    guest: Cell<Option<Guest>>,
    steps_left: Cell<u32>,
    has_woken_tasks: Cell<bool>,
    /// The operations as a sender or writer since `last_wake`.
    operations: Cell<u32>,
    /// When the last of such operations that woke a task has ended.
    last_wake: Cell<Option<Instant>>,
}

thread_local! {
    static GUEST: GuestState = const {
        GuestState {
            guest: Cell::new(None),
            steps_left: Cell::new(0),
            has_woken_tasks: Cell::new(false),
            operations: Cell::new(0),
            last_wake: Cell::new(None),
        }
    };
    /// The tasks that this thread has woken as a guest. Apart from `GUEST`, because a destructor slows each access.
    static WOKEN_TASKS: RefCell<VecDeque<Arc<SharedTask>>> = const { RefCell::new(VecDeque::new()) };
}

/// Runs `operation`, and then polls the idle shared tasks that it has woken. In a burst, the node's thread does that.
#[inline]
pub(crate) fn run_woken_tasks<T>(guest: Guest, operation: impl FnOnce() -> T) -> T {
    let _visit = GUEST.with(|state| {
        state.guest.get().is_none().then(|| {
            state.guest.set(Some(guest));
            state.steps_left.set(MAX_GUEST_STEPS);
            state.operations.set(state.operations.get().saturating_add(u32::from(guest != Guest::Reader)));
            GuestVisit
        })
    });
    operation()
}

/// The sender or writer as which this thread runs, if any.
pub(super) fn current_caller() -> Option<Guest> {
    GUEST.with(|state| state.guest.get()).filter(|guest| *guest != Guest::Reader)
}

/// Runs a part of a shared task that no guest may poll.
pub(super) async fn on_node_thread<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    poll_fn(|context| {
        if GUEST.with(|state| state.guest.get().is_none()) {
            return future.as_mut().poll(context);
        }
        wake_on_node_thread(context.waker());
        Poll::Pending
    })
    .await
}

/// Wakes a task on the node's thread, also if this thread is a guest. So are all that this guest wakes from now on.
pub(super) fn wake_on_node_thread(task: &Waker) {
    GUEST.with(|state| state.steps_left.set(0));
    task.wake_by_ref();
}

/// Counts a step of a guest. Over the budget, the task goes on on the node's thread.
pub(super) fn poll_guest_budget(context: &Context<'_>) -> Poll<()> {
    if GUEST.with(|state| state.guest.get().is_none() || state.take_step()) {
        return Poll::Ready(());
    }
    wake_on_node_thread(context.waker());
    Poll::Pending
}

impl GuestState {
    fn take_step(&self) -> bool {
        self.steps_left.replace(self.steps_left.get().saturating_sub(1)) > 0
    }

    fn is_in_burst(&self) -> bool {
        let gap = if self.operations.replace(0) > 1 { BURST_END_GAP } else { BURST_BEGIN_GAP };
        self.last_wake.get().is_some_and(|last| last.elapsed() < gap)
    }

    #[cold]
    fn poll_woken_tasks(&self) {
        // A thread that ends may have lost the context that tokio needs.
        let is_ending = Handle::try_current().is_err_and(|error| error.is_thread_local_destroyed());
        let is_caller = self.guest.get() != Some(Guest::Reader);
        let polls = !(is_ending || std::thread::panicking() || is_caller && self.is_in_burst());
        while let Some(task) = WOKEN_TASKS.try_with(|tasks| tasks.borrow_mut().pop_front()).ok().flatten() {
            if polls { task.poll_as_guest() } else { task.wake_node_thread() }
        }
        self.has_woken_tasks.set(false);
        if is_caller && !is_ending {
            self.last_wake.set(Some(Instant::now()));
        }
    }
}

/// Ends the time for which this thread is a guest, also in a panic.
struct GuestVisit;

impl Drop for GuestVisit {
    #[inline]
    fn drop(&mut self) {
        GUEST.with(|state| {
            if state.has_woken_tasks.get() {
                state.poll_woken_tasks();
            }
            state.guest.set(None);
        });
    }
}

/// Runs `future` as a shared task of the present runtime if `is_shared`, and otherwise as it is. Dropping the result
/// drops `future`, after the poll that another thread may be in.
pub(super) async fn share_if(is_shared: bool, future: impl Future<Output = ()> + Send + 'static) {
    let future = Box::pin(future);
    if !is_shared {
        return future.await;
    }
    let node_waker = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
    let owner = SharedTaskOwner(Arc::new(SharedTask {
        schedule: Mutex::new(TaskSchedule { phase: TaskPhase::LeftToNode, node_waker }),
        future: Mutex::new(Some((future, Handle::current()))),
    }));
    poll_fn(|_| owner.0.poll_on_node_thread()).await;
}

type BoxedTaskFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

struct SharedTask {
    schedule: Mutex<TaskSchedule>,
    /// With its runtime; `None` after its end. The phase keeps two threads from polling at once.
    future: Mutex<Option<(BoxedTaskFuture, Handle)>>,
}

struct TaskSchedule {
    phase: TaskPhase,
    node_waker: Waker,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum TaskPhase {
    Idle,
    /// Woken by a guest, which polls it next.
    LeftToGuest,
    LeftToNode,
    Running,
    /// Woken while it runs.
    RunningAndWoken,
    Finished,
}

/// The node's end of a shared task.
struct SharedTaskOwner(Arc<SharedTask>);

impl Drop for SharedTaskOwner {
    fn drop(&mut self) {
        let future = lock(&self.0.future).take();
        // A waker that outlives the task must not keep the node's runtime open.
        let node_waker = std::mem::replace(&mut lock(&self.0.schedule).node_waker, Waker::noop().clone());
        drop((future, node_waker));
    }
}

impl SharedTask {
    fn poll_on_node_thread(self: &Arc<Self>) -> Poll<()> {
        let phase = lock(&self.schedule).phase;
        match phase {
            TaskPhase::Finished => Poll::Ready(()),
            TaskPhase::LeftToNode => self.poll_with(|future, _, context| future.as_mut().poll(context)),
            _ => Poll::Pending,
        }
    }

    fn poll_as_guest(self: &Arc<Self>) {
        let polled = self.poll_with(|future, runtime, context| {
            let _entered = runtime.enter();
            // Over tokio's budget, the task would wait until the guest's runtime turns.
            catch_panic(|| pin!(unconstrained(future)).poll(context)).unwrap_or(Poll::Ready(()))
        });
        if polled.is_ready() {
            let node_waker = lock(&self.schedule).node_waker.clone();
            node_waker.wake();
        }
    }

    fn poll_with(
        self: &Arc<Self>,
        poll: impl FnOnce(&mut BoxedTaskFuture, &Handle, &mut Context<'_>) -> Poll<()>,
    ) -> Poll<()> {
        lock(&self.schedule).phase = TaskPhase::Running;
        let waker = Waker::from(Arc::clone(self));
        let polled = match lock(&self.future).as_mut() {
            Some((future, runtime)) => poll(future, runtime, &mut Context::from_waker(&waker)),
            None => Poll::Ready(()),
        };
        let next = if polled.is_ready() { TaskPhase::Finished } else { TaskPhase::Idle };
        let before = std::mem::replace(&mut lock(&self.schedule).phase, next);
        if before == TaskPhase::RunningAndWoken {
            waker.wake();
        }
        polled
    }

    fn wake_node_thread(&self) {
        let node_waker = {
            let mut schedule = lock(&self.schedule);
            schedule.phase = TaskPhase::LeftToNode;
            schedule.node_waker.clone()
        };
        node_waker.wake();
    }

    /// Returns false if this thread is no guest, or over its budget.
    fn leave_to_guest(self: &Arc<Self>) -> bool {
        GUEST.with(|state| {
            let is_taken = state.guest.get().is_some()
                && state.take_step()
                && WOKEN_TASKS.try_with(|tasks| tasks.borrow_mut().push_back(Arc::clone(self))).is_ok();
            state.has_woken_tasks.set(state.has_woken_tasks.get() || is_taken);
            is_taken
        })
    }
}

impl Wake for SharedTask {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut schedule = lock(&self.schedule);
        match schedule.phase {
            TaskPhase::Idle => schedule.phase = TaskPhase::LeftToGuest,
            TaskPhase::Running => return schedule.phase = TaskPhase::RunningAndWoken,
            _ => return,
        }
        drop(schedule);
        if !self.leave_to_guest() {
            self.wake_node_thread();
        }
    }
}

/// A poisoned lock is safe to use: a future that has panicked is only dropped.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
