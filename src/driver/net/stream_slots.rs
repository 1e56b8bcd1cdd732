//! The slots of incoming streams, and which stream is evicted when there are too many.
//!
//! ```text
//!   accepted ─▶ waiting for its welcome ─▶ welcome ─▶ of a member of the roster
//!               └───── MAX_NON_MEMBER_STREAMS ─────┘  └ MAX_MEMBER_STREAMS, MAX_STREAMS_PER_MEMBER
//! ```
//!
//! Any process that reaches the node can open streams, and an idle stream costs it nothing. So streams of members have
//! slots of their own, and never lose them. All other streams share [`MAX_NON_MEMBER_STREAMS`] slots. If none of these
//! is free, a new stream evicts an old one:
//!
//! 1. of the kind, waiting or welcome, that has more than half of the slots,
//! 2. of the address that has the most streams of that kind,
//! 3. the one that has been of that kind for longest.
//!
//! So the stream of a joining node lasts long enough for its admission, no matter whether the other streams say hello,
//! or how many addresses they come from.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use crate::engine::StreamId;
use crate::id::ReplicaId;

/// Maximum number of incoming streams of members. Further ones take the slots of other streams.
const MAX_MEMBER_STREAMS: usize = 1_024;

/// Maximum number of incoming streams with the same member at the other end. A healthy member needs about four. Any
/// process can say that it is a member, so one name must not be enough for all slots.
const MAX_STREAMS_PER_MEMBER: usize = 8;

/// Maximum number of all other incoming streams. Beyond it, an old one is closed.
///
/// Unit tests hold both ends of each stream, and share as few as 256 file descriptors.
pub(in crate::driver) const MAX_NON_MEMBER_STREAMS: usize = if cfg!(test) { 16 } else { 256 };

/// The incoming streams that are open.
#[derive(Debug, Default)]
pub(in crate::driver) struct InboundStreamSlots {
    members: BTreeMap<StreamId, ReplicaId>,
    others: BTreeMap<StreamId, NonMemberStream>,
    /// Counts the changes of `others`, to tell their order.
    changes: u64,
}

/// A stream that is not known to be one of a member.
#[derive(Clone, Copy, Debug)]
struct NonMemberStream {
    /// The source address, shortened by [`host_ip_prefix`].
    from: IpAddr,
    is_welcome: bool,
    /// The value of `InboundStreamSlots::changes` when the stream was accepted, or when it was welcomed.
    since: u64,
}

impl InboundStreamSlots {
    /// Gives a new stream a slot. Returns the stream that is evicted for it.
    pub(in crate::driver) fn acquire(&mut self, stream: StreamId, from: IpAddr) -> Option<StreamId> {
        let displaced = self.eviction_candidate();
        if let Some(displaced) = displaced {
            self.others.remove(&displaced);
        }
        self.changes += 1;
        self.others
            .insert(stream, NonMemberStream { from: host_ip_prefix(from), is_welcome: false, since: self.changes });
        displaced
    }

    /// The engine welcomed a stream, or knows the member at its other end by now. A stream of a member stays in
    /// `others` if no member slot is free.
    pub(in crate::driver) fn mark_peer_accepted(&mut self, stream: StreamId, member: Option<ReplicaId>) {
        let Some(other) = self.others.get_mut(&stream) else { return };
        if !other.is_welcome {
            self.changes += 1;
            (other.is_welcome, other.since) = (true, self.changes);
        }
        let of = |member: ReplicaId| self.members.values().filter(|other| **other == member).count();
        if let Some(member) =
            member.filter(|member| self.members.len() < MAX_MEMBER_STREAMS && of(*member) < MAX_STREAMS_PER_MEMBER)
        {
            self.others.remove(&stream);
            self.members.insert(stream, member);
        }
    }

    /// A stream has ended.
    pub(in crate::driver) fn release(&mut self, stream: StreamId) {
        self.others.remove(&stream);
        self.members.remove(&stream);
    }

    /// The number of occupied slots.
    #[cfg(test)]
    pub(in crate::driver) fn occupied_count(&self) -> usize {
        self.others.len() + self.members.len()
    }

    /// The stream to evict for a new one; `None` if a slot is free.
    fn eviction_candidate(&self) -> Option<StreamId> {
        if self.others.len() < MAX_NON_MEMBER_STREAMS {
            return None;
        }
        let welcome = self.others.values().filter(|other| other.is_welcome).count();
        let kind = welcome > MAX_NON_MEMBER_STREAMS / 2;
        let of_kind = || self.others.iter().filter(|(_, other)| other.is_welcome == kind);
        let mut from = BTreeMap::<IpAddr, u32>::new();
        of_kind().for_each(|(_, other)| *from.entry(other.from).or_default() += 1);
        of_kind().max_by_key(|(_, other)| (from.get(&other.from), Reverse(other.since))).map(|(stream, _)| *stream)
    }
}

/// The part of an address that one host cannot choose freely: of IPv6, it may have a whole /64 (RFC 8273).
pub(in crate::driver) fn host_ip_prefix(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stream slots of a node, and the streams that it accepts.
    #[derive(Default)]
    struct Node {
        places: InboundStreamSlots,
        accepted: u64,
        gone: Vec<StreamId>,
    }

    impl Node {
        fn accept(&mut self, from: impl Into<IpAddr>) -> StreamId {
            self.accepted += 1;
            let stream = StreamId(self.accepted);
            self.gone.extend(self.places.acquire(stream, from.into()));
            stream
        }

        /// Accepts streams from as many addresses, and welcomes them if `greet`.
        fn flood(&mut self, streams: usize, addresses: usize, greet: bool) {
            for number in 0..streams {
                let [.., high, low] = (number % addresses).to_be_bytes();
                let stream = self.accept([10, 1, high, low]);
                if greet {
                    self.places.mark_peer_accepted(stream, None);
                }
            }
        }
    }

    #[test]
    fn a_joiner_keeps_its_slot_in_a_flood() {
        for addresses in [1, 2, 200, 1_024] {
            for (before, after) in [(false, false), (false, true), (true, false), (true, true)] {
                let mut node = Node::default();
                node.flood(1_024, addresses, before);
                let joiner = node.accept([10, 0, 0, 9]);
                node.flood(MAX_NON_MEMBER_STREAMS / 2 - 1, addresses, after);
                assert!(!node.gone.contains(&joiner), "it waits: {addresses}, {before}, {after}");
                node.places.mark_peer_accepted(joiner, None);
                node.flood(MAX_NON_MEMBER_STREAMS / 2 - 1, addresses, after);
                assert!(!node.gone.contains(&joiner), "it is welcome: {addresses}, {before}, {after}");
                assert_eq!(node.places.occupied_count(), MAX_NON_MEMBER_STREAMS);
            }
        }
    }

    #[test]
    fn the_address_with_the_most_streams_loses_the_oldest() {
        let mut node = Node::default();
        let others: Vec<_> = (0..9).map(|last| node.accept([10, 0, 0, last])).collect();
        node.flood(10 * MAX_NON_MEMBER_STREAMS, 1, false);
        assert!(!others.iter().any(|other| node.gone.contains(other)));
        assert!(node.gone.is_sorted() && node.gone.len() == 9 * MAX_NON_MEMBER_STREAMS + 9);
    }

    #[test]
    fn streams_of_a_member_are_limited_and_never_displaced() {
        let mut node = Node::default();
        let larry = ReplicaId(7);
        let streams: Vec<_> = (0..=MAX_STREAMS_PER_MEMBER).map(|_| node.accept([10, 0, 0, 7])).collect();
        streams.iter().for_each(|stream| node.places.mark_peer_accepted(*stream, Some(larry)));
        for greet in [false, true] {
            node.flood(10 * MAX_NON_MEMBER_STREAMS, 200, greet);
        }
        let gone: Vec<_> = streams.iter().filter(|stream| node.gone.contains(stream)).collect();
        assert_eq!(gone, [&streams[MAX_STREAMS_PER_MEMBER]]);
        assert_eq!(node.places.occupied_count(), MAX_NON_MEMBER_STREAMS + MAX_STREAMS_PER_MEMBER);
        streams.iter().for_each(|stream| node.places.release(*stream));
        assert_eq!(node.places.occupied_count(), MAX_NON_MEMBER_STREAMS);
    }

    #[test]
    fn claimed_member_ids_cannot_take_all_slots() {
        let mut node = Node::default();
        for member in 0..2 * MAX_MEMBER_STREAMS as u64 {
            let stream = node.accept([10, 0, 0, 7]);
            node.places.mark_peer_accepted(stream, Some(ReplicaId(member)));
        }
        assert_eq!(node.places.occupied_count(), MAX_MEMBER_STREAMS + MAX_NON_MEMBER_STREAMS);
        let joiner = node.accept([10, 0, 0, 9]);
        assert!(node.places.others.contains_key(&joiner));
    }

    #[test]
    fn an_ipv6_network_counts_as_one_address() {
        let [one, other, far] =
            ["fd00::1", "fd00::2", "fd00:0:0:1::1"].map(|text| host_ip_prefix(text.parse().unwrap()));
        assert!(one == other && one != far);
        let mapped: IpAddr = "::ffff:10.0.0.1".parse().unwrap();
        assert_eq!(host_ip_prefix(mapped), IpAddr::from([10, 0, 0, 1]));
    }
}
