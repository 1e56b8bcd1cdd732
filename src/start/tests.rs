//! Tests of whole nodes on the loopback network, through the public API. The system chooses the ports.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::{Builder, StartError};
use crate::cluster::*;
use crate::configuration::Preset;
use crate::driver::Ended;
use crate::engine::{Blocker, Event, Liveness, NotReady, Phase, Status};
use crate::roles::RoleSpec;
use crate::store::Origin;
use crate::values::Lww;

/// Long enough for a busy host; conditions usually hold within a fraction of a second.
const TIMEOUT: Duration = Duration::from_secs(20);

type VehiclesTable = Table<String, Lww<u32>>;

/// The cluster name includes the process id, so that two runs at the same time ignore each other.
fn builder(name: &str, node: &str) -> Builder {
    let name = format!("{name}-{}", std::process::id());
    Cluster::builder().name(name).port(0).node(node).converge_timeout(TIMEOUT)
}

/// A cluster port for nodes that find each other by broadcast.
fn free_port() -> u16 {
    std::net::UdpSocket::bind("0.0.0.0:0").unwrap().local_addr().unwrap().port()
}

async fn start_ready(builder: Builder) -> Cluster {
    let cluster = builder.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    cluster
}

/// Repeats a short wait until the node's thread gets to answer within it.
async fn answered(wait: impl AsyncFn() -> Result<(), WaitError>) -> Result<(), WaitError> {
    let began = tokio::time::Instant::now();
    loop {
        match wait().await {
            Err(WaitError::Timeout { blocker: Blocker::NoAnswer { .. }, .. }) if began.elapsed() < TIMEOUT => {}
            outcome => return outcome,
        }
    }
}

/// Two nodes that see each other.
async fn start_two_nodes(name: &str) -> (Cluster, Cluster) {
    let larry = start_ready(builder(name, "larry")).await;
    let moe = start_ready(builder(name, "moe").peer(larry.address())).await;
    for node in [&larry, &moe] {
        node.wait_until(|status| view_size(status) == 2, TIMEOUT).await.unwrap();
    }
    (larry, moe)
}

fn view_size(status: &Status) -> usize {
    status.members.iter().filter(|member| member.in_view).count()
}

fn vehicles_table(cluster: &Cluster) -> VehiclesTable {
    cluster.table("vehicles").unwrap()
}

/// A factory that counts the tasks alive in `running`.
fn counting_role_factory(running: &Arc<AtomicUsize>) -> impl Fn(RoleContext) -> RoleTask + Send + Sync + 'static {
    struct DecrementOnDrop(Arc<AtomicUsize>);
    impl Drop for DecrementOnDrop {
        fn drop(&mut self) {
            self.0.fetch_sub(1, Ordering::SeqCst);
        }
    }
    let running = Arc::clone(running);
    move |context| {
        running.fetch_add(1, Ordering::SeqCst);
        let count = DecrementOnDrop(Arc::clone(&running));
        Box::pin(async move {
            assert_eq!((context.role(), context.arguments()), ("gate-1", "north"));
            context.stopped().await;
            drop(count);
            Ok(())
        })
    }
}

type RoleTask = std::pin::Pin<Box<dyn Future<Output = RoleResult> + Send>>;

fn gate_spec() -> RoleSpec {
    RoleSpec::new("gate-1").kind("gate").arguments("north")
}

#[tokio::test]
async fn two_nodes_share_a_table() {
    let (larry, moe) = start_two_nodes("test-share").await;
    let mut changes = vehicles_table(&moe).watch();
    vehicles_table(&larry).insert("a", &1).unwrap();
    let change = tokio::time::timeout(TIMEOUT, changes.next()).await.unwrap().unwrap().unwrap();
    assert_eq!((change.new, change.origin), (Some(1), Origin::Remote(larry.replica())));
    moe.converged().await.unwrap();
    let (one, other) = (larry.snapshot_with_rows(), moe.snapshot_with_rows());
    assert_eq!(one.tables, other.tables);
    assert_eq!((&one.digest.root, one.view()), (&other.digest.root, other.view()));
    assert_eq!(one.table("vehicles").unwrap().content.as_ref().unwrap().len(), 1);
}

#[tokio::test]
async fn the_last_handle_of_the_application_keeps_the_node() {
    let running = Arc::new(AtomicUsize::new(0));
    let larry =
        start_ready(builder("test-keep", "larry").role_kind("gate", counting_role_factory(&running)).role(gate_spec()))
            .await;
    let moe = start_ready(builder("test-keep", "moe").peer(larry.address())).await;
    larry.wait_until(|status| view_size(status) == 2, TIMEOUT).await.unwrap();
    larry.converged().await.unwrap();
    assert_eq!(running.load(Ordering::SeqCst), 1);
    let host = moe.wait_until(|status| status.roles.iter().any(|role| !role.hosts.is_empty()), TIMEOUT).await.unwrap();
    assert_eq!(host.roles[0].hosts[0].replica, larry.replica());

    let table = vehicles_table(&larry);
    let replica = larry.replica();
    let mut watch = table.watch();
    let mut events = larry.events();
    let uncounted = larry.clone_non_owning();
    let clone = larry.clone();
    drop(larry);
    table.insert("a", &1).expect("a clone keeps the node");
    drop(clone);
    assert_eq!(table.insert("a", &2), Err(WriteError::Gone(Ended::Stopped)));
    assert_eq!(table.get("a"), Some(1));
    assert_eq!(uncounted.status().phase, Phase::Left);
    assert_eq!(uncounted.converged().await, Err(WaitError::Stopped { why: Ended::Stopped }));
    assert!(watch.next().await.unwrap().is_ok());
    assert_eq!(watch.next().await, None);
    while events.next().await.is_some() {}
    let down = |status: &Status| {
        status.members.iter().all(|member| member.replica != replica || member.liveness == Liveness::Down)
    };
    moe.wait_until(down, TIMEOUT).await.unwrap();
    // The runtime of the application drops the aborted task at its next turn.
    let ended = async {
        while running.load(Ordering::SeqCst) > 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, ended).await.expect("the task of the role ends with its node");
}

#[tokio::test]
async fn a_node_that_leaves_hands_over_its_rows_and_roles() {
    let running = Arc::new(AtomicUsize::new(0));
    let with_gate =
        |node| builder("test-leave", node).role_kind("gate", counting_role_factory(&running)).role(gate_spec());
    let larry = start_ready(with_gate("larry")).await;
    larry.wait_until(|_| !larry.lookup("gate-1").is_empty(), TIMEOUT).await.unwrap();
    let moe = start_ready(with_gate("moe").peer(larry.address())).await;
    moe.converged().await.unwrap();
    assert_eq!(moe.lookup("gate-1")[0].replica, larry.replica(), "a role stays where it is");
    let first = moe.lookup("gate-1")[0].token;

    vehicles_table(&larry).insert("a", &1).unwrap();
    larry.leave().await.unwrap();
    assert_eq!(vehicles_table(&moe).get("a"), Some(1));
    let moved =
        |status: &Status| status.roles[0].hosts.iter().any(|host| host.replica == moe.replica() && host.token > first);
    moe.wait_until(moved, TIMEOUT).await.unwrap();
    moe.converged().await.unwrap();
    assert_eq!(running.load(Ordering::SeqCst), 1);

    assert_eq!(larry.status().phase, Phase::Left);
    assert!(larry.leave().await.unwrap().is_empty());
    assert_eq!(larry.converged().await, Err(WaitError::Stopped { why: Ended::Left }));
    assert_eq!(larry.wait_ready(TIMEOUT).await, Err(WaitError::Stopped { why: Ended::Left }));
    assert_eq!(larry.wait_until(|_| false, TIMEOUT).await, Err(WaitError::Stopped { why: Ended::Left }));
    assert_eq!(vehicles_table(&larry).insert("b", &2), Err(WriteError::Gone(Ended::Left)));
    assert_eq!(vehicles_table(&larry).get("a"), Some(1));
    assert_eq!(larry.events().next().await, None);
}

#[tokio::test]
async fn the_last_node_names_the_rows_that_are_lost() {
    let larry = start_ready(builder("test-last", "larry").leave_timeout(Duration::from_millis(200))).await;
    vehicles_table(&larry).insert("a", &1).unwrap();
    let lost = larry.leave().await.unwrap();
    assert_eq!(lost.rows, 1, "{lost}");
    assert!(lost.names[0].starts_with("vehicles/"), "{lost}");
    assert_eq!(larry.status().phase, Phase::Left);
}

/// The task never reaches an `await`, so it cannot be aborted.
#[cfg(feature = "slow-tests")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaving_does_not_wait_for_a_task_that_blocks() {
    static HAS_LEFT: AtomicBool = AtomicBool::new(false);
    let blocks = |context: RoleContext| async move {
        context.stopped().await;
        let began = tokio::time::Instant::now();
        while began.elapsed() < Duration::from_secs(6) && !HAS_LEFT.load(Ordering::Relaxed) {
            std::hint::spin_loop();
        }
        Ok(())
    };
    let spec = gate_spec().stop_grace(Duration::from_millis(200));
    let setup = builder("test-blocks", "larry").role_kind("gate", blocks).role(spec);
    let larry = start_ready(setup.leave_timeout(Duration::from_millis(200))).await;
    larry.wait_until(|_| !larry.lookup("gate-1").is_empty(), TIMEOUT).await.unwrap();
    let began = tokio::time::Instant::now();
    let error = larry.leave().await.unwrap_err();
    HAS_LEFT.store(true, Ordering::Relaxed);
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    let [Aborted::Role { role, after }] = error.aborted() else { panic!("{error}") };
    assert!(role == "gate-1" && *after >= Duration::from_millis(200), "{error}");
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn a_timeout_names_its_cause_and_a_wait_can_be_dropped() {
    // With the preset `wan`, a node looks for others for at least a second before it founds a cluster.
    let larry = builder("test-blocker", "larry").preset(Preset::Wan).start().await.unwrap();
    let after = Duration::from_millis(50);
    let alone = Blocker::NotReady { why: NotReady::NotAdmitted { known: 0 } };
    let alone = Err(WaitError::Timeout { after, blocker: alone });
    assert_eq!(answered(async || larry.wait_converged(after).await).await, alone);
    assert_eq!(answered(async || larry.wait_ready(after).await).await, alone);
    let never = larry.wait_until(|_| false, after).await.unwrap_err();
    assert_eq!(never, WaitError::Timeout { after, blocker: Blocker::Condition });
    larry.wait_ready(TIMEOUT).await.unwrap();
    drop(larry.converged());
    assert_eq!(larry.status().phase, Phase::Standalone);
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn a_port_that_is_taken_is_named() {
    let larry = start_ready(builder("test-port", "larry")).await;
    let taken = larry.address().port();
    let refused = builder("test-port", "moe").own_port(taken).start().await.unwrap_err();
    assert!(matches!(refused, StartError::Bind(_)), "{refused:?}");
    assert!(refused.to_string().contains(&taken.to_string()), "{refused}");
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn a_setting_that_the_network_refuses_is_named() {
    let wrong = || builder("test-fields", "larry").key_mode(crate::encryption::Mode::Off).min_nodes(1);
    let occupied = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let cases = [
        ("net", wrong().net("203.0.113.0/29")),
        ("bind", wrong().bind("203.0.113.1")),
        ("bind", wrong().net("203.0.113.0/29").bind("203.0.113.1")),
        ("advertise", wrong().advertise("203.0.113.1:4871")),
        ("own_port", wrong().own_port(occupied.local_addr().unwrap().port())),
        ("role_kind", wrong().role_kind("", |_| async { Ok(()) })),
    ];
    for (field, builder) in cases {
        let refused = builder.start().await.unwrap_err();
        assert_eq!(refused.field(), field, "{refused}");
        assert!(refused.to_string().starts_with(&format!("{field}: ")), "{refused}");
    }
}

#[tokio::test]
async fn a_role_without_a_factory_is_reported_and_delays_nothing() {
    let larry = start_ready(builder("test-unplaced", "larry").role(RoleSpec::new("siren"))).await;
    larry.converged().await.unwrap();
    let roles = larry.roles();
    assert_eq!((roles[0].candidates, roles[0].hosts.len()), (0, 0));
    assert!(larry.snapshot().to_string().contains("nowhere: no member has registered this role kind"));
    let kind = |_: RoleContext| async { std::future::pending::<RoleResult>().await };
    let moe = start_ready(builder("test-unplaced", "moe").peer(larry.address()).role_kind("siren", kind)).await;
    larry
        .wait_until(|_| larry.lookup("siren").iter().any(|host| host.replica == moe.replica()), TIMEOUT)
        .await
        .unwrap();
    assert_eq!(larry.roles()[0].candidates, 1);
}

#[tokio::test]
async fn clusters_on_one_port_ignore_each_other_and_report_it() {
    let port = free_port();
    let larry = start_ready(builder("test-apart", "larry").port(port)).await;
    let mut events = larry.events();
    let moe = start_ready(builder("test-other", "moe").port(port)).await;
    let met = async {
        loop {
            if let Some(Ok(Event::OtherCluster { address, .. })) = events.next().await
                && address == moe.address()
            {
                return;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, met).await.expect("the other cluster is reported");
    assert_eq!((larry.members().len(), moe.members().len()), (1, 1));
}

/// Waits until the node reports that another node has its name. Returns whether it keeps the name.
async fn wait_for_name_conflict(events: &mut Events) -> bool {
    let told = async {
        loop {
            if let Some(Ok(Event::NameTaken { keeps, .. })) = events.next().await {
                return keeps;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, told).await.unwrap()
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn two_live_nodes_with_one_name_both_report_it() {
    let port = free_port();
    let first = start_ready(builder("test-name", "larry").port(port)).await;
    let _moe = start_ready(builder("test-name", "moe").port(port)).await;
    let mut events = first.events();
    // With shorter timers, it founds a cluster of its own if a busy host holds up the others for 150 ms.
    let second = builder("test-name", "larry").port(port).preset(crate::configuration::Preset::Wan);
    // On this thread, it emits nothing before the subscription.
    let second = second.own_thread(false).start().await.unwrap();
    let mut of_second = second.events();
    let began = tokio::time::Instant::now();
    let (node, address) = (first.node().clone(), first.address());
    assert_eq!(second.wait_ready(TIMEOUT).await, Err(WaitError::NameTaken { node, address }));
    assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    assert!(wait_for_name_conflict(&mut events).await && !wait_for_name_conflict(&mut of_second).await);
    let why = answered(async || second.wait_converged(Duration::from_millis(200)).await).await.unwrap_err();
    assert!(why.to_string().contains("already uses the name larry"), "{why}");
}

struct Echo;

impl RoleProtocol for Echo {
    type Call = Vec<u8>;
    type Reply = Vec<u8>;
    type Cast = ();
}

async fn echo_role(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Echo>();
    while let Some(message) = mailbox.next().await {
        if let Message::Call(bytes, responder) = message {
            responder.reply(bytes);
        }
    }
    Ok(())
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn messages_of_all_sizes_reach_other_nodes_until_these_end() {
    let role = |builder: Builder| builder.role(RoleSpec::new("echo"));
    let larry = start_ready(role(builder("messages", "larry"))).await;
    let moe = role(builder("messages", "moe").peer(larry.address())).role_kind("echo", echo_role);
    let moe = start_ready(moe.handler("length", |bytes: Vec<u8>, _| async move { bytes.len() })).await;
    let role = larry.role::<Echo>("echo");
    let calls = (0..200_usize).map(|number| {
        let role = role.clone();
        let length = if number % 50 == 0 { 1_000_000 } else { number };
        tokio::spawn(async move {
            let answer = role.call_within(vec![7; length], TIMEOUT).await.unwrap();
            assert!(answer == vec![7; length]);
        })
    });
    for call in calls.collect::<Vec<_>>() {
        call.await.unwrap();
    }
    let node = larry.on_node(moe.node());
    assert_eq!(node.call_within("length", &vec![1_u8; 100_000], TIMEOUT).await, Ok(100_000_usize));
    let endless = tokio::spawn({
        let role = role.clone();
        async move {
            loop {
                // Without an instance, the last call waits for its whole timeout.
                if let Err(error) = role.call_within(vec![1], Duration::from_secs(3)).await {
                    return error;
                }
            }
        }
    });
    drop(moe);
    let error = endless.await.unwrap();
    let is_told = matches!(error, MessageError::Interrupted { .. } | MessageError::NoInstance { .. });
    assert!(is_told || matches!(error, MessageError::NotReachable { .. }), "{error}");
}

/// Once the runtime is gone, writes must fail and watches must end, because the node no longer replicates.
#[test]
fn a_node_reports_that_its_runtime_is_gone() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let larry = runtime.block_on(async { start_ready(builder("test-runtime", "larry")).await });
    let table = vehicles_table(&larry);
    let mut watch = table.watch();
    assert_eq!(larry.ended(), None);
    runtime.shutdown_timeout(TIMEOUT);
    let why = Ended::Runtime;
    assert_eq!(larry.ended(), Some(why));
    assert_eq!(larry.status().phase, Phase::Left);
    assert_eq!(table.insert("a", &1), Err(WriteError::Gone(why)));
    let other = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    other.block_on(async {
        assert_eq!(watch.next().await, None);
        assert_eq!(larry.wait_ready(TIMEOUT).await, Err(WaitError::Stopped { why }));
        assert_eq!(larry.converged().await, Err(WaitError::Stopped { why }));
        assert_eq!(larry.leave().await, Err(LeaveError::Gone(Ended::Runtime)));
    });
}

#[test]
fn a_runtime_without_io_or_timers_is_a_start_error() {
    for io in [false, true] {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = if io { runtime.enable_io() } else { runtime.enable_time() }.build().unwrap();
        let started = runtime.block_on(builder("test-no-io", "larry").start());
        assert!(matches!(started, Err(StartError::NoRuntime)), "{started:?}");
    }
}
