//! The one task that owns the engine.
//!
//! ```text
//!   datagrams ─┐                                             ┌─▶ datagrams
//!   streams ───┤                                             ├─▶ streams
//!   accepted ──┤                                             ├─▶ role tasks
//!   found ─────┼─▶ up to 64 inputs ─▶ Deadline? ─▶ outputs ──┼─▶ status, events
//!   store ─────┤                                      │      ├─▶ replies
//!   roles ─────┤                                      │      └─▶ application messages
//!   messages ──┤                                      └─▶ results of outputs: inputs of the next turn
//!   commands ──┘
//! ```
//!
//! This task owns all other tasks of a node: streams, role tasks, strategies and the acceptor. They end with
//! it when it is dropped or panics.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tracing::Instrument as _;

use super::address_watcher::{OwnAddressChange, OwnAddressWatcher};
use super::app_runtime::AppRuntimeWatchdog;
use super::command::QueuedEngineRequest;
use super::counters::DriverCounters;
use super::datagrams::{DatagramReceiveResult, DatagramSocket};
use super::discovery_start::{BeaconBroadcastTask, RunningDiscovery};
use super::discovery_tasks::DiscoveryTasks;
use super::end_state::Ended;
use super::engine_channels::{EngineChannels, EngineRequestReceiver};
use super::panic_guard::{AbortOnDrop, catch_future_panic};
use super::role_task::RoleTasks;
use super::state_machine::EncryptingStateMachine;
use super::streams::{AcceptedStream, StreamTasks, accept_tcp_streams};
use super::ticks::Ticker;
use super::{BoundSockets, Clock, Driver, DriverConfig, NodeThread, OutboxNotifier, StateMachine};
use crate::discovery::{BeaconCounts, BeaconOrigin, NodeUdpSocket, StrategyContext, is_beacon};
use crate::engine::{Command, EngineEncryptionLayer, Event, Input, Output, Reply, RequestId, Status};

/// Maximum number of inputs from one source before the others get their turn.
const MAX_INPUTS_PER_SOURCE_TURN: usize = 64;
/// Maximum number of stream inputs per turn. It is lower than [`MAX_INPUTS_PER_SOURCE_TURN`] because a frame of rows
/// takes as long as hundreds of datagrams.
const MAX_FRAMES_PER_LOOP_TURN: usize = 8;
/// Maximum number of batches of datagrams that are handled before a batch of frames.
const MAX_DATAGRAM_BATCHES_PER_TURN: usize = 8;
/// How long streams may take to write their last frames after the node has left.
const SHUTDOWN_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

impl BoundSockets {
    /// Starts to serve the sockets. Must be called within a tokio runtime with timers and IO.
    pub fn start_driver<M: StateMachine>(self, mut run: DriverConfig<M>) -> Driver {
        let counts = Arc::<DriverCounters>::default();
        let beacons = Arc::<BeaconCounts>::default();
        let (port, orders, ends) = EngineChannels::new(&run.cluster, run.engine.status(), run.clock.clone());
        // All tasks of the node log in its span.
        let _span = port.tracing_span().clone().entered();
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
            (&mut tasks, runtime.as_ref()),
        );
        let finders = search.tasks.clone();

        let (streams, inbox) = StreamTasks::new(self.bound.ip(), Arc::clone(&counts), run.keys.clone());
        let (accepted_sender, accepted) = mpsc::channel(MAX_INPUTS_PER_SOURCE_TURN);
        let (moves_sender, moves) = mpsc::channel(1);
        tasks.spawn(OwnAddressWatcher::new(&self).run(ticker.subscribe(), moves_sender).in_current_span());
        let accepting = tasks.spawn(accept_tcp_streams(self.tcp, accepted_sender.clone()).in_current_span());
        let address = AddressChangeListeners {
            own: self.advertised,
            context: search.context,
            own_socket: search.own_socket,
            accepting,
            accepted_sender,
        };

        let gate = EngineEncryptionLayer::new(
            run.clock.now(),
            run.replica,
            self.advertised,
            run.keys.borrow_and_update().clone(),
        );
        let event_loop = EventLoop {
            machine: EncryptingStateMachine { machine: run.engine, gate, keys: run.keys },
            clock: run.clock,
            ticker,
            datagrams: DatagramSocket::new(self.udp, Arc::clone(&counts)),
            streams,
            roles: RoleTasks::new(run.runner, run.stop_grace).with_runtime(runtime),
            channels: port,
            pending: VecDeque::new(),
            leave_replies: Vec::new(),
            counts: Arc::clone(&counts),
            os_random: run.os_random,
            alone,
            discovery: search.tasks,
            broadcast_task: search.broadcast_task,
            tasks,
            address,
        };
        let sources = EventLoopInputSources {
            inbox,
            found: search.found,
            beacon_senders: search.beacon_senders,
            accepted,
            address_changes: moves,
            heartbeats: beats,
            requests: orders,
            request_batch: Vec::with_capacity(MAX_INPUTS_PER_SOURCE_TURN),
            outbox_ready: outbox_notifier(&*run.store),
            batch: Vec::with_capacity(MAX_INPUTS_PER_SOURCE_TURN),
        };
        Driver { discovery: finders, ..ends.into_driver(counts, beacons, event_loop.spawn(sources, thread)) }
    }
}

/// Signals when there is something in the outbox.
fn outbox_notifier(store: &dyn OutboxNotifier) -> Arc<Notify> {
    let written = Arc::new(Notify::new());
    // There was no signal for writes before this point.
    written.notify_one();
    let wake = Arc::clone(&written);
    store.on_outbox(Box::new(move || wake.notify_one()));
    written
}

/// The sources of inputs that are not part of [`EventLoop`].
struct EventLoopInputSources {
    inbox: mpsc::Receiver<Input>,
    found: mpsc::Receiver<SocketAddr>,
    beacon_senders: mpsc::Receiver<BeaconOrigin>,
    accepted: mpsc::Receiver<AcceptedStream>,
    address_changes: mpsc::Receiver<OwnAddressChange>,
    heartbeats: AppRuntimeWatchdog,
    requests: EngineRequestReceiver,
    request_batch: Vec<QueuedEngineRequest>,
    outbox_ready: Arc<Notify>,
    batch: Vec<Input>,
}

struct EventLoop<M> {
    machine: EncryptingStateMachine<M>,
    clock: Clock,
    ticker: Ticker,
    datagrams: DatagramSocket,
    streams: StreamTasks,
    roles: RoleTasks,
    channels: EngineChannels,
    /// Inputs that result from outputs. They are handled in the next turn.
    pending: VecDeque<Input>,
    /// The replies to `Command::Leave`, sent when everything is closed.
    leave_replies: Vec<(RequestId, Reply)>,
    counts: Arc<DriverCounters>,
    os_random: fn() -> Option<u64>,
    alone: watch::Sender<bool>,
    discovery: DiscoveryTasks,
    broadcast_task: Option<BeaconBroadcastTask>,
    /// Strategies, the acceptor and the [`OwnAddressWatcher`].
    tasks: JoinSet<()>,
    address: AddressChangeListeners,
}

/// Everything that must be updated when the node moves to another address.
struct AddressChangeListeners {
    /// The advertised address.
    own: SocketAddr,
    context: StrategyContext,
    own_socket: NodeUdpSocket,
    accepting: AbortHandle,
    accepted_sender: mpsc::Sender<AcceptedStream>,
}

impl<M: StateMachine> EventLoop<M> {
    /// Runs the event loop as a task. Dropping the returned value ends the task, and with it the
    /// node's own thread, if it has one.
    fn spawn(mut self, mut sources: EventLoopInputSources, thread: Option<NodeThread>) -> AbortOnDrop {
        let run = async move {
            let _thread = thread;
            let (end, ring) = (self.channels.shutdown_state(), Arc::clone(&self.channels.event_log));
            let mut ended = catch_future_panic(self.run(&mut sources)).await;
            if ended.is_ok() {
                ended = catch_future_panic(self.shut_down(sources)).await;
            }
            if let Err(why) = ended {
                // The dump comes first: the application may end its process when it sees the end.
                let story = ring.log_panic_and_dump("the event loop failed", &why);
                end.mark_stopped(Ended::Panicked);
                tracing::error!(why, ?story, "the event loop failed, so this node has stopped");
            }
        };
        AbortOnDrop(tokio::spawn(run.in_current_span()))
    }

    async fn run(&mut self, sources: &mut EventLoopInputSources) {
        self.process_outputs();
        while self.leave_replies.is_empty() {
            if sources.heartbeats.gone.get() {
                return;
            }
            self.wait_and_handle_inputs(sources).await;
            self.fire_deadline_if_due();
            self.process_outputs();
        }
    }

    /// Waits for inputs and handles a batch of them.
    async fn wait_and_handle_inputs(&mut self, sources: &mut EventLoopInputSources) {
        let deadline = self.machine.poll_timeout().map(|instant| self.clock.to_tokio_instant(instant));
        tokio::select! {
            () = std::future::ready(()), if !self.pending.is_empty() => {
                for input in std::mem::take(&mut self.pending) {
                    self.on_input(input);
                }
            }
            () = self.datagrams.readable() => { self.receive_datagram_batch(); }
            _ = sources.inbox.recv_many(&mut sources.batch, MAX_FRAMES_PER_LOOP_TURN) => {
                // A node that asks for admission must learn of those admitted before it, so datagrams go first.
                let mut batches = 0..MAX_DATAGRAM_BATCHES_PER_TURN;
                while batches.next().is_some() && self.receive_datagram_batch() {}
                for input in sources.batch.drain(..) {
                    if let Some(input) = self.streams.drop_input_if_stream_closed(input) {
                        self.machine.handle(self.clock.now(), input);
                        // Frames are large: the outputs of one frame are carried out before the next frame is handled.
                        self.process_outputs();
                    }
                }
            }
            Some(accepted) = sources.accepted.recv() => {
                self.streams.accept(accepted).into_iter().flatten().for_each(|input| self.on_input(input));
            }
            Some(news) = sources.address_changes.recv() => self.on_address_change(news),
            Some(pulse) = sources.heartbeats.pulses.recv() => {
                let aborted = self.roles.set_app_runtime_health(pulse);
                self.on_input(Input::Application(pulse));
                aborted.into_iter().for_each(|report| self.on_input(Input::Role(report)));
            }
            Some(_) = sources.heartbeats.gone.wait_for(|gone| *gone) => {}
            Some(address) = sources.found.recv() => self.on_input(Input::Discovered { address }),
            progress = self.discovery.next_lookup_progress() => {
                // The engine must know the addresses of an answer before it learns of the answer.
                while let Ok(address) = sources.found.try_recv() {
                    self.on_input(Input::Discovered { address });
                }
                self.on_input(Input::Lookups(progress));
            }
            Some(caller) = sources.beacon_senders.recv() => self.on_input(match caller {
                BeaconOrigin::Member { address, replica } => Input::Beacon { address, replica },
                BeaconOrigin::OtherCluster { address, cluster } => Input::ForeignBeacon { address, cluster },
                BeaconOrigin::Unreadable { from, bytes } => Input::Datagram { from, bytes },
            }),
            () = sources.outbox_ready.notified() => self.on_input(Input::StoreChanged),
            report = self.roles.next_report() => self.on_input(Input::Role(report)),
            1.. = sources.requests.recv_many(&mut sources.request_batch, MAX_INPUTS_PER_SOURCE_TURN) => {
                for order in sources.request_batch.drain(..) {
                    let command = self.channels.register_request(order);
                    if matches!(command, Command::Leave { .. }) {
                        self.discovery.close();
                        if let Some(calls) = self.broadcast_task.take() {
                            calls.task.abort();
                        }
                    }
                    self.machine.handle(self.clock.now(), Input::Command(command));
                }
            }
            input = poll_fn(|context| self.channels.poll_input(context)) => self.on_input(input),
            Some(()) = self.streams.reap_finished() => {}
            () = sleep_until(deadline) => {}
        }
    }

    fn on_input(&mut self, input: Input) {
        self.machine.handle(self.clock.now(), input);
    }

    /// The host has lost the address at which the node listened, or has it again.
    fn on_address_change(&mut self, news: OwnAddressChange) {
        self.channels.event_log.end_problem(|event| matches!(event, Event::AddressLost { .. }));
        let (told, sockets) = match news {
            OwnAddressChange::Back => return,
            OwnAddressChange::MovedTo(told, sockets) => (told, sockets),
            OwnAddressChange::Lost => {
                return self.channels.emit_event(Event::AddressLost { address: self.address.own });
            }
        };
        if let Some((udp, tcp, bound)) = sockets {
            let udp = Arc::new(udp);
            self.datagrams.replace_socket(Arc::clone(&udp));
            self.address.own_socket.set(udp, bound);
            self.address.accepting.abort();
            let acceptor = accept_tcp_streams(tcp, self.address.accepted_sender.clone());
            self.address.accepting = self.tasks.spawn(acceptor.in_current_span());
            for closed in self.streams.on_address_change(bound.ip()) {
                self.on_input(closed);
            }
        }
        if std::mem::replace(&mut self.address.own, told) != told {
            self.address.context.set_own_address(told);
            self.on_input(Input::Moved { address: told });
        }
    }

    /// A deadline that has passed is handled in every turn, no matter which input came.
    fn fire_deadline_if_due(&mut self) {
        let now = self.clock.now();
        if self.machine.poll_timeout().is_some_and(|deadline| deadline <= now.instant) {
            self.machine.handle(now, Input::Deadline);
            self.ticker.on_deadline(now.instant);
        }
    }

    /// Handles a batch of datagrams. Returns whether more may be waiting.
    fn receive_datagram_batch(&mut self) -> bool {
        for _ in 0..MAX_INPUTS_PER_SOURCE_TURN {
            match self.datagrams.receive() {
                DatagramReceiveResult::Datagram(from, bytes) if is_beacon(&bytes) => {
                    let calls = self.broadcast_task.as_ref();
                    if calls.is_none_or(|calls| calls.inbox.try_send((from, bytes)).is_err()) {
                        DriverCounters::increment(&self.counts.beacons_dropped);
                    }
                }
                DatagramReceiveResult::Datagram(from, bytes) => self.on_input(Input::Datagram { from, bytes }),
                DatagramReceiveResult::Dropped => {}
                DatagramReceiveResult::Nothing => return false,
            }
        }
        true
    }

    fn process_outputs(&mut self) {
        while let Some(output) = self.machine.poll_output() {
            let brought_about = match output {
                Output::Datagram { to, bytes } => self.datagrams.send(self.clock.now().instant, to, &bytes),
                Output::Connect { stream, to } => {
                    self.streams.connect(stream, to);
                    None
                }
                Output::Frame { stream, bytes } => self.streams.send(stream, bytes),
                Output::Close { stream } => {
                    self.streams.close(stream);
                    None
                }
                Output::Peer { stream, member, long_frames } => {
                    self.streams.on_peer_identified(
                        stream,
                        member,
                        long_frames,
                        member.is_some_and(|member| self.machine.does_member_encrypt(member)),
                    );
                    None
                }
                Output::StartRole(start) => self.roles.start(&start).map(Input::Role),
                Output::RaiseToken { role, started, token } => {
                    self.roles.update_fencing_token(role, started, token);
                    None
                }
                Output::StopRole { role, started } => self.roles.stop(role, started).map(Input::Role),
                Output::AbortRole { role, started } => {
                    self.roles.abort(role, started);
                    None
                }
                Output::Status(status) => {
                    self.publish_status(status);
                    None
                }
                Output::Event(event) => {
                    self.channels.emit_event(event);
                    None
                }
                Output::Messaging(event) => {
                    self.channels.deliver_message(event);
                    None
                }
                Output::RequestRandomNumber => (self.os_random)().map(Input::RandomNumber),
                Output::Reply { request, reply } => {
                    if reply.is_leave_result() {
                        self.leave_replies.push((request, reply));
                    } else {
                        self.channels.reply(request, reply);
                    }
                    None
                }
            };
            self.pending.extend(brought_about);
        }
    }

    fn publish_status(&self, status: Arc<Status>) {
        let alone = status.is_alone();
        self.alone.send_if_modified(|before| std::mem::replace(before, alone) != alone);
        self.discovery.update_members(&status);
        self.channels.publish_status(status);
    }

    /// Closes everything after the node has left, then answers the requests to leave: a new node can use the port then.
    async fn shut_down(mut self, sources: EventLoopInputSources) {
        drop(sources);
        // An aborted task that never reaches an await, for example in a blocked application, is left to its runtime.
        let ended = async { tokio::join!(self.roles.shutdown(), self.tasks.shutdown()) };
        let _ = tokio::join!(
            tokio::time::timeout(SHUTDOWN_FLUSH_TIMEOUT, ended),
            self.streams.shutdown(SHUTDOWN_FLUSH_TIMEOUT)
        );
        drop((self.datagrams, self.machine));
        for (request, reply) in self.leave_replies {
            self.channels.reply(request, reply);
        }
    }
}

async fn sleep_until(deadline: Option<tokio::time::Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
