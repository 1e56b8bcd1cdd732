//! Starts the discovery of a node: the configured strategies, and the beacons on its subnets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use super::discovery_tasks::{DiscoveryTasks, run_discovery_strategies, supervise_discovery_strategy};
use crate::discovery::{
    BeaconCounts, BeaconIdentity, BeaconOrigin, BeaconSocket, Broadcast, BroadcastBeaconTransport, DiscoveryStatus,
    NodeUdpSocket, Strategy as _, StrategyContext,
};
use crate::driver::state_machine::StateMachine;
use crate::driver::{BoundSockets, DriverConfig};
use crate::util::log_scope::LogScope;
use crate::wire;

/// Maximum number of addresses, beacon senders and datagrams that the event loop has not taken yet.
/// Strategies wait when the queue is full.
const DISCOVERY_QUEUE_CAPACITY: usize = 64;

/// The running discovery of a node, and the channels of its results.
pub(in crate::driver) struct RunningDiscovery {
    pub(in crate::driver) context: StrategyContext,
    pub(in crate::driver) own_socket: NodeUdpSocket,
    pub(in crate::driver) tasks: DiscoveryTasks,
    pub(in crate::driver) broadcast_task: Option<BeaconBroadcastTask>,
    pub(in crate::driver) found: mpsc::Receiver<SocketAddr>,
    pub(in crate::driver) beacon_senders: mpsc::Receiver<BeaconOrigin>,
}

/// The task that sends and receives beacons on the subnets.
pub(in crate::driver) struct BeaconBroadcastTask {
    pub(in crate::driver) task: AbortHandle,
    /// Takes the beacons that arrive at the node's own socket.
    pub(in crate::driver) inbox: mpsc::Sender<(SocketAddr, Bytes)>,
}

impl RunningDiscovery {
    /// Starts discovery, with its tasks in `tasks`. Takes the strategies out of `run`. They run on the application's
    /// runtime, if that is a separate one.
    pub(in crate::driver) fn start<M: StateMachine>(
        bound: &BoundSockets,
        run: &mut DriverConfig<M>,
        notes: DiscoveryStatus,
        alone: watch::Receiver<bool>,
        counts: &Arc<BeaconCounts>,
        log: &LogScope,
        (tasks, runtime): (&mut JoinSet<()>, Option<&Handle>),
    ) -> Self {
        notes.doctor_beacons().is_doctor_only.store(!M::IS_NODE, Ordering::Relaxed);
        let (found_sender, found) = mpsc::channel(DISCOVERY_QUEUE_CAPACITY);
        let (caller_sender, callers) = mpsc::channel(DISCOVERY_QUEUE_CAPACITY);
        let own_socket = NodeUdpSocket::new(Arc::clone(&bound.udp.sender), bound.bound);
        let own = BeaconIdentity {
            cluster: wire::cluster_name_hash(&run.cluster),
            replica: run.replica,
            seed: run.seed,
            keys: run.keys.clone(),
            counts: Arc::clone(counts),
            received_beacons: Some(caller_sender),
        };
        let context = StrategyContext::new(bound.advertised, found_sender, alone);
        let context = context.with_port_and_status(bound.fixed_port, notes.clone()).with_beacon_identity(own);
        let (finders, next) = DiscoveryTasks::new(notes);
        finders.replace_strategies(std::mem::take(&mut run.strategies));
        let calls = run.broadcast.then(|| BeaconBroadcastTask::start(bound, own_socket.clone(), &context, log, tasks));
        let find = log.attach(run_discovery_strategies(next, context.clone()));
        match runtime {
            Some(runtime) => tasks.spawn_on(find, runtime),
            None => tasks.spawn(find),
        };
        Self { context, own_socket, tasks: finders, broadcast_task: calls, found, beacon_senders: callers }
    }
}

impl BeaconBroadcastTask {
    fn start(
        bound: &BoundSockets,
        socket: NodeUdpSocket,
        context: &StrategyContext,
        log: &LogScope,
        tasks: &mut JoinSet<()>,
    ) -> Self {
        let (inbox, unicast) = mpsc::channel(DISCOVERY_QUEUE_CAPACITY);
        let broadcast = Broadcast::new(BroadcastBeaconTransport {
            nets: bound.nets.clone(),
            cluster_port: bound.cluster_port,
            socket,
            unicast,
            beacons: BeaconSocket::new(bound.bound.ip(), bound.cluster_port),
            has_warned: false,
        });
        let context = context.for_permanent_strategy(broadcast.name());
        Self { task: tasks.spawn(log.attach(supervise_discovery_strategy(Box::new(broadcast), context))), inbox }
    }
}
