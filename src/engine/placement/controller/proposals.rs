//! Agreement on the step of one role, while other roles keep changing the fingerprint of all.
//!
//! ```text
//!   a step is due ─▶ its input is unchanged, ─▶ proposal ─▶ all members approve ─▶ the step is taken, if still due
//!                    the fingerprint changes        ▲              │ one refuses
//!                                                   └──────────────┘ after the next change
//! ```
//!
//! The input of a step is the view, and the spec and the claims of its role. For a stop or a move, that input must be
//! unchanged for `settle`. A member approves if it has the same input, and if its assignment says the same about the
//! proposer and the nodes in the claims. The next host is left out, because it changes with every other role. The claim
//! reserves the next host. The stop of a surplus instance does not depend on the other surplus instances, so all of
//! them stop together.
//!
//! The assignment can change between two proposals, so that each node would approve the other one. Therefore a node
//! that approves a step withdraws its own step for that role, unless its assignment is still the one that it proposed
//! on (as in Ricart and Agrawala, 1981).
//!
//! Proposals and votes are owner rows in the table of fingerprints. A cluster without further changes writes none.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::agreement::{Fingerprint, ProposalVote, RoleStepsProposal, VotesByProposer, collect_votes};
use crate::engine::cluster_size::LARGE_CLUSTER_THRESHOLD;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::controller::report_throttle::{
    FINGERPRINT_INTERVAL_PER_MEMBER, FingerprintReportThrottle,
};
use crate::engine::placement::parts::PlacementParts;
use crate::engine::placement::system_tables::{ROLE_PROPOSAL_ROW_KEY, ROLE_VOTES_ROW_KEY, SystemTable, SystemTables};
use crate::engine::placement::view::View;
use crate::id::ReplicaId;
use crate::roles::AllowedRoleActions;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;
use crate::wire;

/// Maximum number of steps in a proposal.
const MAX_ROLE_ACTIONS_PER_PROPOSAL: usize = 2_048;

/// Maximum length of all names in a proposal, in bytes. With the hashes, they fit into a row.
const MAX_PROPOSAL_ROLE_NAME_BYTES: usize = 32 << 10;

/// The steps of this node that wait for a permit, its proposal, and its votes.
#[derive(Debug, Default)]
pub(super) struct RoleActionProposals {
    steps: BTreeMap<String, RoleActionAwaitingPermit>,
    /// The number of the last proposal.
    number: u64,
    /// The proposal that waits for votes.
    open: Option<ProposalAwaitingVotes>,
    /// Whether the row of this node's proposal has steps.
    is_published: bool,
    votes: VotesByProposer,
    vote_throttle: FingerprintReportThrottle,
    /// When the fingerprint of all roles last changed.
    pub(super) changed_at: Instant,
    /// When a step is old enough to be proposed, or a vote may be sent.
    pub(super) due: Option<Instant>,
}

/// A step that waits for a permit.
#[derive(Clone, Copy, Debug)]
struct RoleActionAwaitingPermit {
    permit: AllowedRoleActions,
    /// The hash of its input, and since when it is the same.
    input_hash: u64,
    since: Instant,
    /// The step is proposed only if the fingerprint of all roles changes after this time. Otherwise the agreement
    /// on that fingerprint gives the permit.
    last_tried_at: Instant,
    /// Since when the step is no longer due. A move for balance drops out of the assignment whenever another role
    /// is placed.
    lapsed_since: Option<Instant>,
}

#[derive(Debug)]
struct ProposalAwaitingVotes {
    at: Instant,
    view: Fingerprint,
    /// The steps that were not withdrawn.
    steps: BTreeMap<String, ProposedRoleAction>,
}

#[derive(Debug)]
struct ProposedRoleAction {
    /// Its place in the proposal.
    index: usize,
    hash: u64,
    /// The assignment of the role when the step was proposed.
    hosts: Vec<ReplicaId>,
}

impl RoleActionProposals {
    fn schedule_wakeup(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// Handles that this node approved the step of another node, while it assigns the role to `hosts`.
    fn on_peer_action_approved(&mut self, role: &str, hosts: &[ReplicaId]) {
        if let Some(open) = &mut self.open
            && open.steps.get(role).is_some_and(|own| own.hosts != hosts)
        {
            open.steps.remove(role);
        }
    }
}

impl PlacementController {
    /// Records the permit that a role waits for, or that it waits for none.
    pub(super) fn track_action_awaiting_permit(
        &mut self,
        cx: &Context,
        role: &str,
        awaited: Option<AllowedRoleActions>,
    ) {
        let now = cx.now.instant;
        let Some(permit) = awaited else {
            if let Some(step) = self.proposals.steps.get_mut(role) {
                step.lapsed_since.get_or_insert(now);
            }
            return;
        };
        let input = self.input.fingerprints.role_input_hash(&self.input.placement_input(), role, cx.own_id);
        match self.proposals.steps.get_mut(role) {
            Some(step) if (step.permit, step.input_hash) == (permit, input) && !step.is_expired(cx) => {
                step.lapsed_since = None;
            }
            _ => {
                let step = RoleActionAwaitingPermit {
                    permit,
                    input_hash: input,
                    since: now,
                    last_tried_at: now,
                    lapsed_since: None,
                };
                self.proposals.steps.insert(role.to_owned(), step);
            }
        }
    }

    /// The hash of the input of the step that `actor` takes for `role`.
    fn role_action_hash(&self, role: &str, actor: ReplicaId) -> u64 {
        self.input.fingerprints.role_action_hash(&self.input.placement_input(), self.input.assignment(), role, actor)
    }

    /// Answers the new proposals of members that have the same view. Returns whether it wrote a row.
    pub(super) fn vote_on_proposals(&mut self, cx: &mut Context, members: &Members, system: &mut SystemTables) -> bool {
        if is_broken(Rule::AllRolesWait) {
            return false;
        }
        let view = self.input.fingerprints.view_without_roles;
        let is_open = |proposer: &ReplicaId, proposal: &RoleStepsProposal| {
            *proposer != cx.own_id && proposal.view == view && !proposal.steps.is_empty()
        };
        let is_new = |(proposer, proposal): &(&ReplicaId, &RoleStepsProposal)| {
            is_open(proposer, proposal)
                && self.proposals.votes.get(proposer).is_none_or(|vote| vote.number != proposal.number)
        };
        let new: Vec<_> = system.proposals().iter().filter(is_new).collect();
        if new.is_empty() {
            return false;
        }
        if members.live_roster_peers().len() > LARGE_CLUSTER_THRESHOLD {
            let shortest =
                cx.coalescer.scale_delay_by_cluster_size(cx.config.timing.settle / 2, FINGERPRINT_INTERVAL_PER_MEMBER);
            if let Err(after) =
                self.proposals.vote_throttle.try_acquire(cx.now.instant, shortest, members.live_roster_peers().len())
            {
                self.proposals.schedule_wakeup(after);
                return false;
            }
        }
        for (proposer, proposal) in new {
            let vote = ProposalVote::from_step_approvals(proposal, |role, hash| {
                self.role_action_hash(role, *proposer) == hash
            });
            for (_, (role, _)) in proposal.steps.iter().enumerate().filter(|(step, _)| vote.approves_step(*step)) {
                self.proposals.on_peer_action_approved(role, self.input.assignment().hosts(role));
            }
            self.proposals.votes.insert(*proposer, vote);
        }
        let proposals = system.proposals();
        self.proposals.votes.retain(|proposer, _| proposals.get(proposer).is_some_and(|its| is_open(proposer, its)));
        let value = wire::encode(&self.proposals.votes);
        system.write_own_row(cx, SystemTable::Agreement, ROLE_VOTES_ROW_KEY, Some(&value))
    }

    /// Closes this node's proposal once all members have voted. Returns the permits of the steps that all approve, and
    /// that still rest on the same input.
    pub(super) fn count_votes(
        &mut self,
        cx: &Context,
        system: &SystemTables,
        view: &View,
    ) -> BTreeMap<String, AllowedRoleActions> {
        let mut approved = BTreeMap::new();
        let Some(open) = self.proposals.open.take() else { return approved };
        let waiting = |role: &String| self.proposals.steps.get(role).filter(|step| step.since <= open.at);
        let is_old = cx.now.instant.since(open.at) >= cx.config.timing.agreement_timeout;
        if is_old
            || open.view != self.input.fingerprints.view_without_roles
            || !open.steps.keys().any(|role| waiting(role).is_some())
        {
            return approved;
        }
        let voters = view.members().filter(|member| *member != cx.own_id);
        let Some(votes) = collect_votes(cx.own_id, self.proposals.number, voters, system.votes()) else {
            self.proposals.open = Some(open);
            return approved;
        };
        for (role, step) in &open.steps {
            if votes.iter().all(|vote| vote.approves_step(step.index))
                && self.role_action_hash(role, cx.own_id) == step.hash
            {
                approved.extend(waiting(role).map(|waiting| (role.clone(), waiting.permit)));
            }
        }
        if approved.len() == open.steps.len() {
            // The members answer and have the same rows, so no role has to start without agreement.
            self.agreement.restart_timeout(cx.now.instant);
        }
        // The steps stay until they expire. A raise of a token leaves the input as it is, so the next step need not wait
        // again. Otherwise instances that are the surplus one in turn could raise their tokens without end.
        approved
    }

    /// Proposes the steps that have waited long enough, unless a proposal is open. Returns whether it wrote a row.
    pub(super) fn propose_due_role_actions(
        &mut self,
        cx: &mut Context,
        members: &Members,
        parts: &mut PlacementParts<'_>,
    ) -> bool {
        self.proposals.steps.retain(|_, step| !step.is_expired(cx));
        if self.proposals.open.is_some() || is_broken(Rule::AllRolesWait) {
            return false;
        }
        let (now, view) = (cx.now.instant, self.input.fingerprints.view_without_roles);
        let mut open = ProposalAwaitingVotes { at: now, view, steps: BTreeMap::new() };
        let (mut steps, mut bytes) = (Vec::new(), 0);
        for role in self.role_actions_due_for_proposal(cx, members) {
            if self.permit_awaited_by_role(parts, &role).is_none() {
                self.proposals.steps.remove(&role);
                continue;
            }
            bytes += role.len();
            if steps.len() == MAX_ROLE_ACTIONS_PER_PROPOSAL || bytes > MAX_PROPOSAL_ROLE_NAME_BYTES {
                break;
            }
            self.proposals.steps.entry(role.clone()).and_modify(|step| step.last_tried_at = now);
            let (hash, hosts) =
                (self.role_action_hash(&role, cx.own_id), self.input.assignment().hosts(&role).to_vec());
            open.steps.insert(role.clone(), ProposedRoleAction { index: steps.len(), hash, hosts });
            steps.push((role, hash));
        }
        let has_steps = !steps.is_empty();
        if !std::mem::replace(&mut self.proposals.is_published, has_steps) && !has_steps {
            return false;
        }
        self.proposals.number += 1;
        self.proposals.open = has_steps.then_some(open);
        let value = wire::encode(&RoleStepsProposal { number: self.proposals.number, view, steps });
        // A node that is alone in its view needs no vote.
        parts.system.invalidate_agreement();
        parts.system.write_own_row(cx, SystemTable::Agreement, ROLE_PROPOSAL_ROW_KEY, Some(&value))
    }

    /// The roles whose steps are to be proposed now. Sets the deadline for the others.
    fn role_actions_due_for_proposal(&mut self, cx: &Context, members: &Members) -> Vec<String> {
        let (now, RoleActionProposals { steps, changed_at, .. }) = (cx.now.instant, &self.proposals);
        // While members keep joining, the next joining node would make the proposal useless.
        let rest = cx.coalescer.join_burst_end(now).unwrap_or(now);
        let (mut ripe, mut next) = (Vec::new(), None::<Instant>);
        for (role, step) in
            steps.iter().filter(|(_, step)| step.lapsed_since.is_none() && step.last_tried_at < *changed_at)
        {
            let at = rest.max(step.since + delay_before_proposing(cx, members, step.permit));
            if at <= now {
                ripe.push(role.clone());
            } else {
                next = Some(next.map_or(at, |next| next.min(at)));
            }
        }
        next.into_iter().for_each(|at| self.proposals.schedule_wakeup(at));
        ripe
    }
}

impl RoleActionAwaitingPermit {
    fn is_expired(&self, cx: &Context) -> bool {
        self.lapsed_since.is_some_and(|lapsed| cx.now.instant.since(lapsed) >= cx.config.timing.settle)
    }
}

/// How long the input of a step must be unchanged before the step is proposed. A start waits only for a round
/// of reports, which takes longer in a large cluster: a proposal costs a vote of each member.
fn delay_before_proposing(cx: &Context, members: &Members, permit: AllowedRoleActions) -> Duration {
    let settle = cx.config.timing.settle;
    let patience = match permit {
        AllowedRoleActions::Start if members.live_roster_peers().len() > LARGE_CLUSTER_THRESHOLD => settle / 2,
        AllowedRoleActions::Start => settle / 4,
        _ => settle,
    };
    cx.coalescer.scale_delay_by_cluster_size(patience, 4 * FINGERPRINT_INTERVAL_PER_MEMBER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_withdraws_its_step_if_it_approves_one_that_rests_on_another_assignment() {
        let [larry, gary] = [1, 2].map(ReplicaId);
        let step = |role: &str, hosts: &[_]| {
            (role.to_owned(), ProposedRoleAction { index: 0, hash: 0, hosts: hosts.to_vec() })
        };
        let steps = [step("one", &[larry]), step("two", &[larry, gary]), step("other", &[larry])].into_iter().collect();
        let open = ProposalAwaitingVotes { at: Instant::ZERO, view: Fingerprint::default(), steps };
        let mut proposals = RoleActionProposals { open: Some(open), ..RoleActionProposals::default() };
        proposals.on_peer_action_approved("one", &[gary]);
        proposals.on_peer_action_approved("two", &[larry, gary]);
        assert_eq!(proposals.open.unwrap().steps.keys().collect::<Vec<_>>(), ["other", "two"]);
    }
}
