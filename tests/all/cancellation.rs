//! Applications that drop futures, retry in tight loops, and keep their only thread busy.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::{sleep, timeout};
use unisono::entity::EntitySpec;
use unisono::error::{CastError, LeaveError};
use unisono::job::{JobContext, QueueSpec};
use unisono::member::{Ended, Unsaved};
use unisono::role::RoleResult;
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::table::{Change, Lagged};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, DistrServer, Lww, RoleContext, RoleSpec};

use crate::workloads::traffic::{CallFailure, Caller, Clerk, MILLISECOND, Office, Target};
use crate::workloads::{LONG, SECOND};

/// Counts its casts and changes. A call makes it leave.
struct Meter(Arc<AtomicU32>);

impl DistrServer for Meter {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = u32;
    type Value = Lww<()>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("meter").changes()
    }

    async fn handle_call(&mut self, (): (), context: &ServerContext<Self>) -> ServerResult {
        Ok(context.cluster().leave().await.map(drop)?)
    }

    async fn handle_cast(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    async fn handle_change(
        &mut self,
        _: Result<Change<u32, ()>, Lagged>,
        context: &ServerContext<Self>,
    ) -> ServerResult {
        self.handle_cast((), context).await
    }
}

async fn hang_or_leave(leaves: bool, context: JobContext) -> RoleResult {
    if leaves {
        context.cluster().leave().await?;
    }
    std::future::pending().await
}

/// Larry has the role and the only worker.
async fn start_pair(cluster: &TestCluster) -> Cluster {
    let with_role = |builder: Builder| builder.server_kind("clerk", |_| Clerk::default()).role(RoleSpec::new("clerk"));
    let setup = move |builder| with_role(builder).job_queue(QueueSpec::new("jobs").shards(1), hang_or_leave);
    let larry = cluster.start("larry", setup).await.unwrap();
    cluster.settle().await.unwrap();
    cluster.start("gary", with_role).await.unwrap().wait_ready(LONG).await.unwrap();
    larry
}

async fn assert_larry_leaves(cluster: &TestCluster, larry: &Cluster) {
    cluster.advance(LONG / 2).await;
    assert!(larry.ended().is_some());
    assert_eq!(cluster.running("clerk"), [cluster.node("gary").node().clone()]);
}

#[test]
fn a_cancelled_leave_completes_and_the_next_call_gets_its_result() {
    TestCluster::run(1, |cluster| async move {
        let larry = start_pair(&cluster).await;
        larry.jobs("jobs").unwrap().enqueue(&false).await.unwrap();
        cluster.advance(SECOND).await;
        timeout(SECOND, larry.leave()).await.unwrap_err();
        assert_larry_leaves(&cluster, &larry).await;
        let lost = larry.leave().await.unwrap();
        assert_eq!(larry.leave().await, Ok(lost));
    });
}

#[test]
fn a_leave_that_is_retried_under_a_short_timeout_gives_its_result() {
    TestCluster::run(1, |cluster| async move {
        let larry = start_pair(&cluster).await;
        larry.jobs("jobs").unwrap().enqueue(&false).await.unwrap();
        cluster.advance(SECOND).await;
        let result = loop {
            if let Ok(result) = timeout(SECOND / 10, larry.leave()).await {
                break result;
            }
        };
        assert!(result.is_ok(), "{result:?}");
    });
}

/// As `futures::executor::block_on`.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct Unpark(std::thread::Thread);
    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut future = std::pin::pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => std::thread::park(),
        }
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_leave_returns_under_a_foreign_executor_that_blocks_the_only_thread() {
    for was_cancelled in [false, true] {
        let (sender, result) = std::sync::mpsc::channel();
        let application = async move {
            let node = Cluster::builder().name("test-drop-guard").bind("127.0.0.1").port(0).start().await.unwrap();
            node.wait_ready(LONG).await.unwrap();
            node.table::<u8, Lww<()>>("rows").unwrap().insert(&1, &()).unwrap();
            // A task may have spent its whole budget when it drops a guard.
            while tokio::task::coop::has_budget_remaining() {
                tokio::task::coop::consume_budget().await;
            }
            let early = if was_cancelled { node.leave().now_or_never() } else { None };
            sender.send(early.unwrap_or_else(|| block_on(node.leave_within(5 * SECOND)))).unwrap();
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        std::thread::spawn(move || runtime.block_on(application));
        assert_eq!(result.recv_timeout(LONG).unwrap().unwrap().rows, 1);
    }
}

#[test]
fn a_second_leave_returns_under_a_foreign_executor_although_the_budget_is_spent() {
    let (sender, result) = std::sync::mpsc::channel();
    let application = async move {
        let node = Cluster::builder().name("test-two-guards").bind("127.0.0.1").port(0).start().await.unwrap();
        node.leave().await.unwrap();
        while tokio::task::coop::has_budget_remaining() {
            tokio::task::coop::consume_budget().await;
        }
        sender.send(block_on(node.leave())).unwrap();
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    std::thread::spawn(move || runtime.block_on(application));
    assert_eq!(result.recv_timeout(LONG).unwrap(), Ok(Unsaved::default()));
}

/// The node refuses commands while it closes its sockets, and only then answers the first leave.
#[tokio::test]
async fn a_leave_during_the_shutdown_does_not_lose_the_result_of_an_earlier_one() {
    let builder = Cluster::builder().name("test-two-leaves").bind("127.0.0.1").port(0).own_thread(false);
    let node = builder.start().await.unwrap();
    let application = async move {
        assert!(node.leave().now_or_never().is_none());
        // Unlike `yield_now`, this task takes turns with the node's tasks.
        let is_refusing = std::future::poll_fn(|context| {
            context.waker().wake_by_ref();
            if matches!(node.stats().now_or_never(), Some(Err(_))) { Poll::Ready(()) } else { Poll::Pending }
        });
        is_refusing.await;
        assert_eq!(node.ended(), None);
        node.leave().await
    };
    tokio::spawn(application).await.unwrap().unwrap();
}

#[tokio::test]
async fn simultaneous_leaves_of_a_single_node_have_one_result() {
    let start = || Cluster::builder().name("test-joined-leaves").bind("127.0.0.1").port(0).own_thread(false).start();
    let node = start().await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    let (first, second) = tokio::join!(node.leave(), node.leave());
    assert_eq!((first.unwrap().rows, second.unwrap().rows), (0, 0));

    let node = start().await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    node.table::<u8, Lww<()>>("rows").unwrap().insert(&1, &()).unwrap();
    let (first, second) = tokio::join!(node.leave(), node.leave());
    assert_eq!((first.unwrap().rows, second.unwrap().rows), (1, 1));
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_leave_succeeds_although_the_runtime_of_the_caller_has_shut_down() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (running, ended) = (runtime(), runtime().handle().clone());
    let node = running.block_on(Cluster::builder().name("test-late-guard").bind("127.0.0.1").port(0).start()).unwrap();
    let _context = ended.enter();
    assert_eq!(block_on(node.leave()), Ok(Unsaved::default()));
}

/// A node whose leave waits for a role, which never ends.
fn start_with_deaf_role(runtime: &tokio::runtime::Runtime, name: &str, own_thread: bool) -> Cluster {
    let builder = Cluster::builder().name(name).bind("127.0.0.1").port(0).own_thread(own_thread).stop_grace(LONG);
    let builder = builder.role_kind("deaf", |_: RoleContext| std::future::pending()).role(RoleSpec::new("deaf"));
    runtime.block_on(async {
        let node = builder.start().await.unwrap();
        node.converged().await.unwrap();
        node
    })
}

#[test]
fn a_leave_ends_without_a_panic_if_the_runtime_of_the_node_shuts_down_meanwhile() {
    for own_thread in [true, false] {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let node = start_with_deaf_role(&runtime, "test-late-shutdown", own_thread);
        let mut leave = Box::pin(node.leave());
        assert!(runtime.block_on(async { (&mut leave).now_or_never() }).is_none());
        drop(runtime);
        assert!(matches!(block_on(leave), Err(LeaveError::Gone(_))));
    }
}

#[test]
fn a_leave_needs_no_timers_of_its_caller() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let node = start_with_deaf_role(&runtime, "test-no-timers", true);
    assert_eq!(block_on(node.leave_within(SECOND / 10)).unwrap_err().aborted().len(), 1);
}

#[test]
fn a_role_that_finishes_during_a_leave_removes_itself() {
    static RUNS: AtomicU32 = AtomicU32::new(0);
    let batch = |context: RoleContext| async move {
        RUNS.fetch_add(1, Ordering::Relaxed);
        context.stopped().await;
        let cluster = context.cluster();
        Ok(cluster.remove_role(context.role()).await.map(drop)?)
    };
    TestCluster::run(1, |cluster| async move {
        let nodes =
            cluster.start_all(["larry", "gary"], move |builder| builder.role_kind("batch", batch)).await.unwrap();
        cluster.settle().await.unwrap();
        nodes[0].add_role(RoleSpec::new("batch")).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.node(cluster.running("batch")[0].as_str()).leave().await.unwrap();
        let state = cluster.converged_state().await.unwrap();
        assert_eq!((RUNS.load(Ordering::Relaxed), state.instances().len()), (1, 0));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_replaced_process_loses_only_the_rows_that_no_member_has_acknowledged() {
    for writes_late in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let [larry, _gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
            larry.wait_ready(LONG).await.unwrap();
            let cars = larry.table::<u8, Lww<()>>("cars").unwrap();
            cars.insert(&1, &()).unwrap();
            cluster.advance(SECOND).await;
            cluster.freeze("larry");
            cluster.start_on("spare", "larry", |builder| builder).await.unwrap();
            cluster.advance(10 * SECOND).await;
            if writes_late {
                cars.insert(&2, &()).unwrap();
            }
            cluster.resume("larry");
            assert_eq!(larry.wait_ended().await, Err(Ended::NameTaken));
            match larry.leave().await {
                Ok(lost) => assert!(lost.is_empty() && !writes_late),
                Err(error) => assert!(error.unsaved().unwrap().rows == 1 && writes_late, "{error}"),
            }
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_leave_completes_if_a_job_or_a_server_awaits_it() {
    for is_job in [true, false] {
        TestCluster::run(1, |cluster| async move {
            let larry = start_pair(&cluster).await;
            if is_job {
                larry.jobs("jobs").unwrap().enqueue(&true).await.unwrap();
            } else {
                larry.serve(|| Meter(Arc::default())).unwrap().call(()).await.unwrap_err();
            }
            assert_larry_leaves(&cluster, &larry).await;
            assert_eq!(larry.leave().await.map(drop).map_err(|why| why.aborted().len()).err(), (!is_job).then_some(1));
        });
    }
}

#[test]
fn a_cancelled_call_that_waits_is_never_started() {
    TestCluster::run(1, |cluster| async move {
        let office = Office::start(&cluster).await;
        for target in [Target::Role, Target::Entity, Target::SavedEntity] {
            office.offer(target, vec![Caller { outer_timeout: Some(SECOND / 2), ..Caller::new(SECOND) }; 3]).await;
            assert_eq!(office.call(target, Duration::ZERO, LONG).await, Ok(2), "{target:?}");
        }
    });
}

#[test]
fn a_local_call_that_expires_as_it_is_dequeued_is_a_timeout() {
    TestCluster::run(1, |cluster| async move {
        let office = Office::start(&cluster).await;
        for target in [Target::LocalRole, Target::LocalEntity] {
            let mut late = std::pin::pin!(office.call(target, Duration::ZERO, SECOND / 2));
            // The caller is polled again only after the receiver has dropped the call.
            let _ = tokio::join!(office.call(target, SECOND, LONG), timeout(MILLISECOND, &mut late));
            assert_eq!(late.await, Err(CallFailure::Timeout));
        }
    });
}

/// For servers. `batch_readers` has the bound of roles and entities, which is one mailbox.
#[test]
fn a_backlog_lets_other_tasks_run() {
    const BACKLOG: u32 = 1_000;
    static COUNT: OnceLock<Arc<AtomicU32>> = OnceLock::new();
    let count = COUNT.get_or_init(Arc::default);
    let setup = move |builder: Builder| {
        builder.reachable_server_kind("meter", move |_| Meter(Arc::clone(count))).role(RoleSpec::new("meter"))
    };
    TestCluster::run(1, |cluster| async move {
        let node = cluster.start("larry", setup).await.unwrap();
        cluster.settle().await.unwrap();
        let sources: [&dyn Fn(u32); 2] = [&|_| node.role::<Meter>("meter").cast(()).unwrap(), &|key| {
            node.server::<Meter>("meter").unwrap().table().insert(&key, &()).unwrap();
        }];
        for send in sources {
            for number in 0..BACKLOG {
                send(number);
            }
            let mut seen = 0;
            while seen < BACKLOG {
                tokio::task::yield_now().await;
                let at_once = count.swap(0, Ordering::Relaxed);
                assert!(at_once < BACKLOG / 2, "{at_once} without a yield");
                seen += at_once;
            }
        }
    });
}

#[test]
fn retries_of_a_call_that_fails_at_once_let_other_tasks_run() {
    TestCluster::run(1, |cluster| async move {
        let node = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let server = node.serve(Clerk::default).unwrap();
        server.stop().await.unwrap();
        assert_yields(async || node.role::<Clerk>("unknown").call(SECOND).await.is_err()).await;
        assert_yields(async || node.on_node(node.node()).call::<_, ()>("unknown", &()).await.is_err()).await;
        assert_yields(async || server.call(SECOND).await.is_err()).await;
    });
}

async fn assert_yields(fails: impl AsyncFn() -> bool) {
    let other = tokio::spawn(async {});
    for _ in 0..1_000 {
        assert!(fails().await);
    }
    assert!(other.is_finished());
}

#[tokio::test]
async fn state_that_holds_the_cluster_is_freed_after_a_leave() {
    let (alive, freed) = tokio::sync::oneshot::channel::<()>();
    let state = Arc::new((OnceLock::<Cluster>::new(), alive));
    let [of_role, of_handler, of_job] = [(); 3].map(|()| Arc::clone(&state));
    let builder = Cluster::builder().name("test-freed").bind("127.0.0.1").port(0);
    let builder = builder
        .saved_entity_with::<Clerk>(EntitySpec::new("saved").shards(1), Arc::clone(&state))
        .handler("handler", move |(): (), _| std::future::ready(of_handler.0.get().is_some()))
        .role_kind("role", move |_: RoleContext| std::future::ready(of_role.0.get().map(drop).ok_or("unset".into())))
        .job_queue(QueueSpec::new("jobs").shards(1), move |(): (), _| {
            std::future::ready(of_job.0.get().map(drop).ok_or("unset".into()))
        });
    let node = builder.start().await.unwrap();
    state.0.set(node.clone()).unwrap();
    node.saved_entity::<Clerk>("saved", &0).unwrap().call_within(Duration::ZERO, LONG).await.unwrap();
    node.leave().await.unwrap();
    drop((node, state));
    assert!(timeout(LONG, freed).await.is_ok());
}

/// The timer of the manual, on a server with a mailbox of one.
struct Sweeper(u32);

enum Tick {
    Sweep,
}

impl DistrServer for Sweeper {
    type Call = Duration;
    type Reply = u32;
    type Cast = Tick;
    type Key = u8;
    type Value = Lww<()>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("sweeper").mailbox(1)
    }

    async fn init(&mut self, context: &ServerContext<Self>) -> ServerResult {
        let server = context.handle();
        let start = server.starts();
        tokio::spawn(async move {
            while server.starts() == start && matches!(server.cast(Tick::Sweep), Ok(()) | Err(CastError::Full { .. })) {
                sleep(SECOND).await;
            }
        });
        Ok(())
    }

    async fn handle_call(&mut self, cost: Duration, _: &ServerContext<Self>) -> ServerResult<u32> {
        sleep(cost).await;
        Ok(self.0)
    }

    async fn handle_cast(&mut self, _: Tick, _: &ServerContext<Self>) -> ServerResult {
        self.0 += 1;
        Ok(())
    }
}

#[test]
fn the_timer_of_the_manual_survives_a_full_mailbox() {
    let recipe = include_str!("../../src/patterns/server/tutorial.md").lines().find(|line| line.contains("(Tick::"));
    assert!(include_str!("cancellation.rs").contains(recipe.unwrap()));
    TestCluster::run(1, |cluster| async move {
        let server = cluster.start("larry", |builder| builder).await.unwrap().serve(|| Sweeper(0)).unwrap();
        let before = server.call_within(SECOND * 7 / 2, LONG).await.unwrap();
        cluster.advance(5 * SECOND).await;
        assert_eq!(server.call(Duration::ZERO).await, Ok(before + 6));
    });
}
