//! Sends datagrams: control messages and packets of SWIM. [`Transport::transmit`] is the only way out.
//!
//! ```text
//!   control messages, SWIM, rows ─▶ transmit ─┬─ a process has answered there ─────────────▶ sent
//!                                             ├─ no more bytes than the datagram that is
//!                                             │  being handled, to its sender or as pings ─▶ sent
//!                                             └─ otherwise ────────────────────────────────▶ withheld, counted
//! ```

use std::net::SocketAddr;

use bytes::Bytes;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::message::{DatagramMessage, kind};
use crate::engine::transport::Transport;
use crate::id::ReplicaId;
use crate::membership::SwimDatagram;
use crate::wire::{self, Envelope};

impl Transport {
    /// Answers the ping of a node in another cluster. The answer shows only that this is another
    /// cluster. Without it, the node would keep waiting at an address that is not meant for it.
    pub(in crate::engine) fn answer_foreign_cluster_ping(
        &mut self,
        cx: &mut Context,
        members: &Members,
        from: SocketAddr,
        envelope: Envelope,
        body: &[u8],
    ) {
        let asked = (envelope.kind == kind::MESSAGE).then(|| wire::decode(body));
        if let Some(Ok(DatagramMessage::Ping(number))) = asked
            && self.rate_limiter.allow_non_member_datagram(cx.now.instant, false)
        {
            self.send_to_address(cx, members, from, &DatagramMessage::Pong(number));
        }
    }

    /// Sends a message to a member, if its address is known.
    pub(in crate::engine) fn send_to_member(
        &mut self,
        cx: &mut Context,
        members: &Members,
        to: ReplicaId,
        message: &DatagramMessage,
    ) {
        if let Some(address) = members.address_of(to) {
            self.send_to_address(cx, members, address, message);
        }
    }

    pub(in crate::engine) fn send_to_address(
        &mut self,
        cx: &mut Context,
        members: &Members,
        address: SocketAddr,
        message: &DatagramMessage,
    ) {
        let Some(bytes) = encode_message(cx, message) else { return };
        let bytes = self.versions.encode_datagram_for_peer(address, bytes);
        self.transmit(cx, members, address, bytes, matches!(message, DatagramMessage::Ping(_)));
    }

    /// Sends a datagram of SWIM. If it announces this node, it is padded to the longest datagram that members
    /// send. A path that loses these is then noticed before the two nodes take each other for members.
    pub(in crate::engine) fn send_swim(&mut self, cx: &mut Context, members: &Members, to: SocketAddr, bytes: &[u8]) {
        let shorter = without_unadmitted_joiners(cx, members, bytes);
        let bytes = shorter.as_deref().unwrap_or(bytes);
        let mut datagram = cx.new_wire_envelope(kind::SWIM).begin_datagram();
        let announces = self.budget.has_no_inbound_datagram() && !members.is_live_address(to);
        wire::append_padded_body(&mut datagram, bytes, announces);
        let datagram = self.versions.encode_datagram_for_peer(to, datagram);
        self.transmit(cx, members, to, datagram, false);
    }

    /// Sends a datagram, unless its address is not validated and the [anti-amplification
    /// budget](super::amplification_budget) does not cover it.
    pub(in crate::engine) fn transmit(
        &mut self,
        cx: &mut Context,
        members: &Members,
        to: SocketAddr,
        bytes: Bytes,
        is_ping: bool,
    ) {
        // This node announces itself to Down members for as long as it lists them, but no datagram may cause that.
        let is_free = if self.budget.has_no_inbound_datagram() {
            self.was_ever_validated(cx, members, to)
        } else {
            self.is_address_validated(cx, members, to)
        };
        if is_free || self.budget.try_spend(to, bytes.len(), is_ping) {
            cx.transmit_datagram(to, bytes);
        } else {
            cx.stats.answers_withheld += 1;
        }
    }

    /// Sends a message to all members of a small cluster, or to a few members of a large one.
    pub(in crate::engine) fn broadcast(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        message: &DatagramMessage,
        except: Option<ReplicaId>,
    ) {
        let targets = members.broadcast_targets(cx, except);
        self.send_to_members(cx, members, &targets, message);
    }

    /// Sends a message to several members, and encodes it only once.
    pub(in crate::engine) fn send_to_members(
        &mut self,
        cx: &mut Context,
        members: &Members,
        targets: &[ReplicaId],
        message: &DatagramMessage,
    ) {
        let Some(datagram) = encode_message(cx, message) else { return };
        for address in targets.iter().filter_map(|target| members.address_of(*target)) {
            let bytes = self.versions.encode_datagram_for_peer(address, datagram.clone());
            self.transmit(cx, members, address, bytes, false);
        }
    }
}

/// A datagram of SWIM without the nodes that [`Members::is_hidden_until_admitted`], if it names any.
fn without_unadmitted_joiners(cx: &Context, members: &Members, bytes: &[u8]) -> Option<Vec<u8>> {
    let has_unadmitted = members.live_peers_incl_unadmitted().len() > members.live_roster_peers().len();
    if !cx.has_joined_or_founded_cluster() || !members.is_large_cluster() || !has_unadmitted {
        return None;
    }
    SwimDatagram::decode(bytes).ok()?.without_alive_records(|replica| members.is_hidden_until_admitted(replica))
}

/// The unfinished datagram with a message. `None` if it is too long, which is counted.
fn encode_message(cx: &mut Context, message: &DatagramMessage) -> Option<Vec<u8>> {
    let bytes = wire::encode_append(cx.new_wire_envelope(kind::MESSAGE).begin_datagram(), message);
    let fits = bytes.len() <= wire::MAX_PLAINTEXT_BYTES;
    cx.stats.oversized += u64::from(!fits);
    fits.then_some(bytes)
}
