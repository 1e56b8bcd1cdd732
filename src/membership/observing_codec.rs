//! A codec that records what passes through it.
//!
//! `foca` reports only members that go up or down. But it encodes each update that it applied (to gossip it) and the
//! header of each datagram that it sends, and it decodes all that it reads. Recording there costs nothing per member;
//! comparing the member lists after each datagram would.
//!
//! This relies on `foca` 2 encoding each applied update exactly once (`handle_apply_summary`). A test compares the
//! lists after every step, so it fails if a later `foca` does not. `Cargo.toml` pins the version.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Buf, BufMut};
use foca::{Codec, Header, Member, Message, PostcardCodec};

use super::Identity;
use crate::util::sync::IgnorePoison as _;
use crate::wire;

/// What passed through the codec.
pub(super) struct SwimCodecObservations {
    /// This node's identity, to detect conflicts about its address.
    pub(super) own: Identity,
    /// This node's refutation counter, taken from the last header sent, because `foca` does not expose it.
    pub(super) incarnation: u16,
    /// The updates that were applied since they were last taken.
    pub(super) applied: Vec<Member<Identity>>,
    /// The kind of the datagram that is being made.
    pub(super) sending: Option<SwimMessageKind>,
    /// The sender of the datagram that is being read.
    pub(super) source: Option<Identity>,
    /// An identity that other members list at this node's address, and that supersedes this node's identity.
    pub(super) superseding_identity: Option<Identity>,
}

/// The kinds of datagrams that the outbox treats differently.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SwimMessageKind {
    /// A list of members.
    Feed,
    /// Asks for an answer: with the number of this node's probe, or for another member.
    Ping(Option<u8>),
    /// Tells the receiver that it is Down.
    TurnUndead,
    /// Anything else.
    Other,
}

impl SwimCodecObservations {
    /// Notes an identity at this node's address that other members may prefer: a predecessor whose clock was ahead.
    pub(super) fn record_rival_at_own_address(&mut self, identity: &Identity) {
        if identity.address == self.own.address
            && identity.supersedes(self.superseding_identity.as_ref().unwrap_or(&self.own))
        {
            self.superseding_identity = Some(identity.clone());
        }
    }
}

/// The codec. Clones share what they record.
#[derive(Clone)]
pub(super) struct ObservingSwimCodec(Arc<Mutex<SwimCodecObservations>>);

impl ObservingSwimCodec {
    pub(super) fn new(own: Identity) -> Self {
        let seen = SwimCodecObservations {
            own,
            incarnation: 0,
            applied: Vec::new(),
            sending: None,
            source: None,
            superseding_identity: None,
        };
        Self(Arc::new(Mutex::new(seen)))
    }

    pub(super) fn observations(&self) -> MutexGuard<'_, SwimCodecObservations> {
        self.0.lock().ignore_poison()
    }
}

impl Codec<Identity> for ObservingSwimCodec {
    type Error = postcard::Error;

    fn encode_header(&mut self, header: &Header<Identity>, buf: impl BufMut) -> Result<(), Self::Error> {
        let mut seen = self.observations();
        seen.incarnation = header.src_incarnation;
        seen.sending = Some(match header.message {
            Message::Feed => SwimMessageKind::Feed,
            Message::Ping(number) => SwimMessageKind::Ping(Some(number)),
            Message::IndirectPing { .. } => SwimMessageKind::Ping(None),
            Message::TurnUndead => SwimMessageKind::TurnUndead,
            _ => SwimMessageKind::Other,
        });
        PostcardCodec.encode_header(header, buf)
    }

    fn decode_header(&mut self, mut buf: impl Buf) -> Result<Header<Identity>, Self::Error> {
        let header: Header<Identity> =
            wire::decode_and_advance(&mut buf).map_err(|_| postcard::Error::DeserializeBadEncoding)?;
        let mut seen = self.observations();
        seen.source = Some(header.src.clone());
        seen.record_rival_at_own_address(&header.dst);
        Ok(header)
    }

    fn encode_member(&mut self, member: &Member<Identity>, buf: impl BufMut) -> Result<(), Self::Error> {
        PostcardCodec.encode_member(member, buf)?;
        let mut seen = self.observations();
        // A feed lists members that did not change. All other updates are encoded once, when they are applied.
        if seen.sending != Some(SwimMessageKind::Feed) {
            seen.applied.push(member.clone());
        }
        Ok(())
    }

    fn decode_member(&mut self, mut buf: impl Buf) -> Result<Member<Identity>, Self::Error> {
        let member: Member<Identity> =
            wire::decode_and_advance(&mut buf).map_err(|_| postcard::Error::DeserializeBadEncoding)?;
        self.observations().record_rival_at_own_address(member.id());
        Ok(member)
    }
}
