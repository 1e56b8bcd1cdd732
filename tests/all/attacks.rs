//! Attacks by a sender without a key: it knows the format of datagrams, the name of the cluster and the ids of its
//! members. After each attack the cluster is as before: the same views and digests, nothing more is stored, and
//! newcomers join.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Serialize;
use unisono::internal::crdt::{Admission, Dot, Entry, NameRight, Roster, Value};
use unisono::internal::engine::{Event, Timing};
use unisono::internal::membership::{Identity, MemberRecord, SwimState};
use unisono::internal::store::{Digest, Row, RowKey, StabilityReport, TableName};
use unisono::internal::time::{Instant, MAX_TIME_MS, Stamp};
use unisono::internal::wire::Versions;
use unisono::testkit::{Attacker, NodeIndex, NodeOptions, Simulation};
use unisono::{NodeId, ReplicaId};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// The numbers of messages between engines, as in `src/engine/protocol/message.rs`.
const DIGEST: u32 = 0;
const ROSTER: u32 = 2;
const NEWS: u32 = 3;
const LEAVE: u32 = 8;

/// A replica that does not exist.
const FORGED: ReplicaId = ReplicaId(99);

/// A time after the start of all nodes, in milliseconds since 1970.
const LATER: u64 = 1_900_000_000_000;

/// larry, gary and harry at rest. They evict the dead after five seconds. The member list forgets them after `forgets`.
fn cluster(seed: u64, forgets: Duration) -> (Simulation, [NodeIndex; 3]) {
    let mut timing = Timing::lan();
    timing.evict_after = 5 * SECOND;
    timing.membership.forget_down = forgets;
    let mut simulation = Simulation::new(seed);
    let nodes = ["larry", "gary", "harry"].map(|name| simulation.add(NodeOptions::named(name).timing(timing.clone())));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    simulation.put(nodes[0], &TableName::new("cars").unwrap(), b"ABC 123", b"gate 1").unwrap();
    simulation.run_for(20 * SECOND);
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    (simulation, nodes)
}

/// What a node keeps: tables of applications, rows, and replicas in the roster.
fn kept(simulation: &Simulation, node: NodeIndex) -> (usize, u64, usize) {
    let store = simulation.store(node);
    let tables = store.tables().into_iter().filter(|table| !table.is_reserved()).count();
    (tables, store.stats().live, simulation.engine(node).map_or(0, |engine| engine.remembered()))
}

/// Runs an attack, and requires that the cluster is as before within a minute, and that a newcomer joins.
fn survives(forgets: Duration, attack: impl Fn(&mut Simulation, [NodeIndex; 3])) {
    for seed in 0..5 {
        let (mut simulation, nodes) = cluster(seed, forgets);
        let all = |simulation: &Simulation| nodes.map(|node| kept(simulation, node));
        let before = all(&simulation);
        attack(&mut simulation, nodes);
        simulation.run_for(5 * SECOND);
        let healed = simulation.run_until(60 * SECOND, |now| now.all_converged() && all(now) == before);
        assert!(healed.is_ok(), "{healed:?}: kept {before:?} before, and now {:?}", all(&simulation));
        simulation.add(NodeOptions::named("barry"));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    }
}

/// Sends a message to some nodes, in the name of another one.
fn say(simulation: &mut Simulation, from: NodeIndex, to: &[NodeIndex], message: &impl Serialize) {
    let attacker = Attacker::in_name_of(simulation, from);
    to.iter().for_each(|node| attacker.says(simulation, *node, message));
    simulation.run_for(Duration::from_millis(1));
}

fn malformed(simulation: &Simulation, node: NodeIndex) -> u64 {
    simulation.engine(node).unwrap().stats().malformed
}

/// An address without a host.
fn nowhere() -> SocketAddr {
    ([192, 0, 2, 1], 9).into()
}

/// The record of a live run, made from that of a node.
fn alive(simulation: &Simulation, node: NodeIndex, change: impl FnOnce(Identity) -> Identity) -> Vec<MemberRecord> {
    let status = simulation.status(node).unwrap();
    let own = status.members.iter().find(|member| member.node == simulation.name(node)).unwrap();
    let (address, node, replica) = (own.address, own.node.clone(), own.replica);
    let identity = change(Identity { address, node, replica, boot: LATER, renewal: 0 });
    vec![MemberRecord { identity, incarnation: 0, state: SwimState::Alive }]
}

fn entry(replica: ReplicaId, node: &str, length: u32, name_right: NameRight) -> (ReplicaId, Admission) {
    (replica, Admission { length, node: NodeId::new(node).unwrap(), name_right })
}

/// The receivers kept the living member out of their view permanently.
#[test]
fn a_goodbye_in_the_name_of_a_member_does_not_keep_it_out() {
    for receivers in [1, 2] {
        survives(HOUR, |simulation, [larry, gary, harry]| {
            say(simulation, gary, &[larry, harry][..receivers], &LEAVE);
            let is_goodbye = |event: &Event| matches!(event, Event::Left { node, .. } if node.as_str() == "gary");
            assert!(simulation.events(larry).iter().any(is_goodbye), "it was not taken for a goodbye");
        });
    }
}

/// As long as the forged process was remembered, no other one could listen at its address.
#[test]
fn a_forged_process_with_the_latest_start_does_not_keep_an_address() {
    for restarts in [false, true] {
        survives(HOUR, |simulation, [larry, gary, harry]| {
            let forged = |simulation: &Simulation, boot| {
                alive(simulation, gary, |own| Identity { replica: FORGED, boot, renewal: u16::MAX, ..own })
            };
            let (absurd, latest) = (forged(simulation, u64::MAX), forged(simulation, MAX_TIME_MS));
            let before = malformed(simulation, harry);
            say(simulation, larry, &[harry], &(NEWS, absurd));
            assert_eq!(malformed(simulation, harry), before + 1);
            say(simulation, larry, &[harry], &(NEWS, &latest));
            say(simulation, harry, &[larry], &(NEWS, &latest));
            if restarts {
                simulation.restart(gary);
            }
        });
    }
}

/// The false address was taken for the present one. When nothing answered there, the member was Down.
#[test]
fn a_member_with_a_forged_second_address_stays() {
    survives(HOUR, |simulation, [larry, gary, harry]| {
        let moved = alive(simulation, gary, |own| Identity { address: nowhere(), ..own });
        say(simulation, harry, &[larry], &(NEWS, &moved));
        say(simulation, larry, &[harry], &(NEWS, &moved));
        simulation.run_for(30 * SECOND);
        for node in [larry, harry] {
            let is_down = |event: &Event| matches!(event, Event::Down { .. });
            assert!(!simulation.events(node).iter().any(is_down), "seed {}", simulation.seed());
        }
    });
}

/// The living node stood back, or its name was taken for as long as the forged process was remembered.
#[test]
fn a_forged_successor_does_not_keep_a_name() {
    let first = NameRight { began: (Stamp(0), ReplicaId(0)), turn: 0, admitted: Stamp(0), supersedes: None };
    for (turn, restarts) in [(0, false), (0, true), (NameRight::MAX_TURN, false), (NameRight::MAX_TURN, true)] {
        // As long as the member list holds the forged successor as Down, the roster remembers it.
        survives(15 * SECOND, |simulation, [larry, gary, harry]| {
            let lives = alive(simulation, gary, |own| Identity { address: nowhere(), replica: FORGED, ..own });
            let successor = vec![entry(FORGED, "gary", 1, NameRight { turn, ..first })];
            for (from, to) in [(harry, [larry, gary]), (larry, [gary, harry])] {
                say(simulation, from, &to, &(NEWS, &lives));
                say(simulation, from, &to, &(ROSTER, &successor));
            }
            if restarts {
                simulation.restart(gary);
            }
        });
    }
}

/// They stayed for an hour, and one with the greatest length permanently: each second, it was reported as evicted.
#[test]
fn forged_members_are_forgotten() {
    survives(HOUR, |simulation, [larry, gary, harry]| {
        let forged = |number: u64, length| {
            let replica = ReplicaId(1_000 + number);
            entry(replica, &format!("n{number}"), length, NameRight::first(replica, Stamp(number)))
        };
        let before = malformed(simulation, larry);
        say(simulation, gary, &[larry], &(ROSTER, vec![forged(0, u32::MAX)]));
        assert_eq!(malformed(simulation, larry), before + 1);
        say(simulation, gary, &[larry], &(ROSTER, vec![forged(0, Admission::MAX_LENGTH)]));
        for datagram in 0..20 {
            let some: Vec<_> = (1..=40).map(|number| forged(40 * datagram + number, 1)).collect();
            say(simulation, gary, &[larry], &(ROSTER, some));
        }
        assert_eq!(simulation.engine(larry).unwrap().remembered(), 3 + 800);
        simulation.run_for(30 * SECOND);
        for node in [larry, gary, harry] {
            let evicted = simulation.events(node).iter().filter_map(|event| match event {
                Event::Evicted { replica, .. } => Some(*replica),
                _ => None,
            });
            let mut evicted: Vec<ReplicaId> = evicted.collect();
            let told = evicted.len();
            evicted.sort_unstable();
            evicted.dedup();
            assert_eq!(evicted.len(), told, "each is evicted once");
        }
    });
}

/// Former members are forgotten only when all members know of them, and a Down member does not. From 16,384 entries
/// on, no newcomer could decode the roster.
#[test]
fn many_process_starts_beside_a_down_member_leave_a_bounded_roster() {
    let mut simulation = Simulation::new(1);
    let [larry, gary, harry] = ["larry", "gary", "harry"].map(|name| simulation.add(NodeOptions::named(name)));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let down = simulation.store(harry).replica();
    simulation.kill(harry);
    simulation.run_for(5 * SECOND);
    // Whole processes would take minutes. This is what a sponsor tells of each: it was admitted, and has left.
    let left = |number: u64| {
        let replica = ReplicaId(1_000 + number);
        entry(replica, &format!("n{number}"), 2, NameRight::first(replica, Stamp(number)))
    };
    let remembered = |simulation: &Simulation, node| simulation.engine(node).unwrap().remembered();
    for datagram in 0..425 {
        let some: Vec<_> = (0..40).map(|number| left(40 * datagram + number)).collect();
        say(&mut simulation, gary, &[larry], &(ROSTER, &some));
        say(&mut simulation, larry, &[gary], &(ROSTER, &some));
        assert!(remembered(&simulation, larry) <= Roster::MAX_KEPT, "after {datagram} datagrams");
    }
    assert!([larry, gary].iter().all(|node| remembered(&simulation, *node) > 3_000), "the entries were not taken");
    let barry = simulation.add(NodeOptions::named("barry"));
    for _ in 0..3 {
        simulation.restart(barry);
        simulation.run_until(20 * SECOND, |now| now.converged(&[larry, gary, barry])).unwrap();
    }
    for node in [larry, gary, barry] {
        assert!(remembered(&simulation, node) <= Roster::MAX_KEPT);
        let is_evicted = |event: &Event| matches!(event, Event::Evicted { replica, .. } if *replica == down);
        assert!(!simulation.events(node).iter().any(is_evicted), "harry is still a member");
    }
}

/// 40,000 names in 554 KB took 45 MB, and no code freed them.
#[test]
fn invented_tables_are_bounded() {
    let (mut simulation, [larry, gary, _]) = cluster(1, HOUR);
    let barry = simulation.add(NodeOptions::named("barry"));
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    // A member refuses forged rows of its own, so the attacker writes as one that is gone.
    let author = simulation.store(barry).replica();
    simulation.kill(barry);
    simulation.run_for(20 * SECOND);
    let row = |number: u64| {
        let (dot, stamp) = (Dot { replica: author, seq: 1_000_000 + number }, Stamp::from_millis(1_000_000));
        let value = Some(Value::from(b"v"));
        let entry = Entry { dot, stamp, rank_time: stamp, rank_author: author, expires: None, value };
        let table = TableName::new(format!("t{number}")).unwrap();
        Row { table, key: RowKey::from(b"k"), entry, swallowed: Vec::new() }
    };
    let rows: Vec<Row> = (0..40_000).map(row).collect();
    Attacker::in_name_of(&simulation, gary).pushes(&mut simulation, larry, &rows);
    simulation.run_for(SECOND);
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    assert!(simulation.engine(larry).unwrap().stats().tables_refused > 35_000);
    simulation.add(NodeOptions::named("shemp"));
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    for node in simulation.alive() {
        let tables = simulation.store(node).stats().tables;
        assert!((1_500..1_800).contains(&tables), "{tables} tables at {node:?}");
    }
}

/// Digests at a high rate took a whole processor, and the node was suspected.
#[test]
fn a_flood_of_digests_is_cut() {
    survives(HOUR, |simulation, [larry, gary, _]| {
        let (digest, sent) = (Digest { context: 1, root: 2, owners: 3, departed: 4 }, Instant::from_nanos(1));
        let (answers, reports): (Option<(ReplicaId, Instant)>, Vec<StabilityReport>) = (None, Vec::new());
        let (base, tables): (Option<u64>, Vec<(TableName, u64)>) = (Some(0), Vec::new());
        let (wall_ms, known, roster, members, detailed) = (0_u64, 5_u64, 6_u64, 7_u64, false);
        let fields =
            (sent, answers, wall_ms, digest, known, roster, members, base, reports, tables, detailed, Versions::OURS);
        let seen = [larry, gary].map(|node| (node, simulation.events(node).len()));
        let attacker = Attacker::in_name_of(simulation, gary);
        (0..30_000).for_each(|_| attacker.says(simulation, larry, &(DIGEST, &fields)));
        simulation.run_for(5 * SECOND);
        let stats = simulation.engine(larry).unwrap().stats();
        assert!((29_500..29_600).contains(&stats.over_rate), "{stats:?}");
        for (node, seen) in seen {
            let is_accusation = |event: &Event| matches!(event, Event::Suspected { .. } | Event::Down { .. });
            assert!(!simulation.events(node)[seen..].iter().any(is_accusation), "seed {}", simulation.seed());
        }
    });
}
