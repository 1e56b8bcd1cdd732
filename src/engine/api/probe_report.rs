//! What the doctor has observed. The caller draws the conclusions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::Event;
use crate::engine::protocol::probe::StreamConnectResult;
use crate::id::{NodeId, ReplicaId};
use crate::wire::{ENCRYPTION_OVERHEAD_BYTES, MAX_DATAGRAM_BYTES};

/// The result of [`Command::Examine`](crate::engine::Command::Examine).
#[doc(alias = "diagnostics")]
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ProbeReport {
    pub(crate) paths: BTreeMap<SocketAddr, NetworkPathProbeResults>,
    /// How many members were left out, because there are too many.
    pub(crate) skipped: usize,
    /// How long this node waits for the answer to a probe of membership.
    #[serde(skip)]
    pub(crate) probe_timeout: Duration,
    /// Recent events about refused keys and names. The [`EngineEncryptionLayer`](crate::engine::EngineEncryptionLayer)
    /// adds them.
    pub(crate) refusals: Vec<Event>,
}

/// Why an address is examined. Later variants are more credible.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub(crate) enum ExaminedAddressOrigin {
    /// A datagram or a member named it lately. The process may have ended since.
    #[default]
    ReportedByPeer,
    /// A strategy found it.
    Discovered,
    /// A process has given it as its own during the probe report.
    Advertised,
    Member,
}

/// What was observed on the path to one address. Lengths are bytes before sealing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NetworkPathProbeResults {
    pub(crate) lead: ExaminedAddressOrigin,
    pub(crate) node: Option<NodeId>,
    /// The process of this cluster that has sent a report.
    pub(crate) replica: Option<ReplicaId>,
    /// Whether it advertises another address, which is examined in place of this one.
    pub(crate) is_alias: bool,
    /// Whether it is another process, and advertises the address of this node.
    #[serde(default)]
    pub(crate) has_same_address: bool,
    pub(crate) is_foreign: bool,
    pub(crate) cluster: Option<String>,
    /// How many rounds were answered in datagrams, and on the stream.
    pub(crate) datagram_rounds: u32,
    pub(crate) stream_rounds: u32,
    /// The longest datagram that arrived there, and the longest answer that arrived here.
    pub(crate) longest_out: usize,
    pub(crate) longest_back: usize,
    pub(crate) stream_out: StreamConnectResult,
    pub(crate) stream_back: StreamConnectResult,
    /// `stream_rounds` at the time when a long frame was sent that is still without an answer.
    pub(crate) long_frame_since: Option<u32>,
    pub(crate) long_frame_passed: bool,
    /// Whether a datagram to the advertised address of this node arrived.
    pub(crate) called_back: bool,
    /// The source address of this node, as seen there.
    pub(crate) seen_as: Option<SocketAddr>,
    pub(crate) heard_beacon: bool,
    /// The shortest round trip, and by how many milliseconds the clock there was ahead in it.
    pub(crate) clock: Option<(Duration, i64)>,
    /// Whether a handshake came from there, and whether datagrams to there are sealed. The encryption layer adds both.
    pub(crate) greeted: bool,
    pub(crate) sealed: bool,
}

impl NetworkPathProbeResults {
    /// The length of the longest probe. Sealed, it is the longest datagram that a node accepts.
    pub(crate) const MAX_PROBE_BYTES: usize = MAX_DATAGRAM_BYTES - ENCRYPTION_OVERHEAD_BYTES;

    /// Whether all probes have passed. If `beacons` is set, a beacon must have arrived too.
    pub(crate) fn has_passed_all_probes(&self, beacons: bool) -> bool {
        let streams = self.long_frame_passed
            && matches!(self.stream_back, StreamConnectResult::Untried | StreamConnectResult::Opened);
        let datagrams = self.longest_back >= Self::MAX_PROBE_BYTES && self.called_back;
        streams && self.stream_rounds > 0 && datagrams && (self.heard_beacon || !beacons)
    }
}
