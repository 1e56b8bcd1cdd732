//! Keeps the cost of answered probes low: they need no timeout, and their datagrams are compact.
//!
//! ```text
//!   larry ── ping, with both identities ──▶ gary      gary knows both now
//!   larry ── compact ping, with their hash ──▶ gary ─┬─ the hash fits its list ──▶ handled as the full ping
//!                                                    └─ otherwise ──▶ no ack, so larry's next ping is full
//! ```
//!
//! Every change of the member list makes all probes full again, until each member has answered one. Indirect probes,
//! the pings of suspects and the checks of down reports are always full.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use foca::{Header, Message};

use super::Swim;
use crate::id::ReplicaId;
use crate::membership::{CompactProbe, Identity, raw_datagrams};
use crate::time::Instant;
use crate::wire;

impl Swim {
    /// When the next probe begins. `None` while there is no member to probe.
    pub fn next_probe_at(&self) -> Option<Instant> {
        self.runtime.next_probe_at()
    }

    /// The longest interval in this range that is a multiple of the probe period. `None` if there is none, or if this
    /// node probes no member.
    pub fn whole_probe_periods_in(&self, range: RangeInclusive<Duration>) -> Option<Duration> {
        let period = self.runtime.timing.probe_period;
        let periods = u32::try_from(range.end().as_nanos().checked_div(period.as_nanos())?).ok()?;
        Some(period * periods).filter(|interval| range.contains(interval) && self.next_probe_at().is_some())
    }

    /// The member whose probe began at `now`.
    pub fn member_probed_at(&self, now: Instant) -> Option<ReplicaId> {
        self.runtime.member_probed_at(now).map(|member| member.replica)
    }

    /// Fires the timeout of the current probe at once if `foca` has just taken its ack. `foca` requires that timer,
    /// although it has no effect then, and it would wake the node.
    pub(super) fn end_probe_if_answered(&mut self, header: &Header<Identity>) {
        if let Message::Ack(number) = header.message
            && header.dst == *self.identity()
            && let Some(timeout) = self.runtime.take_timeout_of_answered_probe(&header.src, number)
        {
            self.on_foca_timer(timeout);
            self.responsive.insert(header.src.replica);
        }
    }

    /// The compact form of a datagram that is about to be sent, if it has one and the receiver can expand it.
    pub fn compact_probe(&self, to: SocketAddr, bytes: &[u8]) -> Option<Bytes> {
        let member = self.members.by_address(to)?.identity.replica;
        if !self.responsive.contains(&member) {
            return None;
        }
        Some(wire::encode(&CompactProbe::of_datagram(bytes)?).into())
    }

    /// The datagram that a compact probe of `sender` stands for. `None` if the two nodes hold different identities.
    pub fn expand_probe(&mut self, sender: ReplicaId, probe: CompactProbe) -> Option<Vec<u8>> {
        let source = self.members.by_replica_id(sender)?.identity.clone();
        let full = probe.expand(&source, self.identity());
        if full.is_none() && probe.is_ping() && !self.has_left {
            // As for a full ping to a former identity: this node would look dead until the sender knows the new one.
            self.send(&source, raw_datagrams::encode_identity_reply(&self.own_record(), &source));
        }
        full
    }
}
