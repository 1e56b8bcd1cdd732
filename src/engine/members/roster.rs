//! Changes of the roster: admission, eviction, and islands that meet.
//!
//! The roster decides for which members stable time waits before a tombstone is collected, and whose messages are
//! accepted. It changes only in this file. The engine then updates everything that depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::crdt::{DepartureProof, NodeNamePrecedence, Roster, RosterEntry, SupersededReplica};
use crate::engine::Denial;
use crate::engine::context::Context;
use crate::engine::members::{Members, OwnRosterStatus, RosterChange};
use crate::id::{NodeId, ReplicaId};
use crate::membership::Identity;
use crate::time::Instant;

/// Number of roster entries that fit a datagram on every path. Each takes 10 bytes for its id, 5 for its
/// length, 66 for the longest name and 47 for its name right.
pub(in crate::engine) const MAX_ROSTER_ENTRIES_PER_DATAGRAM: usize = 8;

/// The pause between evictions for the tombstone quota.
const TOMBSTONE_QUOTA_EVICTION_INTERVAL: Duration = Duration::from_secs(30);

/// After this time, silent members are evicted that may never have existed, or that ended before they were
/// ready. Otherwise one forged datagram would block stable time and the majority of the roster for an hour.
///
/// It applies to members that only a datagram admitted. It also applies to members without a known write, if
/// they are not in the member list, or if there are more than [`MAX_SILENT_MEMBERS_WITHOUT_WRITES`] of them.
const UNVERIFIED_MEMBER_EVICTION_TIMEOUT: Duration = Duration::from_secs(60);

/// The same for a departed replica that an old roster has brought back. One that lives is heard sooner.
const REVIVED_MEMBER_EVICTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Above this many silent members without a known write, [`UNVERIFIED_MEMBER_EVICTION_TIMEOUT`] applies to all of them.
const MAX_SILENT_MEMBERS_WITHOUT_WRITES: usize = 16;

/// Maximum number of members that are evicted in one second for being Down. Each eviction is a message to all members.
const MAX_MEMBER_EVICTIONS_PER_SECOND: usize = 64;

/// Datagrams admit no unverified replica once this many members of the roster, plus one for each live process,
/// are missing from the member list. A real joining node answers within a round trip.
const MAX_ROSTER_MEMBERS_UNKNOWN_TO_SWIM: usize = 128;

impl Members {
    /// The replicas that `delta` would admit, although no live process is known for them.
    pub(in crate::engine) fn unverified_admissions_in(&self, cx: &Context, delta: &Roster) -> Vec<ReplicaId> {
        let is_known =
            |replica| replica == cx.own_id || self.roster.is_admitted(replica) || self.is_live_replica(replica);
        delta.members().filter(|replica| !is_known(*replica)).collect()
    }

    /// Whether `delta` gives a known replica another name. No correct node does that: of two live nodes with one name,
    /// one has to end.
    pub(in crate::engine) fn delta_renames_known_replica(&self, delta: &Roster) -> bool {
        delta.iter().any(|(replica, RosterEntry { node, .. })| {
            let listed = self.swim.member(replica).map(|(identity, _)| &identity.node);
            self.roster.get(replica).map(|known| &known.node).or(listed).is_some_and(|name| name != node)
        })
    }

    /// Whether few enough members are [unlisted](MAX_ROSTER_MEMBERS_UNKNOWN_TO_SWIM) that a datagram may admit more.
    pub(in crate::engine) fn can_admit_unverified(&self) -> bool {
        let listed = 1 + self.live_any.len() + self.down_since.len();
        self.roster.member_count() < listed + MAX_ROSTER_MEMBERS_UNKNOWN_TO_SWIM + self.live_any.len()
    }

    /// Whether this node may be the contact node of a joining node. A leaving node may be it only if no other member
    /// could: members that know the joining node only from this node may miss it once this node is gone.
    pub(in crate::engine) fn can_contact_node(&self, cx: &Context, identity: &Identity) -> bool {
        let stays = |peer: &ReplicaId| {
            *peer != identity.replica && !self.leavers.contains_key(peer) && !self.leaving_too.contains(peer)
        };
        !cx.is_leaving() || (!cx.has_announced_own_departure() && !self.live_roster_peers().iter().any(stays))
    }

    /// Call this on a joining node, before it merges the roster of its contact node. It would refuse the owner rows of
    /// members that it has evicted, and the contact node adopts no such eviction without a pull from this node.
    pub(in crate::engine) fn forget_evictions_unknown_to_contact_node(&mut self, cx: &Context, theirs: &Roster) {
        for node in theirs.members().filter_map(|member| Some(&theirs.get(member)?.node)) {
            if let Some(holder) = self.roster.replica_holding_node_name(node).filter(|holder| *holder != cx.own_id) {
                // This keeps a holder that is a member.
                self.roster.forget(holder);
            }
        }
    }

    /// The replicas whose admission may change when `other` is merged: those whose entries change, those that they
    /// replace, and this node.
    fn replicas_affected_by(&self, cx: &Context, other: &Roster) -> BTreeSet<ReplicaId> {
        let mut concerned = BTreeSet::from([cx.own_id]);
        concerned.extend(self.roster.replica_holding_node_name(&cx.config.identity.node));
        for (replica, admission) in self.roster.news_in(other) {
            concerned.insert(replica);
            concerned.extend(self.roster.replica_holding_node_name(&admission.node));
            if self.roster.get(replica).is_some_and(|known| known.node != admission.node) {
                // A forged entry. It may bring back replicas that were replaced by one that never existed.
                return self.roster.iter().chain(other.iter()).map(|(replica, _)| replica).collect();
            }
        }
        concerned
    }

    /// The roster entry that admits a joining node. `proof` says why the former holder of its name is gone, if there
    /// was one. A joining node that was evicted during an earlier attempt starts again without rows, so it brings none
    /// back.
    pub(in crate::engine) fn admission_delta(
        &self,
        cx: &Context,
        identity: &Identity,
        proof: DepartureProof,
    ) -> Roster {
        let (replica, node) = (identity.replica, &identity.node);
        let name_right = self.roster.name_right_for_admission(replica, node, proof, cx.store.estimated(cx.now));
        let mut admitted = self.roster.subset_for_replicas([replica]);
        admitted.admit(replica, node.clone(), name_right);
        if !admitted.is_admitted(replica) {
            admitted.readmit(replica);
        }
        admitted
    }

    /// The roster entry that evicts a member; `None` if the replica is no member.
    pub(in crate::engine) fn eviction_delta(&self, replica: ReplicaId) -> Option<Roster> {
        self.roster.is_admitted(replica).then(|| {
            let mut evicted = self.roster.subset_for_replicas([replica]);
            evicted.evict(replica);
            evicted
        })
    }

    /// The replicas of a node that an operator wants to forget.
    ///
    /// # Errors
    ///
    /// If this node is not ready, if no replica of that node is a member, or if one of them lives.
    pub(in crate::engine) fn replicas_of_node_to_evict(
        &self,
        cx: &Context,
        node: &NodeId,
    ) -> Result<Vec<ReplicaId>, Denial> {
        if !cx.has_joined_or_founded_cluster() {
            return Err(Denial::NotReady);
        }
        let is_run = |replica: &ReplicaId| self.roster.get(*replica).is_some_and(|admission| admission.node == *node);
        let runs: Vec<ReplicaId> = self.roster.members().filter(is_run).collect();
        if runs.is_empty() {
            return Err(Denial::Unknown(node.clone()));
        }
        if runs.iter().any(|run| *run == cx.own_id || self.live_admitted.contains(run)) {
            return Err(Denial::Lives(node.clone()));
        }
        Ok(runs)
    }

    /// The members that have been Down for so long that stable time no longer waits for them.
    pub(in crate::engine) fn due_for_eviction(&mut self, cx: &Context) -> Vec<ReplicaId> {
        let now = cx.now.instant;
        let silent = &self.silent_admitted;
        self.silent_since.retain(|replica, _| silent.contains(replica));
        self.inherited_silences.retain(|replica, _| silent.contains(replica));
        self.revived.retain(|replica, since| {
            self.roster.is_admitted(*replica) && self.swim.last_heard_from(*replica) <= Some(*since)
        });
        for replica in silent {
            self.silent_since.entry(*replica).or_insert(now);
        }
        // Before its initial sync is complete, this node knows no writes.
        let wrote_nothing =
            |replica: &&ReplicaId| cx.has_joined_or_founded_cluster() && cx.store.contiguous_seq(**replica) == 0;
        let are_many = silent.iter().filter(wrote_nothing).nth(MAX_SILENT_MEMBERS_WITHOUT_WRITES).is_some();
        let timeout = |replica: ReplicaId| {
            let usual = cx.config.timing.evict_after;
            let is_unready = wrote_nothing(&&replica) && (are_many || self.swim.member(replica).is_none());
            if self.revived.contains_key(&replica) {
                usual.min(REVIVED_MEMBER_EVICTION_TIMEOUT)
            } else if is_unready || self.unverified.contains(&replica) {
                usual.min(UNVERIFIED_MEMBER_EVICTION_TIMEOUT)
            } else {
                usual
            }
        };
        let long = silent.iter().copied().filter(|replica| self.silence_of(*replica, now) >= timeout(*replica));
        long.take(MAX_MEMBER_EVICTIONS_PER_SECOND).collect()
    }

    /// Finds the members of another roster that this one has evicted and forgotten: their writes are still known. A
    /// node that was frozen brings them. If they counted for another `evict_after`, one crash could end the majority.
    pub(in crate::engine) fn note_revived_members(&mut self, cx: &Context, other: &Roster) {
        for replica in other.members().filter(|replica| self.roster.get(*replica).is_none()) {
            let admitted_ms = other.get(replica).map_or(u64::MAX, |entry| entry.name_right.admitted.as_millis());
            let age = Duration::from_millis(cx.store.estimated(cx.now).as_millis().saturating_sub(admitted_ms));
            if age >= cx.config.timing.evict_after && cx.store.contiguous_seq(replica) > 0 {
                self.revived.insert(replica, cx.now.instant);
            }
        }
    }

    /// For how long a member of the roster has been silent, also before this node joined.
    pub(in crate::engine) fn silence_of(&self, member: ReplicaId, now: Instant) -> Duration {
        let observed = self.silent_since.get(&member).map(|since| now.since(*since));
        let inherited = self.inherited_silences.get(&member).map(|silence| silence.elapsed(now));
        observed.max(inherited).unwrap_or_default()
    }

    /// Whether a replica that was just evicted may still run. Refused connections alone may come from a firewall.
    pub(in crate::engine) fn may_return(&self, replica: ReplicaId) -> bool {
        let has_restarted = self.known_dead.contains(&replica) && self.roster.is_superseded(replica);
        !has_restarted && !self.leavers.contains_key(&replica)
    }

    /// The member to evict if too many tombstones are kept: the one that has been Down for longest. It then takes a few
    /// reports until the tombstones can be collected, so no other member is evicted for
    /// [`TOMBSTONE_QUOTA_EVICTION_INTERVAL`]. No member is evicted while a repair session is what keeps the tombstones.
    pub(in crate::engine) fn pick_evictee_for_tombstone_quota(&mut self, cx: &Context) -> Option<ReplicaId> {
        let now = cx.now.instant;
        let recently = self.last_quota_eviction_at.is_some_and(|at| now.since(at) < TOMBSTONE_QUOTA_EVICTION_INTERVAL);
        if recently || (self.down_since.is_empty() && self.silent_since.is_empty()) {
            return None;
        }
        let stats = cx.store.stats();
        if stats.holds > 0 || stats.tombstones <= cx.config.tombstone_quota {
            return None;
        }
        let longest = |since: &BTreeMap<ReplicaId, Instant>, least: Duration| {
            let members = since.iter().filter(|(replica, _)| self.roster.is_admitted(**replica));
            let members = members.filter(|(_, since)| now.since(**since) >= least);
            members.min_by_key(|(replica, since)| (**since, **replica)).map(|(replica, _)| *replica)
        };
        // Stable time may also wait for a member that the member list does not know.
        let unknown = || longest(&self.silent_since, UNVERIFIED_MEMBER_EVICTION_TIMEOUT);
        let replica = longest(&self.down_since, Duration::ZERO).or_else(unknown)?;
        self.last_quota_eviction_at = Some(now);
        Some(replica)
    }

    /// `other` without the name rights of maximum rank whose replicas are not live. `None` if it has none. No later
    /// admission could outrank such an entry.
    pub(in crate::engine) fn without_forged_name_entries(&self, cx: &Context, other: &Roster) -> Option<Roster> {
        let mut rest = other.has_saturated_entry().then(|| other.clone())?;
        rest.forget_saturated_entries(|run| run == cx.own_id || self.is_live_replica(run)).then_some(rest)
    }

    /// Drops the name rights of maximum rank whose replicas are not live. Returns the change of the roster.
    pub(in crate::engine) fn drop_forged_name_entries(&mut self, cx: &Context) -> Option<RosterChange> {
        let rest = self.without_forged_name_entries(cx, &self.roster)?;
        let before = std::mem::replace(&mut self.roster, rest);
        let concerned: BTreeSet<ReplicaId> = before.iter().map(|(replica, _)| replica).collect();
        (self.roster.fingerprint() != before.fingerprint()).then(|| self.roster_change_since(&before, &concerned))
    }

    /// For each other member: how long before `replica` it was admitted, by the clocks of their contact nodes.
    pub(in crate::engine) fn admission_ages_relative_to(&self, replica: ReplicaId) -> Vec<Duration> {
        let admitted = |replica| self.roster.get(replica).map(|admission| admission.name_right.admitted.as_millis());
        let Some(at) = admitted(replica) else { return Vec::new() };
        let others = self.roster.members().filter(|other| *other != replica).filter_map(admitted);
        others.map(|other| Duration::from_millis(at.saturating_sub(other))).collect()
    }

    /// Joins a roster that only admits a replica which is unknown here, and whose name is free. This is the usual
    /// change, and needs none of the checks of [`Self::merge_roster`] while this roster is within its bound.
    fn merge_single_admission(&mut self, cx: &Context, other: &Roster) -> Option<RosterChange> {
        let (joiner, admission) = other.iter().next().filter(|_| other.len() == 1)?;
        let is_new =
            self.roster.get(joiner).is_none() && self.roster.replica_holding_node_name(&admission.node).is_none();
        let has_room = self.roster.len() < Roster::MAX_RETAINED_ENTRIES;
        if !is_new || !has_room || !other.is_admitted(joiner) || !self.roster.is_admitted(cx.own_id) {
            return None;
        }
        self.roster.join(other);
        let [others, returned, evicted] = [const { Vec::new() }; 3];
        Some(RosterChange {
            members: vec![joiner],
            non_members: others,
            readmitted: returned,
            evicted,
            delta: other.clone(),
        })
    }

    /// Joins `other`, and returns what follows from it. Only the replicas concerned are examined, because in a
    /// large cluster each member receives each admission.
    pub(in crate::engine) fn merge_roster(
        &mut self,
        cx: &Context,
        other: &Roster,
    ) -> (OwnRosterStatus, Option<RosterChange>) {
        if let Some(news) = self.merge_single_admission(cx, other) {
            return (OwnRosterStatus::Kept, Some(news));
        }
        let fingerprint = self.roster.fingerprint();
        let concerned = self.replicas_affected_by(cx, other);
        let before = self.roster.subset_for_replicas(concerned.iter().copied());
        self.roster.join_bounded(other);
        let belongs = cx.has_joined_or_founded_cluster() || self.roster.is_admitted(cx.own_id);
        let place = if belongs { self.readmit_self_if_evicted(cx, &before) } else { OwnRosterStatus::Kept };
        self.roster.prune_former_members(other);
        let news = (self.roster.fingerprint() != fingerprint).then(|| self.roster_change_since(&before, &concerned));
        (place, news)
    }

    /// What changed in the roster for these replicas.
    fn roster_change_since(&self, before: &Roster, concerned: &BTreeSet<ReplicaId>) -> RosterChange {
        let after = self.roster.subset_for_replicas(concerned.iter().copied());
        let (members, others): (Vec<_>, Vec<_>) = concerned.iter().partition(|replica| after.is_admitted(**replica));
        let own = self.swim.identity().replica;
        let returned = |replica: &&ReplicaId| {
            let length = |roster: &Roster| roster.get(**replica).map(|admission| admission.length);
            **replica != own && length(before).is_some() && length(before) < length(&after)
        };
        RosterChange {
            readmitted: members.iter().filter(returned).copied().collect(),
            evicted: others.iter().filter(|replica| before.is_admitted(**replica)).copied().collect(),
            delta: after.delta_since(before),
            members,
            non_members: others,
        }
    }

    /// Readmits this node if a member evicted it while it lives, because it was out of reach for long. The node
    /// comes back as an island. Either side may have collected tombstones of rows that the other side still holds,
    /// so no causal context counts until the buckets were compared.
    ///
    /// Alternatively, a replica that is gone superseded this node, because the contact node of this node did not know
    /// that replica. Then this node is admitted as soon as it is formed, and is no island.
    fn readmit_self_if_evicted(&mut self, cx: &Context, before: &Roster) -> OwnRosterStatus {
        let was_admitted = before.is_admitted(cx.own_id);
        if self.roster.is_admitted(cx.own_id)
            || cx.has_announced_own_departure()
            || !(was_admitted || cx.has_joined_or_founded_cluster())
        {
            return OwnRosterStatus::Kept;
        }
        if let Some(holder) = self.roster.superseded_by(cx.own_id) {
            if self.is_live_replica(holder) && self.roster.is_admitted(holder) {
                // The other replica has the name. A node that is leaving goes on leaving.
                return if cx.is_leaving() { OwnRosterStatus::Kept } else { OwnRosterStatus::SupersededBy(holder) };
            }
            // The other replica is gone. It was on the other side of a partition, or it superseded this node while
            // this process was suspended.
            let node = self.swim.identity().node.clone();
            let proof = if self.roster.is_admitted(holder) { DepartureProof::Down } else { DepartureProof::Left };
            let name_right = self.roster.name_right_for_admission(cx.own_id, &node, proof, cx.store.estimated(cx.now));
            self.roster.admit(cx.own_id, node, name_right);
        }
        if !cx.has_joined_or_founded_cluster() || (!was_admitted && self.roster.is_admitted(cx.own_id)) {
            // It has no rows yet that could make it an island. If it is not formed, its next contact node admits it
            // again.
            return OwnRosterStatus::Kept;
        }
        self.roster.evict_and_readmit(cx.own_id);
        OwnRosterStatus::ReadmittedAsIsland
    }

    /// The roster entry that takes this node's name back from a replica that is gone by this proof. Members that knew
    /// that replica did not wait for the reports of this node, and may have collected tombstones of rows that are still
    /// held here. So this node comes back as an island.
    pub(in crate::engine) fn name_reclaim_delta(&self, cx: &Context, by: &Roster, proof: DepartureProof) -> Roster {
        let node = self.swim.identity().node.clone();
        let mut back = self.roster.subset_for_replicas([cx.own_id]);
        back.join(by);
        let name_right = back.name_right_for_admission(cx.own_id, &node, proof, cx.store.estimated(cx.now));
        back.admit(cx.own_id, node, name_right);
        back.evict_and_readmit(cx.own_id);
        back
    }

    /// The roster entries by which this node continues as `replica`. Of several copies, the first keeps the name.
    pub(in crate::engine) fn roster_delta_for_new_id(&self, cx: &Context, replica: ReplicaId) -> Roster {
        let now = cx.store.estimated(cx.now);
        let former = self.roster.get(cx.own_id);
        let superseded = SupersededReplica { run: cx.own_id, proof: DepartureProof::Copied };
        let name_right = former.map_or_else(
            || NodeNamePrecedence::for_first_holder(replica, now),
            |own| own.name_right.for_successor(superseded, now),
        );
        let mut next = self.roster.subset_for_replicas([cx.own_id]);
        next.admit(replica, self.swim.identity().node.clone(), name_right);
        next
    }
}
