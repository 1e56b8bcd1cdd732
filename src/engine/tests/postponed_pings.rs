//! A joining node pings the members of a long list only if its first request brings no welcome.

use foca::Message;

use super::amplification::{datagram, swim_body};
use super::large_cluster::{at, identity, other_members};
use super::name_succession::sent_messages;
use super::*;
use crate::engine::protocol::message::HelloRefusal;

const LONG: u16 = 20;
/// The bytes of such a list pay for this many pings.
const PINGS_OF_LONG_LIST: u16 = 12;

/// Gary answers the announcement of a joining node with this many members.
fn joiner_with_list(ms: u32, members: u16) -> Engine {
    let mut joiner = Engine::new(NOW, config(), store());
    joiner.members.swim.apply_records(at(ms).instant, vec![alive_record(gary())]);
    send_list(&mut joiner, ms, members);
    joiner.handle(at(ms), Input::Deadline);
    joiner
}

fn send_list(engine: &mut Engine, ms: u32, members: u16) {
    let records: Vec<_> = other_members(members).map(|(id, number)| alive_record(identity(id, number))).collect();
    let bytes = datagram(kind::SWIM, PEER, &swim_body(&gary(), &Message::Feed, &records));
    engine.handle(at(ms), Input::Datagram { from: gary().address, bytes });
}

fn answer_request(joiner: &mut Engine, ms: u32, answer: &StreamMessage) {
    let stream = joiner.streams.find(true, StreamPurpose::Join, PEER).unwrap();
    joiner.handle(at(ms), Input::Connected { stream });
    joiner.handle(at(ms), Input::Frame { stream, bytes: first_frame(answer) });
    joiner.handle(at(ms), Input::Deadline);
}

fn take_ping_count(engine: &mut Engine) -> u16 {
    let outputs = engine.cx.take_outputs();
    let pings = sent_messages(&outputs).filter(|(_, message)| matches!(message, DatagramMessage::Ping(_)));
    pings.count().try_into().unwrap()
}

#[test]
fn a_joiner_that_is_welcomed_pings_no_member_of_a_long_list() {
    let mut joiner = joiner_with_list(10, LONG);
    let identity = Box::new(gary());
    let welcome = StreamMessage::Welcome { identity, common_versions: Versions::OURS, roster: None, members: None };
    answer_request(&mut joiner, 12, &welcome);
    joiner.handle(at(200), Input::Deadline);
    assert_eq!(take_ping_count(&mut joiner), 0);
    joiner.become_member(false);
    send_list(&mut joiner, 210, LONG);
    assert_eq!(take_ping_count(&mut joiner), PINGS_OF_LONG_LIST, "a member postpones nothing");
}

#[test]
fn a_short_list_and_one_that_comes_when_the_node_might_found_a_cluster_are_pinged_at_once() {
    assert_ne!(take_ping_count(&mut joiner_with_list(10, 8)), 0);
    assert_eq!(take_ping_count(&mut joiner_with_list(150, LONG)), PINGS_OF_LONG_LIST);
}

#[test]
fn a_refusal_or_silence_of_the_first_member_sends_the_pings_that_the_list_has_paid_for() {
    let mut refused = joiner_with_list(10, LONG);
    assert_eq!(take_ping_count(&mut refused), 0);
    answer_request(&mut refused, 12, &StreamMessage::Refuse(HelloRefusal::Busy));
    assert_eq!(take_ping_count(&mut refused), PINGS_OF_LONG_LIST);

    let mut unanswered = joiner_with_list(10, LONG);
    unanswered.handle(at(60), Input::Deadline);
    assert_eq!(take_ping_count(&mut unanswered), PINGS_OF_LONG_LIST);
}

#[test]
fn a_node_founds_no_cluster_before_the_postponed_pings_can_be_answered() {
    let mut joiner = joiner_with_list(140, LONG);
    answer_request(&mut joiner, 160, &StreamMessage::Refuse(HelloRefusal::NotFormed));
    assert!(!joiner.cx.has_joined_or_founded_cluster());
    joiner.handle(at(210), Input::Deadline);
    assert!(joiner.cx.has_joined_or_founded_cluster());
}

#[test]
fn a_joiner_keeps_only_a_few_lists() {
    let mut joiner = joiner_with_list(10, LONG);
    for list in 2..=9 {
        send_list(&mut joiner, 11, LONG);
        assert_eq!(take_ping_count(&mut joiner) > 0, list == 9, "list {list}");
    }
}
