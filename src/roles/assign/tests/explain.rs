//! Tests that explanations match the decision and give the right reasons.

use super::*;
use crate::time::WallTime;

fn node(n: u64, zone: &str) -> Candidate {
    Candidate { labels: BTreeMap::from([("zone".to_owned(), zone.to_owned())]), ..candidate(n, &["k"]) }
}

fn ranked_candidate(explanation: &Explanation, n: u64) -> &RankedCandidate {
    explanation.candidates.iter().find(|c| c.replica == ReplicaId(n)).unwrap()
}

#[test]
fn explanations_give_the_reasons() {
    let mut candidates: Vec<_> = (1..=6).map(|n| node(n, if n < 5 { "a" } else { "b" })).collect();
    candidates[1].kinds.clear();
    candidates[2].labels.insert("zone".into(), "c".into());
    candidates[3].load = 7;
    let roles = [
        RoleSpec::new("b").kind("k").apart_from("r"),
        RoleSpec::new("q").kind("k").partition(PartitionPolicy::Quorum(9)),
        RoleSpec::new("r").kind("k").count(2).spread_over("zone").only_on("zone", "a"),
    ];
    let holdings =
        [running_claim("b", 4, 10), claim("r", 1, 20, failed_state()), claim("r", 5, 20, ClaimState::Running)];
    let input =
        PlacementInput { candidates: &candidates, roles: &roles, holdings: &holdings, roster: 9, ..EMPTY_STICKY_INPUT };
    let r = super::super::explain_placement(&input, "r").unwrap();
    // Only node 4 can host `r`. `b` makes room, but its task must end first.
    assert_eq!((r.wanted, r.assigned, r.policy_block.as_ref()), (1, 0, None));
    assert!(ranked_candidate(&r, 4).waits);
    assert_eq!(ranked_candidate(&r, 2).obstacle, Some(Obstacle::Kind));
    assert!(matches!(&ranked_candidate(&r, 3).obstacle, Some(Obstacle::Label { has: Some(has), .. }) if has == "c"));
    assert_eq!(
        ranked_candidate(&r, 1).obstacle,
        Some(Obstacle::Failed { why: "no".into(), until: WallTime::from_millis(1) })
    );
    assert_eq!(ranked_candidate(&r, 4).load, 7);
    let b = super::super::explain_placement(&input, "b").unwrap();
    let host = b.candidates.first().unwrap();
    assert_eq!(host.placement, Some(PlacementReason::MadeWay { from: candidates[3].node.clone(), role: "r".into() }));
    assert_eq!(
        ranked_candidate(&b, 4).removal,
        Some(RemovalReason::MakesWay { to: host.node.clone(), role: "r".into() })
    );
    let q = super::super::explain_placement(&input, "q").unwrap();
    let policy_block = q.policy_block.unwrap();
    assert_eq!((policy_block.nodes, policy_block.policy, q.wanted), (6, PartitionPolicy::Quorum(9), 0));
    assert_eq!(super::super::explain_placement(&input, "unknown"), None);
}

#[test]
fn an_explanation_prints_as_a_table() {
    let candidates = [node(1, "a"), node(2, "a"), node(3, "b")];
    let roles = [RoleSpec::new("gate").kind("k").count(2).spread_over("zone")];
    let holdings = [running_claim("gate", 1, 10), running_claim("gate", 2, 20)];
    let input =
        PlacementInput { candidates: &candidates, roles: &roles, holdings: &holdings, roster: 3, ..EMPTY_STICKY_INPUT };
    let text = super::super::explain_placement(&input, "gate").unwrap().to_string();
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[0], "role gate (k): 2 asked for, 2 can run, 2 assigned");
    assert!(lines[1].ends_with("not converged, 3 nodes of 3: node-01 node-02 node-03"), "{text}");
    assert_eq!((lines[2], lines.len()), ("balance sticky", 7), "{text}");
    assert!(text.contains("takes over from node-0") && text.contains("hands the role over to node-03"), "{text}");
    let starts: BTreeSet<_> = lines[3..].iter().map(|line| line.find("node")).collect();
    assert_eq!(starts.len(), 1, "columns stand below each other: {text}");
}

proptest! {
    /// The hosts in the explanation are those of the assignment, and there is a reason for every holder that
    /// loses the role.
    #[cfg(feature = "slow-tests")]
    #[test]
    fn an_explanation_matches_the_assignment(world in super::properties::any_constrained_case(true, true, true)) {
        let assignment = assign_roles(&world.placement_input());
        for spec in &world.roles {
            let explanation = super::super::explain_placement(&world.placement_input(), &spec.name).unwrap();
            let mut chosen: Vec<_> =
                explanation.candidates.iter().filter(|c| c.placement.is_some()).map(|c| c.replica).collect();
            chosen.sort();
            let mut hosts = assignment.hosts(&spec.name).to_vec();
            hosts.sort();
            prop_assert_eq!(chosen, hosts);
            prop_assert_eq!(explanation.candidates.len(), world.candidates.len());
            for one in &explanation.candidates {
                let holds = world.holds_role(&spec.name, one.replica);
                prop_assert_eq!(one.placement == Some(PlacementReason::Incumbent), holds && one.placement.is_some());
                let lost = holds && one.placement.is_none();
                prop_assert!(!lost || one.removal.is_some() || one.obstacle.is_some());
            }
            let json = serde_json::to_string(&explanation).unwrap();
            prop_assert_eq!(serde_json::from_str::<Explanation>(&json).unwrap(), explanation);
        }
    }
}
