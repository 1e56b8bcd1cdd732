//! The driver on real loopback sockets, with a scripted machine in the engine's place.

mod beacons;
mod bounds;
mod floods;
mod guests;
#[cfg(feature = "encryption")]
mod keys;
mod tasks;
mod traffic;

use std::collections::VecDeque;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;

use super::state_machine::{OutboxNotifier, StateMachine};
use super::{
    BindConfig, BoundSockets, Clock, Driver, DriverConfig, RoleFuture, RoleRunner, RoleTaskControl, bind_node_sockets,
};
use crate::discovery::{LocalAddress, Strategy};
use crate::engine::{Input, Output, Phase, Status};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{FencingToken, RoleSpec, RoleStart};
use crate::time::{Instant, Now};

/// How long a test waits before it fails.
const TIMEOUT: Duration = Duration::from_secs(20);

type RoleBuilderFn = Box<dyn FnMut(Arc<RoleSpec>, RoleTaskControl) -> RoleFuture + Send>;

/// What a test and its machine share.
#[derive(Default)]
struct ScriptState {
    outputs: Mutex<VecDeque<Output>>,
    timeout: Mutex<Option<Instant>>,
    wake: Mutex<Option<Box<dyn Fn() + Send + Sync>>>,
    /// For each input, the thread that has handled it.
    threads: Mutex<VecDeque<std::thread::ThreadId>>,
}

impl OutboxNotifier for ScriptState {
    fn on_outbox(&self, waker: Box<dyn Fn() + Send + Sync>) {
        *self.wake.lock().unwrap() = Some(waker);
    }
}

/// Passes every input to the test, and returns the outputs that the test sets.
struct ScriptedMachine {
    shared: Arc<ScriptState>,
    inputs: mpsc::UnboundedSender<Input>,
    status: Arc<Status>,
}

impl StateMachine for ScriptedMachine {
    fn handle(&mut self, now: Now, input: Input) {
        if let Input::Deadline = input {
            let due = self.shared.timeout.lock().unwrap().take().expect("a deadline that was never set");
            assert!(due <= now.instant, "called {:?} early", due.since(now.instant));
        }
        assert!(!matches!(&input, Input::Discovered { address } if address.port() == 1), "told to panic");
        self.shared.threads.lock().unwrap().push_back(std::thread::current().id());
        let _ = self.inputs.send(input);
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.shared.outputs.lock().unwrap().pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        *self.shared.timeout.lock().unwrap()
    }

    fn status(&self) -> Arc<Status> {
        Arc::clone(&self.status)
    }
}

struct FnRoleRunner(RoleBuilderFn);

impl RoleRunner for FnRoleRunner {
    fn build(&mut self, start: &RoleStart, line: RoleTaskControl) -> RoleFuture {
        (self.0)(Arc::clone(&start.spec), line)
    }
}

/// A driver with a scripted machine.
struct Node {
    driver: Driver,
    address: SocketAddr,
    clock: Clock,
    shared: Arc<ScriptState>,
    inputs: mpsc::UnboundedReceiver<Input>,
}

/// The settings of a node. Each test changes what it is about.
struct NodeSettings {
    cluster: String,
    keys: tokio::sync::watch::Receiver<crate::encryption::KeySet>,
    beacon: bool,
    strategies: Vec<Box<dyn Strategy>>,
    build: RoleBuilderFn,
    stop_grace: Duration,
    separate_runtime: Option<(super::AppRuntime, super::NodeThread)>,
}

impl Default for NodeSettings {
    fn default() -> Self {
        Self {
            cluster: "test".to_owned(),
            beacon: false,
            keys: tokio::sync::watch::channel(Default::default()).1,
            strategies: Vec::new(),
            build: Box::new(|_, _| Box::pin(std::future::pending())),
            stop_grace: Duration::from_secs(5),
            separate_runtime: None,
        }
    }
}

/// A free port, for the beacons of one test.
fn free_cluster_port() -> u16 {
    UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

fn loopback_config(cluster_port: u16) -> BindConfig {
    BindConfig { nets: "127.0.0.0/8".parse().unwrap(), cluster_port, bind: None, port: None, advertise: None }
}

fn joining_status(replica: ReplicaId) -> Arc<Status> {
    let node = NodeId::new("larry").unwrap();
    let fingerprint = String::new();
    let (members, roles) = (Vec::new(), Vec::new());
    Arc::new(Status {
        node,
        replica,
        phase: Phase::Joining,
        members,
        fingerprint,
        agreed: false,
        roles,
        name_taken_by: None,
        unconfirmed: false,
        aliases: Vec::new(),
        member_sets: Default::default(),
        readmissions: Default::default(),
        are_all_upgraded: Default::default(),
        resumed_at: Default::default(),
        queue_hosts: Default::default(),
        awaited_disks: Default::default(),
        missing_voters: Default::default(),
        may_stop_for_minority: Default::default(),
    })
}

impl Node {
    async fn start(cluster_port: u16, setup: NodeSettings) -> Self {
        Self::start_on(bind_node_sockets(&loopback_config(cluster_port)).await.unwrap(), setup)
    }

    fn start_on(bound: BoundSockets, setup: NodeSettings) -> Self {
        let (address, clock, shared) = (bound.advertised_address(), Clock::start(), Arc::<ScriptState>::default());
        let replica = ReplicaId(u64::from(address.port()));
        let (sender, inputs) = mpsc::unbounded_channel();
        let store: Arc<dyn OutboxNotifier> = Arc::clone(&shared) as _;
        let driver = bound.start_driver(DriverConfig {
            engine: ScriptedMachine { shared: Arc::clone(&shared), inputs: sender, status: joining_status(replica) },
            store,
            clock: clock.clone(),
            keys: setup.keys,
            cluster: setup.cluster,
            strategies: setup.strategies,
            replica,
            os_random: || None,
            seed: replica.0,
            broadcast: setup.beacon,
            runner: Box::new(FnRoleRunner(setup.build)),
            stop_grace: setup.stop_grace,
            separate_runtime: setup.separate_runtime,
        });
        Self { driver, address, clock, shared, inputs }
    }

    /// Makes the machine return these outputs, by waking the loop as a write to the store would.
    fn push_outputs(&self, outputs: impl IntoIterator<Item = Output>) {
        self.shared.outputs.lock().unwrap().extend(outputs);
        (self.shared.wake.lock().unwrap().as_ref().unwrap())();
    }

    /// The next input that `wanted` accepts; others are skipped.
    async fn expect_input<T>(&mut self, what: &str, mut wanted: impl FnMut(Input) -> Option<T>) -> T {
        let found = async {
            loop {
                let input = self.inputs.recv().await.unwrap_or_else(|| panic!("gone while waiting for {what}"));
                if let Some(found) = wanted(input) {
                    return found;
                }
            }
        };
        timeout(TIMEOUT, found).await.unwrap_or_else(|_| panic!("waited in vain for {what}"))
    }
}

/// Polls until `condition` holds, and lets other tasks run in between.
async fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let looked = async {
        while !condition() {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, looked).await.unwrap_or_else(|_| panic!("waited in vain until {what}"));
}
