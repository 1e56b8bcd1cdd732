//! Tests that the description covers what the assignment reads, and no more, and of the queries on claims.

use super::*;
use crate::id::NodeId;
use crate::roles::{FencingToken, InstanceId};
use crate::time::Stamp;
use crate::time::WallTime;

#[derive(Clone)]
struct InputFixture {
    candidates: Vec<Candidate>,
    roles: Vec<RoleSpec>,
    holdings: Vec<ClaimWithHolder>,
    roster: usize,
    balance: Balance,
    calm: bool,
}

impl InputFixture {
    fn new() -> Self {
        let candidate = |n: u64| Candidate {
            node: NodeId::new(format!("node-{n}")).unwrap(),
            replica: ReplicaId(n),
            kinds: BTreeSet::from(["k".to_owned()]),
            labels: BTreeMap::from([("zone".to_owned(), "a".to_owned())]),
            load: 0,
            is_voter: true,
            is_cordoned: false,
        };
        let token = FencingToken { stamp: Stamp(5), replica: ReplicaId(1) };
        let started = InstanceId { stamp: Stamp(5), replica: ReplicaId(1) };
        let claim = Claim { started, token, state: ClaimState::Starting, pinned: false, handed: None };
        Self {
            candidates: vec![candidate(1), candidate(2)],
            roles: vec![RoleSpec::new("r").kind("k")],
            holdings: vec![ClaimWithHolder { role: "r".into(), holder: ReplicaId(1), claim }],
            roster: 2,
            balance: Balance::Even,
            calm: false,
        }
    }

    fn fingerprint_pieces(&self) -> Vec<(bool, Vec<u8>)> {
        let mut pieces = Vec::new();
        let Self { candidates, roles, holdings, roster, balance, calm } = self;
        let input = PlacementInput {
            candidates,
            roles,
            holdings,
            roster: *roster,
            balance: *balance,
            calm: *calm,
            makes_room: true,
        };
        let mut piece = |section, piece: &[u8]| pieces.push((section, piece.to_vec()));
        input.fingerprint_view(&mut piece);
        for role in input.role_names() {
            input.fingerprint_spec(role, &mut piece);
            input.fingerprint_claims(role, &mut piece);
        }
        pieces
    }

    fn with_change(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut changed = self.clone();
        change(&mut changed);
        changed
    }
}

fn set_claim_state(state: ClaimState) -> impl FnOnce(&mut InputFixture) {
    move |input| input.holdings[0].claim.state = state
}

#[test]
fn everything_that_the_assignment_reads_is_described() {
    let (base, to) = (InputFixture::new(), ReplicaId(2));
    let changes = [
        base.with_change(|p| p.candidates[0].node = NodeId::new("other").unwrap()),
        base.with_change(|p| p.candidates[1].replica = ReplicaId(3)),
        base.with_change(|p| p.candidates[0].kinds.clear()),
        base.with_change(|p| p.candidates[0].labels.clear()),
        base.with_change(|p| drop(p.candidates[0].labels.insert("zone".into(), "b".into()))),
        base.with_change(|p| p.balance = Balance::Sticky),
        base.with_change(|p| drop(p.candidates.pop())),
        base.with_change(|p| p.roles.clear()),
        base.with_change(|p| p.roles[0].count = 2),
        base.with_change(|p| p.roles[0].revision = 1),
        base.with_change(|p| p.roles[0].arguments = "x".into()),
        base.with_change(|p| p.roles[0] = p.roles[0].clone().only_on("zone", "a")),
        base.with_change(|p| p.roles[0] = p.roles[0].clone().apart_from("s")),
        base.with_change(|p| p.roles[0] = p.roles[0].clone().spread_over("zone")),
        base.with_change(|p| p.roles[0].partition = PartitionPolicy::Quorum(1)),
        base.with_change(|p| p.roles[0].restarts.max_failures = 1),
        base.with_change(|p| p.roles[0].stop_grace = Some(std::time::Duration::from_millis(1))),
        base.with_change(|p| p.holdings.clear()),
        base.with_change(|p| p.holdings[0].role = "s".into()),
        base.with_change(|p| p.holdings[0].holder = ReplicaId(2)),
        base.with_change(|p| p.holdings[0].claim.started.stamp = Stamp(6)),
        base.with_change(|p| p.holdings[0].claim.pinned = true),
        base.with_change(set_claim_state(ClaimState::Yielding { to })),
        base.with_change(set_claim_state(ClaimState::Draining { to: None })),
        base.with_change(set_claim_state(ClaimState::Draining { to: Some(to) })),
        base.with_change(set_claim_state(ClaimState::Stopped { to: Some(to) })),
        base.with_change(set_claim_state(ClaimState::Failed { why: "no".into(), until: WallTime::from_millis(1) })),
    ];
    let mut seen = BTreeSet::from([base.fingerprint_pieces()]);
    for (n, changed) in changes.iter().enumerate() {
        assert!(seen.insert(changed.fingerprint_pieces()), "change {n} is not seen");
    }
}

#[test]
fn differences_that_the_assignment_ignores_are_not_described() {
    let base = InputFixture::new();
    let alike =
        |one: InputFixture, other: InputFixture| assert_eq!(one.fingerprint_pieces(), other.fingerprint_pieces());
    alike(base.clone(), base.with_change(set_claim_state(ClaimState::Running)));
    alike(base.clone(), base.with_change(|p| p.holdings[0].claim.token.stamp = Stamp(6)));
    alike(base.clone(), base.with_change(|p| p.holdings[0].claim.handed = Some(vec![1].into())));
    let failed = |why: &str, millis| ClaimState::Failed { why: why.to_owned(), until: WallTime::from_millis(millis) };
    alike(base.with_change(set_claim_state(failed("one", 1))), base.with_change(set_claim_state(failed("other", 2))));
    // The description of the assignment covers the effects of these.
    alike(base.clone(), base.with_change(|p| p.candidates[0].load = 1));
    alike(base.clone(), base.with_change(|p| p.calm = true));
    alike(base.clone(), base.with_change(|p| p.roster = 3));
    let majority = base.with_change(|p| p.roles[0].partition = PartitionPolicy::Majority);
    assert_ne!(majority.fingerprint_pieces(), majority.with_change(|p| p.roster = 3).fingerprint_pieces());
}

#[test]
fn an_instance_is_surplus_only_if_each_assigned_host_keeps_one() {
    let [larry, gary, jerry] = [1, 2, 3].map(ReplicaId);
    let is_surplus = |other: ClaimState, hosts: &[ReplicaId]| {
        let InputFixture { candidates, roles, mut holdings, roster, balance, calm } = InputFixture::new();
        let claim = Claim { state: other, ..holdings[0].claim.clone() };
        holdings.push(ClaimWithHolder { role: "r".into(), holder: gary, claim });
        let input = PlacementInput {
            candidates: &candidates,
            roles: &roles,
            holdings: &holdings,
            roster,
            balance,
            calm,
            makes_room: true,
        };
        (input.has_surplus_instances("r"), input.is_surplus_instance("r", larry, hosts))
    };
    assert_eq!(is_surplus(ClaimState::Running, &[gary]), (true, true));
    assert_eq!(is_surplus(ClaimState::Running, &[larry]), (true, false));
    assert_eq!(is_surplus(ClaimState::Running, &[larry, gary]), (true, false));
    assert_eq!(is_surplus(ClaimState::Running, &[jerry]), (true, false));
    assert_eq!(is_surplus(ClaimState::Draining { to: None }, &[gary]), (false, false));
}
