//! What keeps the view from converging, or a role from running where it should.

use std::collections::BTreeSet;

use crate::agreement::AgreementLagReason;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::engine::{Blocker, MemberLag, RoleLag};
use crate::id::ReplicaId;
use crate::roles::{AffectedRoles, ClaimState, RoleSpec};

impl PlacementController {
    /// What keeps the view from converging.
    pub(in crate::engine) fn agreement_blocker(&self, system: &SystemTables) -> Option<Blocker> {
        if self.agreement.is_converged() {
            return None;
        }
        let laggard = self.agreement.lagging_member(system.reported_fingerprints());
        let named = laggard.and_then(|(member, lag)| Some((self.input.node_name_of(member)?.clone(), lag)));
        Some(match named {
            Some((node, AgreementLagReason::NoReport)) => Blocker::Member { node, lag: MemberLag::NoFingerprint },
            Some((node, AgreementLagReason::Differs(reported))) => {
                Blocker::Member { node, lag: MemberLag::OtherFingerprint { fingerprint: reported.to_string() } }
            }
            None => Blocker::Settling,
        })
    }

    /// A role that does not run where and as often as it should, if there is one.
    pub(in crate::engine) fn unsettled_role_blocker(&mut self, system: &SystemTables, view: &View) -> Option<Blocker> {
        let unchecked = std::mem::take(&mut self.pending.for_settled_check);
        let unsettled = |spec: &&&RoleSpec| self.reason_role_unsettled(system, view, spec).is_some();
        let now = unchecked.matching_entries(&self.input.roles, |spec| &spec.name);
        let now: Vec<String> = now.iter().filter(unsettled).map(|spec| spec.name.clone()).collect();
        match &unchecked {
            AffectedRoles::All => self.unsettled.clear(),
            AffectedRoles::Roles(roles) => {
                for role in roles {
                    self.unsettled.remove(role);
                }
            }
        }
        self.unsettled.extend(now);
        let first = self.input.placement_input().spec(self.unsettled.first()?)?;
        Some(Blocker::Role { role: first.name.clone(), lag: self.reason_role_unsettled(system, view, first)? })
    }

    fn reason_role_unsettled(&self, system: &SystemTables, view: &View, spec: &RoleSpec) -> Option<RoleLag> {
        let hosts = self.input.assignment().hosts(&spec.name);
        let claims = self.input.claims_of(&spec.name);
        // All these claims are of members of the view, so each holder has a name.
        if let Some(passing) = claims.iter().find(|holding| is_claim_transitional(&holding.claim.state))
            && let Some(node) = self.input.node_name_of(passing.holder)
        {
            return Some(RoleLag::Unsteady { node: node.clone(), state: passing.claim.state.clone() });
        }
        let running = claims.iter().filter(|holding| holding.claim.state == ClaimState::Running);
        let running: BTreeSet<ReplicaId> = running.map(|holding| holding.holder).collect();
        let there = hosts.iter().filter(|host| running.contains(host)).count();
        let elsewhere = running.len().saturating_sub(there);
        if there < hosts.len() || elsewhere > 0 {
            return Some(RoleLag::Hosts { running: there, assigned: hosts.len(), elsewhere });
        }
        self.pending_fencing_token_change(system, view, &spec.name, &running)
    }

    /// An instance whose token is about to be raised, or a token that is about to be removed.
    fn pending_fencing_token_change(
        &self,
        system: &SystemTables,
        view: &View,
        role: &str,
        running: &BTreeSet<ReplicaId>,
    ) -> Option<RoleLag> {
        let input = &self.input;
        let given = system.stored_fencing_tokens();
        let ended = system.seen_fencing_tokens().highest_token_of_ended_instance(
            &input.placement_input(),
            view.live_outside(),
            input.assignment(),
            role,
        )?;
        let mut claims = input.claims_of(role).iter();
        if crate::roles::raises_fencing_tokens(&input.placement_input(), role)
            && let Some(low) = claims.find(|holding| ended > holding.claim.token && running.contains(&holding.holder))
            && let Some(node) = input.node_name_of(low.holder)
        {
            return Some(RoleLag::TokenRise { node: node.clone() });
        }
        given.obsolete_tokens(role, ended).next().map(|token| RoleLag::ObsoleteToken { token })
    }
}

/// Whether a claim is in a temporary state.
fn is_claim_transitional(state: &ClaimState) -> bool {
    !matches!(state, ClaimState::Running | ClaimState::Failed { .. })
}
