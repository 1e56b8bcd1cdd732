//! The messages of the doctor. Datagrams and frames have one layout: envelope, length, message, padding.

use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::id::{NodeId, ReplicaId};
use crate::time::Instant;

/// A message of the doctor. No answer in a datagram is longer than its question.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum DoctorMessage {
    /// Is there a node, of any cluster? The only datagram that goes to an address that is not validated.
    Ping(u64),
    /// The answer to a ping, with its nonce. With 0, the answer to a beacon of a doctor.
    Pong(u64),
    /// Asks for a report of the same length, by datagram or on the same stream.
    Question(DoctorProbeRequest),
    /// The answer to a question.
    Report(DoctorProbeResponse),
    /// Goes to the advertised address of a doctor that asked for it, with the number of the question.
    Callback(u64),
    /// The answer to a question on a stream from another cluster: the name of this one.
    ClusterName(String),
    /// One step in the measurement of a round trip between two members.
    RoundTrip(RttMeasurementEndpoints, RttMeasurementStep),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct DoctorProbeRequest {
    /// Random, and the same for all questions of one probe report to one address.
    pub(in crate::engine) number: u64,
    pub(in crate::engine) sent: Instant,
    /// The name and the advertised address of the sender.
    pub(in crate::engine) node: NodeId,
    pub(in crate::engine) address: SocketAddr,
    /// Whether the sender asks for callbacks. Counts only on a stream.
    pub(in crate::engine) call_back: bool,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct DoctorProbeResponse {
    /// As in the question.
    pub(in crate::engine) number: u64,
    pub(in crate::engine) sent: Instant,
    /// The name, the advertised address and the wall clock of the sender.
    pub(in crate::engine) node: NodeId,
    pub(in crate::engine) address: SocketAddr,
    pub(in crate::engine) wall_ms: u64,
    /// The source address of the question.
    pub(in crate::engine) source: SocketAddr,
    /// The length of the longest datagram that arrived with this number.
    pub(in crate::engine) longest_datagram: u16,
    /// Whether a beacon of the doctor arrived.
    pub(in crate::engine) heard_beacon: bool,
    /// The state of the callback stream to the doctor.
    pub(in crate::engine) callback_stream: StreamConnectResult,
    /// The address of the member that holds the name in the question.
    pub(in crate::engine) name_holder: Option<SocketAddr>,
}

/// The result of an attempt to open a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) enum StreamConnectResult {
    #[default]
    Untried,
    Pending,
    Opened,
    Refused,
    Silent,
}

/// `asker` wants to know the round trip from `from` to `to`. Only the asker keeps state.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct RttMeasurementEndpoints {
    pub(in crate::engine) number: u64,
    pub(in crate::engine) asker: ReplicaId,
    pub(in crate::engine) from: ReplicaId,
    pub(in crate::engine) to: ReplicaId,
}

/// The steps of a round trip, in order. Times are by the clock of `from`.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum RttMeasurementStep {
    Start,
    Out(Instant),
    Back(Instant),
    Elapsed(Duration),
}
