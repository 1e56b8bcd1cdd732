//! The receiver of the packets of topics. The router knows only their header.

use bytes::Bytes;

use crate::id::ReplicaId;

/// The topics of a node. The event loop calls all methods, so they must not block.
pub(crate) trait TopicTransport: Send + Sync {
    /// A packet arrived. It comes without the header of its application message.
    fn on_packet(&self, from: ReplicaId, packet: &[u8]);
    /// Hands over the application messages that are due. Topics detect and repair their loss.
    fn send_packets(&self, send: &mut dyn FnMut(ReplicaId, Bytes));
    /// The node is gone.
    fn close(&self);
}
