//! Restarts, rotations, and the ends of counters and of memory.

use super::super::endpoint::MAX_PEER_CIPHERS;
use super::super::peer_ciphers::{MAX_NONCE_COUNTER, MAX_RETIRED_SENDER_COUNTERS};
use super::*;

fn first_key_id(datagram: &Bytes) -> KeyId {
    SealedPacket::parse(datagram).unwrap().key_ids().next().unwrap()
}

#[test]
fn the_longest_datagram_fits_every_path() {
    let mut net = EndpointNetwork::new([(); 3].map(|()| keys(&[1, 2, 3, 4])));
    assert!(net.can_reach(LARRY, GARY));
    for length in wire::MAX_PLAINTEXT_BYTES - 20..=wire::MAX_PLAINTEXT_BYTES {
        net.nodes[LARRY].send(address(GARY), vec![7; length].into());
        let sealed = net.take_sent(LARRY).remove(0).1;
        assert!(sealed.len() <= wire::MIN_MTU_SAFE_DATAGRAM_BYTES && net.inject(LARRY, GARY, &sealed));
    }
}

#[test]
fn a_process_replaced_at_the_same_address_is_reached() {
    let mut net = EndpointNetwork::connected();
    net.restart(GARY, keys(&[1]));
    assert!(!net.can_reach(LARRY, GARY), "that was for the former process");
    assert!(net.can_reach(LARRY, GARY));
    // If the new process speaks first, not even the first answer is lost.
    let handshake_packet = net.capture_datagram(GARY, HARRY);
    net.inject(GARY, HARRY, &handshake_packet);
    for (from, to) in [(HARRY, GARY), (GARY, HARRY)] {
        let next = net.take_sent(from).remove(0).1;
        net.inject(from, to, &next);
    }
    assert!(net.can_reach(HARRY, GARY));
}

#[test]
fn each_receiver_gets_the_most_preferred_key_that_it_holds() {
    let mut net = EndpointNetwork::connected();
    net.nodes[LARRY].set_keys(keys(&[2, 1]));
    net.nodes[GARY].set_keys(keys(&[1, 2]));
    net.deliver_all();
    let used =
        [(LARRY, GARY), (LARRY, HARRY), (GARY, LARRY)].map(|(from, to)| first_key_id(&net.capture_datagram(from, to)));
    assert_eq!(used, [2, 1, 1].map(|number| key(number).id()));
}

#[test]
fn two_nodes_that_missed_all_news_of_keys_find_their_common_one() {
    let mut net = EndpointNetwork::connected();
    for (node, numbers) in [(LARRY, [1, 3]), (GARY, [2, 3])] {
        net.nodes[node].set_keys(keys(&numbers));
        net.take_sent(node);
    }
    assert!(!net.can_reach(LARRY, GARY));
    assert!(net.can_reach(LARRY, GARY) && net.can_reach(GARY, LARRY));
    assert_eq!(net.events, []);
}

#[test]
fn a_late_datagram_does_not_bring_an_old_list_of_keys_back() {
    let mut net = EndpointNetwork::connected();
    let late = net.capture_datagram(LARRY, GARY);
    net.nodes[LARRY].set_keys(keys(&[2, 1]));
    net.deliver_all();
    assert!(net.inject(LARRY, GARY, &late));
    assert_eq!(net.nodes[GARY].peer_key_ids_at_address(address(LARRY)), keys(&[2, 1]).ids());
}

#[test]
fn cilium_22747_a_counter_that_is_used_up_causes_an_event_and_never_wraps() {
    let mut net = EndpointNetwork::connected();
    let (former, gary) = (net.nodes[LARRY].id(), net.nodes[GARY].id());
    net.nodes[LARRY].ciphers.known.get_mut(&gary).unwrap().sent = MAX_NONCE_COUNTER - 3;
    (0..6).for_each(|_| assert!(net.can_reach(LARRY, GARY)));
    assert_eq!(net.events, [SealOutput::Rekeyed(RekeyReason::CounterExhausted)]);
    assert!(net.nodes[LARRY].id() != former && net.can_reach(GARY, LARRY));
}

#[test]
fn nodedb_36_a_restored_or_cloned_process_takes_a_new_id() {
    let mut net = EndpointNetwork::connected();
    let saved = net.nodes[LARRY].clone();
    let mut clone = saved.clone();
    clone.change_address(address(UNUSED_ADDRESS));
    assert_ne!(clone.id(), saved.id());
    (0..100).for_each(|_| assert!(net.can_reach(LARRY, GARY)));
    net.nodes[LARRY] = saved;
    assert!(!net.can_reach(LARRY, GARY));
    assert_eq!(net.events, [SealOutput::Rekeyed(RekeyReason::Restored)]);
    assert!(net.can_reach(LARRY, GARY) && net.can_reach(GARY, LARRY));
}

#[cfg(feature = "slow-tests")]
#[test]
fn more_senders_than_can_be_remembered_let_no_replay_in() {
    let mut net = EndpointNetwork::connected();
    let (receiver, set) = (net.nodes[GARY].id(), keys(&[1]));
    let from = |sender| SealHeader { kind: kind::DATA, sender: SealEndpointId(sender), receiver, counter: 1 };
    let datagram = |sender| from(sender).seal(set.keys(), CLUSTER, &[&[0], b"x"]);
    for sender in 1..(MAX_RETIRED_SENDER_COUNTERS + 2 * MAX_PEER_CIPHERS) as u64 {
        net.inject(UNUSED_ADDRESS, GARY, &datagram(sender));
        let pairs = &net.nodes[GARY].ciphers;
        assert!(pairs.known.len() <= MAX_PEER_CIPHERS && pairs.retired.len() < MAX_RETIRED_SENDER_COUNTERS);
    }
    net.deliver_all();
    assert_eq!(net.events, [SealOutput::Rekeyed(RekeyReason::TooManySenders)]);
    assert!(!net.inject(UNUSED_ADDRESS, GARY, &datagram(2)) && net.can_reach(LARRY, GARY));
}

/// Another implementation computed these bytes from the description in `src/encryption/DESIGN.md`.
#[test]
fn sealed_bytes_are_pinned() {
    let hex = |kind, receiver, numbers: &[u8]| {
        let header = SealHeader { kind, sender: SealEndpointId(1), receiver: SealEndpointId(receiver), counter: 3 };
        let sealed = header.seal(keys(numbers).keys(), CLUSTER, &[b"\0hi"]);
        sealed[34..].iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
    };
    assert_eq!(hex(kind::DATA, 2, &[1]), "0132c6ba7afcffe4a2eb9e51787c4c1dced072848c55fc27");
    let beacon = "0232c6ba7aa91d4cfb8feeef31e014938d4faad12859d7544f7e28427bf5b7a5fa011741ae748f38217190254ffb8a";
    assert_eq!(hex(kind::BEACON, 0, &[1, 2]), beacon);
}

#[test]
fn a_datagram_waits_until_a_common_key_is_known() {
    let mut net = EndpointNetwork::connected();
    net.advance_time(SECOND);
    for (node, numbers) in [(GARY, &[1, 2][..]), (LARRY, &[2])] {
        net.nodes[node].set_keys(keys(numbers));
        net.take_sent(node);
    }
    assert!(net.can_reach(LARRY, GARY));
}

#[test]
fn a_node_in_prefer_is_told_only_of_those_that_require_another_key() {
    let mut net =
        EndpointNetwork::new([keys(&[1]).with_mode(Mode::Prefer), keys(&[2]), keys(&[2]).with_mode(Mode::Prefer)]);
    assert!(net.can_reach(LARRY, HARRY) && !net.can_reach(LARRY, GARY));
    net.events.retain(|said| matches!(said, SealOutput::Refused(_)));
    assert_eq!(net.events, [SealOutput::Refused(address(GARY))]);
}
