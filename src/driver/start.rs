//! Puts the event loop, its sources and the other tasks of a node together.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::app_runtime::AppRuntimeWatchdog;
use super::engine_channels::EngineChannels;
use super::event_loop::{AddressChangeListeners, EventLoop, MAX_FLUSH_TIMEOUT, MAX_INPUTS_PER_SOURCE_TURN};
use super::net::address_watcher::OwnAddressWatcher;
use super::net::counters::DriverCounters;
use super::net::datagrams::DatagramSocket;
use super::net::streams::{StreamTasks, accept_tcp_streams};
use super::spin::Spin;
use super::state_machine::EncryptingStateMachine;
use super::tasks::discovery_start::RunningDiscovery;
use super::tasks::role_task::RoleTasks;
use super::ticks::Ticker;
use super::turns::{ControlSources, InputSources, WokenSources, next_lookup_progress, node_gone};
use super::{BoundSockets, Driver, DriverConfig, StateMachine};
use crate::discovery::BeaconCounts;
use crate::engine::EngineEncryptionLayer;

impl BoundSockets {
    /// Starts to serve the sockets. Must be called within a tokio runtime with timers and IO.
    pub fn start_driver<M: StateMachine>(self, mut run: DriverConfig<M>) -> Driver {
        let counts = Arc::<DriverCounters>::default();
        let beacons = Arc::<BeaconCounts>::default();
        let (port, orders, ends) = EngineChannels::new(&run.cluster, run.engine.status(), run.clock.clone());
        let log = port.log_scope().clone();
        let alone = watch::Sender::new(run.engine.status().is_alone());
        let mut tasks = JoinSet::new();
        let (application, thread) = run.separate_runtime.take().unzip();
        let ticker = Ticker::new(run.clock.now().instant);
        let beats = AppRuntimeWatchdog::start(application.as_ref(), &port.shutdown_state(), &ticker, &mut tasks);
        let runtime = application.map(|application| application.runtime);
        let search = RunningDiscovery::start(
            &self,
            &mut run,
            port.new_discovery_status(),
            alone.subscribe(),
            &beacons,
            &log,
            (&mut tasks, runtime.as_ref()),
        );
        let finders = search.tasks.clone();

        let (streams, inbox) = StreamTasks::new(self.bound.ip(), Arc::clone(&counts), run.keys.clone(), log.clone());
        let (accepted_sender, accepted) = mpsc::channel(MAX_INPUTS_PER_SOURCE_TURN);
        let (moves_sender, moves) = mpsc::channel(1);
        tasks.spawn(log.attach(OwnAddressWatcher::new(&self, alone.subscribe()).run(ticker.subscribe(), moves_sender)));
        let accepting = tasks.spawn(log.attach(accept_tcp_streams(self.tcp, accepted_sender.clone())));
        let address = AddressChangeListeners {
            own: self.advertised,
            context: search.context,
            own_socket: search.own_socket,
            accepting,
            accepted_sender,
        };

        let encryption = EngineEncryptionLayer::new(
            run.clock.now(),
            run.replica,
            self.advertised,
            run.keys.borrow_and_update().clone(),
        );
        let event_loop = EventLoop {
            machine: EncryptingStateMachine { machine: run.engine, encryption, keys: run.keys },
            clock: run.clock,
            ticker,
            spin: Spin::new(thread.as_ref().map(|thread| thread.spin).unwrap_or_default()),
            datagrams: DatagramSocket::new(self.udp, Arc::clone(&counts)),
            streams,
            roles: RoleTasks::new(run.runner, run.stop_grace).with_runtime(runtime),
            channels: port,
            pending: VecDeque::new(),
            leave_replies: Vec::new(),
            flush_timeout: MAX_FLUSH_TIMEOUT,
            counts: Arc::clone(&counts),
            os_random: run.os_random,
            alone,
            discovery: search.tasks,
            broadcast_task: search.broadcast_task,
            tasks,
            address,
            has_reported_unreachable: false,
        };
        let sources = InputSources {
            woken: WokenSources::new(&*run.store),
            inbox,
            stream_inputs: VecDeque::new(),
            control: ControlSources {
                found: search.found,
                lookup_progress: next_lookup_progress(&finders),
                beacon_senders: search.beacon_senders,
                accepted,
                address_changes: moves,
                gone: node_gone(&beats),
                heartbeats: beats,
                requests: orders,
            },
        };
        let thread = thread.map(Arc::new);
        let own_thread = thread.as_ref().map(Arc::downgrade).unwrap_or_default();
        let mut driver = ends.into_driver(counts, beacons, sources.spawn(event_loop, thread));
        Arc::get_mut(&mut driver.home).expect("there is no spawner yet").thread = own_thread;
        Driver { discovery: finders, ..driver }
    }
}
