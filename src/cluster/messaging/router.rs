//! [`MessageRouter`]: the calls that a node has sent, and the inboxes of its roles and handlers.

mod coding;
mod incoming;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, OnceLock, RwLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::call_metrics::CallMetrics;
use super::error::{HandlerError, MessageError};
use super::failures::FailureLog;
use super::inbox::{CallOutcome, Inbox, RemoteReplySender};
use super::message_key::MessageKey;
use super::overload_log::OverloadLog;
use super::packet::{self, AppMessageHeader, MAX_BODY_BYTES, MessageTarget, UndeliveredReason};
use super::pending_casts::PendingCasts;
use super::topic_transport::TopicTransport;
use super::undecoded::RecentByWriter;
use crate::cluster::pause_gate::PauseGate;
use crate::driver::channels::end_state::NodeShutdownState;
use crate::driver::{AppMessages, Clock, Ended, EnqueueError, RoleTaskControl, WatchReceiver};
use crate::engine::{AppMessage, CastDropReason, Liveness, REPLY_SEND_TIMEOUT, Status};
use crate::id::{NodeId, ReplicaId};
use crate::util::sync::IgnorePoison as _;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::message::DecodeError;

/// Maximum timeout of a call. `Instant` cannot count much further.
pub(super) const MAX_CALL_TIMEOUT: Duration = Duration::from_secs(30 * 365 * 24 * 3_600);

/// This node, and its view of the others.
pub(crate) struct LocalNodeView {
    pub(crate) node: NodeId,
    pub(crate) statuses: WatchReceiver<Arc<Status>>,
    /// Turns true when the node stops.
    pub(crate) gone: WatchReceiver<bool>,
    pub(crate) end: NodeShutdownState,
    pub(crate) pause_gate: PauseGate,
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

    /// Whether a member is Suspect or Down.
    pub(super) fn is_silent(&self, node: ReplicaId) -> bool {
        self.statuses.get().members.iter().any(|member| member.replica == node && member.liveness != Liveness::Alive)
    }

    /// The current status; `None` once the node is gone.
    pub(super) fn status(&self) -> Option<Arc<Status>> {
        if self.end.is_stopped() { None } else { Some(self.statuses.get()) }
    }
}

/// Sends and receives the application messages of a node.
pub(crate) struct MessageRouter {
    pub(super) local_node: LocalNodeView,
    pub(crate) messaging: Arc<AppMessages>,
    /// Set at the start.
    pub(crate) topics: OnceLock<Arc<dyn TopicTransport>>,
    clock: Clock,
    started: Instant,
    calls: Mutex<PendingCalls>,
    pub(crate) call_metrics: Mutex<CallMetrics>,
    pub(crate) overloads: OverloadLog,
    pub(crate) failures: FailureLog,
    pub(crate) undecoded: RecentByWriter<DecodeError>,
    pub(crate) dropped_fields: RecentByWriter<DroppedFields>,
    roles: RwLock<BTreeMap<String, Arc<Inbox>>>,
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
    key: Option<&'a MessageKey>,
    outcome: oneshot::Receiver<CallOutcome>,
    /// Whether the router may still list it.
    is_waiting: bool,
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
            Err(_) => self.refuse(to, call, &describe_oversized_reply(body)),
        }
    }

    fn refuse(&self, to: ReplicaId, call: u64, why: &str) {
        self.send_response(to, &AppMessageHeader::Refused { call }, encode_reason(why));
    }

    fn fail(&self, to: ReplicaId, call: u64, why: &str) {
        if self.local_node.statuses.get().are_all_upgraded.0 {
            self.send_response(to, &AppMessageHeader::Failed { call }, encode_reason(why));
        } else {
            self.refuse(to, call, why);
        }
    }

    fn reply_not_begun(&self, to: ReplicaId, call: u64, why: UndeliveredReason) {
        self.send_response(to, &AppMessageHeader::NotBegun { call, why }, &[]);
    }
}

impl MessageRouter {
    pub(crate) fn pause_gate(&self) -> &PauseGate {
        &self.local_node.pause_gate
    }

    pub(crate) fn new(here: LocalNodeView, messaging: Arc<AppMessages>, clock: Clock) -> Arc<Self> {
        let router = Arc::new(Self {
            local_node: here,
            messaging,
            topics: OnceLock::new(),
            clock,
            started: Instant::now(),
            calls: Mutex::default(),
            call_metrics: Mutex::default(),
            overloads: OverloadLog::default(),
            failures: FailureLog::default(),
            undecoded: RecentByWriter::default(),
            dropped_fields: RecentByWriter::default(),
            roles: RwLock::default(),
            pending_casts: Mutex::default(),
            handlers: Mutex::new(Some(BTreeMap::new())),
        });
        let recipient: Weak<Self> = Arc::downgrade(&router);
        router.messaging.set_recipient(recipient);
        router
    }

    /// The time since the start of the node.
    pub(super) fn age(&self) -> Duration {
        self.started.elapsed()
    }

    /// Opens the inbox of a role whose task starts here.
    pub(crate) fn open_role_inbox(self: &Arc<Self>, role: &str, line: RoleTaskControl) -> RoleInboxGuard {
        let inbox = Inbox::new(role, &self.overloads);
        self.roles.write().ignore_poison().insert(role.to_owned(), Arc::clone(&inbox));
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
                place.insert(Inbox::new(name, &self.overloads));
                Ok(Arc::clone(place.get()))
            }
            Entry::Occupied(_) => Err(HandlerError::Twice { handler: name.to_owned() }),
            Entry::Vacant(place) => Ok(Arc::clone(place.insert(Inbox::new(name, &self.overloads)))),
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
            MessageTarget::Role(role) => self.roles.read().ignore_poison().get(role).cloned(),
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
        body: &[u8],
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
        body: &[u8],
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
        let pending = PendingCall { router: self, number, peer, target, key: None, outcome, is_waiting: true };
        let bytes = packet::encode_app_message(&AppMessageHeader::Call { call: number, to: target }, body);
        let until = Some(self.clock.to_engine_instant(until));
        match self.messaging.send(AppMessage { number, to: peer, until, bytes }) {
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

    /// Sends a message that is not repeated or reported if it is lost.
    pub(super) fn send_response(&self, to: ReplicaId, head: &AppMessageHeader<'_>, body: &[u8]) {
        // An error means that the queue is full or that this node is gone. The call then times out.
        let _ = self.send(0, to, Some(REPLY_SEND_TIMEOUT), packet::encode_app_message(head, body));
    }

    fn send(&self, number: u64, to: ReplicaId, left: Option<Duration>, bytes: Bytes) -> Result<(), EnqueueError> {
        let until = left.map(|left| self.clock.to_engine_instant(Instant::now()) + left);
        self.messaging.send(AppMessage { number, to, until, bytes })
    }
}

impl<'a> PendingCall<'a> {
    /// A cancellation names the key, so that the shard finds the call.
    pub(super) fn with_key(mut self, key: Option<&'a MessageKey>) -> Self {
        self.key = key;
        self
    }

    /// The outcome; `None` when this node is gone.
    pub(super) async fn outcome(&mut self) -> Option<CallOutcome> {
        let outcome = (&mut self.outcome).await;
        self.is_waiting = false;
        outcome.ok()
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        if self.is_waiting && self.router.calls.lock().ignore_poison().waiting.remove(&self.number).is_some() {
            let head = AppMessageHeader::Cancel { call: self.number, to: self.target };
            let key = self.key.map(|key| key.prepend_to(&[])).unwrap_or_default();
            // If this is lost, the receiver skips the call after its timeout.
            self.router.send_response(self.peer, &head, &key);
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
        let mut roles = self.router.roles.write().ignore_poison();
        if roles.get(&self.role).is_some_and(|inbox| Arc::ptr_eq(inbox, &self.inbox)) {
            roles.remove(&self.role);
        }
    }
}

/// Maximum length of the reason in a refusal, in bytes. A longer reason is truncated.
const MAX_REFUSAL_REASON_BYTES: usize = 4_096;

pub(super) fn encode_reason(why: &str) -> &[u8] {
    &why.as_bytes()[..why.len().min(MAX_REFUSAL_REASON_BYTES)]
}

pub(super) fn describe_oversized_reply(body: &[u8]) -> String {
    format!("the reply has {} bytes, which exceeds the limit of {MAX_BODY_BYTES}", body.len())
}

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
