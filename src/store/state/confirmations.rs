//! Confirmations: what each member is known to hold, so that collection goes on while some member is always Down.
//!
//! Stable time needs a report of every member under the present roster, and a Down member makes none. If the next
//! member fails before the last one is evicted, stable time never exists. So the members that are present compute
//! stable time among themselves, and treat the *absent* members as departed. This replica notes the result for each
//! member that took part, and keeps the note while that member is absent. The *confirmed time* is the least note over
//! the whole roster. It stays at the time at which the longest absence began, and advances with each eviction.
//!
//! A note `c` for a member `m` states two facts, which no change of the roster makes false:
//!
//! 1. `m` has every entry held here that is stamped up to `c`, or one that outranks it. When the note is taken, `m`
//!    covers the authors that are present up to `c`, and has the same context as this replica for all other authors. An
//!    older entry that arrives later, such as one of a member that returns, lowers the note below its stamp.
//! 2. This replica has every write of `m` that is stamped up to `c`, and `m` has promised to make no further one.
//!
//! Take a tombstone up to the confirmed time. By the first fact every member has it, so none holds a row that it
//! removed, and none learns its dot without it. That includes a joining node that is unknown here: its contact node had
//! the roster of this replica when it reported, so it served its snapshot later. By the second fact, a write of a
//! member that the tombstone outranks is known here, and is dropped if it is still in flight. Only an evicted replica
//! can lack the tombstone, as with stable time, and it returns as an island.
//!
//! A joining node has no note of its own for a member that was absent before it joined, so it inherits the confirmed
//! time of a member that is present. Both facts carry over up to the time that both cover, if both have the same roster
//! and the same context for absent and departed authors: they then know the same writes up to that time.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::ReplicaId;
use crate::time::Stamp;

/// The last stable time in which a member took part.
#[derive(Clone, Debug)]
pub(in crate::store) struct Confirmation {
    pub(in crate::store) up_to: Stamp,
    /// The authors that had departed then, each with the hash of its context, which the member shared. `None` if
    /// the confirmation is inherited.
    pub(in crate::store) departed: Option<Arc<BTreeMap<ReplicaId, u64>>>,
}

/// The confirmations of members of the roster.
#[derive(Debug, Default)]
pub(in crate::store) struct Confirmations {
    pub(in crate::store) members: BTreeMap<ReplicaId, Confirmation>,
    /// No confirmation is above this stamp.
    pub(in crate::store) highest: Stamp,
}

impl Confirmations {
    pub(in crate::store) fn remove_members(&mut self, gone: &[ReplicaId]) {
        for member in gone {
            self.members.remove(member);
        }
    }

    pub(in crate::store) fn clear(&mut self) {
        self.members.clear();
    }

    /// Takes account of an entry that is stored now: no member has confirmed it.
    pub(in crate::store) fn lower_below(&mut self, stamp: Stamp) {
        if stamp <= self.highest {
            self.highest = Stamp(stamp.0.saturating_sub(1));
            self.members.values_mut().for_each(|member| member.up_to = member.up_to.min(self.highest));
        }
    }
}
