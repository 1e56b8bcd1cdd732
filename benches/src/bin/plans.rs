//! What the search for room adds to a plan of 1,000 roles on 20 nodes: the time with it, divided by the time without.
//!
//! ```text
//! cargo run --release --bin plans
//! ```

#![allow(clippy::disallowed_methods, reason = "the bans are for the library's core")]

use std::hint::black_box;
use std::time::{Duration, Instant};

use unisono::internal::roles::{
    Balance, Candidate, Claim, ClaimState, ClaimWithHolder, FencingToken, InstanceId, PlacementInput, assign_roles,
};
use unisono::internal::testkit::Rng;
use unisono::internal::time::Stamp;
use unisono::member::ReplicaId;
use unisono::{NodeId, RoleSpec};

const NODES: usize = 20;
const ROLES: usize = 1_000;

fn name(number: usize) -> String {
    format!("role-{number:04}")
}

fn spec(number: usize) -> RoleSpec {
    RoleSpec::new(name(number)).kind("k")
}

/// Each role is apart from three others.
fn all_fit() -> Vec<RoleSpec> {
    let mut rng = Rng::new(1);
    let draw =
        |number| (0..3).fold(spec(number), |spec, _| spec.apart_from(name((number + 1 + rng.below(99)) % ROLES)));
    (0..ROLES).map(draw).collect()
}

/// Each of the last 100 roles is apart from one that has an instance on each node.
fn blocked_by_one() -> Vec<RoleSpec> {
    let role = |number| match number {
        ..100 => spec(number).count(u32::try_from(NODES).unwrap_or(1)),
        900.. => spec(number).apart_from(name(number - 900)),
        _ => spec(number),
    };
    (0..ROLES).map(role).collect()
}

/// In each of 40 groups, 22 or 23 roles are all apart.
fn groups_too_large() -> Vec<RoleSpec> {
    let earlier = |number: usize| (number % 40..number).step_by(40).filter(move |_| number < 900);
    (0..ROLES).map(|number| earlier(number).fold(spec(number), |spec, other| spec.apart_from(name(other)))).collect()
}

/// The claims once the plan has been applied.
fn running_claims(input: &PlacementInput<'_>) -> Vec<ClaimWithHolder> {
    let (assignment, mut claims) = (assign_roles(input), Vec::new());
    for spec in input.roles {
        for &replica in assignment.hosts(&spec.name) {
            let stamp = Stamp(claims.len() as u64);
            let (started, token) = (InstanceId { stamp, replica }, FencingToken { stamp, replica });
            let claim = Claim { started, token, state: ClaimState::Running, pinned: false, handed: None };
            claims.push(ClaimWithHolder { role: spec.name.clone(), holder: replica, claim });
        }
    }
    claims
}

fn time_of_plan(input: &PlacementInput<'_>) -> Duration {
    let began = Instant::now();
    black_box(assign_roles(input));
    began.elapsed()
}

fn main() -> Result<(), unisono::error::NodeIdError> {
    let mut candidates = Vec::new();
    for number in 0..NODES {
        let (node, replica) = (NodeId::new(format!("node-{number:02}"))?, ReplicaId(number as u64));
        let kinds = ["k".to_owned()].into();
        candidates.push(Candidate {
            node,
            replica,
            kinds,
            labels: [].into(),
            load: 0,
            is_voter: true,
            is_cordoned: false,
        });
    }
    for (case, roles) in [("all fit", all_fit()), ("one blocker", blocked_by_one()), ("groups", groups_too_large())] {
        let empty = PlacementInput {
            candidates: &candidates,
            roles: &roles,
            holdings: &[],
            roster: NODES,
            balance: Balance::Even,
            calm: true,
            makes_room: false,
        };
        let holdings = running_claims(&empty);
        let inputs = [false, true].map(|makes_room| PlacementInput { holdings: &holdings, makes_room, ..empty });
        let mut fastest = [Duration::MAX; 2];
        for _ in 0..100 {
            fastest = [0, 1].map(|side| fastest[side].min(time_of_plan(&inputs[side])));
        }
        let (missing, ratio) = (assign_roles(&inputs[1]).missing().count(), fastest[1].div_duration_f64(fastest[0]));
        println!("{case}: {missing} roles without a node, {:.1?} with the search, ratio {ratio:.2}", fastest[1]);
    }
    Ok(())
}
