//! Receives the compact form of SWIM's pings and acks.

use crate::engine::Engine;
use crate::id::ReplicaId;
use crate::membership::CompactProbe;
use crate::wire::Malformed;

impl Engine {
    /// Handles a datagram of SWIM, in either form.
    pub(super) fn on_swim_datagram(&mut self, sender: ReplicaId, body: &[u8]) -> Result<(), Malformed> {
        let Self { cx, members, transport, .. } = self;
        let Some(probe) = CompactProbe::decode(body) else { return transport.on_swim_datagram(cx, members, body) };
        let Some(full) = members.swim.expand_probe(sender, probe) else {
            cx.stats.misdirected += 1;
            return Ok(());
        };
        transport.on_swim_datagram(cx, members, &full)
    }
}
