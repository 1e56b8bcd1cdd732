//! Datagrams from untrusted senders.

use proptest::prelude::*;

use super::network::{Network, identity};
use crate::id::ReplicaId;
use crate::membership::SwimDatagram;
use crate::membership::{Identity, MemberChange, MemberRecord, Swim, SwimOutput, SwimState, SwimTiming, direct};
use crate::time::{Instant, MAX_TIME_MS};

fn swim() -> Swim {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    let record = |number| MemberRecord { identity: identity(number), incarnation: 0, state: SwimState::Alive };
    swim.apply(Instant::ZERO, (1..4).map(record).collect());
    while swim.poll().is_some() {}
    swim
}

/// A datagram that node 1 would send to node 0.
fn datagram(about: usize, state: SwimState) -> Vec<u8> {
    let own = MemberRecord { identity: identity(1), incarnation: 0, state: SwimState::Alive };
    let about = MemberRecord { identity: identity(about), incarnation: 3, state };
    direct::ping(&own, &identity(0), about).unwrap().to_vec()
}

fn exercise(swim: &mut Swim, bytes: &[u8]) {
    let before = swim.stats().malformed;
    let refused = swim.handle_datagram(Instant::ZERO, bytes).is_err();
    assert_eq!(swim.stats().malformed - before, u64::from(refused));
    assert!(swim.mirrors_foca());
    while let Some(output) = swim.poll() {
        if let SwimOutput::Send { bytes, .. } = output {
            assert!(bytes.len() <= crate::wire::MAX_DATAGRAM - 4);
        }
    }
    for _ in 0..5 {
        if let Some(at) = swim.poll_timeout() {
            swim.handle_deadline(at, |_| true);
        }
    }
    assert!(swim.mirrors_foca());
}

/// Members send such records about a node that has moved, until all know its new address.
#[test]
fn a_former_address_of_this_node_is_not_another_member() {
    let mut swim = swim();
    let own = MemberRecord { identity: identity(1), incarnation: 0, state: SwimState::Alive };
    let moved = Identity { address: ([10, 9, 9, 9], 1).into(), ..identity(0) };
    let about = MemberRecord { identity: moved, incarnation: 3, state: SwimState::Alive };
    exercise(&mut swim, &direct::ping(&own, &identity(0), about).unwrap());
    assert_eq!(swim.members().count(), 3);
}

#[test]
fn a_number_with_superfluous_zeros_is_malformed() {
    let bytes = datagram(2, SwimState::Suspect);
    assert_eq!(bytes[0], 0, "the kind of the sender's address");
    assert!(swim().handle_datagram(Instant::ZERO, &bytes).is_ok());
    let mut longer = vec![0x80];
    longer.extend_from_slice(&bytes);
    assert!(swim().handle_datagram(Instant::ZERO, &longer).is_err());
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..1_500)) {
        exercise(&mut swim(), &bytes);
    }

    #[test]
    fn damaged_datagrams_never_panic(
        about in 0_usize..6,
        state in prop::sample::select(vec![SwimState::Alive, SwimState::Suspect, SwimState::Down]),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..6),
        cut in any::<prop::sample::Index>(),
        tail in prop::collection::vec(any::<u8>(), 0..8),
    ) {
        let mut bytes = datagram(about, state);
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if !tail.is_empty() {
            bytes.truncate(cut.index(bytes.len()));
            bytes.extend(tail);
        }
        exercise(&mut swim(), &bytes);
        if let Ok(mut datagram) = SwimDatagram::decode(&bytes) {
datagram.retain(|_| false);
exercise(&mut swim(), &datagram.bytes());
}
    }

    #[test]
    fn arbitrary_records_never_panic(
        raw in prop::collection::vec((0_u16..8, any::<u64>(), any::<u64>(), any::<u16>(), any::<u16>(), 0_u8..3), 0..20)
    ) {
        let mut swim = swim();
        let records = raw.into_iter().map(|(number, replica, boot, renewal, incarnation, state)| MemberRecord {
            identity: Identity { replica: ReplicaId(replica), boot, renewal, ..identity(number.into()) },
            incarnation,
            state: [SwimState::Alive, SwimState::Suspect, SwimState::Down][usize::from(state)],
        });
        swim.apply(Instant::ZERO, records.collect());
        prop_assert!(swim.mirrors_foca());
    }
}

#[test]
fn a_thinned_datagram_is_the_same_where_all_are_wanted() {
    let bytes = datagram(2, SwimState::Suspect);
    let mut thin = SwimDatagram::decode(&bytes).unwrap();
    assert_eq!((thin.retain(|_| true), &*thin.bytes()), (0, &bytes[..]));
    assert_eq!(thin.retain(|update| update.id().node.as_str() != "node-2"), 1);
    assert!(thin.bytes().len() < bytes.len());
    assert!(swim().handle_datagram(Instant::ZERO, &thin.bytes()).is_ok());
}

/// One datagram says that a member is at an address where nothing answers. All members move it there, find that address
/// Down, and keep the member where it answers.
#[test]
fn a_member_survives_its_false_address() {
    for seed in 0..5 {
        let mut network = Network::joined(4, &SwimTiming::lan(), seed);
        let (receiver, member) = (network.swim(0).identity().clone(), network.swim(1).identity().clone());
        let elsewhere = Identity { address: ([10, 9, 9, 9], 1).into(), renewal: member.renewal + 1, ..member.clone() };
        let source = MemberRecord { identity: elsewhere.clone(), incarnation: 0, state: SwimState::Alive };
        let forged = direct::question(&source, &receiver).unwrap();
        network.act(0, |swim, now| swim.handle_datagram(now, &forged)).unwrap().unwrap();
        assert_eq!(network.swim(0).member(member.replica), Some((&elsewhere, SwimState::Alive)));
        network.run(std::time::Duration::from_secs(20));
        assert!(network.all_see(3) && network.whole(), "seed {seed}: {:?}", network.counts());
        let is_down = |change: &MemberChange| matches!(change, MemberChange::Down { .. });
        assert!((0..4).all(|node| !network.said(node, is_down)), "seed {seed}");
    }
}

/// Nothing at that address can win against such a record. While it is remembered, the member there is out.
#[test]
fn a_run_with_the_highest_numbers_keeps_an_address_for_seconds_only() {
    for seed in 0..5 {
        let mut network = Network::joined(3, &SwimTiming::lan(), seed);
        let identity = Identity { replica: ReplicaId(99), boot: MAX_TIME_MS, renewal: u16::MAX, ..identity(1) };
        let forged = MemberRecord { identity, incarnation: 0, state: SwimState::Alive };
        for node in [0, 2] {
            network.act(node, |swim, now| swim.apply(now, vec![forged.clone()]));
        }
        assert!(!network.whole());
        network.run_until(std::time::Duration::from_secs(40), |network| network.all_see(2) && network.whole());
    }
}
