//! What the router and `leave` need of topics, which are a later part.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;

use crate::id::ReplicaId;

/// The topics of a node. The event loop calls all methods but `flush`, so they must not block.
pub(in crate::cluster) trait TopicTransport: Any + Send + Sync {
    /// A packet arrived. It comes without the header of its application message.
    fn on_packet(&self, from: ReplicaId, packet: &[u8]);
    /// Hands over the application messages that are due. Topics detect and repair their loss.
    fn send_packets(&self, send: &mut dyn FnMut(ReplicaId, Bytes));
    /// The node is about to leave. Completes when its peers have what it has published.
    fn flush(self: Arc<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>>;
    /// The node is gone.
    fn close(&self);
}
