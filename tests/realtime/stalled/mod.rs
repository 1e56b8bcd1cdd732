//! Applications that block, with real sockets. Each node has a runtime of its own, so a blocking task stops the whole
//! application.

mod last_moments;
mod nested_calls;
mod placement;
mod processes;
mod shutdown;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};
use unisono::{
    Cluster, Event, Lww, RoleContext, RoleSpec, Table,
    config::MonitorConfig,
    error::MessageError,
    member::Events,
    role::{Message, RoleProtocol},
};

use crate::workloads::SECOND;

/// A timeout, longer than any step here.
const LONG: Duration = Duration::from_secs(30);

/// Answers with the name of its node and its fencing token.
struct Gate;

impl RoleProtocol for Gate {
    type Call = ();
    type Reply = (String, unisono::role::FencingToken);
    type Cast = ();
}

async fn gate(context: RoleContext) -> unisono::role::RoleResult {
    let mut mailbox = context.mailbox::<Gate>();
    while let Some(message) = mailbox.next().await {
        if let Message::Call((), responder) = message {
            responder.reply((context.cluster().node().to_string(), context.token()));
        }
    }
    Ok(())
}

struct App {
    runtime: Runtime,
    cluster: Cluster,
}

impl App {
    fn start(node: &str, peer: Option<SocketAddr>) -> Self {
        Self::start_with(node, peer, |builder| builder)
    }

    fn start_with(
        node: &str,
        peer: Option<SocketAddr>,
        set_up: impl FnOnce(unisono::Builder) -> unisono::Builder,
    ) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let mut builder = Cluster::builder()
            .name("test-stalled")
            .node(node)
            .port(0)
            .monitor(MonitorConfig::OFF)
            .stall_timeout(6 * SECOND)
            .role_kind("gate", gate)
            .role(RoleSpec::new("gate"));
        if let Some(peer) = peer {
            builder = builder.peer(peer);
        }
        let start = runtime.spawn(set_up(builder).start());
        let cluster = runtime.block_on(start).unwrap().unwrap();
        Self { runtime, cluster }
    }

    /// Waits until the view has this many members, and they have converged.
    fn wait_for_view(&self, members: usize) {
        let seen = self
            .cluster
            .wait_until(|status| status.members.iter().filter(|member| member.in_view).count() == members, LONG);
        self.runtime.block_on(seen).unwrap();
        self.runtime.block_on(self.cluster.converged()).unwrap();
    }

    /// Blocks the whole application for this long. Returns when the only worker has begun to block.
    fn block(&self, span: Duration) {
        let (began, has_begun) = std::sync::mpsc::channel();
        self.runtime.spawn(async move {
            began.send(()).unwrap();
            std::thread::sleep(span);
        });
        has_begun.recv_timeout(LONG).expect("the application blocks");
    }

    fn ask(&self) -> Result<(String, unisono::role::FencingToken), MessageError> {
        self.runtime.block_on(self.cluster.role::<Gate>("gate").call_within((), SECOND))
    }
}

fn start_three() -> [App; 3] {
    let larry = App::start("larry", None);
    let [gary, mary] = ["gary", "mary"].map(|name| App::start(name, Some(larry.cluster.address())));
    let apps = [larry, gary, mary];
    for app in &apps {
        app.wait_for_view(3);
    }
    apps
}

/// Sorts the applications: the one that runs the gate comes first.
fn with_host_first(apps: [App; 3]) -> [App; 3] {
    let (host, _) = apps[0].ask().unwrap();
    let mut apps = apps;
    apps.sort_by_key(|app| app.cluster.node().as_str() != host);
    apps
}

/// The events so far that `wanted` selects.
fn drain_events(app: &App, events: &mut Events, wanted: impl Fn(&Event) -> bool) -> Vec<Event> {
    let mut told = Vec::new();
    let next = async |events: &mut Events| tokio::time::timeout(Duration::ZERO, events.next()).await;
    while let Ok(Some(event)) = app.runtime.block_on(next(events)) {
        told.extend(event.ok().filter(&wanted));
    }
    told
}

/// The application blocks for three seconds while another node writes 50,000 rows.
#[test]
fn a_busy_application_is_not_declared_down() {
    let apps @ [host, writer, other] = &with_host_first(start_three());
    let mut events = other.cluster.events();
    host.block(3 * SECOND);
    let blocked = Instant::now();
    let cars = |app: &App| -> Table<u32, Lww<u32>> { app.cluster.table("cars").unwrap() };
    let table = cars(writer);
    let writing = writer.runtime.spawn(async move { (0..50_000).try_for_each(|car| table.insert(&car, &car)) });
    let late = other.ask();
    assert!(matches!(late, Err(MessageError::Timeout { .. })), "{late:?}");
    while other.ask().is_err() {}
    assert!(blocked.elapsed() < 5 * SECOND, "{:?}", blocked.elapsed());
    writer.runtime.block_on(writing).unwrap().unwrap();
    for app in apps {
        app.runtime.block_on(app.cluster.converged()).unwrap();
        assert_eq!(cars(app).len(), 50_000);
    }
    let accused = drain_events(other, &mut events, |event| {
        matches!(event, Event::Suspected { .. } | Event::Down { .. } | Event::Stalled { .. })
    });
    assert_eq!(accused, []);
    assert_eq!(other.ask().unwrap().0, host.cluster.node().as_str(), "the gate is where it was");
}

#[test]
fn an_application_that_hangs_loses_its_roles_and_is_told_so() {
    let [host, _, other] = &with_host_first(start_three());
    let mut events = other.cluster.events();
    let (name, token) = other.ask().unwrap();
    host.block(11 * SECOND);
    let blocked = Instant::now();
    let (successor, next) = loop {
        match other.ask() {
            Ok(answer) => break answer,
            Err(why) => assert!(blocked.elapsed() < 10 * SECOND, "{why}"),
        }
    };
    assert!(blocked.elapsed() > 5 * SECOND, "{:?}", blocked.elapsed());
    assert_ne!(successor, name);
    assert!(next > token, "what the former one writes when it wakes up is refused");
    let hanging = other.cluster.members().into_iter().find(|member| member.node.as_str() == name).unwrap();
    assert!(hanging.stalled && hanging.in_view);
    let finds_stall = || {
        let findings = other.runtime.block_on(other.cluster.doctor()).unwrap();
        findings.iter().any(|it| it.check == unisono::doctor::Check::Stalled && it.problem.contains(&name))
    };
    assert!(finds_stall());

    // The application resumes, and has no roles.
    let back = other.cluster.wait_until(|status| status.members.iter().all(|member| !member.stalled), LONG);
    other.runtime.block_on(back).unwrap();
    host.runtime.block_on(host.cluster.converged()).unwrap();
    assert_eq!(other.ask().unwrap().0, successor);
    assert_eq!(host.ask().unwrap().0, successor);
    assert!(!finds_stall());
    let told = drain_events(other, &mut events, |event| {
        matches!(event, Event::Down { .. } | Event::Stalled { .. } | Event::Resumed { .. })
    });
    let (node, replica) = (host.cluster.node().clone(), host.cluster.replica());
    assert_eq!(told, [Event::Stalled { node: node.clone(), replica }, Event::Resumed { node, replica }]);
}

#[test]
fn a_node_stops_when_its_runtime_is_dropped() {
    let App { runtime, cluster } = App::start("larry", None);
    let observer = Builder::new_current_thread().enable_all().build().unwrap();
    observer.block_on(cluster.wait_ready(LONG)).unwrap();
    drop(runtime);
    let end = observer.block_on(cluster.wait_until(|_| false, LONG));
    assert_eq!(end, Err(unisono::error::WaitError::Stopped { why: unisono::member::Ended::Runtime }));
    let table: Table<u32, Lww<u32>> = cluster.table("cars").unwrap();
    assert_eq!(table.insert(&1, &1), Err(unisono::error::WriteError::Gone(unisono::member::Ended::Runtime)));
}
