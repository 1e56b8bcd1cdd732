//! Evictions that other nodes have made. After a long partition, each side brings the evictions of the other side.
//! A node that adopted them all would be a majority of one, until the rows of the absent nodes arrive. So:
//!
//! 1. The eviction of a member that is live here is never adopted. That member gets the entry, and readmits itself.
//! 2. From a session, the eviction of a Down member is adopted only at the end of this node's own pull, after the
//!    sender's rows of [absent nodes](crate::engine::placement).
//!
//! Nothing else is kept: rosters that differ lead to another session.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::crdt::Roster;
use crate::engine::members::roster::MAX_ROSTER_ENTRIES_PER_DATAGRAM;
use crate::engine::net_context::net;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::{Engine, StreamId};
use crate::id::{NodeId, ReplicaId};
use crate::sabotage::{Rule, is_broken};

impl Engine {
    /// Merges a roster that a session brought, and keeps its evictions of Down members with the stream.
    pub(super) fn merge_roster_of_session(&mut self, stream: StreamId, from: Option<ReplicaId>, other: &Roster) {
        let sender = self.streams.open.get(&stream).and_then(|state| state.peer);
        let rest = self.without_evictions_of_live_members(sender, other);
        let down = self.members_evicted_by(sender, &rest);
        if down.is_empty() {
            return self.merge_roster_if_new(from, &rest);
        }
        let deferred = self.entries_with_names_of(&down, &rest);
        self.merge_roster_if_new(from, &rest.without_replicas_in(&deferred));
        if let Some(state) = self.streams.open.get_mut(&stream) {
            state.deferred_evictions.join(&deferred);
        }
    }

    /// Call this at the end of a pull. The other members get these evictions in the same way, with the same rows.
    pub(super) fn adopt_deferred_evictions(&mut self, sender: ReplicaId, deferred: &Roster) {
        if !self.members.roster.includes(deferred) {
            let rest = self.without_evictions_of_live_members(Some(sender), deferred);
            self.merge_roster(&rest);
        }
    }

    /// Takes the evictions of live members out of `other`, and sends each of those members its own.
    pub(super) fn without_evictions_of_live_members<'r>(
        &mut self,
        sender: Option<ReplicaId>,
        other: &'r Roster,
    ) -> Cow<'r, Roster> {
        let mut live = self.members_evicted_by(sender, other);
        live.retain(|member| self.members.is_live_replica(*member));
        if live.is_empty() {
            return Cow::Borrowed(other);
        }
        let withheld = self.entries_with_names_of(&live, other);
        for member in live {
            let own = self.entries_with_names_of(&[member].into(), &withheld);
            for part in own.split_into_chunks(MAX_ROSTER_ENTRIES_PER_DATAGRAM) {
                net!(self).send_to_member(member, &DatagramMessage::RosterDelta(part));
            }
        }
        Cow::Owned(other.without_replicas_in(&withheld))
    }

    /// The other members whose names no member would hold after a merge of `other`, except those that want to go.
    fn members_evicted_by(&self, sender: Option<ReplicaId>, other: &Roster) -> BTreeSet<ReplicaId> {
        let applies = !self.view.member_set().is_empty()
            && self.cx.has_joined_or_founded_cluster()
            && !self.cx.has_announced_own_departure()
            && !is_broken(Rule::ForeignEvictionsAdopted);
        let (roster, mut evicted) = (&self.members.roster, BTreeSet::new());
        for (replica, entry) in roster.news_in(other).filter(|_| applies) {
            let Some(member) = roster.replica_holding_node_name(&entry.node) else { continue };
            let goes = Some(member) == sender
                || self.members.leavers.contains_key(&member)
                || self.system.is_member_leaving(member);
            if member == self.cx.own_id || goes || !roster.is_admitted(member) {
                continue;
            }
            let mut merged = roster.subset_for_replicas([member]);
            merged.join(&other.subset_for_replicas([replica]));
            if merged.member_count() == 0 {
                evicted.insert(member);
            }
        }
        evicted
    }

    /// The entries of all replicas of these members' nodes.
    fn entries_with_names_of(&self, members: &BTreeSet<ReplicaId>, other: &Roster) -> Roster {
        let names: BTreeSet<&NodeId> =
            members.iter().filter_map(|it| Some(&self.members.roster.get(*it)?.node)).collect();
        other.subset_for_replicas(other.iter().filter(|(_, entry)| names.contains(&entry.node)).map(|(it, _)| it))
    }
}
