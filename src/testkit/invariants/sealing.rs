//! A node that requires a key sends and handles only sealed datagrams, under keys that it holds now. It uses no counter
//! twice, and handles a datagram only once and only as it was sent.
//!
//! A counter that repeats exposes both datagrams and allows forgeries (RFC 8439, 4).

use super::{Invariant, InvariantResult, ObservedCluster, TrialGroundTruth};

/// See the module.
pub(crate) struct SealingInvariant;

impl Invariant for SealingInvariant {
    fn name(&self) -> &'static str {
        "keys keep forged, replayed and plain datagrams out"
    }

    fn was_on(&self, facts: &TrialGroundTruth) -> bool {
        facts.has_keys
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        cluster.simulation.breach().map_or(Ok(()), |breach| Err(breach.to_owned()))
    }
}
