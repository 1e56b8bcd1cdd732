//! A received datagram of SWIM, decoded once for all checks that come before `foca`. `raw_datagrams.rs` has the format.

use std::borrow::Cow;
use std::net::SocketAddr;

use bytes::Buf;
use foca::{Header, Member, Message, State};

use super::Identity;
use crate::id::ReplicaId;
use crate::wire::{self, Malformed};

/// A datagram of SWIM, from which updates can be removed.
#[derive(Debug)]
pub struct SwimDatagram<'a> {
    pub(super) header: Header<Identity>,
    /// The updates that remain, each with its bytes.
    updates: Vec<(Member<Identity>, &'a [u8])>,
    is_unmodified: bool,
    is_readdressed: bool,
    bytes: &'a [u8],
    /// The bytes before and after the list of updates.
    head: &'a [u8],
    tail: &'a [u8],
}

impl<'a> SwimDatagram<'a> {
    /// Decodes a datagram without its envelope.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut tail = bytes;
        let header = wire::decode_and_advance(&mut tail)?;
        let head = &bytes[..bytes.len() - tail.len()];
        let mut updates = Vec::new();
        for _ in 0..tail.try_get_u16().unwrap_or(0) {
            let before = tail;
            let update = wire::decode_and_advance(&mut tail)?;
            updates.push((update, &before[..before.len() - tail.len()]));
        }
        Ok(Self { header, updates, is_unmodified: true, is_readdressed: false, bytes, head, tail })
    }

    /// The process that claims to have sent it.
    pub fn source(&self) -> &Identity {
        &self.header.src
    }

    /// Addresses an announcement to `own`, if its sender knows this node by another address: a virtual IP, or a second
    /// address of the host. `foca` would ignore it. The answer tells the sender the identity of this node.
    pub(super) fn readdress_announcement(&mut self, own: SocketAddr) {
        if self.header.message == Message::Announce && self.header.dst.address != own {
            self.header.dst = Identity::placeholder(own);
            self.is_readdressed = true;
        }
    }

    /// Removes the updates that are not `wanted`, and returns their number.
    pub(super) fn retain_updates(&mut self, mut wanted: impl FnMut(&Member<Identity>) -> bool) -> u64 {
        let removed = self.updates.extract_if(.., |(update, _)| !wanted(update)).count();
        self.is_unmodified &= removed == 0;
        removed as u64
    }

    /// The datagram without the news that these processes are alive. `None` if it has no such news.
    pub fn without_alive_records(mut self, is_left_out: impl Fn(ReplicaId) -> bool) -> Option<Vec<u8>> {
        self.retain_updates(|update| update.state() != State::Alive || !is_left_out(update.id().replica));
        (!self.is_unmodified).then(|| self.bytes().into_owned())
    }

    /// The datagram with all changes.
    pub(super) fn bytes(&self) -> Cow<'a, [u8]> {
        if self.is_readdressed {
            // An announcement has no updates. `foca` refuses one with any bytes after its header.
            return [&wire::encode(&self.header)[..], &self.bytes[self.head.len()..]].concat().into();
        }
        if self.is_unmodified {
            return Cow::Borrowed(self.bytes);
        }
        let count = u16::try_from(self.updates.len()).expect("updates are only removed").to_be_bytes();
        let updates = self.updates.iter().map(|(_, bytes)| *bytes);
        [self.head, &count].into_iter().chain(updates).chain([self.tail]).collect::<Vec<_>>().concat().into()
    }
}
