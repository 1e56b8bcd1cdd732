//! Tests of who polls a shared task.

use std::sync::mpsc::{Receiver, channel};
use std::thread::{self, ThreadId};

use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::*;
use crate::driver::NodeThread;
use crate::driver::panic_guard::AbortOnDrop;

const TIMEOUT: Duration = Duration::from_secs(20);

type Job = Box<dyn FnOnce(&Waker) + Send>;

/// A shared task that runs one job in each poll, and reports the thread.
struct Worker {
    jobs: UnboundedSender<Job>,
    threads: Receiver<ThreadId>,
    task: AbortOnDrop,
    node: NodeThread,
}

impl Worker {
    fn start() -> Self {
        let ((jobs, mut queue), (report, threads)) = (unbounded_channel::<Job>(), channel());
        let node = NodeThread::start().unwrap();
        let work = poll_fn(move |context| {
            if let Poll::Ready(Some(job)) = queue.poll_recv(context) {
                job(context.waker());
                report.send(thread::current().id()).unwrap();
                context.waker().wake_by_ref();
            }
            Poll::Pending
        });
        let task = AbortOnDrop(node.runtime().spawn(share_if(true, work)));
        let worker = Self { jobs, threads, task, node };
        worker.wait_until_idle();
        worker
    }

    /// The node's runtime runs its tasks in order, so two yields later the task has done what it had to.
    fn wait_until_idle(&self) {
        let (done, wait) = channel();
        self.node.runtime().spawn(async move {
            tokio::task::yield_now().await;
            tokio::task::yield_now().await;
            done.send(()).unwrap();
        });
        wait.recv_timeout(TIMEOUT).unwrap();
    }

    fn send(&self, job: impl FnOnce(&Waker) + Send + 'static) {
        assert!(self.jobs.send(Box::new(job)).is_ok());
    }

    fn ran_here(&self) -> bool {
        self.threads.recv_timeout(TIMEOUT).unwrap() == thread::current().id()
    }
}

#[test]
fn a_guest_polls_the_idle_task_that_it_wakes_within_the_nodes_runtime() {
    let worker = Worker::start();
    run_woken_tasks(Guest::Sender, || {
        worker.send(|_| {
            assert_eq!(current_caller(), Some(Guest::Sender));
            assert!(Handle::try_current().is_ok());
        });
        assert!(worker.threads.try_recv().is_err(), "the caller may hold locks until its operation ends");
    });
    assert_eq!(worker.threads.try_recv(), Ok(thread::current().id()));
    assert_eq!(current_caller(), None);
    worker.send(|_| {});
    assert!(!worker.ran_here());
}

#[test]
fn a_burst_is_left_to_the_nodes_thread() {
    let worker = Worker::start();
    GUEST.with(|state| state.last_wake.set(Some(Instant::now() + TIMEOUT)));
    run_woken_tasks(Guest::Writer, || worker.send(|_| {}));
    assert!(!worker.ran_here());
}

#[tokio::test(start_paused = true)]
async fn a_burst_lasts_while_operations_share_a_wake_up() {
    let is_burst = |operations, gap| {
        GUEST.with(|state| {
            state.last_wake.set(Instant::now().checked_sub(gap));
            state.operations.set(operations);
            state.is_in_burst()
        })
    };
    assert!(is_burst(1, BURST_BEGIN_GAP / 2) && !is_burst(1, BURST_BEGIN_GAP));
    assert!(is_burst(2, BURST_END_GAP / 2) && !is_burst(2, BURST_END_GAP));
}

#[test]
fn what_a_reader_does_is_no_burst_for_the_answer() {
    let worker = Worker::start();
    run_woken_tasks(Guest::Reader, || worker.send(|_| {}));
    assert_eq!(GUEST.with(|state| (state.operations.get(), state.last_wake.get())), (0, None));
}

#[test]
fn work_over_the_budget_is_left_to_the_nodes_thread() {
    let worker = Worker::start();
    run_woken_tasks(Guest::Reader, || (0..2 * MAX_GUEST_STEPS).for_each(|_| worker.send(|_| {})));
    let here: Vec<bool> = (0..2 * MAX_GUEST_STEPS).map(|_| worker.ran_here()).collect();
    assert_eq!(here, [[true; MAX_GUEST_STEPS as usize], [false; MAX_GUEST_STEPS as usize]].concat());
}

#[test]
fn a_task_can_ask_for_the_nodes_thread() {
    let worker = Worker::start();
    run_woken_tasks(Guest::Sender, || {
        worker.send(wake_on_node_thread);
        worker.send(|_| {});
    });
    assert_eq!([worker.ran_here(), worker.ran_here()], [true, false]);
}

#[test]
fn a_guest_does_not_wait_for_a_task_that_runs() {
    let worker = Worker::start();
    let ((began, has_begun), (go_on, may_go_on)) = (channel(), channel());
    worker.send(move |_| {
        began.send(()).unwrap();
        may_go_on.recv_timeout(TIMEOUT).unwrap();
    });
    has_begun.recv_timeout(TIMEOUT).unwrap();
    run_woken_tasks(Guest::Sender, || worker.send(|_| {}));
    go_on.send(()).unwrap();
    assert_eq!([worker.ran_here(), worker.ran_here()], [false, false]);
}

#[test]
fn a_guest_that_panics_leaves_its_tasks_to_the_nodes_thread() {
    let worker = Worker::start();
    let operation = || {
        worker.send(|_| {});
        panic!("of the application")
    };
    assert!(catch_panic::<()>(|| run_woken_tasks(Guest::Writer, operation)).is_err());
    assert!(!worker.ran_here());
    assert_eq!(current_caller(), None);
}

#[test]
fn a_panic_of_the_task_ends_the_task_and_not_the_guest() {
    let worker = Worker::start();
    run_woken_tasks(Guest::Sender, || worker.send(|_| panic!("of the task")));
    worker.wait_until_idle();
    assert!(worker.task.0.is_finished() && worker.jobs.is_closed());
}

#[test]
fn an_aborted_task_is_dropped_although_its_waker_lives() {
    let worker = Worker::start();
    let (keep, kept) = channel();
    worker.send(move |waker| keep.send(waker.clone()).unwrap());
    let waker = kept.recv_timeout(TIMEOUT).unwrap();
    worker.task.0.abort();
    worker.wait_until_idle();
    assert!(worker.jobs.is_closed());
    run_woken_tasks(Guest::Sender, || waker.wake());
}
