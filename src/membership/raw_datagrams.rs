//! Builds datagrams in `foca`'s format, for messages that `foca` has no function for.
//!
//! ```text
//!   header (source, its incarnation, destination, message) | u16 number of updates | updates
//! ```

use bytes::{BufMut, Bytes};
use foca::{Codec, Header, Message, PostcardCodec};

use super::{Identity, MemberRecord};
use crate::wire;

/// Encodes a ping that carries a suspect's own record.
///
/// This is a ping, not a gossip message: the suspect applies the update first and raises its incarnation, and its ack
/// carries the new one. So the accuser has the refutation after one round trip. The number of the probe is 0. If a
/// current probe of that member has the same number, the ack is a valid answer to it, too.
pub(super) fn encode_suspicion_ping(own: &MemberRecord, to: &Identity, about: MemberRecord) -> Option<Bytes> {
    encode_datagram(own, to, Message::Ping(0), Some(about))
}

/// Encodes a ping without updates, outside of `foca`'s probe cycle.
pub(super) fn encode_ping(own: &MemberRecord, to: &Identity) -> Option<Bytes> {
    encode_datagram(own, to, Message::Ping(0), None)
}

/// Encodes a gossip message with one record.
pub(super) fn encode_gossip(own: &MemberRecord, to: &Identity, about: MemberRecord) -> Option<Bytes> {
    encode_datagram(own, to, Message::Gossip, Some(about))
}

/// Encodes the notice to a member that it is Down.
pub(super) fn encode_turn_undead(own: &MemberRecord, to: &Identity) -> Option<Bytes> {
    encode_datagram(own, to, Message::TurnUndead, None)
}

fn encode_datagram(
    own: &MemberRecord,
    to: &Identity,
    message: Message<Identity>,
    about: Option<MemberRecord>,
) -> Option<Bytes> {
    let header = Header { src: own.identity.clone(), src_incarnation: own.incarnation, dst: to.clone(), message };
    let mut bytes = Vec::with_capacity(256);
    PostcardCodec.encode_header(&header, &mut bytes).ok()?;
    if let Some(about) = about {
        bytes.put_u16(1);
        PostcardCodec.encode_member(&about.into(), &mut bytes).ok()?;
    }
    Some(bytes.into())
}

/// Encodes an empty gossip message, whose header shows this node's current identity.
pub(super) fn encode_identity_reply(own: &MemberRecord, to: &Identity) -> Option<Bytes> {
    encode_datagram(own, to, Message::Gossip, None)
}

/// The header of a datagram: sender, receiver and message.
pub(super) fn decode_header(bytes: &[u8]) -> Option<Header<Identity>> {
    wire::decode_prefix(bytes).ok().map(|(header, _)| header)
}

/// A label for the kind of a datagram, for display.
#[cfg(feature = "internals")]
pub(crate) fn swim_datagram_label(bytes: &[u8]) -> &'static str {
    match decode_header(bytes).map(|header| header.message) {
        Some(Message::Ping(_) | Message::Ack(_)) => "membership: ping, ack",
        Some(Message::Gossip | Message::Broadcast) => "membership: gossip",
        Some(Message::Announce) => "membership: announce",
        Some(Message::Feed) => "membership: feed",
        Some(Message::TurnUndead) => "membership: you are down",
        Some(_) => "membership: indirect ping",
        None if super::CompactProbe::decode(bytes).is_some() => "membership: ping, ack",
        None => "membership",
    }
}
