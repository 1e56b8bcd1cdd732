//! An attacker without a key, which reads all datagrams and forges every source.

use super::*;

#[test]
fn any_flipped_bit_and_every_truncation_is_dropped() {
    let mut net = Net::met();
    let (datagram, before) = (net.capture(LARRY, GARY), net.state(GARY));
    assert!(!datagram.windows(3).any(|bytes| bytes == b"ABC"));
    let sum = 6 * 8..10 * 8;
    for bit in (0..datagram.len() * 8).filter(|bit| !sum.contains(bit)) {
        assert!(!net.inject(LARRY, GARY, &changed(&datagram, |bytes| bytes[bit / 8] ^= 1 << (bit % 8))), "bit {bit}");
    }
    for length in 0..datagram.len() {
        assert!(!net.inject(LARRY, GARY, &changed(&datagram, |bytes| bytes.truncate(length))), "{length} bytes");
    }
    assert_eq!(net.state(GARY), before);
    assert_eq!(net.nodes[GARY].receive(address(LARRY), datagram), Some((address(LARRY), plain(LARRY))));
}

#[test]
fn dimpl_78_pilotprotocol_374_a_forged_highest_counter_does_not_move_the_window() {
    let mut net = Net::met();
    let datagram = net.capture(LARRY, GARY);
    assert!(!net.inject(LARRY, GARY, &changed(&datagram, |bytes| bytes[26..34].fill(0xff))));
    assert_eq!(net.nodes[GARY].stats().bad_tag, 1);
    assert!(net.inject(LARRY, GARY, &datagram));
}

/// A delivered datagram is not delivered again after `between`.
fn replay_is_refused(at: usize, between: impl FnOnce(&mut Net)) {
    let mut net = Net::met();
    let datagram = net.capture(LARRY, GARY);
    assert!(net.inject(LARRY, GARY, &datagram));
    between(&mut net);
    for from in [LARRY, NOWHERE] {
        assert!(!net.inject(from, at, &datagram));
        assert_eq!(net.flow(), 0);
    }
    assert!(net.reaches(LARRY, GARY) && net.reaches(GARY, LARRY));
    assert!(!net.inject(LARRY, at, &datagram));
}

#[test]
fn a_replay_at_once_is_refused() {
    replay_is_refused(GARY, |_| {});
}

#[test]
fn a_replay_an_hour_after_its_sender_was_forgotten_is_refused() {
    replay_is_refused(GARY, |net| {
        net.nodes[GARY].set_members([].into_iter());
        net.pass(3_600 * SECOND);
        assert_eq!(net.state(GARY), (0, 0));
    });
}

#[test]
fn a_replay_after_the_restart_of_the_receiver_is_refused() {
    replay_is_refused(GARY, |net| net.restart(GARY, keys(&[1])));
}

#[test]
fn a_replay_after_the_restart_of_the_sender_is_refused() {
    replay_is_refused(GARY, |net| net.restart(LARRY, keys(&[1])));
}

#[test]
fn a_replay_at_another_member_is_refused() {
    replay_is_refused(HARRY, |_| {});
}

#[test]
fn a_reflected_datagram_is_refused() {
    replay_is_refused(LARRY, |_| {});
    let mut net = Net::met();
    let datagram = net.capture(LARRY, GARY);
    assert!(!net.inject(GARY, LARRY, &changed(&datagram, |bytes| bytes[10..26].rotate_left(8))));
}

#[test]
fn a_replayed_greeting_is_answered_once_and_keeps_no_newcomer_out() {
    let mut net = Net::met();
    let greeting = net.capture(LARRY, NOWHERE);
    (0..10_000).for_each(|_| assert!(!net.inject(NOWHERE, GARY, &greeting)));
    assert_eq!(net.take(GARY).len(), 1);
    net.restart(HARRY, keys(&[1]));
    assert!(net.reaches(HARRY, GARY));
}

#[test]
fn another_cluster_with_the_same_key_stays_outside() {
    let mut net = Net::new([keys(&[1]), keys(&[1]).with_cluster("billing"), keys(&[1])]);
    assert!(!net.reaches(GARY, LARRY));
    assert_eq!(net.said, [SealOutput::NotAuthentic(address(GARY), NotAuthentic::BadTag)]);
}

#[test]
fn a_flood_of_forged_senders_leaves_no_state_and_joins_succeed() {
    let mut net = Net::met();
    let (samples, before) = ([net.capture(LARRY, GARY), net.capture(LARRY, NOWHERE)], net.state(GARY));
    for number in 1..20_000 {
        let forged =
            changed(&samples[number % 2], |bytes| bytes[10..18].copy_from_slice(&(number as u64).to_be_bytes()));
        assert!(!net.inject(number, GARY, &forged));
    }
    assert_eq!((net.state(GARY), net.take(GARY).len(), net.said.len()), (before, 0, 64));
    net.restart(HARRY, keys(&[1]));
    assert!(net.reaches(HARRY, GARY));
}

#[test]
fn forged_version_answers_and_hints_change_nothing() {
    let mut net = Net::met();
    let counter = Packet::read(&net.capture(GARY, NOWHERE)).unwrap().header.counter;
    let hint = wire::finish([&wire::open(kind::HINT)[..], &counter.to_be_bytes(), &[0; 8]].concat());
    for forged in [hint, wire::finish(wire::open(wire::VERSIONS))] {
        assert!(!net.inject(LARRY, GARY, &forged) && !net.inject(NOWHERE, GARY, &forged));
    }
    assert_eq!(net.take(GARY), []);
    assert_eq!(net.said, [SealOutput::NotAuthentic(address(NOWHERE), NotAuthentic::PlainHere)]);
    assert!(net.reaches(GARY, LARRY));
}

#[test]
fn an_old_beacon_with_a_dead_address_causes_one_greeting() {
    let beacon = Beacons::seal(&keys(&[2, 1]), ReplicaId(7), address(NOWHERE), 1, plain(0)).remove(0);
    let mut beacons = Beacons::default();
    assert_eq!(beacons.open(&keys(&[3]), &beacon), HeardBeacon::Refused);
    assert_eq!(beacons.open(&keys(&[1]), &plain(0)), HeardBeacon::Refused);
    assert_eq!(beacons.open(&keys(&[1]), &beacon), HeardBeacon::Accepted(plain(0)));
    assert_eq!(beacons.open(&keys(&[1]), &beacon), HeardBeacon::Repeated);
    let mut net = Net::met();
    (0..100).for_each(|_| net.nodes[GARY].send(address(NOWHERE), plain(GARY)));
    net.pass(10 * SECOND);
    assert_eq!(net.take(GARY).len(), 1);
}

#[test]
fn plain_is_refused_in_require() {
    let mut net = Net::new([keys(&[1]), KeySet::empty(CLUSTER), keys(&[1])]);
    assert!(!net.reaches(GARY, LARRY) && !net.reaches(GARY, LARRY));
    let told = [SealOutput::NotAuthentic(address(GARY), NotAuthentic::PlainHere), SealOutput::Refused(address(LARRY))];
    assert_eq!((net.nodes[LARRY].stats().plain_refused, &net.said[..]), (2, &told[..]));
}

#[test]
fn plain_after_sealed_is_refused_in_prefer() {
    let prefer = keys(&[1]).with_mode(Mode::Prefer);
    let mut net = Net::new([prefer.clone(), prefer, KeySet::empty(CLUSTER)]);
    assert!(net.inject(GARY, LARRY, &plain(GARY)));
    assert!(net.reaches(GARY, LARRY) && net.reaches(HARRY, LARRY) && net.reaches(LARRY, HARRY));
    assert!(!net.inject(GARY, LARRY, &plain(GARY)) && !net.inject(NOWHERE, LARRY, &plain(GARY)));
    // Nor does a plain datagram of another replica from its address make this node send in clear.
    assert!(net.inject(GARY, LARRY, &plain(NOWHERE)));
    net.take(LARRY);
    assert_eq!(wire::kind_of(&net.capture(LARRY, GARY)), Ok(kind::DATA));
}

#[test]
fn memberlist_371_answers_go_to_the_source_and_are_not_longer() {
    for (theirs, ours) in [(&[1][..], &[1, 2, 3, 4][..]), (&[1], &[2]), (&[4, 3, 2, 1], &[1])] {
        let mut net = Net::new([keys(theirs), keys(ours), keys(theirs)]);
        assert!(net.reaches(LARRY, HARRY));
        let shortest = changed(&plain(LARRY), |bytes| bytes.truncate(Envelope::BYTES));
        let questions = [net.capture(LARRY, NOWHERE), net.capture(LARRY, HARRY), shortest];
        let mut answers = 0;
        for question in questions {
            net.pass(SECOND);
            net.inject(NOWHERE, GARY, &question);
            let sent = net.take(GARY);
            answers += sent.len();
            assert!(sent.iter().all(|(to, _)| *to == address(NOWHERE)));
            assert!(sent.iter().map(|(_, bytes)| bytes.len()).sum::<usize>() <= question.len());
        }
        assert!(answers >= 2);
    }
}

#[test]
fn a_copy_that_arrives_first_from_another_source_moves_no_member() {
    let mut net = Net::met();
    for source in [HARRY, NOWHERE] {
        let datagram = net.capture(LARRY, GARY);
        assert_eq!(net.nodes[GARY].receive(address(source), datagram).unwrap().0, address(LARRY));
        assert_eq!(net.take(GARY), []);
    }
    assert!(net.reaches(GARY, HARRY) && net.reaches(GARY, LARRY));
}

#[test]
fn a_greeting_that_is_copied_to_another_member_does_not_take_the_address() {
    for order in [[HARRY, GARY], [GARY, HARRY]] {
        let mut net = Net::new([(); 3].map(|()| keys(&[1])));
        let greeting = net.capture(LARRY, GARY);
        for node in order {
            net.inject(LARRY, node, &greeting);
            let introduction = net.take(node).remove(0).1;
            net.inject(GARY, LARRY, &introduction);
            net.take(LARRY);
        }
        let datagram = net.capture(LARRY, GARY);
        assert!(net.inject(LARRY, GARY, &datagram));
    }
}

#[test]
fn a_greeting_that_is_diverted_to_another_member_does_not_take_the_address_of_a_member() {
    let mut net = Net::new([(); 3].map(|()| keys(&[1])));
    net.nodes[LARRY].set_members([(address(GARY), true)].into_iter());
    let greeting = net.capture(LARRY, GARY);
    net.inject(LARRY, HARRY, &greeting);
    let introduction = net.take(HARRY).remove(0).1;
    net.inject(GARY, LARRY, &introduction);
    assert_eq!(net.take(LARRY), [], "the datagram for gary is sealed for harry");
    net.pass(SECOND);
    assert!(net.reaches(LARRY, GARY));
}

#[test]
fn data_with_the_source_of_a_member_does_not_take_its_address() {
    let mut net = Net::new([(); 3].map(|()| keys(&[1])));
    net.nodes[LARRY].set_members([(address(GARY), true)].into_iter());
    assert!(net.reaches(HARRY, LARRY));
    let datagram = net.capture(HARRY, LARRY);
    net.inject(GARY, LARRY, &datagram);
    net.nodes[LARRY].send(address(GARY), plain(LARRY));
    assert_eq!(net.flow(), 1, "the datagram for gary is sealed for harry");
}

#[test]
fn a_forged_replay_after_the_removal_of_a_key_causes_no_new_id() {
    let mut net = Net::met();
    net.nodes.iter_mut().for_each(|node| node.set_keys(keys(&[2])));
    net.flow();
    let (id, datagram) = (net.nodes[GARY].id(), net.capture(LARRY, GARY));
    assert!(!net.inject(LARRY, GARY, &changed(&datagram, |bytes| bytes[26..34].fill(0))));
    net.pass(SECOND);
    assert_eq!(net.nodes[GARY].id(), id);
    assert!(net.inject(LARRY, GARY, &datagram));
}

#[test]
fn the_holder_of_a_removed_key_leaves_no_cut_behind() {
    let mut net = Net::met();
    for (from, to) in [(LARRY, GARY), (GARY, LARRY)] {
        let (sender, receiver) = (net.nodes[from].id(), net.nodes[to].id());
        let header = Header { kind: kind::DATA, sender, receiver, counter: u64::MAX };
        assert!(net.inject(from, to, &header.seal(&[key(1)], CLUSTER, &[&[0]])));
    }
    assert!(!net.reaches(LARRY, GARY));
    net.nodes.iter_mut().for_each(|node| node.set_keys(keys(&[2])));
    let mut both_ways = || {
        net.pass(SECOND);
        net.reaches(LARRY, GARY) & net.reaches(GARY, LARRY)
    };
    assert!((0..3).any(|_| both_ways()));
}
