//! The right of a replica to the name of its node.
//!
//! ```text
//!   first admission ─▶ turn 0 ── proof that it is gone ─▶ turn 1 ── proof ─▶ turn 2 …        one succession
//! ```
//!
//! Two replicas of one node may be admitted at the same time, by contact nodes that do not know of each other's
//! admission, as on the two sides of a partition. Then these rules decide, in this order, which replica has the name:
//!
//! 1. The succession that began earlier, by (stamp of its first admission, id). So a name that both sides gave for the
//!    first time stays with the earlier replica, even if that node was restarted since.
//! 2. In one succession, the higher turn. So a successor stands above all replicas before it, even if the entries
//!    between them were forgotten: no member needs the whole chain to know that a replica was proved to be gone.
//! 3. In one turn, the earlier admission, by (stamp, id). This happens if both sides replaced the same replica.
//!
//! This is a total order of fixed values, which is all that the join of the roster needs. A superseded replica whose
//! successor is gone takes its name back in the same way: with proof, by the next turn.
//!
//! The fixed size has a limit. If both sides of a partition replaced the same replica, and one side did so again, the
//! name goes to the side with more turns, whichever was first. An exact rule would need the whole chain in every
//! admission.

use std::cmp::{Ordering, Reverse};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3Default;

use crate::id::ReplicaId;
use crate::time::Stamp;

/// The proof that the previous replica with a name is gone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum DepartureProof {
    /// It left the cluster in order, or was evicted from it.
    Left,
    /// It was Down.
    Down,
    /// Another process listens at its address.
    Replaced,
    /// Its host refused a connection, and it answered no datagram.
    Refused,
    /// It answered neither a datagram nor a stream.
    Silent,
    /// It goes on under a new replica id, because another process used the same one.
    Copied,
}

/// The previous replica with a name, and the proof that it is gone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct SupersededReplica {
    /// The previous replica.
    pub run: ReplicaId,
    /// The proof.
    pub proof: DepartureProof,
}

/// The right of a replica to the name of its node. The greater of two name rights wins.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeNamePrecedence {
    /// When the first replica of this succession was admitted, and which replica that was.
    pub began: (Stamp, ReplicaId),
    /// How often the name was passed on since.
    pub turn: u32,
    /// When this replica was admitted, by its contact node's estimate of the time.
    pub admitted: Stamp,
    /// The replica that had the name before, if there was one.
    pub supersedes: Option<SupersededReplica>,
}

/// The rank of a replica among those of its node: the greatest has the name.
pub(super) type NodeNameRank = (Reverse<(Stamp, ReplicaId)>, u32, Reverse<Stamp>, Reverse<ReplicaId>);

impl NodeNamePrecedence {
    /// How often a name can be passed on in one succession: once a second for 34 years. After that, an entry counts
    /// only while its holder lives.
    pub const MAX_NAME_TRANSFERS: u32 = 1 << 30;

    /// The name right of a replica whose node was unknown before.
    pub fn for_first_holder(run: ReplicaId, admitted: Stamp) -> Self {
        Self { began: (admitted, run), turn: 0, admitted, supersedes: None }
    }

    /// The name right of a replica that supersedes the replica with this name right.
    #[must_use]
    pub fn for_successor(&self, supersedes: SupersededReplica, admitted: Stamp) -> Self {
        let turn = (self.turn + 1).min(Self::MAX_NAME_TRANSFERS);
        Self { began: self.began, turn, admitted, supersedes: Some(supersedes) }
    }

    /// Whether these numbers are accepted from a peer.
    pub(super) fn is_valid(&self) -> bool {
        self.turn <= Self::MAX_NAME_TRANSFERS && self.began.0.is_valid() && self.admitted.is_valid()
    }

    pub(super) fn rank(&self, run: ReplicaId) -> NodeNameRank {
        (Reverse(self.began), self.turn, Reverse(self.admitted), Reverse(run))
    }

    pub(super) fn hash(&self, hasher: &mut Xxh3Default) {
        let (run, proof) = self.supersedes.map_or((0, 0), |superseded| (superseded.run.0, 1 + superseded.proof as u8));
        for number in [self.began.0.0, self.began.1.0, self.turn.into(), self.admitted.0, run] {
            hasher.update(&number.to_le_bytes());
        }
        hasher.update(&[proof]);
    }
}

impl Ord for NodeNamePrecedence {
    fn cmp(&self, other: &Self) -> Ordering {
        let order = |name_right: &Self| (name_right.rank(ReplicaId(0)), name_right.supersedes);
        order(self).cmp(&order(other))
    }
}

impl PartialOrd for NodeNamePrecedence {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
