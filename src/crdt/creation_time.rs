//! [`CreationTime`]: what the rank of an initial row is made of. Such a row loses to every ordinary write, and to the
//! initial rows of an earlier creation.

use serde::{Deserialize, Serialize};

use crate::id::ReplicaId;
use crate::time::{MAX_ACCEPTED_PEER_TIME_MS, Stamp, is_clock_set};

/// The time in the rank of each initial row.
pub(crate) const INITIAL_RANK_TIME: Stamp = Stamp(1);

/// The time in the rank of a creation record that several members share. It outranks a lone one in every release.
pub(crate) const SHARED_RANK_TIME: Stamp = Stamp(2);

/// When a server created its table, by the clock of its host.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct CreationTime(u64);

impl CreationTime {
    /// A clock that has not been set counts as the latest.
    pub(crate) fn from_wall_ms(wall_ms: u64) -> Self {
        Self(if is_clock_set(wall_ms) { wall_ms.min(MAX_ACCEPTED_PEER_TIME_MS) } else { MAX_ACCEPTED_PEER_TIME_MS })
    }

    pub(crate) fn as_wall_ms(self) -> u64 {
        self.0
    }

    /// The inverted time takes the place of the author. The low bits count further puts of one key.
    pub(crate) fn rank_author(self) -> ReplicaId {
        ReplicaId(Stamp::from_millis(MAX_ACCEPTED_PEER_TIME_MS.saturating_sub(self.0)).0)
    }

    pub(super) fn from_rank_author(author: ReplicaId) -> Self {
        Self(MAX_ACCEPTED_PEER_TIME_MS.saturating_sub(Stamp(author.0).as_millis()))
    }
}
