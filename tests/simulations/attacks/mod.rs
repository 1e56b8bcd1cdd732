//! Attacks by a sender without a key: it knows the format of datagrams, the name of the cluster and the ids of its
//! members. After each attack the cluster is as before: the same views and digests, nothing more is stored, and
//! joining nodes join.

mod members;
mod rows;

use std::net::SocketAddr;
use std::time::Duration;

use serde::Serialize;
use unisono::internal::crdt::{Dot, Entry, NodeNamePrecedence, Roster, RosterEntry, Value};
use unisono::internal::engine::{Event, Timing};
use unisono::internal::membership::{Identity, MemberRecord, SwimState};
use unisono::internal::store::{Digest, Row, RowKey, StabilityReport, TableName, encode_owner_row_key};
use unisono::internal::testkit::Attacker;
use unisono::internal::time::{Instant, MAX_ACCEPTED_PEER_TIME_MS, Stamp};
use unisono::internal::wire::Versions;
use unisono::role::PartitionPolicy;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};
use unisono::{NodeId, ReplicaId, RoleSpec};

use crate::workloads::{HOUR, SECOND};

/// The numbers of messages between engines, as in `src/engine/protocol/message.rs`.
const DIGEST: u32 = 0;
const ROSTER: u32 = 2;
const NEWS: u32 = 3;
const LEAVE: u32 = 8;

/// A replica that does not exist.
const FORGED_REPLICA: ReplicaId = ReplicaId(99);

/// A time after the start of all nodes, in milliseconds since 1970.
const FUTURE_MS: u64 = 1_900_000_000_000;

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
fn retained_state(simulation: &Simulation, node: NodeIndex) -> (usize, u64, usize) {
    let store = simulation.store(node);
    let tables = store.tables().into_iter().filter(|table| !table.is_reserved()).count();
    (tables, store.stats().live, simulation.engine(node).map_or(0, |engine| engine.remembered()))
}

/// Runs an attack, and requires that the cluster is as before within a minute, and that a joining node joins.
fn assert_survives(forgets: Duration, attack: impl Fn(&mut Simulation, [NodeIndex; 3])) {
    for seed in 0..5 {
        let (mut simulation, nodes) = cluster(seed, forgets);
        let all = |simulation: &Simulation| nodes.map(|node| retained_state(simulation, node));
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
fn send_forged_message(simulation: &mut Simulation, from: NodeIndex, to: &[NodeIndex], message: &impl Serialize) {
    let attacker = Attacker::in_name_of(simulation, from);
    to.iter().for_each(|node| attacker.says(simulation, *node, message));
    simulation.run_for(Duration::from_millis(1));
}

/// An address without a host.
fn unused_address() -> SocketAddr {
    ([192, 0, 2, 1], 9).into()
}

/// The record of a live process, made from that of a node.
fn alive_record(
    simulation: &Simulation,
    node: NodeIndex,
    change: impl FnOnce(Identity) -> Identity,
) -> Vec<MemberRecord> {
    let status = simulation.status(node).unwrap();
    let own = status.members.iter().find(|member| member.node == simulation.name(node)).unwrap();
    let (address, node, replica) = (own.address, own.node.clone(), own.replica);
    let identity = change(Identity { address, node, replica, boot: FUTURE_MS, renewal: 0 });
    vec![MemberRecord { identity, incarnation: 0, state: SwimState::Alive }]
}

fn entry(replica: ReplicaId, node: &str, length: u32, name_right: NodeNamePrecedence) -> (ReplicaId, RosterEntry) {
    (replica, RosterEntry { length, node: NodeId::new(node).unwrap(), name_right })
}

fn row(table: &str, dot: Dot) -> Row {
    let (stamp, value) = (Stamp::from_millis(1_000_000), Some(Value::from(b"v")));
    let entry = Entry { dot, stamp, rank_time: stamp, rank_author: dot.replica, expires: None, value };
    Row { table: TableName::new(table).unwrap(), key: RowKey::from(b"k"), entry, replaced_seqs: Vec::new() }
}

/// A digest that differs from that of any node.
fn mismatching_digest(
    answers: Option<(ReplicaId, Instant)>,
    wall_ms: u64,
    reports: Vec<StabilityReport>,
) -> impl Serialize {
    let (digest, sent) = (Digest { context: 1, root: 2, owners: 3, departed: 4 }, Instant::from_nanos(1));
    let (base, tables): (Option<u64>, Vec<(TableName, u64)>) = (Some(0), Vec::new());
    let (known, roster, members, detailed) = (5_u64, 6_u64, 7_u64, false);
    (DIGEST, (sent, answers, wall_ms, digest, known, roster, members, base, reports, tables, detailed, Versions::OURS))
}
