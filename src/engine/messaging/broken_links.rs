//! Broken links between live members: detected, bypassed over a relay, tried again, and reported.
//!
//! ```text
//!   a stream does not open, or nothing comes back on it, and the other end is Alive
//!     └─▶ broken ── ask other members ──▶ relay found ── a direct stream opens ─▶ as before
//!            │                                └ direct link tried after 1, 2, 4 … 30 s, and when a digest is answered
//!            └ no member reaches it: waiting messages are returned
//! ```
//!
//! This costs nothing while no link fails: the application's own messages test a link. A member offers itself as a
//! relay only if the other end answered it recently, so both of its links work in both directions. Members that are
//! Suspect or Down are not handled here: then the member may have failed, not the link, and membership decides.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::engine::api::app_message::{AppMessage, MessageEvent, Unsent};
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::messaging::Messaging;
use crate::engine::messaging::relay::RelayTokenBucket;
use crate::engine::net_context::NetContext;
use crate::engine::timers::EngineTimer;
use crate::engine::{Event, MemberLag, Output};
use crate::id::ReplicaId;
use crate::time::{ExponentialBackoff, Instant};

/// How long a search for a relay takes before the waiting messages are returned. Also the pause before the next search.
pub(super) const RELAY_SEARCH_TIMEOUT: Duration = Duration::from_secs(1);

/// The backoff between two attempts to open a direct stream: its minimum and its maximum.
pub(super) const DIRECT_LINK_RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// Maximum number of messages, and of their bytes, that wait until a relay is found. Further ones return to their
/// sender.
const MAX_MESSAGES_AWAITING_RELAY: usize = 1_024;
const MAX_BYTES_AWAITING_RELAY: usize = 4 << 20;

/// The broken links of this node, and the limit of what it relays for other members.
#[derive(Debug, Default)]
pub(in crate::engine) struct BrokenLinksAndRelayLimit {
    pub(super) broken: BTreeMap<ReplicaId, BrokenLink>,
    /// When the last event about a link was emitted.
    pub(super) last_event_at: BTreeMap<ReplicaId, Instant>,
    /// When a link was last checked because a digest was not answered.
    pub(super) last_probe_at: BTreeMap<ReplicaId, Instant>,
    pub(in crate::engine) passing: RelayTokenBucket,
}

#[derive(Debug)]
pub(super) struct BrokenLink {
    pub(super) since: Instant,
    /// The relay, if one was found.
    pub(super) relay: Option<ReplicaId>,
    /// Members that were tried as a relay, and could not reach the other end either.
    pub(super) failed_relays: BTreeSet<ReplicaId>,
    pub(super) search_until: Instant,
    pub(super) next_query_at: Instant,
    pub(super) waiting: VecDeque<AppMessage>,
    pub(super) waiting_bytes: usize,
    pub(super) retry_at: Instant,
    pub(super) retry_backoff: ExponentialBackoff,
    pub(super) is_reported: bool,
}

impl BrokenLink {
    pub(super) fn new(now: Instant) -> Self {
        let mut retry_backoff = ExponentialBackoff::new(DIRECT_LINK_RETRY_BACKOFF.0, DIRECT_LINK_RETRY_BACKOFF.1);
        Self {
            since: now,
            relay: None,
            failed_relays: BTreeSet::new(),
            search_until: now,
            next_query_at: now,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            retry_at: now + retry_backoff.next_pause(),
            retry_backoff,
            is_reported: false,
        }
    }

    pub(super) fn queue_until_relay_found(&mut self, message: AppMessage) -> Result<(), Unsent> {
        let bytes = self.waiting_bytes + message.bytes.len();
        if self.waiting.len() >= MAX_MESSAGES_AWAITING_RELAY || bytes > MAX_BYTES_AWAITING_RELAY {
            return Err(Unsent::Full);
        }
        self.waiting_bytes = bytes;
        self.waiting.push_back(message);
        Ok(())
    }

    pub(super) fn take_waiting_messages(&mut self) -> VecDeque<AppMessage> {
        self.waiting_bytes = 0;
        std::mem::take(&mut self.waiting)
    }
}

impl BrokenLinksAndRelayLimit {
    pub(in crate::engine) fn is_broken(&self, peer: ReplicaId) -> bool {
        self.broken.contains_key(&peer)
    }
}

/// How long the other end may be silent before the link counts as broken. A dead member would be Down by then.
pub(super) fn link_silence_timeout(cx: &Context) -> Duration {
    cx.config.timing.membership.suspicion
}

impl Messaging {
    /// Schedules a check of the links, unless one is scheduled already.
    pub(in crate::engine) fn schedule_link_check(&mut self, cx: &mut Context) {
        if !cx.timers.is_set(EngineTimer::LinkCheck) {
            let pause = (link_silence_timeout(cx) / 8).clamp(Duration::from_millis(50), Duration::from_millis(250));
            cx.timers.set(EngineTimer::LinkCheck, cx.now.instant + pause);
        }
    }

    /// The link to a member carries nothing. Returns whether messages for the member go over a relay.
    pub(in crate::engine) fn mark_link_broken(&mut self, net: &mut NetContext<'_>, peer: ReplicaId) -> bool {
        if self.links.is_broken(peer) {
            return true;
        }
        if !net.members.is_alive_and_unsuspected(peer) || net.cx.has_left_or_been_replaced() {
            return false;
        }
        net.cx.stats.links_broken += 1;
        self.links.broken.insert(peer, BrokenLink::new(net.cx.now.instant));
        self.replace_relay_for_all_peers(net, peer);
        self.start_relay_search(net, peer);
        self.schedule_link_check(net.cx);
        true
    }

    /// Whether messages for a member go over a relay, or wait until one is found. If a search found none,
    /// messages are sent directly until the next search.
    pub(in crate::engine) fn should_use_relay(&self, cx: &Context, peer: ReplicaId) -> bool {
        let searches = |until: Instant| cx.now.instant < until || cx.now.instant >= until + RELAY_SEARCH_TIMEOUT;
        self.links.broken.get(&peer).is_some_and(|broken| broken.relay.is_some() || searches(broken.search_until))
    }

    /// Sends a message to a member whose link is broken.
    pub(in crate::engine) fn send_or_await_relay(
        &mut self,
        net: &mut NetContext<'_>,
        message: AppMessage,
    ) -> Result<(), Unsent> {
        let (now, to) = (net.cx.now.instant, message.to);
        let Some(broken) = self.links.broken.get_mut(&to) else { return Err(Unsent::NotReachable) };
        if let Some(relay) = broken.relay {
            return self.send_via_relay(net, relay, message);
        }
        if now >= broken.search_until + RELAY_SEARCH_TIMEOUT {
            broken.queue_until_relay_found(message)?;
            broken.failed_relays.clear();
            self.start_relay_search(net, to);
            return Ok(());
        }
        if now >= broken.search_until { Err(Unsent::NotReachable) } else { broken.queue_until_relay_found(message) }
    }

    /// Sends messages over a relay that were about to go directly. Those that cannot be sent are returned.
    pub(in crate::engine) fn reroute_via_relay(
        &mut self,
        net: &mut NetContext<'_>,
        peer: ReplicaId,
        messages: impl IntoIterator<Item = AppMessage>,
    ) {
        for message in messages {
            let numbers = vec![message.number];
            if let Err(why) = self.send_or_await_relay(net, message) {
                net.cx.outputs.push_back(Output::Messaging(MessageEvent::Returned { to: peer, numbers, why }));
            }
        }
    }

    pub(in crate::engine) fn report_messages_unsent(
        &mut self,
        cx: &mut Context,
        to: ReplicaId,
        messages: impl IntoIterator<Item = AppMessage>,
        why: Unsent,
    ) {
        let numbers: Vec<u64> = messages.into_iter().map(|message| message.number).collect();
        if !numbers.is_empty() {
            cx.outputs.push_back(Output::Messaging(MessageEvent::Returned { to, numbers, why }));
        }
    }

    /// Something arrived over the direct link.
    pub(in crate::engine) fn on_direct_link_alive(&mut self, net: &mut NetContext<'_>, peer: ReplicaId) {
        let Some(mut broken) = self.links.broken.remove(&peer) else { return };
        if broken.is_reported {
            let lasted = net.cx.now.instant.since(broken.since);
            let (from, to) = (net.members.swim.identity().node.clone(), net.members.node_id_of_replica(peer));
            if let Some(to) = to {
                net.cx.emit_event(Event::LinkRestored { from, to, replica: peer, lasted });
            }
        }
        let waiting = broken.take_waiting_messages();
        self.send_messages(net, waiting.into());
    }

    /// The member is gone: nothing is sent to it any more, directly or over a relay.
    pub(in crate::engine) fn forget_broken_link(&mut self, cx: &mut Context, peer: ReplicaId) {
        if let Some(mut broken) = self.links.broken.remove(&peer) {
            let waiting = broken.take_waiting_messages();
            self.report_messages_unsent(cx, peer, waiting, Unsent::NoMember);
        }
        self.links.last_event_at.remove(&peer);
        self.links.last_probe_at.remove(&peer);
    }

    /// The member answered a digest, so the direct link may work again.
    pub(in crate::engine) fn on_digest_answered(&mut self, cx: &Context, peer: ReplicaId) {
        let soon = cx.now.instant + DIRECT_LINK_RETRY_BACKOFF.0;
        if let Some(broken) = self.links.broken.get_mut(&peer).filter(|broken| broken.retry_at > soon) {
            broken.retry_at = soon;
        }
    }

    /// Why a live member does not answer, if its link is broken.
    pub(in crate::engine) fn broken_link_wait_reason(&self, members: &Members, peer: ReplicaId) -> Option<MemberLag> {
        let broken = self.links.broken.get(&peer).filter(|_| members.is_alive_and_unsuspected(peer))?;
        let over = broken.relay.and_then(|relay| members.node_id_of_replica(relay));
        Some(MemberLag::LinkBroken {
            from: members.swim.identity().node.clone(),
            to: members.node_id_of_replica(peer)?,
            over,
        })
    }
}
