//! What the one task that owns the engine does with an input, and with the outputs. `turns` says when.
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
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use super::channels::command::QueuedEngineRequest;
use super::engine_channels::EngineChannels;
use super::net::address_choice::is_address_of_this_host;
use super::net::address_watcher::OwnAddressChange;
use super::net::counters::DriverCounters;
use super::net::datagrams::{AskForDatagrams, DatagramReceiveResult, DatagramSocket};
use super::net::streams::{AcceptedStream, StreamTasks, accept_tcp_streams};
use super::spin::Spin;
use super::state_machine::EncryptingStateMachine;
use super::tasks::discovery_start::BeaconBroadcastTask;
use super::tasks::discovery_tasks::DiscoveryTasks;
use super::tasks::role_task::RoleTasks;
use super::ticks::Ticker;
use super::{Clock, StateMachine};
use crate::discovery::{NodeUdpSocket, StrategyContext, is_beacon, list_interface_addresses};
use crate::engine::{Command, Event, Input, MessageEvent, Output, Reply, RequestId, Status};

/// Maximum number of inputs from one source before the others get their turn.
pub(super) const MAX_INPUTS_PER_SOURCE_TURN: usize = 64;
/// The bounds of [`EventLoop::flush_timeout`].
pub(super) const MAX_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
const MIN_FLUSH_TIMEOUT: Duration = Duration::from_millis(10);

pub(super) struct EventLoop<M> {
    pub(super) machine: EncryptingStateMachine<M>,
    pub(super) clock: Clock,
    pub(super) ticker: Ticker,
    pub(super) spin: Spin,
    pub(super) datagrams: DatagramSocket,
    pub(super) streams: StreamTasks,
    pub(super) roles: RoleTasks,
    pub(super) channels: EngineChannels,
    /// Inputs that result from outputs. They are handled in the next turn.
    pub(super) pending: VecDeque<Input>,
    /// The replies to `Command::Leave`, sent when everything is closed.
    pub(super) leave_replies: Vec<(RequestId, Reply)>,
    /// How long streams and aborted tasks may take to end after the node has left. A deadline shortens it.
    pub(super) flush_timeout: Duration,
    pub(super) counts: Arc<DriverCounters>,
    pub(super) os_random: fn() -> Option<u64>,
    pub(super) alone: watch::Sender<bool>,
    pub(super) discovery: DiscoveryTasks,
    pub(super) broadcast_task: Option<BeaconBroadcastTask>,
    /// Strategies, the acceptor and the watcher of the host's addresses.
    pub(super) tasks: JoinSet<()>,
    pub(super) address: AddressChangeListeners,
    /// Whether this node has warned that it cannot reach what discovery finds.
    pub(super) has_reported_unreachable: bool,
}

/// Everything that must be updated when the node moves to another address.
pub(super) struct AddressChangeListeners {
    /// The advertised address.
    pub(super) own: SocketAddr,
    pub(super) context: StrategyContext,
    pub(super) own_socket: NodeUdpSocket,
    pub(super) accepting: AbortHandle,
    pub(super) accepted_sender: mpsc::Sender<AcceptedStream>,
}

impl<M: StateMachine> EventLoop<M> {
    pub(super) fn on_input(&mut self, input: Input) {
        if let Input::Messaging(messages) = &input {
            self.spin.on_messages(&self.clock, messages.len());
        }
        self.machine.handle(self.clock.now(), input);
    }

    pub(super) fn on_discovered(&mut self, address: SocketAddr) {
        if !self.has_reported_unreachable
            && let Some(warning) = self.warning_if_unreachable(address)
            && !is_address_of_this_host(address.ip())
        {
            self.has_reported_unreachable = true;
            self.channels.emit_event(warning);
        }
        self.on_input(Input::Discovered { address });
    }

    fn warning_if_unreachable(&self, peer: SocketAddr) -> Option<Event> {
        let own = self.address.own;
        if own.ip().is_loopback() && !peer.ip().is_loopback() {
            return Some(Event::LoopbackOnly { peer });
        }
        // A name with both kinds of records is no problem.
        let is_reachable = |address: &SocketAddr| address.ip().to_canonical().is_ipv4() == own.is_ipv4();
        let has_found_any = || self.discovery.statuses().iter().flat_map(|status| &status.found).any(is_reachable);
        (!is_reachable(&peer) && !has_found_any()).then_some(Event::OtherIpVersion { own, peer })
    }

    pub(super) fn on_request(&mut self, request: QueuedEngineRequest) {
        let command = self.channels.register_request(request);
        if let Command::Leave { deadline_ms, .. } = &command {
            let share = deadline_ms.map_or(Duration::MAX, |deadline_ms| Duration::from_millis(deadline_ms / 16));
            self.flush_timeout = share.clamp(MIN_FLUSH_TIMEOUT, self.flush_timeout);
            self.discovery.close();
            if let Some(calls) = self.broadcast_task.take() {
                calls.task.abort();
            }
        }
        self.on_input(Input::Command(command));
    }

    /// Handles an input of a stream, unless the engine has closed that. Frames are large, so the outputs of one are
    /// carried out before the next is handled.
    pub(super) fn on_stream_input(&mut self, input: Input) {
        let Some(input) = self.streams.drop_input_if_stream_closed(input) else { return };
        self.on_input(input);
        self.process_outputs();
    }

    /// The host has lost the address at which the node listened, or has it again.
    pub(super) fn on_address_change(&mut self, news: OwnAddressChange) {
        self.channels.event_log.end_problem(|event| matches!(event, Event::AddressLost { .. }));
        let (told, sockets) = match news {
            OwnAddressChange::Back => return,
            OwnAddressChange::MovedTo(told, sockets) => (told, sockets),
            OwnAddressChange::Lost => {
                return self.channels.emit_event(Event::AddressLost { address: self.address.own });
            }
        };
        if let Some((udp, tcp, bound)) = sockets {
            self.address.own_socket.set(Arc::clone(&udp.sender), bound);
            self.datagrams.replace_socket(udp);
            self.address.accepting.abort();
            let acceptor = accept_tcp_streams(tcp, self.address.accepted_sender.clone());
            self.address.accepting = self.tasks.spawn(self.channels.log_scope().attach(acceptor));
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
    pub(super) fn fire_deadline_if_due(&mut self) {
        let now = self.clock.now();
        if self.machine.poll_timeout().is_some_and(|deadline| deadline <= now.instant) {
            self.machine.handle(now, Input::Deadline);
            self.ticker.on_deadline(now.instant);
        }
    }

    /// Handles a batch of datagrams. Returns whether more may be waiting.
    pub(super) fn receive_datagram_batch(&mut self, ask: AskForDatagrams) -> bool {
        for _ in 0..MAX_INPUTS_PER_SOURCE_TURN {
            match self.datagrams.receive(ask) {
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

    pub(super) fn process_outputs(&mut self) {
        crate::util::deferred_log::flush();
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
                Output::StopRole { role, started, may_decline } => {
                    self.roles.ask_to_stop(role, started, may_decline).map(Input::Role)
                }
                Output::AbortRole { role, started } => {
                    self.roles.abort(role, started);
                    None
                }
                Output::Status(status) => {
                    self.publish_status(status);
                    None
                }
                Output::Event(event) => {
                    if matches!(event, Event::Ready) {
                        self.warn_without_carrier();
                    }
                    self.channels.emit_event(event);
                    None
                }
                Output::Messaging(event) => {
                    if let MessageEvent::Arrived { messages, .. } = &event {
                        self.spin.on_messages(&self.clock, messages.len());
                    }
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
        self.channels.wake_status_readers();
    }

    /// The node does not wait for a carrier, because a single host must start offline.
    fn warn_without_carrier(&self) {
        let own = self.address.own.ip();
        if own.is_loopback() {
            return;
        }
        let link = list_interface_addresses().into_iter().filter(|link| link.ip == own).max_by_key(|link| link.is_up);
        if let Some(link) = link.filter(|link| !link.is_up) {
            self.channels.emit_event(Event::FoundedWithoutCarrier { interface: link.name });
        }
    }

    fn publish_status(&mut self, status: Arc<Status>) {
        let alone = status.is_alone();
        self.alone.send_if_modified(|before| std::mem::replace(before, alone) != alone);
        self.discovery.update_members(&status);
        self.channels.publish_status(status);
    }

    /// Closes everything after the node has left, then answers the requests to leave: a new node can use the port then.
    pub(super) async fn shut_down(mut self) {
        // An aborted task that never reaches an await, for example in a blocked application, is left to its runtime.
        let ended = async { tokio::join!(self.roles.shutdown(), self.tasks.shutdown()) };
        let _ =
            tokio::join!(tokio::time::timeout(self.flush_timeout, ended), self.streams.shutdown(self.flush_timeout));
        drop((self.datagrams, self.address, self.machine));
        for (request, reply) in self.leave_replies {
            self.channels.reply(request, reply);
        }
    }
}
