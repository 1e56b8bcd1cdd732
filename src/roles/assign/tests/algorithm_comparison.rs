//! Measures the algorithms, and checks the table in the documentation of the module.

use super::*;

const NODES: u64 = 50;
const ROLES: usize = 200;
/// Every fifth node has a load of 6: 1.25⁶ ≈ 3.8 times as busy as the others.
const BUSY_NODE_LOAD: u8 = 6;

type HostByRole = BTreeMap<String, ReplicaId>;
/// Returns the new hosts of all roles. The arguments include their present hosts and whether the cluster is calm.
type PlacementAlgorithm = fn(&[Candidate], &[RoleSpec], &HostByRole, bool) -> HostByRole;

fn is_busy_node(n: u64) -> bool {
    n.is_multiple_of(5)
}

/// The node with the highest hash, however many roles it has.
fn plain_rendezvous(candidates: &[Candidate], roles: &[RoleSpec], _: &HostByRole, _: bool) -> HostByRole {
    let best = |spec: &RoleSpec| {
        candidates.iter().max_by_key(|c| score::rendezvous_hash(&spec.name, &c.node)).unwrap().replica
    };
    roles.iter().map(|spec| (spec.name.clone(), best(spec))).collect()
}

/// The node with the highest hash among those below the cap, role by role.
fn bounded_load_rendezvous(candidates: &[Candidate], roles: &[RoleSpec], _: &HostByRole, _: bool) -> HostByRole {
    let cap = (5 * roles.len()).div_ceil(4 * candidates.len());
    let (mut load, mut hosts) = (BTreeMap::<ReplicaId, usize>::new(), HostByRole::new());
    for spec in roles {
        let room = candidates.iter().filter(|c| load.get(&c.replica).copied().unwrap_or(0) < cap);
        let best = room.max_by_key(|c| score::rendezvous_hash(&spec.name, &c.node)).unwrap().replica;
        *load.entry(best).or_default() += 1;
        hosts.insert(spec.name.clone(), best);
    }
    hosts
}

fn assign_with_balance(
    candidates: &[Candidate],
    roles: &[RoleSpec],
    before: &HostByRole,
    calm: bool,
    balance: Balance,
) -> HostByRole {
    let there = |host: &ReplicaId| candidates.iter().any(|c| c.replica == *host);
    let claims = before.iter().filter(|(_, host)| there(host));
    let holdings: Vec<ClaimWithHolder> = claims.map(|(role, host)| running_claim(role, host.0, 1)).collect();
    let assignment = assign_roles(&PlacementInput {
        candidates,
        roles,
        holdings: &holdings,
        roster: 0,
        balance,
        calm,
        makes_room: true,
    });
    roles.iter().map(|spec| (spec.name.clone(), assignment.hosts(&spec.name)[0])).collect()
}

fn assign_balance_off(candidates: &[Candidate], roles: &[RoleSpec], before: &HostByRole, calm: bool) -> HostByRole {
    assign_with_balance(candidates, roles, before, calm, Balance::Off)
}

fn assign_balance_sticky(candidates: &[Candidate], roles: &[RoleSpec], before: &HostByRole, calm: bool) -> HostByRole {
    assign_with_balance(candidates, roles, before, calm, Balance::Sticky)
}

fn assign_balance_even(candidates: &[Candidate], roles: &[RoleSpec], before: &HostByRole, calm: bool) -> HostByRole {
    assign_with_balance(candidates, roles, before, calm, Balance::Even)
}

fn instances_per_host(hosts: &HostByRole) -> BTreeMap<ReplicaId, usize> {
    let mut loads = BTreeMap::new();
    hosts.values().for_each(|host| *loads.entry(*host).or_default() += 1);
    loads
}

fn count_moved_roles(before: &HostByRole, after: &HostByRole) -> usize {
    before.iter().filter(|(role, host)| after[*role] != **host).count()
}

/// Removes each node in turn, and then adds it again. Returns, for all 50 losses, how many instances moved that were
/// not orphans, the highest load, and how many of the 200 orphans went to the ten busy nodes. For all 50 returns, it
/// returns how many instances moved, and the maximum load difference between the other 40 nodes.
fn measure_algorithm(algorithm: PlacementAlgorithm) -> [usize; 5] {
    let roles: Vec<_> = (0..ROLES).map(|n| RoleSpec::new(format!("role-{n:03}")).kind("k")).collect();
    let mut candidates: Vec<_> = (0..NODES).map(|n| candidate(n, &["k"])).collect();
    let first = algorithm(&candidates, &roles, &HostByRole::new(), true);
    candidates.iter_mut().filter(|c| is_busy_node(c.replica.0)).for_each(|c| c.load = BUSY_NODE_LOAD);
    let [mut bystanders, mut highest, mut to_busy, mut back, mut uneven] = [0; 5];
    for lost in 0..candidates.len() {
        let removed = candidates.remove(lost);
        let second = algorithm(&candidates, &roles, &first, false);
        for (role, host) in &second {
            let orphan = first[role] == removed.replica;
            bystanders += usize::from(!orphan && first[role] != *host);
            to_busy += usize::from(orphan && is_busy_node(host.0));
        }
        highest = highest.max(instances_per_host(&second).into_values().max().unwrap());
        candidates.insert(lost, removed);
        let mut last = second;
        loop {
            let next = algorithm(&candidates, &roles, &last, true);
            let moved = count_moved_roles(&last, &next);
            back += moved;
            last = next;
            if moved == 0 {
                break;
            }
        }
        let loads = instances_per_host(&last);
        let idle = (0..NODES).filter(|n| !is_busy_node(*n)).map(|n| loads.get(&ReplicaId(n)).copied().unwrap_or(0));
        let (least, most) = (idle.clone().min().unwrap(), idle.max().unwrap());
        uneven = uneven.max(most - least);
    }
    [bystanders, highest, to_busy, back, uneven]
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_table_in_the_documentation_matches_the_measurement() {
    let algorithms: [(&str, PlacementAlgorithm); 5] = [
        ("plain rendezvous", plain_rendezvous),
        ("bounded", bounded_load_rendezvous),
        ("least busy, `Off`", assign_balance_off),
        ("least busy, `Sticky`", assign_balance_sticky),
        ("least busy, `Even`", assign_balance_even),
    ];
    let docs = include_str!("../mod.rs");
    let mut wrong = Vec::new();
    for (name, algorithm) in algorithms {
        let row = measure_algorithm(algorithm).map(|number| number.to_string()).join(" | ");
        let row = format!("//! | {name} | {row} |");
        if !docs.contains(&row) {
            wrong.push(row);
        }
    }
    assert!(wrong.is_empty(), "the table should have\n{}", wrong.join("\n"));
}

/// An incumbent on a busy node stays, and a new instance does not go there.
#[test]
fn loads_affect_only_new_instances() {
    let roles = [RoleSpec::new("a").kind("k")];
    let mut candidates: Vec<_> = (1..=3).map(|n| candidate(n, &["k"])).collect();
    let at = |candidates: &[Candidate], holdings: &[ClaimWithHolder]| {
        assign_roles(&PlacementInput { candidates, roles: &roles, holdings, roster: 0, ..EMPTY_STICKY_INPUT })
            .hosts("a")[0]
    };
    let best = at(&candidates, &[]);
    let there = [running_claim("a", best.0, 5)];
    candidates.iter_mut().filter(|c| c.replica == best).for_each(|c| c.load = 40);
    assert_eq!(at(&candidates, &there), best);
    assert_ne!(at(&candidates, &[]), best);
}
