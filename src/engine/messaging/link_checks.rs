//! Checks of links: streams on which nothing arrives, and broken links that may work again.

use std::time::Duration;

use super::broken_links::{DIRECT_LINK_RETRY_BACKOFF, link_silence_timeout};
use crate::engine::Event;
use crate::engine::messaging::Messaging;
use crate::engine::messaging::queues::MessageHeader;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::StreamPurpose;
use crate::engine::transport::stream_table::StreamPhase;
use crate::id::ReplicaId;

/// Minimum pause between two events about the same broken link.
const MIN_BROKEN_LINK_EVENT_INTERVAL: Duration = Duration::from_secs(60);

impl Messaging {
    /// A live member does not answer requests for its digest. Tries a stream to it.
    pub(in crate::engine) fn probe_link(&mut self, net: &mut NetContext<'_>, peer: ReplicaId) {
        let now = net.cx.now.instant;
        let rests =
            self.links.last_probe_at.get(&peer).is_some_and(|looked| now.since(*looked) < DIRECT_LINK_RETRY_BACKOFF.1);
        if rests || self.links.is_broken(peer) || !self.mark_link_broken(net, peer) {
            return;
        }
        self.links.last_probe_at.insert(peer, now);
        if let Some(broken) = self.links.broken.get_mut(&peer) {
            broken.retry_at = now;
        }
    }

    /// Checks the streams on which nothing arrives, and the links that are broken.
    pub(in crate::engine) fn check_links(&mut self, net: &mut NetContext<'_>) {
        self.check_connect_timeouts(net);
        self.check_silent_streams(net);
        let now = net.cx.now.instant;
        let peers: Vec<ReplicaId> = self.links.broken.keys().copied().collect();
        for peer in peers {
            if net.members.live_roster_peers().contains(&peer) {
                self.poll_broken_link(net, peer);
            } else {
                self.forget_broken_link(net.cx, peer);
            }
        }
        self.links.last_event_at.retain(|_, told| now.since(*told) < MIN_BROKEN_LINK_EVENT_INTERVAL);
        self.links.last_probe_at.retain(|_, looked| now.since(*looked) < DIRECT_LINK_RETRY_BACKOFF.1);
        if !self.links.broken.is_empty() || self.queues.is_awaiting_any_peer() {
            self.schedule_link_check(net.cx);
        }
    }

    fn poll_broken_link(&mut self, net: &mut NetContext<'_>, peer: ReplicaId) {
        let now = net.cx.now.instant;
        let silence = link_silence_timeout(net.cx);
        let is_alive = net.members.is_alive_and_unsuspected(peer);
        let Some(broken) = self.links.broken.get_mut(&peer) else { return };
        let over = broken.relay;
        if let Some(relay) = over
            && !net.members.live_roster_peers().contains(&relay)
        {
            self.replace_relay_for_peer(net, peer, relay);
        } else if over.is_none() && now < broken.search_until && now >= broken.next_query_at {
            self.send_relay_queries(net, peer);
        } else if over.is_none() && now >= broken.search_until && !broken.waiting.is_empty() {
            self.on_relay_search_failed(net.cx, peer);
        }
        let Some(broken) = self.links.broken.get_mut(&peer) else { return };
        if !broken.is_reported
            && is_alive
            && now.since(broken.since) >= silence
            && !self.links.last_event_at.contains_key(&peer)
        {
            broken.is_reported = true;
            let over = broken.relay;
            self.links.last_event_at.insert(peer, now);
            let over = over.and_then(|relay| net.members.node_id_of_replica(relay));
            if let Some(to) = net.members.node_id_of_replica(peer) {
                let from = net.members.swim.identity().node.clone();
                net.cx.emit_event(Event::LinkBroken { from, to, replica: peer, over });
            }
        }
        self.retry_direct_link(net, peer);
    }

    /// Tries the direct link again when that is due.
    fn retry_direct_link(&mut self, net: &mut NetContext<'_>, peer: ReplicaId) {
        let now = net.cx.now.instant;
        let Some(broken) = self.links.broken.get_mut(&peer).filter(|broken| now >= broken.retry_at) else { return };
        broken.retry_at = now + broken.retry_backoff.next_pause();
        let is_opening = self.queues.links.get(&peer).is_some_and(|link| link.outgoing.is_some());
        if !is_opening && let Some(address) = net.members.address_of(peer) {
            let stream = net.open_stream(peer, address, StreamPurpose::Messaging);
            self.queues.on_stream_opening(now, peer, stream);
        }
    }

    /// If a stream takes too long to open, the messages that wait for it go over a relay.
    fn check_connect_timeouts(&mut self, net: &mut NetContext<'_>) {
        let (now, timeout) = (net.cx.now.instant, link_silence_timeout(net.cx) / 2);
        let waits = net.streams.open.values().filter(|state| {
            let opens = matches!(state.phase, StreamPhase::Connecting | StreamPhase::AwaitingWelcome);
            opens
                && state.outgoing
                && state.purpose == StreamPurpose::Messaging
                && now.since(state.last_activity_at) >= timeout
        });
        let waits: Vec<ReplicaId> = waits.filter_map(|state| state.peer).collect();
        for peer in waits {
            if self.queues.has_queued(peer) && self.mark_link_broken(net, peer) {
                let messages = self.queues.take_direct_messages(peer);
                self.reroute_via_relay(net, peer, messages);
            }
        }
    }

    /// Handles streams on which something was sent and nothing arrived since. The peer is first pinged, then the
    /// stream is closed.
    fn check_silent_streams(&mut self, net: &mut NetContext<'_>) {
        let (now, silence) = (net.cx.now.instant, link_silence_timeout(net.cx));
        let [ask, give_up] = self.queues.poll_silent_streams(now, silence);
        for (peer, _) in ask {
            self.send_relay_notice(net.cx, peer, MessageHeader::Ping);
        }
        for (peer, stream) in give_up {
            if net.members.is_alive_and_unsuspected(peer) && self.mark_link_broken(net, peer) {
                self.close_stream(net, stream);
            }
        }
    }
}
