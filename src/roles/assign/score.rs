//! How well a node suits a role. This is part of the protocol: all members must compute the same, on any machine.
//!
//! The least busy node wins. Among equally busy nodes, the one with the highest hash of both names wins (rendezvous
//! hashing). The total load of a node is counted in roles: its hosted roles plus the weight of its published load. The
//! weight comes from a table, so no floating point is needed.

use xxhash_rust::xxh3::xxh3_64;

use crate::id::NodeId;

/// Loads beyond this bucket count as this one.
const MAX_LOAD_BUCKET: u8 = 48;

/// The weight of a load, in roles: 1.25^load - 1, rounded down. One role adds 0.1 to the score of a node, and bucket b
/// begins at a score of 0.1 · (1.25^b - 1). So a load of 10 weighs as much as 8 hosted roles.
const ROLE_UNITS_PER_LOAD_BUCKET: [u64; MAX_LOAD_BUCKET as usize + 1] = {
    const FRACTION_BITS: u32 = 32;
    let mut table = [0; MAX_LOAD_BUCKET as usize + 1];
    let (mut power, mut load) = (1_u64 << FRACTION_BITS, 0);
    while load < table.len() {
        table[load] = (power >> FRACTION_BITS) - 1;
        power += power / 4;
        load += 1;
    }
    table
};

/// The weight of a load, if the least busy candidate has the load `base`. Loads within one bucket of `base` count as
/// equal to it. So small changes at the edge of a bucket make no difference between nodes.
pub(super) fn load_in_role_units(load: u8, base: u8) -> u64 {
    let counted = if load <= base.saturating_add(1) { base } else { load };
    ROLE_UNITS_PER_LOAD_BUCKET[usize::from(counted.min(MAX_LOAD_BUCKET))]
}

/// The rendezvous hash of a role and a node: the highest is the best.
pub(super) fn rendezvous_hash(role: &str, node: &NodeId) -> u64 {
    hash_of_key_and_node(role.as_bytes(), node.as_str())
}

fn hash_of_key_and_node(key: &[u8], node: &str) -> u64 {
    // The planner hashes each pair of a role and a node, and an allocation would cost more than the hash.
    let mut buffer = [0; 128];
    let Some(bytes) = buffer.get_mut(..key.len() + 1 + node.len()) else {
        return xxh3_64(&[key, &[0], node.as_bytes()].concat());
    };
    bytes[..key.len()].copy_from_slice(key);
    bytes[key.len() + 1..].copy_from_slice(node.as_bytes());
    xxh3_64(bytes)
}

/// Ranks node names for a key by rendezvous hashing, best first. Adding or removing a node does not change the relative
/// order of the other nodes.
///
/// The ranking is a stable format. Names are sorted by descending 64-bit XXH3 hash of the key, a zero byte and the
/// name; ties are sorted by name. Duplicate names are removed.
///
/// # Examples
///
/// ```
/// use unisono::role::rendezvous_ranking;
///
/// assert_eq!(rendezvous_ranking("cart-1", ["gary", "harry", "larry"]), ["larry", "gary", "harry"]);
/// ```
#[doc(alias("consistent_hashing", "hrw"))]
pub fn rendezvous_ranking<N: AsRef<str>>(key: impl AsRef<[u8]>, nodes: impl IntoIterator<Item = N>) -> Vec<N> {
    let mut nodes = Vec::from_iter(nodes);
    nodes.sort_by(|one, other| one.as_ref().cmp(other.as_ref()));
    nodes.dedup_by(|one, other| one.as_ref() == other.as_ref());
    nodes.sort_by_cached_key(|node| std::cmp::Reverse(hash_of_key_and_node(key.as_ref(), node.as_ref())));
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of different versions must place roles alike.
    #[test]
    fn scores_are_part_of_the_protocol() {
        let node = |name: &str| NodeId::new(name).unwrap();
        assert_eq!(rendezvous_hash("gate-1", &node("larry")), 1_974_209_050_096_512_713);
        assert_ne!(rendezvous_hash("gate-1", &node("larry")), rendezvous_hash("gate-2", &node("larry")));
        let weights = [0, 1, 2, 3, 4, 5, 6, 10, 20, 48, 255].map(|load| load_in_role_units(load, 0));
        assert_eq!(weights, [0, 0, 0, 0, 1, 2, 2, 8, 85, 44_840, 44_840]);
    }

    #[test]
    fn loads_within_one_bucket_of_the_least_are_equal() {
        let weights = [7, 8, 9].map(|load| load_in_role_units(load, 7));
        assert_eq!(weights, [3, 3, 6]);
        assert_eq!(load_in_role_units(255, 255), load_in_role_units(254, 255));
    }
}
