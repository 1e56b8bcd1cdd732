//! Reports a node whose datagrams arrive, and which answers none of the streams that are to join it.
//!
//! Without a stream, a joining node is not admitted and two islands do not merge. Each side then runs all roles.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::transport::foreign_clusters::FOREIGN_CLUSTER_EVENT_INTERVAL;
use crate::engine::{Event, JoinObstacle};
use crate::id::ReplicaId;
use crate::time::{Instant, Throttle};

/// Maximum number of nodes whose streams are counted.
const MAX_PEERS_WITH_UNANSWERED_STREAMS: usize = 64;

/// A node is reported after this many streams in a row without an answer, if it has sent a datagram this long after the
/// first one. A process that has ended sends none.
const MIN_UNANSWERED_STREAMS: u32 = 2;
const UNANSWERED_STREAMS_EVENT_DELAY: Duration = Duration::from_secs(3);

/// The count begins anew after this time without a stream.
const UNANSWERED_STREAMS_TTL: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(in crate::engine) struct UnansweredStreams {
    peers: BTreeMap<ReplicaId, StreamAttempts>,
    event_throttle: Throttle<SocketAddr>,
}

#[derive(Debug)]
struct StreamAttempts {
    count: u32,
    first_at: Instant,
    last_at: Instant,
}

impl UnansweredStreams {
    /// This node opens a stream to join `peer`, or to merge with its island.
    pub(super) fn on_attempt(&mut self, cx: &mut Context, members: &Members, peer: ReplicaId, address: SocketAddr) {
        let now = cx.now.instant;
        self.peers.retain(|_, attempts| now.since(attempts.last_at) < UNANSWERED_STREAMS_TTL);
        if self.peers.len() >= MAX_PEERS_WITH_UNANSWERED_STREAMS && !self.peers.contains_key(&peer) {
            return;
        }
        let attempts = self.peers.entry(peer).or_insert(StreamAttempts { count: 0, first_at: now, last_at: now });
        if attempts.count >= MIN_UNANSWERED_STREAMS
            && members.swim.last_heard_from(peer) >= Some(attempts.first_at + UNANSWERED_STREAMS_EVENT_DELAY)
            && self.event_throttle.try_report(now, address, FOREIGN_CLUSTER_EVENT_INTERVAL)
        {
            cx.emit_event(Event::CannotJoin { address, why: JoinObstacle::StreamsUnanswered { port: address.port() } });
        }
        (attempts.count, attempts.last_at) = (attempts.count.saturating_add(1), now);
    }

    /// `peer` has answered on a stream that this node opened, if only with a refusal.
    pub(in crate::engine) fn on_answer(&mut self, peer: ReplicaId) {
        self.peers.remove(&peer);
    }
}
