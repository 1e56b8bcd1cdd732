//! Events about roles that no node can run, roles that a node gave up, and a different balance setting.

use std::collections::BTreeMap;

use crate::engine::Event;
use crate::engine::api::status::Unplaced;
use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::reporter::RoleReporter;
use crate::engine::placement::system_tables::SystemTables;
use crate::id::ReplicaId;
use crate::roles::{AffectedRoles, Balance, ClaimState, ClaimWithHolder, InstanceId};

/// What was reported already.
#[derive(Debug, Default)]
pub(super) struct PlacementNotifier {
    balance: Option<Balance>,
    unplaced: BTreeMap<String, Unplaced>,
    /// The instance that was given up, by role and member.
    gave_up: BTreeMap<(String, ReplicaId), InstanceId>,
}

impl PlacementNotifier {
    /// Returns an event if the balance setting of the cluster differs from this node's, and that was not reported yet.
    fn balance_setting_mismatch_event(&mut self, input: &RoleAssignmentInput, declared: Balance) -> Option<Event> {
        let standing = Some(input.balance).filter(|standing| *standing != declared);
        let news = std::mem::replace(&mut self.balance, standing) != standing;
        standing.filter(|_| news).map(|standing| Event::BalanceDiffers { standing, declared })
    }

    /// Events about roles that became unplaced, or were placed again.
    fn placement_events(&mut self, input: &RoleAssignmentInput, affected: &AffectedRoles) -> Vec<Event> {
        let mut told = Vec::new();
        let mut former = affected.remove_matching(&mut self.unplaced);
        for spec in affected.matching_entries(&input.roles, |spec| &spec.name) {
            let (role, kind) = (spec.name.clone(), spec.kind.clone());
            match (former.remove(&spec.name), input.unplaced_reason(spec)) {
                (None, None) => continue,
                (Some(_), None) => told.push(Event::RolePlaced { role }),
                (before, Some(why)) => {
                    self.unplaced.insert(role.clone(), why);
                    if before != Some(why) {
                        told.push(Event::RoleUnplaced { role, kind, why });
                    }
                }
            }
        }
        told
    }

    /// Events about roles that a member of the view gave up, or may try again.
    fn role_failure_events(
        &mut self,
        input: &RoleAssignmentInput,
        affected: &AffectedRoles,
        still_claims: impl Fn(&str, ReplicaId) -> bool,
    ) -> Vec<Event> {
        let mut told = Vec::new();
        for ClaimWithHolder { role, holder, claim } in input.placement_input().claims_on_affected_roles(affected) {
            let ClaimState::Failed { why, until } = &claim.state else { continue };
            if self.gave_up.insert((role.clone(), *holder), claim.started) != Some(claim.started)
                && let Some(node) = input.node_name_of(*holder)
            {
                let role = role.clone();
                let node = node.clone();
                let replica = *holder;
                told.push(Event::RoleGaveUp { role, node, replica, why: why.clone(), until: *until });
            }
        }
        self.gave_up.retain(|(role, holder), _| {
            let Some(node) = input.node_name_of(*holder) else { return still_claims(role, *holder) };
            let claims = input.claims_of(role).iter();
            let excluded =
                claims.filter(|h| h.holder == *holder).any(|h| matches!(h.claim.state, ClaimState::Failed { .. }));
            if !excluded && input.placement_input().spec(role).is_some() {
                told.push(Event::RoleExclusionOver { role: role.clone(), node: node.clone(), replica: *holder });
            }
            excluded
        });
        told
    }
}

impl RoleReporter {
    /// Reports what changed in the placement of roles.
    pub(super) fn emit_placement_events(
        &mut self,
        cx: &mut Context,
        system: &SystemTables,
        input: &RoleAssignmentInput,
        affected: &AffectedRoles,
    ) {
        let notifier = &mut self.placement_notifier;
        let mut events = notifier.placement_events(input, affected);
        events.extend(notifier.balance_setting_mismatch_event(input, cx.config.balance));
        events.extend(notifier.role_failure_events(input, affected, |role, holder| system.has_claim(role, holder)));
        for event in events {
            cx.emit_event(event);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::NodeId;
    use crate::roles::{Candidate, Claim, FencingToken, PartitionPolicy, RoleAssignmentCache, RoleSpec};
    use crate::time::Stamp;

    fn member(replica: u64, kinds: &[&str], zone: &str) -> Candidate {
        Candidate {
            node: NodeId::new(format!("n{replica}")).unwrap(),
            replica: ReplicaId(replica),
            kinds: kinds.iter().map(|kind| (*kind).to_owned()).collect(),
            labels: [("zone".to_owned(), zone.to_owned())].into(),
            load: 0,
            is_voter: true,
            is_cordoned: false,
        }
    }

    fn claim(role: &str, holder: u64, state: ClaimState) -> ClaimWithHolder {
        let holder = ReplicaId(holder);
        let started = InstanceId { stamp: Stamp(1), replica: holder };
        let token = FencingToken { stamp: Stamp(1), replica: holder };
        ClaimWithHolder {
            role: role.to_owned(),
            holder,
            claim: Claim { started, token, state, pinned: false, handed: None },
        }
    }

    fn failed(why: &str) -> ClaimState {
        ClaimState::Failed { why: why.to_owned(), until: crate::time::WallTime::from_millis(7) }
    }

    fn input(candidates: Vec<Candidate>, spec: RoleSpec, holdings: Vec<ClaimWithHolder>) -> RoleAssignmentInput {
        let mut input =
            RoleAssignmentInput { candidates, roles: vec![spec], holdings, ..RoleAssignmentInput::default() };
        input.roster = crate::roles::Electorate::Voters(1).protocol_size();
        let mut kept = RoleAssignmentCache::default();
        kept.update(&input.placement_input(), &AffectedRoles::All, &AffectedRoles::All);
        input.cached_assignment = kept;
        input
    }

    fn why(event: &[Event]) -> Vec<Option<Unplaced>> {
        let why = |event: &Event| match event {
            Event::RoleUnplaced { why, .. } => Some(*why),
            Event::RolePlaced { .. } => None,
            other => panic!("{other:?}"),
        };
        event.iter().map(why).collect()
    }

    #[test]
    fn an_unplaced_role_is_reported_once_per_reason_and_when_placed() {
        let gate = || RoleSpec::new("gate").only_on("zone", "a");
        let mut told = PlacementNotifier::default();
        let unknown = input(vec![member(1, &["lamp"], "a")], gate(), vec![]);
        assert_eq!(why(&told.placement_events(&unknown, &AffectedRoles::All)), [Some(Unplaced::NoKind)]);
        assert_eq!(told.placement_events(&unknown, &AffectedRoles::All), []);
        let elsewhere = input(vec![member(1, &["gate"], "b")], gate(), vec![]);
        assert_eq!(why(&told.placement_events(&elsewhere, &AffectedRoles::All)), [Some(Unplaced::NoLabels)]);
        let fine = || vec![member(1, &["gate"], "a")];
        assert_eq!(why(&told.placement_events(&input(fine(), gate(), vec![]), &AffectedRoles::All)), [None]);
        assert_eq!(told.placement_events(&input(fine(), gate(), vec![]), &AffectedRoles::All), []);
        let excluded = input(fine(), gate(), vec![claim("gate", 1, failed("stuck"))]);
        assert_eq!(why(&told.placement_events(&excluded, &AffectedRoles::All)), [Some(Unplaced::AllFailed)]);
        let small = input(fine(), gate().partition(PartitionPolicy::Quorum(2)), vec![]);
        assert_eq!(why(&told.placement_events(&small, &AffectedRoles::All)), [Some(Unplaced::Partition)]);
        assert!(small.is_blocked_by_partition_policy(&small.roles[0]));
        assert_eq!(
            told.placement_events(&RoleAssignmentInput::default(), &AffectedRoles::All),
            [],
            "no node wants it any more"
        );
        assert!(told.unplaced.is_empty());
    }

    #[test]
    fn a_role_given_up_is_reported_once_and_when_it_may_return() {
        let gate = || RoleSpec::new("gate");
        let two = || vec![member(1, &["gate"], "a"), member(2, &["gate"], "a")];
        let mut told = PlacementNotifier::default();
        let mut tell = |input: &RoleAssignmentInput| told.role_failure_events(input, &AffectedRoles::All, |_, _| true);
        let gave_up = input(two(), gate(), vec![claim("gate", 1, failed("stuck"))]);
        let node = NodeId::new("n1").unwrap();
        let (role, replica) = ("gate".to_owned(), ReplicaId(1));
        let expected = Event::RoleGaveUp {
            role: role.clone(),
            node: node.clone(),
            replica,
            why: "stuck".to_owned(),
            until: crate::time::WallTime::from_millis(7),
        };
        assert_eq!(tell(&gave_up), [expected]);
        assert_eq!(tell(&gave_up), []);
        assert_eq!(tell(&input(vec![member(2, &["gate"], "a")], gate(), vec![])), [], "it is only out of sight");
        assert_eq!(tell(&gave_up), []);
        let over = Event::RoleExclusionOver { role, node, replica };
        assert_eq!(tell(&input(two(), gate(), vec![claim("gate", 2, ClaimState::Running)])), [over]);
        assert_eq!(tell(&input(two(), gate(), vec![])), []);
        told.role_failure_events(&gave_up, &AffectedRoles::All, |_, _| true);
        assert_eq!(told.role_failure_events(&RoleAssignmentInput::default(), &AffectedRoles::All, |_, _| false), []);
        assert!(told.gave_up.is_empty(), "its claims are gone for good");
    }
}
