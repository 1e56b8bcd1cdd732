//! What a responder sends, and what it claims to have sent.

use crate::crdt::{self, Dot};
use crate::engine::Output;
use crate::engine::net_context::net;
use crate::engine::protocol::message::{FrameBody, PullRequesterState, StreamMessage, decode_frame};
use crate::engine::tests::{EngineParts, NOW, OWN, PEER, engine_parts, insert_stream, row};
use crate::engine::transport::stream_table::PullRequest;
use crate::engine::transport::stream_table::StreamPhase;
use crate::id::ReplicaId;
use crate::replication;
use crate::store::{Row, TableName};

/// Serves a requester that has `have` and a roster with the fingerprint `knows`. Returns the frames that it gets.
fn served_frames(
    parts: &mut EngineParts,
    knows: u64,
    have: crdt::CausalContext,
    expected: &[ReplicaId],
) -> Vec<bytes::Bytes> {
    parts.cx.take_outputs();
    let stream = insert_stream(&mut parts.streams, false, StreamPhase::AwaitingPull(None));
    let have = PullRequesterState::Context(have);
    let pull = PullRequest { roster_fingerprint: knows, have, pushing_authors: expected.to_vec() };
    parts.replication.serve_pull(net!(parts), stream, &pull);
    assert_eq!(parts.streams.served_session_count(), 1);
    let frames = parts.cx.take_outputs().into_iter().map(|output| match output {
        Output::Frame { bytes, .. } => bytes,
        other => panic!("{other:?}"),
    });
    frames.collect()
}

#[test]
fn the_responders_roster_goes_before_its_rows() {
    let mut parts = engine_parts();
    parts.cx.store.put(NOW, &TableName::new("cars").unwrap(), b"key", b"value").unwrap();
    let kinds = |frames: Vec<bytes::Bytes>| -> Vec<&str> {
        let kind = |frame: &bytes::Bytes| match decode_frame(frame).unwrap() {
            FrameBody::Rows(_) => "rows",
            FrameBody::Message(StreamMessage::Roster(_)) => "roster",
            FrameBody::Message(StreamMessage::End { .. }) => "end",
            FrameBody::Message(_) => "else",
        };
        frames.iter().map(kind).collect()
    };
    let knows = parts.members.roster.fingerprint();
    assert_eq!(kinds(served_frames(&mut parts, knows, crdt::CausalContext::new(), &[])), ["rows", "end"]);
    assert_eq!(kinds(served_frames(&mut parts, knows ^ 1, crdt::CausalContext::new(), &[])), ["roster", "rows", "end"]);
}

/// Write number `seq` of the peer.
fn peer_write(seq: u64) -> Row {
    let mut row = row("cars", PEER, &seq.to_be_bytes());
    row.entry.dot.seq = seq;
    row
}

/// The responder holds one write of its own and two of the peer. The requester has the
/// first write of the peer, and the responder's own write if `of_own`. Returns the
/// number of rows that are sent, and up to which write of the peer `End` claims to know.
fn sent_and_claimed(expected: &[ReplicaId], of_own: bool) -> (usize, u64) {
    let mut parts = engine_parts();
    parts.cx.store.put(NOW, &TableName::new("cars").unwrap(), b"own", b"value").unwrap();
    let mut have = if of_own { parts.cx.store.context() } else { crdt::CausalContext::new() };
    let EngineParts { cx, members, system, view, replication, .. } = &mut parts;
    replication.merge_deltas(cx, members, system, view, vec![peer_write(1), peer_write(2)]);
    have.add(Dot { replica: PEER, seq: 1 });
    let knows = parts.members.roster.fingerprint();
    let (mut rows, mut claims) = (0, None);
    for frame in served_frames(&mut parts, knows, have, expected) {
        match decode_frame(&frame).unwrap() {
            FrameBody::Rows(body) => rows += replication::unpack_rows(body).unwrap().len(),
            FrameBody::Message(StreamMessage::End { context, .. }) => claims = Some(context.contiguous_seq(PEER)),
            FrameBody::Message(_) => {}
        }
    }
    (rows, claims.expect("an end"))
}

#[test]
fn a_session_neither_sends_nor_claims_rows_that_are_expected() {
    assert_eq!(sent_and_claimed(&[], true), (1, 2));
    assert_eq!(sent_and_claimed(&[PEER], true), (0, 1));
    assert_eq!(sent_and_claimed(&[PEER], false), (2, 2), "something else is lacking too");
    assert_eq!(sent_and_claimed(&[PEER, OWN], false), (0, 1));
}
