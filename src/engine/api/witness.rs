//! What the task of a role asks of the other members, and what it is told.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::engine::{AwaitedWrites, Term};
use crate::id::{MemberSetId, ReplicaId};

/// The reply to a call from another node. It may reach its caller only when a copy is confirmed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingReply {
    /// The caller's node.
    pub to: ReplicaId,
    /// The whole application message.
    pub bytes: Bytes,
}

/// A recording with hashed values has this text, so it leaves the content out.
impl std::fmt::Debug for PendingReply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes to {}", self.bytes.len(), self.to)
    }
}

/// Writes for which replies wait.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConfirmationRequest {
    /// Other members must hold these. If there are none, the request is confirmed at once.
    pub writes: AwaitedWrites,
    /// No member that knows a higher token confirms.
    pub term: Option<Term>,
    /// How many must confirm. It is at least one, unless the view has no other member.
    pub quorum: Quorum,
    /// The engine sends these, each to a node that holds the writes.
    pub replies: Vec<PendingReply>,
}

/// How many other members must confirm.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Quorum {
    /// One, or none if the view has no other member.
    OneUnlessAlone,
    /// One.
    One,
    /// With this node, more than half of the roster.
    Majority,
    /// The same, and at least one.
    MajorityAndOne,
}

/// What the witnesses are asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum WitnessGoal {
    /// All of them refuse earlier terms from now on, and this node holds all that they hold.
    Takeover,
    /// A quorum among these members holds all writes of this node.
    Copy(MemberSetId),
}

/// The outcome of a [`WitnessGoal`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub enum Verdict {
    /// The goal is reached, among these members.
    Granted(MemberSetId),
    /// A higher token of the role exists.
    Superseded,
    /// The members are no longer those of the goal, but these.
    MembersChanged(MemberSetId),
    /// The takeover is granted, but no quorum holds yet what this node holds of former members.
    GrantedWithoutCopy(MemberSetId),
}

/// The members among which each kind of [`Quorum`] is counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct MemberSets {
    pub(crate) view: MemberSetId,
    /// With the evicted nodes that still count. It never equals a view.
    pub(crate) roster: MemberSetId,
}

impl MemberSets {
    pub(crate) fn of(self, quorum: Quorum) -> MemberSetId {
        match quorum {
            Quorum::OneUnlessAlone | Quorum::One => self.view,
            Quorum::Majority | Quorum::MajorityAndOne => self.roster,
        }
    }
}
