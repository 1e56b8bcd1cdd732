//! Application messages: their queues and streams, and relays where a link is broken.

pub(super) mod delivery;
mod link_checks;
pub(super) mod links;
pub(super) mod messaging_queue;
pub(super) mod relay;
mod search;

/// The messages that wait or are in transit, and the broken links.
#[derive(Debug, Default)]
pub(in crate::engine) struct Messaging {
    pub(in crate::engine) queues: messaging_queue::MessageQueues,
    pub(in crate::engine) links: links::Links,
}
