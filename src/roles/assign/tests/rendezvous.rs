//! Placement by hash alone.

use super::properties::any_constrained_case;
use super::*;

/// Carries assignments out, without failures and with pins that end at once. Returns the last one, and the nodes that
/// got an instance on the way.
fn come_to_rest(world: &mut PlacementCase) -> (Assignment, Vec<ReplicaId>) {
    world.holdings.retain(|holding| !matches!(holding.claim.state, ClaimState::Failed { .. }));
    let mut receivers = Vec::new();
    for _ in 0..200 {
        let assignment = assign_roles(&PlacementInput { balance: Balance::Rendezvous, ..world.placement_input() });
        let holdings = claims_after_assignment(&assignment, &world.roles, &[]);
        if holdings == world.holdings {
            return (assignment, receivers);
        }
        receivers.extend(holdings.iter().filter(|it| !world.holds_role(&it.role, it.holder)).map(|it| it.holder));
        world.holdings = holdings;
    }
    panic!("no rest");
}

proptest! {
    #[test]
    fn history_and_loads_do_not_matter(mut world in any_constrained_case(false, true, true)) {
        let mut fresh = PlacementCase { holdings: Vec::new(), ..world.clone() };
        for candidate in &mut fresh.candidates {
            candidate.load = 0;
        }
        prop_assert_eq!(come_to_rest(&mut world).0, come_to_rest(&mut fresh).0);
    }

    #[test]
    fn the_ranking_decides_and_a_node_moves_only_its_own(mut world in any_constrained_case(false, false, true)) {
        let (before, _) = come_to_rest(&mut world);
        for spec in &world.roles {
            let nodes = world.eligible_candidates(spec).into_iter().map(|candidate| &candidate.node);
            let best = rendezvous_ranking(&spec.name, nodes).into_iter().take(spec.count as usize);
            let hosts = world.candidates.iter().filter(|candidate| before.wants(&spec.name, candidate.replica));
            prop_assert_eq!(BTreeSet::from_iter(hosts.map(|host| &host.node)), BTreeSet::from_iter(best));
        }
        let lost = world.candidates.pop().unwrap();
        world.holdings.retain(|holding| holding.holder != lost.replica);
        let others = world.holdings.clone();
        come_to_rest(&mut world);
        prop_assert!(others.iter().all(|holding| world.holds_role(&holding.role, holding.holder)));
        world.candidates.push(lost.clone());
        let (after, receivers) = come_to_rest(&mut world);
        prop_assert!(after == before && receivers.iter().all(|receiver| *receiver == lost.replica));
    }
}

#[test]
fn a_stalled_node_gets_no_instance() {
    let mut world = PlacementCase {
        candidates: vec![Candidate { load: u8::MAX, ..candidate(1, &["k"]) }, candidate(2, &["k"])],
        roles: (0..9).map(|n| RoleSpec::new(format!("role-{n}")).kind("k")).collect(),
        holdings: Vec::new(),
    };
    assert_eq!(come_to_rest(&mut world).1, [ReplicaId(2); 9]);
    world.candidates[0].load = 40;
    assert!(come_to_rest(&mut world).1.contains(&ReplicaId(1)));
}
