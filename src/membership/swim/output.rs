//! The outputs of membership, and its counters.

use std::net::SocketAddr;

use bytes::Bytes;

use crate::id::ReplicaId;
use crate::membership::{Identity, MemberChange, MemberRecord};

/// An output of [`Swim`](super::Swim).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SwimOutput {
    /// Send a datagram. May be lost.
    Send {
        /// The address of the receiver.
        to: SocketAddr,
        /// Its body, without the envelope.
        bytes: Bytes,
    },
    /// The member list changed.
    Change(MemberChange),
    /// A member that was proved dead has answered no ping either. The caller makes it Down.
    ProvedDead {
        /// The record that says so.
        down: MemberRecord,
        /// The member that pushed the record; `None` if the proof is that of this node.
        reporter: Option<ReplicaId>,
    },
    /// Another process claims this node's address, and each raised its `boot` above the other's several times.
    AddressConflict {
        /// The other process.
        rival: Identity,
        /// Whether this node keeps the address, because the other process gave up. Otherwise the
        /// other one has it for a minute.
        keeps_address: bool,
    },
    /// Another member reports this node's replica id as alive at an address where this node is not. This node has left
    /// that address, or a copy of its process runs there.
    OwnIdAtOtherAddress {
        /// The address.
        address: SocketAddr,
    },
}

/// Why a datagram was dropped. Drops are counted. No action is needed, unless the sender is a member.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("dropped a malformed datagram: {why}; check whether the sender runs a different version")]
pub struct SwimDropReason {
    pub(in crate::membership) why: String,
}

/// Counters of membership since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct SwimStats {
    /// Datagrams that could not be read.
    pub malformed: u64,
    /// Notices of being Down that were not sent, because their target had refuted in the meantime.
    pub turn_undead_dropped: u64,
    /// How often this node's identity changed: other members held it as Down, or a predecessor was ahead.
    pub renewals: u64,
    /// Records dropped because there were more than [`wire::MAX_MEMBERS`](crate::wire::MAX_MEMBERS).
    pub records_dropped: u64,
    /// Direct notices to suspects.
    pub suspects_told: u64,
    /// Down reports by members that were away, refuted because the subject had been heard since.
    pub accusations_refuted: u64,
    /// Down reports whose subject had to be pinged.
    pub accusations_checked: u64,
    /// How often this node ran so late that it postponed its probe and suspicion timers.
    pub stalls: u64,
}

/// The probes of this node since its start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize)]
pub struct Probes {
    /// The round trips of those that were answered directly.
    pub round_trips: crate::time::Histogram,
    /// The number of those that got no answer, also not over other members.
    pub failed: u64,
    /// The local health of Lifeguard now: 0 is healthy, 4 the worst.
    pub health: u32,
}
