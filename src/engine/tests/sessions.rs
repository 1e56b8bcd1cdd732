//! Repair sessions: which nodes are served, and what a session commits.

use super::*;
use crate::crdt::{CausalContext, Record};
use crate::engine::protocol::message::{
    DigestMessage, Hello, PullRequesterState, StreamMessage, StreamPurpose, encode_message_frame,
};
use crate::engine::transport::stream_table::MAX_SERVED_REPAIR_SESSIONS;
use crate::replication::{self, RepairRequester};
use crate::wire::{self, Envelope, Versions};

fn engine_after_pull(rows: &[Row]) -> Engine {
    let mut engine = engine(true);
    let stream = insert_stream(&mut engine.streams, true, StreamPhase::Pulling(RepairRequester::default()));
    let bytes = wire::finish_frame(replication::pack_rows_unbounded(rows, wire::begin_frame(kind::ROWS)));
    engine.handle(NOW, Input::Frame { stream, bytes });
    let context: CausalContext = [Dot { replica: PEER, seq: 7 }].into_iter().collect();
    let floor = Stamp::from_millis(NOW.wall_ms + 60_000);
    let bytes = encode_message_frame(&StreamMessage::End { context, floor });
    engine.handle(NOW, Input::Frame { stream, bytes });
    engine
}

#[test]
fn a_joiner_holds_a_row_of_its_disk_and_of_its_contact_node_once() {
    let stored_row = |number: u8| {
        let Row { table, key, entry, .. } = row("cars", PEER, &[number]);
        let entry = Entry { dot: Dot { replica: PEER, seq: u64::from(number) }, ..entry };
        Row::from_record(table, &Record::from_key_and_entry(&key, &entry))
    };
    let stored: Vec<_> = (1..=50).map(stored_row).collect();
    let mut engine = engine(false);
    engine.handle(NOW, Input::Disk(DiskInput::Rows(stored.clone())));
    engine.handle(NOW, Input::Disk(DiskInput::End(Box::default())));
    let stream = insert_stream(&mut engine.streams, true, StreamPhase::Pulling(RepairRequester::default()));
    engine.handle(NOW, Input::Frame { stream, bytes: replication::pack_rows_in_frame(kind::ROWS, &stored) });
    for row in stored {
        let held = engine.cx.store.table(&row.table).get(&row.key).unwrap();
        assert_eq!(held.as_ptr(), row.entry.value.unwrap().as_ptr());
    }
}

pub(super) fn hello_frame(identity: Identity, purpose: StreamPurpose) -> Bytes {
    let (spoken, cluster) = (Versions::OURS, "parking".to_owned());
    first_frame(&StreamMessage::Hello(Box::new(Hello {
        common_versions: spoken,
        cluster,
        identity,
        purpose,
        roster_fingerprint: 0,
        members_fingerprint: 0,
    })))
}

/// What the engine told the driver of the other end of a stream: the member, and whether long frames are due.
fn drain_peer_outputs(engine: &mut Engine, of: StreamId) -> Vec<(Option<ReplicaId>, bool)> {
    let outputs = std::iter::from_fn(|| engine.poll_output());
    let peer = |output| match output {
        Output::Peer { stream, member, long_frames } if stream == of => Some((member, long_frames)),
        _ => None,
    };
    outputs.filter_map(peer).collect()
}

#[test]
fn long_frames_are_due_on_streams_of_rows_and_messages_only() {
    let purposes = [
        StreamPurpose::Watch,
        StreamPurpose::LivenessProbe,
        StreamPurpose::Repair,
        StreamPurpose::Push,
        StreamPurpose::Messaging,
    ];
    for (purpose, long_frames) in purposes.into_iter().zip([false, false, true, true, true]) {
        let mut engine = engine(true);
        let stream = insert_stream(&mut engine.streams, false, StreamPhase::AwaitingHello);
        engine.handle(NOW, Input::Frame { stream, bytes: hello_frame(gary(), purpose) });
        assert_eq!(drain_peer_outputs(&mut engine, stream), [(Some(PEER), long_frames)], "{purpose:?}");
    }
}

/// The driver reserves slots for the streams of members.
#[test]
fn the_driver_learns_of_the_admission_of_a_stream_peer() {
    let mut engine = engine(true);
    let harry = identity("harry", OUTSIDER, 4_873);
    let stream = insert_stream(&mut engine.streams, false, StreamPhase::AwaitingHello);
    engine.handle(NOW, Input::Frame { stream, bytes: hello_frame(harry.clone(), StreamPurpose::Watch) });
    assert_eq!(drain_peer_outputs(&mut engine, stream), [(None, false)]);
    engine.admit_to_roster(&harry, DepartureProof::Left);
    assert_eq!(drain_peer_outputs(&mut engine, stream), [(Some(OUTSIDER), false)]);
}

#[test]
fn idle_requesters_do_not_block_other_requesters() {
    let mut engine = engine(true);
    for number in 0..MAX_SERVED_REPAIR_SESSIONS as u64 {
        let asked = insert_stream(&mut engine.streams, false, StreamPhase::AwaitingPull(None));
        let state = engine.streams.open.remove(&asked).unwrap();
        let heard = now_plus_millis(number).instant;
        engine.streams.open.insert(StreamId(201 + 2 * number), Stream { last_activity_at: heard, ..state });
    }
    for (millis, is_welcome) in [(1_999, false), (2_000, true)] {
        let stream = insert_stream(&mut engine.streams, false, StreamPhase::AwaitingHello);
        engine.handle(
            now_plus_millis(millis),
            Input::Frame { stream, bytes: hello_frame(gary(), StreamPurpose::Repair) },
        );
        assert_eq!(!drain_peer_outputs(&mut engine, stream).is_empty(), is_welcome, "after {millis} ms");
        assert_eq!(engine.streams.is_open(StreamId(201)), !is_welcome, "after {millis} ms");
    }
    assert_eq!(engine.streams.served_session_count(), MAX_SERVED_REPAIR_SESSIONS);
}

/// A node without the joining node in its member list agrees with no other member.
#[test]
fn member_lists_are_exchanged_early_if_a_joiner_is_missing() {
    for (is_missing, is_listed) in [(true, false), (true, true), (false, false)] {
        let mut parts = engine_parts();
        let answer = DigestMessage { in_reply_to: Some((OWN, NOW.instant)), ..digest_message() };
        parts.replication.peers.record_digest(NOW, PEER, OWN, true, answer);
        parts.replication.gossip.member_list_exchanged_at = now_plus_millis(1_000).instant;
        if is_missing {
            parts.members.silent_since.insert(OUTSIDER, now_plus_millis(1_000).instant);
        }
        if is_listed {
            parts.members.swim.apply_records(NOW.instant, vec![alive_record(identity("harry", OUTSIDER, 4_873))]);
        }
        let is_early = is_missing && !is_listed;
        for (millis, is_due) in [(1_999, false), (2_000, is_early), (11_000, !is_early)] {
            parts.cx.now = now_plus_millis(millis);
            parts.replication.exchange_member_lists(net!(parts));
            let opened = std::mem::take(&mut parts.streams.open);
            assert_eq!(!opened.is_empty(), is_due, "after {millis} ms; missing: {is_missing}, listed: {is_listed}");
            parts.replication.scheduler.on_session_ended(PEER);
        }
    }
}

#[test]
fn a_session_commits_its_end_and_lifts_the_clock() {
    let engine = engine_after_pull(&[row("cars", PEER, b"key")]);
    assert!(engine.cx.store.knows(Dot { replica: PEER, seq: 7 }));
    assert!(engine.cx.store.tick(NOW) > Stamp::from_millis(NOW.wall_ms + 60_000));
}

#[test]
fn a_session_with_a_row_that_was_refused_commits_nothing() {
    let owner = [&OUTSIDER.0.to_be_bytes()[..], b"name"].concat();
    let engine = engine_after_pull(&[row("@claims", OUTSIDER, &owner), row("cars", PEER, b"key")]);
    assert_eq!(engine.stats().rows_refused, 1);
    assert!(engine.cx.store.knows(Dot { replica: PEER, seq: 1 }), "what came counts");
    assert!(!engine.cx.store.knows(Dot { replica: PEER, seq: 7 }), "what the end claims does not");
}

#[test]
fn before_its_initial_sync_a_node_takes_no_deltas() {
    for formed in [false, true] {
        let mut engine = engine(formed);
        let envelope = Envelope { kind: kind::ROWS, cluster: wire::cluster_name_hash("parking"), sender: PEER };
        let bytes = wire::finish_datagram(replication::pack_rows_unbounded(
            [&row("cars", PEER, b"key")],
            envelope.begin_datagram(),
        ));
        engine.handle(NOW, Input::Datagram { from: ([127, 0, 0, 1], 4_872).into(), bytes });
        assert_eq!(engine.cx.store.knows(Dot { replica: PEER, seq: 1 }), formed);
    }
}

/// Seed 7056527: a process with a clock ahead had ended. Its hello arrived
/// long after its successor had joined, and got the successor evicted.
#[test]
fn a_joiner_is_admitted_when_it_answers_the_welcome() {
    let mut engine = engine(true);
    engine.members.leavers.insert(PEER, NOW.instant);
    let identity = Identity {
        address: ([127, 0, 0, 1], 4_873).into(),
        node: NodeId::new("gary").unwrap(),
        replica: OUTSIDER,
        boot: 40_000,
        renewal: 0,
    };
    let stream = insert_stream(&mut engine.streams, false, StreamPhase::AwaitingHello);
    engine.handle(NOW, Input::Frame { stream, bytes: hello_frame(identity, StreamPurpose::Join) });
    assert!(engine.members.roster.is_admitted(PEER) && !engine.members.roster.is_admitted(OUTSIDER));
    assert_eq!(drain_peer_outputs(&mut engine, stream), [(None, true)]);
    let (knows, have) =
        (engine.members.roster.fingerprint(), Box::new(PullRequesterState::Context(CausalContext::default())));
    let bytes = encode_message_frame(&StreamMessage::Pull {
        roster: None,
        members: None,
        roster_fingerprint: knows,
        have,
        pushing_authors: Vec::new(),
    });
    engine.handle(NOW, Input::Frame { stream, bytes });
    assert!(!engine.members.roster.is_admitted(PEER) && engine.members.roster.is_admitted(OUTSIDER));
    assert_eq!(drain_peer_outputs(&mut engine, stream), [(Some(OUTSIDER), true)], "its stream is one of a member now");
}

#[test]
fn a_node_outside_the_roster_is_served_nothing() {
    let mut engine = engine(true);
    let knows = engine.members.roster.fingerprint();
    engine.evict_from_roster(PEER, EvictionReason::Forgotten);
    while engine.poll_output().is_some() {}
    let stream = insert_stream(&mut engine.streams, false, StreamPhase::AwaitingPull(None));
    let have = Box::new(PullRequesterState::Context(CausalContext::default()));
    let bytes = encode_message_frame(&StreamMessage::Pull {
        roster: None,
        members: None,
        roster_fingerprint: knows,
        have,
        pushing_authors: Vec::new(),
    });
    engine.handle(NOW, Input::Frame { stream, bytes });
    let said: Vec<_> = std::iter::from_fn(|| engine.poll_output()).collect();
    assert!(!said.iter().any(|output| matches!(output, Output::Frame { .. })));
    assert!(said.iter().any(|output| matches!(output, Output::Close { stream: closed } if *closed == stream)));
}
