//! Role tasks, commands, and the end of a node.

use std::sync::Weak;

use bytes::Bytes;

use super::*;
use crate::driver::{Ended, Gone};
use crate::driver::{NotTaken, Recipient};
use crate::engine::{AppMessage, MessageEvent};
use crate::engine::{Blocker, Command, Event, Reply, RoleReport, RoleStart};
use crate::roles::InstanceId;
use crate::time::Stamp;

fn started(at: u64) -> InstanceId {
    InstanceId { stamp: Stamp(at), replica: ReplicaId(1) }
}

fn token(at: u64) -> FencingToken {
    FencingToken { stamp: Stamp(at), replica: ReplicaId(1) }
}

fn start(role: &str, at: u64) -> Output {
    Output::StartRole(RoleStart {
        spec: Arc::new(RoleSpec::new(role)),
        started: started(at),
        token: token(at),
        handed: None,
    })
}

async fn report(node: &mut Node) -> String {
    let report =
        node.input("a report", |input| if let Input::Role(report) = input { Some(report) } else { None }).await;
    match report {
        RoleReport::Running { role, started } => format!("{role}@{} running", started.stamp.0),
        RoleReport::Stopped { role, started, aborted_after: None, .. } => format!("{role}@{} stopped", started.stamp.0),
        RoleReport::Stopped { role, started, .. } => format!("{role}@{} aborted", started.stamp.0),
        RoleReport::Failed { role, started, why } => format!("{role}@{} failed: {why}", started.stamp.0),
    }
}

fn with_roles(stop_grace: Duration) -> Setup {
    let build: Build = Box::new(|spec, line| match spec.name.as_str() {
        "unbuildable" => panic!("no such {}", "thing"),
        "panics" => Box::pin(async { panic!("on the run") }),
        "fails" => Box::pin(async { Err("out of paper".to_owned()) }),
        "returns" => Box::pin(async { Ok(()) }),
        "panics when asked" => Box::pin(async move {
            line.stop_requested().await;
            panic!("what now")
        }),
        "stubborn" => Box::pin(std::future::pending()),
        _ => Box::pin(async move {
            assert!(!line.is_stop_requested());
            line.stop_requested().await;
            assert!(line.is_stop_requested());
            Ok(())
        }),
    });
    Setup { build, stop_grace, ..Setup::default() }
}

#[tokio::test]
async fn a_role_runs_until_it_is_asked_to_stop() {
    let mut node = Node::start(cluster_port(), with_roles(TIMEOUT * 2)).await;
    for role in ["gate", "panics when asked"] {
        node.give([start(role, 1), start(role, 1)]);
        assert_eq!(report(&mut node).await, format!("{role}@1 running"));
        let stop = |at| Output::StopRole { role: role.to_owned(), started: started(at) };
        // Stopping another start of the role has no effect.
        node.give([stop(7), start(role, 2)]);
        assert_eq!(report(&mut node).await, format!("{role}@2 running"));
        node.give([stop(1)]);
        assert_eq!(report(&mut node).await, format!("{role}@1 stopped"));
        node.give([stop(2)]);
        assert_eq!(report(&mut node).await, format!("{role}@2 stopped"));
    }
}

#[tokio::test]
async fn a_role_that_ends_by_itself_fails_with_a_reason() {
    let mut node = Node::start(cluster_port(), with_roles(TIMEOUT)).await;
    for (role, why) in
        [("panics", "panicked: on the run"), ("fails", "out of paper"), ("returns", "returned without being asked to")]
    {
        node.give([start(role, 1)]);
        assert_eq!(report(&mut node).await, format!("{role}@1 failed: {why}"));
    }
    node.give([start("unbuildable", 1)]);
    assert_eq!(report(&mut node).await, "unbuildable@1 failed: panicked: no such thing");
}

#[tokio::test]
async fn a_role_that_does_not_stop_is_dropped_after_its_grace() {
    let mut node = Node::start(cluster_port(), with_roles(Duration::from_millis(50))).await;
    node.give([start("stubborn", 1)]);
    assert_eq!(report(&mut node).await, "stubborn@1 running");
    let asked = tokio::time::Instant::now();
    node.give([Output::StopRole { role: "stubborn".to_owned(), started: started(1) }]);
    assert_eq!(report(&mut node).await, "stubborn@1 aborted");
    assert!(asked.elapsed() >= Duration::from_millis(50));
}

#[tokio::test]
async fn a_role_decides_when_it_is_up_and_hands_over_its_state() {
    let (go, wait) = tokio::sync::watch::channel(false);
    let build: Build = Box::new(move |spec, line| {
        let mut wait = wait.clone();
        Box::pin(async move {
            let (slow, one, other) = (spec.name == "slow", line.not_ready(), line.not_ready());
            drop(one);
            if slow {
                wait.wait_for(|go| *go).await.unwrap();
            }
            drop(other);
            line.stop_requested().await;
            line.leave_state(Bytes::from_static(b"first"));
            line.leave_state(line.handed().cloned().unwrap_or_default());
            Ok(())
        })
    });
    let mut node = Node::start(cluster_port(), Setup { build, ..Setup::default() }).await;
    let handed = Some(Bytes::from_static(b"7 cars"));
    let Output::StartRole(slow) = start("slow", 1) else { panic!("a start") };
    node.give([Output::StartRole(RoleStart { handed: handed.clone(), ..slow }), start("quick", 2)]);
    assert_eq!(report(&mut node).await, "quick@2 running", "the other one is still coming");
    go.send(true).unwrap();
    assert_eq!(report(&mut node).await, "slow@1 running");
    node.give([Output::StopRole { role: "slow".to_owned(), started: started(1) }]);
    let ended = node.input("a report", |input| if let Input::Role(report) = input { Some(report) } else { None }).await;
    assert_eq!(ended, RoleReport::Stopped { role: "slow".into(), started: started(1), handed, aborted_after: None });
}

#[tokio::test]
async fn a_spec_may_have_a_stop_grace_of_its_own() {
    let mut node = Node::start(cluster_port(), with_roles(TIMEOUT * 10)).await;
    let spec = Arc::new(RoleSpec::new("stubborn").stop_grace(Duration::from_millis(50)));
    node.give([Output::StartRole(RoleStart { spec, started: started(1), token: token(1), handed: None })]);
    assert_eq!(report(&mut node).await, "stubborn@1 running");
    node.give([Output::StopRole { role: "stubborn".to_owned(), started: started(1) }]);
    let ended = node.input("a report", |input| if let Input::Role(report) = input { Some(report) } else { None }).await;
    let RoleReport::Stopped { aborted_after, .. } = ended else { panic!("{ended:?}") };
    assert_eq!(aborted_after, Some(Duration::from_millis(50)));
}

#[tokio::test]
async fn a_role_can_be_aborted_before_its_grace_is_over() {
    let mut node = Node::start(cluster_port(), with_roles(TIMEOUT * 10)).await;
    let abort = |role: &str| Output::AbortRole { role: role.to_owned(), started: started(1) };
    node.give([start("stubborn", 1), start("gate", 1)]);
    assert_eq!(report(&mut node).await, "stubborn@1 running");
    assert_eq!(report(&mut node).await, "gate@1 running");
    node.give([Output::StopRole { role: "gate".to_owned(), started: started(1) }, abort("unknown")]);
    assert_eq!(report(&mut node).await, "gate@1 stopped");
    node.give([
        Output::StopRole { role: "stubborn".to_owned(), started: started(1) },
        abort("gate"),
        abort("stubborn"),
    ]);
    let ended = node.input("a report", |input| if let Input::Role(report) = input { Some(report) } else { None }).await;
    let RoleReport::Stopped { role, aborted_after: Some(after), .. } = ended else { panic!("{ended:?}") };
    assert!(role == "stubborn" && after < TIMEOUT, "{after:?}");
}

#[tokio::test]
async fn commands_are_answered_and_forgotten() {
    let mut node = Node::start(cluster_port(), Setup::default()).await;
    let commander = node.driver.commander();
    let await_converged = |request| Command::AwaitConverged { request };
    let asked =
        |input| if let Input::Command(Command::AwaitConverged { request }) = input { Some(request) } else { None };
    let forgotten = |input| if let Input::Command(Command::Forget { request }) = input { Some(request) } else { None };

    let mut answered = commander.request(await_converged).await.unwrap();
    let first = node.input("the command", asked).await;
    let waiting = Reply::Waiting(Blocker::Settling);
    for reply in [waiting.clone(), Reply::Converged] {
        node.give([Output::Reply { request: first, reply }]);
    }
    assert_eq!(timeout(TIMEOUT, answered.next()).await.unwrap(), Some(waiting));
    assert_eq!(timeout(TIMEOUT, answered.next()).await.unwrap(), Some(Reply::Converged));
    assert_eq!(timeout(TIMEOUT, answered.next()).await.unwrap(), None);

    let abandoned = commander.request(await_converged).await.unwrap();
    let second = node.input("the command", asked).await;
    drop((answered, abandoned));
    assert_eq!(node.input("Forget", forgotten).await, second, "an answered request was forgotten again");
}

#[tokio::test]
async fn statuses_and_events_are_published() {
    let node = Node::start(cluster_port(), Setup::default()).await;
    let (statuses, mut events) = (node.driver.status(), node.driver.events());
    assert_eq!(statuses.get().phase, Phase::Joining);
    let ready = Status { phase: Phase::Standalone, ..(*status(ReplicaId(1))).clone() };
    node.give([Output::Status(Arc::new(ready)), Output::Event(Event::Ready)]);
    timeout(TIMEOUT, statuses.wait_for(|status| status.phase == Phase::Standalone)).await.unwrap().unwrap();
    assert_eq!(timeout(TIMEOUT, events.recv()).await.unwrap().unwrap(), Event::Ready);
    drop(node);
    assert!(timeout(TIMEOUT, statuses.wait_for(|_| false)).await.unwrap().is_none());
    timeout(TIMEOUT, events.recv()).await.unwrap().unwrap_err();
}

#[tokio::test]
async fn once_a_leave_is_answered_everything_is_closed() {
    let mut node = Node::start(cluster_port(), with_roles(TIMEOUT)).await;
    let mut leave = node
        .driver
        .commander()
        .request(|request| Command::Leave { request, timeout_ms: 1, stop_grace_ms: 1, deadline_ms: None })
        .await
        .unwrap();
    let request = |input| if let Input::Command(Command::Leave { request, .. }) = input { Some(request) } else { None };
    let request = node.input("the command", request).await;
    node.give([start("stubborn", 1), Output::Reply { request, reply: Reply::Left }]);
    assert_eq!(timeout(TIMEOUT, leave.next()).await.unwrap(), Some(Reply::Left));
    let port = node.address.port();
    bind(&BindConfig { port: Some(port), ..on_loopback(port - 1) }).await.expect("the port is free");
    let gone = node
        .driver
        .commander()
        .request(|request| Command::Leave { request, timeout_ms: 1, stop_grace_ms: 1, deadline_ms: None })
        .await;
    assert_eq!(gone.err(), Some(Gone));
}

#[tokio::test]
async fn a_panic_of_the_engine_ends_all_waits_and_dumps_the_story() {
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
    let node = Node::start(cluster_port(), Setup { strategies, ..Setup::default() }).await;
    let directory = std::env::temp_dir().join(format!("unisono-poison-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    node.driver.ring.dump_into(&directory, ReplicaId(1));
    let (statuses, commander) = (node.driver.status(), node.driver.commander());
    let mut unanswered = commander.request(|request| Command::AwaitConverged { request }).await.unwrap();
    let mut crowded = (*status(ReplicaId(1))).clone();
    crowded.members.push(crate::engine::Member {
        node: NodeId::new("bruno").unwrap(),
        replica: ReplicaId(2),
        address: node.address,
        liveness: crate::engine::Liveness::Alive,
        in_view: true,
        stalled: false,
        since: Default::default(),
    });
    node.give([Output::Status(Arc::new(crowded))]);
    let end = node.driver.end();
    assert_eq!(timeout(TIMEOUT, unanswered.next()).await.unwrap(), None);
    assert_eq!(timeout(TIMEOUT, end.gone().wait_for(|gone| *gone)).await.unwrap(), Some(true));
    assert_eq!(end.get(), Some(Ended::Panicked));
    timeout(TIMEOUT, statuses.wait_for(|_| false)).await.expect("the status channel stays open");
    let again = commander.request(|request| Command::AwaitConverged { request }).await;
    assert_eq!(again.err(), Some(Gone));
    let dump = std::fs::read_to_string(directory.read_dir().unwrap().next().unwrap().unwrap().path()).unwrap();
    std::fs::remove_dir_all(directory).unwrap();
    assert!(dump.contains("the event loop failed (panicked: told to panic)"), "{dump}");
}

/// Keeps the events that arrive.
#[derive(Default)]
struct Kept(Mutex<(Vec<MessageEvent>, bool)>);

impl Recipient for Kept {
    fn on_message(self: Arc<Self>, event: MessageEvent) {
        self.0.lock().unwrap().0.push(event);
    }

    fn closed(self: Arc<Self>) {
        self.0.lock().unwrap().1 = true;
    }
}

#[tokio::test]
async fn messages_pass_between_application_and_machine() {
    let mut node = Node::start(cluster_port(), Setup::default()).await;
    let (messaging, kept) = (node.driver.messaging(), Arc::<Kept>::default());
    let recipient: Weak<Kept> = Arc::downgrade(&kept);
    messaging.set_recipient(recipient);
    let message = |number| AppMessage { number, to: ReplicaId(7), until: None, bytes: Bytes::from_static(b"hello") };
    for number in 0..10 {
        messaging.send(message(number)).unwrap();
    }
    // All messages were sent without an await in between.
    let sent = node
        .input("messages", |input| if let Input::Messaging(messages) = input { Some(messages) } else { None })
        .await;
    assert_eq!(sent, (0..10).map(message).collect::<Vec<_>>());
    let event = MessageEvent::Interrupted { peer: ReplicaId(7) };
    node.give([Output::Messaging(event.clone())]);
    until("it is handed over", || kept.0.lock().unwrap().0 == [event.clone()]).await;
    drop(node);
    until("it is closed", || kept.0.lock().unwrap().1).await;
    assert_eq!(messaging.send(message(0)), Err(NotTaken::Gone));
}
