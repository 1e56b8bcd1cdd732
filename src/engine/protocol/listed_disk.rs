//! A row of the list of disks. Its key is the id of a data directory, in eight bytes, big-endian.

use serde::{Deserialize, Serialize};

use crate::id::{NodeId, ReplicaId};

/// One data directory of the cluster. Members and data directories have these fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct ListedDisk {
    pub(in crate::engine) node: NodeId,
    /// The process that wrote the row. If the roster knows it, the cluster has not stopped since.
    pub(in crate::engine) writer: ReplicaId,
    pub(in crate::engine) vote_status: DiskVoteStatus,
    /// Whether all members kept the list. If not, it may lack disks.
    pub(in crate::engine) is_list_complete: bool,
    /// Whether the wait of its writer was over also for what needs a majority.
    pub(in crate::engine) is_wait_over: bool,
}

/// What a disk means for a majority of the list.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum DiskVoteStatus {
    /// It counts for a majority if it is present, and against one if it is not.
    Voter,
    /// Its node leaves or has left, so the others may go on as a smaller cluster. After a stop of all, it only counts
    /// against a majority.
    Left,
    /// It had left before a stop of all, and the list has had no majority since. It only counts against one.
    Returned,
    /// It was added while the list had no majority. It does not count.
    NonVoter,
}

pub(in crate::engine) fn decode_directory_id(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_stays() {
        let node = NodeId::new("a").unwrap();
        let vote_status = DiskVoteStatus::Left;
        let disk = ListedDisk { node, writer: ReplicaId(7), vote_status, is_list_complete: true, is_wait_over: false };
        assert_eq!(crate::wire::encode(&disk), [1, b'a', 7, 1, 1, 0]);
        let vote_statuses =
            [DiskVoteStatus::Voter, DiskVoteStatus::Left, DiskVoteStatus::Returned, DiskVoteStatus::NonVoter];
        assert_eq!(crate::wire::encode(&vote_statuses), [0, 1, 2, 3]);
    }
}
