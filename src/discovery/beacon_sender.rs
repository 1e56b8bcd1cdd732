//! The senders of beacons: other nodes, and this node's own identity.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use tokio::sync::{mpsc, watch};

use crate::encryption::KeySet;
use crate::id::ReplicaId;

/// The sender of a beacon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum BeaconOrigin {
    /// A node of this cluster.
    Member {
        address: SocketAddr,
        /// The replica id of the sender. A replica that is already known needs no announcement.
        replica: ReplicaId,
    },
    /// A node of another cluster.
    OtherCluster {
        address: SocketAddr,
        /// The hash of the name of its cluster.
        cluster: u64,
    },
    /// A node whose beacon has an unsupported version or is refused for its key, with the whole datagram.
    Unreadable { from: SocketAddr, bytes: Bytes },
}

/// Counters of discovery beacons, the datagrams by which nodes announce themselves, since the node started.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct BeaconCounts {
    /// The number of beacons sent; a beacon sent to several addresses counts once. All of a node's strategies also use
    /// this counter to encrypt their beacons, so it must never decrease.
    pub sent: AtomicU64,
    /// The number of beacons received from other nodes of this cluster.
    pub heard: AtomicU64,
    /// The number of received datagrams that were not valid beacons.
    pub malformed: AtomicU64,
    /// The number of datagrams received from outside the subnet.
    pub outside: AtomicU64,
    /// The number of beacons received from other clusters.
    pub foreign: AtomicU64,
}

/// The identity in a node's beacons, and the channel for the beacons of other nodes.
#[derive(Clone, Debug)]
pub(crate) struct BeaconIdentity {
    /// The hash of the name of its cluster.
    pub(crate) cluster: u64,
    /// The node's replica id, so that it ignores its own beacons.
    pub(crate) replica: ReplicaId,
    /// The seed of the jitter between beacons. Two nodes with the same seed only send at the same times.
    pub(crate) seed: u64,
    pub(crate) keys: watch::Receiver<KeySet>,
    pub(crate) counts: Arc<BeaconCounts>,
    /// Receives the senders of beacons. If `None`, their addresses are reported through
    /// [`StrategyContext::found`](super::StrategyContext::found).
    pub(crate) received_beacons: Option<mpsc::Sender<BeaconOrigin>>,
}
