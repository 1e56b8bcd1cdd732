//! Tests of the predicted moves.

use super::*;

fn node(n: u64) -> Candidate {
    Candidate {
        node: name(n),
        replica: ReplicaId(n),
        kinds: BTreeSet::from(["k".to_owned()]),
        labels: BTreeMap::new(),
        load: 0,
        is_voter: true,
        is_cordoned: false,
    }
}

fn name(n: u64) -> NodeId {
    NodeId::new(format!("node-{n:02}")).unwrap()
}

/// A stable cluster with these numbers of nodes and roles.
fn stable_cluster(nodes: u64, roles: usize) -> OwnedPlacementInput {
    let roles = (0..roles).map(|n| RoleSpec::new(format!("role-{n:02}")).kind("k")).collect();
    let mut cluster = OwnedPlacementInput {
        candidates: (1..=nodes).map(node).collect(),
        roles,
        holdings: Vec::new(),
        roster: 9,
        balance: Balance::Even,
        calm: true,
        makes_room: true,
    };
    let assignment = assign_roles(&cluster.as_input());
    cluster.apply_assignment(&assignment);
    cluster
}

fn roles_held_by(cluster: &OwnedPlacementInput, n: u64) -> BTreeSet<String> {
    cluster.holdings.iter().filter(|h| h.holder == ReplicaId(n)).map(|h| h.role.clone()).collect()
}

fn what_if(input: &PlacementInput<'_>, change: &WhatIf) -> Result<Vec<Move>, WhatIfError> {
    change.check_change_count().and_then(|()| super::predict_role_moves(OwnedPlacementInput::copy_from(input), change))
}

#[test]
fn only_the_roles_of_a_lost_node_move() {
    let cluster = stable_cluster(4, 12);
    let moves = what_if(&cluster.as_input(), &WhatIf::new().without_node(name(2))).unwrap();
    assert!(moves.iter().all(|one| one.from == Some(name(2)) && one.to.is_some()));
    assert_eq!(moves.into_iter().map(|one| one.role).collect::<BTreeSet<_>>(), roles_held_by(&cluster, 2));
    assert_eq!(what_if(&cluster.as_input(), &WhatIf::new()).unwrap(), []);
}

#[test]
fn a_new_node_takes_roles_from_a_full_one() {
    let cluster = stable_cluster(1, 4);
    let moves = what_if(&cluster.as_input(), &WhatIf::new().with_node(NewNode::new(name(2), ["k"]))).unwrap();
    assert_eq!(moves.len(), 2);
    assert!(moves.iter().all(|one| (&one.from, &one.to) == (&Some(name(1)), &Some(name(2)))));
    let with = |balance| OwnedPlacementInput { balance, ..cluster.clone() };
    let count = |cluster: OwnedPlacementInput| {
        what_if(&cluster.as_input(), &WhatIf::new().with_node(NewNode::new(name(2), ["k"]))).unwrap().len()
    };
    assert_eq!([Balance::Off, Balance::Sticky].map(with).map(count), [0, 1]);
    let useless = WhatIf::new().with_node(NewNode::new(name(2), ["other"]).label("zone", "a").load(3));
    assert_eq!(what_if(&cluster.as_input(), &useless).unwrap(), []);
}

#[test]
fn changed_counts_roles_and_loads_are_predicted() {
    let cluster = stable_cluster(3, 2);
    let more = what_if(&cluster.as_input(), &WhatIf::new().count("role-00", 3)).unwrap();
    assert_eq!(more.len(), 2);
    assert!(more.iter().all(|one| one.role == "role-00" && one.from.is_none() && one.to.is_some()));
    let gone = what_if(&cluster.as_input(), &WhatIf::new().remove_role("role-01")).unwrap();
    assert_eq!(gone.len(), 1);
    assert!(gone[0].from.is_some() && gone[0].to.is_none());
    // A load does not move running roles; it only affects where a new instance goes.
    let new = WhatIf::new().add_role(RoleSpec::new("role-02").kind("k"));
    let to = what_if(&cluster.as_input(), &new).unwrap()[0].to.clone().unwrap();
    assert_eq!(what_if(&cluster.as_input(), &WhatIf::new().load(to.clone(), 40)).unwrap(), []);
    let busy = what_if(&cluster.as_input(), &new.load(to.clone(), 40)).unwrap();
    assert_ne!(busy[0].to, Some(to));
}

/// `b` must leave the only node that can run `a` before `a` can start there: two steps.
#[test]
fn moves_that_take_several_steps_are_predicted() {
    let mut cluster = stable_cluster(2, 0);
    cluster.candidates[0].labels.insert("only".into(), "1".into());
    cluster.roles = vec![RoleSpec::new("b").kind("k").only_on("only", "1")];
    let assignment = assign_roles(&cluster.as_input());
    cluster.apply_assignment(&assignment);
    cluster.roles[0].requires.clear();
    let new = RoleSpec::new("a").kind("k").only_on("only", "1").apart_from("b");
    let moves = what_if(&cluster.as_input(), &WhatIf::new().add_role(new)).unwrap();
    let expected = [("a", None, Some(name(1))), ("b", Some(name(1)), Some(name(2)))];
    assert_eq!(moves, expected.map(|(role, from, to)| Move { role: role.to_owned(), from, to }));
}

/// A prediction treats pinned roles as free to move.
#[test]
fn pins_do_not_prevent_predicted_moves() {
    let mut cluster = stable_cluster(1, 4);
    cluster.candidates.push(node(2));
    cluster.holdings.iter_mut().for_each(|holding| holding.claim.pinned = true);
    assert_eq!(what_if(&cluster.as_input(), &WhatIf::new()).unwrap().len(), 2);
}

#[test]
fn impossible_changes_are_refused() {
    let cluster = stable_cluster(2, 1);
    let refused = |change: WhatIf| what_if(&cluster.as_input(), &change).unwrap_err();
    assert_eq!(refused(WhatIf::new().without_node(name(9))), WhatIfError::NoSuchNode { node: name(9) });
    assert_eq!(refused(WhatIf::new().load(name(9), 1)), WhatIfError::NoSuchNode { node: name(9) });
    assert_eq!(
        refused(WhatIf::new().with_node(NewNode::new(name(1), ["k"]))),
        WhatIfError::NodeExists { node: name(1) }
    );
    assert_eq!(refused(WhatIf::new().count("x", 1)), WhatIfError::NoSuchRole { role: "x".into() });
    assert_eq!(refused(WhatIf::new().remove_role("x")), WhatIfError::NoSuchRole { role: "x".into() });
    assert!(matches!(refused(WhatIf::new().count("role-00", 0)), WhatIfError::Role(_)));
    let many = (0..=MAX_WHAT_IF_CHANGES).fold(WhatIf::new(), |change, _| change.load(name(1), 1));
    assert_eq!(refused(many), WhatIfError::TooManyChanges { changes: MAX_WHAT_IF_CHANGES + 1 });
}
