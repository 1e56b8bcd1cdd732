//! Tests that a cached assignment equals one that is made from scratch.

use super::properties::any_constrained_case;
use super::*;
use crate::roles::assign::cache::RoleAssignmentCache;

/// A change of one role.
#[derive(Clone, Copy, Debug)]
enum RoleMutation {
    /// It gets the spec and the claims that it has in the other generated case.
    ReplaceSpecAndClaims,
    /// Its tasks restart.
    Restart,
    /// Its tasks have started and run now.
    BecomeRunning,
    /// It runs where it is assigned.
    Settle,
    /// It has no claims any more.
    LoseClaims,
    /// It has no spec any more.
    LoseSpec,
}

fn any_role_mutation() -> impl Strategy<Value = (usize, RoleMutation)> {
    (
        0_usize..9,
        prop::sample::select(vec![
            RoleMutation::ReplaceSpecAndClaims,
            RoleMutation::Restart,
            RoleMutation::BecomeRunning,
            RoleMutation::Settle,
            RoleMutation::Settle,
            RoleMutation::LoseClaims,
            RoleMutation::LoseSpec,
        ]),
    )
}

impl PlacementCase {
    fn mutate_role(&mut self, role: &str, step: RoleMutation, other: &Self, assignment: &Assignment) {
        let of = |holding: &&mut ClaimWithHolder| holding.role == role;
        match step {
            RoleMutation::Restart => self.holdings.iter_mut().filter(of).for_each(|h| h.claim.started.stamp.0 += 100),
            RoleMutation::BecomeRunning => {
                let starting = |holding: &&mut ClaimWithHolder| {
                    holding.role == role && holding.claim.state == ClaimState::Starting
                };
                self.holdings.iter_mut().filter(starting).for_each(|h| h.claim.state = ClaimState::Running);
            }
            RoleMutation::LoseClaims => self.holdings.retain(|holding| holding.role != role),
            RoleMutation::LoseSpec => self.roles.retain(|spec| spec.name != role),
            RoleMutation::Settle => {
                self.holdings.retain(|holding| holding.role != role);
                self.holdings.extend(assignment.hosts(role).iter().map(|host| running_claim(role, host.0, 7)));
                self.holdings.sort_by(|one, other| (&one.role, one.holder).cmp(&(&other.role, other.holder)));
            }
            RoleMutation::ReplaceSpecAndClaims => {
                let is_there =
                    |h: &&ClaimWithHolder| h.role == role && self.candidates.iter().any(|c| c.replica == h.holder);
                let claims: Vec<_> = other.holdings.iter().filter(is_there).cloned().collect();
                self.holdings.retain(|holding| holding.role != role);
                self.holdings.extend(claims);
                self.holdings.sort_by(|one, other| (&one.role, one.holder).cmp(&(&other.role, other.holder)));
                self.roles.retain(|spec| spec.name != role);
                self.roles.extend(other.roles.iter().find(|spec| spec.name == role).cloned());
                self.roles.sort();
            }
        }
    }
}

proptest! {
    #[cfg(feature = "slow-tests")]
    #[test]
    fn a_kept_assignment_equals_one_made_from_scratch(
        (mut world, other) in any::<(bool, bool)>().prop_flat_map(|(apart, spread)| (any_constrained_case(apart, spread, true), any_constrained_case(apart, spread, true))),
        steps in prop::collection::vec(any_role_mutation(), 1..60),
        calm in any::<bool>(),
        balance in prop::sample::select(vec![Balance::Off, Balance::Sticky, Balance::Even, Balance::Rendezvous]),
    ) {
        let mut kept = RoleAssignmentCache::default();
        kept.update(&PlacementInput { balance, calm, ..world.placement_input() }, &AffectedRoles::All, &AffectedRoles::All);
        for (number, step) in steps {
            let role = format!("role-{number:02}");
            world.mutate_role(&role, step, &other, kept.assignment());
            let input = PlacementInput { balance, calm, ..world.placement_input() };
            let before = kept.assignment().clone();
            let (affected, none) = (AffectedRoles::Roles([role.clone()].into()), AffectedRoles::default());
            let moved = kept.update(&input, if matches!(step, RoleMutation::ReplaceSpecAndClaims | RoleMutation::LoseSpec) { &affected } else { &none }, &affected);
            prop_assert_eq!((kept.assignment(), kept.computation_info()), (&assign_roles_with_info(&input).0, assign_roles_with_info(&input).1));
            for spec in world.roles.iter().filter(|spec| before.hosts(&spec.name) != kept.assignment().hosts(&spec.name)) {
                prop_assert!(moved.matching_keys(&[(spec.name.clone(), ())].into_iter().collect()).len() == 1);
            }
        }
    }
}

proptest! {
    /// Random claims are seldom settled, and the shortcuts for loads apply only if they are.
    #[cfg(feature = "slow-tests")]
    #[test]
    fn a_kept_assignment_follows_loads_and_members(
        mut world in any_constrained_case(false, false, false),
        steps in prop::collection::vec((0_u8..10, 0_usize..9, 0_u8..14), 1..60),
        balance in prop::sample::select(vec![Balance::Off, Balance::Sticky, Balance::Even, Balance::Even, Balance::Rendezvous]),
    ) {
        let mut kept = RoleAssignmentCache::default();
        let mut calm = false;
        let mut absent = Vec::new();
        kept.update(&PlacementInput { balance, calm, ..world.placement_input() }, &AffectedRoles::All, &AffectedRoles::All);
        for (step, number, load) in steps {
            let place = number % world.candidates.len();
            let mut affected = AffectedRoles::default();
            match step {
                0 => {
                    calm = !calm;
                    kept.on_view_changed();
                }
                1 if world.candidates.len() > 1 => {
                    let gone = world.candidates.remove(place);
                    for holding in world.holdings.extract_if(.., |holding| holding.holder == gone.replica) {
                        affected.add(&holding.role);
                    }
                    absent.push(gone);
                    kept.on_view_changed();
                }
                2 => {
                    world.candidates.append(&mut absent);
                    world.candidates.sort_by(|one, other| one.node.cmp(&other.node));
                    kept.on_view_changed();
                }
                3 | 4 => {
                    for spec in world.roles.clone() {
                        world.mutate_role(&spec.name, RoleMutation::Settle, &world.clone(), kept.assignment());
                        affected.add(&spec.name);
                    }
                }
                _ => {
                    world.candidates[place].load = load;
                    kept.on_load_changed();
                }
            }
            let input = PlacementInput { balance, calm, ..world.placement_input() };
            kept.update(&input, &AffectedRoles::default(), &affected);
            let (assignment, info) = assign_roles_with_info(&input);
            prop_assert_eq!((kept.assignment(), kept.computation_info()), (&assignment, info));
        }
    }
}

#[test]
fn a_restart_does_not_cause_a_new_assignment() {
    let candidates: Vec<_> = (0..3).map(|n| candidate(n, &["k"])).collect();
    let roles: Vec<_> = (0..9).map(|n| RoleSpec::new(format!("role-{n:02}")).kind("k")).collect();
    let mut holdings: Vec<_> = (0..9).map(|n| running_claim(&format!("role-{n:02}"), n % 3, n)).collect();
    let mut kept = RoleAssignmentCache::default();
    kept.update(
        &PlacementInput { candidates: &candidates, roles: &roles, holdings: &holdings, ..EMPTY_STICKY_INPUT },
        &AffectedRoles::All,
        &AffectedRoles::All,
    );
    let mut assigns_for = |holdings: &[ClaimWithHolder]| {
        // A new assignment overwrites this empty one.
        kept.replace(Assignment::default(), AssignmentComputationInfo::default());
        let affected = AffectedRoles::Roles(["role-04".to_owned()].into());
        kept.update(
            &PlacementInput { candidates: &candidates, roles: &roles, holdings, ..EMPTY_STICKY_INPUT },
            &AffectedRoles::default(),
            &affected,
        );
        *kept.assignment() != Assignment::default()
    };
    holdings[4].claim.started.stamp.0 += 100;
    holdings[4].claim.state = ClaimState::Starting;
    assert!(!assigns_for(&holdings));
    holdings[4].claim.state = failed_state();
    assert!(assigns_for(&holdings));
}
