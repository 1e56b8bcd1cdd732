//! The bound of a roster that takes in the rosters of peers.
//!
//! Within the bound, [`Roster::join_within_bound`] joins as [`Roster::join`] does. Beyond it, replicas may keep
//! different former members. These are not part of the fingerprint.

use std::collections::BTreeSet;

use super::{Admission, Roster};
use crate::id::{NodeId, ReplicaId};
use crate::time::Stamp;

/// The number of entries that are kept when there are too many. It is below the bound, so that entries are not sorted
/// for each one that arrives.
const KEPT: usize = 3_584;

impl Roster {
    /// Maximum number of replicas that a node keeps, members or not: 4,096 members and a few others.
    pub const MAX_KEPT: usize = 4_096 + 64;

    /// Joins the roster of a peer. If there are [`MAX_KEPT`](Self::MAX_KEPT) members, takes only entries of nodes that
    /// have a member already. Call [`forget_surplus`](Self::forget_surplus) afterwards.
    pub fn join_within_bound(&mut self, other: &Self) {
        for (&replica, theirs) in &other.entries {
            let has_place = |holder| self.is_admitted(holder);
            if self.members.len() < Self::MAX_KEPT || self.holder_of(&theirs.node).is_some_and(has_place) {
                self.join_one(replica, theirs);
            }
        }
    }

    /// If there are more than [`MAX_KEPT`](Self::MAX_KEPT) entries, forgets replicas that are no members, also if other
    /// members do not know that yet. Superseded runs go first, because their successors keep them out. Of the others,
    /// those that were admitted first go first. What is in `news` goes last.
    pub fn forget_surplus(&mut self, news: &Self) {
        if self.entries.len() <= Self::MAX_KEPT {
            return;
        }
        let former = self.entries.iter().filter(|(replica, _)| !self.is_admitted(**replica));
        let mut former: Vec<_> = former.map(|(replica, admission)| self.order(news, *replica, admission)).collect();
        former.sort_unstable();
        former.truncate(self.entries.len() - KEPT);
        let forgotten: BTreeSet<ReplicaId> = former.iter().map(|(.., replica)| *replica).collect();
        // If the last run of a node is forgotten, a superseded run must not become a member again.
        let last_runs = former.iter().filter(|(_, is_last, ..)| *is_last).map(|(.., replica)| replica);
        let nodes: BTreeSet<NodeId> =
            last_runs.filter_map(|replica| self.entries.get(replica)).map(|admission| admission.node.clone()).collect();
        self.entries.retain(|replica, admission| !forgotten.contains(replica) && !nodes.contains(&admission.node));
        self.derive_anew();
    }

    /// Orders former members: whether it is news, whether it is the last run of its node, when it was admitted, and its
    /// id.
    fn order(&self, news: &Self, replica: ReplicaId, admission: &Admission) -> (bool, bool, Stamp, ReplicaId) {
        let is_last = self.holder_of(&admission.node) == Some(replica);
        (news.entries.contains_key(&replica), is_last, admission.name_right.admitted, replica)
    }
}
