//! A cluster that is founded with `min_nodes`, or from a disk that lists others, merges the disks of its members before
//! any of them is ready. It needs `min_nodes` members, and the [quorum](super::restart) of the merged list of disks.
//!
//! ```text
//!   founds ──────────────────────────┬─▶ gathers ─┬─ lowest id: enough members hold equal rows ─┬─▶ ready
//!   joins a gathering contact node ──┘            └─ pulls from a member that is ready ─────────┘
//! ```
//!
//! A gathering node is a member: it admits others, and repairs. But it has not declared itself, runs no role, and
//! refuses the writes of its application. One member ends the wait for all, or each would start the roles.

use std::time::Duration;

use super::restart::Restart;
use crate::crdt::CausalContext;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{StartedNodes, SystemTables, nodes_awaited_for_restart};
use crate::engine::protocol::features::{Features, PROTOCOL_FEATURES_ROW_KEY};
use crate::engine::protocol::restart::{DISK_WAIVER_ROW_KEY, DiskWaiver};
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::engine::{Event, NotReady};
use crate::id::{NodeId, ReplicaId};
use crate::replication::RepairKind;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;
use crate::wire;

/// The name of the owner row, in the table of members. It holds the number of members to wait for, and says that the
/// owner has merged its own disk.
const BARRIER_ROW_KEY: &[u8] = b"gathering";

const BARRIER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// For how long a gathering island waits to hold the rows of a running cluster that it has met. That cluster removes
/// the old rows of the island meanwhile. Under steady writes the rows are never equal.
const MAX_ISLAND_COMPARISON_TIME: Duration = Duration::from_secs(3);

/// The wait of a member for the disks of the others.
#[derive(Debug)]
pub(in crate::engine) struct BootstrapBarrier {
    needed: usize,
    /// The other live members that gather, and since when they are these.
    peers: Vec<ReplicaId>,
    since: Instant,
    /// When this node first pulled from a ready member that has not gathered with it.
    met_cluster_at: Option<Instant>,
    /// Set while only `wait_for_disks` lets the cluster go on: the report of that.
    pub(in crate::engine) given_up: Option<Event>,
}

impl BootstrapBarrier {
    /// Opens the store. Returns the wait, if this node has founded a cluster that needs one, or no member is ready.
    pub(in crate::engine) fn open_store(cx: &mut Context, has_other_disks: bool) -> Option<Self> {
        let asked = cx.member_rows(BARRIER_ROW_KEY).into_iter().filter_map(|(_, row)| wire::decode(&row).ok()).max();
        let needed: usize = asked.unwrap_or(cx.config.founding.min_nodes);
        let gathers = (needed > 1 || asked.is_some() || has_other_disks)
            && cx.declared_members().is_empty()
            && !is_broken(Rule::ReadyBeforeDisksMerge);
        cx.store.hold_application(gathers);
        cx.store.open();
        if !gathers {
            return None;
        }
        cx.set_member_row(PROTOCOL_FEATURES_ROW_KEY, Some(&wire::encode(&cx.config.features)));
        cx.set_member_row(BARRIER_ROW_KEY, Some(&wire::encode(&needed)));
        cx.timers.set(EngineTimer::Join, cx.now.instant);
        Some(Self { needed, peers: Vec::new(), since: cx.now.instant, met_cluster_at: None, given_up: None })
    }

    /// Takes the next step. Returns whether this node ends the wait.
    pub(in crate::engine) fn poll(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        replication: &mut Replication,
        restart: &mut Restart,
    ) -> bool {
        let now = net.cx.now.instant;
        net.cx.timers.set(EngineTimer::Join, now + BARRIER_POLL_INTERVAL);
        let is_live = |member: &ReplicaId| net.members.live_roster_peers().contains(member);
        if let Some(ready) = net.cx.declared_members().into_iter().find(is_live) {
            replication.pull_from(net, ready, RepairKind::Rosters);
            net.cx.set_awaited_disks(Vec::new());
            return false;
        }
        let peers = peers_at_barrier(net.cx, net.members);
        if peers != self.peers {
            self.peers = peers;
            self.since = now;
        }
        // Nodes beyond `min_nodes` have disks too, but one that cannot join must not hold up the others.
        let more_may_follow = net.members.live_peers_incl_unadmitted().len() > self.peers.len()
            && now.since(self.since) < net.cx.config.founding.wait;
        let awaited = self.awaited_disks(net.cx, net.members, system, restart);
        net.cx.set_awaited_disks(awaited);
        let has_enough = count_voters(net.cx, &self.peers) >= self.needed && net.cx.founding.awaited_disks.is_empty();
        if !has_enough || more_may_follow || self.peers.first().is_some_and(|lowest| *lowest < net.cx.own_id) {
            return false;
        }
        let mut are_equal = true;
        for peer in &self.peers {
            if !self.has_equal_rows(net.cx, replication, *peer) {
                replication.request_digest(net, *peer, false);
                are_equal = false;
            }
        }
        are_equal
    }

    /// Publishes the waiver of this node. The disks are enough if they are so under the waiver of any member.
    fn awaited_disks(
        &mut self,
        cx: &Context,
        members: &Members,
        system: &mut SystemTables,
        restart: &mut Restart,
    ) -> Vec<NodeId> {
        system.refresh(cx);
        self.given_up = None;
        if system.listed_disks().is_empty() {
            return Vec::new();
        }
        let is_here = |member: &ReplicaId| *member == cx.own_id || self.peers.binary_search(member).is_ok();
        let mut started = StartedNodes::new();
        for member in self.peers.iter().chain([&cx.own_id]) {
            let is_voter = system.is_non_voting(*member) != Some(true);
            let directory = system.directories().get(member).copied().filter(|_| is_voter);
            if let Some(directory) = directory.filter(|_| *member != cx.own_id) {
                restart.note_arrival(cx, directory);
            }
            started.extend(members.node_id_of_replica(*member).map(|node| (node, directory)));
        }
        cx.set_member_row(DISK_WAIVER_ROW_KEY, Some(&wire::encode(&restart.waiver(cx))));
        let mut awaited = nodes_awaited_for_restart(system.listed_disks(), &started, &[]);
        let mut timeout = None;
        for (_, row) in cx.member_rows(DISK_WAIVER_ROW_KEY).into_iter().filter(|(member, _)| is_here(member)) {
            match wire::decode(&row) {
                Ok(DiskWaiver::Down(down)) if !down.is_empty() && !awaited.is_empty() => {
                    let rest = nodes_awaited_for_restart(system.listed_disks(), &started, &down);
                    awaited = std::cmp::min_by_key(awaited, rest, Vec::len);
                }
                Ok(DiskWaiver::All(waited)) => timeout = Some(waited),
                Ok(DiskWaiver::Down(_)) | Err(_) => {}
            }
        }
        if let Some(waited) = timeout.filter(|_| !awaited.is_empty()) {
            self.given_up = Some(Event::DisksGivenUp { nodes: std::mem::take(&mut awaited), waited });
        }
        awaited
    }

    /// Takes a complete pull from a member that had this context. Returns whether that ends the wait.
    pub(in crate::engine) fn on_pull(
        &mut self,
        cx: &Context,
        replication: &Replication,
        member: ReplicaId,
        context: &CausalContext,
    ) -> bool {
        // Its declaration may have overtaken the session.
        if !cx.dot_of_declaration(member).is_some_and(|dot| context.contains(dot)) {
            return false;
        }
        let now = cx.now.instant;
        self.peers.contains(&member)
            || self.has_equal_rows(cx, replication, member)
            || now.since(*self.met_cluster_at.get_or_insert(now)) >= MAX_ISLAND_COMPARISON_TIME
    }

    fn has_equal_rows(&self, cx: &Context, replication: &Replication, member: ReplicaId) -> bool {
        let answer = replication.peers.get(member).and_then(|peer| peer.last_answer.as_ref());
        answer.is_some_and(|(asked, answer)| *asked >= self.since && answer.digest.root == cx.store.digest().root)
    }

    /// Lets the application write.
    pub(in crate::engine) fn end(self, cx: &Context) {
        cx.set_member_row(BARRIER_ROW_KEY, None);
        cx.set_member_row(DISK_WAIVER_ROW_KEY, None);
        cx.store.hold_application(false);
    }
}

/// Why a gathering node is not ready.
pub(in crate::engine) fn bootstrap_barrier_reason(cx: &Context, members: &Members) -> NotReady {
    if !cx.founding.awaited_disks.is_empty() {
        return NotReady::AwaitsDisks { nodes: cx.founding.awaited_disks.clone() };
    }
    NotReady::MergesDisks { members: count_voters(cx, &peers_at_barrier(cx, members)) }
}

/// Among these peers and this node.
fn count_voters(cx: &Context, peers: &[ReplicaId]) -> usize {
    let members = peers.iter().chain([&cx.own_id]);
    members.filter(|member| !cx.features_of(**member).contains(Features::IS_NON_VOTER)).count()
}

fn peers_at_barrier(cx: &Context, members: &Members) -> Vec<ReplicaId> {
    let owners = cx.member_rows(BARRIER_ROW_KEY).into_iter().map(|(owner, _)| owner);
    owners.filter(|owner| members.live_roster_peers().contains(owner)).collect()
}
