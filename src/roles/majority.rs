//! Who votes, and whether a set of voters is a majority.
//!
//! Callers count different things on purpose: names in placement, replicas among witnesses, directories in the list of
//! disks.

use crate::id::ReplicaId;

/// Which members vote. Each release knows one rule, and the lowest of all nodes applies, Down ones included.
/// If only the view decided, an old host and two web nodes would be three of five, and two other hosts two of three.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum VotingRule {
    #[default]
    AllVote,
    /// A member votes until its row of features says otherwise.
    ByFeatures,
    /// Until that row arrives, its replica id decides.
    ByFeaturesOrId,
}

impl VotingRule {
    /// `is_non_voting` is `None` while the member's row of features has not arrived.
    pub(crate) fn is_voter(self, member: ReplicaId, is_non_voting: Option<bool>) -> bool {
        match (self, is_non_voting) {
            (Self::AllVote, _) | (Self::ByFeatures, None) => true,
            (_, Some(is_non_voting)) => !is_non_voting,
            (Self::ByFeaturesOrId, None) => !member.has_non_voter_prefix(),
        }
    }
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
    fn no_rule_leaves_out_a_voter_and_the_latest_counts_no_non_voter() {
        let rules = [VotingRule::AllVote, VotingRule::ByFeatures, VotingRule::ByFeaturesOrId];
        let votes = |member, is_non_voting| rules.map(|rule| rule.is_voter(member, is_non_voting));
        for prefix in 0..1_u64 << 13 {
            let drawn = ReplicaId((prefix << 51) | 7);
            assert_eq!(votes(drawn, Some(false)), [true; 3]);
            assert_eq!(votes(drawn, Some(true)), [true, false, false]);
            assert_eq!(votes(drawn.marked(false), None), [true; 3]);
            assert_eq!(votes(drawn.marked(true), None), [true, true, false]);
        }
    }

    #[test]
    fn non_voters_keep_the_replica_ids_of_release_0_1_5() {
        let released = ReplicaId(0x7ff3_4567_89ab_cdef);
        assert_eq!(ReplicaId(0x0123_4567_89ab_cdef).marked(true), released);
        assert!(!VotingRule::ByFeaturesOrId.is_voter(released, None));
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
