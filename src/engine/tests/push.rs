//! Pushed rows: which nodes may push, which rows are expected, and what a session need not send.

use super::*;
use std::time::Duration;

use crate::crdt::{CausalContext, Dot};
use crate::engine::protocol::message::{
    Hello, PullRequesterState, StreamMessage, StreamPurpose, encode_message_frame, kind,
};
use crate::engine::replication::push::RowPushTarget;
use crate::engine::transport::stream_table::{Stream, StreamPhase};
use crate::id::NodeId;
use crate::membership::Identity;
use crate::replication::{self, MAX_PUSH_BACKLOG_BYTES, PushCursor};
use crate::store::Row;
use crate::wire::{self, Versions};

fn push_hello(replica: ReplicaId) -> StreamMessage {
    let node = NodeId::new("gary").unwrap();
    let identity = Identity { address: ([127, 0, 0, 1], 4_872).into(), node, replica, boot: 1, renewal: 0 };
    let (cluster, purpose) = ("parking".to_owned(), StreamPurpose::Push);
    StreamMessage::Hello(Box::new(Hello {
        common_versions: Versions::OURS,
        cluster,
        identity,
        purpose,
        roster_fingerprint: 0,
        members_fingerprint: 0,
    }))
}

fn rows_frame(rows: &[Row]) -> bytes::Bytes {
    wire::finish_frame(replication::pack_rows_unbounded(rows, wire::begin_frame(kind::ROWS)))
}

/// Write number `seq` of a replica.
fn numbered_write(author: ReplicaId, seq: u64) -> Row {
    let mut row = row("cars", author, &seq.to_be_bytes());
    row.entry.dot.seq = seq;
    row
}

fn deliver_frame(engine: &mut Engine, stream: StreamId, bytes: bytes::Bytes) {
    engine.handle(NOW, Input::Frame { stream, bytes });
}

/// Accepts a stream on which this replica says that it pushes.
fn accept_push_stream(engine: &mut Engine, by: ReplicaId) -> StreamId {
    let accepted = insert_stream(&mut engine.streams, false, StreamPhase::AwaitingHello);
    deliver_frame(engine, accepted, first_frame(&push_hello(by)));
    accepted
}

fn knows_dot(engine: &Engine, author: ReplicaId, seq: u64) -> bool {
    engine.cx.store.knows(Dot { replica: author, seq })
}

#[test]
fn only_members_push_to_members() {
    for (formed, by, taken) in [(true, PEER, true), (true, OUTSIDER, false), (false, PEER, false)] {
        let mut engine = engine(formed);
        let stream = accept_push_stream(&mut engine, by);
        deliver_frame(&mut engine, stream, rows_frame(&[numbered_write(PEER, 1)]));
        assert_eq!(knows_dot(&engine, PEER, 1), taken, "{by} pushes, formed: {formed}");
        assert_eq!(engine.streams.open.contains_key(&stream), taken);
    }
}

#[test]
fn rows_of_a_member_evicted_during_its_push_are_ignored() {
    let mut engine = engine(true);
    let stream = accept_push_stream(&mut engine, PEER);
    engine.evict_from_roster(PEER, EvictionReason::Forgotten);
    deliver_frame(&mut engine, stream, rows_frame(&[numbered_write(PEER, 1)]));
    assert!(!knows_dot(&engine, PEER, 1) && !engine.streams.open.contains_key(&stream));
    assert_eq!(engine.stats().malformed, 0);
}

#[test]
fn a_push_that_cannot_be_read_is_counted_and_closed() {
    for spoil in [false, true] {
        let mut engine = engine(true);
        let stream = accept_push_stream(&mut engine, PEER);
        let mut bytes = rows_frame(&[numbered_write(PEER, 1)]).to_vec();
        if spoil {
            *bytes.last_mut().unwrap() ^= 1;
        }
        deliver_frame(&mut engine, stream, bytes.into());
        assert_eq!(knows_dot(&engine, PEER, 1), !spoil);
        assert_eq!((engine.stats().malformed, engine.streams.open.contains_key(&stream)), (spoil.into(), !spoil));
    }
    // Only rows may be pushed.
    let mut engine = engine(true);
    let stream = accept_push_stream(&mut engine, PEER);
    let pull = StreamMessage::Pull {
        roster: None,
        members: None,
        roster_fingerprint: 0,
        have: Box::new(PullRequesterState::Context(CausalContext::default())),
        pushing_authors: Vec::new(),
    };
    deliver_frame(&mut engine, stream, encode_message_frame(&pull));
    assert_eq!((engine.stats().malformed, engine.streams.open.len()), (1, 0));
}

#[test]
fn a_second_push_of_a_member_replaces_the_first() {
    let mut engine = engine(true);
    let first = accept_push_stream(&mut engine, PEER);
    let state = engine.streams.open.remove(&first).unwrap();
    engine.streams.open.insert(StreamId(3), state);
    let second = accept_push_stream(&mut engine, PEER);
    assert_eq!(engine.streams.open.keys().collect::<Vec<_>>(), [&second]);
}

#[test]
fn rows_are_expected_while_a_push_is_active_and_has_no_hole() {
    let mut engine = engine(true);
    assert_eq!(engine.replication.actively_pushing_authors(&engine.cx, &engine.streams), []);
    let stream = accept_push_stream(&mut engine, PEER);
    assert_eq!(engine.replication.actively_pushing_authors(&engine.cx, &engine.streams), [PEER]);
    deliver_frame(&mut engine, stream, rows_frame(&[numbered_write(PEER, 2)]));
    assert_eq!(engine.replication.actively_pushing_authors(&engine.cx, &engine.streams), [], "the first is missing");
    deliver_frame(&mut engine, stream, rows_frame(&[numbered_write(PEER, 1)]));
    assert_eq!(engine.replication.actively_pushing_authors(&engine.cx, &engine.streams), [PEER]);
    let later = Now { instant: NOW.instant + Duration::from_millis(1_001), ..NOW };
    engine.handle(later, Input::StoreChanged);
    assert_eq!(
        engine.replication.actively_pushing_authors(&engine.cx, &engine.streams),
        [],
        "nothing came for a while"
    );
    engine.handle(later, Input::Frame { stream, bytes: rows_frame(&[numbered_write(PEER, 3)]) });
    assert_eq!(engine.replication.actively_pushing_authors(&engine.cx, &engine.streams), [PEER]);
    engine.handle(later, Input::Closed { stream });
    assert_eq!(engine.replication.actively_pushing_authors(&engine.cx, &engine.streams), [], "the stream ended");
}

#[test]
fn rows_are_expected_while_the_datagrams_of_their_author_leave_no_hole() {
    let mut engine = engine(true);
    engine.replication.peers.record_digest_request(NOW.instant, PEER);
    for (at_ms, seq, is_expected) in [(0, 1, true), (100, 3, false), (200, 2, true), (600, 2, true), (700, 2, false)] {
        let now = Now { instant: NOW.instant + Duration::from_millis(at_ms), ..NOW };
        engine.handle(now, Input::StoreChanged);
        let body = crate::replication::pack_rows_unbounded(&[numbered_write(PEER, seq)], Vec::new());
        let Engine { replication, cx, members, system, view, streams, .. } = &mut engine;
        replication.on_deltas(cx, members, system, view, PEER, &body).unwrap();
        assert_eq!(replication.actively_pushing_authors(cx, streams) == [PEER], is_expected, "at {at_ms} ms");
    }
}

#[test]
fn of_many_authors_those_with_a_stream_and_the_most_recent_ones_are_expected() {
    let mut engine = engine(true);
    accept_push_stream(&mut engine, PEER);
    let authors: Vec<_> = (100..140).map(ReplicaId).collect();
    for author in &authors {
        engine.cx.now.instant = NOW.instant + Duration::from_millis(author.0);
        engine.replication.peers.record_digest_request(NOW.instant, *author);
        engine.replication.peers.record_deltas(engine.cx.now.instant, *author, 1);
    }
    let expected = engine.replication.actively_pushing_authors(&engine.cx, &engine.streams);
    assert_eq!(expected, [&[PEER], &authors[25..]].concat());
}

#[test]
fn the_slowest_push_is_given_up_if_it_blocks_the_others() {
    let mut engine = engine(true);
    let frame = || bytes::Bytes::from(vec![0; MAX_PUSH_BACKLOG_BYTES / 2]);
    (0..3).for_each(|_| engine.replication.pushing.backlog.push(frame()));
    for (peer, id, next) in [(PEER, 2, 0), (OUTSIDER, 4, 1), (ReplicaId(4), 6, 3)] {
        let opened = insert_stream(&mut engine.streams, true, StreamPhase::Pushing);
        let state = engine.streams.open.remove(&opened).unwrap();
        engine.streams.open.insert(StreamId(id), Stream { purpose: StreamPurpose::Push, peer: Some(peer), ..state });
        engine
            .replication
            .pushing
            .targets
            .insert(peer, RowPushTarget { stream: StreamId(id), open: true, cursor: PushCursor::new(next) });
    }
    engine.on_stream_closed(StreamId(2));
    let closed = std::iter::from_fn(|| engine.poll_output());
    let closed = closed.filter(|output| matches!(output, Output::Close { stream: StreamId(4) })).count();
    assert_eq!((closed, engine.stats().pushes_given_up), (1, 1));
    assert_eq!(engine.streams.open.keys().collect::<Vec<_>>(), [&StreamId(6)]);
    assert!(engine.replication.pushing.backlog.has_capacity());
}
