//! What an engine does differently in a large cluster.

use std::collections::BTreeSet;

use super::*;
use crate::crdt::{DepartureProof, Dot};
use crate::engine::cluster_size::LARGE_CLUSTER_THRESHOLD;
use crate::engine::protocol::message::{DatagramMessage, StreamPurpose, kind};
use crate::id::NodeId;
use crate::membership::{Identity, MemberRecord, SwimState as Swim};
use crate::replication;
use crate::store::encode_owner_row_key;
use crate::time::Stamp;
use crate::wire::{self, Envelope};

const MS: std::time::Duration = std::time::Duration::from_millis(1);

pub(super) fn identity(replica: ReplicaId, number: u16) -> Identity {
    let node = NodeId::new(format!("node-{number}")).unwrap();
    Identity { address: ([10, 0, 0, 1], 5_000 + number).into(), node, replica, boot: 1, renewal: 0 }
}

fn record(replica: ReplicaId, number: u16, state: Swim) -> MemberRecord {
    MemberRecord { identity: identity(replica, number), incarnation: 0, state }
}

pub(super) fn at(ms: u32) -> Now {
    Now { instant: Instant::ZERO + MS * ms, wall_ms: NOW.wall_ms + u64::from(ms) }
}

pub(super) fn other_members(count: u16) -> impl Iterator<Item = (ReplicaId, u16)> {
    (0..count).map(|number| (ReplicaId(1_000 + u64::from(number)), number))
}

/// An engine with `count` other live members. If this node is ready, they are admitted.
pub(super) fn engine_with_members(count: u16, formed: bool) -> Engine {
    let mut engine = engine(formed);
    let records = other_members(count).map(|(replica, number)| record(replica, number, Swim::Alive)).collect();
    engine.members.swim.apply_records(NOW.instant, records);
    if formed {
        other_members(count)
            .for_each(|(replica, number)| engine.admit_to_roster(&identity(replica, number), DepartureProof::Left));
    }
    engine.handle(at(900), Input::StoreChanged);
    while engine.poll_output().is_some() {}
    engine
}

/// Lets one member go Down in each of the next eight milliseconds. Returns when
/// a status was published, and how many members were Down in the last one.
fn status_publish_times(engine: &mut Engine, count: u16) -> (Vec<u32>, usize) {
    let (mut moments, mut down) = (Vec::new(), 0);
    for ms in 0..30_u32 {
        let now = at(920 + ms);
        if let Some((replica, number)) = other_members(count).nth(ms as usize).filter(|_| ms < 8) {
            engine.members.swim.apply_records(now.instant, vec![record(replica, number, Swim::Down)]);
            engine.handle(now, Input::StoreChanged);
        }
        while engine.poll_timeout().is_some_and(|due| due <= now.instant) {
            engine.handle(now, Input::Deadline);
        }
        while let Some(output) = engine.poll_output() {
            if let Output::Status(status) = output {
                moments.push(ms);
                down = status.members.iter().filter(|member| member.liveness == Liveness::Down).count();
            }
        }
    }
    (moments, down)
}

#[test]
fn a_suspicion_recomputes_neither_members_nor_roles() {
    for (state, recomputes) in [(Swim::Suspect, false), (Swim::Down, true)] {
        // The pause has just begun, so what is to be recomputed is still marked.
        let mut engine = engine_with_members(40, true);
        engine.members.swim.apply_records(at(900).instant, vec![record(ReplicaId(1_000), 0, state)]);
        engine.handle(at(900), Input::StoreChanged);
        assert!(engine.cx.status.dirty, "the status shows {state:?}");
        assert_eq!([engine.members.stale, engine.system.has_unprocessed_changes()], [recomputes; 2], "{state:?}");
    }
}

#[test]
fn under_backoff_one_status_shows_many_suspicions() {
    let mut engine = engine_with_members(40, true);
    engine.backoff.update_from_joins(at(900).instant, 32, 400);
    let mut suspects = Vec::new();
    for (replica, number) in other_members(12) {
        let now = at(920 + 20 * u32::from(number));
        engine.members.swim.apply_records(now.instant, vec![record(replica, number, Swim::Suspect)]);
        engine.handle(now, Input::StoreChanged);
        for output in engine.cx.take_outputs() {
            if let Output::Status(status) = output {
                suspects.push(status.members.iter().filter(|member| member.liveness == Liveness::Suspect).count());
            }
        }
    }
    assert_eq!(suspects, [11]);
}

#[test]
fn only_a_large_cluster_processes_changes_in_batches() {
    let few = status_publish_times(&mut engine_with_members(12, true), 12);
    assert_eq!(few, ((0..8).collect(), 8));
    // A pause lasts 150 µs for each live member.
    let (moments, down) = status_publish_times(&mut engine_with_members(40, true), 40);
    assert_eq!((moments, down), (vec![0, 6, 11], 8), "the first at once, the last after the pause");
}

fn deliver_joiner_row(engine: &mut Engine) -> Dot {
    let row = row("@members", OUTSIDER, &encode_owner_row_key(OUTSIDER, b""));
    let dot = row.entry.dot;
    let envelope = Envelope { kind: kind::ROWS, cluster: wire::cluster_name_hash("parking"), sender: OUTSIDER };
    let bytes = wire::finish_datagram(replication::pack_rows_unbounded([&row], envelope.begin_datagram()));
    engine.handle(at(910), Input::Datagram { from: ([10, 0, 0, 1], 9).into(), bytes });
    dot
}

#[test]
fn rows_that_overtake_an_admission_wait_for_it() {
    for others in [4, 40] {
        let mut engine = engine_with_members(others, true);
        engine.members.eager_to_all = 16;
        let joiner = identity(OUTSIDER, 999);
        engine.members.swim.apply_records(NOW.instant, vec![record(OUTSIDER, 999, Swim::Alive)]);
        let dot = deliver_joiner_row(&mut engine);
        assert!(!engine.cx.store.knows(dot) && engine.cx.stats.outside_roster == 0, "{others}");
        engine.admit_to_roster(&joiner, DepartureProof::Left);
        assert!(engine.cx.store.knows(dot), "{others}");
        assert!(engine.replication.gossip.rows_to_forward.is_empty(), "no member forwards a declaration");
    }
}

#[test]
fn rows_of_a_joiner_known_only_by_its_beacon_wait_for_its_admission() {
    let mut engine = engine_with_members(40, true);
    let joiner = identity(OUTSIDER, 999);
    engine.handle(at(905), Input::Beacon { address: joiner.address, replica: OUTSIDER });
    let dot = deliver_joiner_row(&mut engine);
    assert!(!engine.cx.store.knows(dot) && engine.cx.stats.outside_roster == 0);
    engine.admit_to_roster(&joiner, DepartureProof::Left);
    assert!(engine.cx.store.knows(dot));
}

#[test]
fn only_in_a_large_cluster_few_members_answer_a_beacon() {
    let answers = |count: usize| {
        let mut engine = engine_with_members(u16::try_from(count).unwrap(), true);
        for number in 0..40_u16 {
            let address = ([10, 0, 0, 2], 6_000 + number).into();
            engine.handle(at(910), Input::Beacon { address, replica: ReplicaId(5_000 + u64::from(number)) });
        }
        let outputs = std::iter::from_fn(|| engine.poll_output());
        outputs.filter(|output| matches!(output, Output::Datagram { to, .. } if to.port() >= 6_000)).count()
    };
    assert_eq!(answers(LARGE_CLUSTER_THRESHOLD), 40);
    let few = answers(80);
    assert!((1..=15).contains(&few), "about one in ten, and not {few} of 40");
}

#[test]
fn rows_that_arrive_during_the_initial_sync_wait_for_its_end() {
    for others in [4, 40] {
        let mut engine = engine_with_members(others, false);
        let row = row("cars", PEER, b"key");
        let envelope = Envelope { kind: kind::ROWS, cluster: wire::cluster_name_hash("parking"), sender: PEER };
        let bytes = wire::finish_datagram(replication::pack_rows_unbounded([&row], envelope.begin_datagram()));
        engine.handle(at(910), Input::Datagram { from: gary().address, bytes });
        // A change that also concerns this node.
        let mut change = engine.members.admission_delta(&engine.cx, &identity(OUTSIDER, 999), DepartureProof::Left);
        change.join(&engine.members.roster.subset_for_replicas([OWN]));
        engine.merge_roster_if_new(Some(PEER), &change);
        assert!(engine.members.roster.is_admitted(OUTSIDER));
        assert!(!engine.cx.store.knows(row.entry.dot) && engine.cx.stats.outside_roster == 0, "{others}");
        engine.become_member(false);
        assert!(engine.cx.store.knows(row.entry.dot), "{others}");
    }
}

#[test]
fn rows_of_unknown_and_evicted_nodes_are_not_kept() {
    let mut engine = engine_with_members(40, true);
    let dot = deliver_joiner_row(&mut engine);
    engine.members.swim.apply_records(NOW.instant, vec![record(OUTSIDER, 999, Swim::Alive)]);
    engine.admit_to_roster(&identity(OUTSIDER, 999), DepartureProof::Left);
    engine.evict_from_roster(OUTSIDER, EvictionReason::Forgotten);
    deliver_joiner_row(&mut engine);
    assert_eq!(engine.cx.stats.outside_roster, 2);
    engine.members.roster.readmit(OUTSIDER);
    engine.replication.merge_rows_of_newly_admitted(
        &mut engine.cx,
        &engine.members,
        &mut engine.system,
        &engine.view,
        &[OUTSIDER],
    );
    assert!(!engine.cx.store.knows(dot));
}

#[test]
fn rows_that_wait_for_an_admission_are_bounded_and_expire() {
    let mut engine = engine_with_members(40, true);
    engine.members.swim.apply_records(NOW.instant, vec![record(OUTSIDER, 999, Swim::Alive)]);
    for _ in 0..2_000 {
        deliver_joiner_row(&mut engine);
    }
    assert_eq!(engine.cx.stats.outside_roster, 2_000 - 1_024);
    engine.handle(at(3_000), Input::Deadline);
    engine.admit_to_roster(&identity(OUTSIDER, 999), DepartureProof::Left);
    assert!(!engine.cx.store.knows(Dot { replica: OUTSIDER, seq: 1 }), "forgotten with the housekeeping");
}

/// The addresses that a joining node asks between `from` and `to`, in milliseconds, if every member refuses it at once.
fn join_request_targets(engine: &mut Engine, from: u32, to: u32) -> Vec<std::net::SocketAddr> {
    let mut asked = Vec::new();
    for ms in from..to {
        for _ in 0..10 {
            while let Some(output) = engine.poll_output() {
                let Output::Connect { stream, to } = output else { continue };
                if engine.streams.open.get(&stream).is_some_and(|open| open.purpose == StreamPurpose::Join) {
                    asked.push(to);
                    engine.handle(at(ms), Input::ConnectFailed { stream, refused: true });
                }
            }
            if engine.poll_timeout().is_some_and(|due| due <= at(ms).instant) {
                engine.handle(at(ms), Input::Deadline);
            }
        }
    }
    asked
}

#[test]
fn a_joiner_to_a_large_cluster_asks_few_members_at_a_time() {
    let mut engine = engine_with_members(40, false);
    let first = join_request_targets(&mut engine, 901, 950).len();
    assert!((1..=8).contains(&first), "asked {first}");
    let next = join_request_targets(&mut engine, 950, 1_000).len();
    assert!((1..=8).contains(&next), "and then {next}");
    let few = join_request_targets(
        &mut engine_with_members(u16::try_from(LARGE_CLUSTER_THRESHOLD).unwrap(), false),
        901,
        950,
    )
    .len();
    assert!(few >= LARGE_CLUSTER_THRESHOLD - 1, "of few, all: {few}");
}

#[test]
fn a_joiner_does_not_pass_on_the_roster_that_it_receives() {
    let told = |formed: bool| {
        let mut engine = engine_with_members(40, formed);
        let mut roster = engine.members.roster.clone();
        // The 40 live members, and 20 that this node does not know yet.
        other_members(60).for_each(|(replica, number)| {
            let joiner = identity(replica, number);
            let name_right = roster.name_right_for_admission(
                joiner.replica,
                &joiner.node,
                DepartureProof::Left,
                Stamp::from_millis(5),
            );
            roster.admit(joiner.replica, joiner.node, name_right);
        });
        engine.merge_roster_if_new(None, &roster);
        std::iter::from_fn(|| engine.poll_output()).filter(|output| matches!(output, Output::Datagram { .. })).count()
    };
    assert!(told(true) >= 40, "others of this cluster know nothing of those whom it meets");
    assert_eq!(told(false), 0);
}

#[test]
fn the_sets_of_members_are_the_same_during_a_pause_and_after_it() {
    let mut engine = engine_with_members(40, true);
    let members = &mut engine.members;
    let sets = |members: &Members| {
        let set = |list: &[ReplicaId]| list.iter().copied().collect::<BTreeSet<_>>();
        (
            members.live_roster_peers().clone(),
            set(members.live_roster_peers_unordered()),
            set(members.live_peers_incl_unadmitted()),
            members.down_or_unknown_roster_peers().clone(),
            members.hubs().to_vec(),
        )
    };
    let hub = *members.hubs().iter().find(|hub| **hub != OWN).unwrap();
    let number = u16::try_from(hub.0 - 1_000).unwrap();
    for changed in [record(hub, number, Swim::Down), record(OUTSIDER, 999, Swim::Alive)] {
        let replica = changed.identity.replica;
        members.swim.apply_records(at(920).instant, vec![changed]);
        members.update_derived_sets_for(replica);
        let during = sets(members);
        members.rebuild_derived_sets();
        assert_eq!(during, sets(members));
    }
    let evicted = members.hubs()[1];
    members.roster.evict(evicted);
    members.update_derived_sets_for(evicted);
    let during = sets(members);
    members.rebuild_derived_sets();
    assert_eq!(during, sets(members));
}

#[test]
fn one_datagram_brings_the_admission_of_a_joiner_and_its_address() {
    let mut contact_node = engine_with_members(12, true);
    // The joining node has answered the contact node.
    let joiner = record(OUTSIDER, 999, Swim::Alive);
    contact_node.members.swim.apply_records(NOW.instant, vec![joiner.clone()]);
    let stream = say_hello(&mut contact_node, &joiner.identity);
    contact_node.cx.take_outputs();
    request_rows(&mut contact_node, stream);
    let sent: Vec<_> = std::iter::from_fn(|| contact_node.poll_output())
        .filter_map(|output| if let Output::Datagram { bytes, .. } = output { Some(bytes) } else { None })
        .collect();
    assert_eq!(sent.len(), 12);
    for bytes in sent {
        let (_, body) = Envelope::parse_datagram(&bytes).unwrap();
        let message = wire::decode(body).unwrap();
        let DatagramMessage::JoinerAdmitted(roster, named) = message else { panic!("{message:?}") };
        assert!(roster.is_admitted(OUTSIDER) && *named == joiner);
    }
}

/// The roster in a request includes that of the responder, also if it comes from another island.
#[test]
fn admissions_from_a_session_are_passed_on_only_if_an_island_brings_them() {
    for (peer, is_in_burst, datagrams) in [(ReplicaId(1_000), false, 0), (OUTSIDER, false, 20), (OUTSIDER, true, 0)] {
        let mut engine = engine_with_members(20, true);
        if is_in_burst {
            engine.handle(at(1_000), Input::StoreChanged);
            engine.cx.take_outputs();
            engine.cx.coalescer.on_members_joined(at(1_000).instant, 3);
        }
        let mut theirs = engine.members.roster.clone();
        theirs.join(&engine.members.admission_delta(&engine.cx, &identity(OUTSIDER, 99), DepartureProof::Left));
        engine.merge_peer_membership(StreamId(0), peer, Some(theirs), None);
        assert!(engine.members.roster.is_admitted(OUTSIDER));
        let sent = engine.cx.take_outputs().into_iter().filter(|output| matches!(output, Output::Datagram { .. }));
        assert_eq!(sent.count(), datagrams, "from {peer}, burst: {is_in_burst}");
    }
}

#[test]
fn a_node_that_learns_of_its_eviction_tells_all_that_it_is_back() {
    let mut engine = engine_with_members(20, true);
    let mut theirs = engine.members.roster.clone();
    theirs.join(&engine.members.eviction_delta(OWN).unwrap());
    engine.merge_peer_membership(StreamId(0), ReplicaId(1_000), Some(theirs), None);
    assert_eq!(engine.cx.take_outputs().iter().filter(|output| matches!(output, Output::Datagram { .. })).count(), 20);
}
