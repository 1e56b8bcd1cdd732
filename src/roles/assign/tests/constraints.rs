//! Tests of labels, roles that are kept apart, zones, partition policies and pins.

use super::*;

fn node(n: u64, labels: &[(&str, &str)]) -> Candidate {
    let labels = labels.iter().map(|(label, value)| ((*label).to_owned(), (*value).to_owned())).collect();
    Candidate { labels, ..candidate(n, &["k"]) }
}

fn node_in_zone(n: u64, zone: &str) -> Candidate {
    node(n, &[("zone", zone)])
}

fn role(name: &str) -> RoleSpec {
    RoleSpec::new(name).kind("k")
}

fn pinned_claim(role: &str, holder: u64, stamp: u64) -> ClaimWithHolder {
    let mut holding = running_claim(role, holder, stamp);
    holding.claim.pinned = true;
    holding
}

fn assign_sticky(candidates: &[Candidate], roles: &[RoleSpec], holdings: &[ClaimWithHolder]) -> Assignment {
    assign_roles(&PlacementInput { candidates, roles, holdings, roster: candidates.len(), ..EMPTY_STICKY_INPUT })
}

/// Carries assignments out until nothing changes. Returns the last assignment and the number of steps.
fn assign_until_stable(
    candidates: &[Candidate],
    roles: &[RoleSpec],
    mut holdings: Vec<ClaimWithHolder>,
) -> (Assignment, usize) {
    for step in 0..10 {
        let assignment = assign_sticky(candidates, roles, &holdings);
        let next = claims_after_assignment(&assignment, roles, &holdings);
        if assign_sticky(candidates, roles, &next) == assignment {
            return (assignment, step);
        }
        holdings = next;
    }
    panic!("no rest");
}

#[test]
fn only_nodes_with_the_required_label_host_a_role() {
    let candidates = [node(1, &[("disk", "ssd")]), node(2, &[("disk", "hdd")]), node(3, &[])];
    let roles = [role("a").count(2).only_on("disk", "ssd"), role("b").only_on("disk", "tape")];
    let assignment = assign_sticky(&candidates, &roles, &[running_claim("a", 2, 1), running_claim("b", 3, 1)]);
    assert_eq!(assignment.hosts("a"), replica_ids(&[1]));
    assert_eq!(assignment.hosts("b"), replica_ids(&[]));
    assert_eq!(assignment.missing().collect::<Vec<_>>(), [("a", 1), ("b", 1)]);
}

#[test]
fn roles_that_exclude_each_other_never_share_a_node() {
    let candidates = [node(1, &[]), node(2, &[])];
    for roles in [[role("a").apart_from("b"), role("b")], [role("a"), role("b").apart_from("a")]] {
        let fresh = assign_sticky(&candidates, &roles, &[]);
        assert_eq!((fresh.hosts("a").len(), fresh.hosts("b").len()), (1, 1));
        assert_ne!(fresh.hosts("a"), fresh.hosts("b"));
        // The older instance stays, whatever the order of the names.
        let met = assign_sticky(&candidates, &roles, &[running_claim("a", 1, 20), running_claim("b", 1, 10)]);
        assert_eq!((met.hosts("a"), met.hosts("b")), (&replica_ids(&[2])[..], &replica_ids(&[1])[..]));
        let met = assign_sticky(&candidates, &roles, &[running_claim("a", 1, 10), running_claim("b", 1, 20)]);
        assert_eq!((met.hosts("a"), met.hosts("b")), (&replica_ids(&[1])[..], &replica_ids(&[2])[..]));
    }
}

#[test]
fn a_task_that_may_still_run_keeps_the_other_role_away() {
    let candidates = [node(1, &[]), node(2, &[])];
    let roles = [role("a").apart_from("b").only_on("only", "1"), role("b")];
    let mut candidates = candidates.to_vec();
    candidates[0].labels.insert("only".into(), "1".into());
    for state in [ClaimState::Draining { to: some_successor(2) }, ClaimState::Yielding { to: ReplicaId(2) }] {
        let held = assign_sticky(&candidates, &roles, &[claim("b", 1, 10, state)]);
        assert_eq!((held.hosts("a"), held.hosts("b")), (&replica_ids(&[])[..], &replica_ids(&[2])[..]));
    }
    let gone = assign_sticky(&candidates, &roles, &[claim("b", 1, 10, ClaimState::Stopped { to: some_successor(2) })]);
    assert_eq!((gone.hosts("a"), gone.hosts("b")), (&replica_ids(&[1])[..], &replica_ids(&[2])[..]));
    // A task of a role without a spec also keeps the other role away.
    let alone = [roles[0].clone()];
    assert_eq!(assign_sticky(&candidates, &alone, &[running_claim("b", 1, 10)]).hosts("a"), replica_ids(&[]));
    assert_eq!(assign_sticky(&candidates, &alone, &[]).hosts("a"), replica_ids(&[1]));
}

#[test]
fn a_role_that_blocks_another_moves_if_it_can() {
    let candidates = [node(1, &[("only", "1")]), node(2, &[]), node(3, &[])];
    let roles = [role("a").apart_from("b").only_on("only", "1"), role("b")];
    let first = assign_sticky(&candidates, &roles, &[running_claim("b", 1, 10)]);
    assert_eq!(first.hosts("a"), replica_ids(&[]), "its task has not gone yet");
    assert_eq!(first.hosts("b").len(), 1);
    assert_ne!(first.hosts("b"), replica_ids(&[1]));
    let (then, steps) = assign_until_stable(&candidates, &roles, vec![running_claim("b", 1, 10)]);
    assert_eq!((then.hosts("a"), then.hosts("b"), steps), (&replica_ids(&[1])[..], first.hosts("b"), 1));
    // It does not move if no node can take it, or while it is being handed over to this node. A pin does not stop this
    // move, because pins only apply to balance.
    let stuck = [candidates[0].clone()];
    assert_eq!(assign_sticky(&stuck, &roles, &[running_claim("b", 1, 10)]).hosts("b"), replica_ids(&[1]));
    let coming = [claim("b", 2, 10, ClaimState::Draining { to: some_successor(1) })];
    assert_eq!(assign_sticky(&candidates, &roles, &coming).hosts("b"), replica_ids(&[1]));
    assert_ne!(assign_sticky(&candidates, &roles, &[pinned_claim("b", 1, 10)]).hosts("b"), replica_ids(&[1]));
}

/// `c` fits only on node 1, and only if `a` and `b` swap their nodes.
fn swap_case() -> ([Candidate; 2], [RoleSpec; 3]) {
    let roles = [role("a").apart_from("b"), role("b"), role("c").apart_from("a").only_on("only", "1")];
    ([node(1, &[("only", "1")]), node(2, &[])], roles)
}

#[test]
fn two_roles_that_swap_their_nodes_keep_their_successors_at_each_step() {
    let (candidates, roles) = swap_case();
    let stops = |role, from, to| {
        [
            ClaimState::Running,
            ClaimState::Draining { to: some_successor(to) },
            ClaimState::Stopped { to: some_successor(to) },
        ]
        .map(|state| claim(role, from, 10, state))
    };
    for a in stops("a", 1, 2) {
        for b in stops("b", 2, 1) {
            let holdings = [a.clone(), b];
            let assignment = assign_sticky(&candidates, &roles, &holdings);
            assert!(assignment.allows_successor("a", ReplicaId(2)), "{holdings:?}");
            assert!(assignment.allows_successor("b", ReplicaId(1)), "{holdings:?}");
            assert_eq!(assignment.wants("c", ReplicaId(1)), !a.claim.is_occupying_node(), "{holdings:?}");
        }
    }
}

#[test]
fn no_role_makes_room_with_balance_off_on_a_stalled_node_or_during_its_delay() {
    let (candidates, roles) = swap_case();
    let holdings = [running_claim("a", 1, 10), running_claim("b", 2, 10)];
    let input = PlacementInput { candidates: &candidates, roles: &roles, holdings: &holdings, ..EMPTY_STICKY_INPUT };
    let moves = |input: PlacementInput<'_>| !assign_roles(&input).wants("a", ReplicaId(1));
    assert!(moves(input));
    assert!(!moves(PlacementInput { balance: Balance::Off, ..input }));
    let stalled = [candidates[0].clone(), Candidate { load: u8::MAX, ..candidates[1].clone() }];
    assert!(!moves(PlacementInput { candidates: &stalled, ..input }));
    let mut three = candidates.to_vec();
    three.push(Candidate { kinds: ["c".to_owned()].into(), ..node(3, &[("only", "1")]) });
    three[0].kinds.insert("c".to_owned());
    let roles = [roles[0].clone(), roles[1].clone(), roles[2].clone().kind("c")];
    let mut failed = [&holdings[..], &[claim("c", 3, 10, failed_state())]].concat();
    let input = PlacementInput { candidates: &three, roles: &roles, ..input };
    assert!(moves(PlacementInput { holdings: &failed, ..input }));
    failed[2].claim.handed = Some(Claim::DELAYS_DISPLACEMENT);
    assert!(!moves(PlacementInput { holdings: &failed, ..input }));
}

#[test]
fn at_most_eight_instances_move_for_a_missing_one() {
    let candidates = [node(1, &[("only", "1")]), node(2, &[])];
    for (blockers, makes_room) in [(8, true), (9, false)] {
        let mut roles: Vec<_> = (0..blockers).map(|n| role(&format!("blocker-{n}")).apart_from("missing")).collect();
        let holdings: Vec<_> = roles.iter().map(|spec| running_claim(&spec.name, 1, 10)).collect();
        roles.push(role("missing").only_on("only", "1"));
        let input =
            PlacementInput { candidates: &candidates, roles: &roles, holdings: &holdings, ..EMPTY_STICKY_INPUT };
        let assignment = assign_roles(&PlacementInput { balance: Balance::Even, calm: false, ..input });
        let moved = holdings.iter().filter(|holding| assignment.wants(&holding.role, ReplicaId(2))).count();
        assert_eq!(moved, if makes_room { blockers } else { 0 });
    }
}

#[test]
fn instances_are_spread_over_the_zones() {
    let mut candidates = vec![
        node_in_zone(1, "a"),
        node_in_zone(2, "a"),
        node_in_zone(3, "a"),
        node_in_zone(4, "b"),
        node_in_zone(5, "b"),
        node(6, &[]),
    ];
    let roles = [role("r").count(3).spread_over("zone")];
    let per_zone = |assignment: &Assignment| {
        let hosts = assignment.hosts("r");
        let in_zone = |range: &[u64]| hosts.iter().filter(|host| range.contains(&host.0)).count();
        [in_zone(&[1, 2, 3]), in_zone(&[4, 5]), in_zone(&[6])]
    };
    let first = assign_sticky(&candidates, &roles, &[]);
    assert_eq!(per_zone(&first), [1, 1, 1]);
    // All instances are in one zone while the other zones are away. Then two zones return, and one instance
    // moves to each.
    let together: Vec<_> = (1..=3).map(|n| running_claim("r", n, n)).collect();
    assert_eq!(per_zone(&assign_sticky(&candidates[..3], &roles, &together)), [3, 0, 0]);
    assert_eq!(per_zone(&assign_sticky(&candidates, &roles, &together)), [1, 1, 1]);
    // A difference of one moves nothing.
    candidates.truncate(5);
    let uneven: Vec<_> = [running_claim("r", 1, 1), running_claim("r", 2, 2), running_claim("r", 4, 3)].into();
    assert_eq!(assign_sticky(&candidates, &roles, &uneven).hosts("r"), replica_ids(&[1, 2, 4]));
    // Pinned instances stay.
    let pins: Vec<_> = (1..=3).map(|n| pinned_claim("r", n, n)).collect();
    assert_eq!(per_zone(&assign_sticky(&candidates, &roles, &pins)), [3, 0, 0]);
    // Of surplus instances, one in each zone stays, whatever its age.
    let roles = [role("r").count(2).spread_over("zone")];
    let four =
        [running_claim("r", 1, 1), running_claim("r", 2, 2), running_claim("r", 4, 30), running_claim("r", 5, 40)];
    assert_eq!(assign_sticky(&candidates, &roles, &four).hosts("r"), replica_ids(&[1, 4]));
}

#[test]
fn a_side_that_is_too_small_runs_nothing() {
    let candidates: Vec<_> = (1..=2).map(|n| node(n, &[])).collect();
    let holdings = [running_claim("a", 1, 10)];
    for (policy, roster, runs) in [
        (PartitionPolicy::Overlap, 9, true),
        (PartitionPolicy::Majority, 3, true),
        (PartitionPolicy::Majority, 4, false),
        (PartitionPolicy::Quorum(2), 9, true),
        (PartitionPolicy::Quorum(3), 2, false),
    ] {
        let roles = [role("a").partition(policy)];
        let assignment = assign_roles(&PlacementInput {
            candidates: &candidates,
            roles: &roles,
            holdings: &holdings,
            roster,
            ..EMPTY_STICKY_INPUT
        });
        assert_eq!(
            assignment.hosts("a"),
            if runs { replica_ids(&[1]) } else { replica_ids(&[]) },
            "{policy:?} {roster}"
        );
        assert_eq!(assignment.policy_block().count(), usize::from(!runs));
        assert_eq!(assignment.missing().count(), 0);
    }
}

#[test]
fn pinned_roles_are_not_shed() {
    let candidates: Vec<_> = (1..=2).map(|n| node(n, &[])).collect();
    let roles: Vec<_> = (0..4).map(|n| role(&format!("r{n}"))).collect();
    let pins: Vec<_> = (0..4).map(|n| pinned_claim(&format!("r{n}"), 1, n)).collect();
    let loads_of =
        |holdings: &[ClaimWithHolder]| instance_counts(&assign_sticky(&candidates, &roles, holdings), &roles);
    assert_eq!(loads_of(&pins), BTreeMap::from([(ReplicaId(1), 4)]));
    let mut three = pins;
    three[2].claim.pinned = false;
    assert_eq!(assign_sticky(&candidates, &roles, &three).hosts("r2"), replica_ids(&[2]));
}

/// A move is worthwhile only if the new host then has 25 % less than the old one had. With a mean of 8 and a cap of 10,
/// a node with eleven gives nothing to a node with nine.
#[test]
fn roles_move_only_if_it_is_worthwhile() {
    let candidates: Vec<_> = (1..=3).map(|n| node(n, &[])).collect();
    let roles: Vec<_> = (0..24).map(|n| role(&format!("r{n:02}"))).collect();
    let with = |first: u64, second: u64| {
        let at = |n: u64| {
            if n < first {
                1
            } else if n < first + second {
                2
            } else {
                3
            }
        };
        let holdings: Vec<_> = (0..24).map(|n| running_claim(&format!("r{n:02}"), at(n), n)).collect();
        let after = assign_sticky(&candidates, &roles, &holdings);
        assert_eq!(after.cap(), 10);
        let after = instance_counts(&after, &roles);
        [1, 2, 3].map(|n| after.get(&ReplicaId(n)).copied().unwrap_or(0))
    };
    assert_eq!(with(11, 9), [10, 9, 5], "four are less than three quarters of eleven");
    assert_eq!(with(10, 10), [10, 10, 4], "no node is above the cap");
    let two = &candidates[..2];
    let twenty: Vec<_> = (0..20).map(|n| running_claim(&format!("r{n:02}"), if n < 14 { 1 } else { 2 }, n)).collect();
    let after = assign_roles(&PlacementInput {
        candidates: two,
        roles: &roles[..20],
        holdings: &twenty,
        roster: 0,
        ..EMPTY_STICKY_INPUT
    });
    assert_eq!((after.cap(), instance_counts(&after, &roles[..20])[&ReplicaId(1)]), (13, 13), "7 of 14 gain a quarter");
}
