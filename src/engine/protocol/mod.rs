//! The messages that engines exchange.

pub(super) mod features;
pub(super) mod listed_disk;
pub(super) mod message;
pub(super) mod probe;
pub(super) mod restart;
pub(super) mod roster_parts;
#[cfg(feature = "internals")]
pub(super) mod traffic_labels;
pub(super) mod witness;
