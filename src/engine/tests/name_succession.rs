//! What a contact node does with a joining node whose name is in use.

use super::*;
use std::time::Duration;

use crate::crdt::{CausalContext, DepartureProof, NodeNamePrecedence, Roster, SupersededReplica};
use crate::engine::EvictionReason;
use crate::engine::admission::name_succession::NameAvailability;
use crate::engine::admission::name_succession::name_availability;
use crate::engine::protocol::message::{
    DatagramMessage, Hello, HelloRefusal, PullRequesterState, StreamMessage, StreamPurpose, encode_message_frame, kind,
};
use crate::membership::Identity;
use crate::wire::{self, Envelope, Versions};

/// A third member, which may relay liveness probes.
const RELAY: ReplicaId = ReplicaId(4);

/// An engine that holds gary as alive and as the holder of the name `gary`. If `others` is set, it knows mary, too.
fn contact_node_engine(others: bool) -> Engine {
    let mut engine = engine(true);
    let relay = identity("mary", RELAY, 4_874);
    let known = [Some(gary()), others.then_some(relay.clone())];
    for identity in known.into_iter().flatten() {
        engine.members.swim.apply_records(NOW.instant, vec![alive_record(identity)]);
    }
    if others {
        engine.admit_to_roster(&relay, DepartureProof::Left);
    }
    engine.handle(NOW, Input::StoreChanged);
    while engine.poll_output().is_some() {}
    engine
}

/// Lets a joining node with gary's name ask to join. Returns its stream and the outputs.
fn request_join(engine: &mut Engine) -> (StreamId, Vec<Output>) {
    let identity = identity("gary", OUTSIDER, 4_873);
    let (stream, from) = (StreamId(101), identity.address);
    let (spoken, cluster) = (Versions::OURS, "parking".to_owned());
    let hello = Hello {
        common_versions: spoken,
        cluster,
        identity,
        purpose: StreamPurpose::Join,
        roster_fingerprint: 0,
        members_fingerprint: 0,
    };
    engine.handle(NOW, Input::Accepted { stream, from });
    engine.handle(NOW, Input::Frame { stream, bytes: first_frame(&StreamMessage::Hello(Box::new(hello))) });
    (stream, std::iter::from_fn(|| engine.poll_output()).collect())
}

/// The answer to the joining node, if there is one.
pub(super) fn answer_to_joiner(outputs: &[Output], joiner: StreamId) -> Option<StreamMessage> {
    outputs.iter().find_map(|output| match output {
        Output::Frame { stream, bytes } if *stream == joiner => {
            let (front, rest) = wire::verify_first_frame(bytes).ok()?;
            (front.kind == kind::MESSAGE).then(|| wire::decode(rest).unwrap())
        }
        _ => None,
    })
}

fn deliver_message(engine: &mut Engine, now: Now, from: &Identity, message: &DatagramMessage) {
    let envelope = Envelope { kind: kind::MESSAGE, cluster: wire::cluster_name_hash("parking"), sender: from.replica };
    let bytes = wire::finish_datagram(wire::encode_append(envelope.begin_datagram(), message));
    engine.handle(now, Input::Datagram { from: from.address, bytes });
}

/// As [`deliver_message`], and returns the outputs.
fn deliver_and_drain(engine: &mut Engine, now: Now, from: &Identity, message: &DatagramMessage) -> Vec<Output> {
    deliver_message(engine, now, from, message);
    std::iter::from_fn(|| engine.poll_output()).collect()
}

/// Handles the engine's deadlines up to `until`. Returns the outputs.
fn run_until(engine: &mut Engine, until: Now) -> Vec<Output> {
    let mut outputs = Vec::new();
    let mut now = NOW;
    while let Some(due) = engine.poll_timeout().filter(|due| *due <= until.instant) {
        now.instant = now.instant.max(due);
        engine.handle(now, Input::Deadline);
        outputs.extend(std::iter::from_fn(|| engine.poll_output()));
    }
    engine.handle(until, Input::Deadline);
    outputs.extend(std::iter::from_fn(|| engine.poll_output()));
    outputs
}

/// The control messages among the outputs, with their receivers.
pub(super) fn sent_messages(outputs: &[Output]) -> impl Iterator<Item = (std::net::SocketAddr, DatagramMessage)> {
    outputs.iter().filter_map(|output| match output {
        Output::Datagram { to, bytes } => {
            let (front, rest) = wire::verify_datagram(bytes).ok()?;
            let (envelope, body) = Envelope::parse_after_preamble(front.kind, rest).ok()?;
            (envelope.kind == kind::MESSAGE).then(|| (*to, wire::decode(body).unwrap()))
        }
        _ => None,
    })
}

fn liveness_probe_targets(outputs: &[Output]) -> Vec<std::net::SocketAddr> {
    let liveness_probe = |(to, message)| {
        matches!(message, DatagramMessage::LivenessProbe { target: PEER, requester: OWN, .. }).then_some(to)
    };
    let mut liveness_probes_sent: Vec<_> = sent_messages(outputs).filter_map(liveness_probe).collect();
    liveness_probes_sent.sort_unstable();
    liveness_probes_sent
}

fn probe_stream(outputs: &[Output]) -> StreamId {
    let opened = |output: &Output| match output {
        Output::Connect { stream, to } if *to == gary().address => Some(*stream),
        _ => None,
    };
    outputs.iter().rev().find_map(opened).unwrap()
}

fn is_refused_for_name(control: Option<StreamMessage>) -> bool {
    matches!(control, Some(StreamMessage::Refuse(HelloRefusal::NameTaken(keeper))) if *keeper == gary())
}

/// Lets the joining node answer the welcome. Returns the proof by which it was admitted.
fn complete_admission(engine: &mut Engine, now: Now, stream: StreamId) -> Option<SupersededReplica> {
    let (knows, have) =
        (engine.members.roster.fingerprint(), Box::new(PullRequesterState::Context(CausalContext::default())));
    let bytes = encode_message_frame(&StreamMessage::Pull {
        roster: None,
        members: None,
        roster_fingerprint: knows,
        have,
        pushing_authors: Vec::new(),
    });
    engine.handle(now, Input::Frame { stream, bytes });
    engine.members.roster.get(OUTSIDER).filter(|_| engine.members.roster.is_admitted(OUTSIDER))?.name_right.supersedes
}

#[test]
fn a_holder_that_answers_a_datagram_keeps_its_name() {
    for straight in [true, false] {
        let mut engine = contact_node_engine(true);
        let (joiner, outputs) = request_join(&mut engine);
        assert_eq!(answer_to_joiner(&outputs, joiner), None, "it waits");
        assert_eq!(
            liveness_probe_targets(&outputs),
            [gary().address, ([127, 0, 0, 1], 4_874).into()],
            "straight and over another"
        );
        let from = if straight { gary() } else { identity("mary", RELAY, 4_874) };
        let here = |sent| DatagramMessage::LivenessAck { target: Box::new(gary()), requester: OWN, sent, stays: true };
        let late =
            deliver_and_drain(&mut engine, now_plus_millis(20), &from, &here(NOW.instant + Duration::from_millis(1)));
        assert_eq!(answer_to_joiner(&late, joiner), None, "an answer to another question");
        let outputs = deliver_and_drain(&mut engine, now_plus_millis(20), &from, &here(NOW.instant));
        assert!(is_refused_for_name(answer_to_joiner(&outputs, joiner)));
        assert!(engine.members.roster.is_admitted(PEER) && engine.members.roster.get(OUTSIDER).is_none());
    }
}

#[test]
fn a_holder_that_answers_a_stream_keeps_its_name() {
    let mut engine = contact_node_engine(true);
    let (joiner, outputs) = request_join(&mut engine);
    let stream = probe_stream(&outputs);
    engine.handle(now_plus_millis(10), Input::Connected { stream });
    let welcome = StreamMessage::Welcome {
        identity: Box::new(gary()),
        roster: None,
        members: None,
        common_versions: Versions::OURS,
    };
    engine.handle(now_plus_millis(20), Input::Frame { stream, bytes: first_frame(&welcome) });
    let outputs: Vec<_> = std::iter::from_fn(|| engine.poll_output()).collect();
    assert!(is_refused_for_name(answer_to_joiner(&outputs, joiner)));
    assert!(outputs.iter().any(|output| matches!(output, Output::Close { stream: closed } if *closed == stream)));
}

#[test]
fn a_joiner_waits_for_a_holder_that_leaves() {
    let mut engine = contact_node_engine(true);
    let (joiner, _) = request_join(&mut engine);
    let here =
        DatagramMessage::LivenessAck { target: Box::new(gary()), requester: OWN, sent: NOW.instant, stays: false };
    let outputs = deliver_and_drain(&mut engine, now_plus_millis(20), &gary(), &here);
    assert_eq!(answer_to_joiner(&outputs, joiner), Some(StreamMessage::Refuse(HelloRefusal::Busy)));
}

#[test]
fn silence_or_a_refused_stream_proves_that_a_holder_is_gone() {
    type Happens = fn(&mut Engine, StreamId);
    let nothing: Happens = |_, _| {};
    let refused: Happens = |engine, stream| engine.handle(NOW, Input::ConnectFailed { stream, refused: true });
    let failed: Happens = |engine, stream| engine.handle(NOW, Input::ConnectFailed { stream, refused: false });
    let other: Happens = |engine, stream| {
        let identity = Box::new(identity("someone", ReplicaId(9), 4_872));
        let welcome = StreamMessage::Welcome { identity, roster: None, members: None, common_versions: Versions::OURS };
        engine.handle(NOW, Input::Connected { stream });
        engine.handle(NOW, Input::Frame { stream, bytes: first_frame(&welcome) });
    };
    let down: Happens = |engine, _| {
        engine.members.swim.declare_down(NOW.instant, PEER).unwrap();
        engine.handle(NOW, Input::StoreChanged);
    };
    let left: Happens = |engine, _| deliver_message(engine, NOW, &gary(), &DatagramMessage::Leave);
    let cases = [
        ("nothing comes", nothing, true, 500, DepartureProof::Silent),
        ("no connection", failed, true, 500, DepartureProof::Silent),
        ("refused, and others knock", refused, true, 200, DepartureProof::Refused),
        ("refused, with no other to ask", refused, false, 0, DepartureProof::Refused),
        ("another process is there", other, true, 0, DepartureProof::Replaced),
        ("found Down", down, true, 0, DepartureProof::Down),
        ("it left", left, true, 0, DepartureProof::Left),
    ];
    for (case, happens, others, millis, proof) in cases {
        let mut engine = contact_node_engine(others);
        let (joiner, mut outputs) = request_join(&mut engine);
        assert_eq!(answer_to_joiner(&outputs, joiner), None, "{case}");
        let stream = probe_stream(&outputs);
        happens(&mut engine, stream);
        outputs = std::iter::from_fn(|| engine.poll_output()).collect();
        if millis > 0 {
            outputs.extend(run_until(&mut engine, now_plus_millis(millis - 1)));
            assert_eq!(answer_to_joiner(&outputs, joiner), None, "{case}");
            let early = liveness_probe_targets(&outputs).len() as u64;
            assert_eq!(early, 2 * ((millis - 1) / 100), "{case}: knocks");
            outputs = run_until(&mut engine, now_plus_millis(millis));
        }
        let answer = answer_to_joiner(&outputs, joiner);
        assert!(matches!(answer, Some(StreamMessage::Welcome { .. })), "{case}: {answer:?}");
        let superseded = complete_admission(&mut engine, now_plus_millis(millis), joiner);
        assert_eq!(superseded, Some(SupersededReplica { run: PEER, proof }), "{case}");
        assert!(!engine.members.roster.is_admitted(PEER), "{case}");
    }
}

#[test]
fn a_joiner_does_not_wait_for_a_holder_that_is_down() {
    let mut engine = contact_node_engine(true);
    engine.members.swim.declare_down(NOW.instant, PEER).unwrap();
    engine.handle(NOW, Input::StoreChanged);
    let (joiner, outputs) = request_join(&mut engine);
    assert!(matches!(answer_to_joiner(&outputs, joiner), Some(StreamMessage::Welcome { .. })));
}

/// The member list forgets Down members, and has no joining node that has not answered yet.
#[test]
fn a_holder_that_is_not_listed_is_checked_at_first() {
    let mut engine = engine(true);
    engine.members.silent_since.insert(PEER, NOW.instant);
    for (millis, name) in [
        (1_999, NameAvailability::NeedsCheck(PEER)),
        (2_000, NameAvailability::Free(Some((PEER, DepartureProof::Down)))),
    ] {
        let joiner = identity("gary", OUTSIDER, 4_873);
        engine.cx.now = now_plus_millis(millis);
        assert_eq!(name_availability(&engine.cx, &engine.members, &joiner, None), name, "after {millis} ms");
    }
}

/// Of two replicas at one address, only the later one lives. But messages of the earlier one may arrive after its end.
#[test]
fn of_two_replicas_at_one_address_the_live_one_has_the_name() {
    for joiner_answers in [true, false] {
        let mut engine = contact_node_engine(true);
        let address = identity("gary", OUTSIDER, 4_873).address;
        let holder = Identity { replica: PEER, ..identity("gary", OUTSIDER, 4_873) };
        engine.members.swim.apply_records(NOW.instant, vec![alive_record(holder)]);
        engine.handle(NOW, Input::StoreChanged);
        while engine.poll_output().is_some() {}
        let (joiner, outputs) = request_join(&mut engine);
        assert_eq!(answer_to_joiner(&outputs, joiner), None, "it waits");
        let connect = |output: &Output| match output {
            Output::Connect { stream, to } if *to == address => Some(*stream),
            _ => None,
        };
        let stream = outputs.iter().find_map(connect).unwrap();
        let who = if joiner_answers { OUTSIDER } else { PEER };
        let identity = Box::new(identity("gary", who, 4_873));
        let welcome = StreamMessage::Welcome { identity, roster: None, members: None, common_versions: Versions::OURS };
        engine.handle(now_plus_millis(1), Input::Connected { stream });
        engine.handle(now_plus_millis(1), Input::Frame { stream, bytes: first_frame(&welcome) });
        let outputs: Vec<_> = std::iter::from_fn(|| engine.poll_output()).collect();
        match answer_to_joiner(&outputs, joiner) {
            Some(StreamMessage::Welcome { .. }) => assert!(joiner_answers),
            Some(StreamMessage::Refuse(HelloRefusal::NameTaken(_))) => assert!(!joiner_answers),
            other => panic!("joining node answers: {joiner_answers}, {other:?}"),
        }
    }
}

/// The name right of a replica that superseded larry.
fn successor_of_larry(engine: &Engine) -> NodeNamePrecedence {
    engine.members.roster.name_right_for_admission(
        OUTSIDER,
        &larry().node,
        DepartureProof::Silent,
        Stamp::from_millis(5),
    )
}

/// A roster that says that [`OUTSIDER`] was admitted as a replica of `node`.
fn roster_admitting(node: &NodeId, name_right: NodeNamePrecedence) -> Roster {
    let mut roster = Roster::new();
    roster.admit(OUTSIDER, node.clone(), name_right);
    roster
}

/// As after a partition or a suspension: this node learns of its successor
/// in the roster before it receives anything from the successor itself.
#[test]
fn a_superseded_replica_gives_way_only_to_a_live_successor() {
    for lives in [true, false] {
        let mut engine = contact_node_engine(true);
        let heir = identity("larry", OUTSIDER, 4_879);
        let name_right = successor_of_larry(&engine);
        let relay = identity("mary", RELAY, 4_874);
        deliver_and_drain(
            &mut engine,
            NOW,
            &relay,
            &DatagramMessage::RosterDelta(roster_admitting(&heir.node, name_right)),
        );
        assert!(
            engine.members.roster.is_admitted(OWN) && engine.cx.has_joined_or_founded_cluster(),
            "nothing is known of the other yet"
        );
        if lives {
            let here = DatagramMessage::LivenessAck {
                target: Box::new(heir.clone()),
                requester: OWN,
                sent: NOW.instant,
                stays: true,
            };
            let outputs = deliver_and_drain(&mut engine, now_plus_millis(20), &relay, &here);
            let node = heir.node;
            let other = heir.replica;
            let address = heir.address;
            let told = Event::NameTaken { node, other, address, keeps: false };
            assert!(outputs.iter().any(|output| matches!(output, Output::Event(event) if *event == told)));
            assert!(engine.cx.has_left_or_been_replaced());
            assert_eq!(engine.status().name_taken_by, Some(address));
        } else {
            run_until(&mut engine, now_plus_millis(499));
            assert_eq!(engine.members.roster.get(OUTSIDER), None);
            run_until(&mut engine, now_plus_millis(500));
            assert!(engine.members.roster.is_admitted(OWN) && engine.cx.has_joined_or_founded_cluster());
            let name_right = engine.members.roster.get(OWN).unwrap().name_right;
            assert_eq!(name_right.supersedes, Some(SupersededReplica { run: OUTSIDER, proof: DepartureProof::Silent }));
            // Meanwhile, the others may have collected tombstones of rows that it still holds, and the other way round.
            assert_eq!(engine.members.roster.get(OWN).unwrap().length, 3, "others take it for an island");
            assert!(engine.replication.needs_bucket_repair.contains(&RELAY), "it takes others for one");
        }
    }
}

/// Both the member list and the roster may be forged. Only an answer proves that there is a successor.
#[test]
fn a_replica_keeps_its_name_until_its_successor_answers() {
    let mut engine = contact_node_engine(true);
    let heir = identity("larry", OUTSIDER, 4_879);
    let relay = identity("mary", RELAY, 4_874);
    let roster = roster_admitting(&heir.node, successor_of_larry(&engine));
    deliver_and_drain(&mut engine, NOW, &relay, &DatagramMessage::RosterDelta(roster));
    for step in 1..=50_u16 {
        let now = now_plus_millis(100 * u64::from(step));
        let refuted = MemberRecord { incarnation: step, ..alive_record(heir.clone()) };
        engine.members.swim.apply_records(now.instant, vec![refuted]);
        engine.handle(now, Input::Deadline);
        assert!(engine.members.roster.is_admitted(OWN) && !engine.cx.has_left_or_been_replaced(), "step {step}");
    }
    engine.members.swim.declare_down(now_plus_millis(5_000).instant, OUTSIDER).unwrap();
    engine.handle(now_plus_millis(5_000), Input::StoreChanged);
    let name_right = engine.members.roster.get(OWN).unwrap().name_right;
    assert_eq!(name_right.supersedes, Some(SupersededReplica { run: OUTSIDER, proof: DepartureProof::Down }));
    assert!(engine.members.roster.is_admitted(OWN) && engine.cx.has_joined_or_founded_cluster());
}

/// The first roster gives the name right to a replica of another node. The second one changes the node.
#[test]
fn two_forged_rosters_do_not_take_a_name_without_proof() {
    let mut engine = contact_node_engine(true);
    engine.members.swim.apply_records(NOW.instant, vec![alive_record(identity("larry", OUTSIDER, 4_879))]);
    let relay = identity("mary", RELAY, 4_874);
    let ahead = successor_of_larry(&engine);
    let behind = NodeNamePrecedence::for_first_holder(OUTSIDER, Stamp::from_millis(2 * NOW.wall_ms));
    for (node, name_right) in [("adam", ahead), ("larry", behind)] {
        let roster = roster_admitting(&NodeId::new(node).unwrap(), name_right);
        deliver_and_drain(&mut engine, NOW, &relay, &DatagramMessage::RosterDelta(roster));
        assert!(engine.members.roster.is_admitted(OWN) && !engine.cx.has_left_or_been_replaced(), "{node}");
    }
}

/// Each check sends datagrams to members, and each forged roster names another successor.
#[test]
fn forged_successors_are_checked_a_few_at_a_time() {
    let mut engine = contact_node_engine(true);
    let relay = identity("mary", RELAY, 4_874);
    let name_right = successor_of_larry(&engine);
    for run in 1_000..1_100 {
        let mut roster = Roster::new();
        roster.admit(ReplicaId(run), larry().node, name_right);
        deliver_and_drain(&mut engine, NOW, &relay, &DatagramMessage::RosterDelta(roster));
    }
    let outputs = run_until(&mut engine, now_plus_millis(100));
    let asked = sent_messages(&outputs).filter_map(|(_, message)| match message {
        DatagramMessage::LivenessProbe { target: at, .. } => Some(at),
        _ => None,
    });
    assert_eq!(asked.collect::<std::collections::BTreeSet<_>>().len(), 16);
    run_until(&mut engine, now_plus_millis(600));
    assert!(
        engine.names.holder_checks.is_empty()
            && engine.members.roster.is_admitted(OWN)
            && !engine.cx.has_left_or_been_replaced()
    );
}

#[test]
fn a_replica_answers_liveness_probes_and_relays_those_of_members() {
    let mut engine = contact_node_engine(true);
    let relay = identity("mary", RELAY, 4_874);
    let liveness_probe = |at, by| DatagramMessage::LivenessProbe { target: at, requester: by, sent: NOW.instant };
    let sent = |outputs: &[Output]| -> Vec<_> {
        let about_runs = |(to, message)| {
            matches!(message, DatagramMessage::LivenessProbe { .. } | DatagramMessage::LivenessAck { .. }).then_some(to)
        };
        sent_messages(outputs).filter_map(about_runs).collect()
    };
    let outsider = identity("gary", OUTSIDER, 4_873);
    assert_eq!(sent(&deliver_and_drain(&mut engine, NOW, &relay, &liveness_probe(OWN, RELAY))), [relay.address]);
    assert_eq!(sent(&deliver_and_drain(&mut engine, NOW, &relay, &liveness_probe(PEER, RELAY))), [gary().address]);
    assert_eq!(sent(&deliver_and_drain(&mut engine, NOW, &relay, &liveness_probe(PEER, OUTSIDER))), [], "two hops");
    assert_eq!(sent(&deliver_and_drain(&mut engine, NOW, &outsider, &liveness_probe(PEER, OUTSIDER))), [], "no member");
    let here =
        |by| DatagramMessage::LivenessAck { target: Box::new(gary()), requester: by, sent: NOW.instant, stays: true };
    assert_eq!(sent(&deliver_and_drain(&mut engine, NOW, &gary(), &here(RELAY))), [relay.address]);
    assert_eq!(
        sent(&deliver_and_drain(&mut engine, NOW, &relay, &here(RELAY))),
        [],
        "not by the one that was asked after"
    );
    engine.evict_from_roster(RELAY, EvictionReason::Forgotten);
    while engine.poll_output().is_some() {}
    let asked = deliver_and_drain(&mut engine, NOW, &relay, &liveness_probe(PEER, RELAY));
    assert_eq!(sent(&asked), [gary().address], "it may ask whether its successor lives");
    engine.leave.withdraw_after_being_superseded(&mut engine.cx, &mut engine.members, &mut engine.placement);
    while engine.poll_output().is_some() {}
    assert_eq!(
        sent(&deliver_and_drain(&mut engine, NOW, &relay, &liveness_probe(OWN, RELAY))),
        [],
        "it has no name any more"
    );
}
