//! An announcement with a known token lists joining nodes without pings, and no forged datagram makes a token known.

use std::net::SocketAddr;

use super::large_cluster::{at, engine_with_members, identity};
use super::mass_start::{joiner, welcome_all};
use super::name_succession::sent_messages;
use super::*;

const MEMBERS: u16 = 40;
const TOKEN: u64 = 77;

type Sent = Vec<(SocketAddr, DatagramMessage)>;

fn contact_node() -> Identity {
    identity(ReplicaId(1_000), 0)
}

fn receive(engine: &mut Engine, sender: &Identity, message: &DatagramMessage) -> Sent {
    engine.handle(engine.cx.now, Input::Datagram { from: sender.address, bytes: datagram(sender, message) });
    sent_messages(&engine.cx.take_outputs()).collect()
}

fn announce(member: &mut Engine, node: &Identity, token: u64) -> Sent {
    let delta = member.members.admission_delta(&member.cx, node, DepartureProof::Left);
    receive(member, &contact_node(), &DatagramMessage::JoinersValidated(delta, vec![alive_record(node.clone())], token))
}

/// Whether an announcement lists its joining node at once. If not, the joining node must get a ping.
fn is_trusted(member: &mut Engine, number: u16, token: u64) -> bool {
    let node = joiner(number);
    let sent = announce(member, &node, token);
    let is_pinged = sent.iter().any(|(to, message)| *to == node.address && matches!(message, DatagramMessage::Ping(_)));
    assert_ne!(member.members.is_live_replica(node.replica), is_pinged, "{sent:?}");
    !is_pinged
}

fn nonce_of_query(sent: &Sent) -> Option<u64> {
    sent.iter().find_map(|(to, message)| match message {
        DatagramMessage::TokenQuery { nonce } if *to == contact_node().address => Some(*nonce),
        _ => None,
    })
}

fn learn_token(member: &mut Engine, token: u64) {
    member.transport.request_admission_token(&mut member.cx, &member.members, contact_node().replica);
    let nonce = nonce_of_query(&sent_messages(&member.cx.take_outputs()).collect()).unwrap();
    receive(member, &contact_node(), &DatagramMessage::TokenAnswer { nonce, token });
}

/// Admits a joining node. Returns the token of the announcement, if that has one.
fn token_of_admission(member: &mut Engine) -> Option<u64> {
    let streams = welcome_all(member, &[joiner(9)]);
    request_rows(member, streams[0]);
    assert!(member.members.roster.is_admitted(joiner(9).replica));
    sent_messages(&member.cx.take_outputs()).find_map(|(_, message)| match message {
        DatagramMessage::JoinersValidated(_, _, token) => Some(token),
        _ => None,
    })
}

#[test]
fn only_the_answer_to_the_open_query_makes_a_token_known() {
    let mut member = engine_with_members(MEMBERS, true);
    receive(&mut member, &contact_node(), &DatagramMessage::TokenAnswer { nonce: 0, token: TOKEN });
    let nonce = nonce_of_query(&announce(&mut member, &joiner(0), TOKEN)).unwrap();
    let other_member = identity(ReplicaId(1_001), 1);
    receive(&mut member, &other_member, &DatagramMessage::TokenAnswer { nonce, token: TOKEN });
    receive(&mut member, &contact_node(), &DatagramMessage::TokenAnswer { nonce: nonce ^ 1, token: TOKEN });
    assert!(!is_trusted(&mut member, 1, TOKEN));
    receive(&mut member, &contact_node(), &DatagramMessage::TokenAnswer { nonce, token: TOKEN });
    receive(&mut member, &contact_node(), &DatagramMessage::TokenAnswer { nonce, token: TOKEN + 1 });
    assert!(is_trusted(&mut member, 2, TOKEN));
    assert!(!is_trusted(&mut member, 3, TOKEN + 1));
}

#[test]
fn unknown_tokens_cause_one_query_a_second() {
    let mut member = engine_with_members(MEMBERS, true);
    for (number, ms, is_asked) in [(0, 900, true), (1, 1_899, false), (2, 1_900, true)] {
        member.cx.now = at(ms);
        assert_eq!(nonce_of_query(&announce(&mut member, &joiner(number), TOKEN)).is_some(), is_asked, "{ms}");
    }
}

#[test]
fn a_token_goes_only_to_the_address_of_a_live_member() {
    let mut member = engine_with_members(MEMBERS, true);
    let receivers = |sent: Sent| {
        let answers = sent.into_iter().filter(|(_, message)| matches!(message, DatagramMessage::TokenAnswer { .. }));
        answers.map(|(to, _)| to).collect::<Vec<_>>()
    };
    let query = DatagramMessage::TokenQuery { nonce: 1 };
    let forger = Identity { address: joiner(0).address, ..contact_node() };
    assert_eq!(receivers(receive(&mut member, &forger, &query)), [contact_node().address]);
    member.members.swim.apply_records(at(900).instant, vec![alive_record(joiner(1))]);
    assert_eq!(receivers(receive(&mut member, &joiner(1), &query)), [], "it is not admitted");
    member.members.swim.declare_down(at(900).instant, contact_node().replica).unwrap();
    assert_eq!(receivers(receive(&mut member, &contact_node(), &query)), []);
}

#[test]
fn a_known_token_lists_no_address_outside_the_subnets_or_of_a_group() {
    let mut member = engine_with_members(MEMBERS, true);
    member.set_subnets(vec![ipnet::IpNet::new(contact_node().address.ip(), 8).unwrap()]);
    learn_token(&mut member, TOKEN);
    for (number, ip) in [(0, [192, 0, 2, 1]), (1, [224, 0, 0, 1])] {
        let node = Identity { address: (ip, 9).into(), ..joiner(number) };
        assert!(announce(&mut member, &node, TOKEN).iter().all(|(to, _)| *to != node.address));
        assert!(!member.members.is_live_replica(node.replica));
    }
    assert!(is_trusted(&mut member, 2, TOKEN));
}

#[test]
fn a_contact_node_keeps_the_first_token_and_forgets_others_beyond_a_limit() {
    let mut member = engine_with_members(MEMBERS, true);
    for token in TOKEN..TOKEN + 17 {
        learn_token(&mut member, token);
    }
    assert_eq!(
        [0, 1, 2, 16].map(|at| member.transport.admission_tokens.is_known(TOKEN + at)),
        [true, false, true, true]
    );
    assert_eq!(token_of_admission(&mut member), Some(TOKEN));
}

#[test]
fn a_contact_node_uses_a_token_only_in_a_large_cluster() {
    for (members, has_token) in [(MEMBERS, true), (8, false)] {
        let mut member = engine_with_members(members, true);
        assert_eq!(token_of_admission(&mut member).is_some(), has_token, "{members}");
    }
}

#[test]
fn a_contact_node_invents_no_token_while_it_waits_for_one() {
    let mut member = engine_with_members(MEMBERS, true);
    member.transport.request_admission_token(&mut member.cx, &member.members, contact_node().replica);
    assert_eq!(token_of_admission(&mut member), None);
}
