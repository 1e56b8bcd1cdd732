//! The claims of a node on the roles that it holds: owner rows in the system table of claims.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::id::ReplicaId;
use crate::time::Stamp;
use crate::time::WallTime;

/// Identifies one role instance, that is, one start of a role's task.
///
/// A lower id means an older instance. The id never changes during the instance's lifetime. If there are too many
/// instances when a network partition heals, those with the lowest ids keep running.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct InstanceId {
    /// When the task started, as a timestamp of the hybrid logical clock.
    #[serde(with = "stamp")]
    pub stamp: Stamp,
    /// The replica id of the node that started the task.
    pub replica: ReplicaId,
}

/// An increasing token with which an external resource, such as a database, can reject a role instance that has been
/// replaced but is still running.
///
/// The resource remembers the highest token that it has received, and rejects lower tokens (Kleppmann, "How to do
/// distributed locking", 2016).
///
/// Each new instance gets a token above all of the role's tokens that its node knows. When a network partition heals,
/// tokens do not decide which instance survives. The oldest instance ([`InstanceId`]) keeps running, and the others are
/// asked to stop. The survivor may have the lowest token of all. So, as soon as the members agree on the survivor, its
/// token is raised above all of the role's known tokens, without a restart.
///
/// [`RoleContext::token`](crate::RoleContext::token) returns the current token,
/// [`RoleContext::token_changed`](crate::RoleContext::token_changed) waits for the next token, and
/// [`Cluster::lookup`](crate::Cluster::lookup) shows each instance's token. An instance's token never decreases, and no
/// two instances ever get the same token.
///
/// # How to use it
///
/// 1. Take one token for each read-modify-write, and use it for all requests of that operation.
/// 2. Send the token with the read too. From then on, the resource rejects any instance that read earlier with a lower
///    token.
/// 3. Write with the same token, even if the current token has changed. If the write succeeds, no other instance used
///    the resource in between.
/// 4. After the token changes, use the new token to reread any state that you cache between operations. Another
///    instance may have written in the meantime, and a write computed from stale state must not succeed with a new
///    token.
///
/// If the resource rejects an instance, that instance was replaced, or another instance started on the other side of a
/// partition. The rejected instance must not exit immediately: that counts as a failure, and the restarted instance
/// would be the youngest. Instead, wait until the instance is asked to stop
/// ([`RoleContext::stopped`](crate::RoleContext::stopped)), or until it survives and its token is raised. While the
/// partition lasts, it is possible that neither happens, and the instance on the other side keeps using the resource.
///
/// The resource may also hold a token from another cluster, for example after a blue-green rollback. Then the wait
/// never finishes, so let the instance fail after a few minutes, as the [leader recipe](crate::recipes#leader-election)
/// does. The restarted instance gets a higher token. Two live clusters that share a resource then take turns.
///
/// # Examples
///
/// ```
/// # use unisono::{RoleContext, role::{FencingToken, RoleResult}};
/// # struct Lot;
/// # struct Refused;
/// # impl Lot {
/// #     async fn read(&self, _token: FencingToken) -> Result<u64, Refused> { Ok(0) }
/// #     async fn write(&self, _token: FencingToken, _cars: u64) -> Result<(), Refused> { Ok(()) }
/// # }
/// /// Lets a car in. The lot, a server outside the cluster, remembers the highest token that it was shown.
/// async fn admit(context: &RoleContext, lot: &Lot) {
///     loop {
///         let token = context.token();
///         let done = async { lot.write(token, lot.read(token).await? + 1).await };
///         match done.await {
///             Ok(()) => return,
///             // Retry with the next token. It may never come, so the caller also awaits `context.stopped()`.
///             Err(Refused) => drop(context.token_changed(token).await),
///         }
///     }
/// }
///
/// async fn gate(context: RoleContext) -> RoleResult {
///     let lot = Lot;
///     loop {
///         tokio::select! {
///             biased;
///             () = context.stopped() => return Ok(()),
///             () = admit(&context, &lot) => {}
///         }
///     }
/// }
/// # let _ = gate;
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct FencingToken {
    /// When the token was issued, as a timestamp of the hybrid logical clock.
    #[serde(with = "stamp")]
    pub stamp: Stamp,
    /// The replica id of the node whose instance received the token.
    pub replica: ReplicaId,
}

/// Serializes a stamp like a [`ReplicaId`]: as digits in text formats, because their parsers round numbers
/// of this size.
mod stamp {
    use serde::{Deserializer, Serializer};

    use crate::id::word;
    use crate::time::Stamp;

    pub(super) fn serialize<S: Serializer>(stamp: &Stamp, serializer: S) -> Result<S::Ok, S::Error> {
        word::serialize(&stamp.0, serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Stamp, D::Error> {
        word::deserialize(deserializer).map(Stamp)
    }
}

impl FencingToken {
    /// Returns the token as an integer with the same ordering, which an external resource can store and compare.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// let (sender, mut tokens) = tokio::sync::mpsc::unbounded_channel();
    /// let gate = move |context: RoleContext| {
    ///     let _ = sender.send(context.token().as_u128());
    ///     async move {
    ///         context.stopped().await;
    ///         Ok(())
    ///     }
    /// };
    /// let cluster = builder.role_kind("gate", gate).role(RoleSpec::new("gate")).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let first = tokens.recv().await.unwrap();
    ///
    /// cluster.add_role(RoleSpec::new("gate").arguments("north")).await?; // new arguments restart the role
    /// assert!(tokens.recv().await.unwrap() > first);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn as_u128(self) -> u128 {
        u128::from(self.stamp.0) << 64 | u128::from(self.replica.0)
    }
}

impl fmt::Display for FencingToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.as_u128())
    }
}

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}{:016x}", self.stamp.0, self.replica.0)
    }
}

/// The lifecycle state of a role instance, as reported by the node that hosts it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ClaimState {
    /// The instance's task is starting.
    Starting,
    /// The instance's task is running.
    Running,
    /// The role is moving to the node `to`, and this task keeps running until the new instance runs there (a
    /// make-before-break handover).
    Yielding {
        /// The successor's replica id.
        to: ReplicaId,
    },
    /// The task has been asked to stop. If the role is moving, the new instance can then start on the node `to`.
    Draining {
        /// The successor's replica id, if there is a successor.
        to: Option<ReplicaId>,
    },
    /// The task has stopped. If the role is moving, the new instance may now start on the node `to`.
    Stopped {
        /// The successor's replica id, if there is a successor.
        to: Option<ReplicaId>,
    },
    /// The task failed too often, so its node is temporarily excluded from hosting the role.
    Failed {
        /// The error message of the failure.
        why: String,
        /// When the exclusion expires, in cluster time. Only the excluded node lifts the exclusion; for other nodes,
        /// this value is informational.
        #[serde(rename = "until_ms")]
        until: WallTime,
    },
    /// The task failed, and restarts on the same node after a backoff.
    Backoff,
}

impl ClaimState {
    /// The state in words, for display.
    pub(crate) fn display_name(&self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Yielding { .. } => "yielding",
            Self::Draining { .. } => "draining",
            Self::Stopped { .. } => "stopped",
            Self::Failed { .. } => "failed",
            Self::Backoff => "backing off",
        }
    }
}

/// One row of the table of claims; its key is (owner, role).
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Claim {
    /// The claimed instance: that of the last start.
    pub started: InstanceId,
    /// Its current fencing token.
    pub token: FencingToken,
    /// The state of the role at the owner.
    pub state: ClaimState,
    /// Whether the role must not be moved for balance: it was moved here a short time ago, or its task has pinned it.
    pub pinned: bool,
    /// The data that the task hands over to its successor, in [`ClaimState::Stopped`]. While the instance is starting:
    /// its `StartAge`. While it is running: whether its task has pinned it. Once it has failed: whether it must not
    /// displace other roles yet. While it drains: whether it has resigned.
    pub handed: Option<Bytes>,
}

impl Claim {
    /// The value of [`Self::handed`]. A claim cannot grow, and all releases ignore that field without a successor.
    pub(super) const PINNED_BY_TASK: Bytes = Bytes::from_static(&[1]);

    /// The same for a failed instance.
    pub(super) const DELAYS_DISPLACEMENT: Bytes = Bytes::from_static(&[1]);

    /// The same for an instance that drains.
    pub(super) const RESIGNED: Bytes = Bytes::from_static(&[1]);

    /// Whether it stops because it was replaced during a pause of its process.
    pub(crate) fn has_resigned(&self) -> bool {
        matches!(self.state, ClaimState::Draining { .. }) && self.handed == Some(Self::RESIGNED)
    }

    /// Whether the role has displaced others too recently to do so again.
    pub(super) fn delays_displacement(&self) -> bool {
        matches!(self.state, ClaimState::Failed { .. }) && self.handed == Some(Self::DELAYS_DISPLACEMENT)
    }

    /// Unlike the pin after a move, this one may never end.
    pub(crate) fn is_pinned_by_task(&self) -> bool {
        self.state == ClaimState::Running && self.handed == Some(Self::PINNED_BY_TASK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_hexadecimal_in_text_and_two_numbers_on_the_wire() {
        let token = FencingToken { stamp: Stamp(255), replica: ReplicaId(u64::MAX) };
        let text = serde_json::to_string(&token).unwrap();
        assert_eq!(text, r#"{"stamp":"00000000000000ff","replica":"ffffffffffffffff"}"#);
        assert_eq!(serde_json::from_str::<FencingToken>(&text).unwrap(), token);
        let bytes = postcard::to_stdvec(&token).unwrap();
        assert_eq!(bytes, postcard::to_stdvec(&(255u64, u64::MAX)).unwrap());
        assert_eq!(postcard::from_bytes::<FencingToken>(&bytes).unwrap(), token);
        let instance = InstanceId { stamp: token.stamp, replica: token.replica };
        assert_eq!(serde_json::to_string(&instance).unwrap(), text);
        assert_eq!((postcard::to_stdvec(&instance).unwrap(), instance.to_string()), (bytes, token.to_string()));
    }
}
