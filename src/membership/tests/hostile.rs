//! Datagrams from untrusted senders.

use proptest::prelude::*;

use super::network::{Network, identity};
use crate::id::ReplicaId;
use crate::membership::SwimDatagram;
use crate::membership::{
    DownProcess, Identity, MemberChange, MemberRecord, Swim, SwimOutput, SwimState, SwimTiming, raw_datagrams,
};
use crate::time::{Instant, MAX_ACCEPTED_PEER_TIME_MS};

fn swim_with_three_members() -> Swim {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    let record = |number| MemberRecord { identity: identity(number), incarnation: 0, state: SwimState::Alive };
    swim.apply_records(Instant::ZERO, (1..4).map(record).collect());
    while swim.poll_output().is_some() {}
    swim
}

/// A datagram that node 1 would send to node 0.
fn ping_with_update(about: usize, state: SwimState) -> Vec<u8> {
    let own = MemberRecord { identity: identity(1), incarnation: 0, state: SwimState::Alive };
    let about = MemberRecord { identity: identity(about), incarnation: 3, state };
    raw_datagrams::encode_suspicion_ping(&own, &identity(0), about).unwrap().to_vec()
}

fn feed_and_check_invariants(swim: &mut Swim, bytes: &[u8]) {
    let before = swim.stats().malformed;
    let refused = swim.on_datagram(Instant::ZERO, bytes).is_err();
    assert_eq!(swim.stats().malformed - before, u64::from(refused));
    assert!(swim.is_in_sync_with_foca());
    while let Some(output) = swim.poll_output() {
        if let SwimOutput::Send { bytes, .. } = output {
            assert!(bytes.len() <= crate::wire::MAX_DATAGRAM_BYTES - 4);
        }
    }
    for _ in 0..5 {
        if let Some(at) = swim.poll_timeout() {
            swim.on_deadline(at, |_| DownProcess::Unreachable);
        }
    }
    assert!(swim.is_in_sync_with_foca());
}

/// Members send such records about a node that has moved, until all know its new address.
#[test]
fn a_former_address_of_this_node_is_not_another_member() {
    let mut swim = swim_with_three_members();
    let own = MemberRecord { identity: identity(1), incarnation: 0, state: SwimState::Alive };
    let moved = Identity { address: ([10, 9, 9, 9], 1).into(), ..identity(0) };
    let about = MemberRecord { identity: moved, incarnation: 3, state: SwimState::Alive };
    feed_and_check_invariants(&mut swim, &raw_datagrams::encode_suspicion_ping(&own, &identity(0), about).unwrap());
    assert_eq!(swim.members().count(), 3);
}

#[test]
fn a_number_with_superfluous_zeros_is_malformed() {
    let bytes = ping_with_update(2, SwimState::Suspect);
    assert_eq!(bytes[0], 0, "the kind of the sender's address");
    assert!(swim_with_three_members().on_datagram(Instant::ZERO, &bytes).is_ok());
    let mut longer = vec![0x80];
    longer.extend_from_slice(&bytes);
    assert!(swim_with_three_members().on_datagram(Instant::ZERO, &longer).is_err());
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..1_500)) {
        feed_and_check_invariants(&mut swim_with_three_members(), &bytes);
    }

    #[test]
    fn damaged_datagrams_never_panic(
        about in 0_usize..6,
        state in prop::sample::select(vec![SwimState::Alive, SwimState::Suspect, SwimState::Down]),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..6),
        cut in any::<prop::sample::Index>(),
        tail in prop::collection::vec(any::<u8>(), 0..8),
    ) {
        let mut bytes = ping_with_update(about, state);
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if !tail.is_empty() {
            bytes.truncate(cut.index(bytes.len()));
            bytes.extend(tail);
        }
        feed_and_check_invariants(&mut swim_with_three_members(), &bytes);
        if let Ok(mut datagram) = SwimDatagram::decode(&bytes) {
datagram.retain_updates(|_| false);
feed_and_check_invariants(&mut swim_with_three_members(), &datagram.bytes());
}
    }

    #[test]
    fn arbitrary_records_never_panic(
        raw in prop::collection::vec((0_u16..8, any::<u64>(), any::<u64>(), any::<u16>(), any::<u16>(), 0_u8..3), 0..20)
    ) {
        let mut swim = swim_with_three_members();
        let records = raw.into_iter().map(|(number, replica, boot, renewal, incarnation, state)| MemberRecord {
            identity: Identity { replica: ReplicaId(replica), boot, renewal, ..identity(number.into()) },
            incarnation,
            state: [SwimState::Alive, SwimState::Suspect, SwimState::Down][usize::from(state)],
        });
        swim.apply_records(Instant::ZERO, records.collect());
        prop_assert!(swim.is_in_sync_with_foca());
    }
}

#[test]
fn a_filtered_datagram_is_unchanged_if_all_updates_are_retained() {
    let bytes = ping_with_update(2, SwimState::Suspect);
    let mut thin = SwimDatagram::decode(&bytes).unwrap();
    assert_eq!((thin.retain_updates(|_| true), &*thin.bytes()), (0, &bytes[..]));
    assert_eq!(thin.retain_updates(|update| update.id().node.as_str() != "node-2"), 1);
    assert!(thin.bytes().len() < bytes.len());
    assert!(swim_with_three_members().on_datagram(Instant::ZERO, &thin.bytes()).is_ok());
}

/// One datagram says that a member is at an address where nothing answers. All members move it there, find that address
/// Down, and keep the member where it answers.
#[test]
fn a_member_survives_its_false_address() {
    for seed in 0..5 {
        let mut network = Network::with_joined_nodes(4, &SwimTiming::lan(), seed);
        let (receiver, member) = (network.swim(0).identity().clone(), network.swim(1).identity().clone());
        let elsewhere = Identity { address: ([10, 9, 9, 9], 1).into(), renewal: member.renewal + 1, ..member.clone() };
        let source = MemberRecord { identity: elsewhere.clone(), incarnation: 0, state: SwimState::Alive };
        let forged = raw_datagrams::encode_ping(&source, &receiver).unwrap();
        network.with_node(0, |swim, now| swim.on_datagram(now, &forged)).unwrap().unwrap();
        assert_eq!(network.swim(0).member(member.replica), Some((&elsewhere, SwimState::Alive)));
        network.run_for(std::time::Duration::from_secs(20));
        assert!(
            network.all_have_member_count(3) && network.is_converged(),
            "seed {seed}: {:?}",
            network.live_member_counts()
        );
        let is_down = |change: &MemberChange| matches!(change, MemberChange::Down { .. });
        assert!((0..4).all(|node| !network.has_reported_change(node, is_down)), "seed {seed}");
    }
}

/// Nothing at that address can win against such a record. While it is remembered, the member there is out.
#[cfg(feature = "slow-tests")]
#[test]
fn a_forged_highest_identity_blocks_an_address_for_seconds_only() {
    for seed in 0..5 {
        let mut network = Network::with_joined_nodes(3, &SwimTiming::lan(), seed);
        let identity =
            Identity { replica: ReplicaId(99), boot: MAX_ACCEPTED_PEER_TIME_MS, renewal: u16::MAX, ..identity(1) };
        let forged = MemberRecord { identity, incarnation: 0, state: SwimState::Alive };
        for node in [0, 2] {
            network.with_node(node, |swim, now| swim.apply_records(now, vec![forged.clone()]));
        }
        assert!(!network.is_converged());
        network.run_until(std::time::Duration::from_secs(40), |network| {
            network.all_have_member_count(2) && network.is_converged()
        });
    }
}
