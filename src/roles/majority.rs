//! Who votes, and whether a set of voters is a majority.
//!
//! Callers count different things on purpose: names in placement, replicas among witnesses, directories in the list of
//! disks.

use crate::id::ReplicaId;

/// A member votes unless its row of features says otherwise. Until that row arrives, `is_non_voting` is `None`, and its
/// replica id decides.
pub(crate) fn is_voter(member: ReplicaId, is_non_voting: Option<bool>) -> bool {
    !is_non_voting.unwrap_or(member.has_non_voter_prefix())
}

/// The voters of which a majority needs more than half.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Electorate {
    Voters(usize),
    /// Too many disks are missing, and no number of members makes up for them.
    WithoutDiskQuorum {
        voters: usize,
        in_view: usize,
    },
}

impl Default for Electorate {
    fn default() -> Self {
        Self::Voters(0)
    }
}

impl Electorate {
    /// The size that placement gets. It is protocol, because the fingerprint covers it: all releases express a missing
    /// disk quorum as a size of which the view is at most half.
    pub(crate) fn protocol_size(self) -> usize {
        match self {
            Self::Voters(voters) => voters,
            Self::WithoutDiskQuorum { voters, in_view } => voters.max(2 * in_view),
        }
    }

    /// The number of votes in the smallest majority.
    pub(crate) fn quorum(self) -> usize {
        self.protocol_size() / 2 + 1
    }

    pub(crate) fn is_majority(self, votes: usize) -> bool {
        matches!(self, Self::Voters(_)) && votes >= self.quorum()
    }

    /// Whether the other voters are too few for a majority.
    pub(crate) fn is_blocked_by(self, lost: usize) -> bool {
        lost > 0 && self.protocol_size() < lost + self.quorum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each set of voters is a bit mask.
    fn majorities(voters: usize) -> impl Iterator<Item = u32> {
        (0..1_u32 << voters).filter(move |set| Electorate::Voters(voters).is_majority(set.count_ones() as usize))
    }

    #[test]
    fn majorities_intersect_also_if_one_side_counts_one_more_voter() {
        for voters in 1..=7 {
            for one in majorities(voters) {
                assert!(majorities(voters).chain(majorities(voters + 1)).all(|other| one & other != 0), "{one:b}");
            }
        }
    }

    #[test]
    fn the_row_of_a_member_decides_whether_it_votes_and_until_then_its_id() {
        for prefix in 0..1_u64 << 13 {
            let drawn = ReplicaId((prefix << 51) | 7);
            assert!(is_voter(drawn, Some(false)) && !is_voter(drawn, Some(true)));
            assert!(is_voter(drawn.marked(false), None) && !is_voter(drawn.marked(true), None));
        }
    }

    #[test]
    fn non_voters_keep_the_replica_ids_of_release_0_1_5() {
        let released = ReplicaId(0x7ff3_4567_89ab_cdef);
        assert_eq!(ReplicaId(0x0123_4567_89ab_cdef).marked(true), released);
        assert!(!is_voter(released, None));
    }

    #[test]
    fn the_larger_side_of_each_partition_is_a_majority_and_no_other() {
        for here in 0..=7 {
            for lost in 1..=7 {
                let electorate = Electorate::Voters(here + lost);
                assert_eq!(electorate.is_majority(here), here > lost);
                assert_eq!(electorate.is_blocked_by(lost), here <= lost);
            }
            assert!(!Electorate::Voters(here).is_blocked_by(0));
        }
    }

    #[test]
    fn without_a_disk_quorum_neither_placement_nor_witnesses_nor_joiners_find_a_majority() {
        for voters in 0..=7 {
            for in_view in 0..=voters {
                let electorate = Electorate::WithoutDiskQuorum { voters, in_view };
                assert!(!Electorate::Voters(electorate.protocol_size()).is_majority(in_view));
                assert!(electorate.quorum() > in_view);
                assert!(!electorate.is_majority(voters));
            }
        }
    }
}
