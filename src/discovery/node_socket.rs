//! The node's own UDP socket, which also sends beacons.

use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, RwLock};

use crate::util::sync::IgnorePoison as _;

/// The node's own UDP socket. It is replaced when the node moves to another address. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct NodeUdpSocket(Arc<RwLock<(Arc<UdpSocket>, SocketAddr)>>);

impl NodeUdpSocket {
    pub(crate) fn new(socket: Arc<UdpSocket>, bound: SocketAddr) -> Self {
        Self(Arc::new(RwLock::new((socket, bound))))
    }

    /// The socket, and where it is bound.
    pub(crate) fn get(&self) -> (Arc<UdpSocket>, SocketAddr) {
        self.0.read().ignore_poison().clone()
    }

    pub(crate) fn set(&self, socket: Arc<UdpSocket>, bound: SocketAddr) {
        *self.0.write().ignore_poison() = (socket, bound);
    }
}
