//! [`MessageRouter`]: the calls that a node has sent, and the inboxes of its roles and handlers.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::call_metrics::CallMetrics;
use super::cast_offer::{CAST_HANDOVER_CALL_TARGET, CastHandoverBatch};
use super::error::{HandlerError, MessageError};
use super::inbox::{CallOutcome, CallReplyGuard, Inbox, InboxItem, MessageBody, RemoteReplySender};
use super::packet::{self, AppMessageHeader, MAX_BODY_BYTES, MessageTarget, UndeliveredReason};
use super::pending_casts::PendingCasts;
use super::topic_transport::TopicTransport;
use crate::driver::channels::end_state::NodeShutdownState;
use crate::driver::{AppMessages, Clock, Ended, EnqueueError, IncomingMessageHandler, RoleTaskControl, WatchReceiver};
use crate::engine::{AppMessage, Arrived, CastDropReason, MessageEvent, Status, Unsent};
use crate::id::{NodeId, ReplicaId};
use crate::sync::IgnorePoison as _;

/// How long a reply, a cancellation or a broadcast stays queued for a peer that does not accept it.
const REPLY_SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum timeout of a call. `Instant` cannot count much further.
pub(super) const MAX_CALL_TIMEOUT: Duration = Duration::from_secs(30 * 365 * 24 * 3_600);

/// This node, and its view of the others.
pub(crate) struct LocalNodeView {
    pub(crate) node: NodeId,
    pub(crate) statuses: WatchReceiver<Arc<Status>>,
    /// Turns true when the node stops.
    pub(crate) gone: WatchReceiver<bool>,
    pub(crate) end: NodeShutdownState,
}

impl LocalNodeView {
    /// The present replica id of this node.
    pub(super) fn replica(&self) -> ReplicaId {
        self.statuses.get().replica
    }

    /// Why the node has ended. Call this only after it has.
    pub(super) fn end_reason(&self) -> Ended {
        self.end.refusal_reason()
    }

    /// The error of a message after the node has ended.
    pub(super) fn node_stopped_error(&self) -> MessageError {
        MessageError::Gone(self.end_reason())
    }

    /// The current status; `None` once the node is gone.
    pub(super) fn status(&self) -> Option<Arc<Status>> {
        if self.gone.get() { None } else { Some(self.statuses.get()) }
    }
}

/// Sends and receives the application messages of a node.
pub(crate) struct MessageRouter {
    pub(super) local_node: LocalNodeView,
    pub(crate) messaging: Arc<AppMessages>,
    /// Set at the start.
    pub(crate) topics: OnceLock<Arc<dyn TopicTransport>>,
    clock: Clock,
    calls: Mutex<PendingCalls>,
    pub(crate) call_metrics: Mutex<CallMetrics>,
    roles: Mutex<BTreeMap<String, Arc<Inbox>>>,
    pub(super) pending_casts: Mutex<PendingCasts>,
    /// `None` once the node is gone.
    handlers: Mutex<Option<BTreeMap<String, Arc<Inbox>>>>,
}

#[derive(Default)]
struct PendingCalls {
    last: u64,
    waiting: BTreeMap<u64, (ReplicaId, oneshot::Sender<CallOutcome>)>,
    closed: bool,
}

/// A call that was sent to another node. If this is dropped before the answer, that node learns that the caller no
/// longer waits.
pub(super) struct PendingCall<'a> {
    router: &'a MessageRouter,
    number: u64,
    peer: ReplicaId,
    target: MessageTarget<'a>,
    outcome: oneshot::Receiver<CallOutcome>,
}

/// The inbox of a role while its task runs. It is closed when this is dropped.
pub(crate) struct RoleInboxGuard {
    router: Arc<MessageRouter>,
    role: String,
    inbox: Arc<Inbox>,
    control: RoleTaskControl,
}

impl RemoteReplySender for MessageRouter {
    fn reply(&self, to: ReplicaId, call: u64, body: &[u8]) {
        match check_body_size(body) {
            Ok(()) => self.send_response(to, &AppMessageHeader::Reply { call }, body),
            Err(_) => self.refuse(to, call, &format!("the answer has {} bytes, and {MAX_BODY_BYTES} fit", body.len())),
        }
    }

    fn refuse(&self, to: ReplicaId, call: u64, why: &str) {
        self.send_response(
            to,
            &AppMessageHeader::Refused { call },
            &why.as_bytes()[..why.len().min(MAX_REFUSAL_REASON_BYTES)],
        );
    }

    fn reply_not_begun(&self, to: ReplicaId, call: u64, why: UndeliveredReason) {
        self.send_response(to, &AppMessageHeader::NotBegun { call, why }, &[]);
    }
}

impl MessageRouter {
    pub(crate) fn new(here: LocalNodeView, messaging: Arc<AppMessages>, clock: Clock) -> Arc<Self> {
        let (calls, roles, handlers) = (Mutex::default(), Mutex::default(), Mutex::new(Some(BTreeMap::new())));
        let (measured, leftovers) = (Mutex::default(), Mutex::default());
        let router = Arc::new(Self {
            local_node: here,
            messaging,
            topics: OnceLock::new(),
            clock,
            calls,
            call_metrics: measured,
            roles,
            pending_casts: leftovers,
            handlers,
        });
        let recipient: Weak<Self> = Arc::downgrade(&router);
        router.messaging.set_recipient(recipient);
        router
    }

    /// Opens the inbox of a role whose task starts here.
    pub(crate) fn open_role_inbox(self: &Arc<Self>, role: &str, line: RoleTaskControl) -> RoleInboxGuard {
        let inbox = Inbox::new();
        self.roles.lock().ignore_poison().insert(role.to_owned(), Arc::clone(&inbox));
        RoleInboxGuard { router: Arc::clone(self), role: role.to_owned(), inbox, control: line }
    }

    /// Opens the inbox of a handler.
    pub(super) fn add_handler(&self, name: &str) -> Result<Arc<Inbox>, HandlerError> {
        let gone = || HandlerError::Gone(self.local_node.end_reason());
        match self
            .handlers
            .lock()
            .ignore_poison()
            .as_mut()
            .filter(|_| !self.local_node.gone.get())
            .ok_or_else(gone)?
            .entry(name.to_owned())
        {
            Entry::Occupied(mut place) if !place.get().is_open() => {
                place.insert(Inbox::new());
                Ok(Arc::clone(place.get()))
            }
            Entry::Occupied(_) => Err(HandlerError::Twice { handler: name.to_owned() }),
            Entry::Vacant(place) => Ok(Arc::clone(place.insert(Inbox::new()))),
        }
    }

    /// Closes the inbox of a handler. Returns whether there was one.
    pub(crate) fn remove_handler(&self, name: &str) -> bool {
        let removed = self.handlers.lock().ignore_poison().as_mut().and_then(|handlers| handlers.remove(name));
        removed.map(|inbox| inbox.close(&UndeliveredReason::NoReceiver)).is_some()
    }

    /// The inbox of a role or handler on this node, if it takes messages.
    pub(super) fn inbox(&self, target: MessageTarget<'_>) -> Option<Arc<Inbox>> {
        let inbox = match target {
            MessageTarget::Role(role) => self.roles.lock().ignore_poison().get(role).cloned(),
            MessageTarget::Handler(handler) => {
                self.handlers.lock().ignore_poison().as_ref().and_then(|all| all.get(handler).cloned())
            }
        };
        inbox.filter(|inbox| inbox.is_open())
    }

    /// Sends a call to another node.
    pub(super) fn send_call<'a>(
        &'a self,
        peer: ReplicaId,
        target: MessageTarget<'a>,
        body: &Bytes,
        until: Instant,
    ) -> Result<PendingCall<'a>, UndeliveredReason> {
        check_body_size(body)?;
        self.send_call_without_size_check(peer, target, body, until)
    }

    /// As [`send_call`](Self::send_call), without the size check: the body may use the header bytes that are reserved
    /// for the name of the target.
    pub(super) fn send_call_without_size_check<'a>(
        &'a self,
        peer: ReplicaId,
        target: MessageTarget<'a>,
        body: &Bytes,
        until: Instant,
    ) -> Result<PendingCall<'a>, UndeliveredReason> {
        let (sender, outcome) = oneshot::channel();
        let number = {
            let mut calls = self.calls.lock().ignore_poison();
            if calls.closed {
                return Err(UndeliveredReason::Gone);
            }
            calls.last += 1;
            let number = calls.last;
            calls.waiting.insert(number, (peer, sender));
            number
        };
        let pending = PendingCall { router: self, number, peer, target, outcome };
        let bytes = packet::encode_app_message(&AppMessageHeader::Call { call: number, to: target }, body);
        let left = until.saturating_duration_since(Instant::now());
        match self.send(number, peer, Some(left), bytes) {
            Ok(()) => Ok(pending),
            Err(why) => {
                self.calls.lock().ignore_poison().waiting.remove(&number);
                Err(to_undelivered_reason(why))
            }
        }
    }

    /// Sends a cast to another node. With `is_portable` the cast has no deadline, which tells the peer that it may
    /// forward the cast to another instance.
    pub(super) fn send_cast(
        &self,
        peer: ReplicaId,
        role: &str,
        body: &Bytes,
        is_portable: bool,
    ) -> Result<(), UndeliveredReason> {
        check_body_size(body)?;
        let bytes = packet::encode_app_message(&AppMessageHeader::Cast { to: MessageTarget::Role(role) }, body);
        let left = (!is_portable).then_some(REPLY_SEND_TIMEOUT);
        self.send(cast_id_for_role(role), peer, left, bytes).map_err(to_undelivered_reason)
    }

    /// Counts casts for this role or server that had returned `Ok`, and that were dropped.
    pub(crate) fn count_dropped_casts(&self, to: &str, why: CastDropReason, count: u64) {
        self.messaging.count_dropped_casts(to, why, count);
    }

    /// Counts casts that the engine dropped. `number` belongs to the last of them, and identifies the role.
    fn count_casts_lost_by_engine(&self, number: u64, why: CastDropReason, count: u64) {
        let status = self.local_node.statuses.get();
        let mut roles = status.roles.iter().map(|role| role.spec.name.as_str());
        self.count_dropped_casts(roles.find(|role| cast_id_for_role(role) == number).unwrap_or_default(), why, count);
    }

    fn send_response(&self, to: ReplicaId, head: &AppMessageHeader<'_>, body: &[u8]) {
        // An error means that the queue is full or that this node is gone. The call then times out.
        let _ = self.send(0, to, Some(REPLY_SEND_TIMEOUT), packet::encode_app_message(head, body));
    }

    fn send(&self, number: u64, to: ReplicaId, left: Option<Duration>, bytes: Bytes) -> Result<(), EnqueueError> {
        let until = left.map(|left| self.clock.now().instant + left);
        self.messaging.send(AppMessage { number, to, until, bytes })
    }

    fn on_app_message(self: &Arc<Self>, from: ReplicaId, message: &Arrived) {
        let Ok((head, body)) = packet::decode_app_message(&message.bytes) else {
            tracing::trace!(%from, "an invalid application message was dropped");
            return;
        };
        let until = message.left.map(|left| Instant::now() + left);
        match head {
            AppMessageHeader::Call { call, to } => {
                let answers: Weak<Self> = Arc::downgrade(self);
                let caller = CallReplyGuard::for_remote_caller(answers, from, call);
                if to == CAST_HANDOVER_CALL_TARGET {
                    self.on_cast_handover_batch(from, &body, caller);
                } else if let Err((why, InboxItem { caller: Some(caller), .. })) =
                    self.push_to_inbox(to, InboxItem::call(MessageBody::Bytes(body), caller, from, until))
                {
                    caller.reply_undelivered(why, None);
                }
            }
            AppMessageHeader::Cast { to: to @ MessageTarget::Role(role) } => {
                let portable = until.is_none().then(|| body.clone());
                match self.push_to_inbox(to, InboxItem::cast(MessageBody::Bytes(body), from, portable)) {
                    Ok(()) => {}
                    Err((UndeliveredReason::Full, _)) => self.count_dropped_casts(role, CastDropReason::Full, 1),
                    Err((_, item)) => self.queue_cast_for_successor(role, item.forwardable),
                }
            }
            AppMessageHeader::Cast { to: MessageTarget::Handler(handler) } => {
                self.count_dropped_casts(handler, CastDropReason::NotUnderstood, 1);
            }
            AppMessageHeader::Cancel { call, to } => {
                if let Some(inbox) = self.inbox(to) {
                    inbox.cancel_call(from, call);
                }
            }
            AppMessageHeader::Reply { call } => {
                self.complete_call(from, call, CallOutcome::Reply(MessageBody::Bytes(body)));
            }
            AppMessageHeader::Refused { call } => {
                self.complete_call(from, call, CallOutcome::Refused(String::from_utf8_lossy(&body).into_owned()));
            }
            AppMessageHeader::NotBegun { call, why } => {
                self.complete_call(from, call, CallOutcome::NotBegun(why, None));
            }
            AppMessageHeader::Topic => self.topics.get().into_iter().for_each(|topics| topics.on_packet(from, &body)),
        }
    }

    #[expect(clippy::result_large_err, reason = "a box would cost an allocation for each refused message")]
    fn push_to_inbox(&self, to: MessageTarget<'_>, item: InboxItem) -> Result<(), (UndeliveredReason, InboxItem)> {
        match self.inbox(to) {
            Some(inbox) => inbox.push(item),
            None => Err((UndeliveredReason::NoReceiver, item)),
        }
    }

    fn on_cast_handover_batch(&self, from: ReplicaId, body: &Bytes, caller: CallReplyGuard) {
        let offer = packet::decode_message_body::<CastHandoverBatch>(body).map_err(UndeliveredReason::NotUnderstood);
        match offer
            .and_then(|offer| offer.push_into_inbox(self.inbox(MessageTarget::Role(&offer.role)).as_deref(), from))
        {
            Ok(taken) => caller.reply(taken),
            Err(why) => caller.reply_undelivered(why, None),
        }
    }

    fn complete_call(&self, from: ReplicaId, call: u64, outcome: CallOutcome) {
        let waiting = {
            let mut calls = self.calls.lock().ignore_poison();
            // Only the node that was called may answer.
            let is_asked = calls.waiting.get(&call).is_some_and(|(peer, _)| *peer == from);
            if is_asked { calls.waiting.remove(&call) } else { None }
        };
        if let Some((_, waiting)) = waiting {
            // An error means that the caller no longer waits.
            let _ = waiting.send(outcome);
        }
    }

    fn fail_calls_to_peer(&self, peer: ReplicaId) {
        let waiting: Vec<_> = {
            let mut calls = self.calls.lock().ignore_poison();
            let numbers = calls.waiting.iter().filter(|(_, (to, _))| *to == peer).map(|(number, _)| *number);
            let numbers: Vec<u64> = numbers.collect();
            numbers.iter().filter_map(|number| calls.waiting.remove(number)).collect()
        };
        for (_, waiting) in waiting {
            let _ = waiting.send(CallOutcome::Interrupted);
        }
    }
}

impl IncomingMessageHandler for MessageRouter {
    fn on_message(self: Arc<Self>, event: MessageEvent) {
        match event {
            MessageEvent::Arrived { from, messages } => {
                messages.iter().for_each(|message| self.on_app_message(from, message));
            }
            MessageEvent::Returned { to, numbers, why } => {
                let why = match why {
                    Unsent::Full => UndeliveredReason::Full,
                    Unsent::NoMember | Unsent::NotReachable | Unsent::TooLarge => UndeliveredReason::NotReachable,
                };
                let (casts, calls): (Vec<_>, Vec<_>) =
                    numbers.into_iter().partition(|number| *number >= AppMessage::CAST);
                if let Some(last) = casts.last() {
                    self.count_casts_lost_by_engine(*last, why.to_cast_drop_reason(), casts.len() as u64);
                }
                for number in calls.into_iter().filter(|number| *number > 0) {
                    self.complete_call(to, number, CallOutcome::NotBegun(why.clone(), None));
                }
            }
            MessageEvent::CastsLost { number, count, why } => self.count_casts_lost_by_engine(number, why, count),
            MessageEvent::Interrupted { peer } => self.fail_calls_to_peer(peer),
        }
    }

    fn pull_outgoing(&self, messages: &mut Vec<AppMessage>) {
        let Some(topics) = self.topics.get() else { return };
        let until = Some(self.clock.now().instant + REPLY_SEND_TIMEOUT);
        topics.send_packets(&mut |to, bytes| messages.push(AppMessage { number: 0, to, until, bytes }));
    }

    fn on_closed(self: Arc<Self>) {
        self.topics.get().into_iter().for_each(|topics| topics.close());
        let waiting = {
            let mut calls = self.calls.lock().ignore_poison();
            calls.closed = true;
            std::mem::take(&mut calls.waiting)
        };
        drop(waiting);
        let roles = std::mem::take(&mut *self.roles.lock().ignore_poison());
        let handlers = self.handlers.lock().ignore_poison().take().unwrap_or_default();
        let leftovers = std::mem::take(&mut *self.pending_casts.lock().ignore_poison());
        let closed = roles
            .into_iter()
            .chain(handlers)
            .map(|(to, inbox)| (to, inbox.close(&UndeliveredReason::Ended).len() as u64));
        closed
            .chain(leftovers.into_counts_by_role())
            .for_each(|(to, casts)| self.count_dropped_casts(&to, CastDropReason::Ended, casts));
    }
}

impl PendingCall<'_> {
    /// The outcome; `None` when this node is gone.
    pub(super) async fn outcome(&mut self) -> Option<CallOutcome> {
        (&mut self.outcome).await.ok()
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        if self.router.calls.lock().ignore_poison().waiting.remove(&self.number).is_some() {
            let head = AppMessageHeader::Cancel { call: self.number, to: self.target };
            // An error means that the queue is full or that this node is gone. The receiver then skips the call after
            // its timeout.
            let _ = self.router.send(0, self.peer, Some(REPLY_SEND_TIMEOUT), packet::encode_app_message(&head, &[]));
        }
    }
}

impl RoleInboxGuard {
    pub(crate) fn inbox(&self) -> &Arc<Inbox> {
        &self.inbox
    }
}

impl Drop for RoleInboxGuard {
    fn drop(&mut self) {
        self.router.close_inbox(&self.role, &self.inbox, self.control.is_stop_requested());
        let mut roles = self.router.roles.lock().ignore_poison();
        if roles.get(&self.role).is_some_and(|inbox| Arc::ptr_eq(inbox, &self.inbox)) {
            roles.remove(&self.role);
        }
    }
}

/// Maximum length of the reason in a refusal, in bytes. A longer reason is truncated.
const MAX_REFUSAL_REASON_BYTES: usize = 4_096;

pub(super) fn check_body_size(body: &[u8]) -> Result<(), UndeliveredReason> {
    if body.len() > MAX_BODY_BYTES { Err(UndeliveredReason::TooLarge(body.len() as u64)) } else { Ok(()) }
}

/// The message number that all casts to a role share, so that a dropped cast can be counted for its role. The engine
/// returns only the numbers of the messages that it did not send.
fn cast_id_for_role(role: &str) -> u64 {
    AppMessage::CAST | xxh3_64(role.as_bytes())
}

fn to_undelivered_reason(why: EnqueueError) -> UndeliveredReason {
    match why {
        EnqueueError::Full => UndeliveredReason::Full,
        EnqueueError::Gone => UndeliveredReason::Gone,
    }
}
