//! The turns of the event loop: which sources it polls, and in which order.
//!
//! A turn polls only the sources that have woken it. The frames that one turn queues are written in the next one, so
//! one poll of the task takes up to two turns. If inputs remain then, it lets other tasks run in between.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Sleep;

use super::app_runtime::AppRuntimeWatchdog;
use super::channels::end_state::Ended;
use super::channels::wake_flag::WakeFlag;
use super::engine_channels::EngineRequestReceiver;
use super::event_loop::{EventLoop, MAX_INPUTS_PER_SOURCE_TURN};
use super::net::address_watcher::OwnAddressChange;
use super::net::datagrams::AskForDatagrams;
use super::net::streams::AcceptedStream;
use super::panic_guard::{AbortOnDrop, catch_future_panic};
use super::tasks::discovery_tasks::DiscoveryTasks;
use super::{NodeThread, OutboxNotifier, StateMachine};
use crate::discovery::BeaconOrigin;
use crate::engine::{Input, LookupProgress};
use crate::time::Instant;
use crate::util::log::log;

/// Maximum number of stream inputs per turn. It is lower than [`MAX_INPUTS_PER_SOURCE_TURN`] because a frame of rows
/// takes as long as hundreds of datagrams.
const MAX_FRAMES_PER_LOOP_TURN: usize = 8;
/// Maximum number of batches of datagrams that are handled before a batch of frames.
const MAX_DATAGRAM_BATCHES_PER_TURN: usize = 8;

const MAX_TURNS_PER_POLL: usize = 2;

type SourceFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The sources of inputs that are not part of [`EventLoop`].
pub(super) struct InputSources {
    pub(super) woken: WokenSources,
    pub(super) inbox: mpsc::Receiver<Input>,
    /// What was taken from `inbox`, and is not handled yet.
    pub(super) stream_inputs: VecDeque<Input>,
    pub(super) control: ControlSources,
}

/// The sources that are rarely ready. They share one flag.
pub(super) struct ControlSources {
    pub(super) found: mpsc::Receiver<SocketAddr>,
    pub(super) lookup_progress: SourceFuture<LookupProgress>,
    pub(super) beacon_senders: mpsc::Receiver<BeaconOrigin>,
    pub(super) accepted: mpsc::Receiver<AcceptedStream>,
    pub(super) address_changes: mpsc::Receiver<OwnAddressChange>,
    pub(super) heartbeats: AppRuntimeWatchdog,
    pub(super) gone: SourceFuture<()>,
    pub(super) requests: EngineRequestReceiver,
}

pub(super) fn next_lookup_progress(discovery: &DiscoveryTasks) -> SourceFuture<LookupProgress> {
    let discovery = discovery.clone();
    Box::pin(async move { discovery.next_lookup_progress().await })
}

pub(super) fn node_gone(heartbeats: &AppRuntimeWatchdog) -> SourceFuture<()> {
    let gone = heartbeats.gone.clone();
    Box::pin(async move { _ = gone.wait_for(|gone| *gone).await })
}

impl InputSources {
    /// Runs the event loop as a task. Dropping the returned value ends the task, and with it the
    /// node's own thread, unless a leave keeps that.
    pub(super) fn spawn<M: StateMachine>(
        mut self,
        mut event_loop: EventLoop<M>,
        thread: Option<Arc<NodeThread>>,
    ) -> AbortOnDrop {
        let log = event_loop.channels.log_scope().clone();
        AbortOnDrop(tokio::spawn(log.attach(async move {
            let _thread = thread;
            let ended = catch_future_panic(self.take_turns(&mut event_loop)).await;
            self.finish(event_loop, ended).await;
        })))
    }

    async fn finish<M: StateMachine>(self, event_loop: EventLoop<M>, mut ended: Result<(), String>) {
        let (end, ring) = (event_loop.channels.shutdown_state(), Arc::clone(&event_loop.channels.event_log));
        if ended.is_ok() {
            drop(self);
            ended = catch_future_panic(event_loop.shut_down()).await;
        }
        if let Err(why) = ended {
            // The dump comes first: the application may end its process when it sees the end.
            let story = ring.log_panic_and_dump("the event loop failed", &why);
            end.mark_stopped(Ended::Panicked);
            log!(error, why, ?story, "the event loop failed, so this node has stopped");
        }
    }

    async fn take_turns<M: StateMachine>(&mut self, event_loop: &mut EventLoop<M>) {
        let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
        self.woken.any.set_task(&task);
        for flag in self.woken.all() {
            flag.set_task(self.woken.any.waker());
        }
        let timer = Box::pin(tokio::time::sleep(Duration::ZERO));
        event_loop.process_outputs();
        let mut turns = Turns { node: event_loop, sources: self, timer, timer_deadline: None, is_gone: false };
        poll_fn(|context| turns.poll_turn(context)).await;
    }
}

/// Which sources have to be polled.
#[derive(Default)]
pub(super) struct WokenSources {
    /// The others wake the task through this one. It stays raised while the task runs, which so never wakes itself.
    any: WakeFlag,
    stream_tasks: WakeFlag,
    outbox: WakeFlag,
    messages: WakeFlag,
    streams: WakeFlag,
    datagrams: WakeFlag,
    control: WakeFlag,
}

impl WokenSources {
    pub(super) fn new(store: &dyn OutboxNotifier) -> Self {
        let sources = Self::default();
        store.on_outbox(sources.outbox.callback());
        sources
    }

    fn all(&self) -> [&WakeFlag; 6] {
        [&self.stream_tasks, &self.outbox, &self.messages, &self.streams, &self.datagrams, &self.control]
    }
}

struct Turns<'a, M> {
    node: &'a mut EventLoop<M>,
    sources: &'a mut InputSources,
    timer: Pin<Box<Sleep>>,
    /// The engine's deadline to which `timer` is set.
    timer_deadline: Option<Instant>,
    is_gone: bool,
}

impl<M: StateMachine> Turns<'_, M> {
    /// Ready when the node has left, or is gone.
    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.sources.woken.any.raise();
        for _ in 0..MAX_TURNS_PER_POLL {
            self.take_turn();
            if self.is_gone || !self.node.leave_replies.is_empty() {
                return Poll::Ready(());
            }
            if !self.has_inputs() {
                break;
            }
        }
        if self.node.spin.is_on(&self.node.clock) {
            std::thread::yield_now();
            // The runtime looks at the sockets, and then polls this task again.
            let _ = pin!(tokio::task::yield_now()).poll(context);
            return Poll::Pending;
        }
        self.sources.woken.any.take();
        if self.poll_timer(context).is_ready() || self.has_inputs() {
            context.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn has_inputs(&self) -> bool {
        self.sources.woken.all().into_iter().any(WakeFlag::is_woken)
            || !self.node.pending.is_empty()
            || !self.sources.stream_inputs.is_empty()
    }

    fn take_turn(&mut self) {
        for input in std::mem::take(&mut self.node.pending) {
            self.node.on_input(input);
        }
        self.receive_datagrams();
        self.node.process_outputs();
        if let Some(context) = self.sources.woken.stream_tasks.take() {
            self.node.streams.poll_tasks(context.waker());
        }
        self.take_stream_inputs();
        let is_engine_frame = |input: &Input| match input {
            Input::Frame { stream, .. } => !self.node.machine.carries_only_messages(*stream),
            _ => false,
        };
        if self.sources.stream_inputs.iter().any(is_engine_frame) {
            // A node that asks for admission must learn of those admitted before it, so datagrams go first.
            let mut batches = 0..MAX_DATAGRAM_BATCHES_PER_TURN;
            while batches.next().is_some() && self.node.receive_datagram_batch(AskForDatagrams::Kernel) {}
        }
        while let Some(input) = self.sources.stream_inputs.pop_front() {
            self.node.on_stream_input(input);
        }
        if self.sources.woken.outbox.take().is_some() {
            self.node.on_input(Input::StoreChanged);
        }
        if let Some(mut context) = self.sources.woken.messages.take()
            && let Poll::Ready(input) = self.node.channels.poll_messages(&mut context)
        {
            self.node.on_input(input);
        }
        if let Some(mut context) = self.sources.woken.control.take() {
            let (has_input, is_gone) = self.sources.control.poll_each(self.node, &mut context);
            self.is_gone = is_gone;
            if has_input {
                self.sources.woken.control.raise();
            }
        }
        self.node.fire_deadline_if_due();
        if self.node.datagrams.take_is_new() {
            self.sources.woken.datagrams.raise();
        }
        self.node.process_outputs();
        if self.node.streams.take_has_new_tasks() {
            self.sources.woken.stream_tasks.raise();
        }
    }

    fn receive_datagrams(&mut self) {
        let Some(mut context) = self.sources.woken.datagrams.take() else { return };
        if self.node.datagrams.poll_readable(&mut context).is_ready()
            && (self.node.receive_datagram_batch(AskForDatagrams::Runtime)
                || self.node.datagrams.poll_readable(&mut context).is_ready())
        {
            self.sources.woken.datagrams.raise();
        }
    }

    fn take_stream_inputs(&mut self) {
        let Some(mut context) = self.sources.woken.streams.take() else { return };
        while self.sources.stream_inputs.len() < MAX_FRAMES_PER_LOOP_TURN {
            let Poll::Ready(Some(input)) = self.sources.inbox.poll_recv(&mut context) else { return };
            self.sources.stream_inputs.push_back(input);
        }
        self.sources.woken.streams.raise();
    }

    /// Ready when the engine's deadline has come.
    fn poll_timer(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(deadline) = self.node.machine.poll_timeout() else { return Poll::Pending };
        if self.timer_deadline.replace(deadline) != Some(deadline) {
            // After `reset` to a later time, tokio would still wake the thread at the former one.
            self.timer.set(tokio::time::sleep_until(self.node.clock.to_tokio_instant(deadline)));
        }
        self.timer.as_mut().poll(context)
    }
}

impl ControlSources {
    /// Handles a batch of each source. Returns whether to poll again, and whether the node is gone.
    fn poll_each<M: StateMachine>(&mut self, node: &mut EventLoop<M>, context: &mut Context<'_>) -> (bool, bool) {
        if self.gone.as_mut().poll(context).is_ready() {
            return (false, true);
        }
        let has_input = handle_batch(
            || self.accepted.poll_recv(context),
            |accepted| {
                node.streams.accept(accepted).into_iter().flatten().for_each(|input| node.on_input(input));
            },
        ) | handle_batch(
            || self.address_changes.poll_recv(context),
            |news| node.on_address_change(news),
        ) | handle_batch(
            || self.heartbeats.health_reports.poll_recv(context),
            |app_health| {
                let aborted = node.roles.set_app_runtime_health(app_health);
                node.on_input(Input::Application(app_health));
                aborted.into_iter().for_each(|report| node.on_input(Input::Role(report)));
            },
        ) | self.poll_discovery(node, context)
            | handle_batch(|| self.requests.poll_recv(context), |request| node.on_request(request));
        node.process_outputs();
        let others = [node.roles.poll_report(context).map(Input::Role), node.channels.poll_abandoned(context)];
        let has_other_input = others.iter().any(Poll::is_ready);
        for input in others {
            let _ = input.map(|input| node.on_input(input));
        }
        (has_input || has_other_input, false)
    }

    fn poll_discovery<M: StateMachine>(&mut self, node: &mut EventLoop<M>, context: &mut Context<'_>) -> bool {
        let progress = self.lookup_progress.as_mut().poll(context);
        let has_progress = progress.is_ready();
        if let Poll::Ready(progress) = progress {
            self.lookup_progress = next_lookup_progress(&node.discovery);
            // The engine must know the addresses of an answer before it learns of the answer.
            while let Ok(address) = self.found.try_recv() {
                node.on_discovered(address);
            }
            node.on_input(Input::Lookups(progress));
        }
        has_progress
            | handle_batch(|| self.found.poll_recv(context), |address| node.on_discovered(address))
            | handle_batch(
                || self.beacon_senders.poll_recv(context),
                |origin| {
                    node.on_input(match origin {
                        BeaconOrigin::Member { address, replica } => Input::Beacon { address, replica },
                        BeaconOrigin::OtherCluster { address, cluster } => Input::ForeignBeacon { address, cluster },
                        BeaconOrigin::Unreadable { from, bytes } => Input::Datagram { from, bytes },
                    });
                },
            )
    }
}

/// Handles the items of a source until it has to be waited for. Returns whether it must be polled again before.
fn handle_batch<T>(mut poll: impl FnMut() -> Poll<Option<T>>, mut handle: impl FnMut(T)) -> bool {
    for _ in 0..MAX_INPUTS_PER_SOURCE_TURN {
        let Poll::Ready(Some(item)) = poll() else { return false };
        handle(item);
    }
    true
}
