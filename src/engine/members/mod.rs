//! The members of the cluster and their liveness, as far as this node knows.

mod liveness;
mod reports;
pub(super) mod roster;
#[cfg(test)]
mod roster_tests;
mod transitions;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound;
use std::time::Duration;

use rand::RngExt;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::crdt::{DepartureProof, Roster};
use crate::engine::HOUSEKEEPING_INTERVAL;
use crate::engine::api::config::EngineConfig;
use crate::engine::cluster_size::{LARGE_CLUSTER_THRESHOLD, VERY_LARGE_CLUSTER_THRESHOLD};
use crate::engine::context::Context;
use crate::id::{NodeId, ReplicaId};
use crate::membership::{Identity, MemberRecord, Swim, SwimState, TcpLivenessWatcher};
use crate::replication;
use crate::time::{Instant, Stopwatch};

/// How many members pass on the reports of a group. There are two, in case one is lost.
const HUBS_PER_GROUP: usize = 2;

/// The members form one group for each this many. So the work of a hub grows only linearly with the cluster.
const MIN_PEERS_PER_HUB_GROUP: usize = VERY_LARGE_CLUSTER_THRESHOLD + 1;

/// A replica that held a name, and the proof that it is gone.
pub(in crate::engine) type FormerNameHolder = (ReplicaId, DepartureProof);

/// The members: the findings of SWIM and of the watch ring, the roster, and the sets derived from them.
pub(in crate::engine) struct Members {
    pub(in crate::engine) swim: Swim,
    pub(in crate::engine) watchers: TcpLivenessWatcher,
    pub(in crate::engine) roster: Roster,
    /// Members that announced that they leave, and when the announcement arrived.
    pub(in crate::engine) leavers: BTreeMap<ReplicaId, Instant>,
    /// While this node leaves: the members whose digests say that they leave too, which is long before their goodbye.
    pub(in crate::engine) leaving_too: BTreeSet<ReplicaId>,
    /// When each member was found Down.
    pub(in crate::engine) down_since: BTreeMap<ReplicaId, Instant>,
    /// Down members whose hosts refused connections, so that their processes count as ended.
    pub(in crate::engine) known_dead: BTreeSet<ReplicaId>,
    /// Since when each member of the roster has been Down or unknown to SWIM.
    pub(in crate::engine) silent_since: BTreeMap<ReplicaId, Instant>,
    /// The silences that began before this node joined. Only evictions count them.
    pub(in crate::engine) inherited_silences: BTreeMap<ReplicaId, Stopwatch>,
    /// Departed replicas that an old roster has brought back, and when. They stay here until they are heard.
    pub(in crate::engine) revived: BTreeMap<ReplicaId, Instant>,
    /// Members that a datagram admitted, and that have neither been live since nor in a list on a stream. They may
    /// not exist.
    pub(in crate::engine) unverified: BTreeSet<ReplicaId>,
    pub(in crate::engine) reports: reports::MemberReports,
    /// When a member was last evicted from the roster because of the tombstone quota.
    pub(in crate::engine) last_quota_eviction_at: Option<Instant>,
    /// Up to this many other members, each member sends its news
    /// to all. With more, news is passed from member to member.
    pub(in crate::engine) eager_to_all: usize,
    /// Whether the sets below are out of date.
    pub(in crate::engine) stale: bool,
    /// Members of the roster that are not Down, this node excluded.
    live_admitted: BTreeSet<ReplicaId>,
    /// The same members in arbitrary order, for random selection.
    live_admitted_list: Vec<ReplicaId>,
    /// Members that are not Down, in the roster or not, in arbitrary order, for random selection.
    live_any: Vec<ReplicaId>,
    /// The members that pass on the reports of this node in a large cluster: see `engine/replication/hubs.rs`.
    hubs: Vec<ReplicaId>,
    /// Members of the roster that are Down or unknown to SWIM.
    silent_admitted: BTreeSet<ReplicaId>,
}

/// The state of this node's own entry in the roster after a merge with another roster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::engine) enum OwnRosterStatus {
    Kept,
    /// Two live processes have the same name, and this other replica holds it.
    SupersededBy(ReplicaId),
    /// This node was evicted although it lives, and came back as an island.
    ReadmittedAsIsland,
}

/// What a merge changed in the roster.
#[derive(Debug)]
pub(in crate::engine) struct RosterChange {
    /// Replicas in the change that are members.
    pub(in crate::engine) members: Vec<ReplicaId>,
    /// Replicas in the change that are not members.
    pub(in crate::engine) non_members: Vec<ReplicaId>,
    /// Members that had been evicted and are back.
    pub(in crate::engine) readmitted: Vec<ReplicaId>,
    /// Members that were evicted just now.
    pub(in crate::engine) evicted: Vec<ReplicaId>,
    /// The part of the roster that changed.
    pub(in crate::engine) delta: Roster,
}

impl Members {
    pub(in crate::engine) fn new(config: &EngineConfig) -> Self {
        let identity = config.identity.clone();
        Self {
            watchers: TcpLivenessWatcher::new(identity.replica),
            swim: Swim::new(identity, &config.timing.membership, config.seed ^ 0x5757_494d),
            roster: Roster::default(),
            leavers: BTreeMap::new(),
            leaving_too: BTreeSet::new(),
            down_since: BTreeMap::new(),
            known_dead: BTreeSet::new(),
            silent_since: BTreeMap::new(),
            inherited_silences: BTreeMap::new(),
            revived: BTreeMap::new(),
            unverified: BTreeSet::new(),
            reports: Default::default(),
            last_quota_eviction_at: None,
            stale: false,
            live_admitted: BTreeSet::new(),
            live_admitted_list: Vec::new(),
            live_any: Vec::new(),
            silent_admitted: BTreeSet::new(),
            hubs: Vec::new(),
            eager_to_all: config.eager_to_all,
        }
    }

    /// Updates the sets that are derived from liveness and from the roster.
    pub(in crate::engine) fn rebuild_derived_sets(&mut self) {
        self.stale = false;
        let (roster, own) = (&self.roster, self.swim.identity().replica);
        self.live_any = self.live_identities().map(|identity| identity.replica).collect();
        self.live_admitted = self.live_any.iter().copied().filter(|replica| roster.is_admitted(*replica)).collect();
        self.live_admitted_list = self.live_admitted.iter().copied().collect();
        self.silent_admitted =
            roster.members().filter(|member| *member != own && !self.live_admitted.contains(member)).collect();
        self.unverified.retain(|member| self.silent_admitted.contains(member));
        self.hubs = self.choose_hubs();
        self.swim.set_contact_nodes_announce_joins(self.is_joiner_announced_by_contact_node());
    }

    /// Updates the sets for one replica, without the cost of [`Self::rebuild_derived_sets`]. So a joining node gets
    /// broadcasts at once, even while the coalescer delays other changes.
    pub(in crate::engine) fn update_derived_sets_for(&mut self, replica: ReplicaId) {
        if replica == self.swim.identity().replica {
            return;
        }
        let lives = self.swim.member(replica).is_some_and(|(_, liveness)| liveness != SwimState::Down);
        let is_member = self.roster.is_admitted(replica);
        add_or_remove_replica(&mut self.live_any, replica, lives);
        add_or_remove_replica(&mut self.live_admitted_list, replica, lives && is_member);
        for (set, belongs) in
            [(&mut self.live_admitted, lives && is_member), (&mut self.silent_admitted, is_member && !lives)]
        {
            if belongs {
                set.insert(replica)
            } else {
                set.remove(&replica)
            };
        }
        if lives || !is_member {
            self.unverified.remove(&replica);
        }
        let rank = self.hub_ranking();
        if self.hubs.len() < HUBS_PER_GROUP || self.hubs.iter().any(|hub| rank(*hub) >= rank(replica)) {
            self.hubs = self.choose_hubs();
        }
        self.swim.set_contact_nodes_announce_joins(self.is_joiner_announced_by_contact_node());
    }

    /// A hash of members that all nodes of a group compute alike. Its lowest values are the hubs of that group.
    fn hub_ranking(&self) -> impl Fn(ReplicaId) -> u64 + use<> {
        let groups = (self.live_admitted.len() / MIN_PEERS_PER_HUB_GROUP).max(1);
        let group = self.swim.identity().replica.0 % groups as u64;
        move |member| xxh3_64_with_seed(&member.0.to_be_bytes(), group)
    }

    /// The live members with the lowest ranks, if the cluster is large.
    fn choose_hubs(&self) -> Vec<ReplicaId> {
        let (mut hubs, rank) = (Vec::new(), self.hub_ranking());
        if self.is_large_cluster() {
            for _ in 0..HUBS_PER_GROUP {
                let all = self.live_admitted.iter().copied().chain([self.swim.identity().replica]);
                let others = all.filter(|member| !hubs.contains(member));
                let next = others.min_by_key(|member| rank(*member));
                hubs.extend(next);
            }
        }
        hubs
    }

    /// The nodes that watch each other: those that are neither Down, nor leaving, nor hidden. A node that waits for its
    /// admission watches none, because hundreds of them would watch the same few members.
    pub(in crate::engine) fn watch_ring(&self) -> Vec<Identity> {
        let own = self.swim.identity();
        if self.roster.get(own.replica).is_none() {
            return Vec::new();
        }
        let all = self.live_identities().filter(|other| !self.is_hidden_until_admitted(other.replica)).chain([own]);
        all.filter(|identity| !self.leavers.contains_key(&identity.replica)).cloned().collect()
    }

    /// The member list that this node sends on a stream.
    pub(in crate::engine) fn records_to_share(&self) -> Vec<MemberRecord> {
        let own = self.swim.identity().replica;
        let mut records = self.swim.member_records();
        records
            .retain(|record| record.identity.replica == own || !self.is_hidden_until_admitted(record.identity.replica));
        records
    }

    /// Members that announced before `since` that they leave, and that are still alive.
    pub(in crate::engine) fn leaving_members_still_alive(
        &self,
        since: Instant,
    ) -> impl Iterator<Item = ReplicaId> + '_ {
        let lives = |(_, liveness): (&Identity, SwimState)| liveness != SwimState::Down;
        let leavers = self.leavers.iter().filter(move |(_, announced)| **announced < since);
        leavers.map(|(member, _)| *member).filter(move |member| self.swim.member(*member).is_some_and(lives))
    }

    /// Handles a digest in which `member` says that it stays, in reply to a request sent at `asked`. A member that
    /// leaves says so in every reply. So a goodbye in its name from before `asked` was forged, and is revoked.
    /// Returns whether there was one.
    pub(in crate::engine) fn revoke_forged_goodbye(&mut self, member: ReplicaId, asked: Instant) -> bool {
        let is_forged = self.leavers.get(&member).is_some_and(|since| *since <= asked);
        if is_forged {
            self.leavers.remove(&member);
        }
        is_forged
    }

    fn live_identities(&self) -> impl Iterator<Item = &Identity> {
        let living = self.swim.members().filter(|(_, liveness)| *liveness != SwimState::Down);
        living.map(|(identity, _)| identity)
    }

    /// Members of the roster, this node excluded, that are not Down.
    pub(in crate::engine) fn live_roster_peers(&self) -> &BTreeSet<ReplicaId> {
        &self.live_admitted
    }

    /// The same members in arbitrary order. Only broadcasts need them so.
    #[cfg(test)]
    pub(in crate::engine) fn live_roster_peers_unordered(&self) -> &[ReplicaId] {
        &self.live_admitted_list
    }

    /// Other nodes that are not Down, in the roster or not, in arbitrary order.
    pub(in crate::engine) fn live_peers_incl_unadmitted(&self) -> &[ReplicaId] {
        &self.live_any
    }

    /// Draws `count` of [`Self::live_peers_incl_unadmitted`] at random, or all if there are fewer.
    pub(in crate::engine) fn sample_live_peers(&mut self, cx: &mut Context, count: usize) -> &[ReplicaId] {
        let count = count.min(self.live_any.len());
        for at in 0..count {
            let pick = cx.random.random_range(at..self.live_any.len());
            self.live_any.swap(at, pick);
        }
        &self.live_any[..count]
    }

    /// Members of the roster that are Down or unknown to SWIM.
    pub(in crate::engine) fn down_or_unknown_roster_peers(&self) -> &BTreeSet<ReplicaId> {
        &self.silent_admitted
    }

    /// The members that pass on the reports of this node. There are none in a small cluster.
    pub(in crate::engine) fn hubs(&self) -> &[ReplicaId] {
        &self.hubs
    }

    /// Makes sure that a member is no hub, whatever its rank.
    #[cfg(test)]
    pub(in crate::engine) fn remove_hub(&mut self, member: ReplicaId) {
        self.hubs.retain(|hub| *hub != member);
    }

    /// Whether a member of the roster is alive and not suspected.
    pub(in crate::engine) fn is_alive_and_unsuspected(&self, member: ReplicaId) -> bool {
        self.live_admitted.contains(&member)
            && self.swim.member(member).is_some_and(|(_, state)| state == SwimState::Alive)
    }

    /// Whether application messages of a replica are taken. A member that leaves still answers those that were in
    /// transit to it, and the news of its eviction may arrive before its goodbye.
    pub(in crate::engine) fn accepts_messages_from(&self, replica: ReplicaId) -> bool {
        let has_just_left = || {
            self.roster.is_evicted(replica) && !self.roster.is_superseded(replica) && self.live_any.contains(&replica)
        };
        self.roster.is_admitted(replica) || self.leavers.contains_key(&replica) || has_just_left()
    }

    /// Whether there are more than [`LARGE_CLUSTER_THRESHOLD`] other members, in the
    /// roster or not, so that changes are processed in batches.
    pub(in crate::engine) fn is_large_cluster(&self) -> bool {
        self.live_any.len() > LARGE_CLUSTER_THRESHOLD
    }

    /// Whether the roster has more than [`VERY_LARGE_CLUSTER_THRESHOLD`] members.
    pub(in crate::engine) fn is_very_large_cluster(&self) -> bool {
        self.roster.member_count() > VERY_LARGE_CLUSTER_THRESHOLD
    }

    /// Whether a member tells no other node that this one is alive, because it waits for admission to a large cluster.
    /// Otherwise all that wait would contact each other, and ask each other for admission.
    pub(in crate::engine) fn is_hidden_until_admitted(&self, replica: ReplicaId) -> bool {
        self.is_large_cluster() && self.roster.get(replica).is_none()
    }

    /// Whether each member sends its own news to all others, so that no member passes news on.
    pub(in crate::engine) fn uses_direct_broadcast(&self) -> bool {
        self.live_admitted.len() <= self.eager_to_all
    }

    /// Whether the members are many, and each of them learns of a joining node directly from its contact node.
    pub(in crate::engine) fn is_joiner_announced_by_contact_node(&self) -> bool {
        self.live_admitted.len() > LARGE_CLUSTER_THRESHOLD
    }

    /// Whether a member that is not Down listens at this address.
    pub(in crate::engine) fn is_live_address(&self, address: SocketAddr) -> bool {
        self.swim.member_at_address(address).is_some_and(|(_, liveness)| liveness != SwimState::Down)
    }

    /// Whether a process is listed, and not Down.
    pub(in crate::engine) fn is_live_replica(&self, replica: ReplicaId) -> bool {
        self.swim.member(replica).is_some_and(|(_, liveness)| liveness != SwimState::Down)
    }

    pub(in crate::engine) fn address_of(&self, replica: ReplicaId) -> Option<SocketAddr> {
        self.swim.member(replica).map(|(identity, _)| identity.address)
    }

    /// Where an answer to a replica goes. A host may send from another address than the one at which it receives,
    /// and any sender can name the replica of a member.
    pub(in crate::engine) fn reply_address(&self, from: SocketAddr, sender: ReplicaId) -> SocketAddr {
        if self.is_live_address(from) { from } else { self.address_of(sender).unwrap_or(from) }
    }

    /// The node that a replica belongs to, while membership knows it.
    pub(in crate::engine) fn node_id_of_replica(&self, member: ReplicaId) -> Option<NodeId> {
        let own = self.swim.identity();
        match self.swim.member(member) {
            Some((identity, _)) => Some(identity.node.clone()),
            None => (member == own.replica).then(|| own.node.clone()),
        }
    }

    /// Whether this node or a live member has this name.
    pub(in crate::engine) fn is_name_held_by_live_member(&self, node: &NodeId) -> bool {
        let holder = self.roster.replica_holding_node_name(node).filter(|holder| self.roster.is_admitted(*holder));
        holder.is_some_and(|holder| holder == self.swim.identity().replica || self.live_admitted.contains(&holder))
    }

    /// Whether a node outside the roster lives, and has the name of this node or of a live member.
    pub(in crate::engine) fn is_duplicate_of_live_name(&self, replica: ReplicaId) -> bool {
        let lives = |(identity, liveness): (&Identity, SwimState)| {
            liveness != SwimState::Down && self.is_name_held_by_live_member(&identity.node)
        };
        !self.roster.is_admitted(replica) && self.swim.member(replica).is_some_and(lives)
    }

    /// Whether a member that was admitted within the last `moment` is not in the member list a second later. Its answer
    /// to this node was lost, or only other members reach it.
    pub(in crate::engine) fn has_joiner_unknown_to_swim(&self, cx: &Context, moment: Duration) -> bool {
        let is_recent = |since: Instant| (HOUSEKEEPING_INTERVAL..moment).contains(&cx.now.instant.since(since));
        let mut silent = self.silent_since.iter();
        silent.any(|(replica, since)| is_recent(*since) && self.swim.member(*replica).is_none())
    }

    /// The receivers of a message that is meant for all members. In a small cluster, these are all members.
    /// In a large one, they are the successor on the ring of replica ids and a few random members.
    pub(in crate::engine) fn broadcast_targets(
        &mut self,
        cx: &mut Context,
        except: Option<ReplicaId>,
    ) -> Vec<ReplicaId> {
        if self.uses_direct_broadcast() {
            return self.all_targets(except);
        }
        let Members { live_admitted: live, live_admitted_list, .. } = self;
        let behind = (Bound::Excluded(cx.own_id), Bound::Unbounded);
        let next = live.range(behind).chain(live.iter()).copied().find(|peer| Some(*peer) != except);
        replication::gossip_targets(live_admitted_list, next, except, &mut cx.random)
    }

    /// All live members of the roster, as the receivers of a message that no member passes on.
    pub(in crate::engine) fn all_targets(&self, except: Option<ReplicaId>) -> Vec<ReplicaId> {
        self.live_admitted_list.iter().copied().filter(|peer| Some(*peer) != except).collect()
    }

    /// Whether this is the identity of another process with the replica id of this node.
    pub(in crate::engine) fn is_duplicate_of_self(&self, other: &Identity) -> bool {
        let own = self.swim.identity();
        other.replica == own.replica && other.address != own.address
    }
}

/// Adds a replica to a list in arbitrary order, or removes it.
fn add_or_remove_replica(list: &mut Vec<ReplicaId>, replica: ReplicaId, belongs: bool) {
    match list.iter().position(|listed| *listed == replica) {
        Some(place) if !belongs => drop(list.swap_remove(place)),
        None if belongs => list.push(replica),
        _ => {}
    }
}
