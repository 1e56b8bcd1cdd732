//! The messages that engines exchange.

#[cfg(feature = "testkit")]
pub(super) mod account;
pub(super) mod features;
pub(super) mod message;
pub(super) mod probe;
pub(super) mod roster_parts;
