//! Tests of where new instances go, and of what each balance moves.

use super::*;

fn single_instance_role(n: usize) -> RoleSpec {
    RoleSpec::new(format!("role-{n:03}")).kind("k")
}

fn single_instance_roles(count: usize) -> Vec<RoleSpec> {
    (0..count).map(single_instance_role).collect()
}

fn nodes(count: u64) -> Vec<Candidate> {
    (1..=count).map(|n| candidate(n, &["k"])).collect()
}

/// Claims that give the nodes these numbers of roles, from node 1 on.
fn claims_with_counts(shares: &[usize]) -> Vec<ClaimWithHolder> {
    let hosts = shares.iter().zip(1..).flat_map(|(share, node)| std::iter::repeat_n(node, *share));
    hosts.enumerate().map(|(n, node)| running_claim(&single_instance_role(n).name, node, n as u64)).collect()
}

fn even_balance_input<'a>(
    candidates: &'a [Candidate],
    roles: &'a [RoleSpec],
    holdings: &'a [ClaimWithHolder],
) -> PlacementInput<'a> {
    PlacementInput { candidates, roles, holdings, balance: Balance::Even, ..EMPTY_STICKY_INPUT }
}

fn instances_per_node(assignment: &Assignment, roles: &[RoleSpec], nodes: u64) -> Vec<usize> {
    let loads = instance_counts(assignment, roles);
    (1..=nodes).map(|n| loads.get(&ReplicaId(n)).copied().unwrap_or(0)).collect()
}

/// Carries assignments out until nothing changes. Moved roles are pinned, as if all this happened within a minute.
/// Returns the last assignment, the number of moves, and the maximum at a time.
fn assign_until_stable(input: &PlacementInput<'_>) -> (Assignment, usize, usize) {
    let mut holdings = input.holdings.to_vec();
    let (mut moves, mut most) = (0, 0);
    for _ in 0..1_000 {
        let assignment = assign_roles(&PlacementInput { holdings: &holdings, ..*input });
        let failed = |h: &&ClaimWithHolder| matches!(h.claim.state, ClaimState::Failed { .. });
        let mut after: Vec<ClaimWithHolder> = holdings.iter().filter(failed).cloned().collect();
        for (n, spec) in input.roles.iter().enumerate() {
            for host in assignment.hosts(&spec.name) {
                let before = holdings
                    .iter()
                    .find(|h| h.role == spec.name && h.holder == *host && h.claim.intends_to_keep_role());
                let fresh = || {
                    let had = holdings.iter().any(|h| h.role == spec.name && h.claim.intends_to_keep_role());
                    let mut holding = running_claim(&spec.name, host.0, 1_000_000 + n as u64);
                    holding.claim.pinned = had;
                    holding
                };
                after.push(before.cloned().unwrap_or_else(fresh));
            }
        }
        let moved = after.iter().filter(|h| !holdings.iter().any(|was| was.role == h.role && was.holder == h.holder));
        let moved = moved.count();
        if moved == 0 {
            return (assignment, moves, most);
        }
        (moves, most) = (moves + moved, most.max(moved));
        holdings = after;
    }
    panic!("no rest");
}

#[test]
fn new_roles_are_placed_evenly_with_any_balance() {
    for (count, of, expected) in
        [(30, 3, vec![10; 3]), (500, 3, vec![167, 167, 166]), (8, 4, vec![2; 4]), (6, 6, vec![1; 6])]
    {
        let (candidates, roles) = (nodes(of), single_instance_roles(count));
        for balance in [Balance::Even, Balance::Sticky, Balance::Off] {
            let assignment = assign_roles(&PlacementInput { balance, ..even_balance_input(&candidates, &roles, &[]) });
            let mut found = instances_per_node(&assignment, &roles, of);
            found.sort_unstable_by(|a, b| b.cmp(a));
            assert_eq!(found, expected, "{count} on {of}, {balance}");
        }
    }
}

#[test]
fn an_orphan_goes_to_the_least_busy_node() {
    let (mut candidates, roles) = (nodes(3), single_instance_roles(7));
    let at = |candidates: &[Candidate], shares: &[usize]| {
        let assignment = assign_roles(&even_balance_input(candidates, &roles, &claims_with_counts(shares)));
        assignment.hosts(&roles[6].name)[0].0
    };
    assert_eq!(at(&candidates, &[2, 3, 1]), 3, "it hosts the fewest");
    candidates[2].load = 10;
    assert_eq!(at(&candidates, &[2, 3, 1]), 1, "8 roles are what its load weighs");
    // A difference of one bucket does not count.
    candidates[2].load = 1;
    assert_eq!(at(&candidates, &[2, 3, 1]), 3);
    candidates.iter_mut().for_each(|candidate| candidate.load += 30);
    assert_eq!(at(&candidates, &[2, 3, 1]), 3, "equally busy are equal, however busy");
    candidates[2].load += 1;
    assert_eq!(at(&candidates, &[2, 3, 1]), 1, "two buckets are a difference");
}

#[test]
fn off_moves_no_running_role_and_sticky_those_above_the_cap() {
    let (candidates, roles) = (nodes(3), single_instance_roles(12));
    let all_on_one = claims_with_counts(&[12]);
    let with = |balance| {
        let mut shares = instances_per_node(
            &assign_until_stable(&PlacementInput { balance, ..even_balance_input(&candidates, &roles, &all_on_one) }).0,
            &roles,
            3,
        );
        shares.sort_unstable_by(|a, b| b.cmp(a));
        shares
    };
    assert_eq!(with(Balance::Off), [12, 0, 0]);
    assert_eq!(with(Balance::Even), [4, 4, 4]);
    assert_eq!(with(Balance::Sticky), [5, 4, 3]);
}

#[test]
fn off_does_not_even_zones_or_make_room() {
    let mut candidates = nodes(3);
    candidates[2].labels.insert("zone".into(), "b".into());
    candidates[..2].iter_mut().for_each(|candidate| drop(candidate.labels.insert("zone".into(), "a".into())));
    let spread = [RoleSpec::new("r").kind("k").count(2).spread_over("zone")];
    let together = [running_claim("r", 1, 1), running_claim("r", 2, 2)];
    let off = |roles: &[RoleSpec], holdings: &[ClaimWithHolder]| {
        assign_roles(&PlacementInput { balance: Balance::Off, ..even_balance_input(&candidates, roles, holdings) })
    };
    assert_eq!(off(&spread, &together).hosts("r"), replica_ids(&[1, 2]));
    let apart = [RoleSpec::new("a").kind("k").only_on("zone", "b").apart_from("b"), RoleSpec::new("b").kind("k")];
    let assignment = off(&apart, &[running_claim("b", 3, 1)]);
    assert_eq!((assignment.hosts("a"), assignment.hosts("b")), (&replica_ids(&[])[..], &replica_ids(&[3])[..]));
    assert_eq!(assignment.missing().collect::<Vec<_>>(), [("a", 1)]);
}

#[test]
fn roles_are_evened_out_only_in_a_calm_cluster() {
    let candidates = nodes(3);
    let roles = single_instance_roles(30);
    let holdings = claims_with_counts(&[4, 13, 13]);
    let restless = PlacementInput { calm: false, ..even_balance_input(&candidates, &roles, &holdings) };
    let (assignment, notes) = assign_roles_with_info(&restless);
    assert_eq!(instances_per_node(&assignment, &roles, 3), [4, 13, 13]);
    assert!(notes.uneven);
    let (assignment, moves, most) = assign_until_stable(&even_balance_input(&candidates, &roles, &holdings));
    assert_eq!((instances_per_node(&assignment, &roles, 3), moves, most), (vec![10; 3], 6, 3));
    // Nothing is left to move if the numbers are even. If they are equal, loads are not read.
    let holdings = claims_with_counts(&[10, 11, 9]);
    let (_, notes) = assign_roles_with_info(&even_balance_input(&candidates, &roles, &holdings));
    assert_eq!(notes, AssignmentComputationInfo { uses_loads: true, uneven: false });
    let holdings = claims_with_counts(&[10, 10, 10]);
    let (_, notes) = assign_roles_with_info(&even_balance_input(&candidates, &roles, &holdings));
    assert_eq!(notes, AssignmentComputationInfo::default());
}

#[test]
fn handovers_count_as_moves_at_a_time() {
    let (candidates, roles) = (nodes(2), single_instance_roles(20));
    let mut holdings = claims_with_counts(&[16, 4]);
    assert_eq!(
        instances_per_node(&assign_roles(&even_balance_input(&candidates, &roles, &holdings)), &roles, 2),
        [14, 6]
    );
    holdings[0].claim.state = ClaimState::Draining { to: some_successor(2) };
    assert_eq!(
        instances_per_node(&assign_roles(&even_balance_input(&candidates, &roles, &holdings)), &roles, 2),
        [14, 6]
    );
    holdings[1].claim.state = ClaimState::Stopped { to: some_successor(2) };
    assert_eq!(
        instances_per_node(&assign_roles(&even_balance_input(&candidates, &roles, &holdings)), &roles, 2),
        [14, 6]
    );
    // Nothing moves for balance while an instance is missing.
    holdings.remove(0);
    holdings.remove(0);
    assert_eq!(
        instances_per_node(&assign_roles(&even_balance_input(&candidates, &roles, &holdings)), &roles, 2),
        [14, 6]
    );
    let placed = assign_roles(&even_balance_input(&candidates, &roles, &holdings));
    assert!(roles[..2].iter().all(|role| placed.hosts(&role.name) == replica_ids(&[2])));
}

#[test]
fn a_busier_node_gets_no_role() {
    let mut candidates = nodes(2);
    let roles = single_instance_roles(10);
    let holdings = claims_with_counts(&[8, 2]);
    candidates[1].load = 9;
    let (assignment, moves, _) = assign_until_stable(&even_balance_input(&candidates, &roles, &holdings));
    assert_eq!(
        (instances_per_node(&assignment, &roles, 2), moves),
        (vec![8, 2], 0),
        "6 roles are what its load weighs"
    );
    candidates[1].load = 6;
    assert_eq!(
        instances_per_node(&assign_until_stable(&even_balance_input(&candidates, &roles, &holdings)).0, &roles, 2),
        [6, 4]
    );
    candidates[0].load = 20;
    assert_eq!(
        instances_per_node(&assign_until_stable(&even_balance_input(&candidates, &roles, &holdings)).0, &roles, 2),
        [5, 5],
        "not below what is even"
    );
}

proptest! {
    /// Wherever the roles begin, in the end no node has two more than another. This takes the fewest possible moves, no
    /// role moves twice, and never more than the permitted number moves at a time.
    #[cfg(feature = "slow-tests")]
    #[test]
    fn a_calm_cluster_is_evened_out_with_the_fewest_moves(
        begin in prop::collection::vec(0_usize..25, 1..7),
        loads in prop::collection::vec(0_u8..2, 7),
    ) {
        let (mut candidates, roles) = (nodes(begin.len() as u64), single_instance_roles(begin.iter().sum()));
        candidates.iter_mut().zip(loads).for_each(|(candidate, load)| candidate.load = load);
        let holdings = claims_with_counts(&begin);
        let (assignment, moves, most) = assign_until_stable(&even_balance_input(&candidates, &roles, &holdings));
        let mut after = instances_per_node(&assignment, &roles, begin.len() as u64);
        let (mut before, share) = (begin.clone(), roles.len() / begin.len());
        let over = roles.len() % begin.len();
        before.sort_unstable_by(|a, b| b.cmp(a));
        let fewest: usize =
            before.iter().enumerate().map(|(at, load)| load.saturating_sub(share + usize::from(at < over))).sum();
        after.sort_unstable();
        prop_assert!(after[after.len() - 1] <= after[0] + 1, "{after:?}");
        prop_assert_eq!(moves, fewest);
        prop_assert!(most <= Balance::at_once(roles.len()));
    }

    /// The loads change at random at every step. The moves still end, and no role moves back.
    #[cfg(feature = "slow-tests")]
    #[test]
    fn changing_loads_do_not_move_roles_in_circles(
        begin in prop::collection::vec(0_usize..12, 2..6),
        noise in prop::collection::vec(prop::collection::vec(0_u8..40, 6), 40),
    ) {
        let (mut candidates, roles) = (nodes(begin.len() as u64), single_instance_roles(begin.iter().sum()));
        let mut holdings = claims_with_counts(&begin);
        let squares = |holdings: &[ClaimWithHolder]| -> usize {
            (1..=begin.len() as u64).map(|n| holdings.iter().filter(|h| h.holder.0 == n).count().pow(2)).sum()
        };
        for loads in noise {
            candidates.iter_mut().zip(loads).for_each(|(candidate, load)| candidate.load = load);
            let assignment = assign_roles(&even_balance_input(&candidates, &roles, &holdings));
            let next = claims_after_assignment(&assignment, &roles, &[]);
            let still = next.iter().zip(&holdings).all(|(now, before)| now.holder == before.holder);
            prop_assert!(still || squares(&next) < squares(&holdings), "{holdings:?} {next:?}");
            holdings = next;
        }
    }

    /// With all kinds of constraints, the assignment becomes stable, no move for balance is left, and no role goes to a
    /// node that must not host it.
    #[test]
    fn balance_respects_the_constraints(world in super::properties::any_constrained_case(false, true, false)) {
        let input = PlacementInput { balance: Balance::Even, ..world.placement_input() };
        let (mut assignment, ..) = assign_until_stable(&input);
        // A pin can hold a move back, also of an instance that has returned to its first node. So the pins end.
        for minute in 0.. {
            prop_assert!(minute < 100, "no rest");
            let holdings = claims_after_assignment(&assignment, &world.roles, &world.holdings);
            let (later, moves, _) = assign_until_stable(&PlacementInput { holdings: &holdings, ..input });
            assignment = later;
            if moves == 0 {
                break;
            }
        }
        let loads = instance_counts(&assignment, &world.roles);
        let load = |replica: ReplicaId| loads.get(&replica).copied().unwrap_or(0);
        for spec in &world.roles {
            let hosts = assignment.hosts(&spec.name);
            prop_assert!(hosts.iter().all(|host| world.eligible_candidates(spec).iter().any(|c| c.replica == *host)));
            if spec.spread_over.is_some() {
                continue;
            }
            for host in hosts {
                let from = world.candidates.iter().find(|c| c.replica == *host).unwrap();
                for to in world.eligible_candidates(spec).iter().filter(|to| to.load <= from.load && !hosts.contains(&to.replica)) {
                    prop_assert!(load(*host) < load(to.replica) + 2, "{} from {host:?} to {:?}", spec.name, to.replica);
                }
            }
        }
    }

    /// The assignment depends on loads only if the notes say that loads were read.
    #[test]
    fn an_unweighed_assignment_does_not_depend_on_loads(
        world in super::properties::any_constrained_case(true, true, true),
        loads in prop::collection::vec(0_u8..60, 9),
        balance in prop::sample::select(vec![Balance::Even, Balance::Sticky, Balance::Off, Balance::Rendezvous]),
    ) {
        let before = assign_roles_with_info(&PlacementInput { balance, ..world.placement_input() });
        let mut other = world;
        other.candidates.iter_mut().zip(loads).for_each(|(candidate, load)| candidate.load = load);
        let after = assign_roles_with_info(&PlacementInput { balance, ..other.placement_input() });
        prop_assert_eq!(before.1.uses_loads, after.1.uses_loads);
        prop_assert!(before.1.uses_loads || before == after);
    }
}
