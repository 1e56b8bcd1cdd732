//! Counters of an engine.

use serde::{Deserialize, Serialize};

use crate::encryption::SealStats;
use crate::engine::api::cast_drops::CastDrops;
use crate::engine::protocol::message::kind;
use crate::wire;

/// A node's protocol counters since startup, as returned by [`Cluster::stats`](crate::Cluster::stats).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EngineStats {
    /// Datagrams and TCP frames that failed to decode, and TCP connections closed for that reason.
    pub malformed: u64,
    /// Datagrams received from nodes of another cluster.
    pub foreign_cluster: u64,
    /// Datagrams and TCP frames received with a protocol version that this node does not support.
    pub other_protocol: u64,
    /// Messages received from senders that are not in the cluster's member list or the failure detector's.
    pub outside_roster: u64,
    /// Datagrams that the rate limiter dropped, because their sender, or all non-members together, sent too many.
    pub over_rate: u64,
    /// Datagrams that were not sent to an unverified address (one that has not answered this node), for one of these
    /// reasons:
    ///
    /// - The datagram was longer than the datagram that triggered it.
    /// - The address is known only from a datagram, and is outside the cluster's subnets.
    /// - The address is multicast, broadcast or unspecified, or its port is 0.
    pub answers_withheld: u64,
    /// UDP datagrams that this node sent.
    pub datagrams_sent: u64,
    /// Bytes sent in datagrams, excluding IP and UDP headers.
    pub datagram_bytes: u64,
    /// The part of `datagram_bytes` sent by the SWIM membership protocol.
    pub swim_bytes: u64,
    /// The part of `datagram_bytes` sent in datagrams that carry table rows.
    pub row_bytes: u64,
    /// Bytes sent over TCP connections, excluding TCP headers.
    pub stream_bytes: u64,
    /// Messages that were not sent because they did not fit in a datagram.
    pub oversized: u64,
    /// Received rows that were rejected because they were invalid or exceeded a limit, or because the node that wrote
    /// them was not allowed to.
    pub rows_refused: u64,
    /// Removed rows that reappeared after their tombstones had been garbage collected.
    pub resurrected: u64,
    /// Received batches of rows whose timestamps were too far ahead of [cluster time](crate::Cluster::now).
    pub ahead: u64,
    /// Anti-entropy repair sessions that this node started.
    pub pulls: u64,
    /// The repair sessions among `pulls` that compared tables by hash bucket.
    pub bucket_pulls: u64,
    /// How often this node stopped pushing rows to a peer that could not keep up. Anti-entropy repair delivers the
    /// missed rows.
    pub pushes_given_up: u64,
    /// How often this node found that its network link to a live member was broken.
    pub links_broken: u64,
    /// Application messages that this node sent through a relay, because the direct link was broken.
    pub sent_over_relays: u64,
    /// Application messages that this node relayed between two other members.
    pub relayed: u64,
    /// Bytes of the application messages that this node relayed between two other members.
    pub relayed_bytes: u64,
    /// Application messages that this node refused to relay, because they were too many or too large, or because this
    /// node could not reach the receiver either.
    pub relays_refused: u64,
    /// Datagrams that the operating system reported as undeliverable.
    pub unreachable: u64,
    /// This node's own writes to unisono's internal tables that its local store rejected.
    pub own_writes_refused: u64,
    /// Datagrams and TCP connections from or to an unexpected process, and datagrams that this node received from
    /// itself.
    pub misdirected: u64,
    /// Messages that arrived too late: digests overtaken by a newer digest, replies to expired pings, and frames on
    /// closed TCP connections.
    pub late: u64,
    /// Received rows that were dropped because the node that wrote them is not a member: it was removed from the
    /// cluster, or did not finish joining in time.
    pub rows_of_unknown: u64,
    /// Pushed rows (by UDP or TCP) that were rejected because they would have created another table while this node
    /// holds 128 or more tables that it does not have open. If a member holds such a row, anti-entropy repair delivers
    /// it.
    pub tables_refused: u64,
    /// Rows pushed by a peer that were left to anti-entropy repair because their internal table, such as the role
    /// table, already has 65,536 rows.
    pub system_rows_refused: u64,
    /// Rows pushed by a peer that were left to anti-entropy repair because they would have added another gap to the
    /// sequence numbers of the writes that this node has seen, which already have 32,768 gaps.
    pub gaps_refused: u64,
    /// Rows pushed by a peer that were left to anti-entropy repair because their conflict-resolution timestamp is
    /// centuries ahead, so that later writes might be unable to overwrite them.
    pub ranks_refused: u64,
    /// Datagrams with member list changes that were left to anti-entropy repair, because more than 256 arrived per
    /// second, or because many newly added members have not answered this node.
    pub roster_changes_refused: u64,
    /// SWIM membership updates that were dropped because the member list was full.
    pub records_dropped: u64,
    /// TCP connections that this node rejected after their handshake message.
    pub hellos_refused: u64,
    /// TCP connections that were closed because expected data did not arrive.
    pub streams_silent: u64,
    /// How often this node lengthened its timeouts, because members of a large cluster responded late or its own timers
    /// fired late. If the counter keeps rising, the hosts or the network are overloaded, or the timing preset is too
    /// fast for the network.
    pub backoffs: u64,
    /// Counters of encrypted and rejected traffic. The other counters measure plaintext bytes; encryption adds about 60
    /// bytes to each datagram.
    pub seal: SealStats,
    /// Casts to roles and servers that this node dropped after sending them had returned `Ok`.
    #[serde(default)]
    pub casts_dropped: CastDrops,
}

impl EngineStats {
    pub(in crate::engine) fn count_sent_datagram(&mut self, datagram: &[u8]) {
        let bytes = datagram.len() as u64;
        self.datagrams_sent += 1;
        self.datagram_bytes += bytes;
        match wire::datagram_kind(datagram) {
            Ok(kind::SWIM) => self.swim_bytes += bytes,
            Ok(kind::ROWS | kind::REPORTS) => self.row_bytes += bytes,
            _ => {}
        }
    }
}
