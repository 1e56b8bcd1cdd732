//! What follows from the findings of SWIM and of the watchers: which members are gone, and why.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rand::RngExt;

use crate::crdt::DepartureProof;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::{Event, HOUSEKEEPING_INTERVAL};
use crate::id::ReplicaId;
use crate::membership::{DownCause, DownProcess, Identity, SwimState};
use crate::time::Instant;

/// About how many members of a large cluster answer a beacon, or an address that discovery reports again.
const TARGET_BEACON_RESPONDER_COUNT: u32 = 8;

impl Members {
    /// The host lost this node's address, and the driver listens at another one. The replica stays, with all its data.
    pub(in crate::engine) fn on_own_address_changed(&mut self, cx: &mut Context, address: SocketAddr) {
        let old = self.swim.identity().address;
        self.swim.change_address(cx.now.instant, address);
        cx.emit_event(Event::AddressChanged { old, new: address });
    }

    /// Fires the timers of SWIM. A member that was merely evicted may still run, beyond a long partition.
    pub(in crate::engine) fn on_swim_deadline(&mut self, now: Instant) {
        let Self { swim, roster, leavers, .. } = self;
        swim.on_deadline(now, |replica| {
            // A replica that was ever admitted has answered on a stream, so its address is not forged.
            if roster.get(replica).is_none() {
                DownProcess::Unverified
            } else if roster.is_superseded(replica) || (roster.is_evicted(replica) && leavers.contains_key(&replica)) {
                DownProcess::Exited
            } else {
                DownProcess::Unreachable
            }
        });
    }

    /// Decides at random whether this node is among the members that react to an address or a member. In a large
    /// cluster, about [`TARGET_BEACON_RESPONDER_COUNT`] members do.
    pub(in crate::engine) fn should_respond_by_sampling(&mut self, cx: &mut Context) -> bool {
        let live = self.live_roster_peers().len().try_into().unwrap_or(TARGET_BEACON_RESPONDER_COUNT);
        cx.random.random_ratio(TARGET_BEACON_RESPONDER_COUNT, TARGET_BEACON_RESPONDER_COUNT.max(live))
    }

    /// The operating system reports that datagrams to this address do not arrive. Such a report can be forged, so it
    /// accuses no member. It only makes this node check the member.
    pub(in crate::engine) fn on_address_unreachable(&mut self, cx: &mut Context, to: SocketAddr) {
        cx.stats.unreachable += 1;
        if let Some(member) = self.swim.member_at_address(to).map(|(identity, _)| identity.replica) {
            self.watchers.check_member(cx.now.instant, member);
        }
    }

    /// Why a member went Down. `told_by` is the member that reported it, unless this node found it out itself. What
    /// this node saw itself comes first.
    pub(in crate::engine) fn down_cause(
        &self,
        cx: &Context,
        member: ReplicaId,
        told_by: Option<ReplicaId>,
    ) -> DownCause {
        let now = cx.now.instant;
        if let Some(seen) = self.watchers.observed_down_cause(now, member, told_by.is_some()) {
            return seen;
        }
        // Only news from the roster is applied without a question to the member.
        match told_by.and_then(|teller| self.roster.get(teller)) {
            Some(teller) => DownCause::ToldBy(teller.node.clone()),
            None => DownCause::NoAnswer { last_heard: self.swim.last_heard_from(member).map(|heard| now.since(heard)) },
        }
    }

    /// Tells SWIM which members of the roster have been silent for a while: when they return, their down reports
    /// about others are out of date.
    pub(in crate::engine) fn mark_silent_members_missing(&mut self, cx: &Context) {
        let (now, swim) = (cx.now.instant, &mut self.swim);
        let unheard = self.silent_since.iter().filter(|(_, since)| now.since(**since) >= HOUSEKEEPING_INTERVAL);
        unheard.for_each(|(replica, _)| swim.mark_member_long_unheard(now, *replica));
        let roster = &self.roster;
        swim.forget_unknown_replicas(|replica| roster.is_admitted(replica));
    }

    /// The proof that a replica is gone, if this node has one.
    pub(in crate::engine) fn proof_of_departure(&self, cx: &Context, run: ReplicaId) -> Option<DepartureProof> {
        if !self.roster.is_admitted(run) || self.leavers.contains_key(&run) {
            return Some(DepartureProof::Left);
        }
        // The member list forgets Down members sooner than the roster does. It lacks joining nodes, too, but not for
        // long.
        let silent_for = |since: &Instant| cx.now.instant.since(*since) >= 2 * HOUSEKEEPING_INTERVAL;
        let is_down = match self.swim.member(run) {
            Some((_, liveness)) => liveness == SwimState::Down,
            None => self.silent_since.get(&run).is_some_and(silent_for),
        };
        is_down.then_some(DepartureProof::Down)
    }

    /// The members of the roster that are Down, also those that the member list has forgotten. The cause is not kept.
    pub(in crate::engine) fn down_in_roster(&self, cx: &Context) -> impl Iterator<Item = Event> {
        let is_down = |replica: &ReplicaId| {
            *replica != cx.own_id && matches!(self.proof_of_departure(cx, *replica), Some(DepartureProof::Down))
        };
        self.roster.members().filter(is_down).filter_map(|replica| {
            let node = self.roster.get(replica)?.node.clone();
            Some(Event::Down { node, replica, cause: DownCause::NoAnswer { last_heard: None } })
        })
    }

    /// Whether this node has recently received a packet from a member that it holds as
    /// Down. A partitioned member was silent for a whole suspicion before it was found
    /// Down. So a partition looks like lateness for one more suspicion at the most.
    pub(in crate::engine) fn has_traffic_from_down_members(&self, cx: &Context) -> bool {
        let lately = cx.config.timing.membership.suspicion * 2;
        self.counted_down_members(cx)
            .any(|replica| self.swim.last_heard_from(replica).is_some_and(|heard| cx.now.instant.since(heard) < lately))
    }

    /// The members of the roster that [count](Context::counts_member), also this node and those that are Down.
    pub(in crate::engine) fn counted_members(&self, cx: &Context) -> impl Iterator<Item = ReplicaId> {
        self.roster.members().filter(|member| cx.counts_member(*member))
    }

    /// Those of them that this node has found Down.
    pub(in crate::engine) fn counted_down_members(&self, cx: &Context) -> impl Iterator<Item = ReplicaId> {
        self.down_since.keys().copied().filter(|member| self.roster.is_admitted(*member) && cx.counts_member(*member))
    }

    /// Live members that are not in the view. Members that said goodbye are left out: their tasks have ended.
    pub(in crate::engine) fn live_members_outside_view(&self, in_view: &BTreeSet<ReplicaId>) -> BTreeSet<ReplicaId> {
        let lives =
            |(identity, liveness): (&Identity, SwimState)| (liveness != SwimState::Down).then_some(identity.replica);
        let is_outside = |member: &ReplicaId| !in_view.contains(member) && !self.leavers.contains_key(member);
        self.swim.members().filter_map(lives).filter(is_outside).collect()
    }
}
