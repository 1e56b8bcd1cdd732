//! Counters of an engine.

use serde::{Deserialize, Serialize};

use crate::encryption::SealStats;
use crate::engine::api::cast_drops::CastDrops;
use crate::engine::protocol::message::kind;
use crate::wire;

/// Counters of an engine since its start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EngineStats {
    /// Datagrams and frames that did not decode, and streams closed for that reason.
    pub malformed: u64,
    /// Datagrams of another cluster.
    pub foreign_cluster: u64,
    /// Datagrams and frames of a protocol version that this node does not speak.
    pub other_protocol: u64,
    /// Messages of senders outside the roster or the member list.
    pub outside_roster: u64,
    /// Datagrams that the rate limiter dropped: their sender, or all unverified senders together, sent too many.
    pub over_rate: u64,
    /// Datagrams that were not sent to an unproved address, for one of three reasons. They were longer than the
    /// datagram that caused them. Only a datagram named the address, and it is outside the subnets of the cluster. Or
    /// no single process can receive there: the address is multicast, broadcast or unspecified, or its port is 0.
    pub answers_withheld: u64,
    /// Datagrams sent.
    pub datagrams_sent: u64,
    /// Their bytes, without the headers of IP and UDP.
    pub datagram_bytes: u64,
    /// Of these, the bytes of membership datagrams.
    pub swim_bytes: u64,
    /// Of these, the bytes of datagrams that carry rows.
    pub row_bytes: u64,
    /// Bytes sent over streams, without the headers of TCP.
    pub stream_bytes: u64,
    /// Messages that were not sent, because they did not fit a datagram.
    pub oversized: u64,
    /// Rows that were refused: out of bounds, or from an author that may not write them.
    pub rows_refused: u64,
    /// Rows that came back after their tombstones had been collected.
    pub resurrected: u64,
    /// Batches with stamps too far ahead of estimated time.
    pub ahead: u64,
    /// Repair sessions started by this node.
    pub pulls: u64,
    /// Of these, the sessions that compared buckets.
    pub bucket_pulls: u64,
    /// Peers that did not keep up with pushed rows. Repair sessions bring them what they miss.
    pub pushes_given_up: u64,
    /// Links found broken although the other member lives.
    pub links_broken: u64,
    /// Application messages of this node sent over a relay, because the direct link was broken.
    pub sent_over_relays: u64,
    /// Application messages that this node relayed between two other members.
    pub relayed: u64,
    /// Their bytes.
    pub relayed_bytes: u64,
    /// Application messages that this node refused to relay: too many, too large, or it did not
    /// reach the receiver either.
    pub relays_refused: u64,
    /// Datagrams that the operating system reported as not delivered.
    pub unreachable: u64,
    /// System rows of this node that its store refused.
    pub own_writes_refused: u64,
    /// Datagrams and streams of or for another process than the expected one, and own datagrams that came back.
    pub misdirected: u64,
    /// Digests that a newer one overtook, answers to forgotten pings, and frames on streams that were closed before.
    pub late: u64,
    /// Rows that were dropped because their author is no member: it was forgotten, or was not admitted in time.
    pub rows_of_unknown: u64,
    /// Rows from datagrams and push streams that were left to repair because they would have created one more table,
    /// and this node has 128 or more that it does not use. If a member holds such a row, a repair session brings it.
    pub tables_refused: u64,
    /// The same for one more row in a table of the system, such as that of the roles, which has 65,536 rows.
    pub system_rows_refused: u64,
    /// The same for one more gap in the known writes, which have 32,768.
    pub gaps_refused: u64,
    /// The same for a rank that is centuries ahead, so that later writes might not be able to win over it.
    pub ranks_refused: u64,
    /// Datagrams with changes of the roster that were left to repair: there were more than 256 a second, or many
    /// admitted replicas have not answered this node.
    pub roster_changes_refused: u64,
    /// Records of members that were dropped because the member list was full.
    pub records_dropped: u64,
    /// Streams that this node refused after their hello.
    pub hellos_refused: u64,
    /// Streams that were closed because data was due and nothing arrived.
    pub streams_silent: u64,
    /// How often this node lengthened its timers, because members of a large cluster or its own timers were late. If
    /// this keeps rising, hosts or network are overloaded, or the preset is too fast for the network.
    pub backoffs: u64,
    /// What was sealed and refused. The other counters are of plain bytes: a key adds about 60 to each datagram.
    pub seal: SealStats,
    /// Casts to roles and servers that had returned `Ok`, and that this node dropped.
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
