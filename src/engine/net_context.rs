//! What a part needs to talk to other nodes, borrowed from the engine as one value.

use std::net::SocketAddr;

use crate::engine::StreamId;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::message::{DatagramMessage, StreamPurpose};
use crate::engine::transport::Transport;
use crate::engine::transport::stream_table::StreamTable;
use crate::id::ReplicaId;

/// The [`Context`], the members, and the two ways to reach them: datagrams and streams.
pub(in crate::engine) struct NetContext<'a> {
    pub(in crate::engine) cx: &'a mut Context,
    pub(in crate::engine) members: &'a mut Members,
    pub(in crate::engine) transport: &'a mut Transport,
    pub(in crate::engine) streams: &'a mut StreamTable,
}

/// Borrows the [`NetContext`] of an engine. A method would borrow the whole engine, also the part that is to be called.
macro_rules! net {
    ($engine:expr) => {
        &mut $crate::engine::net_context::NetContext {
            cx: &mut $engine.cx,
            members: &mut $engine.members,
            transport: &mut $engine.transport,
            streams: &mut $engine.streams,
        }
    };
}
pub(in crate::engine) use net;

impl NetContext<'_> {
    /// Sends a message to a member, if its address is known.
    pub(in crate::engine) fn send_to_member(&mut self, to: ReplicaId, message: &DatagramMessage) {
        self.transport.send_to_member(self.cx, self.members, to, message);
    }

    /// Sends a message to an address.
    pub(in crate::engine) fn send_to_address(&mut self, address: SocketAddr, message: &DatagramMessage) {
        self.transport.send_to_address(self.cx, self.members, address, message);
    }

    /// Sends a message to all members of a small cluster, or to a few members of a large one.
    pub(in crate::engine) fn broadcast(&mut self, message: &DatagramMessage, except: Option<ReplicaId>) {
        self.transport.broadcast(self.cx, self.members, message, except);
    }

    /// Opens a stream to `peer`, for anything but a session that compares buckets.
    pub(in crate::engine) fn open_stream(
        &mut self,
        peer: ReplicaId,
        address: SocketAddr,
        purpose: StreamPurpose,
    ) -> StreamId {
        self.streams.open_stream(self.cx, self.members, peer, address, purpose)
    }
}
