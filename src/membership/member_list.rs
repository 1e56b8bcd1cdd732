//! The member list. It mirrors the list of `foca`, and adds changes, lookup by replica id, and a fingerprint.
//!
//! Input: all updates that `foca` applied, in order. Output: [`MemberChange`]s. There is one record per address.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use foca::{Member, State};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Identity;
use crate::id::ReplicaId;

/// The state of a member in SWIM.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum SwimState {
    /// It answers.
    Alive,
    /// It did not answer, and may still refute the suspicion.
    Suspect,
    /// It counts as dead.
    Down,
}

/// The state of one member as one node knows it. Push-pull exchanges these records.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MemberRecord {
    /// The member.
    pub identity: Identity,
    /// The member's refutation counter.
    pub incarnation: u16,
    /// The state of the member.
    pub state: SwimState,
}

/// A change in the member list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MemberChange {
    /// A member is up that was unknown or Down.
    Up(Identity),
    /// A member is suspected.
    Suspected(Identity),
    /// A suspected member proved to be alive.
    Refuted(Identity),
    /// A member is Down.
    Down {
        /// The identity that was up before.
        identity: Identity,
        /// The member that reported it. `None` if this node found it out itself: it got no answer, or has proof.
        reported_by: Option<ReplicaId>,
    },
    /// Another process is at the address of `old`: `old` is gone permanently, and `new` is up. No separate `Down` or
    /// `Up` reports that, but `old` may have been Down before.
    Replaced {
        /// The former process.
        old: Identity,
        /// The new process.
        new: Identity,
    },
    /// The same process has a new identity: this node, or a member that this node did not hold as Down.
    Renewed(Identity),
    /// The same process listens at another address, or it was Down only at the address where it was reported last.
    Moved(Identity),
}

impl MemberChange {
    /// The processes that changed.
    pub(crate) fn affected_replicas(&self) -> impl Iterator<Item = ReplicaId> {
        let (identity, former) = match self {
            Self::Replaced { old, new } => (new, Some(old.replica)),
            Self::Up(identity)
            | Self::Suspected(identity)
            | Self::Refuted(identity)
            | Self::Down { identity, .. }
            | Self::Renewed(identity)
            | Self::Moved(identity) => (identity, None),
        };
        former.into_iter().chain([identity.replica])
    }
}

/// The records of all members except this node.
#[derive(Default)]
pub(super) struct MemberList {
    records: BTreeMap<SocketAddr, MemberRecord>,
    by_replica: BTreeMap<ReplicaId, SocketAddr>,
    /// The number of records in each [`SwimState`].
    counts: [usize; 3],
    /// Sum of the fingerprints of all records.
    fingerprint: u64,
}

impl MemberList {
    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    pub(super) fn count_in_state(&self, state: SwimState) -> usize {
        self.counts[state as usize]
    }

    pub(super) fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    pub(super) fn by_address(&self, address: SocketAddr) -> Option<&MemberRecord> {
        self.records.get(&address)
    }

    /// Whether exactly this record is listed.
    pub(super) fn contains(&self, record: &MemberRecord) -> bool {
        self.by_address(record.identity.address) == Some(record)
    }

    pub(super) fn by_replica_id(&self, replica: ReplicaId) -> Option<&MemberRecord> {
        self.by_replica.get(&replica).and_then(|address| self.records.get(address))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &MemberRecord> {
        self.records.values()
    }

    /// Takes over a record that `foca` applied.
    pub(super) fn upsert(&mut self, record: MemberRecord, changes: &mut Vec<MemberChange>) {
        let address = record.identity.address;
        let new = record.clone();
        let old = self.records.insert(address, record);
        if old.as_ref() == Some(&new) {
            return;
        }
        let elsewhere = self.by_replica_id(new.identity.replica).filter(|held| held.identity.address != address);
        let elsewhere = elsewhere.filter(|held| held.state != SwimState::Down).map(|held| &held.identity);
        let moves = new.state != SwimState::Down && elsewhere.is_some_and(|held| !held.supersedes(&new.identity));
        let has_left = elsewhere.is_some() && !moves;
        // If the former process has moved to another address, a new process here does not replace it.
        let mut before = old.clone().filter(|old| self.has_current_address(old));
        if let Some(old) = &old {
            self.remove_from_indexes(old);
        }
        self.counts[new.state as usize] += 1;
        self.fingerprint = self.fingerprint.wrapping_add(new.fingerprint());
        if let Some(stays) = before.as_ref().and_then(|before| self.live_record_at_other_address(before, &new)) {
            // Of the two addresses that were reported for the process, this one was false, or it was left.
            let (replica, is_suspect) = (stays.identity.replica, stays.state == SwimState::Suspect);
            self.by_replica.insert(replica, stays.identity.address);
            changes.push(MemberChange::Moved(stays.identity.clone()));
            changes.extend(is_suspect.then_some(MemberChange::Suspected(stays.identity)));
            if replica == new.identity.replica {
                return;
            }
            before = None;
        }
        if has_left {
            // A record about an address that a process has left is not a change of that process.
            return;
        }
        self.by_replica.insert(new.identity.replica, address);
        if moves {
            changes.push(MemberChange::Moved(new.identity));
        } else {
            diff_records(before, new, changes);
        }
    }

    /// If `new` ends the process of `held` at its address: the record of that process at another address, if it is not
    /// Down there.
    fn live_record_at_other_address(&self, held: &MemberRecord, new: &MemberRecord) -> Option<MemberRecord> {
        let Identity { address, replica, .. } = held.identity;
        if held.state == SwimState::Down || (new.state != SwimState::Down && new.identity.replica == replica) {
            return None;
        }
        let others = self.records.values().filter(|other| other.identity.address != address);
        let others = others.filter(|other| other.identity.replica == replica && other.state != SwimState::Down);
        others.min_by_key(|other| other.state).cloned()
    }

    /// Whether the record has the current address of its process, and not one that the process has left.
    pub(super) fn has_current_address(&self, record: &MemberRecord) -> bool {
        self.by_replica.get(&record.identity.replica) == Some(&record.identity.address)
    }

    /// Removes a member that is Down. `foca` forgets it some time after it went Down.
    pub(super) fn forget_down(&mut self, identity: &Identity) {
        let held = self.records.get(&identity.address);
        if held.is_some_and(|record| record.identity == *identity && record.state == SwimState::Down)
            && let Some(old) = self.records.remove(&identity.address)
        {
            self.remove_from_indexes(&old);
        }
    }

    fn remove_from_indexes(&mut self, old: &MemberRecord) {
        if self.by_replica.get(&old.identity.replica) == Some(&old.identity.address) {
            self.by_replica.remove(&old.identity.replica);
        }
        self.counts[old.state as usize] -= 1;
        self.fingerprint = self.fingerprint.wrapping_sub(old.fingerprint());
    }
}

/// Finds the changes between two records at the same address.
fn diff_records(old: Option<MemberRecord>, new: MemberRecord, changes: &mut Vec<MemberChange>) {
    use SwimState::{Alive, Down, Suspect};
    let identity = new.identity;
    let Some(old) = old else {
        match new.state {
            Alive => changes.push(MemberChange::Up(identity)),
            Suspect => changes.extend([MemberChange::Up(identity.clone()), MemberChange::Suspected(identity)]),
            Down => {}
        }
        return;
    };
    match (old.state, new.state) {
        (Down, Down) => {}
        // `Swim` knows which member reported it, and adds that.
        (_, Down) => changes.push(MemberChange::Down { identity: old.identity, reported_by: None }),
        _ if old.identity.replica != identity.replica => {
            changes.push(MemberChange::Replaced { old: old.identity, new: identity.clone() });
            if new.state == Suspect {
                changes.push(MemberChange::Suspected(identity));
            }
        }
        (before, after) => {
            if before == Down {
                changes.push(MemberChange::Up(identity.clone()));
            } else if old.identity != identity {
                changes.push(MemberChange::Renewed(identity.clone()));
            }
            match (before, after) {
                (Suspect, Alive) => changes.push(MemberChange::Refuted(identity)),
                (Alive | Down, Suspect) => changes.push(MemberChange::Suspected(identity)),
                _ => {}
            }
        }
    }
}

impl MemberRecord {
    /// A hash that is the same on every node and in every release; 0 for a Down member.
    pub(super) fn fingerprint(&self) -> u64 {
        if self.state == SwimState::Down {
            return 0;
        }
        // Encoding to a vector does not fail. If it ever does, all nodes use the same zero.
        postcard::to_stdvec(self).map_or(0, |bytes| xxh3_64(&bytes))
    }
}

impl From<State> for SwimState {
    fn from(state: State) -> Self {
        match state {
            State::Alive => Self::Alive,
            State::Suspect => Self::Suspect,
            State::Down => Self::Down,
        }
    }
}

impl From<Member<Identity>> for MemberRecord {
    fn from(member: Member<Identity>) -> Self {
        Self { identity: member.id().clone(), incarnation: member.incarnation(), state: member.state().into() }
    }
}

impl From<MemberRecord> for Member<Identity> {
    fn from(record: MemberRecord) -> Self {
        let state = match record.state {
            SwimState::Alive => State::Alive,
            SwimState::Suspect => State::Suspect,
            SwimState::Down => State::Down,
        };
        Self::new(record.identity, record.incarnation, state)
    }
}
