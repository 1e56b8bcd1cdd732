//! The roster: which replicas belong to the cluster, whether they are alive or not.
//!
//! ```text
//!   unknown ──admit──▶ 1 admitted ──evict──▶ 2 evicted ──readmit──▶ 3 admitted ──▶ …      (the causal length)
//! ```
//!
//! It is a causal-length set (Yu and Rostad, "A Low-Cost Set CRDT Based on Causal Lengths", 2020): an odd length
//! means admitted, an even one evicted, and joining takes the greater. For everything that happens automatically,
//! this is a two-phase set. Only the merge of islands, whose rosters evicted each other, can take back an
//! eviction, and does so explicitly.
//!
//! Each process of a node is a replica of its own, and a new one supersedes the previous one. This is not recorded as
//! an eviction, because two sides that learn of it in different order would have to count the same. It follows from the
//! entries instead: of the replicas of a node, only the one with the greatest [`NodeNamePrecedence`] ever seen can be
//! admitted.
//!
//! Joining is commutative, associative and idempotent. So all members join the same admissions to the same roster, in
//! whatever order deltas arrive and islands merge:
//!
//! - The state is a map from replica to (length, node, name right), and nothing else. Each of the three is totally
//!   ordered, and joining takes the maximum of each. A maximum over a total order has the three properties. So does a
//!   product of several, and so does a map of them in which a missing entry is the least.
//! - Every change other than [`Roster::forget`] raises an entry, so a later state includes the earlier ones.
//! - The holder of a name, the members and the fingerprint are functions of that map. None of them is joined.
//!
//! Forgetting is not part of the lattice. It is for entries that are not members, once all members know that, or once
//! there are too many (`size_limit.rs`), and for forged entries that nothing could outrank
//! ([`Roster::forget_saturated_entries`]).

mod name_right;
mod size_limit;
mod subsets;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use xxhash_rust::xxh3::Xxh3Default;

pub use name_right::{DepartureProof, NodeNamePrecedence, SupersededReplica};

use super::codec;
use crate::id::{NodeId, ReplicaId};
use crate::time::Stamp;
use crate::util::trial_assert::trial_assert;
use name_right::NodeNameRank;

/// The replicas that belong to the cluster, and those that did.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    entries: BTreeMap<ReplicaId, RosterEntry>,
    /// Derived: for each node, the rank of the replica that has its name, admitted or not.
    name_holders: BTreeMap<NodeId, NodeNameRank>,
    /// Derived: the admitted replicas, with the hashes of their entries.
    members: BTreeMap<ReplicaId, u64>,
    /// Derived: the wrapping sum of those hashes. Every digest contains it.
    members_hash: u64,
    /// Derived: false only if no entry is [saturated](RosterEntry::is_saturated).
    may_have_saturated: bool,
}

/// What the roster knows of one replica.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RosterEntry {
    /// How often it was admitted and evicted, in total. Odd: admitted.
    pub length: u32,
    /// The node that this replica belongs to.
    pub node: NodeId,
    /// Its right to the name of that node.
    pub name_right: NodeNamePrecedence,
}

impl RosterEntry {
    /// The greatest length. It is odd, so that a live replica can always return. An entry of this length counts only
    /// while its replica lives.
    pub const MAX_CAUSAL_LENGTH: u32 = (1 << 30) - 1;

    /// Whether these numbers are accepted from a peer.
    fn is_valid(&self) -> bool {
        (1..=Self::MAX_CAUSAL_LENGTH).contains(&self.length) && self.name_right.is_valid()
    }

    /// Whether no later entry could outrank this one: the replica cannot be evicted, or no other replica can take its
    /// name. Only forged entries reach these limits.
    pub fn is_saturated(&self) -> bool {
        self.length >= Self::MAX_CAUSAL_LENGTH || self.name_right.turn >= NodeNamePrecedence::MAX_NAME_TRANSFERS
    }

    fn hash(&self, replica: ReplicaId) -> u64 {
        let mut hasher = Xxh3Default::new();
        hasher.update(&replica.0.to_le_bytes());
        hasher.update(&self.length.to_le_bytes());
        self.name_right.hash(&mut hasher);
        hasher.update(self.node.as_str().as_bytes());
        hasher.digest()
    }
}

impl Roster {
    /// The most replicas that a decoded roster may contain: a few more than a node keeps.
    pub const MAX_ENTRIES: usize = 4_096 + 512;

    /// An empty roster.
    pub fn new() -> Self {
        Self::default()
    }

    /// Admits a replica that is unknown here. A known replica stays admitted or evicted, though its name right may
    /// improve: after an eviction, only [`readmit`](Self::readmit) brings it back. Returns whether the roster changed.
    pub fn admit(&mut self, replica: ReplicaId, node: NodeId, name_right: NodeNamePrecedence) -> bool {
        let length = self.entries.get(&replica).map_or(1, |known| known.length);
        self.join_entry(replica, &RosterEntry { length, node, name_right })
    }

    /// The name right for a replica that is admitted now. If the replica has the name of its node already, this is its
    /// present name right. If another replica has the name, `proof` passes on the name right of that replica. If no
    /// replica is known, it is a first name right.
    pub fn name_right_for_admission(
        &self,
        replica: ReplicaId,
        node: &NodeId,
        proof: DepartureProof,
        now: Stamp,
    ) -> NodeNamePrecedence {
        let holder = self.replica_holding_node_name(node).and_then(|holder| Some((holder, self.entries.get(&holder)?)));
        match holder {
            Some((holder, admission)) if holder == replica => admission.name_right,
            Some((run, admission)) => admission.name_right.for_successor(SupersededReplica { run, proof }, now),
            None => NodeNamePrecedence::for_first_holder(replica, now),
        }
    }

    /// Takes back an eviction, for the merge of islands. Returns whether the roster changed. A replica that was
    /// superseded stays superseded.
    pub fn readmit(&mut self, replica: ReplicaId) -> bool {
        self.increment_causal_length(replica, |length| length % 2 == 0)
    }

    /// Admits a replica again that was not a member for a while, whether it was evicted or superseded. Its length grows
    /// in either case, so that rosters that missed its absence change as well.
    pub fn evict_and_readmit(&mut self, replica: ReplicaId) {
        self.evict(replica);
        self.readmit(replica);
    }

    /// Evicts a replica. Only [`readmit`](Self::readmit) takes this back. Returns whether the roster changed.
    pub fn evict(&mut self, replica: ReplicaId) -> bool {
        self.increment_causal_length(replica, |length| length % 2 == 1)
    }

    fn increment_causal_length(&mut self, replica: ReplicaId, applies: impl Fn(u32) -> bool) -> bool {
        match self.entries.get_mut(&replica) {
            Some(admission) if applies(admission.length) && admission.length < RosterEntry::MAX_CAUSAL_LENGTH => {
                admission.length += 1;
                self.update_derived_fields(replica);
                true
            }
            _ => false,
        }
    }

    /// Joins another roster; returns whether this one changed.
    pub fn join(&mut self, other: &Self) -> bool {
        let mut changed = false;
        for (&replica, theirs) in &other.entries {
            changed |= self.join_entry(replica, theirs);
        }
        changed
    }

    fn join_entry(&mut self, replica: ReplicaId, theirs: &RosterEntry) -> bool {
        match self.entries.get_mut(&replica) {
            None => {
                self.entries.insert(replica, theirs.clone());
            }
            Some(ours) => {
                // A replica id never changes its node. Its name right changes when it takes its name back from a
                // replica that is gone. Taking the greater keeps this a join even for forged entries.
                let joined = RosterEntry {
                    length: ours.length.max(theirs.length),
                    node: (&ours.node).max(&theirs.node).clone(),
                    name_right: ours.name_right.max(theirs.name_right),
                };
                if *ours == joined {
                    return false;
                }
                let moved = (&ours.node, ours.name_right) != (&joined.node, joined.name_right);
                *ours = joined;
                if moved {
                    self.rebuild_derived_fields();
                    return true;
                }
            }
        }
        self.update_derived_fields(replica);
        true
    }

    /// Updates the derived fields after a change of one entry that did not move it to another node. Only the replica
    /// that has the name of a node can be a member.
    fn update_derived_fields(&mut self, replica: ReplicaId) {
        let Some(admission) = self.entries.get(&replica) else { return };
        self.may_have_saturated |= admission.is_saturated();
        if let Some(before) =
            self.replica_holding_node_name(&admission.node).and_then(|before| self.members.remove(&before))
        {
            self.members_hash = self.members_hash.wrapping_sub(before);
        }
        update_name_holder(&mut self.name_holders, replica, admission);
        if let Some(holder) = self.replica_holding_node_name(&admission.node) {
            self.add_to_members_if_admitted(holder);
        }
    }

    /// Adds a replica to the members if it is admitted and has the name of its node.
    fn add_to_members_if_admitted(&mut self, replica: ReplicaId) {
        if let Some(admission) =
            self.entries.get(&replica).filter(|admission| self.is_entry_admitted(replica, admission))
        {
            let hash = admission.hash(replica);
            let before = self.members.insert(replica, hash).unwrap_or_default();
            self.members_hash = self.members_hash.wrapping_sub(before).wrapping_add(hash);
        }
    }

    fn rebuild_derived_fields(&mut self) {
        self.name_holders.clear();
        self.entries
            .iter()
            .for_each(|(&replica, admission)| update_name_holder(&mut self.name_holders, replica, admission));
        self.members.clear();
        self.members_hash = 0;
        self.may_have_saturated = self.entries.values().any(RosterEntry::is_saturated);
        let known: Vec<ReplicaId> = self.entries.keys().copied().collect();
        known.into_iter().for_each(|replica| self.add_to_members_if_admitted(replica));
    }

    /// Forgets a replica that is no longer a member, as if it had never been admitted. Returns whether it did. Call
    /// this only once all members know that it is not a member: one that does not would bring it back.
    pub fn forget(&mut self, replica: ReplicaId) -> bool {
        if self.is_admitted(replica) {
            return false;
        }
        let Some(RosterEntry { node, .. }) = self.entries.remove(&replica) else { return false };
        // If the last replica of a node is forgotten, a superseded replica must not become a member again.
        if self.replica_holding_node_name(&node) == Some(replica) {
            self.name_holders.remove(&node);
            self.entries.retain(|_, former| former.node != node);
        }
        true
    }

    /// Whether any entry is [saturated](RosterEntry::is_saturated). Reads no entry unless there was such an entry.
    pub fn has_saturated_entry(&self) -> bool {
        let scan = || self.entries.values().any(RosterEntry::is_saturated);
        trial_assert!(self.may_have_saturated || !scan(), "an entry changed without its derived fields");
        self.may_have_saturated && scan()
    }

    /// Forgets the [saturated](RosterEntry::is_saturated) entries, except those of replicas that live. Returns whether
    /// there were any. If all members do the same, such an entry counts only as long as its replica answers.
    pub fn forget_saturated_entries(&mut self, lives: impl Fn(ReplicaId) -> bool) -> bool {
        let before = self.entries.len();
        self.entries.retain(|replica, admission| !admission.is_saturated() || lives(*replica));
        let forgot = self.entries.len() < before;
        if forgot {
            self.rebuild_derived_fields();
        }
        forgot
    }

    /// Whether joining `other` would change nothing.
    pub fn includes(&self, other: &Self) -> bool {
        self.news_in(other).next().is_none()
    }

    /// The entries of `other` that joining it would add or raise here.
    pub fn news_in<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (ReplicaId, &'a RosterEntry)> {
        let within = |ours: &RosterEntry, theirs: &RosterEntry| {
            theirs.length <= ours.length && theirs.name_right <= ours.name_right && theirs.node <= ours.node
        };
        other.iter().filter(move |(id, theirs)| !self.entries.get(id).is_some_and(|ours| within(ours, theirs)))
    }

    /// The replica that has the name of a node, admitted or not.
    pub fn replica_holding_node_name(&self, node: &NodeId) -> Option<ReplicaId> {
        self.name_holders.get(node).map(|(.., Reverse(holder))| *holder)
    }

    /// Whether this replica belongs to the cluster.
    pub fn is_admitted(&self, replica: ReplicaId) -> bool {
        self.members.contains_key(&replica)
    }

    /// Whether this replica belonged to the cluster and no longer does: it was evicted, or superseded.
    pub fn is_evicted(&self, replica: ReplicaId) -> bool {
        self.entries.get(&replica).is_some_and(|admission| !self.is_entry_admitted(replica, admission))
    }

    /// Whether another replica has the name of its node, admitted or not.
    pub fn is_superseded(&self, replica: ReplicaId) -> bool {
        self.superseded_by(replica).is_some()
    }

    /// The replica that has the name of its node, if that is another replica.
    pub fn superseded_by(&self, replica: ReplicaId) -> Option<ReplicaId> {
        let admission = self.entries.get(&replica)?;
        self.replica_holding_node_name(&admission.node).filter(|holder| *holder != replica)
    }

    fn is_entry_admitted(&self, replica: ReplicaId, admission: &RosterEntry) -> bool {
        admission.length % 2 == 1 && !self.is_superseded(replica)
    }

    /// The replica ids that were abandoned, because two processes had used the same id.
    pub fn duplicated_replica_ids(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let superseded = self.entries.values().filter_map(|admission| admission.name_right.supersedes);
        superseded.filter(|superseded| superseded.proof == DepartureProof::Copied).map(|superseded| superseded.run)
    }

    /// The admitted replicas, in order.
    pub fn members(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.members.keys().copied()
    }

    /// How many replicas are admitted.
    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    /// The admitted replicas as a set.
    pub fn member_set(&self) -> BTreeSet<ReplicaId> {
        self.members.keys().copied().collect()
    }

    /// What is known of a replica.
    pub fn get(&self, replica: ReplicaId) -> Option<&RosterEntry> {
        self.entries.get(&replica)
    }

    /// Everything known, admitted or not, ordered by replica.
    pub fn iter(&self) -> impl Iterator<Item = (ReplicaId, &RosterEntry)> + '_ {
        self.entries.iter().map(|(&replica, admission)| (replica, admission))
    }

    /// How many replicas are known, admitted or not.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether no replica is known.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// A hash of the members: equal on two hosts exactly if their members are equal, and updated entry by
    /// entry. Replicas that are no longer members do not count, because hosts forget them at different times.
    /// Never 0, which stands for no roster.
    pub fn fingerprint(&self) -> u64 {
        self.members_hash.max(1)
    }
}

fn update_name_holder(
    holders: &mut BTreeMap<NodeId, NodeNameRank>,
    replica: ReplicaId,
    RosterEntry { node, name_right, .. }: &RosterEntry,
) {
    let standing = name_right.rank(replica);
    match holders.get_mut(node) {
        Some(holder) => *holder = (*holder).max(standing),
        None => drop(holders.insert(node.clone(), standing)),
    }
}

impl PartialEq for Roster {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Eq for Roster {}

impl crdts::CvRDT for Roster {
    type Validation = super::context::InfallibleMergeError;

    fn validate_merge(&self, _other: &Self) -> Result<(), Self::Validation> {
        Ok(())
    }

    fn merge(&mut self, other: Self) {
        self.join(&other);
    }
}

impl Serialize for Roster {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(&self.entries)
    }
}

impl<'de> Deserialize<'de> for Roster {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let list: Vec<(ReplicaId, RosterEntry)> = codec::bounded::<_, _, { Self::MAX_ENTRIES }>(deserializer)?;
        let mut roster = Self::new();
        for (replica, admission) in list {
            if !admission.is_valid() || roster.entries.last_key_value().is_some_and(|(last, _)| *last >= replica) {
                return Err(serde::de::Error::custom(
                    "the roster's entries are out of order, or an entry exceeds a limit",
                ));
            }
            roster.join_entry(replica, &admission);
        }
        Ok(roster)
    }
}

#[cfg(test)]
mod tests;
