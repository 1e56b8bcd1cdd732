//! [`RoleContext`]: what the task of a role knows and can use.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use crate::cluster::Cluster;
use crate::cluster::messaging::{Inbox, KeyedInbox, Mailbox, MessageError, RoleProtocol};
use crate::driver::{RoleNotReadyGuard, RoleTaskControl, WatchSender};
use crate::roles::{FencingToken, InstanceId, RoleSpec};
use crate::util::text::Escaped;
use crate::values::ValueUsage;
use crate::values::codec::message::decode_message;
use crate::values::codec::message_encoder::MessageEncoder;

/// The error type of a role's task. Any error or string converts to it with `?` or `.into()`.
pub type RoleError = Box<dyn Error + Send + Sync>;

/// The result of a role's task. A task that returns before it is asked to stop has failed, even if it returns `Ok`.
pub type RoleResult = Result<(), RoleError>;

/// The context passed to a role's task: the role's spec, fencing token, mailbox, cluster handle and stop signal.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use std::time::Duration;
/// use unisono::{Lww, RoleContext, RoleSpec};
///
/// let gate = |context: RoleContext| async move {
///     let sides = context.cluster().table::<String, Lww<String>>("sides")?;
///     sides.insert(context.role(), &context.arguments().to_owned())?;
///     context.stopped().await; // until the role moves, or the node shuts down
///     Ok(())
/// };
/// let spec = RoleSpec::new("gate-1").kind("gate").arguments("north");
/// let cluster = builder.role_kind("gate", gate).role(spec).start().await?;
///
/// let sides = cluster.table::<String, Lww<String>>("sides")?;
/// assert_eq!(sides.wait_exists("gate-1", Duration::from_secs(10)).await?, "north");
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct RoleContext {
    pub(super) spec: Arc<RoleSpec>,
    pub(super) started: InstanceId,
    pub(crate) control: RoleTaskControl,
    pub(super) cluster: Cluster,
    pub(super) inbox: Arc<Inbox>,
    /// Only for a server. It tells the tasks of one build that the server was rebuilt in place.
    pub(super) is_rebuilt: Option<Arc<WatchSender<bool>>>,
}

/// A guard that keeps a role instance in the starting state until it is dropped; see [`RoleContext::starting`].
#[derive(Debug)]
#[must_use = "the role is reported as running as soon as this guard is dropped"]
pub struct ReadinessGuard {
    _not_ready: RoleNotReadyGuard,
}

/// The error returned when a role's arguments fail to deserialize as the type that its task expects.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "failed to deserialize the arguments of the role {role:?}: {why}; correct them where the role is declared",
    why = Escaped(.why)
)]
#[non_exhaustive]
pub struct ArgumentsError {
    /// The name of the role.
    pub role: String,
    /// A description of the deserialization failure.
    pub why: String,
}

/// The error returned when a role's handover state exceeds [`RoleContext::MAX_HANDED_OVER`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the handover state has {bytes} bytes, which exceeds the limit of {}; store the rest in a table",
    RoleContext::MAX_HANDED_OVER
)]
#[non_exhaustive]
pub struct HandOverError {
    /// The size of the rejected state, in bytes.
    pub bytes: usize,
}

impl RoleContext {
    /// While a spawned task holds this, the role has not ended.
    pub(crate) fn child_guard(&self) -> impl Send + use<> {
        self.control.child_guard()
    }

    /// Makes this the context of a server's next build. Clones for the build before see a stop request, and only the
    /// first build gets the handover state.
    pub(crate) fn begin_build(&mut self) {
        if let Some(former) = self.is_rebuilt.replace(Arc::new(WatchSender::new(false))) {
            former.set(true);
            self.control.forget_handover_state();
        }
    }

    /// The maximum size of the state that an instance can [hand over](Self::hand_over) to its successor, in bytes.
    pub const MAX_HANDED_OVER: usize = 48 * 1024;

    /// Returns the name of the role, such as `gate-1`.
    pub fn role(&self) -> &str {
        &self.spec.name
    }

    /// Returns the raw argument string from the role's spec.
    pub fn arguments(&self) -> &str {
        &self.spec.arguments
    }

    /// Deserializes the role's arguments, as set by [`RoleSpec::arguments_of`] or in a configuration.
    ///
    /// # Errors
    ///
    /// Returns an [`ArgumentsError`] if the arguments fail to deserialize as `T`.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Gate {
    ///     deck: u32,
    /// }
    ///
    /// let gate = |context: RoleContext| async move {
    ///     let Gate { deck } = context.arguments_as()?;
    ///     println!("{} is on deck {deck}", context.role());
    ///     context.stopped().await;
    ///     Ok(())
    /// };
    /// let spec = RoleSpec::new("gate-1").kind("gate").arguments_of(&Gate { deck: 2 })?;
    /// let cluster = builder.role_kind("gate", gate).role(spec).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("gate-1").len(), 1);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn arguments_as<T: DeserializeOwned>(&self) -> Result<T, ArgumentsError> {
        let text = &self.spec.arguments;
        // Empty arguments are a value without fields. A text that is not JSON is read as a string.
        let read = serde_json::from_str(if text.is_empty() { "{}" } else { text });
        let read = read.or_else(|why| serde_json::from_value(text.as_str().into()).map_err(|_| why));
        read.map_err(|why| ArgumentsError { role: self.spec.name.clone(), why: without_value(&why.to_string()) })
    }

    /// Returns the role's definition.
    pub fn spec(&self) -> &RoleSpec {
        &self.spec
    }

    /// Returns this instance's current fencing token.
    ///
    /// The token is greater than the tokens of all stopped instances of the role that the members know of, once the
    /// members agree on the view. Pass it to resources that two instances must not use concurrently, and have those
    /// resources reject lower tokens. The token may increase while the task runs, so read it once per
    /// read-modify-write; see [`FencingToken`]. The token of a role [on every node](crate::role#a-role-on-every-node)
    /// does not increase when another instance stops.
    #[doc(alias = "fencing_token")]
    pub fn token(&self) -> FencingToken {
        self.control.fencing_token()
    }

    /// Waits until the fencing token differs from `former`, and returns the new token. Returns immediately if it
    /// already differs.
    ///
    /// If a resource has rejected this instance's token, wait for this method or [`stopped`](Self::stopped), whichever
    /// completes first, because the token may never change; see [`FencingToken`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it compares token values, so a later call misses no change.
    pub async fn token_changed(&self, former: FencingToken) -> FencingToken {
        self.control.wait_for_token_change(former).await
    }

    /// Returns a handle to the node that this task runs on.
    ///
    /// This handle and its clones do not keep the node alive: when the application drops its own handles, the node
    /// stops, and so does this task.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the mailbox that receives the calls and casts sent to this role with a
    /// [`RoleRef`](crate::role::RoleRef).
    ///
    /// A role that accepts no messages need not call this method; calls to such a role time out.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::role::{Message, RoleProtocol, RoleResult};
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// struct Gate;
    ///
    /// impl RoleProtocol for Gate {
    ///     type Call = String; // a licence plate
    ///     type Reply = bool; // whether the gate opens
    ///     type Cast = ();
    /// }
    ///
    /// async fn gate(context: RoleContext) -> RoleResult {
    ///     let mut mailbox = context.mailbox::<Gate>();
    ///     // `next` returns `None` once the role is asked to stop.
    ///     while let Some(message) = mailbox.next().await {
    ///         match message {
    ///             Message::Call(plate, responder) => responder.reply(plate.starts_with("ABC")),
    ///             Message::Cast(()) => {}
    ///         }
    ///     }
    ///     Ok(())
    /// }
    ///
    /// let cluster = builder.role_kind("gate", gate).role(RoleSpec::new("gate")).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// assert!(cluster.role::<Gate>("gate").call("ABC 123".into()).await?);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn mailbox<P: RoleProtocol>(&self) -> Mailbox<P> {
        let router = Arc::clone(&self.cluster.node.router);
        Mailbox::new(router, self.spec.name.clone(), Arc::clone(&self.inbox), self.control.clone())
    }

    /// Makes this role a shard: its messages have keys, and it declines moves while it is busy.
    pub(crate) fn keyed_inbox(
        &self,
        room: Arc<Semaphore>,
        calls_per_key: usize,
        is_held_after_pause: bool,
    ) -> Arc<KeyedInbox> {
        let router = Arc::clone(&self.cluster.node.router);
        let inbox = KeyedInbox::attach(router, &self.spec.name, &self.inbox, room, calls_per_key, is_held_after_pause);
        self.control.set_move_check(Arc::<KeyedInbox>::clone(&inbox));
        inbox
    }

    /// How long the task may take to end.
    pub(crate) fn stop_grace(&self) -> Duration {
        self.spec.stop_grace.unwrap_or(self.cluster.node.timeouts.stop_grace)
    }

    /// Waits until the task is asked to stop. Returns immediately if it has already been asked.
    ///
    /// The task then has its shutdown grace period ([`RoleSpec::stop_grace`](field@RoleSpec::stop_grace)) to clean up
    /// and return `Ok(())`, after which it is aborted. The grace period also applies while the node leaves the cluster.
    /// Only the deadline of [`Cluster::leave_within`] can shorten it.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: a later call still sees the stop request.
    #[doc(alias = "cancelled")]
    pub async fn stopped(&self) {
        let Some(is_rebuilt) = self.is_rebuilt.as_deref().map(WatchSender::subscribe) else {
            return self.control.wait_for_stop_request().await;
        };
        tokio::select! {
            biased;
            () = self.control.wait_for_stop_request() => {}
            _ = is_rebuilt.wait_for(|is_rebuilt| *is_rebuilt) => {}
        }
    }

    /// Marks this instance as starting, rather than running, until the returned guard is dropped.
    ///
    /// Take the guard before the task's first `await`. Without a guard, the instance counts as running as soon as its
    /// task runs. Calls to the role wait until the instance is running. With
    /// [`MakeBeforeBreak`](crate::role::Handover::MakeBeforeBreak), the old instance runs until the guard is dropped.
    ///
    /// A start that takes 30 s emits [`Event::RoleStartSlow`](crate::Event::RoleStartSlow), and you can set a
    /// [deadline](crate::Builder::role_start_deadline) for it.
    ///
    /// A moved instance counts towards the limit of [rebalancing](crate::role#placement-and-rebalancing) until you drop
    /// the guard, for at most a minute. A starting instance also holds back the moves of its role's other instances:
    /// those that are starting too, such as standbys, for a minute, and running ones for five minutes.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # async fn warm_up_cache() {}
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// let gate = |context: RoleContext| async move {
    ///     let starting = context.starting();
    ///     warm_up_cache().await;
    ///     drop(starting); // the instance now counts as running
    ///     context.stopped().await;
    ///     Ok(())
    /// };
    /// let cluster = builder.role_kind("gate", gate).role(RoleSpec::new("gate")).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("gate").len(), 1);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn starting(&self) -> ReadinessGuard {
        ReadinessGuard { _not_ready: self.control.defer_readiness() }
    }

    /// Returns the state that the previous instance passed to [`RoleContext::hand_over`], if this instance replaced it
    /// in a planned move.
    ///
    /// Only the first start on a node receives the state; a restart after a failure gets `None`.
    #[doc(alias = "handoff_state")]
    pub fn handed_over(&self) -> Option<&Bytes> {
        self.control.predecessor_state()
    }

    /// Passes state to the instance that replaces this one when the role moves.
    ///
    /// Call this method after the task is asked to stop, and before it returns. If it is called repeatedly, the last
    /// state wins. The state is lost if the role is removed, if this node crashes, or if the successor crashes before
    /// it starts. With [`Handover::MakeBeforeBreak`](crate::role::Handover::MakeBeforeBreak), the successor is already
    /// running and does not receive the state. Store data that must not be lost in a table.
    ///
    /// # Errors
    ///
    /// Returns a [`HandOverError`] if the state is larger than [`RoleContext::MAX_HANDED_OVER`]. The limit exists
    /// because all members briefly hold the state.
    #[doc(alias = "handoff")]
    pub fn hand_over(&self, state: impl Into<Bytes>) -> Result<(), HandOverError> {
        let state = state.into();
        if state.len() > Self::MAX_HANDED_OVER {
            return Err(HandOverError { bytes: state.len() });
        }
        self.control.set_handover_state(state);
        Ok(())
    }

    /// Passes a serializable value to the next instance, like [`hand_over`](Self::hand_over), in the self-describing
    /// encoding, so that its type can [change in a rolling upgrade](crate::versions).
    ///
    /// The successor reads the value with [`handed_over_as`](Self::handed_over_as). To migrate from `hand_over`, first
    /// deploy a version in which all nodes read with `handed_over_as`.
    ///
    /// # Errors
    ///
    /// Returns [`MessageError::TooLarge`] if the encoded value is larger than [`RoleContext::MAX_HANDED_OVER`], or
    /// [`MessageError::NotUnderstood`] if the value cannot be serialized.
    pub fn hand_over_named<T: Serialize + DeserializeOwned>(&self, state: &T) -> Result<(), MessageError> {
        let state = MessageEncoder::new(true, Self::MAX_HANDED_OVER)
            .encode(state, ValueUsage::DecodedMessage)
            .map_err(|why| MessageError::NotUnderstood { why })?;
        self.hand_over(state.into_vec())
            .map_err(|error| MessageError::TooLarge { bytes: error.bytes, limit: Self::MAX_HANDED_OVER })
    }

    /// Deserializes the state that the previous instance [handed over](Self::handed_over), or returns `None` if there
    /// is no such state.
    ///
    /// The state must come from [`hand_over_named`](Self::hand_over_named), or be bytes that the previous instance
    /// encoded with postcard.
    ///
    /// # Errors
    ///
    /// Returns [`MessageError::NotUnderstood`] if the state fails to deserialize as `T`.
    pub fn handed_over_as<T: DeserializeOwned>(&self) -> Result<Option<T>, MessageError> {
        let state = self.handed_over().map(|state| decode_message(state)).transpose();
        state.map_err(|why| MessageError::NotUnderstood { why: why.to_string() })
    }

    /// Returns `true` if the task has been asked to stop.
    pub fn is_stopped(&self) -> bool {
        self.control.is_stop_requested() || self.is_rebuilt.as_deref().is_some_and(WatchSender::get)
    }
}

/// serde quotes a value that does not fit, before it says what it expected. The error of a role is public, and its
/// arguments are not.
fn without_value(message: &str) -> String {
    let Some((found, expected)) = message.rsplit_once(", expected ") else { return message.to_owned() };
    let kind = found.split(['"', '`']).next().unwrap_or_default().trim_end();
    if kind == "unknown field" { message.to_owned() } else { format!("{kind}, expected {expected}") }
}

impl fmt::Debug for RoleContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoleContext").field("spec", &self.spec).field("token", &self.token()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::roles::Balance;

    #[test]
    fn an_error_about_arguments_does_not_quote_them() {
        let errors = [
            serde_json::from_str::<u8>(r#""a, expected 123""#).unwrap_err(),
            serde_json::from_str::<u8>("1234").unwrap_err(),
            serde_json::from_str::<String>("123").unwrap_err(),
            serde_json::from_str::<Balance>(r#""123""#).unwrap_err(),
        ];
        for message in errors.map(|error| without_value(&error.to_string())) {
            assert!(message.contains(", expected ") && !message.contains("123"), "{message}");
        }
    }
}
