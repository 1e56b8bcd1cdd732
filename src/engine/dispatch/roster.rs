//! Changes of the roster.

use crate::crdt::{DepartureProof, Roster};
use crate::engine::members::roster::MAX_ROSTER_ENTRIES_PER_DATAGRAM;
use crate::engine::members::{Members, OwnRosterStatus, RosterChange};
use crate::engine::net_context::net;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::transport::stream_table::MAX_SERVED_REPAIR_SESSIONS;
use crate::engine::{Denial, Engine, Event, EvictionReason};
use crate::id::{NodeId, ReplicaId};
use crate::membership::{Identity, MemberRecord};
use crate::store::GRACE;
use crate::util::trial_assert::trial_assert;

/// Maximum number of datagrams for one change of the roster. A session brings a larger change.
const MAX_DATAGRAMS_PER_ROSTER_CHANGE: usize = 4;

impl Engine {
    /// Admits a node, and sends the change to the other members.
    pub(in crate::engine) fn admit_to_roster(&mut self, identity: &Identity, proof: DepartureProof) {
        let admitted = self.members.admission_delta(&self.cx, identity, proof);
        self.merge_and_broadcast_roster(None, &admitted);
    }

    /// Evicts a member, and sends the change to the other members. Reports nothing if the member stays.
    pub(in crate::engine) fn evict_from_roster(&mut self, replica: ReplicaId, why: EvictionReason) {
        if let Some(evicted) = self.members.eviction_delta(replica) {
            // A leaver repeats its goodbye to each member, unless the members have to forward it.
            let reaches_all = why == EvictionReason::Left && self.members.uses_direct_broadcast();
            self.merge_and_spread_roster(None, &evicted, reaches_all);
            self.report_eviction(replica, why);
        }
    }

    /// Evicts all replicas of a node for an operator. It no longer counts for a majority, and its disk is not awaited.
    pub(in crate::engine) fn evict_node_on_operator_request(&mut self, node: &NodeId) -> Result<(), Denial> {
        let runs = match self.members.replicas_of_node_to_evict(&self.cx, node) {
            Err(Denial::NotReady) if self.recovered.as_mut().is_some_and(|recovered| recovered.forget(node)) => {
                return Ok(());
            }
            Err(Denial::Unknown(_)) => Vec::new(),
            runs => runs?,
        };
        let was_absent = self.voters.forget_absent_node(&mut self.cx, &mut self.system, node);
        let was_listed = self.voters.unlist_disks_of(&mut self.cx, &mut self.system, node);
        if runs.is_empty() && !was_absent && !was_listed {
            return Err(Denial::Unknown(node.clone()));
        }
        for run in runs {
            self.evict_from_roster(run, EvictionReason::Forgotten);
        }
        Ok(())
    }

    /// Evicts members that have been Down for too long, or whose tombstones exceed the quota. Stable time then no
    /// longer waits for them.
    pub(in crate::engine) fn evict_long_down_members(&mut self) {
        self.drop_forged_name_entries();
        self.voters.maintain_moved_directories(
            &self.cx,
            &self.members,
            &mut self.system,
            &self.view,
            self.placement.agreement(),
        );
        for replica in self.members.due_for_eviction(&self.cx) {
            self.evict_down_member(replica, EvictionReason::DownTooLong);
        }
        if let Some(replica) = self.members.pick_evictee_for_tombstone_quota(&self.cx) {
            self.evict_down_member(replica, EvictionReason::Quota);
        }
    }

    /// Evicts a member that may still run elsewhere.
    fn evict_down_member(&mut self, replica: ReplicaId, why: EvictionReason) {
        let still_counts = self.voters.keep_evictee_in_quorum_if_minority(
            &mut self.cx,
            &self.members,
            &mut self.system,
            &self.view,
            replica,
        );
        if !still_counts {
            return self.evict_from_roster(replica, why);
        }
        // A datagram could overtake the row that keeps it counted, and its receiver would then see a majority. So the
        // others evict it themselves, or learn of it in a session.
        if let Some(evicted) = self.members.eviction_delta(replica) {
            self.merge_roster(&evicted);
            self.report_eviction(replica, why);
        }
    }

    fn report_eviction(&mut self, replica: ReplicaId, why: EvictionReason) {
        if !self.members.roster.is_admitted(replica) {
            self.cx.emit_event(Event::Evicted { replica, why });
        }
    }

    /// Drops forged name rights of maximum rank, unless their replicas live. Every member does so.
    fn drop_forged_name_entries(&mut self) {
        let was_admitted = self.members.roster.is_admitted(self.cx.own_id);
        let Some(news) = self.members.drop_forged_name_entries(&self.cx) else { return };
        self.on_roster_changed(&news);
        if !was_admitted && self.members.roster.is_admitted(self.cx.own_id) {
            self.replication.on_own_readmission(&mut self.cx, &self.members);
        }
    }

    /// Merges the roster of another node, and passes on what is new. That is not needed if the roster is `from` a
    /// member of a large cluster, whose other members know it.
    pub(in crate::engine) fn merge_roster_if_new(&mut self, from: Option<ReplicaId>, other: &Roster) {
        if !self.members.roster.includes(other) {
            self.merge_and_spread_roster(from, other, from.is_some());
        }
    }

    /// Merges a change of the roster that arrived in a datagram, or leaves it to repair. Any sender can invent changes,
    /// and each costs memory and work. If a change is real, digests differ and a session brings it. `reaches_all`: the
    /// sender sent it to all other members, too.
    pub(in crate::engine) fn on_roster_delta(&mut self, sender: ReplicaId, delta: &Roster, reaches_all: bool) {
        let Self { cx, members, transport, .. } = self;
        if members.roster.includes(delta) {
            return;
        }
        if members.delta_renames_known_replica(delta) {
            cx.stats.malformed += 1;
            return;
        }
        let unconfirmed = members.unverified_admissions_in(cx, delta);
        let has_room = unconfirmed.is_empty() || members.can_admit_unverified();
        if has_room && transport.rate_limiter.allow_roster_change(cx.now.instant, delta.len()) {
            let delta = self.without_evictions_of_live_members(Some(sender), delta);
            self.merge_and_spread_roster(Some(sender), &delta, reaches_all);
            let Members { roster, unverified: noted, .. } = &mut self.members;
            noted.extend(unconfirmed.into_iter().filter(|replica| roster.is_admitted(*replica)));
        } else {
            cx.stats.roster_changes_refused += 1;
        }
    }

    /// Handles the message of a member that it leaves. From now on it is
    /// no member, but it counts as alive until membership finds it Down.
    /// If it answers later that it stays, the message was forged.
    pub(in crate::engine) fn on_member_leaving(&mut self, replica: ReplicaId) {
        let Some((identity, _)) = self.members.swim.member(replica) else { return };
        let node = identity.node.clone();
        if !self.members.mark_leaving(replica, self.cx.now.instant) {
            return;
        }
        self.members.report_goodbye(&mut self.cx, node, replica);
        self.evict_from_roster(replica, EvictionReason::Left);
        self.on_members_changed([replica]);
    }

    /// Merges `other` into the roster, updates everything that depends on it, and sends the change to other members.
    pub(in crate::engine) fn merge_and_broadcast_roster(&mut self, from: Option<ReplicaId>, other: &Roster) {
        self.merge_and_spread_roster(from, other, false);
    }

    /// Like [`Self::merge_and_broadcast_roster`], but does not pass on a change that `reaches_all` members anyway.
    fn merge_and_spread_roster(&mut self, from: Option<ReplicaId>, other: &Roster, reaches_all: bool) {
        let Some(delta) = self.merge_roster(other) else { return };
        // If the merge made this node readmit itself, no other node knows that yet.
        let is_own_change = delta.get(self.cx.own_id).is_some_and(|own| other.get(self.cx.own_id) != Some(own));
        if is_own_change || !reaches_all {
            self.broadcast_roster_delta(from.filter(|_| !is_own_change), &delta, None);
        }
    }

    /// Merges `other` into the roster, and updates everything that depends on it. Returns what changed.
    pub(super) fn merge_roster(&mut self, other: &Roster) -> Option<Roster> {
        let sound = self.members.without_forged_name_entries(&self.cx, other);
        let other = sound.as_ref().unwrap_or(other);
        if self.voters.majority_age(self.cx.now.instant) >= Some(self.cx.config.timing.evict_after) {
            self.members.note_revived_members(&self.cx, other);
        }
        let rest = self.names.withhold_rival_roster_entries(net!(self), other);
        let (place, news) = self.members.merge_roster(&self.cx, rest.as_ref().unwrap_or(other));
        match place {
            OwnRosterStatus::Kept => {}
            OwnRosterStatus::SupersededBy(holder) => self.yield_name_to(holder),
            OwnRosterStatus::ReadmittedAsIsland => {
                self.replication.on_own_readmission(&mut self.cx, &self.members);
            }
        }
        let news = news?;
        self.on_roster_changed(&news);
        Some(news.delta)
    }

    /// Updates everything that depends on the roster.
    fn on_roster_changed(&mut self, news: &RosterChange) {
        // A member that said goodbye and is admitted again stays.
        for member in &news.readmitted {
            self.members.mark_staying(*member);
        }
        self.replication.on_roster_changed(news);
        let is_leaving = |replica| self.system.member_info(replica).is_some_and(|info| info.is_leaving);
        let may_return = |replica: &ReplicaId| self.members.may_return(*replica) && !is_leaving(*replica);
        if news.evicted.iter().any(may_return) {
            self.cx.store.note_removals_for(self.cx.now, GRACE);
        }
        self.streams.notify_driver_of_admissions(&mut self.cx, &self.members, &news.members);
        if !news.evicted.is_empty() || !news.readmitted.is_empty() {
            self.cx.coalescer.on_urgent_change(self.cx.now.instant);
        } else if self.cx.has_joined_or_founded_cluster() && self.members.is_large_cluster() {
            // A whole roster is no more of a burst than one batch of admissions.
            let count = news.delta.len().clamp(1, MAX_SERVED_REPAIR_SESSIONS);
            self.cx.coalescer.on_members_joined(self.cx.now.instant, count);
        }
        if !news.evicted.is_empty() {
            // This reads the rows that say that a member is leaving, which the store is about to delete.
            self.placement.on_evictions(&self.cx, &self.members, &mut self.system, &news.evicted);
            self.voters.forget_absent_leavers(&mut self.cx, &self.members, &mut self.system, &news.evicted);
            for member in news.evicted.iter().filter(|member| self.system.is_member_leaving(**member)) {
                self.members.report_evicted_leaver(&mut self.cx, *member);
            }
        }
        let is_alone = self.members.roster.members().all(|member| member == self.cx.own_id);
        self.replication.peers.has_synced &= !is_alone;
        // The store comes first: it refuses owner rows of replicas outside its roster.
        self.cx.store.set_alone(is_alone);
        let deleted = self.cx.store.change_roster(&news.members, &news.non_members, self.members.roster.fingerprint());
        if !news.evicted.is_empty() || !deleted.is_empty() {
            self.system.on_owner_rows_deleted(&deleted);
        }
        trial_assert!(self.cx.store.has_roster(&self.members.roster.member_set()));
        self.on_members_changed(news.members.iter().chain(&news.non_members).copied());
        self.replication.speed_up_digests(&mut self.cx);
        self.replication.merge_rows_of_newly_admitted(
            &mut self.cx,
            &self.members,
            &mut self.system,
            &self.view,
            &news.members,
        );
    }

    /// Sends a change of the roster to other members, and with it the record of the joining node that it admits.
    ///
    /// In a small cluster, the member that made the change sends it to all; in a large one, each member
    /// passes it on, except for an admission: every member pings a joining node anyway, and forwarding would bring each
    /// datagram four times. A joining node passes on nothing, because all other members know what it receives.
    pub(super) fn broadcast_roster_delta(
        &mut self,
        from: Option<ReplicaId>,
        delta: &Roster,
        mut joiner: Option<MemberRecord>,
    ) {
        let Self { cx, members, transport, .. } = self;
        if !cx.has_joined_or_founded_cluster() || (from.is_some() && members.uses_direct_broadcast()) {
            return;
        }
        // The joining node gets the roster over its stream.
        let except = from.or(joiner.as_ref().map(|record| record.identity.replica));
        // If a member misses the rest, digests reveal it, and the member fetches the roster.
        for part in
            delta.split_into_chunks(MAX_ROSTER_ENTRIES_PER_DATAGRAM).into_iter().take(MAX_DATAGRAMS_PER_ROSTER_CHANGE)
        {
            // A record is shorter than an entry of the roster.
            let message = match joiner.take_if(|_| part.len() < MAX_ROSTER_ENTRIES_PER_DATAGRAM) {
                Some(record) => DatagramMessage::JoinerAdmitted(part, Box::new(record)),
                None => DatagramMessage::RosterDelta(part),
            };
            if matches!(message, DatagramMessage::JoinerAdmitted(..)) {
                transport.send_to_members(cx, members, &members.all_targets(except), &message);
            } else {
                transport.broadcast(cx, members, &message, except);
            }
        }
        if let Some(record) = joiner {
            transport.broadcast(cx, members, &DatagramMessage::MemberNews(vec![record]), except);
        }
    }

    /// Takes this node's name back: by this proof, the replica that superseded this one is gone.
    pub(in crate::engine) fn reclaim_name(&mut self, by: &Roster, proof: DepartureProof) {
        let back = self.members.name_reclaim_delta(&self.cx, by, proof);
        self.merge_and_broadcast_roster(None, &back);
        self.replication.on_own_readmission(&mut self.cx, &self.members);
    }
}
