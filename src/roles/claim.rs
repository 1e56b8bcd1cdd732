//! The claims of a node on the roles that it holds: owner rows in the system table of claims.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::id::ReplicaId;
use crate::time::Stamp;
use crate::time::WallTime;

/// Identifies one start of a role's task.
///
/// A lower id means an older instance. The id never changes while the instance lives. If two parts of a cluster meet
/// and run too many instances, those with the lowest ids stay.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct InstanceId {
    /// When the task was started.
    #[serde(with = "stamp")]
    pub stamp: Stamp,
    /// The process of the node that started it.
    pub replica: ReplicaId,
}

/// Lets a resource outside the cluster refuse a role instance that was replaced but does not know it yet.
///
/// The resource remembers the highest token that it has received, and refuses lower ones (Kleppmann, "How to do
/// distributed locking", 2016).
///
/// Each start gets a token above every token of the role that its node knows. If two parts of a cluster meet after a
/// network partition, tokens do not decide which instance stays. The instance that has been running for longest stays
/// ([`InstanceId`]), and the others are asked to end. That instance may have the lowest token of all. So, as soon as
/// the members agree that it stays, its token is raised above every known token of the role, without a restart.
///
/// [`RoleContext::token`](crate::RoleContext::token) returns the current token,
/// [`RoleContext::token_changed`](crate::RoleContext::token_changed) waits for the next one, and
/// [`Cluster::lookup`](crate::Cluster::lookup) shows it. The token of an instance only rises, and no two instances ever
/// get the same token.
///
/// # How to use it
///
/// 1. Take one token for each read-modify-write, and use it for all requests of that operation.
/// 2. Send it with the read already. From then on, the resource refuses an instance that read before with a
///    lower token.
/// 3. Write with the same token, even if the current token has changed. If the write succeeds, no other instance used
///    the resource in between.
/// 4. After the token has changed, read any state that you keep between operations again, with the new token. Another
///    instance may have written in the meantime, and a write computed from old state must not succeed with a new token.
///
/// If the resource refuses an instance, that instance was replaced, or another one was started on the other side of a
/// partition. The refused instance must not end immediately: that counts as a failure, and its next start would be the
/// youngest instance. It must wait until it is asked to end ([`RoleContext::stopped`](crate::RoleContext::stopped)), or
/// until it stays and its token is raised. While the partition lasts, neither may happen, and the instance on the other
/// side has the resource.
///
/// The resource may also hold the token of another cluster, as after a blue-green rollback. Then neither ever happens,
/// so let the instance fail after some minutes, as the [leader recipe](crate::recipes#leader-election) does. Its
/// restart gets a higher token. Two live clusters on one resource then take turns.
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
///             // Read it again under the new token. To be called beside `context.stopped()`, since there may be none.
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
    /// When the token was issued.
    #[serde(with = "stamp")]
    pub stamp: Stamp,
    /// The process of the node whose instance got the token.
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
    /// The token as one number, which a resource can compare.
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

/// The state of a role at the owner of the claim.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ClaimState {
    /// The task is being started.
    Starting,
    /// The task runs.
    Running,
    /// The task runs until the task of `to` runs: make before break.
    Yielding {
        /// The successor.
        to: ReplicaId,
    },
    /// The task was asked to end, so that `to` can start.
    Draining {
        /// The successor.
        to: Option<ReplicaId>,
    },
    /// The task has ended; `to` may start.
    Stopped {
        /// The successor.
        to: Option<ReplicaId>,
    },
    /// The task failed too often. This node does not get the role again before the exclusion ends.
    Failed {
        /// The reason, in words.
        why: String,
        /// When the exclusion ends, in estimated time. Only the owner of the claim ends it; other nodes
        /// only read this value.
        #[serde(rename = "until_ms")]
        until: WallTime,
    },
    /// The task failed, and is started again here after a pause.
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
    /// its `StartAge`. While it is running: whether its task has pinned it.
    pub handed: Option<Bytes>,
}

impl Claim {
    /// The value of [`Self::handed`]. A claim cannot grow, and all releases ignore that field without a successor.
    pub(super) const PINNED_BY_TASK: Bytes = Bytes::from_static(&[1]);

    /// Unlike the pin after a move, this one may never end.
    pub(super) fn is_pinned_by_task(&self) -> bool {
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
