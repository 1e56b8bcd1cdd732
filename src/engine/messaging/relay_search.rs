//! Finds a relay: a member that reaches another member, to which the direct link is broken.

use rand::RngExt;
use std::time::Duration;

use super::broken_links::{BrokenLink, RELAY_SEARCH_TIMEOUT};
use crate::engine::api::app_message::Unsent;
use crate::engine::context::Context;
use crate::engine::messaging::Messaging;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::replication::Replication;
use crate::id::ReplicaId;

/// Number of members that get each relay query.
const RELAY_QUERY_FANOUT: usize = 8;

/// The interval at which relay queries are repeated.
const RELAY_QUERY_INTERVAL: Duration = Duration::from_millis(200);

/// A member that answered within this time counts as reachable.
const RELAY_TARGET_REACHABILITY_TTL: Duration = Duration::from_secs(3);

impl Messaging {
    pub(super) fn start_relay_search(&mut self, net: &mut NetContext<'_>, peer: ReplicaId) {
        let now = net.cx.now.instant;
        let Some(broken) = self.links.broken.get_mut(&peer) else { return };
        (broken.relay, broken.search_until) = (None, now + RELAY_SEARCH_TIMEOUT);
        self.send_relay_queries(net, peer);
    }

    /// Asks some members whether they reach `peer`. If there are none to ask, the waiting messages are returned.
    pub(super) fn send_relay_queries(&mut self, net: &mut NetContext<'_>, peer: ReplicaId) {
        let now = net.cx.now.instant;
        let Some(broken) = self.links.broken.get_mut(&peer) else { return };
        broken.next_query_at = now + RELAY_QUERY_INTERVAL;
        let failed = broken.failed_relays.clone();
        let may = |other: &ReplicaId| *other != peer && !failed.contains(other) && !self.links.is_broken(*other);
        let mut others: Vec<ReplicaId> = net.members.live_roster_peers().iter().copied().filter(may).collect();
        if others.is_empty() {
            return self.on_relay_search_failed(net.cx, peer);
        }
        for at in 0..RELAY_QUERY_FANOUT.min(others.len()) {
            let pick = net.cx.random.random_range(at..others.len());
            others.swap(at, pick);
        }
        for other in others.into_iter().take(RELAY_QUERY_FANOUT) {
            net.send_to_member(other, &DatagramMessage::RelayQuery(peer));
        }
    }

    /// No member reaches `peer`. The waiting messages are returned, and no member is asked for a while.
    pub(super) fn on_relay_search_failed(&mut self, cx: &mut Context, peer: ReplicaId) {
        let now = cx.now.instant;
        let Some(broken) = self.links.broken.get_mut(&peer) else { return };
        broken.search_until = now;
        broken.failed_relays.clear();
        let waiting = broken.take_waiting_messages();
        self.report_messages_unsent(cx, peer, waiting, Unsent::NotReachable);
    }

    /// Handles a relay query: offers to relay if this node reaches `about`. If `about` has not answered within
    /// [`RELAY_TARGET_REACHABILITY_TTL`], requests its digest instead.
    pub(in crate::engine) fn on_relay_query(
        &mut self,
        net: &mut NetContext<'_>,
        replication: &mut Replication,
        sender: ReplicaId,
        about: ReplicaId,
    ) {
        if !net.members.is_alive_and_unsuspected(about)
            || self.links.is_broken(about)
            || net.cx.has_left_or_been_replaced()
        {
            return;
        }
        let answered = replication.peers.get(about).and_then(|peer| peer.last_answer.as_ref()).map(|(asked, _)| *asked);
        if answered.is_some_and(|asked| net.cx.now.instant.since(asked) < RELAY_TARGET_REACHABILITY_TTL) {
            net.send_to_member(sender, &DatagramMessage::RelayOffer(about));
        } else {
            replication.request_digest(net, about, false);
        }
    }

    /// Handles a relay offer: `sender` reaches `about`.
    pub(in crate::engine) fn on_relay_offer(&mut self, net: &mut NetContext<'_>, sender: ReplicaId, about: ReplicaId) {
        let wanted = |broken: &BrokenLink| broken.relay.is_none() && !broken.failed_relays.contains(&sender);
        if sender != about && self.links.broken.get(&about).is_some_and(wanted) {
            self.on_relay_found(net, about, sender);
        }
    }

    /// A message arrived over a relay from a member that has no direct link to this node.
    /// Messages to that member take the same way.
    pub(in crate::engine) fn on_message_received_via_relay(
        &mut self,
        net: &mut NetContext<'_>,
        origin: ReplicaId,
        relay: ReplicaId,
    ) {
        let now = net.cx.now.instant;
        if !net.members.live_roster_peers().contains(&origin) {
            return;
        }
        if !self.links.is_broken(origin) {
            net.cx.stats.links_broken += 1;
        }
        let broken = self.links.broken.entry(origin).or_insert_with(|| BrokenLink::new(now));
        broken.failed_relays.remove(&relay);
        self.on_relay_found(net, origin, relay);
        self.schedule_link_check(net.cx);
    }

    pub(super) fn on_relay_found(&mut self, net: &mut NetContext<'_>, peer: ReplicaId, relay: ReplicaId) {
        if self.links.is_broken(relay) || !net.members.live_roster_peers().contains(&relay) {
            return;
        }
        let Some(broken) = self.links.broken.get_mut(&peer) else { return };
        broken.relay = Some(relay);
        let waiting = broken.take_waiting_messages();
        self.reroute_via_relay(net, peer, waiting);
    }

    /// A relay no longer reaches a member, or is not reached itself. Looks for another relay.
    pub(in crate::engine) fn replace_relay_for_peer(
        &mut self,
        net: &mut NetContext<'_>,
        peer: ReplicaId,
        relay: ReplicaId,
    ) {
        let Some(broken) = self.links.broken.get_mut(&peer).filter(|broken| broken.relay == Some(relay)) else {
            return;
        };
        broken.failed_relays.insert(relay);
        self.start_relay_search(net, peer);
    }

    /// Looks for other relays for all members that were reached over this one.
    pub(in crate::engine) fn replace_relay_for_all_peers(&mut self, net: &mut NetContext<'_>, relay: ReplicaId) {
        let over = self.links.broken.iter().filter(|(_, broken)| broken.relay == Some(relay));
        let over: Vec<ReplicaId> = over.map(|(peer, _)| *peer).collect();
        over.into_iter().for_each(|peer| self.replace_relay_for_peer(net, peer, relay));
    }
}
