//! An attacker without a key, which reads all datagrams and forges every source.

use super::*;

#[test]
fn any_flipped_bit_and_every_truncation_is_dropped() {
    let mut net = EndpointNetwork::connected();
    let (datagram, before) = (net.capture_datagram(LARRY, GARY), net.peer_and_route_counts(GARY));
    assert!(!datagram.windows(3).any(|bytes| bytes == b"ABC"));
    let sum = 6 * 8..10 * 8;
    for bit in (0..datagram.len() * 8).filter(|bit| !sum.contains(bit)) {
        assert!(
            !net.inject(LARRY, GARY, &tamper_with(&datagram, |bytes| bytes[bit / 8] ^= 1 << (bit % 8))),
            "bit {bit}"
        );
    }
    for length in 0..datagram.len() {
        assert!(!net.inject(LARRY, GARY, &tamper_with(&datagram, |bytes| bytes.truncate(length))), "{length} bytes");
    }
    assert_eq!(net.peer_and_route_counts(GARY), before);
    assert_eq!(net.nodes[GARY].receive(address(LARRY), datagram), Some((address(LARRY), plaintext_datagram(LARRY))));
}

#[test]
fn dimpl_78_pilotprotocol_374_a_forged_highest_counter_does_not_move_the_window() {
    let mut net = EndpointNetwork::connected();
    let datagram = net.capture_datagram(LARRY, GARY);
    assert!(!net.inject(LARRY, GARY, &tamper_with(&datagram, |bytes| bytes[26..34].fill(0xff))));
    assert_eq!(net.nodes[GARY].stats().bad_tag, 1);
    assert!(net.inject(LARRY, GARY, &datagram));
}

/// A delivered datagram is not delivered again after `between`.
fn assert_replay_is_refused(at: usize, between: impl FnOnce(&mut EndpointNetwork)) {
    let mut net = EndpointNetwork::connected();
    let datagram = net.capture_datagram(LARRY, GARY);
    assert!(net.inject(LARRY, GARY, &datagram));
    between(&mut net);
    for from in [LARRY, UNUSED_ADDRESS] {
        assert!(!net.inject(from, at, &datagram));
        assert_eq!(net.deliver_all(), 0);
    }
    assert!(net.can_reach(LARRY, GARY) && net.can_reach(GARY, LARRY));
    assert!(!net.inject(LARRY, at, &datagram));
}

#[test]
fn a_replay_at_once_is_refused() {
    assert_replay_is_refused(GARY, |_| {});
}

#[test]
fn a_replay_an_hour_after_its_sender_was_forgotten_is_refused() {
    assert_replay_is_refused(GARY, |net| {
        net.nodes[GARY].set_members([].into_iter());
        net.advance_time(3_600 * SECOND);
        assert_eq!(net.peer_and_route_counts(GARY), (0, 0));
    });
}

#[test]
fn a_replay_after_the_restart_of_the_receiver_is_refused() {
    assert_replay_is_refused(GARY, |net| net.restart(GARY, keys(&[1])));
}

#[test]
fn a_replay_after_the_restart_of_the_sender_is_refused() {
    assert_replay_is_refused(GARY, |net| net.restart(LARRY, keys(&[1])));
}

#[test]
fn a_replay_at_another_member_is_refused() {
    assert_replay_is_refused(HARRY, |_| {});
}

#[test]
fn a_reflected_datagram_is_refused() {
    assert_replay_is_refused(LARRY, |_| {});
    let mut net = EndpointNetwork::connected();
    let datagram = net.capture_datagram(LARRY, GARY);
    assert!(!net.inject(GARY, LARRY, &tamper_with(&datagram, |bytes| bytes[10..26].rotate_left(8))));
}

#[test]
fn a_replayed_handshake_is_answered_once_and_keeps_no_joiner_out() {
    let mut net = EndpointNetwork::connected();
    let handshake_packet = net.capture_datagram(LARRY, UNUSED_ADDRESS);
    (0..10_000).for_each(|_| assert!(!net.inject(UNUSED_ADDRESS, GARY, &handshake_packet)));
    assert_eq!(net.take_sent(GARY).len(), 1);
    net.restart(HARRY, keys(&[1]));
    assert!(net.can_reach(HARRY, GARY));
}

#[test]
fn another_cluster_with_the_same_key_stays_outside() {
    let mut net = EndpointNetwork::new([keys(&[1]), keys(&[1]).with_cluster("billing"), keys(&[1])]);
    assert!(!net.can_reach(GARY, LARRY));
    assert_eq!(net.events, [SealOutput::NotAuthentic(address(GARY), NotAuthentic::BadTag)]);
}

#[test]
fn a_flood_of_forged_senders_leaves_no_state_and_joins_succeed() {
    let mut net = EndpointNetwork::connected();
    let (samples, before) = (
        [net.capture_datagram(LARRY, GARY), net.capture_datagram(LARRY, UNUSED_ADDRESS)],
        net.peer_and_route_counts(GARY),
    );
    for number in 1..20_000 {
        let forged =
            tamper_with(&samples[number % 2], |bytes| bytes[10..18].copy_from_slice(&(number as u64).to_be_bytes()));
        assert!(!net.inject(number, GARY, &forged));
    }
    assert_eq!((net.peer_and_route_counts(GARY), net.take_sent(GARY).len(), net.events.len()), (before, 0, 64));
    net.restart(HARRY, keys(&[1]));
    assert!(net.can_reach(HARRY, GARY));
}

#[test]
fn forged_version_answers_and_hints_change_nothing() {
    let mut net = EndpointNetwork::connected();
    let counter = SealedPacket::parse(&net.capture_datagram(GARY, UNUSED_ADDRESS)).unwrap().header.counter;
    let hint = wire::finish_datagram(
        [&wire::begin_datagram(kind::REJECTION_HINT)[..], &counter.to_be_bytes(), &[0; 8]].concat(),
    );
    for forged in [hint, wire::finish_datagram(wire::begin_datagram(wire::DATAGRAM_KIND_VERSIONS))] {
        assert!(!net.inject(LARRY, GARY, &forged) && !net.inject(UNUSED_ADDRESS, GARY, &forged));
    }
    assert_eq!(net.take_sent(GARY), []);
    assert_eq!(net.events, [SealOutput::NotAuthentic(address(UNUSED_ADDRESS), NotAuthentic::PlainHere)]);
    assert!(net.can_reach(GARY, LARRY));
}

#[test]
fn an_old_beacon_with_a_dead_address_causes_one_handshake() {
    let beacon =
        BeaconCipher::seal(&keys(&[2, 1]), ReplicaId(7), address(UNUSED_ADDRESS), 1, plaintext_datagram(0)).remove(0);
    let mut beacons = BeaconCipher::default();
    assert_eq!(beacons.open(&keys(&[3]), &beacon), OpenedBeacon::Refused);
    assert_eq!(beacons.open(&keys(&[1]), &plaintext_datagram(0)), OpenedBeacon::Refused);
    assert_eq!(beacons.open(&keys(&[1]), &beacon), OpenedBeacon::Accepted(plaintext_datagram(0)));
    assert_eq!(beacons.open(&keys(&[1]), &beacon), OpenedBeacon::Repeated);
    let mut net = EndpointNetwork::connected();
    (0..100).for_each(|_| net.nodes[GARY].send(address(UNUSED_ADDRESS), plaintext_datagram(GARY)));
    net.advance_time(10 * SECOND);
    assert_eq!(net.take_sent(GARY).len(), 1);
}

#[test]
fn plain_is_refused_in_require() {
    let mut net = EndpointNetwork::new([keys(&[1]), KeySet::empty(CLUSTER), keys(&[1])]);
    assert!(!net.can_reach(GARY, LARRY) && !net.can_reach(GARY, LARRY));
    let told = [SealOutput::NotAuthentic(address(GARY), NotAuthentic::PlainHere), SealOutput::Refused(address(LARRY))];
    assert_eq!((net.nodes[LARRY].stats().plain_refused, &net.events[..]), (2, &told[..]));
}

#[test]
fn plain_after_sealed_is_refused_in_prefer() {
    let prefer = keys(&[1]).with_mode(Mode::Prefer);
    let mut net = EndpointNetwork::new([prefer.clone(), prefer, KeySet::empty(CLUSTER)]);
    assert!(net.inject(GARY, LARRY, &plaintext_datagram(GARY)));
    assert!(net.can_reach(GARY, LARRY) && net.can_reach(HARRY, LARRY) && net.can_reach(LARRY, HARRY));
    assert!(
        !net.inject(GARY, LARRY, &plaintext_datagram(GARY))
            && !net.inject(UNUSED_ADDRESS, LARRY, &plaintext_datagram(GARY))
    );
    // Nor does a plain datagram of another replica from its address make this node send in clear.
    assert!(net.inject(GARY, LARRY, &plaintext_datagram(UNUSED_ADDRESS)));
    net.take_sent(LARRY);
    assert_eq!(wire::datagram_kind(&net.capture_datagram(LARRY, GARY)), Ok(kind::DATA));
}

#[test]
fn memberlist_371_answers_go_to_the_source_and_are_not_longer() {
    for (theirs, ours) in [(&[1][..], &[1, 2, 3, 4][..]), (&[1], &[2]), (&[4, 3, 2, 1], &[1])] {
        let mut net = EndpointNetwork::new([keys(theirs), keys(ours), keys(theirs)]);
        assert!(net.can_reach(LARRY, HARRY));
        let shortest = tamper_with(&plaintext_datagram(LARRY), |bytes| bytes.truncate(Envelope::BYTES));
        let questions = [net.capture_datagram(LARRY, UNUSED_ADDRESS), net.capture_datagram(LARRY, HARRY), shortest];
        let mut answers = 0;
        for question in questions {
            net.advance_time(SECOND);
            net.inject(UNUSED_ADDRESS, GARY, &question);
            let sent = net.take_sent(GARY);
            answers += sent.len();
            assert!(sent.iter().all(|(to, _)| *to == address(UNUSED_ADDRESS)));
            assert!(sent.iter().map(|(_, bytes)| bytes.len()).sum::<usize>() <= question.len());
        }
        assert!(answers >= 2);
    }
}

#[test]
fn a_copy_that_arrives_first_from_another_source_moves_no_member() {
    let mut net = EndpointNetwork::connected();
    for source in [HARRY, UNUSED_ADDRESS] {
        let datagram = net.capture_datagram(LARRY, GARY);
        assert_eq!(net.nodes[GARY].receive(address(source), datagram).unwrap().0, address(LARRY));
        assert_eq!(net.take_sent(GARY), []);
    }
    assert!(net.can_reach(GARY, HARRY) && net.can_reach(GARY, LARRY));
}

#[test]
fn a_handshake_that_is_copied_to_another_member_does_not_take_the_address() {
    for order in [[HARRY, GARY], [GARY, HARRY]] {
        let mut net = EndpointNetwork::new([(); 3].map(|()| keys(&[1])));
        let handshake_packet = net.capture_datagram(LARRY, GARY);
        for node in order {
            net.inject(LARRY, node, &handshake_packet);
            let introduction = net.take_sent(node).remove(0).1;
            net.inject(GARY, LARRY, &introduction);
            net.take_sent(LARRY);
        }
        let datagram = net.capture_datagram(LARRY, GARY);
        assert!(net.inject(LARRY, GARY, &datagram));
    }
}

#[test]
fn a_handshake_that_is_diverted_to_another_member_does_not_take_the_address_of_a_member() {
    let mut net = EndpointNetwork::new([(); 3].map(|()| keys(&[1])));
    net.nodes[LARRY].set_members([(address(GARY), true)].into_iter());
    let handshake_packet = net.capture_datagram(LARRY, GARY);
    net.inject(LARRY, HARRY, &handshake_packet);
    let introduction = net.take_sent(HARRY).remove(0).1;
    net.inject(GARY, LARRY, &introduction);
    assert_eq!(net.take_sent(LARRY), [], "the datagram for gary is sealed for harry");
    net.advance_time(SECOND);
    assert!(net.can_reach(LARRY, GARY));
}

#[test]
fn data_with_the_source_of_a_member_does_not_take_its_address() {
    let mut net = EndpointNetwork::new([(); 3].map(|()| keys(&[1])));
    net.nodes[LARRY].set_members([(address(GARY), true)].into_iter());
    assert!(net.can_reach(HARRY, LARRY));
    let datagram = net.capture_datagram(HARRY, LARRY);
    net.inject(GARY, LARRY, &datagram);
    net.nodes[LARRY].send(address(GARY), plaintext_datagram(LARRY));
    assert_eq!(net.deliver_all(), 1, "the datagram for gary is sealed for harry");
}

#[test]
fn a_forged_replay_after_the_removal_of_a_key_causes_no_new_id() {
    let mut net = EndpointNetwork::connected();
    net.nodes.iter_mut().for_each(|node| node.set_keys(keys(&[2])));
    net.deliver_all();
    let (id, datagram) = (net.nodes[GARY].id(), net.capture_datagram(LARRY, GARY));
    assert!(!net.inject(LARRY, GARY, &tamper_with(&datagram, |bytes| bytes[26..34].fill(0))));
    net.advance_time(SECOND);
    assert_eq!(net.nodes[GARY].id(), id);
    assert!(net.inject(LARRY, GARY, &datagram));
}

#[test]
fn members_recover_from_replay_windows_moved_with_a_removed_key() {
    let mut net = EndpointNetwork::connected();
    for (from, to) in [(LARRY, GARY), (GARY, LARRY)] {
        let (sender, receiver) = (net.nodes[from].id(), net.nodes[to].id());
        let header = SealHeader { kind: kind::DATA, sender, receiver, counter: u64::MAX };
        assert!(net.inject(from, to, &header.seal(&[key(1)], CLUSTER, &[&[0]])));
    }
    assert!(!net.can_reach(LARRY, GARY));
    net.nodes.iter_mut().for_each(|node| node.set_keys(keys(&[2])));
    let mut both_ways = || {
        net.advance_time(SECOND);
        net.can_reach(LARRY, GARY) & net.can_reach(GARY, LARRY)
    };
    assert!((0..3).any(|_| both_ways()));
}
