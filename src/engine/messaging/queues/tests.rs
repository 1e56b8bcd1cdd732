//! Tests of message queues: limits, frames, and relayed messages.

use super::link::TARGET_FRAME_BYTES;
use super::*;
use crate::engine::api::app_message::MAX_MESSAGE_OVERHEAD_BYTES;
use crate::engine::protocol::message::kind;
use crate::wire::{self, MAX_FRAME_BYTES, Malformed};

const PEER: ReplicaId = ReplicaId(2);

fn message(number: u64, length: usize) -> AppMessage {
    AppMessage { number, to: PEER, until: None, bytes: vec![7; length].into() }
}

fn decode_frame(frame: &[u8]) -> Vec<(Option<Duration>, usize)> {
    let (kind, mut body) = wire::parse_frame(frame).unwrap();
    assert_eq!(kind, kind::APP_MESSAGES);
    let mut found = Vec::new();
    while !body.is_empty() {
        let ReceivedMessage { time_left: left, message, rest, .. } = split_off_next_message(body).unwrap();
        found.push((left, message.len()));
        body = rest;
    }
    found
}

#[test]
fn many_messages_share_a_frame_and_eight_full_frames_are_in_transit() {
    let (mut queues, now) = (MessageQueues::default(), Instant::ZERO);
    queues.on_stream_opening(now, PEER, StreamId(2));
    for number in 0..5_000 {
        queues.enqueue_for_recipient(now, message(number, 100)).unwrap();
    }
    assert!(queues.poll_frame(now, PEER).is_none(), "the stream is not open");
    queues.on_stream_opened(now, PEER, StreamId(2));
    let first = queues.poll_frame(now, PEER).unwrap().1;
    assert!(decode_frame(&first).len() > 125 && first.len() < TARGET_FRAME_BYTES + 200, "{}", first.len());
    assert!((1..8).all(|_| queues.poll_frame(now, PEER).is_some()));
    assert!(queues.poll_frame(now, PEER).is_none() && queues.has_unflushed_frames(PEER, StreamId(2)));
    queues.on_flushed(PEER, StreamId(2));
    assert!(queues.poll_frame(now, PEER).is_some());
}

#[test]
fn queues_are_bounded_for_each_peer_and_in_total() {
    let (mut queues, now) = (MessageQueues::default(), Instant::ZERO);
    let taken =
        (0..100_000).take_while(|number| queues.enqueue_for_recipient(now, message(*number, 1)).is_ok()).count();
    assert_eq!(taken, MAX_QUEUED_MESSAGES_PER_PEER);
    let mut queues = MessageQueues::default();
    let big = 1 << 20;
    let taken = (0..100).take_while(|number| queues.enqueue_for_recipient(now, message(*number, big)).is_ok()).count();
    assert_eq!(taken, MAX_QUEUED_BYTES_PER_PEER / big);
    let others = (3..).take_while(|peer| {
        (0..8)
            .all(|_| queues.enqueue_for_recipient(now, AppMessage { to: ReplicaId(*peer), ..message(0, big) }).is_ok())
    });
    assert_eq!(others.count(), (MAX_QUEUED_BYTES_TOTAL - MAX_QUEUED_BYTES_PER_PEER) / MAX_QUEUED_BYTES_PER_PEER);
    queues.on_stream_opening(now, PEER, StreamId(2));
    let back = queues.on_stream_ended(PEER, StreamId(2)).unwrap().unsent;
    assert_eq!(back.len(), MAX_QUEUED_BYTES_PER_PEER / big);
    assert!(queues.enqueue_for_recipient(now, message(1, big)).is_ok(), "there is room again");
}

#[test]
fn the_largest_message_fits_a_frame_of_its_own() {
    let (mut queues, now) = (MessageQueues::default(), Instant::ZERO);
    queues.on_stream_accepted(now, PEER, StreamId(1));
    for length in [10, MAX_FRAME_BYTES - MAX_MESSAGE_OVERHEAD_BYTES, 10] {
        queues.enqueue_for_recipient(now, message(1, length)).unwrap();
    }
    let sent: Vec<_> = std::iter::from_fn(|| queues.poll_frame(now, PEER)).map(|(_, frame)| frame).collect();
    assert_eq!(sent.iter().map(|frame| decode_frame(frame).len()).collect::<Vec<_>>(), [1, 1]);
    assert!(sent.iter().all(|frame| frame.len() <= MAX_FRAME_BYTES));
}

#[test]
fn expired_messages_are_dropped_and_others_carry_their_time_left() {
    let (mut queues, now) = (MessageQueues::default(), Instant::ZERO);
    let second = Duration::from_secs(1);
    queues.on_stream_accepted(now, PEER, StreamId(1));
    queues.enqueue_for_recipient(now, AppMessage { until: Some(now + second), ..message(1, 10) }).unwrap();
    queues.enqueue_for_recipient(now, AppMessage { until: Some(now + 3 * second), ..message(2, 20) }).unwrap();
    let (_, frame) = queues.poll_frame(now + 2 * second, PEER).unwrap();
    assert_eq!(decode_frame(&frame), [(Some(second), 20)]);
    queues.enqueue_for_recipient(now, AppMessage { until: Some(now + second), ..message(3, 10) }).unwrap();
    queues.drop_expired(now + 2 * second);
    assert_eq!((queues.bytes, queues.links[&PEER].queue.len()), (0, 0));
}

#[test]
fn a_wrong_length_is_malformed() {
    let bytes = wire::encode(&(MessageHeader::Direct, 0_u64, u64::MAX));
    assert_eq!(split_off_next_message(&bytes), Err(Malformed));
    let bytes = wire::encode_append(Vec::new(), &(MessageHeader::Direct, 0_u64, 3_u64));
    assert_eq!(split_off_next_message(&[&bytes[..], &[1, 2]].concat()), Err(Malformed));
}

#[test]
fn the_overhead_of_a_message_fits_its_limit() {
    let (most, id) = (u64::MAX, ReplicaId(u64::MAX));
    let head = wire::encode(&(MessageHeader::RelayRequest { to: id, number: most }, most, most));
    assert!(wire::begin_frame(kind::APP_MESSAGES).len() + head.len() <= MAX_MESSAGE_OVERHEAD_BYTES, "{}", head.len());
}

#[test]
fn relayed_messages_are_counted_while_they_wait() {
    let mut queues = MessageQueues::default();
    let now = Instant::ZERO;
    let other = ReplicaId(3);
    let of = |number| QueuedMessage { header: MessageHeader::RelayedFrom(other), message: message(number, 10) };
    queues.on_stream_opening(now, PEER, StreamId(2));
    queues.enqueue_for_recipient(now, message(1, 10)).unwrap();
    for number in 2..5 {
        queues.enqueue_for_next_hop(now, PEER, of(number)).unwrap();
    }
    assert_eq!(queues.relay_backlog(), QueueSize { messages: 3, bytes: 30 });
    queues.on_stream_opened(now, PEER, StreamId(2));
    assert!(queues.poll_frame(now, PEER).is_some());
    assert_eq!(queues.relay_backlog(), QueueSize::default());
    queues.enqueue_for_next_hop(now, PEER, of(5)).unwrap();
    let own = queues.take_direct_messages(PEER);
    assert_eq!((own.len(), queues.relay_backlog()), (0, QueueSize { messages: 1, bytes: 10 }));
    let ended = queues.on_stream_ended(PEER, StreamId(2)).unwrap();
    assert_eq!((ended.unsent.len(), queues.relay_backlog(), queues.bytes), (1, QueueSize::default(), 0));
    assert!(ended.was_open && ended.relay_origins.contains(&other) && ended.relay_destinations.is_empty());
}

#[test]
fn a_silent_stream_is_pinged_once_and_then_given_up() {
    let mut queues = MessageQueues::default();
    let now = Instant::ZERO;
    let second = Duration::from_secs(1);
    queues.on_stream_accepted(now, PEER, StreamId(1));
    queues.enqueue_for_recipient(now, message(1, 10)).unwrap();
    assert!(
        !queues.poll_silent_streams(now + 9 * second, second).iter().any(|some| !some.is_empty()),
        "nothing was sent"
    );
    queues.poll_frame(now, PEER).unwrap();
    let [ask, give_up] = queues.poll_silent_streams(now + second / 2, second);
    assert_eq!((ask.len(), give_up.len()), (1, 0));
    assert!(queues.poll_silent_streams(now + second / 2, second)[0].is_empty());
    assert_eq!(queues.poll_silent_streams(now + 2 * second, second)[1], [(PEER, StreamId(1))]);
    queues.on_frame_received(now + 2 * second, PEER);
    assert!(!queues.poll_silent_streams(now + 9 * second, second).iter().any(|some| !some.is_empty()));
}
