//! The ring of watch streams: members in the order of their hashed names, each watching its three successors.
//!
//! Hashing separates the nodes of one host, rack or naming scheme, so the watchers of a
//! node rarely fail together with it.

use xxhash_rust::xxh3::xxh3_64;

use super::Identity;
use crate::id::{NodeId, ReplicaId};

/// How many successors each member watches. Each member also has this many watchers.
const LIVENESS_WATCHERS_PER_MEMBER: usize = 3;

/// The position of a member on the ring. Name and replica decide between equal hashes.
type WatchRingPosition = (u64, NodeId, ReplicaId);

/// The live members in ring order.
#[derive(Default)]
pub(super) struct LivenessWatchRing(Vec<(WatchRingPosition, Identity)>);

impl LivenessWatchRing {
    pub(super) fn new(live: &[Identity]) -> Self {
        let place = |one: &Identity| (xxh3_64(one.node.as_str().as_bytes()), one.node.clone(), one.replica);
        let mut ring: Vec<_> = live.iter().map(|identity| (place(identity), identity.clone())).collect();
        ring.sort_by(|one, other| one.0.cmp(&other.0));
        ring.dedup_by(|one, other| one.1.replica == other.1.replica);
        Self(ring)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The members that a member watches.
    pub(super) fn successors(&self, of: ReplicaId) -> impl Iterator<Item = &Identity> {
        self.neighbours(of, |position, step, len| (position + step) % len)
    }

    /// The watchers of a member.
    pub(super) fn predecessors(&self, of: ReplicaId) -> impl Iterator<Item = &Identity> {
        self.neighbours(of, |position, step, len| (position + len - step) % len)
    }

    fn neighbours(&self, of: ReplicaId, walk: fn(usize, usize, usize) -> usize) -> std::vec::IntoIter<&Identity> {
        let len = self.0.len();
        let Some(position) = self.0.iter().position(|(_, identity)| identity.replica == of) else {
            return Vec::new().into_iter();
        };
        let steps = 1..=LIVENESS_WATCHERS_PER_MEMBER.min(len.saturating_sub(1));
        steps.map(|step| &self.0[walk(position, step, len)].1).collect::<Vec<_>>().into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(number: u64) -> Identity {
        let node = NodeId::new(format!("node-{number}")).unwrap();
        Identity { node, replica: ReplicaId(number), ..Identity::placeholder(([10, 0, 0, 1], 4_871).into()) }
    }

    #[test]
    fn each_member_watches_three_and_has_three_watchers() {
        for size in 1..12 {
            let live: Vec<_> = (0..size).map(member).collect();
            let ring = LivenessWatchRing::new(&live);
            for one in &live {
                let successors: Vec<_> = ring.successors(one.replica).map(|other| other.replica).collect();
                assert_eq!(successors.len(), LIVENESS_WATCHERS_PER_MEMBER.min(live.len() - 1));
                assert!(!successors.contains(&one.replica));
                for watched in successors {
                    assert!(ring.predecessors(watched).any(|watcher| watcher.replica == one.replica));
                }
            }
        }
    }

    #[test]
    fn the_order_is_the_same_on_every_node_and_in_every_release() {
        let mut live: Vec<_> = (0..5).map(member).collect();
        let order =
            |live: &[Identity]| LivenessWatchRing::new(live).0.iter().map(|(_, one)| one.replica.0).collect::<Vec<_>>();
        let first = order(&live);
        live.reverse();
        assert_eq!(order(&live), first);
    }
}
