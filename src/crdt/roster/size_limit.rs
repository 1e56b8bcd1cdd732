//! The size limit of a roster that joins the rosters of peers.
//!
//! Within the limit, [`Roster::join_bounded`] joins as [`Roster::join`] does. Beyond it, replicas may keep
//! different former members. These are not part of the fingerprint.

use std::collections::BTreeSet;

use super::{Roster, RosterEntry};
use crate::id::{NodeId, ReplicaId};
use crate::time::Stamp;

/// The number of entries that remain after pruning. It is below [`Roster::MAX_RETAINED_ENTRIES`], so that not every new
/// entry causes another sort.
const ROSTER_SIZE_AFTER_PRUNING: usize = 3_584;

impl Roster {
    /// Maximum number of replicas that a node keeps, members or not: 4,096 members and a few others. Beyond it, former
    /// members are dropped first, and then new names.
    pub const MAX_RETAINED_ENTRIES: usize = 4_096 + 64;

    /// Joins the roster of a peer. If there are [`MAX_RETAINED_ENTRIES`](Self::MAX_RETAINED_ENTRIES) members, takes
    /// only entries of nodes that have a member already. Call [`prune_former_members`](Self::prune_former_members)
    /// afterwards.
    pub fn join_bounded(&mut self, other: &Self) {
        for (&replica, theirs) in &other.entries {
            let has_place = |holder| self.is_admitted(holder);
            if self.members.len() < Self::MAX_RETAINED_ENTRIES
                || self.replica_holding_node_name(&theirs.node).is_some_and(has_place)
            {
                self.join_entry(replica, theirs);
            }
        }
    }

    /// If there are more than [`MAX_RETAINED_ENTRIES`](Self::MAX_RETAINED_ENTRIES) entries, forgets replicas that are
    /// no members, also if other members do not know that yet. Superseded replicas are pruned first, because their
    /// successors keep them out. The others follow in order of admission. Entries that are in `news` are pruned last.
    pub fn prune_former_members(&mut self, news: &Self) {
        if self.entries.len() <= Self::MAX_RETAINED_ENTRIES {
            return;
        }
        let former = self.entries.iter().filter(|(replica, _)| !self.is_admitted(**replica));
        let mut former: Vec<_> =
            former.map(|(replica, admission)| self.pruning_order(news, *replica, admission)).collect();
        former.sort_unstable();
        former.truncate(self.entries.len() - ROSTER_SIZE_AFTER_PRUNING);
        let forgotten: BTreeSet<ReplicaId> = former.iter().map(|(.., replica)| *replica).collect();
        // If the last replica of a node is forgotten, a superseded replica must not become a member again.
        let last_runs = former.iter().filter(|(_, is_last, ..)| *is_last).map(|(.., replica)| replica);
        let nodes: BTreeSet<NodeId> =
            last_runs.filter_map(|replica| self.entries.get(replica)).map(|admission| admission.node.clone()).collect();
        self.entries.retain(|replica, admission| !forgotten.contains(replica) && !nodes.contains(&admission.node));
        self.rebuild_derived_fields();
    }

    /// Orders former members: whether the entry is in `news`, whether it is the last replica of its node, when it was
    /// admitted, and its id.
    fn pruning_order(
        &self,
        news: &Self,
        replica: ReplicaId,
        admission: &RosterEntry,
    ) -> (bool, bool, Stamp, ReplicaId) {
        let is_last = self.replica_holding_node_name(&admission.node) == Some(replica);
        (news.entries.contains_key(&replica), is_last, admission.name_right.admitted, replica)
    }
}
