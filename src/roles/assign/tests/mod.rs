//! Tests of the assignment: counts, order of inputs, stability, and a measured example.

mod algorithm_comparison;
mod balance;
mod cache;
mod constraints;
mod explain;
mod properties;
mod rendezvous;

use proptest::prelude::*;
use xxhash_rust::xxh3::xxh3_64;

use std::collections::BTreeMap;

use super::*;
use crate::id::NodeId;
use crate::roles::{AffectedRoles, Claim};
use crate::time::Stamp;
use crate::time::WallTime;

/// An empty input, with a balance that moves nothing gradually.
const EMPTY_STICKY_INPUT: PlacementInput<'static> = PlacementInput {
    candidates: &[],
    roles: &[],
    holdings: &[],
    roster: 0,
    balance: Balance::Sticky,
    calm: true,
    makes_room: true,
};

fn candidate(n: u64, kinds: &[&str]) -> Candidate {
    Candidate {
        node: NodeId::new(format!("node-{n:02}")).unwrap(),
        replica: ReplicaId(n),
        kinds: kinds.iter().map(|kind| (*kind).to_owned()).collect(),
        labels: BTreeMap::new(),
        load: 0,
        is_voter: true,
        is_cordoned: false,
    }
}

fn claim(role: &str, holder: u64, stamp: u64, state: ClaimState) -> ClaimWithHolder {
    let started = InstanceId { stamp: Stamp(stamp), replica: ReplicaId(holder) };
    // Tokens do not decide which instance stays.
    let token = FencingToken { stamp: Stamp(u64::MAX / 4 - stamp), replica: ReplicaId(holder) };
    ClaimWithHolder {
        role: role.to_owned(),
        holder: ReplicaId(holder),
        claim: Claim { started, token, state, pinned: false, handed: None },
    }
}

fn running_claim(role: &str, holder: u64, stamp: u64) -> ClaimWithHolder {
    claim(role, holder, stamp, ClaimState::Running)
}

fn failed_state() -> ClaimState {
    ClaimState::Failed { why: "no".into(), until: WallTime::from_millis(1) }
}

fn some_successor(n: u64) -> Option<ReplicaId> {
    Some(ReplicaId(n))
}

fn replica_ids(ids: &[u64]) -> Vec<ReplicaId> {
    ids.iter().copied().map(ReplicaId).collect()
}

/// The claims after all nodes have carried out the assignment. Instances that were handed over are pinned.
fn claims_after_assignment(
    assignment: &Assignment,
    roles: &[RoleSpec],
    before: &[ClaimWithHolder],
) -> Vec<ClaimWithHolder> {
    let mut after: Vec<ClaimWithHolder> =
        before.iter().filter(|h| matches!(h.claim.state, ClaimState::Failed { .. })).cloned().collect();
    for (n, spec) in roles.iter().enumerate() {
        for host in assignment.hosts(&spec.name) {
            let mut holding = running_claim(&spec.name, host.0, 1_000_000 + n as u64);
            let named =
                |h: &ClaimWithHolder| h.claim.successor() == Some(*host) || (h.holder == *host && h.claim.pinned);
            holding.claim.pinned = before.iter().any(|h| h.role == spec.name && named(h));
            after.push(holding);
        }
    }
    after
}

fn instance_counts(assignment: &Assignment, roles: &[RoleSpec]) -> BTreeMap<ReplicaId, usize> {
    let mut loads = BTreeMap::new();
    for host in roles.iter().flat_map(|spec| assignment.hosts(&spec.name)) {
        *loads.entry(*host).or_default() += 1;
    }
    loads
}

#[test]
fn new_nodes_take_the_roles_above_the_cap_of_the_first_node() {
    let roles: Vec<_> = (1..=4).map(|n| RoleSpec::new(format!("gate-{n}")).kind("gate")).collect();
    let mut candidates = vec![candidate(1, &["gate"])];
    let mut holdings = Vec::new();
    let mut highest = Vec::new();
    for n in 2..=4 {
        let assignment = assign_roles(&PlacementInput {
            candidates: &candidates,
            roles: &roles,
            holdings: &holdings,
            roster: 0,
            ..EMPTY_STICKY_INPUT
        });
        assert_eq!(assignment.missing().count(), 0);
        highest.push(instance_counts(&assignment, &roles)[&ReplicaId(1)]);
        holdings = claims_after_assignment(&assignment, &roles, &holdings);
        candidates.push(candidate(n, &["gate"]));
    }
    assert_eq!(highest, [4, 3, 2]);
}

#[test]
fn the_oldest_instances_within_the_cap_stay() {
    let candidates: Vec<_> = (1..=4).map(|n| candidate(n, &["a", "b"])).collect();
    let one = [RoleSpec::new("a")];
    let holdings = [running_claim("a", 1, 30), running_claim("a", 2, 10), running_claim("a", 3, 20)];
    let assignment = assign_roles(&PlacementInput {
        candidates: &candidates,
        roles: &one,
        holdings: &holdings,
        roster: 0,
        ..EMPTY_STICKY_INPUT
    });
    assert_eq!(assignment.hosts("a"), replica_ids(&[2]));

    // Node 2 is above the cap of 1, so the next oldest stays.
    let two = [RoleSpec::new("a"), RoleSpec::new("b")];
    let holdings = [running_claim("a", 2, 10), running_claim("a", 3, 20), running_claim("b", 2, 5)];
    let assignment = assign_roles(&PlacementInput {
        candidates: &candidates,
        roles: &two,
        holdings: &holdings,
        roster: 0,
        ..EMPTY_STICKY_INPUT
    });
    assert_eq!(assignment.cap(), 1);
    assert_eq!((assignment.hosts("a"), assignment.hosts("b")), (&replica_ids(&[3])[..], &replica_ids(&[2])[..]));
}

#[test]
fn a_reservation_holds_until_it_is_answered_or_void() {
    let candidates: Vec<_> = (1..=3).map(|n| candidate(n, &["a"])).collect();
    let roles = [RoleSpec::new("a")];
    let hosts = |candidates: &[Candidate], holdings: &[ClaimWithHolder]| {
        assign_roles(&PlacementInput { candidates, roles: &roles, holdings, roster: 0, ..EMPTY_STICKY_INPUT })
            .hosts("a")
            .to_vec()
    };
    for n in [2, 3] {
        for state in [ClaimState::Draining { to: some_successor(n) }, ClaimState::Stopped { to: some_successor(n) }] {
            assert_eq!(hosts(&candidates, &[claim("a", 1, 10, state)]), replica_ids(&[n]));
        }
    }
    // Handed to 2, which handed it on to 3 before 1 removed its row.
    let chain = [
        claim("a", 1, 10, ClaimState::Stopped { to: some_successor(2) }),
        claim("a", 2, 20, ClaimState::Stopped { to: some_successor(3) }),
    ];
    assert_eq!(hosts(&candidates, &chain), replica_ids(&[3]));
    // Handed back to a node whose older row is still there.
    let back = [
        claim("a", 1, 10, ClaimState::Stopped { to: some_successor(2) }),
        claim("a", 2, 20, ClaimState::Draining { to: some_successor(1) }),
    ];
    assert_eq!(hosts(&candidates, &back), replica_ids(&[1]));
    // The successor is gone, cannot build the role, or is excluded: the best other candidate gets the role.
    let gone = claim("a", 1, 10, ClaimState::Stopped { to: some_successor(9) });
    assert_eq!(hosts(&candidates, &[gone]).len(), 1);
    let unable = [candidate(1, &["a"]), candidate(2, &[]), candidate(3, &["a"])];
    assert!(
        !hosts(&unable, &[claim("a", 1, 10, ClaimState::Stopped { to: some_successor(2) })]).contains(&ReplicaId(2))
    );
    let excluded = [claim("a", 1, 10, ClaimState::Stopped { to: some_successor(2) }), claim("a", 2, 5, failed_state())];
    assert!(!hosts(&candidates, &excluded).contains(&ReplicaId(2)));
}

#[test]
fn excluded_nodes_get_no_role_and_missing_instances_are_listed() {
    let candidates: Vec<_> = (1..=3).map(|n| candidate(n, if n < 3 { &["a"] } else { &[] })).collect();
    let roles = [RoleSpec::new("a").count(2), RoleSpec::new("b")];
    let holdings = [claim("a", 1, 5, failed_state()), running_claim("a", 2, 7)];
    let assignment = assign_roles(&PlacementInput {
        candidates: &candidates,
        roles: &roles,
        holdings: &holdings,
        roster: 0,
        ..EMPTY_STICKY_INPUT
    });
    assert_eq!(assignment.hosts("a"), replica_ids(&[2]));
    assert_eq!(assignment.missing().collect::<Vec<_>>(), [("a", 1), ("b", 1)]);
    assert!(!assignment.wants("b", ReplicaId(2)));
}

#[test]
fn two_runs_of_one_node_host_a_role_once() {
    let mut candidates = vec![candidate(1, &["a"]), candidate(1, &["a"]), candidate(2, &["a"])];
    candidates[1].replica = ReplicaId(7);
    let roles = [RoleSpec::new("a").count(3)];
    let holdings = [running_claim("a", 1, 20), running_claim("a", 7, 30)];
    let assignment = assign_roles(&PlacementInput {
        candidates: &candidates,
        roles: &roles,
        holdings: &holdings,
        roster: 0,
        ..EMPTY_STICKY_INPUT
    });
    assert_eq!(assignment.hosts("a"), replica_ids(&[1, 2]));
}

/// One of 50 nodes with 200 instances is lost.
#[test]
fn only_orphans_move_and_the_load_stays_within_six() {
    let roles: Vec<_> = (0..200).map(|n| RoleSpec::new(format!("role-{n:03}")).kind("k")).collect();
    let mut candidates: Vec<_> = (0..50).map(|n| candidate(n, &["k"])).collect();
    let first = assign_roles(&PlacementInput {
        candidates: &candidates,
        roles: &roles,
        holdings: &[],
        roster: 0,
        ..EMPTY_STICKY_INPUT
    });
    assert!(instance_counts(&first, &roles).values().all(|load| *load <= 5));
    for lost in 0..50 {
        let removed = candidates.remove(lost);
        let mut holdings = claims_after_assignment(&first, &roles, &[]);
        holdings.retain(|holding| holding.holder != removed.replica);
        let second = assign_roles(&PlacementInput {
            candidates: &candidates,
            roles: &roles,
            holdings: &holdings,
            roster: 0,
            ..EMPTY_STICKY_INPUT
        });
        for spec in &roles {
            let before = first.hosts(&spec.name);
            assert_eq!(second.hosts(&spec.name).len(), 1);
            assert!(before == [removed.replica] || before == second.hosts(&spec.name), "{} moved", spec.name);
        }
        assert!(instance_counts(&second, &roles).values().all(|load| *load <= 6));
        candidates.insert(lost, removed);
    }
}

#[derive(Debug, Clone)]
struct PlacementCase {
    candidates: Vec<Candidate>,
    roles: Vec<RoleSpec>,
    holdings: Vec<ClaimWithHolder>,
}

impl PlacementCase {
    fn placement_input(&self) -> PlacementInput<'_> {
        PlacementInput {
            candidates: &self.candidates,
            roles: &self.roles,
            holdings: &self.holdings,
            roster: 0,
            ..EMPTY_STICKY_INPUT
        }
    }

    /// The number of members that can build a role and are not excluded.
    fn eligible_count(&self, spec: &RoleSpec) -> usize {
        let failed = |replica| {
            let of = |h: &&ClaimWithHolder| h.role == spec.name && h.holder == replica;
            self.holdings.iter().find(of).is_some_and(|h| matches!(h.claim.state, ClaimState::Failed { .. }))
        };
        self.candidates.iter().filter(|c| c.kinds.contains(&spec.kind) && !failed(c.replica)).count()
    }
}

impl PlacementCase {
    /// Whether a member could take a role.
    fn can_take_role(&self, assignment: &Assignment, spec: &RoleSpec, c: &Candidate) -> bool {
        let failed = self.holdings.iter().any(|h| {
            h.role == spec.name && h.holder == c.replica && matches!(h.claim.state, ClaimState::Failed { .. })
        });
        c.kinds.contains(&spec.kind) && !failed && !assignment.wants(&spec.name, c.replica)
    }

    /// Whether a claim names this member as successor for the role.
    fn is_named_successor(&self, spec: &RoleSpec, replica: ReplicaId) -> bool {
        self.holdings.iter().any(|h| h.role == spec.name && h.claim.successor() == Some(replica))
    }
}

/// Any view, specs and claims, including claims of members that cannot build the role, and claims on roles
/// without a spec.
fn any_placement_case() -> impl Strategy<Value = PlacementCase> {
    let kinds = proptest::sample::subsequence(vec!["a", "b", "c"], 0..=3);
    let nodes = proptest::collection::btree_map(0_u64..12, kinds, 0..10);
    let roles = proptest::collection::vec((0_usize..3, 1_u32..5), 0..12);
    let claims = proptest::collection::btree_map((0_usize..12, 0_u64..12), (0_u64..50, 0_u8..9, 0_u64..12), 0..30);
    (nodes, roles, claims).prop_map(|(nodes, roles, claims)| {
        let candidates: Vec<_> = nodes.into_iter().map(|(n, kinds)| candidate(n, &kinds)).collect();
        let spec = |(n, (kind, count)): (usize, (usize, u32))| {
            RoleSpec::new(format!("role-{n:02}")).kind(["a", "b", "c"][kind]).count(count)
        };
        let holdings = claims
            .into_iter()
            .filter(|((_, holder), _)| candidates.iter().any(|c| c.replica.0 == *holder))
            .map(|((role, holder), (stamp, state, next))| {
                let state = match state {
                    0..=3 => ClaimState::Running,
                    4 => ClaimState::Starting,
                    5 => ClaimState::Draining { to: some_successor(next) },
                    6 => ClaimState::Stopped { to: some_successor(next) },
                    7 => ClaimState::Draining { to: None },
                    _ => failed_state(),
                };
                claim(&format!("role-{role:02}"), holder, stamp, state)
            })
            .collect();
        PlacementCase { candidates, roles: roles.into_iter().enumerate().map(spec).collect(), holdings }
    })
}

proptest! {
    #[test]
    fn counts_are_met_and_a_node_hosts_a_role_once(world in any_placement_case()) {
        let assignment = assign_roles(&world.placement_input());
        for spec in &world.roles {
            let hosts = assignment.hosts(&spec.name);
            prop_assert_eq!(hosts.len(), world.eligible_count(spec).min(spec.count as usize));
            prop_assert_eq!(hosts.iter().collect::<BTreeSet<_>>().len(), hosts.len());
            for host in hosts {
                let candidate = world.candidates.iter().find(|c| c.replica == *host).unwrap();
                prop_assert!(candidate.kinds.contains(&spec.kind));
            }
        }
    }

    #[test]
    fn the_order_of_the_input_does_not_matter(world in any_placement_case(), seed in any::<u64>()) {
        let mut shuffled = world.clone();
        let order = |text: String| xxh3_64(format!("{seed}{text}").as_bytes());
        shuffled.candidates.sort_by_key(|c| order(c.node.to_string()));
        shuffled.roles.sort_by_key(|r| order(r.name.clone()));
        shuffled.holdings.sort_by_key(|h| order(format!("{h:?}")));
        prop_assert_eq!(assign_roles(&world.placement_input()), assign_roles(&shuffled.placement_input()));
    }

    #[test]
    fn an_assignment_that_was_carried_out_stays(world in any_placement_case()) {
        let first = assign_roles(&world.placement_input());
        let mut next = world.clone();
        next.holdings = claims_after_assignment(&first, &world.roles, &world.holdings);
        prop_assert_eq!(first, assign_roles(&next.placement_input()));
    }

    /// If all nodes can build all roles and every role has one instance, there is room for every orphan.
    #[test]
    fn a_loss_moves_orphans_only(nodes in 2_u64..12, roles in 0_usize..40, lost in any::<prop::sample::Index>()) {
        let mut world = PlacementCase {
            candidates: (0..nodes).map(|n| candidate(n, &["k"])).collect(),
            roles: (0..roles).map(|n| RoleSpec::new(format!("role-{n:02}")).kind("k")).collect(),
            holdings: Vec::new(),
        };
        let first = assign_roles(&world.placement_input());
        let removed = world.candidates.remove(lost.index(world.candidates.len()));
        world.holdings = claims_after_assignment(&first, &world.roles, &[]);
        world.holdings.retain(|holding| holding.holder != removed.replica);
        let second = assign_roles(&world.placement_input());
        let before = instance_counts(&first, &world.roles);
        for (host, load) in instance_counts(&second, &world.roles) {
            prop_assert!(load <= second.cap().max(before.get(&host).copied().unwrap_or(0)));
        }
        for spec in &world.roles {
            let orphaned = first.wants(&spec.name, removed.replica);
            prop_assert!(orphaned || first.hosts(&spec.name) == second.hosts(&spec.name));
        }
    }

    /// A node above the cap keeps no role that is worth a move: the new host would have a quarter less than the old one
    /// had, or the old host is above the cap by two. Instances that are being handed over stay where they are.
    #[test]
    fn no_node_stays_overloaded_if_a_move_helps(world in any_placement_case()) {
        let assignment = assign_roles(&world.placement_input());
        let loads = instance_counts(&assignment, &world.roles);
        let load = |replica: ReplicaId| loads.get(&replica).copied().unwrap_or(0);
        for spec in &world.roles {
            for host in assignment.hosts(&spec.name).iter().filter(|host| !world.is_named_successor(spec, **host)) {
                let has = load(*host);
                for c in world.candidates.iter().filter(|c| has > assignment.cap() && world.can_take_role(&assignment, spec, c)) {
                    let gains = load(c.replica) < assignment.cap() && 4 * (load(c.replica) + 1) <= 3 * has;
                    prop_assert!(!gains);
                    prop_assert!(has <= assignment.cap() + 1 || load(c.replica) > assignment.cap());
                }
            }
        }
    }
}
