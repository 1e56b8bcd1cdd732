//! Agreement on single steps, for times in which the fingerprint of all roles keeps changing.
//!
//! ```text
//!   proposer ── RoleStepsProposal: number, view, steps ──▶ each member of that view
//!            ◀─ ProposalVote: number, refused steps ──────
//! ```
//!
//! A [`ProposalVote`] contains the number of its [`RoleStepsProposal`], so it was cast after that proposal. A reported
//! fingerprint has no such proof of freshness: the input of a single role often returns to a former state, and then an
//! old report would count again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Fingerprint;
use crate::id::ReplicaId;

/// The steps that a member wants to take. Its next proposal replaces this one.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RoleStepsProposal {
    /// Rises with each proposal of a member.
    pub number: u64,
    /// The view of the proposer. A member votes once it has the same view.
    pub view: Fingerprint,
    /// Each role, with a hash of the input that the step rests on.
    pub steps: Vec<(String, u64)>,
}

/// The answer of a member to one proposal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ProposalVote {
    /// The number of the proposal.
    pub number: u64,
    /// One bit for each step, set if the member refuses it. Zeros at the end are left out.
    pub refused: Vec<u8>,
}

/// The votes of one member, by proposer.
pub type VotesByProposer = BTreeMap<ReplicaId, ProposalVote>;

impl ProposalVote {
    /// Creates the vote on a proposal. `approves` judges each of its steps.
    pub fn from_step_approvals(proposal: &RoleStepsProposal, mut approves: impl FnMut(&str, u64) -> bool) -> Self {
        let mut refused = Vec::new();
        for (step, (role, hash)) in proposal.steps.iter().enumerate() {
            if !approves(role, *hash) {
                refused.resize(step / 8 + 1, 0);
                refused[step / 8] |= 1 << (step % 8);
            }
        }
        Self { number: proposal.number, refused }
    }

    /// Whether the member approves the step at this index.
    pub fn approves_step(&self, step: usize) -> bool {
        self.refused.get(step / 8).is_none_or(|bits| bits & (1 << (step % 8)) == 0)
    }
}

/// The votes of all `voters` on one proposal, or `None` while one is missing.
pub fn collect_votes(
    proposer: ReplicaId,
    number: u64,
    voters: impl Iterator<Item = ReplicaId>,
    votes: &BTreeMap<ReplicaId, VotesByProposer>,
) -> Option<Vec<&ProposalVote>> {
    voters.map(|voter| votes.get(&voter)?.get(&proposer).filter(|vote| vote.number == number)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proposal(number: u64) -> RoleStepsProposal {
        RoleStepsProposal {
            number,
            steps: (0..20).map(|step| (format!("r{step}"), step)).collect(),
            ..RoleStepsProposal::default()
        }
    }

    #[test]
    fn a_vote_refuses_single_steps() {
        let vote = ProposalVote::from_step_approvals(&proposal(1), |_, hash| hash != 3 && hash != 9);
        assert_eq!((0..20).filter(|step| !vote.approves_step(*step)).collect::<Vec<_>>(), [3, 9]);
        assert_eq!(vote.refused.len(), 2);
        assert!(ProposalVote::from_step_approvals(&proposal(1), |_, _| true).refused.is_empty());
    }

    #[test]
    fn only_votes_on_the_present_proposal_count() {
        let [larry, gary, mary] = [1, 2, 3].map(ReplicaId);
        let on = |number| {
            VotesByProposer::from([(larry, ProposalVote::from_step_approvals(&proposal(number), |_, _| true))])
        };
        let count = |votes: &[(ReplicaId, VotesByProposer)]| {
            let votes = votes.iter().cloned().collect();
            collect_votes(larry, 2, [gary, mary].into_iter(), &votes).map(|votes| votes.len())
        };
        assert_eq!(count(&[(gary, on(2))]), None);
        assert_eq!(count(&[(gary, on(2)), (mary, on(1))]), None);
        assert_eq!(count(&[(gary, on(2)), (mary, on(2))]), Some(2));
    }
}
