//! The sockets of a node, from the choice of an address to the frames on a stream.

pub(super) mod address_choice;
pub(crate) mod address_watcher;
pub(super) mod bind;
pub(super) mod bind_error;
pub(super) mod counters;
pub(super) mod datagrams;
pub(super) mod frames;
pub(super) mod handshake;
mod progress;
pub(super) mod stream;
pub(super) mod stream_slots;
pub(super) mod streams;
mod tcp;
