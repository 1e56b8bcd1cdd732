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
use crate::driver::{RoleNotReadyGuard, RoleTaskControl};
use crate::roles::{FencingToken, InstanceId, RoleSpec};
use crate::util::text::Escaped;
use crate::values::ValueUsage;
use crate::values::codec::message::{decode_message, encode_for_all};

/// Why a role's task failed. Any error and any text converts to it with `?` or `.into()`.
pub type RoleError = Box<dyn Error + Send + Sync>;

/// The result of a role's task. A task that ends before it was asked to has failed, even with `Ok`.
pub type RoleResult = Result<(), RoleError>;

/// What a role's task knows and can use: its spec, its fencing token, its messages, its node, and the request to end.
#[derive(Clone)]
pub struct RoleContext {
    pub(super) spec: Arc<RoleSpec>,
    pub(super) started: InstanceId,
    pub(super) control: RoleTaskControl,
    pub(super) cluster: Cluster,
    pub(super) inbox: Arc<Inbox>,
}

/// While this is held, the role is starting; see [`RoleContext::starting`].
#[derive(Debug)]
#[must_use = "the role is reported as running as soon as this guard is dropped"]
pub struct ReadinessGuard {
    _not_ready: RoleNotReadyGuard,
}

/// The arguments of a role have another type than its task expects.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "failed to deserialize the arguments of the role {role:?}: {why}; correct them where the role is declared",
    why = Escaped(.why)
)]
#[non_exhaustive]
pub struct ArgumentsError {
    /// The role.
    pub role: String,
    /// What is wrong, in words.
    pub why: String,
}

/// The state to hand over is too long.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the handover state has {bytes} bytes, which exceeds the limit of {}; store the rest in a table",
    RoleContext::MAX_HANDED_OVER
)]
#[non_exhaustive]
pub struct HandOverError {
    /// Its size in bytes.
    pub bytes: usize,
}

impl RoleContext {
    /// While a spawned task holds this, the role has not ended.
    pub(crate) fn child_guard(&self) -> impl Send + use<> {
        self.control.child_guard()
    }

    /// Maximum size of a state that can be handed over, in bytes.
    pub const MAX_HANDED_OVER: usize = 48 * 1024;

    /// The name of the role, such as `gate-1`.
    pub fn role(&self) -> &str {
        &self.spec.name
    }

    /// The arguments from the role's spec, unchanged.
    pub fn arguments(&self) -> &str {
        &self.spec.arguments
    }

    /// The arguments from the role's spec as a value, as set by [`RoleSpec::arguments_of`] or in a configuration.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use unisono::{Cluster, RoleContext, RoleSpec};
    ///
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Gate {
    ///     deck: u32,
    /// }
    ///
    /// let gate = |context: RoleContext| async move {
    ///     let Gate { deck } = context.arguments_as()?;
    ///     println!("{} stands on deck {deck}", context.role());
    ///     context.stopped().await;
    ///     Ok(())
    /// };
    /// let spec = RoleSpec::new("gate-1").kind("gate").arguments_of(&Gate { deck: 2 })?;
    /// let cluster =
    ///     Cluster::builder().name("doc-arguments").port(0).role_kind("gate", gate).role(spec).start().await?;
    /// cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("gate-1").len(), 1);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`ArgumentsError`] if they have another type.
    pub fn arguments_as<T: DeserializeOwned>(&self) -> Result<T, ArgumentsError> {
        let text = &self.spec.arguments;
        // Empty arguments are a value without fields. A text that is not JSON is read as a string.
        let read = serde_json::from_str(if text.is_empty() { "{}" } else { text });
        let read = read.or_else(|why| serde_json::from_value(text.as_str().into()).map_err(|_| why));
        read.map_err(|why| ArgumentsError { role: self.spec.name.clone(), why: why.to_string() })
    }

    /// The spec of the role.
    pub fn spec(&self) -> &RoleSpec {
        &self.spec
    }

    /// The current fencing token.
    ///
    /// It is above the tokens of all other instances of the role that have ended, as far as the members of a converged
    /// view know them. Pass it to resources that two instances must not use at once, and let them refuse lower tokens.
    /// It may be raised while the task runs, so read it once for each read-modify-write; see [`FencingToken`]. The
    /// token of a role [on every node](crate::role#a-role-on-every-node) is not raised when another instance ends.
    #[doc(alias = "fencing_token")]
    pub fn token(&self) -> FencingToken {
        self.control.fencing_token()
    }

    /// Waits until the fencing token differs from `former`, and returns it; at once, if it differs already.
    ///
    /// An instance that a resource has refused waits for this, together with [`stopped`](Self::stopped); see
    /// [`FencingToken`]. The token may never change. Cancel safe: the values are compared, so no change is missed.
    pub async fn token_changed(&self, former: FencingToken) -> FencingToken {
        self.control.wait_for_token_change(former).await
    }

    /// The node that this task runs on. This handle and its clones do not keep the node alive: when the application
    /// drops its own handles, the node stops, and this task with it.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The messages to this role, see [`RoleRef`](crate::role::RoleRef). A role that takes no messages does not call
    /// this; calls to it time out.
    ///
    /// ```no_run
    /// # use unisono::{RoleContext, role::{Message, RoleProtocol, RoleResult}};
    /// # struct Gate;
    /// # impl RoleProtocol for Gate {
    /// #     type Call = String;
    /// #     type Reply = bool;
    /// #     type Cast = ();
    /// # }
    /// async fn gate(context: RoleContext) -> RoleResult {
    ///     let mut mailbox = context.mailbox::<Gate>();
    ///     // `None` once the role is asked to end.
    ///     while let Some(message) = mailbox.next().await {
    ///         match message {
    ///             Message::Call(plate, responder) => responder.reply(plate.starts_with("B-")),
    ///             Message::Cast(()) => {}
    ///         }
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub fn mailbox<P: RoleProtocol>(&self) -> Mailbox<P> {
        let router = Arc::clone(&self.cluster.node.router);
        Mailbox::new(router, self.spec.name.clone(), Arc::clone(&self.inbox), self.control.clone())
    }

    /// Makes this role a shard: its messages have keys, and it declines moves while it is busy.
    pub(crate) fn keyed_inbox(&self, room: Arc<Semaphore>, calls_per_key: usize) -> Arc<KeyedInbox> {
        let router = Arc::clone(&self.cluster.node.router);
        let inbox = KeyedInbox::attach(router, &self.spec.name, &self.inbox, room, calls_per_key);
        self.control.set_move_check(Arc::<KeyedInbox>::clone(&inbox));
        inbox
    }

    /// How long the task may take to end.
    pub(crate) fn stop_grace(&self) -> Duration {
        self.spec.stop_grace.unwrap_or(self.cluster.node.timeouts.stop_grace)
    }

    /// Waits until the task is asked to end.
    ///
    /// From then on, the task has its stop grace ([`RoleSpec::stop_grace`](field@RoleSpec::stop_grace)) to clean up and
    /// return `Ok(())`; after that it is aborted. This also applies while the node leaves. Only the deadline of
    /// [`Cluster::leave_within`] can shorten it. Cancel safe. After the request to end, every call returns at once.
    #[doc(alias = "cancelled")]
    pub async fn stopped(&self) {
        self.control.wait_for_stop_request().await;
    }

    /// Marks the role as starting until the returned guard is dropped.
    ///
    /// Take the guard before the task's first `await`. Without a guard, the role is running as soon as its task runs.
    /// Calls to the role wait until it is running, and so does its predecessor, if the role [makes before it
    /// breaks](crate::role::Handover::MakeBeforeBreak). A start that takes 30 s is
    /// [reported](crate::Event::RoleStartSlow), and it may have a [deadline](crate::Builder::role_start_deadline).
    /// [Rebalancing](crate::role#placement-and-rebalancing) waits for a starting instance for up to five minutes.
    ///
    /// ```no_run
    /// # async fn listen() {}
    /// # let builder = unisono::Cluster::builder();
    /// builder.role_kind("gate", |context: unisono::RoleContext| async move {
    ///     let starting = context.starting();
    ///     listen().await;
    ///     drop(starting);
    ///     context.stopped().await;
    ///     Ok(())
    /// });
    /// ```
    pub fn starting(&self) -> ReadinessGuard {
        ReadinessGuard { _not_ready: self.control.defer_readiness() }
    }

    /// The state that the previous instance left with [`RoleContext::hand_over`], if this instance took its place by a
    /// planned move. Only the first start on a node gets it; a restart after a failure does not.
    #[doc(alias = "handoff_state")]
    pub fn handed_over(&self) -> Option<&Bytes> {
        self.control.predecessor_state()
    }

    /// Leaves a state to the instance that takes the place of this one.
    ///
    /// Call it after the task was asked to end, before it returns. If it is called repeatedly, the last call counts.
    /// The successor gets the state if the role moves. The state is lost if the role is removed, if this node dies, or
    /// if the successor dies before it begins. With
    /// [`Handover::MakeBeforeBreak`](crate::role::Handover::MakeBeforeBreak) the successor runs already and does not
    /// get it. Keep data that must not be lost in a table.
    ///
    /// # Errors
    /// [`HandOverError`] if the state is longer than [`RoleContext::MAX_HANDED_OVER`], because all members hold it for
    /// a moment.
    #[doc(alias = "handoff")]
    pub fn hand_over(&self, state: impl Into<Bytes>) -> Result<(), HandOverError> {
        let state = state.into();
        if state.len() > Self::MAX_HANDED_OVER {
            return Err(HandOverError { bytes: state.len() });
        }
        self.control.set_handover_state(state);
        Ok(())
    }

    /// As [`hand_over`](Self::hand_over), for a value whose type can [change in a rolling update](crate::versions). The
    /// successor reads it with [`handed_over_as`](Self::handed_over_as).
    ///
    /// To change over from `hand_over`, let all nodes read with `handed_over_as` one update earlier.
    ///
    /// # Errors
    /// [`MessageError::TooLarge`], and [`MessageError::NotUnderstood`] if the value cannot be encoded.
    pub fn hand_over_named<T: Serialize + DeserializeOwned>(&self, state: &T) -> Result<(), MessageError> {
        let all_take_names = self.cluster.status().all_read_marked_messages();
        let state = encode_for_all(state, all_take_names, ValueUsage::DecodedMessage)
            .map_err(|why| MessageError::NotUnderstood { why })?;
        self.hand_over(state)
            .map_err(|error| MessageError::TooLarge { bytes: error.bytes, limit: Self::MAX_HANDED_OVER })
    }

    /// The value of [`handed_over`](Self::handed_over): from [`hand_over_named`](Self::hand_over_named), or from bytes
    /// that the predecessor has encoded with postcard.
    ///
    /// # Errors
    /// [`MessageError::NotUnderstood`] if it has another type.
    pub fn handed_over_as<T: DeserializeOwned>(&self) -> Result<Option<T>, MessageError> {
        let state = self.handed_over().map(|state| decode_message(state)).transpose();
        state.map_err(|why| MessageError::NotUnderstood { why: why.to_string() })
    }

    /// Whether the task was asked to end.
    pub fn is_stopped(&self) -> bool {
        self.control.is_stop_requested()
    }
}

impl fmt::Debug for RoleContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoleContext").field("spec", &self.spec).field("token", &self.token()).finish_non_exhaustive()
    }
}
