//! Turns observations into findings with remedies. Nothing here touches the network.

mod finding;
mod paths;
mod processes;
mod setup;

pub use finding::{Check, Finding, Severity};
pub(super) use paths::Viewpoint;
pub(super) use processes::{name_taken, of_examination};
pub(super) use setup::{is_broadcast, no_interface, of_discovery, of_keys, ordered};
