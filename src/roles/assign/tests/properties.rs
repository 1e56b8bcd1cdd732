//! Properties that hold for any cluster, with every kind of constraint.

use super::*;

fn spec_with_constraints(
    n: usize,
    (kind, count): (usize, u32),
    (ssd, spread): (bool, bool),
    apart: Option<usize>,
) -> RoleSpec {
    let mut spec = RoleSpec::new(format!("role-{n:02}")).kind(["a", "b"][kind]).count(count);
    if ssd {
        spec = spec.only_on("disk", "ssd");
    }
    if spread {
        spec = spec.spread_over("zone");
    }
    match apart {
        Some(other) if other != n => spec.apart_from(format!("role-{other:02}")),
        _ => spec,
    }
}

/// Any view, specs and claims, with labels and loads. `apart` adds roles that exclude each other, `spread` adds zones,
/// and `moving` adds handovers and pins.
pub(super) fn any_constrained_case(apart: bool, spread: bool, moving: bool) -> impl Strategy<Value = PlacementCase> {
    let kinds = proptest::sample::subsequence(vec!["a", "b"], 1..=2);
    let labels = (any::<bool>(), 0_usize..4, 0_u8..30);
    let nodes = proptest::collection::btree_map(0_u64..9, (kinds, labels), 1..9);
    let other = if apart { proptest::option::of(0_usize..8).boxed() } else { Just(None).boxed() };
    let role = ((0_usize..2, 1_u32..5), (prop::bool::weighted(0.3), any::<bool>()), other);
    let roles = proptest::collection::vec(role, 0..9);
    let claims = proptest::collection::btree_map((0_usize..9, 0_u64..9), (0_u64..50, 0_u8..10, 0_u64..9), 0..30);
    (nodes, roles, claims).prop_map(move |(nodes, roles, claims)| {
        let node = |(n, (kinds, (ssd, zone, load)))| {
            let zone: usize = zone;
            let kinds: Vec<&str> = kinds;
            let mut candidate = Candidate { load, ..candidate(n, &kinds) };
            if ssd {
                candidate.labels.insert("disk".into(), "ssd".into());
            }
            if zone < 3 {
                candidate.labels.insert("zone".into(), ["a", "b", "c"][zone].into());
            }
            candidate
        };
        let candidates: Vec<_> = nodes.into_iter().map(node).collect();
        let roles = roles.into_iter().enumerate();
        let roles = roles
            .map(|(n, (size, (ssd, zones), other))| spec_with_constraints(n, size, (ssd, zones && spread), other))
            .collect();
        let in_view = |holder: u64| candidates.iter().any(|c| c.replica.0 == holder);
        let holdings =
            claims.into_iter().filter(|((_, holder), _)| in_view(*holder)).map(|((role, holder), claimed)| {
                let (stamp, state, next) = claimed;
                let state = match state {
                    4 if moving => ClaimState::Starting,
                    5 if moving => ClaimState::Draining { to: some_successor(next) },
                    6 if moving => ClaimState::Stopped { to: some_successor(next) },
                    7 if moving => ClaimState::Yielding { to: ReplicaId(next) },
                    8 => failed_state(),
                    _ => ClaimState::Running,
                };
                let mut holding = claim(&format!("role-{role:02}"), holder, stamp, state);
                holding.claim.pinned = moving && stamp % 5 == 0 && holding.claim.intends_to_keep_role();
                holding
            });
        let holdings = holdings.collect();
        PlacementCase { candidates, roles, holdings }
    })
}

impl PlacementCase {
    /// The members that could host a role, without regard to roles that exclude it.
    pub(super) fn eligible_candidates(&self, spec: &RoleSpec) -> Vec<&Candidate> {
        let labels = |c: &Candidate| spec.requires.iter().all(|(label, value)| c.labels.get(label) == Some(value));
        let failed = |c: &Candidate| {
            let of = |h: &&ClaimWithHolder| h.role == spec.name && h.holder == c.replica;
            self.holdings.iter().find(of).is_some_and(|h| matches!(h.claim.state, ClaimState::Failed { .. }))
        };
        self.candidates.iter().filter(|c| c.kinds.contains(&spec.kind) && labels(c) && !failed(c)).collect()
    }

    fn after_assignment(&self, assignment: &Assignment) -> Self {
        Self { holdings: claims_after_assignment(assignment, &self.roles, &self.holdings), ..self.clone() }
    }

    fn has_anti_affinity(&self, one: &str, other: &str) -> bool {
        let names = |a: &str, b: &str| self.roles.iter().any(|spec| spec.name == a && spec.apart_from.contains(b));
        names(one, other) || names(other, one)
    }

    pub(super) fn holds_role(&self, role: &str, replica: ReplicaId) -> bool {
        self.holdings.iter().any(|h| h.role == role && h.holder == replica && h.claim.intends_to_keep_role())
    }
}

/// The maximum number of instances that can run, found by trying all combinations of (role, node) pairs.
fn brute_force_max_instances(world: &PlacementCase) -> usize {
    fn search(pairs: &[(&RoleSpec, ReplicaId)], taken: &mut Vec<(String, ReplicaId)>, world: &PlacementCase) -> usize {
        let Some(((spec, node), rest)) = pairs.split_first() else { return taken.len() };
        let without = search(rest, taken, world);
        let used = taken.iter().filter(|(role, _)| *role == spec.name).count();
        let beside = taken.iter().any(|(role, at)| at == node && world.has_anti_affinity(role, &spec.name));
        if used == spec.count as usize || beside {
            return without;
        }
        taken.push((spec.name.clone(), *node));
        let with = search(rest, taken, world);
        taken.pop();
        with.max(without)
    }
    let pairs: Vec<_> = world
        .roles
        .iter()
        .flat_map(|spec| world.eligible_candidates(spec).into_iter().map(move |c| (spec, c.replica)))
        .collect();
    search(&pairs, &mut Vec::new(), world)
}

proptest! {
    #[test]
    fn counts_are_the_most_that_labels_allow(mut world in any_constrained_case(false, true, true)) {
        world.candidates.truncate(4);
        world.roles.truncate(3);
        let nodes: BTreeSet<_> = world.candidates.iter().map(|c| c.replica).collect();
        world.holdings.retain(|h| nodes.contains(&h.holder));
        let assignment = assign_roles(&world.placement_input());
        let assigned: usize = world.roles.iter().map(|spec| assignment.hosts(&spec.name).len()).sum();
        prop_assert_eq!(assigned, brute_force_max_instances(&world));
        for spec in &world.roles {
            let suited: Vec<_> = world.eligible_candidates(spec).iter().map(|c| c.replica).collect();
            prop_assert!(assignment.hosts(&spec.name).iter().all(|host| suited.contains(host)));
        }
    }

    #[test]
    fn roles_kept_apart_never_share_a_node(world in any_constrained_case(true, true, true)) {
        let assignment = assign_roles(&world.placement_input());
        for spec in &world.roles {
            for host in assignment.hosts(&spec.name) {
                for other in world.roles.iter().filter(|other| world.has_anti_affinity(&spec.name, &other.name)) {
                    prop_assert!(!assignment.wants(&other.name, *host), "{} and {}", spec.name, other.name);
                }
                let new = !world.holds_role(&spec.name, *host);
                let task = world.holdings.iter().find(|h| {
                    h.holder == *host && h.claim.is_occupying_node() && world.has_anti_affinity(&spec.name, &h.role)
                });
                prop_assert!(!new || task.is_none(), "{} would start beside {:?}", spec.name, task);
            }
        }
    }

    #[test]
    fn the_order_of_the_input_does_not_matter_with_constraints(world in any_constrained_case(true, true, true), seed in any::<u64>()) {
        let mut shuffled = world.clone();
        let order = |text: String| xxh3_64(format!("{seed}{text}").as_bytes());
        shuffled.candidates.sort_by_key(|c| order(c.node.to_string()));
        shuffled.roles.sort_by_key(|r| order(r.name.clone()));
        shuffled.holdings.sort_by_key(|h| order(format!("{h:?}")));
        prop_assert_eq!(assign_roles(&world.placement_input()), assign_roles(&shuffled.placement_input()));
    }

    #[cfg(feature = "slow-tests")]
    #[test]
    fn the_search_only_adds_missing_instances(world in any_constrained_case(true, true, true), mode in 0_usize..4) {
        let balance = [Balance::Even, Balance::Sticky, Balance::Off, Balance::Rendezvous][mode];
        let input = PlacementInput { balance, ..world.placement_input() };
        let [without, with] = [false, true].map(|makes_room| assign_roles(&PlacementInput { makes_room, ..input }));
        if without.missing().next().is_none() {
            prop_assert_eq!(&without, &with);
        }
    }

    /// Without roles that exclude each other, the assignment is stable at once; with them, after some steps.
    #[cfg(feature = "slow-tests")]
    #[test]
    fn an_assignment_becomes_stable(world in any_constrained_case(false, true, true), apart in any_constrained_case(true, true, true)) {
        let first = assign_roles(&world.placement_input());
        prop_assert_eq!(&first, &assign_roles(&world.after_assignment(&first).placement_input()));
        let mut now = apart;
        for _ in 0..20 {
            let assignment = assign_roles(&now.placement_input());
            let next = now.after_assignment(&assignment);
            if assign_roles(&next.placement_input()) == assignment {
                return Ok(());
            }
            now = next;
        }
        prop_assert!(false, "no rest");
    }

    /// Loads that change all the time move nothing.
    #[test]
    fn loads_alone_move_nothing(world in any_constrained_case(false, true, false), loads in prop::collection::vec(0_u8..60, 60)) {
        let first = assign_roles(&world.placement_input());
        let mut now = world.after_assignment(&first);
        for round in loads.chunks(10) {
            for (candidate, load) in now.candidates.iter_mut().zip(round) {
                candidate.load = *load;
            }
            let next = assign_roles(&now.placement_input());
            prop_assert_eq!(&first, &next);
            now = now.after_assignment(&next);
        }
    }

    #[test]
    fn pinned_instances_stay_unless_there_are_too_many(world in any_constrained_case(false, true, true)) {
        let assignment = assign_roles(&world.placement_input());
        for holding in world.holdings.iter().filter(|h| h.claim.pinned) {
            let Some(spec) = world.roles.iter().find(|spec| spec.name == holding.role) else { continue };
            let suited: Vec<_> = world.eligible_candidates(spec).iter().map(|c| c.replica).collect();
            let claims = world.holdings.iter().filter(|h| h.role == spec.name);
            let claims = claims.filter(|h| h.claim.intends_to_keep_role() && suited.contains(&h.holder)).count();
            if suited.contains(&holding.holder) && claims <= spec.count as usize {
                prop_assert!(assignment.wants(&spec.name, holding.holder));
            }
        }
    }

    #[test]
    fn zones_differ_by_at_most_one_if_nodes_allow_it(world in any_constrained_case(false, true, false)) {
        let assignment = assign_roles(&world.placement_input());
        for spec in world.roles.iter().filter(|spec| spec.spread_over.is_some()) {
            let suited = world.eligible_candidates(spec);
            // A node without the label is a zone of its own.
            let zone = |c: &Candidate| c.labels.get("zone").cloned().unwrap_or_else(|| c.node.to_string());
            let mut counts: BTreeMap<String, usize> = BTreeMap::new();
            for candidate in &suited {
                let wants = usize::from(assignment.wants(&spec.name, candidate.replica));
                *counts.entry(zone(candidate)).or_default() += wants;
            }
            let most = counts.values().max().copied().unwrap_or(0);
            for open in suited.iter().filter(|c| !assignment.wants(&spec.name, c.replica)) {
                prop_assert!(most <= counts[&zone(open)] + 1, "{counts:?}");
            }
        }
    }

    /// If every node can host every role, no node stays above the cap plus one, wherever the roles began. A new node
    /// takes only the roles that the others have above the new cap.
    #[test]
    fn a_new_node_takes_only_the_excess(nodes in 1_u64..9, at in prop::collection::vec(0_u64..9, 0..60)) {
        let roles: Vec<_> = (0..at.len()).map(|n| RoleSpec::new(format!("role-{n:02}")).kind("k")).collect();
        let mut candidates: Vec<_> = (0..nodes).map(|n| candidate(n, &["k"])).collect();
        let begin: Vec<_> =
            at.iter().enumerate().map(|(n, at)| running_claim(&format!("role-{n:02}"), at % nodes, n as u64)).collect();
        let first = assign_roles(&PlacementInput { candidates: &candidates, roles: &roles, holdings: &begin, roster: 0, ..EMPTY_STICKY_INPUT });
        let before = instance_counts(&first, &roles);
        prop_assert!(before.values().all(|load| *load <= first.cap() + 1));

        candidates.push(candidate(nodes, &["k"]));
        let holdings = claims_after_assignment(&first, &roles, &[]);
        let second = assign_roles(&PlacementInput { candidates: &candidates, roles: &roles, holdings: &holdings, roster: 0, ..EMPTY_STICKY_INPUT });
        let moved = roles.iter().filter(|spec| first.hosts(&spec.name) != second.hosts(&spec.name)).count();
        let above: usize = before.values().map(|load| load.saturating_sub(second.cap())).sum();
        prop_assert!(moved <= above, "{moved} moved, {above} were too much");
        prop_assert!(instance_counts(&second, &roles).values().all(|load| *load <= second.cap() + 1));
    }
}

proptest! {
    #[test]
    fn a_cordoned_node_keeps_its_instances_and_gets_only_those_that_no_other_can_take(
        mut world in any_constrained_case(false, true, false),
        cordons in any::<u16>(),
        mode in 0_usize..4,
    ) {
        let balance = [Balance::Even, Balance::Sticky, Balance::Off, Balance::Rendezvous][mode];
        let open = assign_roles(&PlacementInput { balance, ..world.placement_input() });
        world.candidates.iter_mut().for_each(|candidate| candidate.is_cordoned = cordons >> candidate.replica.0 & 1 == 1);
        let assignment = assign_roles(&PlacementInput { balance, ..world.placement_input() });
        for spec in &world.roles {
            prop_assert_eq!(assignment.hosts(&spec.name).len(), open.hosts(&spec.name).len());
            let eligible = world.eligible_candidates(spec);
            let holds = |candidate: &Candidate| world.holds_role(&spec.name, candidate.replica);
            let gets = |candidate: &Candidate| assignment.wants(&spec.name, candidate.replica);
            let has_surplus = eligible.iter().filter(|candidate| holds(candidate)).count() > spec.count as usize;
            for cordoned in eligible.iter().filter(|candidate| candidate.is_cordoned) {
                prop_assert!(!holds(cordoned) || gets(cordoned) || has_surplus);
                prop_assert!(holds(cordoned) || !gets(cordoned) || eligible.iter().all(|it| it.is_cordoned || gets(it)));
            }
        }
    }
}
