//! The messages of [witnesses](crate::engine::witnesses).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::id::{MemberSetId, ReplicaId};
use crate::roles::FencingToken;

/// The right of one instance to act for a role, until a higher token is issued.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Term {
    /// The name of the role.
    pub role: String,
    /// The token of the instance.
    pub token: FencingToken,
}

/// The first and the last of consecutive sequence numbers.
pub(in crate::engine) type SeqRange = (u64, u64);

/// Who asks whom. A member that is neither of the two passes the message on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct QueryId {
    pub(in crate::engine) asker: ReplicaId,
    pub(in crate::engine) witness: ReplicaId,
    pub(in crate::engine) number: u64,
}

/// What a member holds of the authors outside its view.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct AbsentWrites {
    pub(in crate::engine) view: MemberSetId,
    /// The hash of their part of the causal context.
    pub(in crate::engine) hash: u64,
}

/// Answer when you hold my first `writes` writes, and say which of these terms are over.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct WitnessQuery {
    pub(in crate::engine) id: QueryId,
    pub(in crate::engine) writes: u64,
    pub(in crate::engine) terms: Vec<Term>,
    /// Set by an asker that wants to hold all that the witness holds.
    pub(in crate::engine) absent: Option<AbsentWrites>,
}

/// A reply that the witness hands to its own application when it confirms the term.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct GuardedReply {
    /// The position of the term in the query.
    pub(in crate::engine) term: u8,
    pub(in crate::engine) bytes: Bytes,
}

/// The answer to a [`WitnessQuery`].
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct WitnessAnswer {
    pub(in crate::engine) id: QueryId,
    /// The positions of the terms for whose roles the witness knows a higher token. After a `WritesQuery`, any entry
    /// means that the witness holds the writes, and does not confirm them.
    pub(in crate::engine) superseded: Vec<u8>,
    /// The number of its own writes.
    pub(in crate::engine) writes: u64,
    /// Set if the query had it.
    pub(in crate::engine) absent: Option<AbsentWrites>,
}
