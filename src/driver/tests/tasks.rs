//! Role tasks, commands, and the end of a node.

use std::sync::Weak;

use bytes::Bytes;

use super::*;
use crate::driver::{CommandSender, Ended, NodeGone};
use crate::driver::{EnqueueError, IncomingMessageHandler};
use crate::engine::{AppMessage, MessageEvent};
use crate::engine::{Blocker, Command, Event, Reply, RoleReport, RoleStart};
use crate::roles::InstanceId;
use crate::time::Stamp;

const CHILD_LIFETIME: Duration = Duration::from_millis(50);

fn instance_id(at: u64) -> InstanceId {
    InstanceId { stamp: Stamp(at), replica: ReplicaId(1) }
}

fn token(at: u64) -> FencingToken {
    FencingToken { stamp: Stamp(at), replica: ReplicaId(1) }
}

fn start_role_output(role: &str, at: u64) -> Output {
    Output::StartRole(RoleStart {
        spec: Arc::new(RoleSpec::new(role)),
        started: instance_id(at),
        token: token(at),
        handed: None,
    })
}

async fn next_role_report(node: &mut Node) -> String {
    let report =
        node.expect_input("a report", |input| if let Input::Role(report) = input { Some(report) } else { None }).await;
    match report {
        RoleReport::Stays { role, started } => format!("{role}@{} stays", started.stamp.0),
        RoleReport::Running { role, started } => format!("{role}@{} running", started.stamp.0),
        RoleReport::Stopped { role, started, aborted_after: None, .. } => format!("{role}@{} stopped", started.stamp.0),
        RoleReport::Stopped { role, started, .. } => format!("{role}@{} aborted", started.stamp.0),
        RoleReport::Failed { role, started, why } => format!("{role}@{} failed: {why}", started.stamp.0),
    }
}

fn setup_with_roles(stop_grace: Duration) -> NodeSettings {
    let build: RoleBuilderFn = Box::new(|spec, line| match spec.name.as_str() {
        "unbuildable" => panic!("no such {}", "thing"),
        "panics" => Box::pin(async { panic!("on the run") }),
        "fails" => Box::pin(async { Err("out of paper".to_owned()) }),
        "returns" => Box::pin(async { Ok(()) }),
        "panics when asked" => Box::pin(async move {
            line.wait_for_stop_request().await;
            panic!("what now")
        }),
        "parent" => Box::pin(async move {
            let guard = line.child_guard();
            tokio::spawn(async move { (tokio::time::sleep(CHILD_LIFETIME).await, guard) });
            Ok(())
        }),
        "stubborn" => Box::pin(std::future::pending()),
        _ => Box::pin(async move {
            assert!(!line.is_stop_requested());
            line.wait_for_stop_request().await;
            assert!(line.is_stop_requested());
            Ok(())
        }),
    });
    NodeSettings { build, stop_grace, ..NodeSettings::default() }
}

#[tokio::test]
async fn a_role_runs_until_it_is_asked_to_stop() {
    let mut node = Node::start(free_cluster_port(), setup_with_roles(TIMEOUT * 2)).await;
    for role in ["gate", "panics when asked"] {
        node.push_outputs([start_role_output(role, 1), start_role_output(role, 1)]);
        assert_eq!(next_role_report(&mut node).await, format!("{role}@1 running"));
        let stop = |at| Output::StopRole { role: role.to_owned(), started: instance_id(at), may_decline: false };
        // Stopping another start of the role has no effect.
        node.push_outputs([stop(7), start_role_output(role, 2)]);
        assert_eq!(next_role_report(&mut node).await, format!("{role}@2 running"));
        node.push_outputs([stop(1)]);
        assert_eq!(next_role_report(&mut node).await, format!("{role}@1 stopped"));
        node.push_outputs([stop(2)]);
        assert_eq!(next_role_report(&mut node).await, format!("{role}@2 stopped"));
    }
}

#[tokio::test]
async fn a_role_that_ends_by_itself_fails_with_a_reason() {
    let mut node = Node::start(free_cluster_port(), setup_with_roles(TIMEOUT)).await;
    for (role, why) in
        [("panics", "panicked: on the run"), ("fails", "out of paper"), ("returns", "returned without being asked to")]
    {
        node.push_outputs([start_role_output(role, 1)]);
        assert_eq!(next_role_report(&mut node).await, format!("{role}@1 failed: {why}"));
    }
    node.push_outputs([start_role_output("unbuildable", 1)]);
    assert_eq!(next_role_report(&mut node).await, "unbuildable@1 failed: panicked: no such thing");
}

#[tokio::test]
async fn a_role_that_does_not_stop_is_dropped_after_its_grace() {
    let mut node = Node::start(free_cluster_port(), setup_with_roles(Duration::from_millis(50))).await;
    node.push_outputs([start_role_output("stubborn", 1)]);
    assert_eq!(next_role_report(&mut node).await, "stubborn@1 running");
    let asked = tokio::time::Instant::now();
    node.push_outputs([Output::StopRole { role: "stubborn".to_owned(), started: instance_id(1), may_decline: false }]);
    assert_eq!(next_role_report(&mut node).await, "stubborn@1 aborted");
    assert!(asked.elapsed() >= Duration::from_millis(50));
}

#[tokio::test]
async fn a_role_ends_after_its_children() {
    let mut node = Node::start(free_cluster_port(), setup_with_roles(TIMEOUT)).await;
    let began = tokio::time::Instant::now();
    node.push_outputs([start_role_output("parent", 1)]);
    assert_eq!(next_role_report(&mut node).await, "parent@1 failed: returned without being asked to");
    assert!(began.elapsed() >= CHILD_LIFETIME);
}

#[tokio::test]
async fn a_role_decides_when_it_is_up_and_hands_over_its_state() {
    let (go, wait) = tokio::sync::watch::channel(false);
    let build: RoleBuilderFn = Box::new(move |spec, line| {
        let mut wait = wait.clone();
        Box::pin(async move {
            let (slow, one, other) = (spec.name == "slow", line.defer_readiness(), line.defer_readiness());
            drop(one);
            if slow {
                wait.wait_for(|go| *go).await.unwrap();
            }
            drop(other);
            line.wait_for_stop_request().await;
            line.set_handover_state(Bytes::from_static(b"first"));
            line.set_handover_state(line.predecessor_state().cloned().unwrap_or_default());
            Ok(())
        })
    });
    let mut node = Node::start(free_cluster_port(), NodeSettings { build, ..NodeSettings::default() }).await;
    let handed = Some(Bytes::from_static(b"7 cars"));
    let Output::StartRole(slow) = start_role_output("slow", 1) else { panic!("a start") };
    node.push_outputs([Output::StartRole(RoleStart { handed: handed.clone(), ..slow }), start_role_output("quick", 2)]);
    assert_eq!(next_role_report(&mut node).await, "quick@2 running", "the other one is still coming");
    go.send(true).unwrap();
    assert_eq!(next_role_report(&mut node).await, "slow@1 running");
    node.push_outputs([Output::StopRole { role: "slow".to_owned(), started: instance_id(1), may_decline: false }]);
    let ended =
        node.expect_input("a report", |input| if let Input::Role(report) = input { Some(report) } else { None }).await;
    assert_eq!(
        ended,
        RoleReport::Stopped { role: "slow".into(), started: instance_id(1), handed, aborted_after: None }
    );
}

#[tokio::test]
async fn a_spec_may_have_a_stop_grace_of_its_own() {
    let mut node = Node::start(free_cluster_port(), setup_with_roles(TIMEOUT * 10)).await;
    let spec = Arc::new(RoleSpec::new("stubborn").stop_grace(Duration::from_millis(50)));
    node.push_outputs([Output::StartRole(RoleStart { spec, started: instance_id(1), token: token(1), handed: None })]);
    assert_eq!(next_role_report(&mut node).await, "stubborn@1 running");
    node.push_outputs([Output::StopRole { role: "stubborn".to_owned(), started: instance_id(1), may_decline: false }]);
    let ended =
        node.expect_input("a report", |input| if let Input::Role(report) = input { Some(report) } else { None }).await;
    let RoleReport::Stopped { aborted_after, .. } = ended else { panic!("{ended:?}") };
    assert_eq!(aborted_after, Some(Duration::from_millis(50)));
}

#[tokio::test]
async fn a_role_can_be_aborted_before_its_grace_is_over() {
    let mut node = Node::start(free_cluster_port(), setup_with_roles(TIMEOUT * 10)).await;
    let abort = |role: &str| Output::AbortRole { role: role.to_owned(), started: instance_id(1) };
    node.push_outputs([start_role_output("stubborn", 1), start_role_output("gate", 1)]);
    assert_eq!(next_role_report(&mut node).await, "stubborn@1 running");
    assert_eq!(next_role_report(&mut node).await, "gate@1 running");
    node.push_outputs([
        Output::StopRole { role: "gate".to_owned(), started: instance_id(1), may_decline: false },
        abort("unknown"),
    ]);
    assert_eq!(next_role_report(&mut node).await, "gate@1 stopped");
    node.push_outputs([
        Output::StopRole { role: "stubborn".to_owned(), started: instance_id(1), may_decline: false },
        abort("gate"),
        abort("stubborn"),
    ]);
    let ended =
        node.expect_input("a report", |input| if let Input::Role(report) = input { Some(report) } else { None }).await;
    let RoleReport::Stopped { role, aborted_after: Some(after), .. } = ended else { panic!("{ended:?}") };
    assert!(role == "stubborn" && after < TIMEOUT, "{after:?}");
}

#[tokio::test]
async fn commands_are_answered_and_forgotten() {
    let mut node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let commander = node.driver.command_sender();
    let await_converged = |request| Command::AwaitConverged { request };
    let asked =
        |input| if let Input::Command(Command::AwaitConverged { request }) = input { Some(request) } else { None };
    let forgotten = |input| if let Input::Command(Command::Forget { request }) = input { Some(request) } else { None };

    let mut answered = commander.request(await_converged).await.unwrap();
    let first = node.expect_input("the command", asked).await;
    let waiting = Reply::Waiting(Blocker::Settling);
    for reply in [waiting.clone(), Reply::Converged] {
        node.push_outputs([Output::Reply { request: first, reply }]);
    }
    assert_eq!(timeout(TIMEOUT, answered.next()).await.unwrap(), Some(waiting));
    assert_eq!(timeout(TIMEOUT, answered.next()).await.unwrap(), Some(Reply::Converged));
    assert_eq!(timeout(TIMEOUT, answered.next()).await.unwrap(), None);

    let abandoned = commander.request(await_converged).await.unwrap();
    let second = node.expect_input("the command", asked).await;
    drop((answered, abandoned));
    assert_eq!(node.expect_input("Forget", forgotten).await, second, "an answered request was forgotten again");
}

/// A channel keeps a message that is sent while its receiver is being dropped, as long as any sender exists.
#[tokio::test(start_paused = true)]
async fn a_command_that_stays_queued_when_the_event_loop_ends_does_not_wait() {
    let (commander, _queue, pending) = CommandSender::channel();
    let mut replies = commander.request(|request| Command::AwaitConverged { request }).await.unwrap();
    drop(pending);
    assert_eq!(timeout(TIMEOUT, replies.next()).await, Ok(None));
}

#[tokio::test]
async fn statuses_and_events_are_published() {
    let node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let (statuses, mut events) = (node.driver.status(), node.driver.events());
    assert_eq!(statuses.get().phase, Phase::Joining);
    let ready = Status { phase: Phase::Standalone, ..(*joining_status(ReplicaId(1))).clone() };
    node.push_outputs([Output::Status(Arc::new(ready)), Output::Event(Event::Ready)]);
    timeout(TIMEOUT, statuses.wait_for(|status| status.phase == Phase::Standalone)).await.unwrap().unwrap();
    assert_eq!(timeout(TIMEOUT, events.recv()).await.unwrap().unwrap(), Event::Ready);
    drop(node);
    assert!(timeout(TIMEOUT, statuses.wait_for(|_| false)).await.unwrap().is_none());
    timeout(TIMEOUT, events.recv()).await.unwrap().unwrap_err();
}

#[tokio::test]
async fn once_a_leave_is_answered_everything_is_closed() {
    let mut node = Node::start(free_cluster_port(), setup_with_roles(TIMEOUT)).await;
    let mut leave = node
        .driver
        .command_sender()
        .request(|request| Command::Leave { request, timeout_ms: 1, stop_grace_ms: 1, deadline_ms: None })
        .await
        .unwrap();
    let request = |input| if let Input::Command(Command::Leave { request, .. }) = input { Some(request) } else { None };
    let request = node.expect_input("the command", request).await;
    node.push_outputs([start_role_output("stubborn", 1), Output::Reply { request, reply: Reply::Left }]);
    assert_eq!(timeout(TIMEOUT, leave.next()).await.unwrap(), Some(Reply::Left));
    let port = node.address.port();
    bind_node_sockets(&BindConfig { port: Some(port), ..loopback_config(port - 1) }).await.expect("the port is free");
    let gone = node
        .driver
        .command_sender()
        .request(|request| Command::Leave { request, timeout_ms: 1, stop_grace_ms: 1, deadline_ms: None })
        .await;
    assert_eq!(gone.err(), Some(NodeGone));
}

#[tokio::test]
async fn a_panic_of_the_engine_ends_all_waits_and_dumps_the_event_log() {
    struct Poison;
    impl Strategy for Poison {
        fn name(&self) -> &str {
            "poison"
        }
        fn run(&mut self, context: crate::discovery::StrategyContext) -> crate::discovery::StrategyRun<'_> {
            Box::pin(async move {
                // Waits until the test has sent its request.
                context.watch_alone().wait_for(|alone| !alone).await.unwrap();
                context.found("127.0.0.1:1".parse().unwrap()).await;
                std::future::pending::<()>().await;
            })
        }
    }
    let strategies: Vec<Box<dyn Strategy>> = vec![Box::new(Poison)];
    let node = Node::start(free_cluster_port(), NodeSettings { strategies, ..NodeSettings::default() }).await;
    let directory = std::env::temp_dir().join(format!("unisono-poison-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    node.driver.event_log.set_dump_directory(&directory, ReplicaId(1));
    let (statuses, commander) = (node.driver.status(), node.driver.command_sender());
    let mut unanswered = commander.request(|request| Command::AwaitConverged { request }).await.unwrap();
    let mut crowded = (*joining_status(ReplicaId(1))).clone();
    crowded.members.push(crate::engine::Member {
        node: NodeId::new("bruno").unwrap(),
        replica: ReplicaId(2),
        address: node.address,
        liveness: crate::engine::Liveness::Alive,
        in_view: true,
        stalled: false,
        leaving: false,
        non_voting: false,
        hung: false,
        cordoned: false,
        labels: Default::default(),
        since: Default::default(),
    });
    node.push_outputs([Output::Status(Arc::new(crowded))]);
    let end = node.driver.shutdown_state();
    assert_eq!(timeout(TIMEOUT, unanswered.next()).await.unwrap(), None);
    assert_eq!(timeout(TIMEOUT, end.watch_stopped().wait_for(|gone| *gone)).await.unwrap(), Some(true));
    assert_eq!(end.membership_end_reason(), Some(Ended::Panicked));
    timeout(TIMEOUT, statuses.wait_for(|_| false)).await.expect("the status channel stays open");
    let again = commander.request(|request| Command::AwaitConverged { request }).await;
    assert_eq!(again.err(), Some(NodeGone));
    let dump = std::fs::read_to_string(directory.read_dir().unwrap().next().unwrap().unwrap().path()).unwrap();
    std::fs::remove_dir_all(directory).unwrap();
    assert!(dump.contains("the event loop failed (panicked: told to panic)"), "{dump}");
}

/// Keeps the events that arrive.
#[derive(Default)]
struct RecordingRecipient(Mutex<(Vec<MessageEvent>, bool)>);

impl IncomingMessageHandler for RecordingRecipient {
    fn on_message(self: Arc<Self>, event: MessageEvent) {
        self.0.lock().unwrap().0.push(event);
    }

    fn pull_outgoing(&self, _: &mut Vec<AppMessage>) {}

    fn on_closed(self: Arc<Self>) {
        self.0.lock().unwrap().1 = true;
    }
}

#[tokio::test]
async fn messages_pass_between_application_and_machine() {
    let mut node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let (messaging, kept) = (node.driver.messaging(), Arc::<RecordingRecipient>::default());
    let recipient: Weak<RecordingRecipient> = Arc::downgrade(&kept);
    messaging.set_recipient(recipient);
    let message = |number| AppMessage { number, to: ReplicaId(7), until: None, bytes: Bytes::from_static(b"hello") };
    for number in 0..10 {
        messaging.send(message(number)).unwrap();
    }
    // All messages were sent without an await in between.
    let sent = node
        .expect_input("messages", |input| if let Input::Messaging(messages) = input { Some(messages) } else { None })
        .await;
    assert_eq!(sent, (0..10).map(message).collect::<Vec<_>>());
    let event = MessageEvent::Interrupted { peer: ReplicaId(7) };
    node.push_outputs([Output::Messaging(event.clone())]);
    wait_until("it is handed over", || kept.0.lock().unwrap().0 == [event.clone()]).await;
    drop(node);
    wait_until("it is closed", || kept.0.lock().unwrap().1).await;
    assert_eq!(messaging.send(message(0)), Err(EnqueueError::Gone));
}
